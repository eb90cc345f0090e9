/** Shell scripts that the probes of containers and of services share. */

/** Exits with 0 just before the default stop timeout. With a shorter one, it is killed. */
export const slowToStop = "trap 'sleep 9; exit 0' TERM; sleep 1000 & wait";

/** Types `hello`, and prints what the container then writes to /tmp/line. */
export const typeLine = `echo hello | docker attach --sig-proxy=false $id >/dev/null 2>&1 &
  until docker exec $id grep -s . /tmp/line; do sleep 0.3; done; kill -KILL $!`;

/** Prints 1 if the container's query goes to this server. */
export const watchLookup = (server: string): string =>
  `tcpdump -i any -lnc 1 dst ${server} and udp port 53 >/run/lookup-$id 2>/dev/null &
  until test -s /run/lookup-$id; do docker exec $id timeout 1 nslookup unknown-name.test >/dev/null 2>&1; done
  grep -c unknown-name /run/lookup-$id`;
