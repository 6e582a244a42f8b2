plugin_PROGRAMS += modules/webhook.so
modules_webhook_so_SOURCES = plugins/webhook/commands.c plugins/webhook/post.c \
	plugins/webhook/request.c plugins/webhook/slack.c \
	plugins/webhook/slack.h plugins/webhook/store.c \
	plugins/webhook/webhook.c plugins/webhook/webhook.h \
	$(base64url_sources)
modules_webhook_so_CPPFLAGS = $(PLUGIN_CPPFLAGS)
modules_webhook_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_webhook_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/webhook/README.md
EXTRA_DIST += plugins/webhook/slack_fuzz.c plugins/webhook/slack_fuzz.seeds

fuzz_programs += plugins/webhook/slack_fuzz
plugins_webhook_slack_fuzz_SOURCES = plugins/webhook/slack.c plugins/webhook/slack_fuzz.c
plugins_webhook_slack_fuzz_CPPFLAGS = $(TEST_CPPFLAGS)
plugins_webhook_slack_fuzz_CFLAGS = $(CORE_CFLAGS)
plugins_webhook_slack_fuzz_LDFLAGS = $(AM_LDFLAGS) $(FUZZ_LDFLAGS)
plugins_webhook_slack_fuzz_LDADD = libcore.a $(CORE_LIBS)
