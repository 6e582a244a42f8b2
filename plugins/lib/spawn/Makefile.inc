# Compiled into the plugins that run programs.
spawn_sources = plugins/lib/spawn/process.c plugins/lib/spawn/process.h

EXTRA_DIST += plugins/lib/spawn/README.md
