# The manual, one line a page. The Debian and RPM packages meerkat-doc add all other pages around this folder,
# so that links out of it work there.
manualdir = $(datadir)/doc/meerkat-doc/docs
dist_manual_DATA =
dist_manual_DATA += docs/README.md
dist_manual_DATA += docs/abuse.md
dist_manual_DATA += docs/accounts.md docs/company.md docs/leavers.md
dist_manual_DATA += docs/apis.md
dist_manual_DATA += docs/device-passwords.md
dist_manual_DATA += docs/authentication.md docs/single-sign-on.md
dist_manual_DATA += docs/backup.md
dist_manual_DATA += docs/calls.md
dist_manual_DATA += docs/capacity.md
dist_manual_DATA += docs/certificates.md
dist_manual_DATA += docs/check.md
dist_manual_DATA += docs/clients.md
dist_manual_DATA += docs/cluster-database.md docs/database-failover.md
dist_manual_DATA += docs/cluster-failover.md
dist_manual_DATA += docs/cluster-faults.md
dist_manual_DATA += docs/cluster-setup.md
dist_manual_DATA += docs/cluster-upgrade.md
dist_manual_DATA += docs/components.md
dist_manual_DATA += docs/configure.md
dist_manual_DATA += docs/console.md
dist_manual_DATA += docs/containers.md
dist_manual_DATA += docs/durability.md
dist_manual_DATA += docs/events.md
dist_manual_DATA += docs/federation.md
dist_manual_DATA += docs/files.md
dist_manual_DATA += docs/http.md
dist_manual_DATA += docs/install.md
dist_manual_DATA += docs/internals.md
dist_manual_DATA += docs/load-balancers.md
dist_manual_DATA += docs/memory.md
dist_manual_DATA += docs/messages.md
dist_manual_DATA += docs/mongooseim.md
dist_manual_DATA += docs/moving.md
dist_manual_DATA += docs/new-machine.md docs/moving-away.md
dist_manual_DATA += docs/operate.md
dist_manual_DATA += docs/performance.md
dist_manual_DATA += docs/personal-data.md docs/retention.md docs/self-service.md
dist_manual_DATA += docs/plugin-tutorial.md docs/plugin-caches.md
dist_manual_DATA += docs/plugins.md
dist_manual_DATA += docs/push.md
dist_manual_DATA += docs/regions.md
dist_manual_DATA += docs/pubsub.md
dist_manual_DATA += docs/rooms.md
dist_manual_DATA += docs/security.md
dist_manual_DATA += docs/sizing.md
dist_manual_DATA += docs/spam.md
dist_manual_DATA += docs/storage.md
dist_manual_DATA += docs/troubleshooting.md
dist_manual_DATA += docs/web.md

# test/docs/screenshots.py makes these.
imagesdir = $(manualdir)/images
dist_images_DATA = docs/images/chat.png docs/images/console.png docs/images/peers.svg

# Generated, but kept in git: so the pages can be read there, and a build needs no Python.
referencedir = $(manualdir)/reference
dist_reference_DATA = docs/reference/commands.md docs/reference/metrics.md docs/reference/settings.md \
	docs/reference/specifications.md docs/reference/workarounds.md docs/reference/meerkat.doap \
	docs/reference/headers.md
EXTRA_DIST += docs/reference/generate.py
