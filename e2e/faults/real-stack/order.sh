#!/bin/sh
# The application, as a CGI program. Each request looks up both servers, connects to them, writes, and logs.
export PATH="$(echo /usr/lib/postgresql/*/bin):/usr/bin:/bin" PGPASSWORD="$(cat /run/secrets/password)"
if order=$(psql -h database -U shop -d postgres -Atqc 'insert into orders default values returning id') &&
  redis-cli -e -h cache incr orders >/dev/null; then
  echo "order $order" >&2
  printf 'Content-Type: text/plain\r\n\r\nordered\n'
else
  printf 'Status: 500 Internal Server Error\r\n\r\n'
fi
