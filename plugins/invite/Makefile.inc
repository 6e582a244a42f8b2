plugin_PROGRAMS += modules/invite.so
modules_invite_so_SOURCES = plugins/invite/check.c plugins/invite/commands.c plugins/invite/contacts.c \
	plugins/invite/invite.c plugins/invite/invite.h plugins/invite/page.c plugins/invite/regions.c plugins/invite/table.c \
	plugins/invite/html.c plugins/invite/page.h plugins/invite/terms.c plugins/invite/texts.c \
	plugins/invite/texts.h $(qr_sources) $(html_page_sources)
nodist_modules_invite_so_SOURCES = $(html_page_generated)
modules_invite_so_SOURCES += plugins/invite/own.c plugins/invite/receipt.c plugins/invite/receipt.h
modules_invite_so_LDADD = $(QRENCODE_LIBS)
modules_invite_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) $(web_page_cppflags) $(QRENCODE_CFLAGS)
modules_invite_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_invite_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/invite/README.md

EXTRA_DIST += plugins/invite/texts_fuzz.seeds
if FUZZ
fuzz_programs += plugins/invite/texts_fuzz
plugins_invite_texts_fuzz_SOURCES = plugins/invite/texts.c plugins/invite/texts_fuzz.c \
	plugins/lib/html-page/language.c
plugins_invite_texts_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_invite_texts_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_invite_texts_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
endif
