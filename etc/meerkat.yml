# Meerkat's configuration. What stands commented out shows its default.
#
# `meerkatd --check -c FILE` tells what is wrong with a file, with line and
# column; `meerkatctl reload --dry-run` shows what a change would do, and
# `meerkatctl reload` does it without dropping a session. Files in conf.d/
# beside this one are read too, in the order of their names. `meerkatctl setup`
# enables more plugins and listeners there.
#
# Durations are written 100ms, 30s, 5m, 1h, 7d; sizes 8KB, 16MB, 2GB. "${NAME}"
# is taken from the environment; a secret may be { file: PATH }.

server:
  data_dir: /var/lib/meerkat          # database, journal
  run_dir: /run/meerkat               # control socket, meerkat.sock
  # plugin_dirs: [ the one of the installation ]
  # workers: 0                        # threads that serve sessions; 0 = one per CPU
  # jobs: 0                           # threads for storage; 0 = as many as workers, from 4 to 32
  # shutdown: 10s                     # for an orderly stop
  # measure: 0                        # 100: measures one of 100 calls of plugins' handlers

log:
  level: info                         # error, warn, info, debug
  # format: logfmt                    # or json
  # file: PATH                        # otherwise standard error

# Limits have safe defaults, also before anybody has logged in.
# limits:
#   stanza: 256KB
#   auth_timeout: 30s                 # from connecting to being logged in
#   preauth_per_address: 64           # connections that have not logged in
#   auth_attempts: 5
#   output: 1MB                       # waiting for one client

# SQLite needs nothing installed and nothing running.
storage:
  default: sqlite
  # backends:
  #   sqlite: { file: meerkat.db, threads: 4 }
  #   pgsql: { host: db.example.org, password: { file: db-password } }
  #   mysql: { host: db.example.org, password: { file: db-password } }
  #   dqlite: { max_size: 256MB }     # the nodes of a cluster replicate it themselves
  #   redis: { host: /run/redis/redis-server.sock }    # for `tables` that need no search
  #   fast: { plugin: memory }        # forgets all at a stop
  # archive: pgsql                    # a feature in another backend (docs/operate/storage.md)
  # tables: { caps: fast }

# A node of a cluster; `meerkatctl cluster join` writes this to conf.d/. Its storage can't be sqlite.
# cluster:
#   name: one                         # its certificate has the same name
#   address: 10.0.0.1:5290            # where the others reach it
#   seeds: [ 10.0.0.2:5290 ]          # some of the others

# Plugins are enabled by naming them, per host type; many domains can share one.
host_types:
  people:
    auth: [ internal ]
    # mechanisms: []                  # allowed; empty = all but ANONYMOUS
    # durability: wal                 # acknowledged: async, wal (on disk), commit
    # max_resources: 10
    # resource_conflict: replace      # the older session; or refuse the newer
    # compatibility: none             # mongooseim: answer as MongooseIM does
    # workarounds_off: []             # except for these (meerkatctl workarounds)
    plugins:
      disco:
      roster: { versioning: yes }
      presence:
      message:
      offline:
      ping:
      version:
      time:
      stanza-id:
      carbons:
      blocking:                       # whom users don't want to hear of
      sm:
      mam: { retention: 90d }         # archives of users and rooms
      csi:                            # less for phones that nobody looks at
      push: { standby: yes }          # notifications for phones; they leave only with s2s or app-push
      fast:                           # clients come back by tokens, without the password
      muc:                            # rooms at conference.DOMAIN
      # muc-light:                    # MongooseIM's MUC Light: rooms at muclight.DOMAIN
      caps:                           # what clients can do
      private:
      bookmarks:                      # the same rooms for all clients of a user
      vcard:
      vcard4:
      avatar:                         # one picture for old and new clients
      last:
      # search:                       # people find each other at vjud.DOMAIN
      mds:                            # what was read on one device is read on all
      pubsub:                         # avatars, bookmarks, OMEMO keys; nodes at pubsub.DOMAIN
      upload: { url: "https://@HOST@:5281" }      # files; where clients reach the listener for HTTP
      websocket:                      # web clients
      # antispam: { messages: hold }  # strangers' messages wait until the user writes back
      # isolation:                    # users of one domain reach no other domain of this server
      # filter: { url: "https://moderation.example.org/" }      # a service decides on messages
      # ldap-profiles: { servers: [ "ldaps://ldap.example.org" ], base: "dc=example,dc=org" }    # names, photos
      # shared-roster: { servers: [ "ldaps://ldap.example.org" ], base: "dc=example,dc=org" }    # colleagues
      # otel: { url: "http://127.0.0.1:4318/v1/traces" }      # traces for OpenTelemetry
      # sessions-redis: { host: 127.0.0.1 }      # who is online, in MongooseIM's keys
      # inbox:                        # conversations with what is unread, as MongooseIM's clients want them
      # markers:                      # how far everybody has read, for the same clients
      # chat:                         # messages in JSON for your own app; see also http-api
      # adhoc:                        # commands in clients' menus, e.g. of mam
      # admin: { administrators: [ ops@example.org ] }      # meerkatctl in such menus; needs adhoc
      # announce:                     # words to all users, and a message of the day
      # amp:                          # senders' rules for messages that can't be delivered at once
      # sic:                          # tells clients their own IP address
      # register:                     # accounts made by clients
      # device-passwords:             # a password for each device, which can be revoked alone
      # auth-token:                   # tokens for clients that come from MongooseIM
      # events: { url: "https://example.org/hook" }      # tells another system what happens
      # graphql:                      # MongooseIM's GraphQL API; needs a listener of kind http
      # invite: { accounts: yes }     # by those whom a user has invited; needs register and adhoc
      # groups:                       # members see each other, and share rooms
      # acme: { directory: "https://acme-v02.api.letsencrypt.org/directory" }   # certificates; needs port 443
      # http-api: { accounts: yes }   # the commands of meerkatctl over HTTP
      # console:                      # administration at /console/
      # account-page:                 # each user's own page at /account/
      # webchat:                      # Converse at /chat/
      # branding: { name: Example Chat }      # your name, logo and contact on these pages
      # static:                       # serves folders of files
      # webhook:                      # other programs post to rooms
      # firewall:                     # rules that drop, bounce, limit or log stanzas
      # bosh:                         # web clients that have no WebSocket
      # webpush:                      # notifications for browsers
      # app-push: { fcm: { org.example.chat: { key_file: service-account.json } } }   # for your own app
      # unified-push:                 # for other Android apps; needs a listener of kind http
      # proxy65:                      # file transfers; needs a listener of kind proxy65
      # extdisco: { services: { turn: { type: turn, host: turn.example.org } } }   # for calls
      # s2s:                          # other servers; needs names, and a listener of kind s2s
      # names:                        # DNS with DNSSEC
      # region:                       # one domain in several places; `meerkatctl region ca` enables it
      # component: { components: { irc.example.org: { secret: { file: irc-secret } } } }   # gateways

domains:
  # `meerkatctl setup` adds yours by a file in conf.d/. The folder holds fullchain.pem and
  # privkey.pem; with the plugin acme, the server gets certificates itself.
  # example.org: { type: people, certificate: /etc/meerkat/certs/example.org }

listeners:
  - { kind: c2s, port: 5222, tls: starttls }
  - { kind: c2s, port: 5223, tls: direct }
  - { kind: http, port: 5281 }                    # files, web clients, health; TLS
  # - { kind: http, port: 443, xmpp: yes }      # HTTPS, and XMPP with direct TLS
  # - { kind: proxy65, port: 5000 }             # file transfers
  # - { kind: s2s, port: 5269, tls: starttls }  # other servers
  # - { kind: region, port: 5291 }              # other regions; `meerkatctl region join` adds it
  # - { kind: component, port: 5347, tls: none, address: 127.0.0.1 }    # gateways
  # - { kind: http, port: 5280, tls: none, address: 127.0.0.1 }   # metrics for a collector
