mirror_sources = plugins/lib/mirror/mirror.c plugins/lib/mirror/mirror.h

EXTRA_DIST += plugins/lib/mirror/README.md $(mirror_sources)
