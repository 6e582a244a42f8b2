/*
 * avatar - one picture for all clients (XEP-0398): those that know PEP (XEP-0084), and those that know
 * vCards (XEP-0054, XEP-0153)
 *
 * Runs in the job that has stored a picture at one place, and stores it at the other. The copy back
 * is left out, or finds the same picture. Everybody can read the vCard, so its picture is
 * removed when the one in PEP is withdrawn, restricted, or replaced by one that can't be copied.
 */
#include <meerkat/auth.h>
#include <meerkat/plugin.h>
#include <meerkat/buf.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/svc/vcard.h>
#include <strings.h>

#include "../lib/text/encode.h"

#define NS_DATA     "urn:xmpp:avatar:data"
#define NS_METADATA "urn:xmpp:avatar:metadata"
#define NS_VCARD    "vcard-temp"

enum { MAX_INFOS = 8 };                /* formats of one picture that are tried */
enum { START_DIGITS = 16 };            /* of Base64, which tell the format      */

struct avatar_conf { bool only_open; };

static const struct mk_conf_item items[] = {
	MK_CONF_B(struct avatar_conf, only_open, "yes",
		"Copies a picture into the vCard, which everybody can read, only if everybody may see it in "
		"PEP, too."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct avatar_conf, items);

enum { TO_VCARD, TO_PEP, WRONG, FAILED };
static const struct mk_metric m_to_vcard = { sizeof m_to_vcard, MK_COUNTER, "to_vcard_total",
	"Pictures that were copied from PEP to the vCard, or removed there." };
static const struct mk_metric m_to_pep = { sizeof m_to_pep, MK_COUNTER, "to_pep_total",
	"Pictures that were copied from the vCard to PEP, or removed there." };
static const struct mk_metric m_wrong = { sizeof m_wrong, MK_COUNTER, "wrong_total",
	"Pictures in PEP that are not there, are no Base64, or have another hash than their id." };
static const struct mk_metric m_failed = { sizeof m_failed, MK_COUNTER, "failed_total",
	"Pictures that could not be stored at the other place." };
static const struct mk_metric *const metrics[] = { &m_to_vcard, &m_to_pep, &m_wrong, &m_failed, NULL };

static void note(struct mk_inst *i, int err, unsigned what, const struct mk_jid *user)
{
	mk_metric_add(i, err < 0 ? FAILED : what, 1);
	if (err < 0)
		mk_log(i, MK_WARN, "a picture could not be copied", "user=%s to=%s", mk_jid_full(user),
			what == TO_PEP ? "pep" : "vcard");
}

/* ---- pictures ------------------------------------------------------------------------------------ */

struct picture { const uint8_t *p; size_t n; struct mk_str base64; };

static struct mk_str without_space(struct mk_arena *a, struct mk_str text)
{
	char *dense = mk_arena_strndup(a, text.p, text.n);
	const char *from = dense;
	size_t n = 0;

	for (size_t run; *from != '\0'; from += run, n += run) {
		from += strspn(from, " \t\r\n");
		run = strcspn(from, " \t\r\n");
		memmove(dense + n, from, run);
	}
	return (struct mk_str){ dense, n };
}

/* false: it is no Base64, or empty. */
static bool decode(struct mk_arena *a, struct mk_str text, struct picture *out)
{
	const struct mk_str dense = without_space(a, text);
	uint8_t *bytes = mk_arena_alloc(a, 3 * (dense.n / 4) + 4);
	const int len = mk_base64_decode(bytes, dense.p, dense.n);

	*out = (struct picture){ bytes, len > 0 ? (size_t)len : 0, dense };
	return len > 0;
}

/* The same for text that is known to be valid, but out->p has only the bytes that type_of needs. */
static bool decode_start(struct mk_arena *a, struct mk_str text, struct picture *out)
{
	const struct mk_str dense = without_space(a, text);

	if (!decode(a, (struct mk_str){ dense.p, dense.n < START_DIGITS ? dense.n : START_DIGITS }, out))
		return false;
	out->n = dense.n / 4 * 3 - (dense.p[dense.n - 1] == '=') - (dense.p[dense.n - 2] == '=');
	out->base64 = dense;
	return true;
}

/* XEP-0153 5: what the data says counts, not what is written beside it. NULL: the format is not known. */
static const char *type_of(const struct picture *p)
{
	static const struct { uint8_t at; const char *magic, *type; } known[] = {
		{ 0, "\x89PNG", "image/png" }, { 0, "\xff\xd8\xff", "image/jpeg" },
		{ 0, "GIF8", "image/gif" }, { 8, "WEBP", "image/webp" }, { 4, "ftypavif", "image/avif" },
		{ 4, "ftypheic", "image/heic" }, { 0, "<svg", "image/svg+xml" },
	};

	for (size_t k = 0; k < sizeof known / sizeof *known; k++) {
		size_t n = strlen(known[k].magic);
		if (p->n >= known[k].at + n && memcmp(p->p + known[k].at, known[k].magic, n) == 0)
			return known[k].type;
	}
	return NULL;
}

/* The type of the picture in a <PHOTO/>: by its data, or else by its <TYPE/> (XEP-0398 3.2). */
static const char *type_in(struct mk_arena *a, const struct mk_elem *photo, const struct picture *p)
{
	struct mk_str text = mk_elem_child_text(photo, "TYPE", NS_VCARD);
	const char *type = text.n != 0 ? text.p + strspn(text.p, " \t\r\n") : "";

	if (type_of(p) != NULL)
		return type_of(p);
	return *type != '\0' ? mk_arena_strndup(a, type, strcspn(type, " \t\r\n"))
		: "application/octet-stream";
}

/* SHA-1 in hexadecimal digits. */
static const char *hash_of(struct mk_arena *a, const struct picture *p)
{
	uint8_t sha1[20];

	mk_hash_digest(MK_SHA1, p->p, p->n, sha1);
	return hex_text(a, sha1, sizeof sha1);
}

/* ---- from PEP to the vCard --------------------------------------------------------------------------- */

/* Whether <metadata/> names a picture with this hash; NULL: any picture. metadata may be NULL. */
static bool names(const struct mk_elem *metadata, const char *hash)
{
	for (const struct mk_elem *e = metadata != NULL ? mk_elem_first(metadata) : NULL; e != NULL;
	     e = mk_elem_next(e)) {
		const char *id = mk_elem_attr(e, "id");
		if (mk_elem_is(e, "info", NS_METADATA) &&
		    (hash == NULL || (id != NULL && strcasecmp(id, hash) == 0)))
			return true;
	}
	return false;
}

/* Returns a copy of the vCard with the picture p, or without any if p is NULL. */
static struct mk_elem *vcard_with(struct mk_arena *a, const struct mk_elem *old, const struct picture *p,
	const char *type)
{
	struct mk_elem *v = old != NULL ? mk_elem_copy(a, old) : mk_elem_new(a, "vCard", NS_VCARD), *e;

	while ((e = mk_elem_child(v, "PHOTO", NS_VCARD)) != NULL)
		mk_elem_remove(v, e);
	if (p == NULL)
		return v;
	e = mk_elem_add(v, "PHOTO", NULL);
	if (type != NULL)
		mk_elem_add_text(e, "TYPE", NULL, mk_strz(type));
	mk_elem_add_text(e, "BINVAL", NULL, p->base64);
	return v;
}

/* What is to become of the vCard's picture. */
struct update {
	const struct picture *picture; /* NULL: it is removed                   */
	const char *type;
	const struct mk_elem *unless;  /* <metadata/>: a picture that it names stays; or NULL */
};

static bool is_done(struct mk_arena *a, const struct mk_elem *vcard, const struct update *u)
{
	const struct mk_elem *photo = vcard != NULL ? mk_elem_child(vcard, "PHOTO", NS_VCARD) : NULL;
	struct picture now;

	if (photo == NULL)
		return u->picture == NULL;
	if (!decode(a, mk_elem_child_text(photo, "BINVAL", NS_VCARD), &now))
		return false;
	if (u->picture != NULL)
		return now.n == u->picture->n && memcmp(now.p, u->picture->p, now.n) == 0;
	return names(u->unless, hash_of(a, &now));
}

static void to_vcard(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct update *u)
{
	struct mk_inst *vi;
	const struct mk_vcard_svc *svc = mk_service_get(i, "vcard", 1, &vi);
	struct mk_elem *old = NULL;
	int r = svc != NULL ? svc->get(vi, st, user, &old) : -MK_ECLOSED;

	if (r == 0 || r == -MK_ENOENT) {
		if (is_done(mk_store_arena(st), old, u))
			return;
		r = svc->set(vi, st, user, vcard_with(mk_store_arena(st), old, u->picture, u->type));
	}
	note(i, r, TO_VCARD, user);
}

/* The domain is in nobody's roster: what it may read, everybody may. 0, -MK_EPERM, or another error. */
static int check_open(struct mk_inst *pi, const struct mk_pubsub_svc *svc, struct mk_store *st,
	const struct mk_jid *user)
{
	struct mk_jid *domain = mk_jid_to_domain(user);
	int r = svc->may_read(pi, st, user, NS_DATA, domain);

	if (r >= 0)
		r = svc->may_read(pi, st, user, NS_METADATA, domain);
	mk_jid_unref(&domain);
	return r;
}

/* The first picture of <metadata/> whose data is in PEP, not at a URL. -MK_ENOENT: there is none. */
static int read_picture(struct mk_inst *pi, const struct mk_pubsub_svc *svc, struct mk_store *st,
	const struct mk_jid *user, const struct mk_elem *metadata, struct picture *p, const char **type_out)
{
	struct mk_arena *a = mk_store_arena(st);
	int tries = 0;

	for (const struct mk_elem *e = mk_elem_first(metadata); e != NULL && tries < MAX_INFOS;
	     e = mk_elem_next(e)) {
		struct mk_pubsub_item item = { .size = sizeof item };
		const char *id = mk_elem_attr(e, "id");
		int r;

		if (!mk_elem_is(e, "info", NS_METADATA) || mk_elem_attr(e, "url") != NULL || id == NULL)
			continue;
		tries++;
		r = svc->get(pi, st, user, NS_DATA, id, &item);
		if (r < 0 && r != -MK_ENOENT)
			return r;
		if (r == 0 && item.payload != NULL && decode(a, mk_elem_text(item.payload), p) &&
		    strcasecmp(hash_of(a, p), id) == 0) {
			*type_out = type_of(p) != NULL ? type_of(p) : mk_elem_attr(e, "type");
			return 0;
		}
	}
	return -MK_ENOENT;
}

enum cause {
	METADATA_CHANGED,              /* by a client, or the item is gone      */
	METADATA_COPIED,               /* a plugin has published it: this never removes a picture */
	AVAILABILITY_CHANGED,          /* data is gone, or a node has another access model */
};

/* Gives the vCard the picture that PEP shows to everybody, or none. */
static void follow_pep(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, enum cause cause)
{
	const struct avatar_conf *c = mk_inst_conf(i);
	struct mk_pubsub_item now = { .size = sizeof now };
	struct mk_inst *pi;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &pi);
	struct update u = { 0 };
	struct picture p;
	int r = svc != NULL ? svc->get(pi, st, user, NS_METADATA, NULL, &now) : -MK_ECLOSED;

	if (r == 0 && !names(now.payload, NULL))       /* XEP-0084 4.3: no picture any more */
		r = -MK_ENOENT;
	if (r == -MK_ENOENT && cause == AVAILABILITY_CHANGED)
		return;
	if (r == 0) {
		r = c->only_open ? check_open(pi, svc, st, user) : 0;
		if (r == 0)
			r = read_picture(pi, svc, st, user, now.payload, &p, &u.type);
		if (r == -MK_ENOENT && cause != AVAILABILITY_CHANGED)
			mk_metric_add(i, WRONG, 1);
	}
	if (r < 0 && r != -MK_ENOENT && r != -MK_EPERM) {
		note(i, r, TO_VCARD, user);
		return;
	}
	u.picture = r == 0 ? &p : NULL;
	/* A client that stores the same picture at both places has made it public itself. */
	u.unless = cause == METADATA_CHANGED ? now.payload : NULL;
	if (r == 0 || cause != METADATA_COPIED)
		to_vcard(i, st, user, &u);
}

/* Empty <metadata/> means no picture (XEP-0084 4.3), so nobody may fetch the data any more. */
static void delete_data(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *pi;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &pi);
	int r = svc != NULL ? 0 : -MK_ECLOSED;

	while (r == 0) {
		struct mk_pubsub_item item = { .size = sizeof item };

		r = svc->get(pi, st, user, NS_DATA, NULL, &item);
		if (r == 0)
			r = svc->retract(pi, st, user, NS_DATA, item.id, false);
	}
	if (r != -MK_ENOENT)
		note(i, r, TO_PEP, user);
}

static bool wants(struct mk_inst *, const struct mk_jid *service, const char *node)
{
	return mk_jid_local(service).n != 0 && (mk_streq(node, NS_METADATA) || mk_streq(node, NS_DATA));
}

/* Whether the metadata came first, as it may in an import. */
static bool is_announced(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const char *id)
{
	struct mk_pubsub_item now = { .size = sizeof now };
	struct mk_inst *pi;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &pi);

	return svc != NULL && svc->get(pi, st, user, NS_METADATA, NULL, &now) == 0 && names(now.payload, id);
}

/* Set while this thread copies a picture to PEP, which then needs no copy back. */
static _Thread_local bool is_copying;

static void pep_changed(struct mk_inst *i, struct mk_store *st, enum mk_pubsub_event what,
	const struct mk_jid *service, const char *node, const struct mk_pubsub_item *item,
	const struct mk_jid *by)
{
	bool is_emptied = what == MK_PUBSUB_PUBLISHED && mk_streq(node, NS_METADATA) && !mk_jid_is_bare(by) &&
	                  item != NULL && item->payload != NULL && mk_elem_first(item->payload) == NULL;

	if (is_copying)
		return;
	/* First, since a directory's picture comes back with the next step. */
	if (is_emptied)
		delete_data(i, st, service);
	if (mk_streq(node, NS_METADATA))
		follow_pep(i, st, service, what == MK_PUBSUB_PUBLISHED && mk_jid_is_bare(by) ? METADATA_COPIED
			: METADATA_CHANGED);
	else if (what != MK_PUBSUB_PUBLISHED)
		follow_pep(i, st, service, AVAILABILITY_CHANGED);
	else if (item != NULL && !mk_jid_is_bare(by) && is_announced(i, st, service, item->id))
		follow_pep(i, st, service, METADATA_COPIED);
}
static const struct mk_pubsub_watch_svc pubsub_watch = { sizeof pubsub_watch, wants, pep_changed };

static void access_changed(struct mk_inst *i, struct mk_store *st, const struct mk_jid *service,
	const char *node)
{
	if (wants(i, service, node))
		follow_pep(i, st, service, AVAILABILITY_CHANGED);
}
static const struct mk_pubsub_access_watch_svc access_watch = { sizeof access_watch, access_changed };

/* ---- from the vCard to PEP ------------------------------------------------------- */

/* XEP-0398 3.2: the data first. */
static int publish(struct mk_inst *pi, const struct mk_pubsub_svc *svc, struct mk_store *st,
	const struct mk_jid *user, const char *id, const struct picture *p, const char *type)
{
	static const struct mk_pubsub_option open[] = { { "access_model", "open" },
		{ "persist_items", "true" }, { "max_items", "1" } };
	struct mk_arena *a = mk_store_arena(st);
	struct mk_elem *data = mk_elem_new(a, "data", NS_DATA);
	struct mk_elem *meta = mk_elem_new(a, "metadata", NS_METADATA);
	struct mk_pubsub_item item = { .size = sizeof item, .id = id, .payload = data };
	int r = 0;

	if (p != NULL) {
		struct mk_elem *info = mk_elem_add(meta, "info", NULL);
		mk_elem_set_int(info, "bytes", (int64_t)p->n);
		mk_elem_set(info, "id", id);
		mk_elem_set(info, "type", type);
		mk_elem_text_add(data, p->base64);
		if (svc->publish_copies != NULL) {
			static const char *const nodes[] = { NS_DATA, NS_METADATA };
			struct mk_pubsub_item both[] = { item, item };

			both[1].payload = meta;
			return svc->publish_copies(pi, st, user, nodes, both, open, 3);
		}
		r = mk_pubsub_publish_copy(svc, pi, st, user, NS_DATA, &item, open, 3);
	}
	item.payload = meta;
	return r < 0 ? r : svc->publish(pi, st, user, NS_METADATA, &item, open, 3, NULL);
}

/* Publishes that there is no picture, and deletes the data of the one that `now` names. */
static int withdraw(struct mk_inst *pi, const struct mk_pubsub_svc *svc, struct mk_store *st,
	const struct mk_jid *user, const struct mk_elem *now)
{
	int r = publish(pi, svc, st, user, NULL, NULL, NULL), tries = 0;

	for (const struct mk_elem *e = mk_elem_first(now); r == 0 && e != NULL && tries < MAX_INFOS;
	     e = mk_elem_next(e), tries++) {
		const char *id = mk_elem_attr(e, "id");

		r = id != NULL ? svc->retract(pi, st, user, NS_DATA, id, false) : 0;
		if (r == -MK_ENOENT)
			r = 0;
	}
	return r;
}

static void vcard_changed(struct mk_inst *i, struct mk_store *st, const struct mk_vcard_change *c)
{
	struct mk_inst *pi;
	const struct mk_pubsub_svc *svc = mk_service_get(i, "pubsub", 1, &pi);
	struct mk_pubsub_item now = { .size = sizeof now };
	const struct mk_elem *photo;
	struct picture p;
	int r;

	if (mk_streq(c->photo, c->photo_before) || svc == NULL)
		return;
	r = svc->get(pi, st, c->user, NS_METADATA, NULL, &now);
	if (r < 0 && r != -MK_ENOENT) {
		note(i, r, TO_PEP, c->user);
		return;
	}
	if (*c->photo == '\0') {
		/* Only the one that was the same: PEP may have a picture that the vCard never had. If this
		 * plugin has removed it because it is private now, it stays in PEP. */
		if (!mk_vcard_change_is_copy(c) && names(now.payload, c->photo_before))
			note(i, withdraw(pi, svc, st, c->user, now.payload), TO_PEP, c->user);
		return;
	}
	photo = mk_elem_child(c->vcard, "PHOTO", NS_VCARD);
	if (names(now.payload, c->photo) ||
	    !decode_start(mk_store_arena(st), mk_elem_child_text(photo, "BINVAL", NS_VCARD), &p))
		return;
	is_copying = true;
	r = publish(pi, svc, st, c->user, c->photo, &p, type_in(mk_store_arena(st), photo, &p));
	is_copying = false;
	note(i, r, TO_PEP, c->user);
	/* The account's quota is used up: no picture is better than the replaced one. */
	if (r == -MK_ELIMIT && names(now.payload, NULL))
		withdraw(pi, svc, st, c->user, now.payload);
}
static const struct mk_vcard_watch_svc vcard_watch = { sizeof vcard_watch, vcard_changed };

/* ---- life ------------------------------------------------------------------------ */

static int start(struct mk_inst *i)
{
	int r = mk_service_offer(i, "pubsub-watch", 1, &pubsub_watch);

	if (r == 0)
		r = mk_service_offer(i, "pubsub-access-watch", 1, &access_watch);
	if (r == 0)
		r = mk_service_offer(i, "vcard-watch", 1, &vcard_watch);
	return r < 0 ? r : mk_disco_feature(i, MK_DISCO_ACCOUNT, "urn:xmpp:pep-vcard-conversion:0");
}

static const char *const needs[] = { "svc:vcard/1", "svc:pubsub/1", NULL };
static const char *const gives[] = { "svc:pubsub-watch/1", "svc:pubsub-access-watch/1",
	"svc:vcard-watch/1", NULL };

MK_PLUGIN(avatar, "avatar", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Copies users' pictures between PEP and vCards (XEP-0398).", .needs = needs,
	.gives = gives, .conf = &schema, .metrics = metrics, .start = start)
