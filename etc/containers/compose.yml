# Three nodes and PostgreSQL on one machine (docs/install/containers.md). Needs Compose 2.30 or newer.
name: meerkat

x-node: &node
  image: localhost/meerkat
  command: [ serve ]
  environment:
    MEERKAT_DOMAIN: ${MEERKAT_DOMAIN:?set it to your domain}
    MEERKAT_DB_HOST: database
    MEERKAT_DB_SSLMODE: disable         # the network is private to these containers
    MEERKAT_SEEDS: one:5290,two:5290,three:5290
  depends_on:
    database: { condition: service_healthy }
  pre_stop:
    - command: [ meerkatctl, cluster, drain, --force ]
  stop_grace_period: 2m
  restart: unless-stopped
  read_only: true
  tmpfs: [ /tmp, "/run/meerkat:mode=1777" ]       # Podman takes no uid here
  cap_drop: [ ALL ]
  security_opt: [ "no-new-privileges:true" ]

services:
  secrets:
    image: localhost/meerkat
    command: [ secrets, /etc/meerkat/secrets ]
    volumes: [ "secrets:/etc/meerkat/secrets" ]
  database:
    image: docker.io/library/postgres:15
    environment:
      POSTGRES_USER: meerkat
      POSTGRES_PASSWORD_FILE: /secrets/db-password
    volumes: [ "database:/var/lib/postgresql/data", "secrets:/secrets:ro" ]
    depends_on:
      secrets: { condition: service_completed_successfully }
    healthcheck:
      test: [ CMD, pg_isready, -h, 127.0.0.1, -U, meerkat ]
      interval: 2s
      retries: 60
    restart: unless-stopped
  one:
    <<: *node
    hostname: one
    ports: [ "5222:5222", "5223:5223", "5281:5281" ]
    volumes: [ "one:/var/lib/meerkat", "secrets:/etc/meerkat/secrets:ro" ]
  two:
    <<: *node
    hostname: two
    ports: [ "15222:5222", "15223:5223", "15281:5281" ]
    volumes: [ "two:/var/lib/meerkat", "secrets:/etc/meerkat/secrets:ro" ]
  three:
    <<: *node
    hostname: three
    ports: [ "25222:5222", "25223:5223", "25281:5281" ]
    volumes: [ "three:/var/lib/meerkat", "secrets:/etc/meerkat/secrets:ro" ]

volumes: { secrets: {}, database: {}, one: {}, two: {}, three: {} }
