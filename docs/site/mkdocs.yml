# The manual as a site. `mkdocs build -f docs/site/mkdocs.yml` writes it into build-site/.
# It needs MkDocs 1.4 or newer, and no further theme or plugin. Any warning, such as a broken link, fails the build.

site_name: Meerkat
docs_dir: ..
site_dir: ../../build-site
strict: true
# Links name files, so that they work without a web server.
use_directory_urls: false
# MkDocs's own themes can't search when the pages are opened from the disk.
theme:
  name: null
  custom_dir: theme
  static_templates: [ search.html ]
hooks: [ hooks.py ]

# Paths begin at the top of the source tree. hooks.py adds the plugins' pages, and all pages that these link to.
nav:
  - docs/README.md
  - About Meerkat: README.md
  - Planning and installing:
      - docs/install/sizing.md
      - docs/install/install.md
      - docs/install/company.md
      - docs/install/containers.md
      - docs/install/configure.md
      - docs/install/certificates.md
      - docs/install/http.md
      - docs/install/memory.md
  - People:
      - docs/people/accounts.md
      - docs/people/clients.md
      - docs/people/device-passwords.md
      - docs/people/authentication.md
      - docs/people/single-sign-on.md
      - docs/people/leavers.md
  - Chat:
      - docs/chat/messages.md
      - docs/chat/rooms.md
      - docs/chat/files.md
      - docs/chat/push.md
      - docs/chat/calls.md
      - docs/chat/web.md
      - docs/chat/federation.md
      - docs/chat/components.md
      - docs/chat/pubsub.md
      - docs/chat/self-service.md
  - Running the server:
      - docs/operate/operate.md
      - docs/operate/console.md
      - docs/operate/backup.md
      - docs/operate/upgrading.md
      - docs/operate/upgrading-older.md
      - docs/operate/storage.md
      - docs/operate/new-machine.md
      - docs/operate/moving.md
      - docs/operate/reused-names.md
      - docs/operate/moving-away.md
  - When something is broken:
      - docs/trouble/troubleshooting.md
      - docs/trouble/check.md
      - docs/trouble/durability.md
  - Security and privacy:
      - docs/security/security.md
      - docs/security/spam.md
      - docs/security/abuse.md
      - docs/security/personal-data.md
      - docs/security/retention.md
  - Clusters and large sites:
      - docs/cluster/cluster-setup.md
      - docs/cluster/load-balancers.md
      - docs/cluster/cluster-database.md
      - docs/cluster/cluster-upgrade.md
      - docs/cluster/cluster-faults.md
      - docs/cluster/database-failover.md
      - docs/cluster/regions.md
      - docs/cluster/performance.md
      - docs/cluster/capacity.md
  - Programming:
      - docs/develop/apps.md
      - docs/develop/apps-xmpp.md
      - docs/develop/chat.md
      - docs/develop/chat-people.md
      - docs/develop/chat-events.md
      - docs/develop/apis.md
      - docs/develop/events.md
      - docs/develop/mongooseim.md
      - docs/develop/plugins.md
      - docs/develop/plugin-tutorial.md
      - docs/develop/plugin-caches.md
      - docs/develop/plugin-languages.md
      - docs/develop/internals.md
  - Reference:
      - docs/reference/settings.md
      - docs/reference/commands.md
      - docs/reference/metrics.md
      - XEPs and RFCs: docs/reference/specifications.md
      - docs/reference/workarounds.md
      - Headers for plugins: docs/reference/headers.md
      - plugins/LIMITS.md
      - plugins/MONGOOSEIM.md
