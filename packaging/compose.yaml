# A three-server cluster with TLS, running in containers on one machine:
#
#   docker compose --file packaging/compose.yaml up --detach
#   docker compose --file packaging/compose.yaml exec dqlited-1 dqlited sql app "SELECT 1"
#
# Clients on the same container network connect to dqlited-1:9001, dqlited-2:9001 and
# dqlited-3:9001.
name: dqlited

x-server: &server
  image: dqlited
  build: ..
  restart: unless-stopped
  # Before it exits, a server transfers leadership and finishes its requests.
  stop_grace_period: 30s
  depends_on:
    certificates:
      condition: service_completed_successfully

x-cluster: &cluster
  DQLITED_CLUSTER: dqlited-1:9001,dqlited-2:9001,dqlited-3:9001

services:
  # Generates the certificates on the first start.
  certificates:
    image: dqlited
    build: ..
    entrypoint: [sh, -c]
    command: ['test -e ca.key || dqlited cert init --dir . dqlited-1 dqlited-2 dqlited-3']
    working_dir: /var/lib/dqlited-tls
    volumes: ['certificates:/var/lib/dqlited-tls']

  dqlited-1:
    <<: *server
    environment: { <<: *cluster, DQLITED_TLS_DIR: /var/lib/dqlited-tls/dqlited-1 }
    volumes: ['data-1:/var/lib/dqlited', 'certificates:/var/lib/dqlited-tls']
    # Exposes the console, and HTTP with a password from an access file.
    ports: ['127.0.0.1:9001:9001']

  dqlited-2:
    <<: *server
    environment: { <<: *cluster, DQLITED_TLS_DIR: /var/lib/dqlited-tls/dqlited-2 }
    volumes: ['data-2:/var/lib/dqlited', 'certificates:/var/lib/dqlited-tls']

  dqlited-3:
    <<: *server
    environment: { <<: *cluster, DQLITED_TLS_DIR: /var/lib/dqlited-tls/dqlited-3 }
    volumes: ['data-3:/var/lib/dqlited', 'certificates:/var/lib/dqlited-tls']

volumes:
  certificates:
  data-1:
  data-2:
  data-3:
