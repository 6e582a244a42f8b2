pkgincludesvc_HEADERS += core/include/meerkat/svc/http-client.h
