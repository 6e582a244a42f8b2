#!/usr/bin/env bash
#
# root.sh ROOT - installs Debian 13 with Gajim, Dino and Prosody into ROOT, unless it has them already

set -euo pipefail
umask 022
root=${1:?usage: root.sh ROOT}
packages=(gajim dino-im libpython3.13 gir1.2-adw-1 xvfb xdotool x11-apps netpbm dbus-daemon dbus-bin
	fonts-dejavu-core adwaita-icon-theme librsvg2-common dnsmasq-base coturn pulseaudio
	gstreamer1.0-plugins-good gstreamer1.0-nice prosody lua-unbound)

[ "$(cat "$root/installed" 2>/dev/null)" != "${packages[*]}" ] || exit 0
# debootstrap removes its folder when it has finished.
if [ ! -f "$root/etc/debian_version" ] || [ -d "$root/debootstrap" ]; then
	# shellcheck disable=SC2016 # apt's own
	mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Created-By: Packages' 'Label: Debian' | sed -n 1p)
	mkdir -p "$root/etc/dpkg/dpkg.cfg.d"
	echo force-unsafe-io >"$root/etc/dpkg/dpkg.cfg.d/unsafe-io"
	debootstrap --variant=minbase --include=ca-certificates,eatmydata trixie "$root" ${mirror:+"$mirror"}
fi
cp /etc/resolv.conf /etc/hosts "$root/etc/"
printf '#!/bin/sh\nexit 101\n' >"$root/usr/sbin/policy-rc.d"
chmod +x "$root/usr/sbin/policy-rc.d"
unshare --mount --pid --fork --kill-child --root="$root" --wd=/ \
	env -i PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive ${http_proxy:+"http_proxy=$http_proxy"} \
	sh -ec 'mount -t proc proc /proc; apt-get update -qq
		eatmydata apt-get install -qq -o Acquire::Retries=5 --no-install-recommends "$@"; apt-get clean' \
	sh "${packages[@]}"
echo "${packages[*]}" >"$root/installed"
