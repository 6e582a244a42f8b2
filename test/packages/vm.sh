# shellcheck shell=bash disable=SC2154 # run.sh sets the variables
#
# vm.sh - sourced by run.sh: the steps that need a virtual machine
#
# qemu emulates it, because many build machines have no KVM. It has no network device. Emulation is slow, so
# all that is not under test is installed before it boots. The console's log is build-packages/vm/console.log.

vm=$work/vm

isolated() { unshare --mount --pid --fork --kill-child --mount-proc "$run" "$1"; }

step_system() {
	make_guest
	isolated system_disk
	boot_guest
}

step_containers() {
	make_guest
	is_fresh "$vm/base.tar" || isolated base_image
	isolated containers_disk
	boot_guest
}

# MEERKAT_KUBERNETES_BIN names the folder with the programs of Kubernetes, CoreDNS and Compose.
step_docker() {
	make_guest
	is_fresh "$vm/base.tar" || isolated base_image
	isolated docker_disk
	boot_guest 6G 14400
}

# is_fresh FILE: it is not older than the bare Debian, or than what decides on its packages.
is_fresh() {
	[ -e "$1" ] &&
		[ -z "$(find "$root.made" debian/control etc/containers/Containerfile test/packages/vm.sh -newer "$1")" ]
}

make_guest() {
	[ "$(dpkg --print-architecture)" = amd64 ] || { echo 'the virtual machine needs amd64'; return 1; }
	if ! hash qemu-system-x86_64 mkfs.ext4 2>/dev/null; then
		apt-get -qq update
		apt-get install -y -qq --no-install-recommends qemu-system-x86 e2fsprogs
	fi
	make_root
	! is_fresh "$vm/root.made" || return 0
	rm -rf "$vm"
	mkdir "$vm"
	isolated guest_root
	touch "$vm/root.made"
}

# Meerkat's dependencies stay. The kernel is only unpacked, because it needs no initrd for ext4 on NVMe.
step_guest_root() {
	copy_root
	chroot "$here/root" sh -e <<-'END'
		printf '#!/bin/sh\nexit 101\n' >/usr/sbin/policy-rc.d
		chmod +x /usr/sbin/policy-rc.d
		apt-get -qq --error-on=any update
		apt-get install -y -qq --no-install-recommends systemd-sysv dbus kmod iproute2 \
			apparmor apparmor-utils podman crun catatonit netavark iptables postgresql \
			docker.io containernetworking-plugins e2fsprogs python3-pytest python3-yaml \
			ca-certificates dns-root-data openssl ldnsutils lua-unbound nsd pebble prosody coturn \
			meerkat meerkat-dqlite meerkat-pgsql </dev/null >/dev/null
		dpkg --purge meerkat meerkat-dqlite meerkat-pgsql </dev/null
		userdel meerkat
		systemctl --quiet disable nsd prosody postgresql coturn podman podman-auto-update podman-restart \
			containerd docker docker.socket
		cd /tmp
		apt-get -qq download "$(apt-cache depends linux-image-cloud-amd64 | sed -n 's/ *Depends: //p')"
		dpkg-deb --fsys-tarfile linux-image-*.deb | tar -x --keep-directory-symlink -C /
		depmod "$(ls /lib/modules)"
		rm -r linux-image-*.deb /usr/sbin/policy-rc.d /etc/apt/sources.list /var/lib/apt/lists/*
		echo guest >/etc/hostname
		echo '127.0.0.1 localhost guest' >/etc/hosts
	END
	cp -ax "$here/root" "$vm/root"
	rmdir "$vm/root/src" "$vm/root/packages"
}

# It stands in for Debian's slim image, and already has what the Containerfile would download.
step_base_image() {
	copy_root
	chroot "$here/root" sh -ec "
		apt-get purge -y -qq --autoremove gcc libc6-dev make pkgconf python3
		apt-get install -y -qq --no-install-recommends -o Dpkg::Options::=--force-unsafe-io \
			meerkat meerkat-pgsql $(sed -n '/apt-get install/ { n; s/\\//p }' etc/containers/Containerfile)
		dpkg --purge meerkat meerkat-pgsql
		userdel meerkat
		rm -r /etc/apt/sources.list* /var/lib/apt/lists/*" >/dev/null
	unmount_shared
	tar -C "$here/root" -cf "$vm/base.part" .
	mv "$vm/base.part" "$vm/base.tar"
}

unmount_shared() { umount --recursive --lazy "$here"/root/{src,packages,var/cache/apt/archives,proc,dev}; }

step_system_disk() {
	root=$vm/root copy_root
	make_disk system.sh "$work"/{old,repository}
}

# Podman's storage can't lie on an overlay. Only the image is kept, not what Podman notes about this machine.
step_containers_disk() {
	local storage=$here/root/var/lib/containers/storage
	root=$vm/root copy_root
	mount --mkdir -t tmpfs -o mode=700 storage "$storage"
	mount --rbind /sys "$here/root/sys"
	mount -t tmpfs locks "$here/root/dev/shm"
	unshare --net chroot "$here/root" podman --storage-driver overlay --events-backend none \
		import --quiet /packages/vm/base.tar "docker.io/library/debian:$codename-slim"
	rm -r "$storage/libpod"
	umount --recursive --lazy "$here/root/sys"
	make_disk podman.sh "$work"/new/meerkat{,-pgsql}_*.deb
}

step_docker_disk() {
	local converse
	converse=$(sed -n 's/^#define RELEASE *"\(.*\)"/\1/p' core/ctl/client/webchat.c)
	(cd "$vm" && npm pack --silent --ignore-scripts "converse.js@$converse")
	root=$vm/root copy_root
	cp "$MEERKAT_KUBERNETES_BIN"/{coredns,docker-compose,etcd,helm,kube{ctl,let}} \
		"$MEERKAT_KUBERNETES_BIN"/kube-{apiserver,controller-manager,proxy,scheduler} "$here/root/usr/local/bin/"
	make_disk docker.sh "$work"/new/meerkat{,-pgsql}_*.deb "$vm"/{base.tar,"converse.js-$converse.tgz"}
}

# make_disk SCRIPT FILE...: the guest runs the script, and has the files in /packages.
make_disk() {
	unmount_shared
	cp -r --parents test/{lib,packages} debian/tests etc/containers "$here/root/src/"
	cp -r "${@:2}" "$here/root/packages/"
	echo 'nameserver 127.0.0.1' >"$here/root/etc/resolv.conf"
	cat >"$here/root/etc/systemd/system/story.service" <<-END
		[Unit]
		After=dbus.service
		[Service]
		Type=exec
		WorkingDirectory=/src
		Environment=DEBIAN_FRONTEND=noninteractive PYTHONPATH=/src/test/lib MEERKAT_TEST_TIMEOUT=300
		Environment=MEERKAT_APPARMOR=${MEERKAT_APPARMOR:-enforce} "MEERKAT_PARTS=${MEERKAT_PARTS-}"
		ExecStart=bash -o pipefail -c '/src/test/packages/$1 |& cat >/dev/ttyS1'
		ExecStopPost=sh -c 'echo "result: \$SERVICE_RESULT" >/dev/ttyS1; systemctl poweroff -ff'
		TimeoutStopSec=20
		[Install]
		WantedBy=multi-user.target
	END
	chroot "$here/root" systemctl --quiet enable story.service
	# The machine needs none of these, and the generators would add ten seconds to each daemon-reload.
	chroot "$here/root" systemctl --quiet mask timers.target getty.target e2scrub_reap \
		systemd-{binfmt,logind,random-seed,update-utmp,update-utmp-runlevel}
	rm "$here"/root/usr/lib/systemd/system-generators/systemd-*
	rm -f "$vm/disk"
	mkfs.ext4 -q -O ^has_journal -d "$here/root" "$vm/disk" 8G
}

# boot_guest [MEMORY SECONDS]
# Without norandmaps, qemu would translate the same libraries again for each process.
boot_guest() {
	local options='root=/dev/nvme0n1 rw rootwait console=ttyS0 panic=-1 mitigations=off log_buf_len=8M'
	options+=' sysctl.kernel.printk_ratelimit=0 systemd.default_timeout_start_sec=600 no_timer_check'
	options+=' norandmaps tsc=reliable init_on_alloc=0 cryptomgr.notests'
	timeout --foreground "${2:-3600}" qemu-system-x86_64 -nodefaults -nic none -display none -no-reboot \
		-accel tcg -m "${1:-2G}" -kernel "$vm"/root/boot/vmlinuz-* -append "$options" \
		-drive "file=$vm/disk,format=raw,if=none,id=disk,cache=unsafe" -device nvme,drive=disk,serial=1 \
		-serial "file:$vm/console.log" -serial stdio </dev/null | tee "$vm/story.log"
	rm "$vm/disk"
	grep -q '^result: success' "$vm/story.log"
}
