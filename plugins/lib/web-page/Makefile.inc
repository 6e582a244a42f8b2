# Compiled into the plugins that serve a web page. plugins/console/Makefile.inc shows the use.
web_page_sources = plugins/lib/web-page/web-page.c plugins/lib/web-page/web-page.h plugins/lib/web-page/branding.c
web_page_sources += plugins/lib/web-page/login-provider.c plugins/lib/web-page/login-provider.h
web_page_cppflags = -I$(srcdir)/plugins/lib/web-page
web_page_names = branding.js frame.js icon.svg menu.js parts.js server.js style.css texts/de.js texts/en.js
web_page_names += ask-again.js login-form.js providers.js request.js shared-login.js storage.js tab-login.js
web_page_names += chat-copies.js invited.js texts/es.js texts/fr.js
shared_login_sources = plugins/lib/web-page/shared-login.c plugins/lib/web-page/shared-login.h
# The first prerequisites of a rule whose recipe is $(web_page_embed). The page's own files follow.
web_page_shared = plugins/lib/web-page/embed.sh $(web_page_names:%=plugins/lib/web-page/lib/%)
web_page_embed = $(AM_V_GEN)$(MKDIR_P) $(@D) && sh $^ >$@.new && mv $@.new $@

EXTRA_DIST += plugins/lib/web-page/README.md $(web_page_shared)
