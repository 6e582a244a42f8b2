bin_PROGRAMS += meerkat-convert
meerkat_convert_SOURCES = core/tools/convert/convert.h \
	core/tools/convert/document.c core/tools/convert/dump.c core/tools/convert/input.c \
	core/tools/convert/lua.c core/tools/convert/main.c core/tools/convert/openfire.c \
	core/tools/convert/out.c core/tools/convert/prosody.c core/tools/convert/records.c \
	core/tools/convert/remote.c core/tools/convert/room.c core/tools/convert/rows.c \
	core/tools/convert/order.c core/tools/convert/order.h \
	core/tools/convert/sorted.c core/tools/convert/sql.c core/tools/convert/tables.c \
	core/tools/convert/term.c $(remote_hosts) \
	core/tools/convert/cassandra.c $(cql_client)
meerkat_convert_SOURCES += core/tools/convert/lua.h core/tools/convert/lua_value.c \
	core/tools/convert/prosody.h core/tools/convert/prosody_account.c core/tools/convert/prosody_db.c \
	core/tools/convert/prosody_pubsub.c core/tools/convert/prosody_room.c \
	core/tools/convert/prosody_store.c core/tools/convert/prosody_upload.c core/tools/convert/uploads.c
meerkat_convert_SOURCES += core/tools/convert/service.c core/tools/convert/nodes.c \
	core/tools/convert/compressed.c core/tools/convert/compressed.h
meerkat_convert_SOURCES += core/tools/convert/groups.c core/tools/convert/groups.h \
	core/tools/convert/group_sources.c
meerkat_convert_SOURCES += core/tools/convert/riak.c $(riak_client)
# The readers of remote databases share their protocol code with the backends in storage/.
meerkat_convert_CPPFLAGS = $(CORE_CPPFLAGS) -I$(srcdir)
meerkat_convert_CFLAGS = $(CORE_CFLAGS) $(SQLITE_CFLAGS) $(ZLIB_CFLAGS)
meerkat_convert_LDADD = libcore.a $(CORE_LIBS) $(SQLITE_LIBS) $(ZLIB_LIBS)
if HAVE_CURL
meerkat_convert_SOURCES += core/tools/convert/elasticsearch.c storage/remote/http.c storage/remote/http.h \
	$(libcurl_init)
meerkat_convert_CPPFLAGS += -DWITH_CURL
meerkat_convert_CFLAGS += $(CURL_CFLAGS)
meerkat_convert_LDADD += $(CURL_LIBS)
endif
dist_man_MANS += man/meerkat-convert.1
EXTRA_DIST += core/tools/convert/README.md

EXTRA_DIST += core/tools/convert/compressed_fuzz.seeds
if FUZZ
fuzz_programs += core/tools/convert/compressed_fuzz
core_tools_convert_compressed_fuzz_SOURCES = core/tools/convert/compressed.c \
	core/tools/convert/compressed_fuzz.c
core_tools_convert_compressed_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_tools_convert_compressed_fuzz_CFLAGS = $(CORE_CFLAGS)
core_tools_convert_compressed_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_tools_convert_compressed_fuzz_LDADD = libcore.a $(CORE_LIBS)
endif

fuzz_programs += core/tools/convert/lua_fuzz
core_tools_convert_lua_fuzz_SOURCES = core/tools/convert/lua.c core/tools/convert/lua_fuzz.c \
	core/tools/convert/lua_value.c core/tools/convert/out.c core/tools/convert/order.c core/tools/convert/uploads.c \
	core/tools/convert/groups.c
core_tools_convert_lua_fuzz_CPPFLAGS = $(CORE_CPPFLAGS) -I$(srcdir)
core_tools_convert_lua_fuzz_CFLAGS = $(CORE_CFLAGS)
core_tools_convert_lua_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_tools_convert_lua_fuzz_LDADD = libcore.a $(CORE_LIBS)
EXTRA_DIST += core/tools/convert/lua_fuzz.c core/tools/convert/lua_fuzz.seeds
