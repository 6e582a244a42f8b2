# Compiled into the plugins that tell over HTTP what accounts get.
sse_sources = plugins/lib/sse/sse.c plugins/lib/sse/sse.h plugins/lib/sse/watch.c

EXTRA_DIST += plugins/lib/sse/README.md $(sse_sources)
