# A file server: uploads go to a folder of the host, thumbnails into memory, and an archive outlives the stack.
name: files
services:
  upload:
    image: ubuntu
    init: true
    user: "1000:1000"
    command: sh -c 'echo picture > /uploads/picture && echo small > /thumbnails/picture && exec sleep infinity'
    volumes:
      - uploads:/uploads
      - { type: volume, source: thumbnails, target: /thumbnails, volume: { nocopy: true } }
      - {
          type: bind,
          source: "${SCRATCH:?}/logs",
          target: /logs,
          bind: { create_host_path: true, propagation: rprivate },
        }
  web:
    image: ubuntu
    init: true
    command: httpd -f -p 80 -h /
    ports: ["127.0.0.1:8108:80"]
    volumes_from: [upload]
    depends_on: [upload]
  archive:
    image: ubuntu
    init: true
    command: sh -c 'cp /uploads/picture /archive/ && exec sleep infinity'
    volumes: ["uploads:/uploads:ro", "archive:/archive"]
    depends_on: [web]
volumes:
  uploads: { driver: local, driver_opts: { type: none, o: bind, device: "${SCRATCH:?}/uploads" } }
  thumbnails: { driver_opts: { type: tmpfs, device: tmpfs, o: "size=1m,uid=1000,mode=0755" } }
  archive: { external: true, name: files-archive }
