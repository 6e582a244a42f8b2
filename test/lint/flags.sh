#!/bin/sh
#
# flags.sh BUILD - writes BUILD/compile_flags.txt, from which clang-tidy and clangd take the flags of all C files

set -eu
top=$(cd "$(dirname "$0")/../.." && pwd) build=$(cd "$1" && pwd)
{
	printf '%s\n' -std=gnu2x -D_GNU_SOURCE -DMK_PLUGIN_DIR='"/"' -DMK_SYSCONF_DIR='"/"' \
		-DMK_VERSION='"0"' "-I$top/core/include" "-I$top/core" "-I$top" "-I$build" \
		-include "$top/test/tidy.h"
	sed -n 's/^[A-Z]*_CFLAGS = //p' "$build/Makefile" | tr ' ' '\n' | grep '^-I/' | sort -u
} >"$build/compile_flags.txt"
