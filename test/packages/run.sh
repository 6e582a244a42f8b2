#!/usr/bin/env bash
#
# run.sh [STEP...] - builds the Debian packages, and uses them on a bare Debian
#
#   tools  installs what the other steps need
#   build  the packages of this checkout, in a signed repository; without optimisation, unit tests and symbols
#   lint   lintian finds nothing, hints for perfectionists included
#   dist   the release's tarball, which `build` builds from, lacks no file; uninstall and distclean leave none
#   old    packages of the last release, for an upgrade
#   older  instead of them, the new packages under an older version, which takes a moment
#   use    on a bare Debian: install the old ones, chat, load a plugin, upgrade under the chat, purge
#   first  on a bare Debian: seconds from apt install to the first chat, with the new packages
#   nodes  on a bare Debian: three nodes by the manual's lines, and a room whose node is killed
#   boot   the same as `use` and `first` on a Debian that systemd has booted; needs systemd-nspawn
#   complete  on such a Debian: apt install, meerkatctl setup, and all that a family does then;
#          dqlite, restores and a login script under the restrictions of the unit
#   system  in a virtual machine: from the old packages to a restore under AppArmor, and a full cgroup
#   containers  in that machine: Podman builds the image, and runs it
#   docker  in that machine: Docker builds the image; a cluster by the compose file, and one under a kubelet
#   same   builds twice as for a release, in other folders and settings: not a byte differs
#
# Without STEP: build, lint, dist, old, use. Needs root's rights. The bare Debian is the release that runs here;
# test/newer.sh tells how to try another one. All of it lies in build-packages/, where the
# bare Debian, what it downloads, and the old packages stay for the next time. The server runs in
# namespaces of its own, so nothing of it meets this machine.

set -euo pipefail
cd "$(dirname "$0")/../.."
umask 022
run=$PWD/test/packages/run.sh
work=$PWD/build-packages
root=$work/root
cpus=$(nproc)
codename=$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
export DEB_BUILD_OPTIONS="nocheck noautodbgsym noopt parallel=$cpus" DEB_CFLAGS_APPEND='-g0 -fno-lto -pipe'
export DEBIAN_FRONTEND=noninteractive XZ_OPT=-0 DPKG_DEB_COMPRESSOR_LEVEL=0
# The test kit must find the installed server.
unset MEERKAT_BUILD

step_tools() {
	apt-get -qq update
	apt-get install -y -qq --no-install-recommends build-essential debootstrap git iproute2 lintian \
		apt-utils gpg gpg-agent systemd-container
	apt-get build-dep -y -qq --no-install-recommends -P nocheck ./
}

# Publishes them as debian/release.sh would, which refuses a tree with uncommitted changes.
step_build() {
	debian/build.sh "$work/new"
	rm -rf "$work/repository"
	(
		GNUPGHOME=$(mktemp -d)
		export GNUPGHOME
		trap 'gpgconf --kill all; rm -rf "$GNUPGHOME"' EXIT
		gpg --quiet --batch --passphrase '' --quick-generate-key test@meerkat.invalid ed25519
		debian/repository.sh test@meerkat.invalid "$work/repository" "$work"/new/*.{deb,orig.tar.xz}
	)
}

# Without optimisation no function is replaced by its checked form. What looks like a misspelt word in a
# program is machine code. The files follow Debian 12: later releases know a newer policy, and no longer
# a tag that is overridden for its sake.
step_lint() {
	lintian --pedantic --display-info --fail-on error,warning,info,pedantic --allow-root \
		--suppress-tags hardening-no-fortify-functions,spelling-error-in-binary \
		--suppress-tags out-of-date-standards-version,alien-tag \
		"$work"/new/*.changes
}

# What `make distcheck` proves, without another build. Only a checkout has what is left out here.
step_dist() {
	local tree files=$work/new/files left
	tree=$(echo "$work"/new/source/meerkat-*)
	tar -tf "$work"/new/meerkat_*.orig.tar.xz | cut -d / -f 2- >"$files"
	left=$(git ls-files | grep -vEf test/lint/checkout-only.txt | grep -vxFf "$files" || true)
	grep -qx test/packages/chat.py "$files" || left+=' test/packages/chat.py'
	[ -z "$left" ] || { printf 'not in the tarball:\n%s\n' "$left"; return 1; }
	left=$(grep / "$files" | grep -vE '/$|^build-aux/' | grep -vxFf <(git ls-files) || true)
	[ -z "$left" ] || { printf 'in the tarball, but not in git:\n%s\n' "$left"; return 1; }
	make -C "$tree" -s uninstall DESTDIR="$tree/debian/tmp" >/dev/null
	left=$(find "$tree/debian/tmp" ! -type d)
	[ -z "$left" ] || { printf 'left by make uninstall:\n%s\n' "$left"; return 1; }
	(cd "$tree" && debian/rules clean >/dev/null)
	left=$(find "$tree" -path "$tree/debian" -prune -o ! -type d -printf '%P\n' | grep -vxFf "$files" || true)
	[ -z "$left" ] || { printf 'left by make distclean:\n%s\n' "$left"; return 1; }
}

step_old() {
	local earlier
	earlier=$(test/compat/commit.sh 0.4.0)
	git cat-file -e "$earlier" || { echo "git does not know the commit $earlier"; return 1; }
	[ ! -f "$work/old/$earlier" ] || return 0
	rm -rf "$work/old" "$work/old-source"
	mkdir -p "$work/old-source"
	git archive "$earlier" | tar -x -C "$work/old-source"
	"$work/old-source/debian/build.sh" "$work/old"
	rm -rf "$work/old-source"
	touch "$work/old/$earlier"
}

step_older() {
	local file version
	rm -rf "$work/old" "$work/older"
	mkdir -p "$work/old"
	for file in "$work"/new/*.deb; do
		dpkg-deb -R "$file" "$work/older"
		version=$(dpkg-deb -f "$file" Version)
		sed -i "s/$version/$version~older/g" "$work/older/DEBIAN/control"
		dpkg-deb -Znone -b "$work/older" "$work/old/" >/dev/null
		rm -rf "$work/older"
	done
}

# Has what the tests need. What Meerkat needs, apt has to find.
make_root() {
	[ -z "$(find "$root.made" -mtime -14 2>/dev/null)" ] || return 0
	local mirror
	# shellcheck disable=SC2016 # apt's own
	mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' "Codename: $codename" |
		sed -n 1p)
	rm -rf "$root"
	mkdir -p "$work/archives/partial"
	debootstrap --variant=minbase --cache-dir="$work/archives" "$codename" "$root" ${mirror:+"$mirror"}
	echo 'Acquire::Retries "5";' >"$root/etc/apt/apt.conf.d/retries"
	chroot "$root" apt-get -qq --error-on=any update
	# debootstrap takes much longer than apt to find out what these need.
	chroot "$root" apt-get install -y -qq --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
		gcc libc6-dev make pkgconf python3 systemd-standalone-sysusers systemd-standalone-tmpfiles
	touch "$root.made"
}

step_use() {
	make_root
	unshare --mount --pid --fork --kill-child "$run" in_mounts
}

step_boot() {
	make_root
	unshare --mount "$run" booted
}

here=$work/here

# A copy of the bare Debian. What is written there is in memory, and gone afterwards.
copy_root() {
	mkdir -p "$here"
	mount -t tmpfs -o mode=755 packages "$here"
	mkdir "$here/written" "$here/overlay" "$here/root"
	mount -t overlay -o "lowerdir=$root,upperdir=$here/written,workdir=$here/overlay" packages "$here/root"
	mkdir -p "$here/root/src" "$here/root/packages"
	mount --bind "$PWD" "$here/root/src"
	mount --bind "$work" "$here/root/packages"
	mount --bind "$work/archives" "$here/root/var/cache/apt/archives"
	mount -t proc proc "$here/root/proc"
	mount --rbind /dev "$here/root/dev"
	cp /etc/resolv.conf "$here/root/etc/"
	echo "deb [signed-by=/packages/repository/meerkat.asc] file:/packages/repository $codename/" \
		>"$here/root/etc/apt/sources.list.d/release.list"
	chroot "$here/root" apt-get -qq --error-on=any --no-list-cleanup -o Dir::Etc::SourceParts=- \
		-o Dir::Etc::SourceList=sources.list.d/release.list update
}

# Such a copy, with the old packages and PACKAGE...
install_old() {
	copy_root
	local begun=$SECONDS
	chroot "$here/root" sh -c 'apt-get install -y --no-install-recommends "$@" /packages/old/*.deb' sh "$@"
	echo "== installed in $((SECONDS - begun)) s"
	# The upgrade has no network, and may need further libraries.
	chroot "$here/root" apt-get install -qq --download-only --no-install-recommends --only-upgrade 'meerkat*'
}

step_in_mounts() {
	install_old
	unshare --net "$run" without_network
}

step_without_network() {
	ip link set lo up
	chroot "$here/root" /src/test/packages/story.sh
}

step_first() {
	make_root
	unshare --mount --pid --fork --kill-child "$run" downloaded
}

step_downloaded() {
	copy_root
	chroot "$here/root" sh -c \
		'apt-get install -qq --download-only --no-install-recommends /packages/new/meerkat_*.deb'
	unshare --net "$run" first_login
}

step_first_login() {
	ip link set lo up
	chroot "$here/root" /src/test/packages/first.sh
}

step_nodes() {
	make_root
	unshare --mount --pid --fork --kill-child "$run" three_machines
}

step_three_machines() {
	local wanted
	copy_root
	wanted=$(chroot "$here/root" sh -c 'echo /packages/new/meerkat_*.deb /packages/new/meerkat-pgsql_*.deb')
	wanted+=' postgresql openssh-server iproute2'
	# shellcheck disable=SC2086 # a list
	{
		chroot "$here/root" apt-get install -qq --download-only --no-install-recommends $wanted
		unshare --net sh -ec 'ip link set lo up; exec chroot "$@"' sh "$here/root" \
			/src/test/packages/nodes.sh $wanted
	}
}

step_complete() {
	make_root
	unshare --mount "$run" with_peers
}

# The story starts its own DNS server and Prosody.
step_with_peers() {
	copy_root
	chroot "$here/root" sh -ec '
		printf "#!/bin/sh\nexit 101\n" >/usr/sbin/policy-rc.d
		chmod +x /usr/sbin/policy-rc.d
		apt-get install -y -qq --no-install-recommends systemd-sysv dbus iproute2 openssl \
			ldnsutils lua-unbound nsd pebble prosody >/dev/null
		rm /usr/sbin/policy-rc.d
		systemctl --quiet disable nsd prosody
		apt-get install -qq --download-only meerkat meerkat-turn meerkat-dqlite'
	boot complete.sh service.sh
}

step_booted() {
	install_old systemd-sysv dbus
	boot story.sh first.sh
}

# boot SCRIPT...: systemd boots the copy, runs them, and powers off.
boot() {
	umount "$here/root/proc"
	umount --recursive --lazy "$here/root/dev"
	cat >"$here/root/etc/systemd/system/story.service" <<-END
		[Unit]
		After=dbus.service
		[Service]
		Type=oneshot
		$(printf 'ExecStart=/src/test/packages/%s\n' "$@")
		StandardOutput=append:/story.log
		StandardError=inherit
		ExecStopPost=sh -c 'echo "\$SERVICE_RESULT" >/story.result; systemctl poweroff --force'
		[Install]
		WantedBy=multi-user.target
	END
	chroot "$here/root" systemctl enable story.service
	timeout 600 systemd-nspawn --register=no --keep-unit --private-network --boot --quiet \
		--directory="$here/root" >/dev/null
	cat "$here/root/story.log"
	[ "$(cat "$here/root/story.result")" = success ]
}

step_same() {
	export DEB_BUILD_OPTIONS="nocheck parallel=$cpus" CCACHE_DISABLE=1
	unset DEB_CFLAGS_APPEND XZ_OPT DPKG_DEB_COMPRESSOR_LEVEL
	rm -rf "$work/same"
	git clone -q . "$work/same/here"
	(umask 002 && git clone -q . "$work/same/another/folder")
	"$work/same/here/debian/build.sh" "$work/same/one"
	(TZ=Pacific/Chatham LC_ALL=C "$work/same/another/folder/debian/build.sh" "$work/same/two")
	local file status=0
	for file in "$work"/same/one/*.{deb,tar.xz,dsc}; do
		cmp "$file" "$work/same/two/${file##*/}" || status=1
	done
	[ $status = 0 ] || return 1
	rm -rf "$work/same"
	echo '== both builds are the same'
}

# shellcheck source=/dev/null
. test/packages/vm.sh

for step in "${@:-build lint dist old use}"; do
	# shellcheck disable=SC2086 # the default is a list
	for one in $step; do
		since=$SECONDS
		"step_$one"
		echo "==== $one: $((SECONDS - since)) s"
	done
done
