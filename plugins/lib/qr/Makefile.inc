# A plugin with these sources also needs $(QRENCODE_CFLAGS) and $(QRENCODE_LIBS).
qr_sources = plugins/lib/qr/qr.c plugins/lib/qr/qr.h

EXTRA_DIST += plugins/lib/qr/README.md $(qr_sources)
