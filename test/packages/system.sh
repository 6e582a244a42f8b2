#!/usr/bin/env bash
#
# system.sh - inside the virtual machine: the packages under systemd, cgroup v2 and an enforcing AppArmor
#
# A boot is slow, so the later parts run even if one fails. With MEERKAT_APPARMOR=complain, run.sh fails, but
# lists all that the profile lacks at once. MEERKAT_PARTS names the parts to run; `upgrade` sets up the server
# for the four after it.
# shellcheck disable=SC2317 # the parts are called by name

set -u
profile=/etc/apparmor.d/usr.sbin.meerkatd
settings=/etc/meerkat/conf.d

chat() { python3 test/packages/chat.py chat.example "$@"; }
pid() { meerkatctl status | sed -n 's/^pid *//p'; }
is_confined() { grep -x "meerkatd ($MEERKAT_APPARMOR)" "/proc/$(pid)/attr/current"; }
fails() { ! "$@"; }

# Prints those since the last call, and fails if there are none.
denials() {
	dmesg --read-clear | grep -oE 'apparmor="(DENIED|ALLOWED)".*' | sed -E 's/ pid=[0-9]+//' | sort -u | grep .
}

wipe() {
	systemctl stop meerkat
	find /var/lib/meerkat "$settings" -mindepth 1 -delete
}

part_install() {
	apt-get install -y -qq /packages/old/meerkat{,-dqlite,-pgsql}_*.deb >/dev/null
	"aa-$MEERKAT_APPARMOR" $profile
}

part_family() {
	wipe
	ip link add eth0 up type veth peer name other
	ip link set other up
	ip address add 203.0.113.7/24 dev eth0
	apt-get install -y -qq meerkat-turn >/dev/null
	python3 test/packages/complete.py
	is_confined
}

part_upgrade() {
	sh debian/tests/server.sh
	local old
	old=$(pid)
	chat apt-get install -y -qq --only-upgrade 'meerkat*' >/dev/null
	[ "$(pid)" != "$old" ]
	is_confined
	chat systemctl reload meerkat
}

part_backups() {
	systemctl start meerkat-backup
	meerkatctl backup /root/rows.backup
	meerkatctl account export /root/accounts.xml chat.example
	meerkatctl account import /root/accounts.xml --update
	meerkat-restore-account --update /root/rows.backup bob@chat.example
	for backup in /root/rows.backup /var/backups/meerkat/nightly-*.backup; do
		meerkatctl account register carol@chat.example 'not in the backup'
		meerkatctl restore --force "$backup"
		fails meerkatctl account check carol@chat.example
	done
	wipe
	meerkatctl restore --force "$backup"
	chat true
}

# An administrator's commands run in a terminal, and `check` finds the program that has taken a port.
part_diagnosis() {
	systemctl stop meerkat
	script -qec 'meerkatctl check-config' /dev/null
	python3 - <<-'END'
		import socket, subprocess
		taken = socket.create_server(("", 5222))
		said = subprocess.getoutput("meerkatctl check")
		assert "in use by python3" in said, said
	END
	systemctl start meerkat
}

# This also proves that the test sees denials.
part_forbidden_file() {
	meerkatctl backup --all /root/forbidden
	meerkatctl restore --force /root/forbidden 2>&1 | grep 'Permission denied'
	until denials | grep /forbidden; do ((++tries < 60)) && sleep 1 || return 1; done
}

part_memory() {
	cat >$settings/guests.yml <<-END
		host_types: { guests: { mechanisms: [ ANONYMOUS ], plugins: { anonymous: , roster: , presence: } } }
		domains: { guests.example: { type: guests, certificate: /etc/meerkat/certs/chat.example } }
		listeners: [ { kind: c2s, port: 5225, tls: none, unsafe_plain_without_tls: yes } ]
	END
	for at_start in 64M infinity; do
		systemctl stop meerkat
		systemctl set-property --runtime meerkat MemoryMax=$at_start
		systemctl start meerkat
		systemctl set-property --runtime meerkat MemoryMax=64M
		chat python3 test/packages/fill.py
		grep -x 'oom_kill 0' /sys/fs/cgroup/system.slice/meerkat.service/memory.events
	done
	systemctl set-property --runtime meerkat MemoryMax=infinity
}

# with_storage NAME SETTINGS
with_storage() {
	wipe
	echo "storage: { default: $1, backends: { $1: { $2 } } }" >$settings/storage.yml
	sh debian/tests/server.sh
	meerkatctl backup --all "/root/$1.backup"
	meerkatctl restore --force "/root/$1.backup"
	chat meerkatctl upgrade
}

part_dqlite() { with_storage dqlite 'max_size: 256MB'; }

part_pgsql() {
	systemctl start postgresql
	runuser -u postgres -- psql -c 'CREATE ROLE meerkat LOGIN' \
		-c "CREATE DATABASE meerkat OWNER meerkat ENCODING 'UTF8' TEMPLATE template0"
	with_storage pgsql ''
}

# The rules are those of docs/install/install.md.
part_local_rules() {
	wipe
	cat >/etc/apparmor.d/local/usr.sbin.meerkatd <<-END
		/srv/chat/{,**} rwkl,
		/usr/local/bin/check-login rix,
		/usr/bin/{dash,grep} rix,
	END
	apparmor_parser -r $profile
	install -d -m 700 -o meerkat -g meerkat /srv/chat
	printf '#!/bin/sh\nwhile read -r request; do echo 1 | grep 1; done\n' >/usr/local/bin/check-login
	chmod +x /usr/local/bin/check-login
	cat >$settings/local.yml <<-END
		server: { data_dir: /srv/chat }
		log: { file: /var/log/meerkat/meerkat.log }
		host_types:
		  people:
		    auth: [ external ]
		    plugins: { external: { program: /usr/local/bin/check-login, protocol: generic } }
	END
	meerkatctl setup chat.example
	meerkatctl account check stranger@chat.example --password 'any will do'
	meerkatctl backup --all /root/local.backup
	meerkatctl restore --force /root/local.backup
	systemctl stop meerkat
}

failed='' tries=0
parts='upgrade backups memory diagnosis forbidden_file local_rules dqlite pgsql family'
for part in install ${MEERKAT_PARTS:-$parts}; do
	echo "== $part, after $SECONDS s"
	(set -eE; trap 'echo "failed: $BASH_COMMAND"' ERR; "part_$part")
	status=$?
	[ $status = 0 ] || journalctl --no-pager -n 20 -u meerkat -u meerkat-backup
	if denials || [ $status != 0 ]; then
		failed+=" $part"
	fi
done
[ -z "$failed" ] || { echo "== failed:$failed"; exit 1; }
