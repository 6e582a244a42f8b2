/*
 * roster/memory.c - rosters of users who are here, and pushes
 *
 * At the user's home worker. A roster in memory is an entity's slot: sorted
 * addresses with flags and a hash of their groups; it ends with the entity.
 * Most contacts are at one domain, so the list has the domain of its first contact once, and
 * the addresses there end with their '@'. An empty one takes no more than its version.
 * It is as new as the last write that came by: one that doesn't follow it
 * (other nodes and other plugins' jobs write as well) throws it away, and who
 * needs it loads it anew. In a cluster it is read again at once instead, because
 * clients have missed a push, too. Whether a session is interested is its own slot.
 */
#include <meerkat/compact.h>
#include <meerkat/cursor.h>
#include <meerkat/hash.h>
#include <meerkat/upgrade.h>

#include "../lib/sessions/sessions.h"
#include "../lib/text/order.h"
#include "roster.h"
#include "workarounds.h"

#define FLAGS_MASK 63u

struct contact {
	uint32_t at : 31;              /* its address begins here in the text   */
	uint32_t is_changed : 1;       /* since contacts.marked_since           */
	uint32_t n : 11, flags : 6;
	uint32_t groups : 15;          /* hash_groups; 0 after an upgrade       */
};
struct contacts {
	char *text;                    /* all addresses, shortened, in no order */
	struct mk_str domain;          /* interned: what shortening leaves out  */
	int64_t marked_since;          /* the version before the first change; 0: none yet */
	uint32_t text_n, text_size;
	uint32_t n, size;
	struct contact v[];            /* sorted by address                     */
};
struct mk_roster {
	int64_t version, seq;
	struct contacts *list;         /* NULL = empty                          */
};
/* Each idle account has one. */
_Static_assert(sizeof(struct mk_roster) <= 24, "an idle session needs more memory");
struct session_slot { bool is_interested; };

/* wanted_slot exists while a roster that did not come with its account is being read. */
static uint32_t entity_slot, wanted_slot, session_slot;
static void (*_Atomic renew)(struct mk_inst *i, struct mk_entity *e);

void roster_set_renew(void (*fn)(struct mk_inst *i, struct mk_entity *e)) { renew = fn; }

static void renew_posted(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *user, void *data)
{
	(void)user, (void)data;
	if (e != NULL && mk_entity_sessions(e) != NULL)
		renew(i, e);
}

static void renew_soon(struct mk_inst *i, const struct mk_entity *e)
{
	if (renew != NULL)
		mk_entity_post(i, mk_entity_jid(e), renew_posted, NULL, NULL);
}

/* ---- one roster ---------------------------------------------------------------------- */

struct mk_roster *roster_new(const struct roster_state *s)
{
	struct mk_roster *r = mk_alloc(sizeof *r);

	r->version = s->version;
	r->seq = s->seq;
	return r;
}

static void contacts_free(struct mk_roster *r)
{
	if (r->list != NULL) {
		mk_free(r->list->text);
		mk_intern_release(&r->list->domain.p);
	}
	mk_free(r->list);
	r->list = NULL;
}

void roster_free(struct mk_roster **r)
{
	if (*r != NULL)
		contacts_free(*r);
	mk_free(*r);
	*r = NULL;
}

int64_t roster_version(const struct mk_roster *r) { return r->version; }

static struct mk_str address(const struct contacts *l, uint32_t at)
{
	return (struct mk_str){ l->text + l->v[at].at, l->v[at].n };
}

/* The address as l has it. No whole address ends with '@'. */
static struct mk_str shortened(const struct contacts *l, struct mk_str contact)
{
	size_t n = l != NULL ? l->domain.n : 0;

	if (n != 0 && contact.n > n && contact.p[contact.n - n - 1] == '@' &&
	    memcmp(contact.p + contact.n - n, l->domain.p, n) == 0)
		contact.n -= n;
	return contact;
}

#define ADDRESS_MAX 2047               /* of a bare JID (RFC 7622 3.1)          */

/* Valid as long as l and buffer. */
static struct mk_str whole_address(const struct contacts *l, uint32_t at, char buffer[ADDRESS_MAX])
{
	struct mk_str s = address(l, at);

	if (s.n == 0 || s.p[s.n - 1] != '@' || s.n + l->domain.n > ADDRESS_MAX)
		return s;
	memcpy(buffer, s.p, s.n);
	memcpy(buffer + s.n, l->domain.p, l->domain.n);
	return (struct mk_str){ buffer, s.n + l->domain.n };
}

/* Where it is, or ought to be. The search begins at the index `guess`. */
static uint32_t place_near(const struct contacts *l, struct mk_str contact, uint32_t guess, bool *found)
{
	uint32_t low = 0, high = l != NULL ? l->n : 0;

	*found = false;
	contact = shortened(l, contact);
	for (uint32_t mid = guess < high ? guess : high / 2; low < high; mid = low + (high - low) / 2) {
		int o = str_order(contact, address(l, mid));
		if (o == 0) {
			*found = true;
			return mid;
		}
		if (o < 0)
			high = mid;
		else
			low = mid + 1;
	}
	return low;
}

static uint32_t place(const struct contacts *l, struct mk_str contact, bool *found)
{
	return place_near(l, contact, UINT32_MAX, found);
}

uint32_t roster_find(const struct mk_roster *r, struct mk_str contact)
{
	bool found;
	uint32_t at = place(r->list, contact, &found);

	return found ? r->list->v[at].flags : 0;
}

static struct contacts *contacts_new(struct mk_roster *r, struct mk_str first)
{
	const char *sign = memchr(first.p, '@', first.n);
	struct mk_str domain = first;

	if (sign != NULL)
		domain = (struct mk_str){ sign + 1, first.n - (size_t)(sign + 1 - first.p) };
	r->list = mk_alloc(sizeof *r->list);
	r->list->domain = (struct mk_str){ mk_intern(domain), domain.n };
	return r->list;
}

/* Room for so many contacts, and for the text of all. */
static struct contacts *resize(struct mk_roster *r, uint32_t size, uint32_t text_size)
{
	struct contacts *l = r->list;

	if (l->size != size)
		l = mk_realloc(l, sizeof *l + size * sizeof *l->v);
	if (l->text_size != text_size)
		l->text = mk_realloc(l->text, text_size);
	l->size = size;
	l->text_size = text_size;
	return r->list = l;
}

static void insert(struct mk_roster *r, uint32_t at, struct mk_str contact, uint32_t flags)
{
	struct contacts *l = r->list != NULL ? r->list : contacts_new(r, contact);
	uint32_t size = l->size, text_size = l->text_size;

	contact = shortened(l, contact);
	if (l->n == size)
		size += size / 4 + 4;
	if (text_size - l->text_n < contact.n)
		text_size += text_size / 4 + (uint32_t)contact.n + 64;
	l = resize(r, size, text_size);
	memmove(&l->v[at + 1], &l->v[at], (l->n - at) * sizeof *l->v);
	l->v[at] = (struct contact){ l->text_n & INT32_MAX, 0, contact.n & ADDRESS_MAX,
		flags & FLAGS_MASK, 0 };
	l->n++;
	memcpy(l->text + l->text_n, contact.p, contact.n);
	l->text_n += (uint32_t)contact.n;
}

static void delete(struct mk_roster *r, uint32_t at)
{
	struct contacts *l = r->list;
	struct contact gone = l->v[at];
	uint32_t end = gone.at + gone.n;

	if (l->n == 1) {
		contacts_free(r);
		return;
	}
	memmove(&l->v[at], &l->v[at + 1], (l->n - at - 1) * sizeof *l->v);
	l->n--;
	memmove(l->text + gone.at, l->text + end, l->text_n - end);
	l->text_n -= gone.n;
	for (uint32_t k = 0; k < l->n; k++)
		if (l->v[k].at > gone.at)
			l->v[k].at -= gone.n;
}

/* Returns its index. A roster is mostly read in order, so a new contact is likely to be the last. */
static uint32_t set_flags(struct mk_roster *r, const char *contact, uint32_t flags)
{
	struct mk_str text = mk_strz(contact);
	bool found;
	uint32_t at = place_near(r->list, text, r->list != NULL ? r->list->n - 1 : 0, &found);

	if (found && flags != 0)
		r->list->v[at].flags = flags & FLAGS_MASK;
	else if (found)
		delete(r, at);
	else if (flags != 0)
		insert(r, at, text, flags);
	return at;
}

void roster_set(struct mk_roster *r, const char *contact, uint32_t flags) { set_flags(r, contact, flags); }

/* In any order. After a collision, clients see the new groups only at their next login. */
static uint32_t hash_groups(const struct mk_roster_item *item)
{
	uint64_t sum = 0;

	for (uint32_t k = 0; k < item->groups_n; k++)
		sum += mk_fnv64(MK_FNV64_INIT, mk_strz(item->groups[k]));
	return (uint32_t)(sum % 32749);        /* the largest prime of 15 bits */
}

void roster_set_item(struct mk_roster *r, const struct mk_roster_item *item)
{
	const uint32_t at = set_flags(r, item->contact, item->flags);

	if (item->flags != 0)
		r->list->v[at].groups = hash_groups(item) & 0x7fff;
}

struct roster_known roster_compare(const struct mk_roster *r, const struct mk_roster_item *item,
	uint32_t *next)
{
	bool found;
	const uint32_t at = place_near(r->list, mk_strz(item->contact), *next, &found);

	*next = at + found;
	if (!found)
		return (struct roster_known){ 0 };
	return (struct roster_known){ r->list->v[at].flags, r->list->v[at].groups != hash_groups(item) };
}

void roster_each_unlisted(const struct mk_roster *old, const struct mk_roster *now,
	void (*fn)(const struct mk_jid *contact, uint32_t flags, void *arg), void *arg)
{
	char buffer[ADDRESS_MAX];

	for (uint32_t k = 0, next = 0; old->list != NULL && k < old->list->n; k++) {
		const struct mk_str contact = whole_address(old->list, k, buffer);
		const uint32_t had = old->list->v[k].flags;
		struct mk_jid *j = NULL;
		bool found;
		const uint32_t at = place_near(now->list, contact, next, &found);

		next = at + found;
		if ((had & ~(found ? now->list->v[at].flags : 0u) & MK_ROSTER_LISTED) &&
		    mk_jid_parse(contact, &j) == 0)
			fn(j, had, arg);
		mk_jid_unref(&j);
	}
}

static void mark_changed(struct mk_roster *r, struct mk_str contact, int64_t version_before)
{
	bool found;
	uint32_t at = place(r->list, contact, &found);

	if (found)
		r->list->v[at].is_changed = true;
	if (found && r->list->marked_since == 0)
		r->list->marked_since = version_before;
}

bool roster_changed_since(const struct mk_roster *r, int64_t version, struct mk_arena *a,
	struct roster_changed *out)
{
	const struct contacts *l = r->list;
	char buffer[ADDRESS_MAX];

	if (l == NULL || l->marked_since == 0 || version < l->marked_since)
		return false;
	*out = (struct roster_changed){ .version = r->version, .seq = r->seq,
		.contact = mk_arena_alloc(a, ROSTER_FEW * sizeof *out->contact) };
	for (uint32_t k = 0; k < l->n; k++) {
		if (!l->v[k].is_changed)
			continue;
		if (out->n == ROSTER_FEW)
			return false;
		out->contact[out->n++] = mk_str_copy(a, whole_address(l, k, buffer));
	}
	return true;
}

/* ---- slots ------------------------------------------------------------------------------ */

static void slot_fini(void *data)
{
	contacts_free(data);
}

static int interest_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	(void)i;
	(void)e;
	(void)s;
	mk_pack_int(p, ((const struct session_slot *)data)->is_interested);
	return 0;
}

static int interest_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	(void)i;
	(void)e;
	(void)s;
	(void)version;
	((struct session_slot *)data)->is_interested = mk_unpack_int(u, 0, 1);
	return 0;
}

/* Only a presence from the account reads the roster again. Until then blocking, PEP and caps would see no
 * contacts. */
static int roster_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct mk_roster *r = data;
	char buffer[ADDRESS_MAX];

	(void)i, (void)e, (void)s;
	mk_pack_int(p, mk_pack_is_for_upgrade(p));
	if (!mk_pack_is_for_upgrade(p))
		return 0;
	mk_pack_int(p, r->version);
	mk_pack_int(p, r->seq);
	mk_pack_int(p, r->list != NULL ? r->list->n : 0);
	for (uint32_t k = 0; r->list != NULL && k < r->list->n; k++) {
		mk_pack_str(p, whole_address(r->list, k, buffer));
		mk_pack_int(p, r->list->v[k].flags);
	}
	return 0;
}

static int roster_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct mk_roster *r = data;

	(void)s, (void)version;
	if (mk_unpack_int(u, 0, 1) == 0) {
		mk_entity_slot_clear(e, entity_slot);
		mk_entity_slot(e, wanted_slot);
		renew_soon(i, e);
		return 0;
	}
	r->version = mk_unpack_int(u, INT64_MIN, INT64_MAX);
	r->seq = mk_unpack_int(u, INT64_MIN, INT64_MAX);
	for (uint32_t n = mk_unpack_count(u); n > 0 && mk_unpack_ok(u); n--) {
		struct mk_str contact = mk_unpack_str(u);
		uint32_t flags = (uint32_t)mk_unpack_int(u, 0, UINT8_MAX);
		char *text = mk_strndup(contact.n != 0 ? contact.p : "", contact.n);

		roster_set(r, text, flags);
		mk_free(text);
	}
	if (r->list != NULL)
		resize(r, r->list->n, r->list->text_n);
	return 0;
}

/* The account may fail over again, or be upgraded, before its roster is read. */
static int wanted_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	(void)i, (void)e, (void)s, (void)data;
	mk_pack_int(p, 0);
	return 0;
}

static int wanted_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	(void)s, (void)data, (void)version;
	mk_unpack_int(u, 0, 0);
	renew_soon(i, e);
	return 0;
}

int roster_load_slots(struct mk_module *m)
{
	static const struct mk_slot wanted = { .size = sizeof wanted, .scope = MK_SLOT_ENTITY, .bytes = 1,
		.name = "wanted", .version = 1, .pack = wanted_pack, .unpack = wanted_unpack };
	static const struct mk_slot of_entity = { .size = sizeof of_entity, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct mk_roster), .fini = slot_fini, .name = "roster", .version = 1,
		.pack = roster_pack, .unpack = roster_unpack };
	static const struct mk_slot of_session = { .size = sizeof of_session,
		.scope = MK_SLOT_SESSION, .bytes = sizeof(struct session_slot), .name = "interest",
		.version = 1, .pack = interest_pack, .unpack = interest_unpack };
	int r = mk_slot_register(m, &of_entity, &entity_slot);

	if (r >= 0)
		r = mk_slot_register(m, &wanted, &wanted_slot);
	return r < 0 ? r : mk_slot_register(m, &of_session, &session_slot);
}

const struct mk_roster *roster_of(const struct mk_entity *e)
{
	return e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;
}

void roster_be_interested(struct mk_session *s)
{
	((struct session_slot *)mk_session_slot(s, session_slot))->is_interested = true;
}

bool roster_is_interested(struct mk_inst *i, const struct mk_session *s)
{
	const struct session_slot *d = mk_session_slot_peek(s, session_slot);

	return (d != NULL && d->is_interested) || mk_workaround(i, &wa_push_to_all);
}

int roster_flags(struct mk_inst *i, const struct mk_entity *e, const struct mk_jid *contact)
{
	const struct mk_roster *r = roster_of(e);

	(void)i;
	return r != NULL ? (int)roster_find(r, mk_jid_bare(contact)) : -1;
}

bool roster_each(struct mk_inst *i, const struct mk_entity *e, uint32_t flags,
	void (*fn)(const struct mk_jid *contact, uint32_t flags, void *arg), void *arg)
{
	const struct mk_roster *r = roster_of(e);
	char buffer[ADDRESS_MAX];

	(void)i;
	if (r == NULL)
		return false;
	for (uint32_t k = 0; r->list != NULL && k < r->list->n; k++) {
		uint32_t has = r->list->v[k].flags;
		struct mk_jid *j = NULL;
		if (!(has & flags) || mk_jid_parse(whole_address(r->list, k, buffer), &j) < 0)
			continue;
		fn(j, has, arg);
		mk_jid_unref(&j);
	}
	return true;
}

static void load_one(const struct mk_roster_item *item, void *arg)
{
	roster_set_item(arg, item);
}

int roster_load(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	struct mk_roster **out)
{
	struct roster_state s;
	struct mk_roster *roster;
	int r = roster_state_get(st, user, &s);

	if (r < 0)
		return r;
	roster = roster_new(&s);
	/* Without a row, nothing was ever written. */
	r = roster_items_all(i, st, user, s.row != MK_NEW, UINT32_MAX, load_one, roster);
	if (r < 0)
		roster_free(&roster);
	else
		*out = roster;
	return r;
}

void roster_attach(struct mk_inst *i, struct mk_entity *e, struct mk_roster **r)
{
	(void)i;
	if (e != NULL && *r != NULL && roster_of(e) == NULL) {
		if ((*r)->list != NULL)
			resize(*r, (*r)->list->n, (*r)->list->text_n);
		*(struct mk_roster *)mk_entity_slot(e, entity_slot) = **r;
		mk_entity_slot_clear(e, wanted_slot);
		(*r)->list = NULL;
	}
	roster_free(r);
}

void roster_replace(struct mk_entity *e, struct mk_roster **r)
{
	mk_entity_slot_clear(e, entity_slot);
	roster_attach(NULL, e, r);
}

void roster_replace_item(struct mk_entity *e, const struct mk_roster_item *item)
{
	roster_set_item(mk_entity_slot_peek(e, entity_slot), item);
}

bool roster_is_at(const struct mk_roster *r, const struct roster_state *s)
{
	return r->seq == s->seq && r->version == s->version;
}

/* ---- changes ---------------------------------------------------------------------------- */

struct mk_roster_change *roster_change_new(const struct mk_jid *user, const struct mk_jid *contact)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_roster_change *c = mk_arena_alloc(a, sizeof *c);

	c->arena = a;
	c->user = mk_jid_to_bare(user);
	c->contact = mk_jid_to_bare(contact);
	return c;
}

void roster_change_free(struct mk_roster_change **cp)
{
	struct mk_roster_change *c = *cp;

	*cp = NULL;
	if (c == NULL)
		return;
	struct mk_arena *a = c->arena;
	mk_jid_unref(&c->user);
	mk_jid_unref(&c->contact);
	mk_arena_free(&a);
}

void roster_item_add(struct mk_elem *query, const char *contact, uint32_t flags,
	const char *name, const char *const *groups, uint32_t groups_n)
{
	static const char *const subscription[] = { "none", "to", "from", "both" };
	struct mk_elem *item = mk_elem_add(query, "item", NULL);

	mk_elem_set(item, "jid", contact);
	if (flags == 0) {
		mk_elem_set(item, "subscription", "remove");
		return;
	}
	mk_elem_set(item, "subscription", subscription[flags & (MK_ROSTER_TO | MK_ROSTER_FROM)]);
	if (flags & MK_ROSTER_ASK)
		mk_elem_set(item, "ask", "subscribe");
	if (flags & MK_ROSTER_APPROVED)
		mk_elem_set(item, "approved", "true");
	if (name != NULL)
		mk_elem_set(item, "name", name);
	for (uint32_t k = 0; k < groups_n; k++)
		mk_elem_add_text(item, "group", NULL, mk_strz(groups[k]));
}

struct mk_stanza *roster_push_new(const struct mk_jid *user, const struct mk_jid *to,
	int64_t version, struct mk_elem **query_out)
{
	struct mk_stanza *s = mk_stanza_new(MK_IQ, "set", user, to);
	char id[32];

	mk_token(id, sizeof id, 16);
	mk_stanza_set_id(s, id);
	*query_out = mk_elem_add(mk_stanza_root(s), "query", NS_ROSTER);
	if (version >= 0)
		mk_elem_setf(*query_out, "ver", "%lld", (long long)version);
	return s;
}

/* What clients see of the change. */
static void add_item(struct mk_elem *query, const struct mk_roster_change *c)
{
	struct mk_str contact = mk_jid_bare(c->contact);

	roster_item_add(query, mk_arena_strndup(c->arena, contact.p, contact.n),
		c->flags & MK_ROSTER_LISTED ? c->flags : 0, c->name, c->groups, c->groups_n);
}

static bool tell_watch(struct mk_inst *giver, const void *fns, void *arg)
{
	const struct mk_roster_watch_svc *w = fns;
	const struct mk_roster_change *c = arg;
	struct mk_elem *query;

	if (w->wants(giver, c->user)) {
		query = mk_elem_new(c->arena, "query", NS_ROSTER);
		add_item(query, c);
		w->changed(giver, c->user, query);
	}
	return true;
}

static bool ask_watch(struct mk_inst *giver, const void *fns, void *user)
{
	const struct mk_jid **u = user;

	if (((const struct mk_roster_watch_svc *)fns)->wants(giver, *u))
		*u = NULL;
	return *u != NULL;
}

bool roster_is_watched(struct mk_inst *i, const struct mk_jid *user)
{
	mk_service_each(i, mk_jid_domain(user), "roster-watch", 1, ask_watch, &user);
	return user == NULL;
}

static bool takes_pushes(struct mk_inst *i, const struct mk_session *s)
{
	return mk_session_is_open(s) && roster_is_interested(i, s);
}

bool roster_wants_pushes(struct mk_inst *i, const struct mk_entity *e)
{
	for (const struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		if (takes_pushes(i, s))
			return true;
	return false;
}

void roster_push_send(struct mk_inst *i, const struct mk_entity *e, struct mk_stanza *push)
{
	int64_t n = 0;

	for (struct mk_session *s = mk_entity_sessions(e); s != NULL; s = mk_session_next(s))
		if (takes_pushes(i, s)) {
			mk_session_send(s, push);
			n++;
		}
	mk_metric_add(i, PUSHES, n);
}

static void push(struct mk_inst *i, const struct mk_entity *e, const struct mk_roster_change *c)
{
	const struct roster_conf *conf = mk_inst_conf(i);
	struct mk_elem *query;

	if (!roster_wants_pushes(i, e))
		return;
	struct mk_stanza *s = roster_push_new(c->user, NULL, conf->versioning ? c->version : -1, &query);

	if (conf->versioning && roster_more(i, c->user) == ROSTER_MORE_FOR_NOW)
		mk_elem_set(query, "ver", ROSTER_NO_VERSION);
	add_item(query, c);
	roster_push_send(i, e, s);
	mk_stanza_unref(&s);
}

/* RFC 6121 2.5.2: with the item go its subscriptions, and requests. */
static void end_subscriptions(const struct mk_roster_change *c)
{
	if (c->old_flags & (MK_ROSTER_TO | MK_ROSTER_ASK))
		presence_send(c->user, "unsubscribe", c->contact);
	if (c->old_flags & (MK_ROSTER_FROM | MK_ROSTER_PENDING))
		presence_send(c->user, "unsubscribed", c->contact);
}

static void update(struct mk_inst *i, struct mk_entity *e, const struct mk_roster_change *c)
{
	struct mk_roster *r = e != NULL ? mk_entity_slot_peek(e, entity_slot) : NULL;
	struct mk_str contact = mk_jid_bare(c->contact);

	if (r == NULL)
		return;
	const int64_t version_before = r->version;

	if (c->seq == r->seq + 1) {
		r->seq = c->seq;
		r->version = c->version;
	} else if (renew != NULL && mk_entity_sessions(e) != NULL) {
		renew_soon(i, e);
	} else {
		mk_entity_slot_clear(e, entity_slot);
		return;
	}
	roster_set_item(r, &(struct mk_roster_item){ .flags = c->flags, .groups = c->groups,
		.groups_n = c->groups_n, .contact = mk_arena_strndup(c->arena, contact.p, contact.n) });
	mark_changed(r, contact, version_before);
}

void roster_tell(struct mk_inst *i, const struct mk_entity *e, struct mk_roster_change *c)
{
	if (e != NULL)
		push(i, e, c);
	mk_service_each(i, mk_jid_domain(c->user), "roster-watch", 1, tell_watch, c);
}

void roster_apply(struct mk_inst *i, struct mk_entity *e, struct mk_roster_change **cp)
{
	struct mk_roster_change *c = *cp;

	if (c == NULL)
		return;
	update(i, e, c);
	roster_effects(i, e, c);
	/* A request that was refused left nothing else either; its answer is the
	 * business of who refused it. */
	if (c->flags == 0 && (c->old_flags & MK_ROSTER_LISTED))
		end_subscriptions(c);
	roster_change_free(cp);
}
