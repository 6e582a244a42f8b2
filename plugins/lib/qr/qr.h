/*
 * lib/qr/qr.h - QR codes for web pages and terminals. Any thread.
 */
#ifndef LIB_QR_H
#define LIB_QR_H

#include <meerkat/types.h>

enum qr_format {
	QR_SVG,                        /* black on white; scales to its container */
	QR_DARK_TERMINAL,              /* lines of block characters, for light text on a dark background */
	QR_LIGHT_TERMINAL,
};

/* The code with its quiet zone, in a. NULL if text is too long, or the build has no libqrencode. */
const char *qr_draw(struct mk_arena *a, const char *text, enum qr_format format);

#endif
