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
      # Otherwise a user could create a deal's group before the backend does.
      firewall:
        rules:
          new-groups: { payload: "urn:xmpp:muclight:0#create", action: bounce, error: not-allowed }
      http-api:
      inbox:
      mam:
      message:
      # Groups have no owners, so only the backend adds members.
      muc-light: { equal_occupants: yes }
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
