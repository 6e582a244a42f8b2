#!/usr/bin/env bash
#
# newer.sh - builds and tests what is committed on a newer Debian
#
#     test/newer.sh [ROOT [COMMAND...]]
#     MEERKAT_DEBIAN=trixie test/newer.sh build-trixie test/packages/run.sh tools build lint older use
#
# Fedora, RHEL 10 and the next Debian have a newer gcc, libxml2 and autoconf than Debian 12.
# Debian's unstable branch has them all: debootstrap puts it, or the release that MEERKAT_DEBIAN names,
# into ROOT (build-newer/ by default; 1 GB), where COMMAND runs, or `./quickstart test unit --all`. Needs root's
# rights and ten minutes; what was built there stays for the next time.
# What breaks there most often is also checked on every machine: see tsan_build in .ci/run.

set -euo pipefail
cd "$(dirname "$0")/.."
root=${1:-build-newer}
[ $# -gt 0 ] && shift
[ $# -gt 0 ] || set -- ./quickstart test unit --all

if [ ! -f "$root/etc/debian_version" ]; then
	command -v debootstrap >/dev/null || { echo 'newer.sh: install debootstrap first' >&2; exit 2; }
	# shellcheck disable=SC2016 # apt's own
	mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' | head -n 1)
	debootstrap --variant=minbase --include=ca-certificates,git "${MEERKAT_DEBIAN:-sid}" "$root" ${mirror:+"$mirror"}
fi
[ -d "$root/src/.git" ] || git init -q "$root/src"
git -C "$root/src" fetch -q "$PWD" HEAD
git -C "$root/src" reset -q --hard FETCH_HEAD
cp /etc/resolv.conf "$root/etc/"
# Packages need /proc and /dev to install. The mounts are in a namespace, so that they end with it. The root
# is one itself, as only such a root can have further namespaces.
# shellcheck disable=SC2016 # $1 is that shell's
unshare --mount sh -ec '
	root=$1
	shift
	mount --rbind "$root" "$root"
	mount -t proc proc "$root/proc"
	mount --rbind /dev "$root/dev"
	chroot "$root" sh -c "cd /src && exec \"\$@\"" sh "$@"
' sh "$root" "$@"
