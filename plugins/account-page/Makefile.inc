account_page_files = index.html account.js app.js devices.js usage.js texts/en.js texts/de.js
account_page_files += texts/es.js texts/fr.js
account_page_files += files.js history.js invitations.js profile.js
plugin_PROGRAMS += modules/account-page.so
modules_account_page_so_SOURCES = plugins/account-page/account-page.c $(web_page_sources) $(shared_login_sources)
nodist_modules_account_page_so_SOURCES = plugins/account-page/page.c
modules_account_page_so_CPPFLAGS = $(PLUGIN_CPPFLAGS) $(web_page_cppflags)
modules_account_page_so_CFLAGS = $(PLUGIN_CFLAGS)
modules_account_page_so_LDFLAGS = $(PLUGIN_LINK)
account_page_files += browsers.js device-passwords.js
CLEANFILES += plugins/account-page/page.c
EXTRA_DIST += plugins/account-page/README.md $(account_page_files:%=plugins/account-page/page/%)

plugins/account-page/page.c: $(web_page_shared) $(account_page_files:%=plugins/account-page/page/%)
	$(web_page_embed)
