console_views = account administrators announcements backups bans blocked certificates domains groups health \
	import invitations log nodes people reports room rooms second-factor servers settings uploads webhooks
console_page = index.html app.js checks.js common.js console.css log-lines.js plot.js texts/en.js texts/de.js \
	$(console_views:%=views/%.js)
plugin_PROGRAMS += modules/console.so
modules_console_so_SOURCES = plugins/console/console.c plugins/console/history.c \
	plugins/console/history.h $(web_page_sources)
nodist_modules_console_so_SOURCES = plugins/console/page.c
modules_console_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) $(web_page_cppflags)
modules_console_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_console_so_LDFLAGS = $(PLUGIN_LINK)
CLEANFILES += plugins/console/page.c
EXTRA_DIST += plugins/console/README.md $(console_page:%=plugins/console/page/%)

plugins/console/page.c: $(web_page_shared) $(console_page:%=plugins/console/page/%)
	$(web_page_embed)
