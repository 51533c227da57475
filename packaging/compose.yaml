# A three-server cluster with TLS, running in containers on one machine:
#
#   docker compose --file packaging/compose.yaml up --detach
#   docker compose --file packaging/compose.yaml exec dqlited-1 dqlited sql app "SELECT 1"
#
# Clients on the same container network connect to dqlited-1:9001, dqlited-2:9001 and
# dqlited-3:9001. This command copies a certificate for them to the directory "ops":
#
#   docker compose --file packaging/compose.yaml cp certificates:/var/lib/dqlited-tls/ops .
name: dqlited

x-server: &server
  # The service "certificates" builds the image.
  image: dqlited
  pull_policy: never
  restart: unless-stopped
  # A stopping server transfers leadership, finishes its requests and closes its files, for which
  # it allows itself 55 s.
  stop_grace_period: 60s
  environment:
    DQLITED_CLUSTER: dqlited-1:9001,dqlited-2:9001,dqlited-3:9001
    DQLITED_TLS_DIR: /var/lib/dqlited-tls
  depends_on:
    certificates:
      condition: service_completed_successfully

services:
  # Creates a CA on the first start, and gives each server its own certificate. No other service
  # mounts the volume with the CA's key.
  certificates:
    image: dqlited
    pull_policy: never
    build: ..
    # The servers' volumes belong to root at first.
    user: root
    network_mode: none
    healthcheck: { disable: true }
    working_dir: /var/lib/dqlited-tls
    entrypoint: [sh, -ec]
    command:
      - |
        test -e ca.key || dqlited cert init --dir . dqlited-1 dqlited-2 dqlited-3
        cp -r dqlited-1 dqlited-2 dqlited-3 /servers
        chown -R 1000:1000 . /servers
    volumes:
      - certificates:/var/lib/dqlited-tls
      - tls-1:/servers/dqlited-1
      - tls-2:/servers/dqlited-2
      - tls-3:/servers/dqlited-3

  dqlited-1:
    <<: *server
    volumes: ['data-1:/var/lib/dqlited', 'tls-1:/var/lib/dqlited-tls:ro']
    # Exposes the console, and HTTP with a password from an access file.
    ports: ['127.0.0.1:9001:9001']

  dqlited-2:
    <<: *server
    volumes: ['data-2:/var/lib/dqlited', 'tls-2:/var/lib/dqlited-tls:ro']

  dqlited-3:
    <<: *server
    volumes: ['data-3:/var/lib/dqlited', 'tls-3:/var/lib/dqlited-tls:ro']

volumes:
  certificates:
  tls-1:
  tls-2:
  tls-3:
  data-1:
  data-2:
  data-3:
