# The manual, one line a page. The Debian and RPM packages meerkat-doc add all other pages around this folder,
# so that links out of it work there.
manualdir = $(datadir)/doc/meerkat-doc
nobase_dist_manual_DATA = docs/README.md
nobase_dist_manual_DATA += docs/chat/calls.md
nobase_dist_manual_DATA += docs/chat/components.md
nobase_dist_manual_DATA += docs/chat/federation.md
nobase_dist_manual_DATA += docs/chat/files.md
nobase_dist_manual_DATA += docs/chat/messages.md
nobase_dist_manual_DATA += docs/chat/pubsub.md
nobase_dist_manual_DATA += docs/chat/push.md
nobase_dist_manual_DATA += docs/chat/rooms.md
nobase_dist_manual_DATA += docs/chat/self-service.md
nobase_dist_manual_DATA += docs/chat/web.md
nobase_dist_manual_DATA += docs/cluster/capacity.md
nobase_dist_manual_DATA += docs/cluster/cluster-database.md
nobase_dist_manual_DATA += docs/cluster/cluster-faults.md
nobase_dist_manual_DATA += docs/cluster/cluster-setup.md
nobase_dist_manual_DATA += docs/cluster/cluster-upgrade.md
nobase_dist_manual_DATA += docs/cluster/database-failover.md
nobase_dist_manual_DATA += docs/cluster/load-balancers.md
nobase_dist_manual_DATA += docs/cluster/performance.md
nobase_dist_manual_DATA += docs/cluster/regions.md
nobase_dist_manual_DATA += docs/develop/apis.md docs/develop/chat.md
nobase_dist_manual_DATA += docs/develop/chat-people.md
nobase_dist_manual_DATA += docs/develop/chat-events.md
nobase_dist_manual_DATA += docs/develop/apps.md
nobase_dist_manual_DATA += docs/develop/apps-xmpp.md
nobase_dist_manual_DATA += docs/develop/events.md
nobase_dist_manual_DATA += docs/develop/internals.md
nobase_dist_manual_DATA += docs/develop/mongooseim.md
nobase_dist_manual_DATA += docs/develop/plugin-caches.md
nobase_dist_manual_DATA += docs/develop/plugin-tutorial.md docs/develop/plugin-languages.md
nobase_dist_manual_DATA += docs/develop/plugins.md
nobase_dist_manual_DATA += docs/install/certificates.md
nobase_dist_manual_DATA += docs/install/company.md
nobase_dist_manual_DATA += docs/install/configure.md
nobase_dist_manual_DATA += docs/install/containers.md
nobase_dist_manual_DATA += docs/install/http.md
nobase_dist_manual_DATA += docs/install/install.md
nobase_dist_manual_DATA += docs/install/memory.md
nobase_dist_manual_DATA += docs/install/sizing.md
nobase_dist_manual_DATA += docs/operate/backup.md
nobase_dist_manual_DATA += docs/operate/console.md
nobase_dist_manual_DATA += docs/operate/moving-away.md
nobase_dist_manual_DATA += docs/operate/moving.md
nobase_dist_manual_DATA += docs/operate/reused-names.md
nobase_dist_manual_DATA += docs/operate/new-machine.md
nobase_dist_manual_DATA += docs/operate/operate.md
nobase_dist_manual_DATA += docs/operate/storage.md
nobase_dist_manual_DATA += docs/operate/upgrading.md
nobase_dist_manual_DATA += docs/operate/upgrading-older.md
nobase_dist_manual_DATA += docs/people/accounts.md
nobase_dist_manual_DATA += docs/people/authentication.md
nobase_dist_manual_DATA += docs/people/clients.md
nobase_dist_manual_DATA += docs/people/device-passwords.md
nobase_dist_manual_DATA += docs/people/leavers.md
nobase_dist_manual_DATA += docs/people/single-sign-on.md
nobase_dist_manual_DATA += docs/security/abuse.md
nobase_dist_manual_DATA += docs/security/personal-data.md
nobase_dist_manual_DATA += docs/security/retention.md
nobase_dist_manual_DATA += docs/security/security.md
nobase_dist_manual_DATA += docs/security/spam.md
nobase_dist_manual_DATA += docs/trouble/check.md
nobase_dist_manual_DATA += docs/trouble/durability.md
nobase_dist_manual_DATA += docs/trouble/troubleshooting.md

# test/docs/screenshots.py makes these.
imagesdir = $(manualdir)/docs/images
dist_images_DATA = docs/images/chat.png docs/images/console.png docs/images/peers.svg
# test/wire/javascript/test_marketplace.py makes this one.
dist_images_DATA += docs/images/marketplace.png

# Generated, but kept in git: so the pages can be read there, and a build needs no Python.
referencedir = $(manualdir)/docs/reference
dist_reference_DATA = docs/reference/commands.md docs/reference/metrics.md docs/reference/settings.md \
	docs/reference/specifications.md docs/reference/workarounds.md docs/reference/meerkat.doap \
	docs/reference/headers.md
EXTRA_DIST += docs/reference/generate.py

# The packages build the site from these, if MkDocs is installed.
EXTRA_DIST += docs/site/mkdocs.yml docs/site/hooks.py docs/site/theme
