# Postgres, NATS and jetmesh on one machine. The passwords come from .env beside this file: see docs/operating/install.md.
name: jetmesh

x-jetmesh: &jetmesh
  image: jetmesh:${JETMESH_VERSION:?}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-servers: &servers
  JETMESH_DATABASE_URL: postgres://jetmesh:${POSTGRES_PASSWORD:?}@postgres:5432/jetmesh
  JETMESH_NATS_URL: nats://relay:${JETMESH_RELAY_PASSWORD:?}@nats:4222
  JETMESH_COMMANDS_NATS_URL: nats://handler:${JETMESH_HANDLER_PASSWORD:?}@nats:4222
  JETMESH_WEBHOOK_NATS_URL: nats://webhook:${JETMESH_WEBHOOK_PASSWORD:?}@nats:4222
  JETMESH_ADMIN_NATS_URL: nats://admin:${JETMESH_ADMIN_PASSWORD:?}@nats:4222
  JETMESH_BACKUP_KEY: ${JETMESH_BACKUP_KEY:-}

services:
  postgres:
    image: postgres:17
    environment:
      POSTGRES_USER: jetmesh
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?}
    volumes: ["postgres:/var/lib/postgresql/data"]
    ports: ["127.0.0.1:5432:5432"]
    healthcheck:
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, jetmesh]
      interval: 2s
      retries: 30
    restart: unless-stopped

  nats:
    image: nats:2.15
    command: [--config, /etc/nats/jetmesh.conf, --addr, 0.0.0.0]
    environment:
      JETMESH_RELAY_PASSWORD: ${JETMESH_RELAY_PASSWORD:?}
      JETMESH_HANDLER_PASSWORD: ${JETMESH_HANDLER_PASSWORD:?}
      JETMESH_WEBHOOK_PASSWORD: ${JETMESH_WEBHOOK_PASSWORD:?}
      JETMESH_ADMIN_PASSWORD: ${JETMESH_ADMIN_PASSWORD:?}
    working_dir: /data # of the folder jetstream
    volumes: ["../nats.conf:/etc/nats/jetmesh.conf:ro", "nats:/data"]
    ports: ["127.0.0.1:4222:4222"]
    restart: unless-stopped

  setup:
    <<: *jetmesh
    command: [setup]
    environment: *servers
    depends_on:
      postgres: {condition: service_healthy}
      nats: {condition: service_started}
    restart: on-failure:10 # NATS may not listen yet

  jetmesh:
    <<: *jetmesh
    environment:
      <<: *servers
      JETMESH_ROLES: relay,commands,saga,webhook,admin
      JETMESH_LISTEN: :9464
      JETMESH_ADMIN_LISTEN: :8080
    ports: ["127.0.0.1:9464:9464", "127.0.0.1:8080:8080"]
    depends_on:
      setup: {condition: service_completed_successfully}
    stop_grace_period: 60s
    restart: unless-stopped

volumes:
  postgres:
  nats:
