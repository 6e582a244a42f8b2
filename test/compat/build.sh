#!/usr/bin/env bash
#
# build.sh FOLDER VERSION... - builds releases of releases.txt, each into FOLDER/VERSION/build
#
# A release that is already there is kept. The builds are not optimised, which saves time.

set -euo pipefail
umask 022
[ $# -ge 2 ] || { echo 'usage: build.sh FOLDER VERSION...' >&2; exit 2; }

mkdir -p "$1"
for version in "${@:2}"; do
	commit=$("$(dirname "$0")/commit.sh" "$version")
	# By its commit, so that a corrected line of the table gets a new build.
	tree=$1/$commit
	ln -sfn "$commit" "$1/$version"
	[ ! -e "$tree/complete" ] || continue
	rm -rf "$tree"
	mkdir -p "$tree/build"
	git -C "$(dirname "$0")/../.." archive "$commit" | tar -x -C "$tree"
	(cd "$tree" && autoreconf -fi && cd build && ../configure -q --disable-lto CFLAGS='-O0 -g0')
	CCACHE_DISABLE=1 make -C "$tree/build" -s -j"$(nproc)"
	touch "$tree/complete"
done
