bin_PROGRAMS += meerkat-convert
meerkat_convert_SOURCES = core/tools/convert/convert.h core/tools/convert/document.c core/tools/convert/dump.c core/tools/convert/input.c \
	core/tools/convert/config.c core/tools/convert/lua.c core/tools/convert/main.c core/tools/convert/openfire.c core/tools/convert/out.c \
	core/tools/convert/prosody.c core/tools/convert/room.c core/tools/convert/rows.c core/tools/convert/sql.c \
	core/tools/convert/tables.c core/tools/convert/term.c core/tools/convert/toml.c
meerkat_convert_CPPFLAGS = $(CORE_CPPFLAGS)
meerkat_convert_CFLAGS = $(CORE_CFLAGS) $(ZLIB_CFLAGS)
meerkat_convert_LDADD = libcore.a $(CORE_LIBS) $(ZLIB_LIBS)
dist_man_MANS += man/meerkat-convert.1
EXTRA_DIST += core/tools/convert/README.md
