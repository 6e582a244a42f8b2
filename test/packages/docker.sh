#!/usr/bin/env bash
#
# docker.sh - inside the virtual machine: Docker builds the image; then Compose runs it, and then a kubelet
#
# MEERKAT_PARTS chooses among the parts `compose` and `kubelet`. No registry can be reached, so the images of
# Debian, PostgreSQL, CoreDNS and `pause` are made here, and Converse comes from loopback.

set -euo pipefail
[ "$(hostname)" = guest ] || { echo 'this script is only for the virtual machine of vm.sh' && exit 2; }
release=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
debian=docker.io/library/debian:$release-slim
export MEERKAT_KUBERNETES_BIN=/usr/local/bin HOME=/root

run_tests() { python3 -m pytest -c /dev/null --noconftest -p no:cacheprovider -qs --tb=short "$1"; }

# derive NAME BASE LINE...: an image with the files of standard input, which is a tar archive
derive() {
	local folder
	folder=$(mktemp -d)
	cat >"$folder/files.tar"
	printf '%s\n' "FROM $2" 'ADD files.tar /' "${@:3}" >"$folder/Dockerfile"
	docker build --quiet --network none --tag "$1" "$folder"
	rm -r "$folder"
}

part_image() {
	systemctl start docker
	mkdir -p build-packages /srv/npm/converse.js/-
	mv /packages/*.deb build-packages/
	mv /packages/converse.js-*.tgz /srv/npm/converse.js/-/
	systemd-run --quiet --unit npm python3 -m http.server --bind 127.0.0.1 --directory /srv/npm 8000
	docker import --change 'ENV npm_config_registry=http://127.0.0.1:8000' /packages/base.tar "$debian"
	docker build --network host --build-arg "RELEASE=$release" -f etc/containers/Containerfile \
		-t localhost/meerkat .
	systemctl stop npm
}

# The image of PostgreSQL understands the two variables that the compose file gives to the official one.
part_compose() {
	local programs
	programs=$(echo /usr/lib/postgresql/*/bin)
	cat >/usr/local/bin/start-postgres <<-'END'
		#!/bin/sh -e
		if [ ! -s "$PGDATA/PG_VERSION" ]; then
			initdb --encoding UTF8 --auth-host scram-sha-256 --username "$POSTGRES_USER" \
				--pwfile "$POSTGRES_PASSWORD_FILE"
			echo "CREATE DATABASE $POSTGRES_USER" | postgres --single postgres
			echo 'host all all all scram-sha-256' >>"$PGDATA/pg_hba.conf"
		fi
		exec postgres -h '*'
	END
	chmod +x /usr/local/bin/start-postgres
	tar -C / -c --exclude bitcode --exclude man usr/{lib,share}/postgresql usr/local/bin/start-postgres |
		derive "$(sed -n 's/.*image: \(.*postgres.*\)/\1/p' etc/containers/compose.yml)" "$debian" \
			"ENV PGDATA=/var/lib/postgresql/data PATH=$programs:/usr/local/bin:/usr/sbin:/usr/bin" \
			'RUN useradd -u 999 postgres && install -d -o postgres /run/postgresql /var/lib/postgresql/data' \
			'USER postgres' 'STOPSIGNAL SIGINT' 'CMD ["start-postgres"]'
	install -D /usr/local/bin/docker-compose /usr/local/lib/docker/cli-plugins/docker-compose
	run_tests test/packages/compose.py
}

part_kubelet() {
	tar -C /usr/bin -c catatonit | derive localhost/pause scratch 'ENTRYPOINT ["/catatonit", "-P"]'
	tar -C /usr/local/bin -c coredns | derive localhost/coredns "$debian" 'ENTRYPOINT ["/coredns"]'
	docker save localhost/{pause,coredns,meerkat}:latest | ctr --namespace k8s.io images import -
	systemctl stop docker.socket docker
	iptables --policy FORWARD ACCEPT
	run_tests test/packages/kubelet.py
}

for part in image ${MEERKAT_PARTS:-compose kubelet}; do
	"part_$part"
	echo "== $part: done after $SECONDS s"
done
