#!/usr/bin/env bash
#
# build.sh FOLDER COMMIT... - builds earlier releases, each into FOLDER/COMMIT/build
#
# A release that is already there is kept. The builds are not optimised, which saves time.

set -euo pipefail
umask 022
[ $# -ge 2 ] || { echo 'usage: build.sh FOLDER COMMIT...' >&2; exit 2; }

for commit in "${@:2}"; do
	tree=$1/$commit
	[ ! -e "$tree/complete" ] || continue
	rm -rf "$tree"
	mkdir -p "$tree/build"
	git -C "$(dirname "$0")/../.." archive "$commit" | tar -x -C "$tree"
	(cd "$tree" && autoreconf -fi && cd build && ../configure -q --disable-lto CFLAGS='-O0 -g0')
	CCACHE_DISABLE=1 make -C "$tree/build" -s -j"$(nproc)"
	touch "$tree/complete"
done
