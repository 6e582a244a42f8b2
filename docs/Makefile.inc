# The manual, one line a page. The Debian and RPM packages meerkat-doc add all other pages around this folder,
# so that links out of it work there.
manualdir = $(datadir)/doc/meerkat-doc/docs
dist_manual_DATA = docs/README.md
dist_manual_DATA += docs/cluster-failover.md
dist_manual_DATA += docs/cluster-upgrade.md
dist_manual_DATA += docs/certificates.md
dist_manual_DATA += docs/durability.md
dist_manual_DATA += docs/storage.md
dist_manual_DATA += docs/regions.md
dist_manual_DATA += docs/check.md
dist_manual_DATA += docs/push.md
dist_manual_DATA += docs/install.md docs/containers.md
dist_manual_DATA += docs/abuse.md docs/web.md
dist_manual_DATA += docs/moving.md docs/mongooseim.md
dist_manual_DATA += docs/archive-order.md
dist_manual_DATA += docs/cluster-database.md
dist_manual_DATA += docs/cluster-rooms.md
dist_manual_DATA += docs/cluster-setup.md
dist_manual_DATA += docs/performance.md
dist_manual_DATA += docs/capacity.md
dist_manual_DATA += docs/console.md
dist_manual_DATA += docs/cluster-healing.md
dist_manual_DATA += docs/load-balancers.md docs/logins-during-faults.md
