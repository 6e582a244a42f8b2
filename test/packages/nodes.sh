#!/bin/sh
#
# nodes.sh - inside a bare Debian that has downloaded what it needs: three nodes by the manual's three lines
#
# Run by run.sh. Each node has a network and folders of its own, and `on NODE COMMAND...` runs there.
# PostgreSQL is at 10.0.0.9.

set -eu
cd "$(dirname "$0")/../.."
export DEBIAN_FRONTEND=noninteractive PYTHONDONTWRITEBYTECODE=1

on() {
	node=$1
	shift
	nsenter --target "$(cat "/run/$node.pid")" --mount --net --root --wd "$@"
}

wait_until() {
	tries=0
	until "$@" >/dev/null 2>&1; do
		tries=$((tries + 1))
		[ $tries -lt 300 ] || { echo "waited in vain for: $*" >&2; exit 1; }
		sleep 0.1
	done
}

start() {
	on "$1" runuser -u meerkat -- meerkatd 2>>"/run/$1.log" &
	wait_until on "$1" meerkatctl status
}

# shellcheck disable=SC2317 # called through wait_until
sees_both() { [ "$(on "$1" meerkatctl cluster status | grep -c ' alive ')" = 2 ]; }

# machine NAME ADDRESS
machine() {
	# shellcheck disable=SC2016 # for the shell inside
	unshare --mount --net sh -ec '
		for folder in /etc/meerkat /var/lib/meerkat /run/meerkat; do
			mkdir -p "/nodes/$0${folder%/*}"
			cp -a $folder "/nodes/$0$folder"
			mount --bind "/nodes/$0$folder" $folder
		done
		echo $$ >"/run/$0.pid"
		exec sleep 600' "$1" &
	wait_until test -s "/run/$1.pid"
	ip link add "$1" master lan up type veth peer name eth0 netns "$(cat "/run/$1.pid")"
	on "$1" sh -ec "ip link set lo up; ip link set eth0 up; ip address add $2/24 dev eth0"
	echo "$2 $1" >>/etc/hosts
}

trap 'tail -n 20 /run/*.log' EXIT
apt-get install -y -qq --no-install-recommends "$@" >/dev/null
ip link add lan up type bridge
ip address add 10.0.0.9/24 dev lan

echo "listen_addresses = '10.0.0.9'" >"$(echo /etc/postgresql/*/main/conf.d)/lan.conf"
echo 'host meerkat meerkat 10.0.0.0/24 trust' >>"$(echo /etc/postgresql/*/main/pg_hba.conf)"
service postgresql restart
sed -n '/^CREATE \(ROLE\|DATABASE\) meerkat/p' docs/operate/storage.md | runuser -u postgres -- psql -q
echo 'storage: { default: pgsql, backends: { pgsql: { host: 10.0.0.9, sslmode: disable } } }' \
	>/etc/meerkat/conf.d/storage.yml
meerkatctl setup chat.example

machine one 10.0.0.1
machine two 10.0.0.2
machine three 10.0.0.3
ssh-keygen -q -t ed25519 -N '' -f /root/.ssh/id_ed25519
cp /root/.ssh/id_ed25519.pub /root/.ssh/authorized_keys
echo "one $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >/root/.ssh/known_hosts
mkdir -p /run/sshd
on one /usr/sbin/sshd

for node in one two three; do
	on "$node" sh -ec "$(grep "meerkatctl cluster ca $node " docs/cluster/cluster-setup.md)"
	start "$node"
done
for node in one two three; do
	wait_until sees_both "$node"
done
on one meerkatctl cluster status
for user in alice bob; do
	echo "secret of $user" | on one meerkatctl setup chat.example $user
done
on one python3 test/packages/room.py "$(on three meerkatctl status | sed -n 's/^pid *//p')"
trap - EXIT
echo '== three nodes are one server'
