#!/usr/bin/env bash
#
# build.sh [FOLDER [OPTION...]] - makes Debian packages of this checkout, in build-packages/ or in FOLDER
#
# `sudo apt build-dep -P nocheck ./` installs what it needs. The unit tests run if DEB_BUILD_OPTIONS
# is set without nocheck, for example to nothing. For them, leave out -P nocheck.
# The tree that they were built in stays in FOLDER/source/.
# etc/version.sh gives the version. The options go to dpkg-buildpackage.
# MEERKAT_DEB_REVISION replaces what debian/changelog has behind the version's last hyphen.

set -euo pipefail
cd "$(dirname "$0")/.."
umask 022
export DEB_BUILD_OPTIONS=${DEB_BUILD_OPTIONS-nocheck}
# Then the build does not need what only the tests do.
[[ " $DEB_BUILD_OPTIONS " != *" nocheck "* ]] || export DEB_BUILD_PROFILES=${DEB_BUILD_PROFILES-nocheck}
if ! command -v mkdocs >/dev/null; then
	echo 'build.sh: mkdocs is not installed, so meerkat-doc will have the manual only as Markdown files' >&2
	export DEB_BUILD_PROFILES="${DEB_BUILD_PROFILES-} pkg.meerkat.nosite"
fi
mkdir -p "${1:-build-packages}"
out=$(cd "${1:-build-packages}" && pwd)
version=$(etc/version.sh)
revision=${MEERKAT_DEB_REVISION:-$(dpkg-parsechangelog -S Version | sed 's/.*-//')}
release=meerkat-$version

etc/tarball.sh "$out"
rm -rf "$out/source"
mkdir "$out/source"
mv "$out/$release.tar.xz" "$out/source/meerkat_$version.orig.tar.xz"
# The folder's name has no version, so that ccache can reuse the objects of an earlier commit.
tree=$out/source/meerkat-tree
mkdir "$tree"
tar -C "$tree" --strip-components=1 -xf "$out/source/meerkat_$version.orig.tar.xz"
cp -r debian "$tree/"
cat >"$tree/debian/changelog" <<END
meerkat ($version-$revision) unstable; urgency=medium

  * The upstream changelog lists the changes and upgrade steps.

 -- $(dpkg-parsechangelog -S Maintainer)  $(date -uR -r "$tree/configure")

$(cat debian/changelog)
END
cd "$tree"
dpkg-buildpackage --no-sign "${@:2}"
cd ..
find "$out" -maxdepth 1 -name 'meerkat*_*' -delete
mv meerkat*_* "$out/"
