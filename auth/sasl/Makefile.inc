# Needs libsasl2; without it the plugin is left out (configure says so).
EXTRA_DIST += auth/sasl/README.md

if HAVE_SASL
plugin_PROGRAMS += modules/sasl.so
modules_sasl_so_SOURCES = auth/sasl/sasl.c auth/sasl/saslauthd.c auth/sasl/saslauthd.h
modules_sasl_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_sasl_so_CFLAGS = $(PLUGIN_CFLAGS) $(SASL_CFLAGS)
modules_sasl_so_LDFLAGS = $(PLUGIN_LINK)
modules_sasl_so_LDADD = $(SASL_LIBS) -lpthread
endif
