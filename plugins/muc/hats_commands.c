/*
 * muc/hats_commands.c - the commands by which a room's hats are managed (XEP-0317 3.2-3.7;
 * XEP-0050)
 *
 * No command has a second step that knows of the first: what is submitted says all,
 * so a session is a name and nothing is kept. A change of hats is a room_change like
 * others.
 */
#include "requests.h"

#define FORM_HATS    "urn:xmpp:hats:commands"
#define NODE(name)   "urn:xmpp:hats:commands:" name

enum command { CREATE, DESTROY, ASSIGN, UNASSIGN, LIST, LIST_ASSIGNED };
static const struct { const char *node, *name; } nodes[] = {
	[CREATE] = { NODE("create"), "Create or change a hat" },
	[DESTROY] = { NODE("destroy"), "Destroy a hat" },
	[ASSIGN] = { NODE("assign"), "Assign a hat to a user" },
	[UNASSIGN] = { NODE("unassign"), "Remove a hat from a user" },
	[LIST] = { NODE("list"), "List hats" },
	[LIST_ASSIGNED] = { NODE("list-assigned"), "List who wears which hat" },
};
#define NODES (sizeof nodes / sizeof *nodes)

/* Who may do it (admins), or see it: who wears what is told by address. */
static bool may(const struct room *r, const struct mk_jid *jid, enum command n)
{
	struct standing s = room_standing(r, jid);

	switch (n) {
	case LIST:
		return s.role != ROLE_NONE || s.affil >= AFFIL_MEMBER;
	case LIST_ASSIGNED:
		return room_allows(r, jid, RIGHT_MEMBERS);
	default:
		return s.affil >= AFFIL_ADMIN;
	}
}

void commands_items(const struct room *r, const struct mk_jid *asker, struct mk_elem *query)
{
	for (size_t k = 0; k < NODES; k++)
		if (may(r, asker, (enum command)k)) {
			struct mk_elem *item = mk_elem_add(query, "item", NULL);
			mk_elem_set(item, "jid", mk_jid_full(r->jid));
			mk_elem_set(item, "node", nodes[k].node);
			mk_elem_set(item, "name", nodes[k].name);
		}
}

/* ---- answers ----------------------------------------------------------------------------- */

static struct mk_elem *answer(struct mk_iq_req *q, enum command n, const char *status)
{
	struct mk_elem *c = mk_elem_new(mk_iq_arena(q), "command", NS_COMMANDS);
	const char *session = mk_elem_attr(mk_iq_payload(q), "sessionid");
	char token[40];

	if (session == NULL) {
		mk_token(token, sizeof token, 16);
		session = token;
	}
	mk_elem_set(c, "node", nodes[n].node);
	mk_elem_set(c, "sessionid", session);
	mk_elem_set(c, "status", status);
	return c;
}

static void add_option(void *arg, const struct mk_jid *jid, const char *uri, const char *title,
	const char *hue)
{
	(void)jid;
	(void)hue;
	mk_form_add_option(arg, title, uri);
}

static struct mk_elem *required(struct mk_elem *field)
{
	mk_elem_add(field, "required", MK_NS_FORM);
	return field;
}

static void send_form(const struct room *r, struct mk_iq_req *q, enum command n)
{
	struct mk_elem *c = answer(q, n, "executing"), *x;

	mk_elem_add(mk_elem_add(c, "actions", NULL), "complete", NULL);
	x = form_begin(c, nodes[n].name, "Fill out this form.", FORM_HATS);
	if (n == CREATE) {
		required(mk_form_add_field(x, "hats#title", "text-single", "Hat Title", NULL));
		required(mk_form_add_field(x, "hats#uri", "text-single", "Hat URI", NULL));
		mk_form_add_field(x, "hats#hue", "text-single", "Hat Hue", NULL);
	} else {
		if (n != DESTROY)
			required(mk_form_add_field(x, "hats#jid", "jid-single", "User Address", NULL));
		hats_each(r->hats, false, add_option,
			required(mk_form_add_field(x, "hats#uri", "list-single", "The role", NULL)));
	}
	mk_iq_result(q, c);
}

static void add_item(void *arg, const struct mk_jid *jid, const char *uri, const char *title,
	const char *hue)
{
	struct mk_elem *item = mk_elem_add(arg, "item", MK_NS_FORM);

	if (jid != NULL)
		mk_form_add_field(item, "hats#jid", "jid-single", NULL, mk_jid_full(jid));
	mk_form_add_field(item, "hats#title", NULL, NULL, title);
	mk_form_add_field(item, "hats#uri", NULL, NULL, uri);
	if (hue != NULL)
		mk_form_add_field(item, "hats#hue", NULL, NULL, hue);
}

static void send_list(const struct room *r, struct mk_iq_req *q, enum command n)
{
	struct mk_elem *c = answer(q, n, "completed"), *x = mk_form_add(c, "result", NULL), *reported;

	mk_elem_add_text(x, "title", MK_NS_FORM,
		n == LIST ? MK_STR("Hats List") : MK_STR("Assigned Hats List"));
	reported = mk_elem_add(x, "reported", MK_NS_FORM);
	if (n == LIST_ASSIGNED)
		mk_form_add_field(reported, "hats#jid", "jid-single", "User Address", NULL);
	mk_form_add_field(reported, "hats#title", "text-single", "Hat Title", NULL);
	mk_form_add_field(reported, "hats#uri", "text-single", "Hat URI", NULL);
	mk_form_add_field(reported, "hats#hue", "text-single", "Hat Hue", NULL);
	hats_each(r->hats, n == LIST_ASSIGNED, add_item, x);
	mk_iq_result(q, c);
}

/* ---- changes --------------------------------------------------------------------------------- */

/* What is done; c->data. */
struct doing {
	enum command node;
	struct hats *before;           /* own copy, for who wore what           */
	const char *uri;
	struct mk_jid *jid;            /* ref, or NULL                          */
};

static void tell_wearer(struct room *r, struct occupant *o, void *arg)
{
	const struct doing *d = arg;
	struct mk_str uri = mk_strz(d->uri);

	if ((d->jid != NULL && mk_jid_bare_eq(o->seats->jid, d->jid)) ||
	    (d->jid == NULL && (hats_is_worn(d->before, o->seats->jid, uri) ||
	                        hats_is_worn(r->hats, o->seats->jid, uri)))) {
		occupant_stale(o);
		occupant_tell(r, o, NULL);
	}
}

static void done(struct room *r, struct mk_iq_req *q, struct room_change *c, int err)
{
	struct doing *d = c->data;
	static const int codes[] = { 104, 0 };

	if (err >= 0) {
		mk_iq_result(q, answer(q, d->node, "completed"));
		room_occupants_each(r, tell_wearer, d);
		if (d->node == CREATE || d->node == DESTROY)
			room_tell_codes(r, codes);
	}
	hats_free(&d->before);
	if (d->jid != NULL)
		mk_jid_unref(&d->jid);
}

/* Applies the form to *h; 0 or a stanza error. */
static uint16_t apply(struct doing *d, const struct mk_elem *x, struct hats **h)
{
	struct mk_str uri = mk_form_value(x, "hats#uri", 0);
	struct mk_jid *jid = NULL;
	int err;

	if (uri.n == 0)
		uri = mk_form_value(x, "hat", 0);    /* so in one of the XEP's forms  */
	switch (d->node) {
	case CREATE:
		err = hats_set(h, uri, mk_form_value(x, "hats#title", 0), mk_form_value(x, "hats#hue", 0));
		break;
	case DESTROY:
		err = hats_remove(*h, uri);
		break;
	default:
		if (mk_jid_parse(mk_form_value(x, "hats#jid", 0), &jid) < 0)
			return MK_ERR_JID_MALFORMED;
		d->jid = mk_jid_to_bare(jid);
		mk_jid_unref(&jid);
		err = hats_wear(*h, d->jid, uri, d->node == ASSIGN);
		break;
	}
	d->uri = uri.p;
	switch (err < 0 ? -err : 0) {
	case 0: return 0;
	case MK_ENOENT: return MK_ERR_ITEM_NOT_FOUND;
	case MK_ELIMIT: return MK_ERR_RESOURCE_CONSTRAINT;
	default: return MK_ERR_BAD_REQUEST;
	}
}

static enum mk_verdict change(struct room *r, struct mk_iq_req *q, enum command n,
	const struct mk_elem *x)
{
	struct room_change *c = room_change_new(r);
	struct doing *d = mk_arena_alloc(c->arena, sizeof *d);
	struct hats *after;
	struct mk_str text;
	uint16_t error;

	if (!mk_form_is(x, FORM_HATS)) {
		room_change_free(&c);
		return room_refuse_iq(q, MK_ERR_BAD_REQUEST, NULL);
	}
	d->node = n;
	text = hats_write(c->arena, r->hats);
	d->before = hats_read(text);
	after = hats_read(text);
	error = apply(d, x, &after);
	if (error != 0) {
		hats_free(&d->before);
		hats_free(&after);
		if (d->jid != NULL)
			mk_jid_unref(&d->jid);
		room_change_free(&c);
		return room_refuse_iq(q, error, NULL);
	}
	c->data = d;
	c->sets_hats = true;
	c->hats = hats_write(c->arena, after);
	d->uri = mk_arena_strdup(c->arena, d->uri);
	hats_free(&after);
	return room_change_iq(r, q, c, done);
}

enum mk_verdict commands_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	const struct mk_elem *command = mk_iq_payload(q), *x;
	const char *node = mk_elem_attr(command, "node"), *action = mk_elem_attr(command, "action");
	size_t n = 0;

	(void)i;
	if (r == NULL)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	while (n < NODES && !mk_streq(node, nodes[n].node))
		n++;
	if (n == NODES)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	if (!may(r, mk_iq_from(q), (enum command)n))
		return room_refuse_iq(q, MK_ERR_FORBIDDEN, NULL);
	if (mk_streq(action, "cancel")) {
		mk_iq_result(q, answer(q, (enum command)n, "canceled"));
		return MK_DONE;
	}
	if (n == LIST || n == LIST_ASSIGNED) {
		send_list(r, q, (enum command)n);
		return MK_DONE;
	}
	x = mk_elem_child(command, "x", MK_NS_FORM);
	if (x == NULL) {
		send_form(r, q, (enum command)n);
		return MK_DONE;
	}
	if (!mk_streq(mk_elem_attr(x, "type"), "submit"))
		return MK_FAIL;
	return change(r, q, (enum command)n, x);
}
