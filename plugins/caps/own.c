/*
 * caps/own.c - the server's own capabilities, in stream features and by their nodes
 *
 * What service discovery tells of a domain is put together and hashed every few seconds at the most,
 * when somebody logs in. The last three answers that differ are kept, as clients may still ask for
 * them (XEP-0390 5.1). Domains share a table of fixed size; any thread.
 */
#include "caps.h"
#include "workarounds.h"

#include <meerkat/hash.h>
#include <pthread.h>

#define SOFTWARE   "urn:x-meerkat"     /* XEP-0115 4: a URI that stands for the software */
#define STREAM_LANG "en"               /* what identities inherit from the stream */
#define FRESH_USEC (5 * 1000000)

enum { DOMAINS = 256, ANSWERS = 3 };
static const char *const algos[] = { "sha-256", "sha3-256" };
enum { ALGOS = sizeof algos / sizeof *algos };

struct answer {
	char ver[CAPS_DIGEST], hash[ALGOS][CAPS_DIGEST];
	char *xml;                     /* NULL: no answer                       */
	size_t xml_n;
};
struct about { struct mk_jid *domain; mk_usec until; struct answer answer[ANSWERS]; };
struct own { pthread_mutex_t lock; struct about about[DOMAINS]; };

struct own *own_new(void)
{
	struct own *o = mk_alloc(sizeof *o);

	pthread_mutex_init(&o->lock, NULL);
	return o;
}

static void about_clear(struct about *d)
{
	for (int k = 0; k < ANSWERS; k++)
		mk_free(d->answer[k].xml);
	mk_jid_unref(&d->domain);
	memset(d, 0, sizeof *d);
}

void own_free(struct own **op)
{
	struct own *o = *op;

	*op = NULL;
	if (o == NULL)
		return;
	for (int k = 0; k < DOMAINS; k++)
		about_clear(&o->about[k]);
	pthread_mutex_destroy(&o->lock);
	mk_free(o);
}

static struct about *find(struct own *o, const struct mk_jid *domain)
{
	struct about *d = &o->about[mk_hash_str(mk_jid_domain(domain)) % DOMAINS];

	if (d->domain != NULL && !mk_jid_eq(d->domain, domain))
		about_clear(d);
	if (d->domain == NULL)
		d->domain = mk_jid_ref(domain);
	return d;
}

/* Builds and hashes the domain's current answer. False if it can't be hashed. */
static bool make(struct mk_inst *i, const struct mk_jid *domain, struct answer *out)
{
	struct mk_arena *a = mk_turn_arena();
	struct mk_elem *query = mk_elem_new(a, "query", NS_INFO);
	struct mk_str first, second, xml;

	mk_disco_fill(i, MK_DISCO_HOST, false, domain, NULL, domain, query);
	if (hash_text(a, 1, query, NULL, &first) < 0 ||
	    hash_text(a, 2, query, STREAM_LANG, &second) < 0 ||
	    hash_digest(MK_STR("sha-1"), first, out->ver) < 0)
		return false;
	for (int k = 0; k < ALGOS; k++)
		if (hash_digest(mk_strz(algos[k]), second, out->hash[k]) < 0)
			return false;
	xml = mk_elem_write(a, query);
	out->xml = mk_strndup(xml.p, xml.n);
	out->xml_n = xml.n;
	return true;
}

/* With the lock. */
static void renew(struct mk_inst *i, struct about *d)
{
	struct answer now = { .xml = NULL };

	if (d->until > mk_now_usec())
		return;
	d->until = mk_now_usec() + FRESH_USEC;
	if (!make(i, d->domain, &now))
		return;
	if (d->answer[0].xml != NULL && mk_streq(now.hash[0], d->answer[0].hash[0])) {
		mk_free(now.xml);
		return;
	}
	mk_free(d->answer[ANSWERS - 1].xml);
	memmove(&d->answer[1], &d->answer[0], (ANSWERS - 1) * sizeof d->answer[0]);
	d->answer[0] = now;
}

void own_features(struct mk_inst *i, struct mk_stream *st, struct mk_elem *features)
{
	const struct caps *c = mk_inst_data(i);
	struct mk_jid *domain;
	struct answer now;
	struct mk_elem *e;

	if (mk_stream_jid(st) != NULL)
		domain = mk_jid_to_domain(mk_stream_jid(st));
	else if (!mk_workaround(i, &wa_features) || mk_jid_parse(mk_stream_domain(st), &domain) < 0)
		return;
	pthread_mutex_lock(&c->own->lock);
	struct about *d = find(c->own, domain);
	renew(i, d);
	now = d->answer[0];
	pthread_mutex_unlock(&c->own->lock);
	mk_jid_unref(&domain);
	if (now.xml == NULL)
		return;
	e = mk_elem_add(features, "c", NS_CAPS_1);
	mk_elem_set(e, "hash", "sha-1");
	mk_elem_set(e, "node", SOFTWARE);
	mk_elem_set(e, "ver", now.ver);
	e = mk_elem_add(features, "c", NS_CAPS_2);
	for (int k = 0; k < ALGOS; k++)
		mk_elem_set(mk_elem_add_text(e, "hash", NS_HASHES, mk_strz(now.hash[k])), "algo", algos[k]);
}

static bool is_node(const char *node, const struct answer *a)
{
	if (a->xml == NULL)
		return false;
	if (strncmp(node, SOFTWARE "#", sizeof SOFTWARE) == 0)
		return strcmp(node + sizeof SOFTWARE, a->ver) == 0;
	for (int k = 0; k < ALGOS; k++)
		if (strcmp(node, mk_arena_printf(mk_turn_arena(), NS_CAPS_2 "#%s.%s", algos[k],
			a->hash[k])) == 0)
			return true;
	return false;
}

void own_info(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	const struct caps *c = mk_inst_data(i);
	struct mk_elem *old = NULL, *e;

	if (node == NULL && mk_workaround(i, &wa_features)) {
		mk_elem_set(mk_elem_add(query, "feature", NULL), "var", NS_HASHES);
		for (int k = 0; k < ALGOS; k++)
			mk_elem_setf(mk_elem_add(query, "feature", NULL), "var",
				"urn:xmpp:hash-function-text-names:%s", algos[k]);
	}
	if (node == NULL || (strncmp(node, SOFTWARE "#", sizeof SOFTWARE) != 0 &&
	    strncmp(node, NS_CAPS_2 "#", sizeof NS_CAPS_2) != 0))
		return;
	pthread_mutex_lock(&c->own->lock);
	struct about *d = find(c->own, about);
	renew(i, d);
	for (int k = 0; k < ANSWERS && old == NULL; k++)
		if (is_node(node, &d->answer[k]))
			(void)mk_elem_read(mk_turn_arena(), (struct mk_str){ d->answer[k].xml,
				d->answer[k].xml_n }, &old);
	pthread_mutex_unlock(&c->own->lock);
	for (e = old != NULL ? mk_elem_first(old) : NULL; e != NULL; e = mk_elem_next(e))
		mk_elem_add_copy(query, e);
}
