webchat_files = chat.css chat.js login.html login.js start.js user-search.js texts/en.js texts/de.js
webchat_files += app-icon.png catch-up.js labels.js next-steps.js notifications.js recent.js theme.css unread.js
webchat_files += archive.js back.js history-search.js invitations.js logout.js offline.js outbox.js
webchat_files += recover.js rooms.js worker.js texts/es.js texts/fr.js
webchat_files += changes.js connection.js files.js membership.js own-changes.js
plugin_PROGRAMS += modules/webchat.so
modules_webchat_so_SOURCES = plugins/webchat/webchat.c $(static_file_sources) $(html_page_sources)
modules_webchat_so_SOURCES += plugins/webchat/password.c plugins/webchat/password.h $(web_page_sources) \
	$(shared_login_sources)
nodist_modules_webchat_so_SOURCES = plugins/webchat/page.c
modules_webchat_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) $(web_page_cppflags) -D_GNU_SOURCE
modules_webchat_so_CFLAGS = $(PLUGIN_CFLAGS) $(ZLIB_CFLAGS)
modules_webchat_so_LDADD = $(ZLIB_LIBS)
modules_webchat_so_LDFLAGS = $(PLUGIN_LINK)
EXTRA_DIST += plugins/webchat/README.md $(webchat_files:%=plugins/webchat/page/%)
CLEANFILES += plugins/webchat/page.c

plugins/webchat/page.c: $(web_page_shared) $(webchat_files:%=plugins/webchat/page/%)
	$(web_page_embed)
