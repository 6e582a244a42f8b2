libcore_a_SOURCES += \
	core/xml/chars.c core/xml/chars.h core/xml/delay.c core/xml/delay.h core/xml/document.c core/xml/elem.c core/xml/elem.h \
	core/xml/compact.c core/xml/form.c core/xml/retraction.c core/xml/retraction.h core/xml/rsm.c \
	core/xml/known.c core/xml/known.h core/xml/moved.c core/xml/moved.h core/xml/pack.c core/xml/pack.h \
	core/xml/parse.c core/xml/parse.h \
	core/xml/pin.c core/xml/pin.h core/xml/plain.c core/xml/plain.h \
	core/xml/refusal.c core/xml/refusal.h \
	core/xml/scan.c core/xml/scan.h core/xml/sid.c core/xml/stanza.c core/xml/stanza.h core/xml/write.c core/xml/write.h
pkginclude_HEADERS += core/include/meerkat/content.h
pkginclude_HEADERS += core/include/meerkat/bounce.h
libcore_a_SOURCES += core/xml/queued.c
EXTRA_DIST += core/xml/README.md core/xml/pack_fuzz.c core/xml/pack_fuzz.seeds core/xml/parse_fuzz.c core/xml/parse_fuzz.seeds \
	core/xml/scan_fuzz.c core/xml/scan_fuzz.seeds core/xml/test_same.h core/xml/xml_bench.c

# Not built by default: make core/xml/xml_bench
EXTRA_PROGRAMS += core/xml/xml_bench
core_xml_xml_bench_SOURCES = core/xml/xml_bench.c
core_xml_xml_bench_CPPFLAGS = $(CORE_CPPFLAGS)
core_xml_xml_bench_CFLAGS = $(CORE_CFLAGS)
core_xml_xml_bench_LDADD = libcore.a $(CORE_LIBS)

if HAVE_CMOCKA
check_PROGRAMS += core/xml/document_test core/xml/elem_test core/xml/form_test core/xml/pack_test core/xml/parse_test core/xml/scan_test \
	core/xml/stanza_test core/xml/compact_test
core_xml_compact_test_SOURCES = core/xml/compact_test.c
core_xml_compact_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_compact_test_CFLAGS = $(TEST_CFLAGS)
core_xml_compact_test_LDADD = $(TEST_LIBS)
core_xml_document_test_SOURCES = core/xml/document_test.c
core_xml_document_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_document_test_CFLAGS = $(TEST_CFLAGS)
core_xml_document_test_LDADD = $(TEST_LIBS)
core_xml_elem_test_SOURCES = core/xml/elem_test.c
core_xml_elem_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_elem_test_CFLAGS = $(TEST_CFLAGS)
core_xml_elem_test_LDADD = $(TEST_LIBS)
core_xml_form_test_SOURCES = core/xml/form_test.c
core_xml_form_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_form_test_CFLAGS = $(TEST_CFLAGS)
core_xml_form_test_LDADD = $(TEST_LIBS)
core_xml_pack_test_SOURCES = core/xml/pack_test.c
core_xml_pack_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_pack_test_CFLAGS = $(TEST_CFLAGS)
core_xml_pack_test_LDADD = $(TEST_LIBS)
core_xml_parse_test_SOURCES = core/xml/parse_test.c
core_xml_parse_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_parse_test_CFLAGS = $(TEST_CFLAGS)
core_xml_parse_test_LDADD = $(TEST_LIBS)
core_xml_scan_test_SOURCES = core/xml/scan_test.c
core_xml_scan_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_scan_test_CFLAGS = $(TEST_CFLAGS)
core_xml_scan_test_LDADD = $(TEST_LIBS)
core_xml_stanza_test_SOURCES = core/xml/stanza_test.c
core_xml_stanza_test_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_stanza_test_CFLAGS = $(TEST_CFLAGS)
core_xml_stanza_test_LDADD = $(TEST_LIBS)
endif

fuzz_programs += core/xml/pack_fuzz core/xml/parse_fuzz core/xml/scan_fuzz
core_xml_pack_fuzz_SOURCES = core/xml/pack_fuzz.c
core_xml_pack_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_pack_fuzz_CFLAGS = $(CORE_CFLAGS)
core_xml_pack_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_xml_pack_fuzz_LDADD = libcore.a $(CORE_LIBS)
core_xml_parse_fuzz_SOURCES = core/xml/parse_fuzz.c
core_xml_parse_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_parse_fuzz_CFLAGS = $(CORE_CFLAGS)
core_xml_parse_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_xml_parse_fuzz_LDADD = libcore.a $(CORE_LIBS)
core_xml_scan_fuzz_SOURCES = core/xml/scan_fuzz.c
core_xml_scan_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
core_xml_scan_fuzz_CFLAGS = $(CORE_CFLAGS)
core_xml_scan_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
core_xml_scan_fuzz_LDADD = libcore.a $(CORE_LIBS)

libcore_a_SOURCES += core/xml/redact.c
libcore_a_SOURCES += core/xml/chat.c
pkginclude_HEADERS += core/include/meerkat/chat.h
