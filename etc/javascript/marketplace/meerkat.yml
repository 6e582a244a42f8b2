# A server for trying the marketplace on this machine. It has no TLS, and listens only on loopback.
# ./start sets the variables.

server:
  data_dir: "${MARKETPLACE_DIR}/data"
  run_dir: "${MARKETPLACE_DIR}"

log:
  level: warn

host_types:
  people:
    auth: [ jwt, internal ]
    plugins:
      jwt:
        algorithm: HS256
        secret: "${MEERKAT_LOGIN_SECRET}"
        audience: chat
        users: existing
        lasting_credentials: no
      api-token:
      carbons:
      disco:
      http-api:
      inbox:
      mam:
      message:
      muc-light:
      offline:
      presence:
      roster:
      sm:
      stanza-id:
      upload: { url: "${MEERKAT_URL}" }
      websocket:

domains:
  localhost: { type: people }

listeners:
  - { kind: http, address: 127.0.0.1, port: "${MEERKAT_PORT}", tls: none, unsafe_plain_without_tls: yes }
