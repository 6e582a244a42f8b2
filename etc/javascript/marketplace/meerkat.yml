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
      api-token:
      carbons:
      disco:
      http-api:
      inbox:
      mam:
      message:
      # Only the backend creates groups and adds members, and no user can remove another.
      muc-light: { self_service: no, equal_occupants: yes }
      offline:
      presence:
      roster:
      sm:
      stanza-id:
      upload: { url: "${MEERKAT_URL}" }
      # Only the backend gives names, so that nobody passes for somebody else.
      vcard: { name_change: no }
      websocket:

domains:
  localhost: { type: people }

listeners:
  - { kind: http, address: 127.0.0.1, port: "${MEERKAT_PORT}", tls: none, unsafe_plain_without_tls: yes }
