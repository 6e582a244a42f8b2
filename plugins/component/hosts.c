/*
 * component/hosts.c - the addresses of components that are connected
 *
 * An address is claimed when its first connection has proved itself, and given up with the last one.
 * Workers look it up for each stanza; it changes seldom.
 */
#include "component.h"

#include <meerkat/array.h>
#include <meerkat/hash.h>
#include <meerkat/memory.h>
#include <pthread.h>
#include <string.h>

struct host {
	struct host *next;
	char *address;                 /* what it claims                        */
	size_t label_n;                /* settings_label of it                  */
	struct mk_jid *jid;            /* where it has connected                */
	bool is_hidden;
	uint32_t rights;               /* enum right                            */
	int several;                   /* enum several                          */
	int64_t since;                 /* mk_uid when the latest has connected  */
	uint32_t n;
	struct conn **conn;            /* references, the oldest first          */
};
static struct host *hosts;
static pthread_rwlock_t lock = PTHREAD_RWLOCK_INITIALIZER;
_Atomic uint32_t hosts_rights;

/* Call with the lock held, like all functions that take or return a struct host. */
static struct host **find(const struct mk_jid *j)
{
	struct mk_str domain = mk_jid_domain(j), above;
	struct host **h = &hosts;

	while (*h != NULL && ((*h)->label_n != 0 || !mk_str_eqz(domain, (*h)->address)))
		h = &(*h)->next;
	if (*h != NULL || hosts == NULL)
		return h;
	above = mk_claim_domain(j);
	for (h = &hosts; *h != NULL; h = &(*h)->next)
		if ((*h)->label_n != 0 && above.n != 0 && domain.n == (*h)->label_n + 1 + above.n &&
		    memcmp(domain.p, (*h)->address, (*h)->label_n) == 0)
			break;
	return h;
}

static struct host **find_address(const char *address)
{
	struct host **h = &hosts;

	while (*h != NULL && strcmp((*h)->address, address) != 0)
		h = &(*h)->next;
	return h;
}

bool hosts_has(const char *address, const struct mk_jid *j)
{
	const struct host *h;
	bool has;

	pthread_rwlock_rdlock(&lock);
	h = *find(j);
	has = h != NULL && strcmp(h->address, address) == 0;
	pthread_rwlock_unlock(&lock);
	return has;
}

/* ---- stanzas for them -------------------------------------------------------------- */

struct conn *hosts_pick(const struct mk_jid *from, const struct mk_jid *to)
{
	const struct host *h;
	struct conn *c = NULL;

	pthread_rwlock_rdlock(&lock);
	h = *find(to);
	/* One sender's stanzas use one connection, so that they stay in order. */
	if (h != NULL)
		c = conn_ref(h->conn[h->several == SEVERAL_BALANCE
			? mk_fnv64(MK_FNV64_INIT, mk_jid_bare(from)) % h->n : 0]);
	pthread_rwlock_unlock(&lock);
	return c;
}

void hosts_send(struct mk_inst *i, struct mk_stanza *s, const struct mk_jid *from, const struct mk_jid *to)
{
	struct conn *c = hosts_pick(from, to);
	struct parcel *p;

	if (c == NULL) {
		mk_metric_add(i, M_RETURNED, 1);
		mk_send_error(s, to, MK_ERR_SERVICE_UNAVAILABLE, "The component is not connected.");
		return;
	}
	p = mk_alloc(sizeof *p);
	p->conn = c;
	p->stanza = mk_stanza_ref_queued(s);
	p->to = mk_jid_ref(to);
	conn_send(p);
}

static enum mk_verdict on_stanza(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	hosts_send(i, ev->stanza, ev->from, ev->to);
	return MK_DONE;
}

/* ---- connections ------------------------------------------------------------------- */

static void add(struct host *h, struct conn *c)
{
	MK_PUSH(h->conn, h->n) = conn_ref(c);
}

/* Claims the address for its first connection. */
static int claim(struct conn *c, const struct mk_jid *host, const struct host_settings *s)
{
	const struct mk_claim all = { .size = sizeof all, .host = s->address, .stanza = on_stanza,
		.host_type = s->host_type };
	struct host *h;
	int r = settings_label(s->address) != 0 && mk_claim_is_here(host) ? -MK_EEXIST
		: mk_claim_open(c->inst, &all);

	if (r < 0)
		return r;
	h = mk_alloc(sizeof *h);
	h->address = mk_strdup(s->address);
	h->label_n = settings_label(s->address);
	h->jid = mk_jid_ref(host);
	h->next = hosts;
	hosts = h;
	return 0;
}

static uint32_t rights_of(const struct host_settings *s)
{
	enum { GETS = 1 };

	return ((s->roster & GETS) && s->roster_push ? (uint32_t)HEARS_ROSTERS : 0) |
	       (s->presence >= PRESENCE_USERS ? (uint32_t)HEARS_USERS : 0) |
	       (s->presence >= PRESENCE_CONTACTS ? (uint32_t)HEARS_CONTACTS : 0);
}

/* Components on other nodes may want to know about this node's users. */
void hosts_expect(const struct settings *s)
{
	char name[MK_CLUSTER_NAME];

	mk_cluster_name(MK_CLUSTER_HERE, name);
	for (uint32_t k = 0; name[0] != '\0' && k < s->components.n; k++)
		atomic_fetch_or(&hosts_rights, rights_of(s->components.v[k].values));
}

/* Whether a component of the settings is connected, but to another node. */
static bool is_far(const struct mk_jid *j) { return mk_claim_is_here(j) && mk_cluster_home(j) >= 0; }

int hosts_add(struct conn *c, const struct mk_jid *host, const struct host_settings *s)
{
	struct host *h;
	int64_t since = 0;
	int r = 0;

	pthread_rwlock_wrlock(&lock);
	h = *find_address(s->address);
	if (s->several == SEVERAL_REFUSE && (h != NULL || is_far(host)))
		r = -MK_EEXIST;
	else if (h == NULL)
		r = claim(c, host, s);
	for (; h != NULL && s->several == SEVERAL_REPLACE && h->n > 0; h->n--)
		mk_worker_ask(c->inst, h->conn[h->n - 1]->worker, conn_displace, h->conn[h->n - 1]);
	if (r == 0) {
		h = *find_address(s->address);
		h->several = s->several;
		h->since = since = mk_uid();
		h->is_hidden = s->hidden;
		h->rights = rights_of(s);
		atomic_fetch_or(&hosts_rights, h->rights);
		add(h, c);
	}
	pthread_rwlock_unlock(&lock);
	if (r == 0)
		rivals_tell(c->inst, MK_CLUSTER_ALL, s->address, since, false);
	return r;
}

bool hosts_meet(struct mk_inst *i, const char *address, int64_t theirs, int64_t *ours_out)
{
	const struct host *h;
	bool is_over;

	pthread_rwlock_rdlock(&lock);
	h = *find_address(address);
	is_over = h == NULL || (h->several == SEVERAL_REFUSE && theirs < h->since) ||
		(h->several == SEVERAL_REPLACE && theirs > h->since);
	if (h != NULL)
		*ours_out = h->since;
	for (uint32_t k = 0; is_over && h != NULL && k < h->n; k++)
		mk_worker_ask(i, h->conn[k]->worker, conn_displace, conn_ref(h->conn[k]));
	pthread_rwlock_unlock(&lock);
	return !is_over;
}

void hosts_tell(struct mk_inst *i, int node)
{
	pthread_rwlock_rdlock(&lock);
	for (const struct host *h = hosts; h != NULL; h = h->next)
		rivals_tell(i, node, h->address, h->since, false);
	pthread_rwlock_unlock(&lock);
}

void hosts_remove(struct conn *c, const char *address)
{
	struct mk_inst *i = c->inst;
	struct host **place, *h;

	pthread_rwlock_wrlock(&lock);
	place = find_address(address);
	h = *place;
	for (uint32_t k = 0; h != NULL && k < h->n; k++) {
		if (h->conn[k] != c)
			continue;
		h->n--;
		memmove(h->conn + k, h->conn + k + 1, (h->n - k) * sizeof(struct conn *));
		conn_unref(&c);
		break;
	}
	if (h != NULL && h->n == 0) {
		mk_claim_close(i, h->address);
		*place = h->next;
		mk_jid_unref(&h->jid);
		mk_free(h->address);
		mk_free(h->conn);
		mk_free(h);
	}
	pthread_rwlock_unlock(&lock);
}

static void renewal_free(void *data)
{
	struct renewal *r = data;

	conn_unref(&r->conn);
	mk_free(r);
}

static void renew_there(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	mk_worker_ask(i, ((struct renewal *)data)->conn->worker, conn_renew, data);
}

void hosts_renew(struct mk_inst *i)
{
	pthread_rwlock_rdlock(&lock);
	for (const struct host *h = hosts; h != NULL; h = h->next)
		for (uint32_t k = 0; k < h->n; k++) {
			struct renewal *r = mk_alloc(sizeof *r);
			*r = (struct renewal){ conn_ref(h->conn[k]), mk_inst_conf(i) };
			mk_entity_post(i, h->jid, renew_there, r, renewal_free);
		}
	pthread_rwlock_unlock(&lock);
}

/* ---- users and their domains ------------------------------------------------------- */

/* The address of h for that domain's users: a reference, or NULL. */
static struct mk_jid *address_for(const struct mk_inst *i, const struct host *h, struct mk_str domain)
{
	struct mk_jid *j;

	if (h->label_n == 0)
		return mk_str_eq(mk_claim_domain(h->jid), domain) ? mk_jid_ref(h->jid) : NULL;
	if (mk_claim_address(h->address, domain, &j) < 0)
		return NULL;
	if (!mk_claim_is_of(i, j) || *find(j) != h)
		mk_jid_unref(&j);
	return j;
}

uint32_t hosts_with(struct mk_inst *i, const struct mk_jid *user, enum right r, struct mk_jid ***out)
{
	const struct settings *all = mk_inst_conf(i);
	struct mk_jid **v;
	uint32_t n = 0;

	if (!(atomic_load_explicit(&hosts_rights, memory_order_relaxed) & (uint32_t)r))
		return 0;
	pthread_rwlock_rdlock(&lock);
	for (const struct host *h = hosts; h != NULL; h = h->next)
		n++;
	v = mk_arena_alloc(mk_turn_arena(), (n + all->components.n + 1) * sizeof *v);
	n = 0;
	for (const struct host *h = hosts; h != NULL; h = h->next)
		if ((h->rights & (uint32_t)r) && (v[n] = address_for(i, h, mk_jid_domain(user))) != NULL)
			n++;
	pthread_rwlock_unlock(&lock);
	for (uint32_t k = 0; k < all->components.n; k++) {
		const struct host_settings *h = all->components.v[k].values;

		if (!(rights_of(h) & (uint32_t)r) ||
		    (v[n] = settings_address(all->components.v[k].name, h, user)) == NULL)
			continue;
		if (is_far(v[n]))
			n++;
		else
			mk_jid_unref(&v[n]);
	}
	*out = v;
	return n;
}

/* ---- service discovery (XEP-0030 4.1) ---------------------------------------------- */

/* Lists each component once, wherever it is connected. */
static void add_item(struct mk_elem *query, const struct mk_jid *j)
{
	for (const struct mk_elem *e = mk_elem_first(query); e != NULL; e = mk_elem_next(e)) {
		const char *jid = mk_elem_attr(e, "jid");

		if (jid != NULL && strcmp(jid, mk_jid_full(j)) == 0)
			return;
	}
	mk_elem_set(mk_elem_add(query, "item", NULL), "jid", mk_jid_full(j));
}

/* Adds the configured components that are connected to another node. */
static void add_far(const struct mk_inst *i, const struct mk_jid *about, struct mk_elem *query)
{
	const struct settings *all = mk_inst_conf(i);

	for (uint32_t k = 0; k < all->components.n; k++) {
		const char *name = all->components.v[k].name;
		const struct host_settings *s = all->components.v[k].values;
		struct mk_jid *j = NULL;
		struct mk_str above;

		if (settings_label(name) != 0)
			j = settings_address(name, s, about);
		else
			mk_jid_parsez(name, &j);
		if (j == NULL)
			continue;
		above = mk_claim_domain(j);
		if (!s->hidden && is_far(j) &&
		    (above.n == 0 || mk_str_eq(above, mk_jid_domain(about))))
			add_item(query, j);
		mk_jid_unref(&j);
	}
}

void hosts_items(struct mk_inst *i, const struct mk_jid *about, const char *node,
	const struct mk_jid *, struct mk_elem *query)
{
	if (node != NULL)
		return;
	pthread_rwlock_rdlock(&lock);
	for (const struct host *h = hosts; h != NULL; h = h->next) {
		/* A component that is below none of the server's domains is listed for all of them. */
		struct mk_jid *j = h->label_n == 0 && mk_claim_domain(h->jid).n == 0 ? mk_jid_ref(h->jid)
			: address_for(i, h, mk_jid_domain(about));
		if (j != NULL && !h->is_hidden)
			add_item(query, j);
		mk_jid_unref(&j);
	}
	pthread_rwlock_unlock(&lock);
	add_far(i, about, query);
}
