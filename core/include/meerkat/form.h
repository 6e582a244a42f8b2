/*
 * meerkat/form.h - data forms (XEP-0004), pages of lists (XEP-0059), delay stamps
 * (XEP-0203), ids in archives (XEP-0359)
 *
 * Elements in, elements out: nothing here keeps state. Any thread.
 */
#ifndef MK_FORM_H
#define MK_FORM_H

#include <meerkat/jid.h>
#include <meerkat/xml.h>

MK_BEGIN_DECLS

#define MK_NS_FORM  "jabber:x:data"
#define MK_NS_RSM   "http://jabber.org/protocol/rsm"
#define MK_NS_DELAY "urn:xmpp:delay"

/* ---- data forms: reading ------------------------------------------------------ */

/* The form in parent, or NULL. form_type: only one whose FORM_TYPE is this; NULL = any. */
MK_API struct mk_elem *mk_form_find(const struct mk_elem *parent, const char *form_type);
/* Whether the form x has this FORM_TYPE (XEP-0068). */
MK_API bool mk_form_is(const struct mk_elem *x, const char *form_type);
/* The field with this var, or NULL. */
MK_API struct mk_elem *mk_form_field(const struct mk_elem *x, const char *var);
/* The n-th value, from 0, of that field. p NULL: there is none; n 0: it is empty. */
MK_API struct mk_str mk_form_value(const struct mk_elem *x, const char *var, uint32_t n);
/* Parses "1", "true", "0" or "false" into *out_value. Returns 0 or -MK_EINVAL. */
MK_API int mk_form_bool(struct mk_str value, bool *out_value);

/* ---- data forms: building ----------------------------------------------------- */

/* <x/> of this type ("form", "submit", "result") as the last child of parent, with a
 * hidden field FORM_TYPE unless form_type is NULL. */
MK_API struct mk_elem *mk_form_add(struct mk_elem *parent, const char *type,
	const char *form_type);
/* A new field. type, label and value may be NULL; more values by mk_form_add_value. */
MK_API struct mk_elem *mk_form_add_field(struct mk_elem *x, const char *var,
	const char *type, const char *label, const char *value);
MK_API void mk_form_add_value(struct mk_elem *field, struct mk_str value);
/* One of the choices of a list-single or list-multi field; label may be NULL. */
MK_API void mk_form_add_option(struct mk_elem *field, const char *label,
	const char *value);

/* ---- pages of lists ------------------------------------------------------------ */

/* What <set/> in a request asks for. Texts are borrowed from the request. */
struct mk_rsm {
	uint32_t size;
	bool is_given;                 /* there is a <set/>                     */
	bool backward;                 /* <before/>: the page ends at before, or
	                                * with the list if that is empty        */
	int64_t max;                   /* -1 if absent; 0 asks only for the count */
	int64_t index;                 /* position of the first item wanted; -1 if absent */
	struct mk_str after, before;   /* item ids; n is 0 if absent or empty   */
};
/* Reads the <set/> of parent; the caller sets r->size. Returns 0, or MK_ERR_BAD_REQUEST. A set without
 * a namespace of its own is also accepted, as older clients send it. */
MK_API uint16_t mk_rsm_read(const struct mk_elem *parent, struct mk_rsm *r);
/*
 * Which items of a list that is in memory belong to the page: from *from_out up to, not
 * including, *to_out. The list has n items; id(arg, k) is the k-th's. most: how many a
 * page has at the most. 0, or MK_ERR_ITEM_NOT_FOUND: no item has the id asked for.
 */
typedef struct mk_str mk_rsm_id_fn(void *arg, uint32_t k);
MK_API uint16_t mk_rsm_page(const struct mk_rsm *r, uint32_t n, uint32_t most,
	mk_rsm_id_fn *id, void *arg, uint32_t *from_out, uint32_t *to_out);
/* The <set/> of an answer, last in parent. first and last: ids, p NULL for an empty page;
 * index of the first, and count of all: -1 = not known. */
MK_API void mk_rsm_write(struct mk_elem *parent, struct mk_str first, struct mk_str last,
	int64_t index, int64_t count);

/* ---- delay stamps --------------------------------------------------------------- */

/* Appends <delay/> to e. wall_ms is the original time of sending; from names the entity that delayed
 * the stanza, unless from.n is 0. */
MK_API struct mk_elem *mk_delay_add(struct mk_elem *e, struct mk_str from, int64_t wall_ms);
/* Reads the time of the <delay/> in e that has this 'from' (any, if from.n is 0). -MK_ENOENT if there
 * is none. */
MK_API int mk_delay_find(const struct mk_elem *e, struct mk_str from, int64_t *wall_ms_out);

/* ---- ids in archives ------------------------------------------------------------ */

/* Appends <stanza-id/> (XEP-0359) to a message, with the bare JID of `by`, and uid (see mk_stanza_uid)
 * as the id. */
MK_API struct mk_elem *mk_stanza_id_add(struct mk_elem *message, const struct mk_jid *by,
	int64_t uid);

MK_END_DECLS
#endif
