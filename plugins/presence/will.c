/*
 * presence/will.c - who has to hear of a client's end if its node is lost
 *
 * Contacts on this server notice that themselves (lost.c). Those on other servers can't, nor can who only has
 * directed presence. So a session that has told such addresses leaves their list with the node that would
 * be its account's home next. That node keeps it (heir.c), and hands it to the account's new home if this one
 * is lost. There it is carried out, unless the session goes on.
 *
 * A will is lines of text: the client, then each address behind a letter for its kind. One without
 * addresses takes the last one back.
 *
 * On the session's home worker. A server that is no node of a cluster has no wills.
 */
#include "presence.h"

#include <meerkat/claim.h>
#include <meerkat/list.h>

enum { CONTACT = 'c', DIRECTED = 'd' };
enum {
	GATHER_MS = 20,                /* changes within it are told together   */
	AT_A_TIME = 200,               /* sessions in a turn                    */
	START_MS = 1000,               /* until an instance handles messages    */
};

struct will {
	struct mk_list link;           /* its desk's due or told; or in neither */
	struct mk_session *session;
	int heir;                      /* who has it; below 0: nobody           */
	bool is_due;
};

/* Of an instance on this worker. */
struct desk {
	struct desk *next;
	struct mk_inst *inst;
	struct mk_list due, told;
	bool has_timer;
};
static _Thread_local struct desk *desks;
static uint32_t slot;

static struct desk *desk_of(const struct mk_inst *i)
{
	struct desk *d = desks;

	while (d != NULL && d->inst != i)
		d = d->next;
	return d;
}

/* ---- writing it ------------------------------------------------------------------------ */

struct list { char *p; size_t n, size; struct veil veil; const struct names *stopped; };

static void add_line(struct list *l, char kind, const struct mk_jid *jid)
{
	struct mk_str text = mk_strz(mk_jid_full(jid));

	if (l->n + text.n + 2 > MK_CLUSTER_BYTES)
		return;
	if (l->n + text.n + 2 > l->size) {
		l->size = 2 * (l->n + text.n + 2);
		l->p = mk_realloc(l->p, l->size);
	}
	l->p[l->n++] = kind;
	memcpy(l->p + l->n, text.p, text.n);
	l->n += text.n;
	l->p[l->n++] = '\n';
}

static void add_contact(const struct mk_jid *contact, uint32_t flags, void *list)
{
	struct list *l = list;

	(void)flags;
	if (!mk_claim_is_here(contact) && !names_has(l->stopped, contact) && veil_lets(&l->veil, contact))
		add_line(l, CONTACT, contact);
}

/* Rooms and other services of this server see to lost nodes themselves. */
static bool is_service(const struct mk_jid *j) { return mk_domain_type(j) == NULL && mk_claim_is_here(j); }

/* Whether that address has what s tells all contacts. */
static bool is_contact(struct mk_inst *i, const struct mk_session *s, const struct mk_jid *j)
{
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);
	int flags = r != NULL && mk_session_is_available(s) ? r->flags(ri, mk_session_entity(s), j) : -1;

	return flags >= 0 && (flags & MK_ROSTER_FROM);
}

/* The lines of those who know of s. */
static void add_addresses(struct mk_inst *i, const struct mk_session *s, struct list *l)
{
	const struct presence *p = presence_peek(s);
	struct mk_inst *ri;
	const struct mk_roster_svc *r = rosters(i, &ri);

	if (p == NULL || r == NULL)
		return;
	l->veil = veil_of(i, s, MK_BLOCKING_PRESENCE_OUT);
	l->stopped = p->stopped;
	if (mk_session_is_available(s))
		r->each(ri, mk_session_entity(s), MK_ROSTER_FROM, add_contact, l);
	for (uint32_t k = 0; k < names_count(p->directed); k++)
		if (!is_service(p->directed->v[k]) && !is_contact(i, s, p->directed->v[k]))
			add_line(l, DIRECTED, p->directed->v[k]);
}

void will_tell(struct mk_inst *i, const char *name, int node, const struct mk_jid *client,
	struct mk_str will)
{
	mk_cluster_tell(i, &(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
		.version = WILL_VERSION, .name = name, .node = node, .about = client, .bytes = will });
}

static void take_back(struct mk_inst *i, const struct will *w)
{
	struct list l = { 0 };

	if (w->heir < 0)
		return;
	add_line(&l, ' ', mk_session_jid(w->session));
	will_tell(i, WILL_KEEP, w->heir, mk_session_jid(w->session), (struct mk_str){ l.p, l.n });
	mk_free(l.p);
}

static int heir_of(const struct will *w)
{
	return mk_cluster_heir(mk_entity_jid(mk_session_entity(w->session)));
}

/* Takes w out of those that are due. */
static void deposit(struct desk *d, struct will *w)
{
	struct list l = { 0 };
	int heir = heir_of(w);
	size_t head;

	add_line(&l, ' ', mk_session_jid(w->session));
	head = l.n;
	add_addresses(d->inst, w->session, &l);
	if (l.n == head || heir != w->heir)
		take_back(d->inst, w);
	if (l.n == head) {
		mk_session_slot_clear(w->session, slot);
	} else {
		if (heir >= 0)
			will_tell(d->inst, WILL_KEEP, heir, mk_session_jid(w->session),
				(struct mk_str){ l.p, l.n });
		w->heir = heir;
		w->is_due = false;
		mk_list_remove(&w->link);
		mk_list_push(&d->told, &w->link);
	}
	mk_free(l.p);
}

static void deposit_some(struct mk_inst *i, void *desk)
{
	struct desk *d = desk;

	for (int k = 0; k < AT_A_TIME && !mk_list_empty(&d->due); k++)
		deposit(d, MK_CONTAINER(d->due.next, struct will, link));
	d->has_timer = !mk_list_empty(&d->due);
	if (d->has_timer)
		mk_timer_start_exact(i, 1, deposit_some, d);
}

static void make_due(struct desk *d, struct will *w)
{
	if (!w->is_due) {
		mk_list_remove(&w->link);
		mk_list_push(&d->due, &w->link);
	}
	w->is_due = true;
	if (!d->has_timer)
		mk_timer_start_exact(d->inst, GATHER_MS, deposit_some, d);
	d->has_timer = true;
}

void will_changed(struct mk_inst *i, struct mk_session *s, const struct mk_jid *to)
{
	struct desk *d = desk_of(i);
	struct will *w;

	if (d == NULL || !mk_session_is_open(s) || (to != NULL && is_service(to)))
		return;
	w = mk_session_slot(s, slot);
	if (w->session == NULL)
		*w = (struct will){ .session = s, .heir = MK_CLUSTER_NONE };
	make_due(d, w);
}

void will_end(struct mk_inst *i, struct mk_session *s)
{
	const struct will *w = mk_session_slot_peek(s, slot);

	if (w == NULL)
		return;
	take_back(i, w);
	mk_session_slot_clear(s, slot);
}

/* Those whose heir is another node by now, or has this name; all of them without a name. */
static void renew(struct mk_inst *i, const struct mk_str *name)
{
	struct desk *d = desk_of(i);
	char heir[MK_CLUSTER_NAME];

	if (d == NULL)
		return;
	MK_LIST_EACH(r, &d->told) {
		struct will *w = MK_CONTAINER(r, struct will, link);

		mk_cluster_name(w->heir, heir);
		if (name != NULL ? name->n == 0 || mk_str_eqz(*name, heir) : heir_of(w) != w->heir)
			make_due(d, w);
	}
}

static void on_forgotten(struct mk_inst *i, struct mk_str heir) { renew(i, &heir); }

/* This process, or this instance, has none of the other nodes' wills. */
static void ask_for_wills(struct mk_inst *i, void *data)
{
	char name[MK_CLUSTER_NAME];

	(void)data;
	mk_cluster_name(MK_CLUSTER_HERE, name);
	mk_cluster_forget(i, "wills", mk_strz(name));
}

static void on_node(struct mk_inst *i, enum mk_cluster_event what, int node)
{
	if (what == MK_CLUSTER_UP && mk_worker_here() == 0)
		ask_for_wills(i, NULL);
	renew(i, what == MK_CLUSTER_MISSED ? &MK_STR_NONE : NULL);
	heir_hears(i, what, node);
}

static bool wants_changes(struct mk_inst *i, const struct mk_jid *user)
{
	return desk_of(i) != NULL && mk_entity_find(user) != NULL;
}

static void on_roster(struct mk_inst *i, const struct mk_jid *user, const struct mk_elem *query)
{
	(void)query;
	for (struct mk_session *s = mk_entity_sessions(mk_entity_find(user)); s != NULL;
	     s = mk_session_next(s))
		will_changed(i, s, NULL);
}

/* ---- carrying it out --------------------------------------------------------------------- */

struct mk_jid *will_line(struct mk_str *rest, char *kind_out)
{
	const char *end = rest->n != 0 ? memchr(rest->p, '\n', rest->n) : NULL;
	struct mk_jid *jid = NULL;

	if (end == NULL || end == rest->p ||
	    mk_jid_parse((struct mk_str){ rest->p + 1, (size_t)(end - rest->p) - 1 }, &jid) < 0)
		return NULL;
	*kind_out = *rest->p;
	*rest = (struct mk_str){ end + 1, rest->n - (size_t)(end + 1 - rest->p) };
	return jid;
}

static struct mk_session *session_of(struct mk_entity *e, const struct mk_jid *client)
{
	struct mk_session *s = e != NULL && client != NULL
		? mk_entity_session(e, mk_jid_resource(client)) : NULL;

	return s != NULL && mk_session_is_open(s) ? s : NULL;
}

/* A session of the same address may be there: the one that was thought lost, or a new one. Who knows of that
 * one is not told. */
static void on_due(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_str rest = m->bytes;
	char kind;
	struct mk_jid *client = will_line(&rest, &kind), *to;
	const struct mk_session *s = session_of(e, client);
	const struct presence *p = s != NULL ? presence_peek(s) : NULL;

	(void)i;
	while (client != NULL && (to = will_line(&rest, &kind)) != NULL) {
		if (p == NULL ||
		    (!(kind == CONTACT && mk_session_is_available(s)) && !names_has(p->directed, to)))
			presence_send(client, "unavailable", to);
		mk_jid_unref(&to);
	}
	mk_jid_unref(&client);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
}

/* It was carried out, but the node was only cut off. */
static void on_void(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_str rest = m->bytes;
	char kind;
	struct mk_jid *to = will_line(&rest, &kind);
	const struct mk_session *s = session_of(e, to);
	struct mk_stanza *st;
	struct list l = { 0 };

	mk_jid_unref(&to);
	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (s == NULL)
		return;
	add_addresses(i, s, &l);
	st = presence_last(s);
	if (st == NULL)
		st = mk_stanza_new(MK_PRESENCE, NULL, mk_session_jid(s), NULL);
	for (rest = (struct mk_str){ l.p, l.n }; (to = will_line(&rest, &kind)) != NULL; mk_jid_unref(&to))
		mk_send_to(st, to);
	mk_stanza_unref(&st);
	mk_free(l.p);
}

/* ---- the slot, and the instance ------------------------------------------------------------ */

static void fini(void *will) { mk_list_remove(&((struct will *)will)->link); }

static int pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s, const void *data,
	struct mk_pack *p)
{
	(void)i, (void)e, (void)s, (void)data, (void)p;
	return 0;
}

/* The session goes on here, so what this node keeps of it as an heir is over. */
static int unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct desk *d = desk_of(i);
	struct will *w = data;

	(void)e, (void)u, (void)version;
	*w = (struct will){ .session = s, .heir = MK_CLUSTER_NONE };
	heir_forget(mk_session_jid(s));
	if (d != NULL)
		make_due(d, w);
	return 0;
}

int will_load_slots(struct mk_module *m)
{
	static const struct mk_slot s = { .size = sizeof s, .scope = MK_SLOT_SESSION,
		.bytes = sizeof(struct will), .fini = fini,
		.name = "will", .version = 1, .pack = pack, .unpack = unpack };

	return mk_slot_register(m, &s, &slot);
}

int will_start(struct mk_inst *i)
{
	static const struct mk_roster_watch_svc watch = { sizeof watch, wants_changes, on_roster };
	int r = mk_service_offer(i, "roster-watch", 1, &watch);

	if (r < 0 || !is_node())
		return r;
	r = mk_cluster_handle(i, WILL_KEEP, WILL_VERSION, heir_keep);
	if (r >= 0)
		r = mk_cluster_handle(i, WILL_DUE, WILL_VERSION, on_due);
	if (r >= 0)
		r = mk_cluster_handle(i, WILL_VOID, WILL_VERSION, on_void);
	if (r >= 0)
		r = mk_cluster_cache(i, "wills", on_forgotten);
	return r < 0 ? r : mk_cluster_watch(i, on_node);
}

int will_worker_start(struct mk_inst *i)
{
	struct desk *d;

	if (!is_node())
		return 0;
	d = mk_alloc(sizeof *d);
	*d = (struct desk){ .next = desks, .inst = i };
	mk_list_init(&d->due);
	mk_list_init(&d->told);
	desks = d;
	if (mk_worker_here() == 0)
		mk_timer_start(i, START_MS, ask_for_wills, NULL);
	return 0;
}

void will_worker_stop(struct mk_inst *i)
{
	struct desk **at = &desks, *d = desk_of(i);

	heir_worker_stop(i);
	if (d == NULL)
		return;
	while (*at != d)
		at = &(*at)->next;
	*at = d->next;
	/* Slots that end later leave lists without a head. */
	mk_list_remove(&d->due);
	mk_list_remove(&d->told);
	mk_free(d);
}
