# Compiled into the plugins that serve files from a folder. They need -D_GNU_SOURCE.
static_file_sources = plugins/lib/static-file/static-file.c plugins/lib/static-file/static-file.h
EXTRA_DIST += plugins/lib/static-file/README.md
