/*
 * opensearch/text.c - writing JSON
 *
 * Requests are written as text, not built as trees, because a bulk request has thousands of documents.
 */
#include <meerkat/escape.h>

#include "inner.h"

void text_value(struct mk_buf *t, const struct mk_value *v)
{
	if (v->type == MK_INT) {
		mk_buf_printf(t, "%lld", (long long)v->as.i);
	} else if (v->type == MK_TEXT) {
		mk_buf_add_json_string(t, mk_value_str(v));
	} else if (v->type == MK_BLOB) {
		mk_buf_addz(t, "\"");
		char *room = mk_buf_need(t, v->as.b.n / 3 * 4 + 5);
		t->n += mk_base64_encode(room, v->as.b.p, v->as.b.n);
		mk_buf_addz(t, "\"");
	} else {
		mk_buf_addz(t, "null");
	}
}
