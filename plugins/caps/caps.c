/*
 * caps - Entity Capabilities (XEP-0115, XEP-0390): what clients can do, for other plugins, and what the
 * server can do, for clients
 *
 * A client advertises a hash in its presence. The session keeps a pointer to what is known of that
 * hash, which all clients with the same hash share. If nothing is known, one of them is asked.
 */
#include "caps.h"
#include "../lib/sessions/sessions.h"
#include "../lib/text/text.h"
#include "workarounds.h"

#include <meerkat/svc/caps.h>
#include <meerkat/svc/roster.h>
#include <stdio.h>

static const struct mk_conf_item items[] = {
	MK_CONF_LST(struct caps_conf, versions, "1, 2", "1|2",
		"Which capabilities of clients count: 1 are those of XEP-0115, 2 those of XEP-0390."),
	MK_CONF_MS(struct caps_conf, timeout, "30s", "100ms..5m",
		"How long a client has to tell what it can do."),
	MK_CONF_FIELD(struct caps_conf, cache, int64_t, MK_CONF_INT, 0, "4000", "10..1000000",
		"How many different hashes are kept in memory. One takes about 5 KB."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct caps_conf, items);

static const struct mk_metric m_asked = { sizeof m_asked, MK_COUNTER, "asked_total",
	"Questions to clients." };
static const struct mk_metric m_verified = { sizeof m_verified, MK_COUNTER, "verified_total",
	"Answers that fitted their hash." };
static const struct mk_metric m_wrong = { sizeof m_wrong, MK_COUNTER, "wrong_total",
	"Answers that did not fit their hash." };
static const struct mk_metric m_unanswered = { sizeof m_unanswered, MK_COUNTER, "unanswered_total",
	"Questions that were answered with an error, or not in time." };
static const struct mk_metric m_stored = { sizeof m_stored, MK_COUNTER, "stored_total",
	"Hashes that were found in storage, so that no client had to be asked." };
static const struct mk_metric *const metrics[] = { &m_asked, &m_verified, &m_wrong, &m_unanswered,
	&m_stored, NULL };
static const struct mk_table *const tables[] = { &caps_table, NULL };

struct session {
	struct known *known;           /* a reference                           */
	struct mk_timer *timer;        /* caps_ask_later(), or NULL             */
};
static uint32_t slot;

/* ---- what presence tells ----------------------------------------------------------------- */

/*
 * The key of an entry: "1ALGO HASH NODE" (XEP-0115), "2ALGO HASH" (XEP-0390), or, where no hash can
 * prove an answer, "0CLIENT VER". MongooseIM knows a hash under any node, so NODE is empty then, and it
 * ignores unknown algorithms.
 */
struct key { char text[KNOWN_KEY]; int n; };

static bool counts(const struct caps_conf *c, const char *version)
{
	return text_is_among(version, c->versions.v, c->versions.n);
}

static bool is_hash(struct mk_str s)
{
	return s.n != 0 && s.n < CAPS_DIGEST && memchr(s.p, ' ', s.n) == NULL;
}

/* SHA-1 proves nothing any more (XEP-0414 4). */
static bool key_2(const struct mk_elem *c, struct key *key)
{
	for (const struct mk_elem *h = mk_elem_first(c); h != NULL; h = mk_elem_next(h)) {
		struct mk_str algo = mk_strz(mk_elem_attr(h, "algo")), hash = mk_elem_text(h);
		if (!mk_elem_is(h, "hash", NS_HASHES) || !is_hash(hash) || !hash_is_known(algo) ||
		    mk_str_eqz(algo, "sha-1"))
			continue;
		key->n = snprintf(key->text, sizeof key->text, "2%s %.*s", algo.p, (int)hash.n, hash.p);
		return true;
	}
	return false;
}

static bool key_1(const struct mk_elem *c, const struct mk_jid *client, bool emulates, struct key *key)
{
	const char *algo = mk_elem_attr(c, "hash"), *node = mk_elem_attr(c, "node"),
		*ver = mk_elem_attr(c, "ver");

	if (node == NULL || ver == NULL)
		return false;
	if (algo != NULL && hash_is_known(mk_strz(algo)) && is_hash(mk_strz(ver)))
		key->n = snprintf(key->text, sizeof key->text, "1%s %s %s", algo, ver, emulates ? "" : node);
	else if (algo != NULL && emulates)
		return false;
	else
		key->n = snprintf(key->text, sizeof key->text, "0%s %s", mk_jid_full(client), ver);
	return key->n > 0 && key->n < (int)sizeof key->text;
}

/* Returns false if the presence e advertises no usable hash. */
static bool key_read(struct mk_inst *i, const struct mk_elem *e, const struct mk_jid *client,
	struct key *key)
{
	const struct caps_conf *conf = mk_inst_conf(i);
	const struct mk_elem *first = NULL;

	for (const struct mk_elem *c = mk_elem_first(e); c != NULL; c = mk_elem_next(c)) {
		if (mk_elem_is(c, "c", NS_CAPS_2) && counts(conf, "2") && key_2(c, key))
			return true;
		if (mk_elem_is(c, "c", NS_CAPS_1))
			first = c;
	}
	return first != NULL && counts(conf, "1") && key_1(first, client, mk_workaround(i, &wa_hashes), key);
}

/* A reference to the entry of a client's key, or NULL; *shared_out, unless NULL, is a reference to the
 * one to ask about. */
static struct known *find(struct mk_inst *i, struct mk_str key, const struct mk_jid *client,
	struct known **shared_out)
{
	const struct caps *c = mk_inst_data(i);
	struct known *k = cache_get(c->cache, key, shared_out != NULL), *alone;

	if (k != NULL && known_has_features(k))
		return k;
	alone = ask_alone(i, client, key, false);
	if (alone != NULL) {
		known_unref(&k);
		return alone;
	}
	if (shared_out != NULL && k != NULL)
		*shared_out = known_ref(k);
	else
		known_unref(&k);
	return k;
}

/* The cache entry for a presence's sender: a reference, or NULL. */
static struct known *find_sender(struct mk_inst *i, const struct mk_stanza *presence)
{
	const struct mk_jid *client = mk_stanza_from(presence);
	struct key key;

	return client != NULL && key_read(i, mk_stanza_elem(presence), client, &key)
		? find(i, (struct mk_str){ key.text, (size_t)key.n }, client, NULL) : NULL;
}

/* ---- clients of this server ------------------------------------------------------------------ */

static void session_fini(void *data)
{
	struct session *s = data;

	mk_timer_stop(&s->timer);
	known_unref(&s->known);
}

/* Takes *k. */
static void session_set(struct mk_session *s, struct known **k)
{
	struct session *of = mk_session_slot(s, slot);

	known_unref(&of->known);
	of->known = *k;
	*k = NULL;
}

static void session_tells(struct mk_inst *i, struct mk_session *s, const struct mk_elem *e,
	struct mk_stanza *presence)
{
	const struct session *of = mk_session_slot_peek(s, slot);
	struct known *unknown = NULL, *k;
	struct key key;
	struct mk_str text;

	if (!key_read(i, e, mk_session_jid(s), &key)) {
		if (of != NULL && presence != NULL && mk_workaround(i, &wa_forget))
			mk_session_slot_clear(s, slot);
		return;
	}
	text = (struct mk_str){ key.text, (size_t)key.n };
	if (of != NULL && of->known != NULL && mk_str_eq(known_key(of->known), text))
		return;
	k = find(i, text, mk_session_jid(s), &unknown);
	session_set(s, &k);
	if (unknown != NULL)
		ask(i, unknown, mk_entity_jid(mk_session_entity(s)), mk_session_jid(s), presence, false);
	known_unref(&unknown);
}

static enum mk_verdict on_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_to(ev->stanza) != NULL)
		return MK_NEXT;
	if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE)
		mk_session_slot_clear(ev->session, slot);
	else if (mk_stanza_type(ev->stanza) == MK_TYPE_NONE)
		session_tells(i, ev->session, mk_stanza_elem(ev->stanza), ev->stanza);
	return MK_NEXT;
}

/* XEP-0390 5.6: before a client's first presence. */
static enum mk_verdict on_gratuitous(struct mk_inst *i, struct mk_iq_req *r)
{
	struct mk_session *s = mk_iq_session(r);

	if (s != NULL)
		session_tells(i, s, mk_stanza_elem(mk_iq_stanza(r)), NULL);
	mk_iq_result(r, NULL);
	return MK_DONE;
}
static const struct mk_iq gratuitous = { .size = sizeof gratuitous, .xmlns = NS_CAPS_2, .name = "c",
	.fn = on_gratuitous, .flags = MK_IQ_SET | MK_IQ_HOST };

void caps_alone(struct mk_inst *, const struct mk_jid *client, const struct known *before,
	struct known *k)
{
	struct mk_session *s = session_of_client(client);
	const struct session *of = s != NULL ? mk_session_slot_peek(s, slot) : NULL;
	struct known *ref;

	if (of == NULL || of->known != before)
		return;
	ref = k != NULL ? known_ref(k) : NULL;
	session_set(s, &ref);
}

static void ask_now(struct mk_inst *i, void *session)
{
	struct mk_session *s = session;
	struct session *of = mk_session_slot(s, slot);
	const struct mk_jid *user = mk_entity_jid(mk_session_entity(s));
	struct mk_stanza *presence;

	of->timer = NULL;
	if (of->known == NULL)
		return;
	/* Watchers are told by a presence whose capabilities have become known. */
	presence = mk_stanza_new(MK_PRESENCE, NULL, mk_session_jid(s), NULL);
	if (known_has_features(of->known))
		ask_tell_watchers(i, user, presence);
	else
		ask(i, of->known, user, mk_session_jid(s), presence, false);
	mk_stanza_unref(&presence);
}

void caps_ask_later(struct mk_inst *i, const struct mk_jid *client)
{
	struct mk_session *s = session_of_client(client);
	struct session *of = s != NULL ? mk_session_slot_peek(s, slot) : NULL;

	/* Timers do not fire before the new process serves. */
	if (of != NULL && of->timer == NULL)
		of->timer = mk_timer_start(i, 1, ask_now, s);
}

/* ---- contacts elsewhere --------------------------------------------------------------------------- */

/* True if the capabilities in presence are known already. Else asks for them, if it names any. */
static bool look_up(struct mk_inst *i, const struct mk_jid *user, const struct mk_jid *client,
	struct mk_stanza *presence)
{
	struct known *unknown = NULL, *k = NULL;
	struct key key;
	bool is_known;

	if (key_read(i, mk_stanza_elem(presence), client, &key))
		k = find(i, (struct mk_str){ key.text, (size_t)key.n }, client, &unknown);
	if (unknown != NULL)
		ask(i, unknown, user, client, presence, false);
	is_known = k != NULL && unknown == NULL && known_has_features(k);
	known_unref(&k);
	known_unref(&unknown);
	return is_known;
}

static void learn(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct mk_jid *user = mk_jid_to_bare(ev->to);

	look_up(i, user, ev->from, ev->stanza);
	mk_jid_unref(&user);
}

static void read_roster(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *is_contact)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = mk_service_get(i, "roster", 1, &ri);
	struct mk_jid *user = mk_jid_to_bare(ev->to), *contact = mk_jid_to_bare(ev->from);
	struct mk_roster_item item;

	*(bool *)is_contact = r != NULL && r->get(ri, st, user, contact, &item) == 0 &&
		(item.flags & MK_ROSTER_FROM) != 0;
	mk_jid_unref(&user);
	mk_jid_unref(&contact);
}

static enum mk_verdict learn_if_contact(struct mk_inst *i, struct mk_ev_stanza *ev, void *is_contact)
{
	if (*(bool *)is_contact)
		learn(i, ev);
	mk_free(is_contact);
	return MK_NEXT;
}

/* Looks only at the presence of the user's contacts, not of strangers or a room's occupants. */
static enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct mk_roster_svc *r;
	struct mk_inst *ri;
	struct known *k;
	struct key key;
	bool is_known;
	int flags;

	if (ev->from == NULL || mk_stanza_type(ev->stanza) != MK_TYPE_NONE || mk_jid_is_bare(ev->from) ||
	    mk_domain_type(ev->from) != NULL || (r = mk_service_get(i, "roster", 1, &ri)) == NULL)
		return MK_NEXT;
	flags = r->flags(ri, ev->entity, ev->from);
	if (flags >= 0) {
		if (flags & (MK_ROSTER_TO | MK_ROSTER_FROM))
			learn(i, ev);
		return MK_NEXT;
	}
	/* The contacts of a user who is offline get her last PEP items, too. */
	if (!mk_jid_is_bare(ev->to) || !key_read(i, mk_stanza_elem(ev->stanza), ev->from, &key))
		return MK_NEXT;
	k = find(i, (struct mk_str){ key.text, (size_t)key.n }, ev->from, NULL);
	is_known = k != NULL && known_has_features(k);
	known_unref(&k);
	return is_known ? MK_NEXT : mk_ev_job_then(ev, read_roster, learn_if_contact, mk_alloc(sizeof(bool)));
}

/* ---- for other plugins ------------------------------------------------------------------------------ */

static enum mk_caps_answer answer(const struct known *k, struct mk_str feature)
{
	if (k == NULL || !known_has_features(k))
		return MK_CAPS_UNKNOWN;
	return known_has(k, feature) ? MK_CAPS_YES : MK_CAPS_NO;
}

static enum mk_caps_answer session_has(struct mk_inst *, const struct mk_session *s,
	struct mk_str feature)
{
	const struct session *of = mk_session_slot_peek(s, slot);

	return answer(of != NULL ? of->known : NULL, feature);
}

static enum mk_caps_answer presence_has(struct mk_inst *i, const struct mk_stanza *presence,
	struct mk_str feature)
{
	struct known *k = find_sender(i, presence);
	enum mk_caps_answer is = answer(k, feature);

	known_unref(&k);
	return is;
}

static bool session_each(struct mk_inst *, const struct mk_session *s, struct mk_str suffix,
	mk_caps_feature_fn *fn, void *arg)
{
	const struct session *of = mk_session_slot_peek(s, slot);
	struct known *k = of != NULL && of->known != NULL ? known_ref(of->known) : NULL;
	bool is_known = k != NULL && known_has_features(k);

	if (is_known)
		known_each(k, suffix, fn, arg);
	known_unref(&k);
	return is_known;
}

static bool presence_each(struct mk_inst *i, const struct mk_stanza *presence, struct mk_str suffix,
	mk_caps_feature_fn *fn, void *arg)
{
	struct known *k = find_sender(i, presence);
	bool is_known = k != NULL && known_has_features(k);

	if (is_known)
		known_each(k, suffix, fn, arg);
	known_unref(&k);
	return is_known;
}

static void presence_look_up(struct mk_inst *i, const struct mk_jid *user, struct mk_stanza *presence)
{
	const struct mk_jid *client = mk_stanza_from(presence);

	/* Another worker may have learned them since the caller looked. */
	if (client != NULL && look_up(i, user, client, presence))
		ask_tell_watchers(i, user, presence);
}

static const struct mk_caps_svc service = { sizeof service, session_has, presence_has, session_each,
	presence_each, presence_look_up };

/* ---- to another process -------------------------------------------------------------------------------- */

static int session_pack(struct mk_inst *, const struct mk_entity *, const struct mk_session *,
	const void *data, struct mk_pack *p)
{
	const struct session *of = data;

	mk_pack_str(p, of->known != NULL ? known_key(of->known) : MK_STR_NONE);
	return 0;
}

static void look(struct mk_inst *i, struct mk_entity *, const struct mk_jid *bare, void *data)
{
	struct mk_session *s = data;
	const struct session *of = mk_session_slot_peek(s, slot);

	if (mk_session_is_open(s) && of != NULL && of->known != NULL && !known_has_features(of->known))
		ask(i, of->known, bare, mk_session_jid(s), NULL, true);
	/* Storage may answer after this process has begun to serve. Then watchers have missed something. */
	caps_ask_later(i, mk_session_jid(s));
	mk_session_unref(&s);
}

/* Storage knows it, most of the time. Clients can't be asked before this process serves. */
static int session_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t)
{
	const struct caps *c = mk_inst_data(i);
	struct session *of = data;
	struct mk_str key = mk_unpack_str(u);
	const size_t prefix = strlen(mk_jid_full(mk_session_jid(s))) + 2;

	if (key.n == 0 || key.n >= KNOWN_KEY)
		return 0;
	/* "cCLIENT KEY": an answer that counted for this client alone (ask_alone). Ask about KEY. */
	if (key.p[0] == 'c' && key.n > prefix)
		key = (struct mk_str){ key.p + prefix, key.n - prefix };
	of->known = cache_get(c->cache, key, true);
	if (!known_has_features(of->known))
		mk_entity_post(i, mk_entity_jid(e), look, mk_session_ref(s), drop_session);
	return 0;
}

/* ---- life ------------------------------------------------------------------------ */

static int load(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct session), .fini = session_fini, .name = "caps", .version = 1,
		.pack = session_pack, .unpack = session_unpack };

	return mk_slot_register(m, &s, &slot);
}

static void stop(struct mk_inst *i)
{
	struct caps *c = mk_inst_data(i);

	asking_free(&c->asking);
	own_free(&c->own);
	cache_free(&c->cache);
	mk_free(c);
}

static int start(struct mk_inst *i)
{
	static const char *const features[] = { NS_CAPS_1, NS_CAPS_2, "urn:xmpp:caps:gratuitous" };
	const struct caps_conf *conf = mk_inst_conf(i);
	struct caps *c = mk_alloc(sizeof *c);
	int r = 0;

	c->cache = cache_new((uint32_t)conf->cache);
	c->asking = asking_new();
	c->own = own_new();
	mk_inst_set_data(i, c);
	for (size_t k = 0; k < sizeof features / sizeof *features && r == 0; k++)
		r = mk_disco_feature(i, MK_DISCO_HOST, features[k]);
	if (r < 0 || (r = mk_disco_extend(i, MK_DISCO_HOST, false, own_info)) < 0 ||
	    (r = mk_stream_feature(i, MK_STREAM_OPEN | MK_STREAM_AUTHED | MK_STREAM_BOUND,
		own_features)) < 0 ||
	    (r = mk_iq_handle(i, &gratuitous)) < 0 ||
	    (r = mk_service_offer(i, "caps", 1, &service)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_REWRITE, MK_M_PRESENCE, on_in)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_REWRITE, MK_M_PRESENCE, on_deliver)) < 0 ||
	    (r = mk_cluster_every(i, 86400000, ask_forget_old)) < 0) {
		stop(i);
		mk_inst_set_data(i, NULL);
	}
	return r;
}

static const char *const needs[] = { "?svc:roster/1", NULL };
static const char *const gives[] = { "svc:caps/1", NULL };

MK_PLUGIN(caps, "caps", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Knows what clients can do, and tells what the server can (XEP-0115, XEP-0390).",
	.needs = needs, .gives = gives, .conf = &schema, .tables = tables, .metrics = metrics,
	.workarounds = workarounds,
	.load = load, .start = start, .stop = stop)
