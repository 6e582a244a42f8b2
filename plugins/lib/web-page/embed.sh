#!/bin/sh
#
# embed.sh FILE... - prints the files as C, for web-page.c. A file is served under the part of its path that
# follows the last "page/".

set -e
array() {
	echo "static const unsigned char $1[] = {"
	od -An -v -tu1 | sed 's/  */,/g;s/^,//;s/$/,/'
	echo '};'
}
gzip </dev/null >/dev/null             # its failure in a pipe would go unnoticed
echo '#include "web-page.h"'
n=0
for file; do
	n=$((n + 1))
	array "file_$n" <"$file"
	gzip -9n <"$file" | array "gzip_$n"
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
	*.png) type='image/png' ;;
	*.svg) type='image/svg+xml' ;;
	*) echo "$0: $file has an unknown type" >&2; exit 1 ;;
	esac
	tag=$(cksum <"$file" | tr ' ' -)
	echo "{ \"$name\", \"$type\", \"\\\"$tag\\\"\", file_$n, sizeof file_$n, gzip_$n, sizeof gzip_$n },"
done
echo '{ 0 } };'
