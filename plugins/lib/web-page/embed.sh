#!/bin/sh
#
# embed.sh FILE... - prints the files as C, for web-page.c. A file is served under the part of its path that
# follows the last "page/".

set -e
echo '#include "web-page.h"'
n=0
for file; do
	n=$((n + 1))
	echo "static const unsigned char file_$n[] = {"
	od -An -v -tu1 "$file" | sed 's/  */,/g;s/^,//;s/$/,/'
	echo '};'
done
echo 'const struct web_page_file web_page_files[] = {'
n=0
for file; do
	name=${file##*page/}
	n=$((n + 1))
	case $name in
	*.html) type='text/html; charset=utf-8' ;;
	*.css) type='text/css; charset=utf-8' ;;
	*.js) type='text/javascript; charset=utf-8' ;;
	*.svg) type='image/svg+xml' ;;
	*) echo "$0: $file has an unknown type" >&2; exit 1 ;;
	esac
	tag=$(cksum <"$file" | tr ' ' -)
	echo "{ \"$name\", \"$type\", \"\\\"$tag\\\"\", file_$n, sizeof file_$n },"
done
echo '{ 0 } };'
