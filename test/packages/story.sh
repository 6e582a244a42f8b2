#!/bin/sh
#
# story.sh - inside a Debian that has the old packages: chat, a plugin, an upgrade under a chat, a purge
#
# Run by run.sh, with systemd and without it. apt knows the repository with the new packages.

set -eu
cd "$(dirname "$0")/../.."
export DEBIAN_FRONTEND=noninteractive PYTHONDONTWRITEBYTECODE=1

debian/tests/chat
debian/tests/plugin
echo '== chatted; upgrading'
# shellcheck disable=SC2016 # for the shell inside
python3 test/packages/chat.py chat.example sh -ec '
	server() { meerkatctl status | sed -n "s/^pid *//p"; }
	old=$(server)
	apt-get install -y --no-install-recommends --only-upgrade "meerkat*"
	[ -d /run/systemd/system ] || meerkatctl upgrade
	[ "$(server)" != "$old" ]'
meerkatctl status | grep -F "$(dpkg-deb -f /packages/new/meerkat_*.deb Version | sed 's/-.*//')"
dpkg --verify meerkat
ldconfig -p | grep -q libevent_core-
debian/tests/kit                       # it builds a backend of this checkout, which needs the new headers

if [ ! -d /run/systemd/system ]; then
	meerkatctl stop
	while meerkatctl status >/dev/null 2>&1; do sleep 0.1; done
fi
rm /usr/lib/*/meerkat/1/hello.so       # from the test of a plugin
apt-get purge -y 'meerkat*'
left=$(find / -xdev \( -name '*meerkat*' -o -user meerkat -o -group meerkat \) -print)
[ -z "$left" ] || { printf 'left behind:\n%s\n' "$left"; exit 1; }
echo '== purged: nothing is left'
