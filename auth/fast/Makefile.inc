plugin_PROGRAMS += modules/fast.so
modules_fast_so_SOURCES = auth/fast/fast.c auth/fast/commands.c auth/fast/fast.h auth/fast/mac.c \
	auth/fast/imported.c
modules_fast_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_fast_so_CFLAGS = $(PLUGIN_CFLAGS) $(GNUTLS_CFLAGS)
modules_fast_so_LDFLAGS = $(PLUGIN_LINK)
modules_fast_so_LDADD = $(GNUTLS_LIBS)

EXTRA_DIST += auth/fast/README.md
