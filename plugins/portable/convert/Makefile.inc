bin_PROGRAMS += meerkat-convert
meerkat_convert_SOURCES = $(portable_handle) plugins/portable/convert/convert.h \
	plugins/portable/convert/document.c plugins/portable/convert/dump.c plugins/portable/convert/input.c \
	plugins/portable/convert/lua.c plugins/portable/convert/main.c plugins/portable/convert/openfire.c \
	plugins/portable/convert/out.c plugins/portable/convert/prosody.c plugins/portable/convert/records.c \
	plugins/portable/convert/remote.c plugins/portable/convert/room.c plugins/portable/convert/rows.c \
	plugins/portable/convert/order.c plugins/portable/convert/order.h plugins/portable/convert/sorted.c \
	plugins/portable/convert/sql.c plugins/portable/convert/tables.c plugins/portable/convert/term.c \
	$(remote_hosts) plugins/portable/convert/cassandra.c $(cql_client)
meerkat_convert_SOURCES += plugins/portable/convert/lua.h plugins/portable/convert/lua_value.c \
	plugins/portable/convert/prosody.h plugins/portable/convert/prosody_account.c \
	plugins/portable/convert/prosody_db.c plugins/portable/convert/prosody_pubsub.c \
	plugins/portable/convert/prosody_room.c plugins/portable/convert/prosody_store.c \
	plugins/portable/convert/prosody_upload.c plugins/portable/convert/uploads.c
meerkat_convert_SOURCES += plugins/portable/convert/service.c plugins/portable/convert/nodes.c \
	plugins/portable/convert/compressed.c plugins/portable/convert/compressed.h
meerkat_convert_SOURCES += plugins/portable/convert/groups.c plugins/portable/convert/groups.h \
	plugins/portable/convert/group_sources.c
meerkat_convert_SOURCES += plugins/portable/convert/sqlite.c plugins/portable/convert/sqlite.h \
	plugins/portable/convert/hsqldb.c plugins/portable/convert/openfire_db.c
meerkat_convert_SOURCES += plugins/portable/convert/archives.c plugins/portable/convert/archives.h \
	plugins/portable/convert/marks.c plugins/portable/convert/marks.h \
	plugins/portable/convert/progress.c plugins/portable/convert/progress.h
meerkat_convert_SOURCES += plugins/portable/convert/riak.c $(riak_client)
meerkat_convert_SOURCES += plugins/portable/convert/holders.c plugins/portable/convert/survey.c \
	plugins/portable/convert/survey.h
meerkat_convert_SOURCES += plugins/portable/convert/changes.c plugins/portable/convert/changes.h \
	plugins/portable/convert/temp.c plugins/portable/convert/unreadable.c \
	plugins/portable/convert/unreadable.h
# The readers of remote databases share their protocol code with the backends in storage/.
meerkat_convert_CPPFLAGS = $(CORE_CPPFLAGS) -I$(srcdir)
meerkat_convert_CFLAGS = $(CORE_CFLAGS) $(ARCHIVE_CFLAGS) $(SQLITE_CFLAGS) $(ZLIB_CFLAGS)
meerkat_convert_LDADD = libcore.a $(CORE_LIBS) $(ARCHIVE_LIBS) $(SQLITE_LIBS) $(ZLIB_LIBS)
if HAVE_CURL
meerkat_convert_SOURCES += plugins/portable/convert/elasticsearch.c storage/remote/http.c \
	storage/remote/http.h $(libcurl_init)
meerkat_convert_CPPFLAGS += -DWITH_CURL
meerkat_convert_CFLAGS += $(CURL_CFLAGS)
meerkat_convert_LDADD += $(CURL_LIBS)
endif
dist_man_MANS += man/meerkat-convert.1
EXTRA_DIST += plugins/portable/convert/README.md

EXTRA_DIST += plugins/portable/convert/compressed_fuzz.seeds
if FUZZ
fuzz_programs += plugins/portable/convert/compressed_fuzz
plugins_portable_convert_compressed_fuzz_SOURCES = plugins/portable/convert/compressed.c \
	plugins/portable/convert/compressed_fuzz.c
plugins_portable_convert_compressed_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_portable_convert_compressed_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_portable_convert_compressed_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_portable_convert_compressed_fuzz_LDADD = libcore.a $(CORE_LIBS)
endif

fuzz_programs += plugins/portable/convert/lua_fuzz
plugins_portable_convert_lua_fuzz_SOURCES = $(convert_output) plugins/portable/convert/lua.c \
	plugins/portable/convert/lua_fuzz.c plugins/portable/convert/lua_value.c
plugins_portable_convert_lua_fuzz_CPPFLAGS = $(CORE_CPPFLAGS) -I$(srcdir)
plugins_portable_convert_lua_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_portable_convert_lua_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_portable_convert_lua_fuzz_LDADD = libcore.a $(CORE_LIBS)
EXTRA_DIST += plugins/portable/convert/lua_fuzz.c plugins/portable/convert/lua_fuzz.seeds
meerkat_convert_SOURCES += plugins/portable/convert/app_state.c

# What out.c needs.
convert_output = $(portable_handle) plugins/portable/convert/out.c plugins/portable/convert/order.c \
	plugins/portable/convert/uploads.c plugins/portable/convert/groups.c plugins/portable/convert/marks.c \
	plugins/portable/convert/progress.c plugins/portable/convert/survey.c \
	plugins/portable/convert/changes.c plugins/portable/convert/temp.c

EXTRA_DIST += plugins/portable/convert/term_fuzz.seeds
fuzz_programs += plugins/portable/convert/term_fuzz
plugins_portable_convert_term_fuzz_SOURCES = $(convert_output) plugins/portable/convert/term.c \
	plugins/portable/convert/term_fuzz.c
plugins_portable_convert_term_fuzz_CPPFLAGS = $(CORE_CPPFLAGS) -I$(srcdir)
plugins_portable_convert_term_fuzz_CFLAGS = $(CORE_CFLAGS) $(ZLIB_CFLAGS)
plugins_portable_convert_term_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_portable_convert_term_fuzz_LDADD = libcore.a $(CORE_LIBS) $(ZLIB_LIBS)

EXTRA_DIST += plugins/portable/convert/hsqldb_fuzz.seeds
fuzz_programs += plugins/portable/convert/hsqldb_fuzz
plugins_portable_convert_hsqldb_fuzz_SOURCES = plugins/portable/convert/hsqldb.c \
	plugins/portable/convert/hsqldb_fuzz.c
plugins_portable_convert_hsqldb_fuzz_CPPFLAGS = $(CORE_CPPFLAGS) -I$(srcdir)
plugins_portable_convert_hsqldb_fuzz_CFLAGS = $(CORE_CFLAGS) $(SQLITE_CFLAGS)
plugins_portable_convert_hsqldb_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_portable_convert_hsqldb_fuzz_LDADD = libcore.a $(CORE_LIBS)

EXTRA_DIST += plugins/portable/convert/dump_fuzz.seeds
fuzz_programs += plugins/portable/convert/dump_fuzz
plugins_portable_convert_dump_fuzz_SOURCES = $(convert_output) \
	plugins/portable/convert/app_state.c plugins/portable/convert/archives.c plugins/portable/convert/compressed.c \
	plugins/portable/convert/dump.c plugins/portable/convert/group_sources.c plugins/portable/convert/holders.c \
	plugins/portable/convert/input.c plugins/portable/convert/nodes.c plugins/portable/convert/records.c \
	plugins/portable/convert/room.c plugins/portable/convert/rows.c plugins/portable/convert/service.c \
	plugins/portable/convert/sorted.c plugins/portable/convert/tables.c plugins/portable/convert/term.c \
	plugins/portable/convert/dump_fuzz.c
plugins_portable_convert_dump_fuzz_CPPFLAGS = $(CORE_CPPFLAGS) -I$(srcdir)
plugins_portable_convert_dump_fuzz_CFLAGS = $(CORE_CFLAGS) $(ARCHIVE_CFLAGS) $(ZLIB_CFLAGS) \
	-ffunction-sections
# The unused functions of these files need the readers of other sources.
plugins_portable_convert_dump_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS) -Wl,--gc-sections,-z,start-stop-gc \
	-Wl,--wrap=sorted_begin,--wrap=sorted_put,--wrap=sorted_convert,--wrap=out_source
plugins_portable_convert_dump_fuzz_LDADD = libcore.a $(CORE_LIBS) $(ARCHIVE_LIBS) $(ZLIB_LIBS)
