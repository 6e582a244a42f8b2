# People with phones, at rates far below saturation.
#
# Circles of 40 are each other's contacts and share 4 archived rooms. Each phone has TLS, stream management,
# carbons, and an avatar and a device list in PEP. With --server-pid the phases tell what a login, a person
# online, a resumption and a message cost. For the memory, restart the server between a run with --setup-only
# and one with --skip-setup.

variables:
  users: 480
  rate: 100               # messages a second
  duration: 20s           # of the messages
  circle: 40
  resuming: 50%           # of the users
  concurrency: 8          # logins at a time
  settle: 3s
  tls: direct
  max_latency: 200ms
  max_duplicates: 0
  max_failed: 0

tls: $tls
mechanism: SCRAM-SHA-1
resource: phone
stream_management: resume

groups:
  - name: phones
    users: $users
    circle: $circle
    contacts: yes
    pep: yes
    muc_rooms: 4
    on_login:
      - carbons
      - roster
      - blocklist
      - archive: { page: 50 }
      - presence
      - join

phases:
  # The first half pays for what the server allocates only once.
  - name: warm_up
    settle: $settle
    activities:
      - { group: phones, users: $users / 2, concurrency: $concurrency, steps: [ login ] }

  - name: login
    cost_per: login
    settle: $settle
    activities:
      - { group: phones, skip: $users / 2, concurrency: $concurrency, steps: [ login ] }

  - name: resume
    cost_per: resume
    settle: $settle
    activities:
      - { group: phones, users: $users * $resuming, concurrency: $concurrency, steps: [ resume ] }

  - name: messages
    cost_per: messages
    settle: $settle
    activities:
      - group: phones
        rate: $rate * 0.8
        duration: $duration
        steps:
          - chat: { partners: 3, bytes: 900, encrypted: yes, chat_state: yes, receipt: yes, marker: yes }
      - group: phones
        rate: $rate * 0.2
        duration: $duration
        steps:
          - muc_message: { bytes: 900, encrypted: yes, receipt: yes, marker: yes }
      # A server that writes its archive late has to do so for these queries.
      - group: phones
        start: $duration
        users: $users / $circle
        concurrency: $concurrency
        steps:
          - archive: { page: 1 }

limits:
  - { count: lost, max: 0 }
  - { count: duplicates, max: $max_duplicates }
  - { count: refused, max: $max_failed }
  - { count: failed, max: $max_failed }
  - { latency: delivery, percentile: 99, max: $max_latency }
