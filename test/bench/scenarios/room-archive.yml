# Users read the archives (XEP-0313) of their MUC Light rooms from beginning to end, page by page.
#
# Users arrive at a rate, wait, do the same thing a number of times, wait again and log out. Their circles
# are spread over the domains, which --domain-command can create.

variables:
  users: 1000
  arrival_rate: 50        # users a second
  domains: 10
  circle: 10
  wait: 1m
  repeats: 60
  interval: 10s
  history: 20             # messages that each user writes first
  page: 10
  rooms: 5                # of each circle
  max_latency: 200ms

domain: domain%d.example
domains: $domains
stream_management: acks

groups:
  - name: users
    users: $users
    circle: $circle
    light_rooms: $rooms
    on_login: [ presence ]

phases:
  - name: arrive
    cost_per: login
    activities:
      - { group: users, arrival_rate: $arrival_rate, steps: [ login ] }

  - name: write
    activities:
      - group: users
        arrival_rate: $arrival_rate
        steps:
          - repeat:
              times: $history
              steps: [ light_message, pause: $interval / 100 ]

  - name: read
    cost_per: archive
    activities:
      - group: users
        arrival_rate: $arrival_rate
        steps:
          - pause: $wait
          - repeat:
              times: $repeats
              steps:
                - archive: { of: light_rooms, from: oldest, page: $page, pages: 0 }
                - pause: $interval
          - pause: $wait

  - name: depart
    activities:
      - { group: users, arrival_rate: $arrival_rate, steps: [ logout ] }

limits:
  - { count: lost, max: 0 }
  - { count: duplicates, max: 0 }
  - { count: refused, max: 0 }
  - { count: failed, max: 0 }
  - { latency: archive, percentile: 99, max: $max_latency }
