# Compiled into the plugins that serve files from a folder. They need -D_GNU_SOURCE and zlib.
static_file_sources = plugins/lib/static-file/static-file.c plugins/lib/static-file/static-file.h \
	plugins/lib/static-file/compressed.c plugins/lib/static-file/compressed.h plugins/lib/static-file/encoding.h
EXTRA_DIST += plugins/lib/static-file/README.md
