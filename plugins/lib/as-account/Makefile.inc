# Compiled into the plugins that act for an account over HTTP.
as_account_sources = plugins/lib/as-account/as-account.c plugins/lib/as-account/as-account.h

EXTRA_DIST += plugins/lib/as-account/README.md $(as_account_sources)
