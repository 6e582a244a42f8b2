/*
 * muc/avatar.c - a room's avatar (XEP-0486), in a vCard (XEP-0054) that its owners set
 *
 * The vCard is kept as text with the room; the photos' hashes (XEP-0153) are made
 * once, when it is set. At the room's home.
 */
#include "requests.h"

#include <meerkat/buf.h>

#define NS_VCARD "vcard-temp"

/* ---- hashes -------------------------------------------------------------------------- */

/* Of one photo, as hexadecimal text; false: it is no Base64. */
static bool hash_photo(const struct mk_elem *photo, char out[41])
{
	struct mk_str text = mk_elem_child_text(photo, "BINVAL", NULL);
	uint8_t *bytes = mk_alloc(3 * (text.n / 4) + 1), sha1[20];
	int len = mk_base64_decode_lines(bytes, text.p, text.n);

	if (len > 0) {
		mk_hash_digest(MK_SHA1, bytes, (size_t)len, sha1);
		mk_hex_encode(out, sha1, sizeof sha1);
	}
	mk_free(bytes);
	return len > 0;
}

/* Of all photos, each ended by a line feed; "" without; NULL: one can't be read. */
static const char *hashes(struct mk_arena *a, const struct mk_elem *vcard)
{
	const char *all = "";
	char hash[41];

	for (const struct mk_elem *c = mk_elem_first(vcard); c != NULL; c = mk_elem_next(c)) {
		/* Monal removes a photo by an empty <BINVAL/>. */
		if (!mk_elem_is(c, "PHOTO", NULL) || mk_elem_child_text(c, "BINVAL", NULL).n == 0)
			continue;
		if (!hash_photo(c, hash))
			return NULL;
		all = mk_arena_printf(a, "%s%s\n", all, hash);
	}
	return all;
}

/* ---- requests ------------------------------------------------------------------------ */

static void avatar_set(struct room *r, struct mk_iq_req *q, struct room_change *c, int err)
{
	static const int codes[] = { 104, 0 };

	(void)c;
	if (err < 0)
		return;
	mk_iq_result(q, NULL);
	room_tell_codes(r, codes);
	avatar_announce(r, NULL);
}

static enum mk_verdict set(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	const struct muc_conf *conf = mk_inst_conf(i);
	const struct mk_elem *vcard = mk_iq_payload(q);
	struct mk_str text = mk_elem_write(mk_iq_arena(q), vcard);
	struct room_change *c;

	if (room_affil(r, mk_iq_from(q)) != AFFIL_OWNER)
		return room_refuse_iq(q, MK_ERR_FORBIDDEN, "Only owners are allowed to set avatars.");
	if (text.n > (size_t)conf->max_vcard)
		return room_refuse_iq(q, MK_ERR_NOT_ACCEPTABLE, "The vCard is too large.");
	c = room_change_new(r);
	c->sets_vcard = true;
	if (mk_elem_first(vcard) != NULL)
		c->vcard = mk_arena_strndup(c->arena, text.p, text.n);
	c->avatar = hashes(c->arena, vcard);
	if (c->avatar == NULL) {
		room_change_free(&c);
		return MK_FAIL;
	}
	return room_change_iq(r, q, c, avatar_set);
}

enum mk_verdict avatar_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	struct mk_elem *vcard;

	if (!mk_elem_is(mk_iq_payload(q), "vCard", NS_VCARD))
		return MK_NEXT;
	if (r == NULL)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	if (mk_iq_is_set(q))
		return set(i, r, q);
	if (r->vcard == NULL || mk_elem_read(mk_iq_arena(q), mk_strz(r->vcard), &vcard) < 0)
		vcard = mk_elem_new(mk_iq_arena(q), "vCard", NS_VCARD);
	mk_iq_result(q, vcard);
	return MK_DONE;
}

void avatar_info(const struct room *r, struct mk_elem *x)
{
	struct mk_elem *f;

	if (r->avatar == NULL || *r->avatar == '\0')
		return;
	f = mk_form_add_field(x, "muc#roominfo_avatarhash", "text-multi", "Avatar hash", NULL);
	for (const char *p = r->avatar, *end; (end = strchr(p, '\n')) != NULL; p = end + 1)
		mk_elem_add_text(f, "value", NULL, (struct mk_str){ p, (size_t)(end - p) });
}
