#!/bin/sh
#
# commit.sh VERSION - prints the commit of a release in releases.txt

awk -v version="${1-}" '$1 == version { print $2; found = 1 } END { exit !found }' "$(dirname "$0")/releases.txt" ||
	{ echo "test/compat/releases.txt has no version '${1-}'" >&2 && exit 2; }
