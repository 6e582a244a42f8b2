config_parsers = plugins/portable/convert/config/tree.c plugins/portable/convert/config/tree.h \
	plugins/portable/convert/config/report.c plugins/portable/convert/config/report.h \
	plugins/portable/convert/config/yaml.c plugins/portable/convert/config/toml.c \
	plugins/portable/convert/config/lua.c plugins/portable/convert/config/lua_tokens.c \
	plugins/portable/convert/config/lua_tokens.h
meerkat_convert_SOURCES += $(config_parsers) plugins/portable/convert/config/config.c \
	plugins/portable/convert/config/access.c plugins/portable/convert/config/access.h \
	plugins/portable/convert/config/result.c plugins/portable/convert/config/result.h \
	plugins/portable/convert/config/databases.c plugins/portable/convert/config/files.c \
	plugins/portable/convert/config/listeners.c plugins/portable/convert/config/logins.c \
	plugins/portable/convert/config/defaults.c plugins/portable/convert/config/privileges.c \
	plugins/portable/convert/config/options.c plugins/portable/convert/config/services.c \
	plugins/portable/convert/config/profiles.c \
	plugins/portable/convert/config/shared_roster.c plugins/portable/convert/config/write.c \
	plugins/portable/convert/config/ejabberd.c plugins/portable/convert/config/ejabberd.h \
	plugins/portable/convert/config/ejabberd_access.c plugins/portable/convert/config/ejabberd_modules.c \
	plugins/portable/convert/config/ejabberd_source.c plugins/portable/convert/config/mongooseim.c \
	plugins/portable/convert/config/mongooseim.h plugins/portable/convert/config/mongooseim_access.c \
	plugins/portable/convert/config/mongooseim_databases.c \
	plugins/portable/convert/config/mongooseim_filter.c \
	plugins/portable/convert/config/mongooseim_listeners.c \
	plugins/portable/convert/config/mongooseim_modules.c \
	plugins/portable/convert/config/mongooseim_push.c plugins/portable/convert/config/prosody.c \
	plugins/portable/convert/config/prosody.h plugins/portable/convert/config/prosody_listeners.c \
	plugins/portable/convert/config/prosody_modules.c
EXTRA_DIST += plugins/portable/convert/config/README.md \
	plugins/portable/convert/config/config_fuzz.c plugins/portable/convert/config/config_fuzz.seeds

if FUZZ
fuzz_programs += plugins/portable/convert/config/config_fuzz
plugins_portable_convert_config_config_fuzz_SOURCES = plugins/portable/convert/config/config_fuzz.c \
	$(config_parsers)
plugins_portable_convert_config_config_fuzz_CPPFLAGS = $(TEST_CPPFLAGS) -I$(srcdir)
plugins_portable_convert_config_config_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_portable_convert_config_config_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_portable_convert_config_config_fuzz_LDADD = libcore.a $(CORE_LIBS)
endif
