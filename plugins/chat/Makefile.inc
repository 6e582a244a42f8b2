plugin_PROGRAMS += modules/chat.so
modules_chat_so_SOURCES = plugins/chat/ask.c plugins/chat/chat.c plugins/chat/chat.h plugins/chat/commands.c \
	plugins/chat/compose.c plugins/chat/history.c plugins/chat/list.c plugins/chat/repeats.c \
	plugins/chat/recipients.c plugins/chat/refusals.c plugins/chat/request.c plugins/chat/send.c
modules_chat_so_SOURCES += plugins/chat/events.h plugins/chat/fellows.c plugins/chat/missed.c \
	plugins/chat/stream.c plugins/chat/watchers.c
modules_chat_so_SOURCES += plugins/chat/remove.c plugins/chat/search.c
modules_chat_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_chat_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_chat_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/chat/README.md
