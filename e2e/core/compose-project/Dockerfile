FROM base:1
COPY . /context
COPY app /app
STOPSIGNAL SIGKILL
CMD ["httpd", "-f", "-p", "8000", "-h", "/app/www"]
