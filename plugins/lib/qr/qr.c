/*
 * lib/qr/qr.c - draws the modules that libqrencode computes
 */
#include "qr.h"

#ifdef MK_WITH_QRENCODE

#include <qrencode.h>
#include <stdio.h>

enum { MARGIN = 4 };                   /* modules of the quiet zone             */

static bool is_dark(const QRcode *code, int x, int y)
{
	x -= MARGIN;
	y -= MARGIN;
	return x >= 0 && y >= 0 && x < code->width && y < code->width &&
		(code->data[y * code->width + x] & 1);
}

static const char *draw_svg(struct mk_arena *a, const QRcode *code, int side)
{
	size_t room = (size_t)side * (size_t)side / 2 * sizeof "M185 185h185v1h-185z", n = 0;
	char *path = mk_arena_alloc(a, room);

	/* One rectangle for each run of dark modules. */
	for (int y = 0; y < side; y++)
		for (int x = 0, run = 0; x < side; x++) {
			if (is_dark(code, x, y)) {
				run++;
			} else if (run != 0) {
				n += (size_t)snprintf(path + n, room - n, "M%d %dh%dv1h-%dz", x - run, y,
					run, run);
				run = 0;
			}
		}
	return mk_arena_printf(a, "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 %d %d\" "
		"shape-rendering=\"crispEdges\"><path fill=\"#fff\" d=\"M0 0h%dv%dH0z\"/>"
		"<path fill=\"#000\" d=\"%s\"/></svg>\n", side, side, side, side, path);
}

/* A character holds two modules, one above the other. */
static const char *draw_blocks(struct mk_arena *a, const QRcode *code, int side, bool text_is_dark)
{
	static const char *const blocks[2][2] = { { " ", "▄" }, { "▀", "█" } };
	char *out = mk_arena_alloc(a, (size_t)(side / 2 + 1) * (size_t)(3 * side + 1) + 1), *end = out;

	for (int y = 0; y < side; y += 2) {
		for (int x = 0; x < side; x++) {
			bool top = is_dark(code, x, y) == text_is_dark;
			bool bottom = is_dark(code, x, y + 1) == text_is_dark;

			for (const char *p = blocks[top][bottom]; *p != '\0'; p++)
				*end++ = *p;
		}
		*end++ = '\n';
	}
	return out;
}

const char *qr_draw(struct mk_arena *a, const char *text, enum qr_format format)
{
	QRcode *code = QRcode_encodeString8bit(text, 0, QR_ECLEVEL_L);
	const char *drawn;
	int side;

	if (code == NULL)
		return NULL;
	side = code->width + 2 * MARGIN;
	drawn = format == QR_SVG ? draw_svg(a, code, side)
		: draw_blocks(a, code, side, format == QR_LIGHT_TERMINAL);
	QRcode_free(code);
	return drawn;
}

#else

const char *qr_draw(struct mk_arena *, const char *, enum qr_format)
{
	return NULL;
}

#endif
