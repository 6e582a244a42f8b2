plugin_PROGRAMS += modules/inbox.so
modules_inbox_so_SOURCES = plugins/inbox/bin.c plugins/inbox/conversation.c plugins/inbox/displayed.c plugins/inbox/entries.c \
	plugins/inbox/inbox.c plugins/inbox/inbox.h plugins/inbox/limit.c plugins/inbox/news.c plugins/inbox/query.c plugins/inbox/retract.c plugins/inbox/correct.c \
	plugins/inbox/copies.c plugins/inbox/merge.c plugins/inbox/missed.c plugins/inbox/portable.c plugins/inbox/recount.c
modules_inbox_so_SOURCES += plugins/inbox/refused.c plugins/inbox/workarounds.c plugins/inbox/workarounds.h
modules_inbox_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_inbox_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_inbox_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/inbox/README.md
