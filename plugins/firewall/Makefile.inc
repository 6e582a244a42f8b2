plugin_PROGRAMS += modules/firewall.so
modules_firewall_so_SOURCES = plugins/firewall/compile.c plugins/firewall/firewall.c \
	plugins/firewall/match.c plugins/firewall/patterns.c plugins/firewall/patterns.h \
	plugins/firewall/phrases.c \
	plugins/firewall/phrases.h plugins/firewall/rules.h
modules_firewall_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) $(IDN_CFLAGS) $(PCRE2_CFLAGS) -D_GNU_SOURCE
modules_firewall_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_firewall_so_LDFLAGS = $(PLUGIN_LINK)
modules_firewall_so_LDADD = $(IDN_LIBS) $(PCRE2_LIBS) $(UNISTRING_LIBS)
EXTRA_DIST += plugins/firewall/README.md
EXTRA_DIST += plugins/firewall/phrases_fuzz.c plugins/firewall/phrases_fuzz.seeds

fuzz_programs += plugins/firewall/phrases_fuzz
plugins_firewall_phrases_fuzz_SOURCES = plugins/firewall/phrases.c plugins/firewall/phrases_fuzz.c
plugins_firewall_phrases_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_firewall_phrases_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_firewall_phrases_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_firewall_phrases_fuzz_LDADD = libcore.a $(CORE_LIBS)
