/*
 * groups/regions.c - the groups of a domain in several regions
 *
 * The domain's home region makes every change, and sends the whole group to the others. They store it with
 * the flag GROUP_COPY, and so have their contacts during a cut. Each of them also compares digests with the
 * home every few seconds, and reads again what differs. A group without that flag outside the home is from
 * an older version, or from before `region place`; it is merged into the home's group of that name.
 *
 * Questions and answers are JSON objects. Each region gives the rooms of a group to its own accounts.
 */
#include <meerkat/async.h>
#include <meerkat/carry.h>
#include <meerkat/domains.h>
#include <meerkat/placement.h>
#include <pthread.h>

#include "../lib/json-members/json_members.h"
#include "groups.h"

enum { COMPARE_MS = 5000, FILL_PAGE = 500 };

/* Held while a copy is read from the home and stored, so that an older one never replaces a newer one. */
static pthread_mutex_t copying = PTHREAD_MUTEX_INITIALIZER;
static int64_t newest_copy;            /* under `copying`: the home's mk_uid when it read the group */

static struct mk_json *request_new(const char *op, const char *group)
{
	struct mk_json *o = mk_json_object();

	mk_json_put(o, "op", mk_json_new_text(mk_strz(op)));
	mk_json_put(o, "group", mk_json_new_text(mk_strz(group)));
	mk_json_put(o, "region", mk_json_new_int(mk_region_here()));
	mk_json_put(o, "now", mk_json_new_int(mk_uid()));
	return o;
}

/* Frees the request. The caller frees *answer_out. Errors of the link become -MK_EAGAIN. */
static int query(struct mk_inst *i, struct mk_store *st, unsigned region, struct mk_str domain,
	struct mk_json *request, struct mk_json **answer_out)
{
	struct mk_str text;
	int r = mk_region_query(i, st, region, domain, json_finish(mk_store_arena(st), &request), &text);

	if (r < 0)
		return r == -MK_EVERSION ? r : -MK_EAGAIN;
	return mk_json_read(text, NULL, answer_out) < 0 ? -MK_EAGAIN : 0;
}

/* An empty group if the index has none. */
static struct group current(struct mk_store *st, struct group_id id)
{
	struct group g = { .id = id };

	index_get(mk_store_arena(st), id, true, &g);
	return g;
}

static bool is_original(const struct group *g) { return g->created != 0 && !(g->flags & GROUP_COPY); }

/* ---- what follows a change ------------------------------------------------------------------- */

/* Adds this region's accounts to a new group of everybody. Those that it misses join at their next login. */
static void fill(struct mk_inst *i, struct mk_store *st, struct group_id id)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_str after = MK_STR_NONE, *names;
	struct group g = current(st, id);
	int n, r = 0;

	while ((g.flags & GROUP_EVERYBODY) && r == 0 &&
	       (n = mk_account_list(st, id.domain, after, FILL_PAGE, &names)) > 0) {
		struct addresses page = { mk_arena_alloc(a, (size_t)n * sizeof *page.v), 0 };

		for (int k = 0; k < n; k++) {
			page.v[page.n] = mk_arena_printf(a, "%.*s@%.*s", (int)names[k].n, names[k].p,
				(int)id.domain.n, id.domain.p);
			page.n += !index_has_member(id, mk_strz(page.v[page.n]));
		}
		r = group_add_members(i, st, id, page);
		after = names[n - 1];
	}
	if (r < 0)
		mk_log(i, MK_WARN, "accounts of this region could not join the group of everybody",
			"group=%s reason=%s", id.name, mk_strerror(-r));
}

static bool are_equal(struct addresses a, struct addresses b)
{
	for (uint32_t k = 0; a.n == b.n && k < a.n; k++)
		if (!mk_streq(a.v[k], b.v[k]))
			return false;
	return a.n == b.n;
}

/* The addresses of two sorted lists: all, or those that only one of them has. */
static struct addresses merged(struct mk_arena *arena, struct addresses a, struct addresses b, bool wants_all)
{
	struct addresses out = { mk_arena_alloc(arena, ((size_t)a.n + b.n + 1) * sizeof *out.v), 0 };

	for (uint32_t x = 0, y = 0; x < a.n || y < b.n; ) {
		int order = x == a.n ? 1 : y == b.n ? -1 : strcmp(a.v[x], b.v[y]);

		if (order != 0 || wants_all)
			out.v[out.n++] = order <= 0 ? a.v[x] : b.v[y];
		x += order <= 0;
		y += order >= 0;
	}
	return out;
}

/* After a change that came from another region. It logs failures; the next login makes up for them. */
static void update_rooms(struct mk_inst *i, struct mk_store *st, const struct group *before,
	const char *destroyed)
{
	const struct group now = current(st, before->id);
	struct mk_jid *room = NULL;

	if (before->rooms.n == 0 && now.rooms.n == 0)
		return;
	if (*destroyed == '\0')
		rooms_update_all(i, st, merged(mk_store_arena(st), before->members, now.members,
			!are_equal(before->rooms, now.rooms)));
	else if (mk_jid_parsez(destroyed, &room) == 0)
		rooms_take_back(i, st, before->members, room);
	mk_jid_unref(&room);
}

/* ---- the home -------------------------------------------------------------------------------- */

/* The group as storage has it, in o. */
static int put_copy(struct mk_store *st, struct group_id id, struct mk_json *o)
{
	struct mk_json *rows = NULL;
	int r;

	mk_json_put(o, "read", mk_json_new_int(mk_uid()));
	r = copy_read(st, id, &rows);
	if (r == 0)
		mk_json_put(o, "rows", rows != NULL ? rows : mk_json_new_null());
	return r;
}

/* A region that misses this finds the change when it compares digests. */
static void announce(struct mk_inst *i, struct mk_store *st, const struct change *c, unsigned except)
{
	const uint64_t others = mk_region_others() & ~(UINT64_C(1) << except);
	struct mk_json *o;
	struct mk_str text, answer;
	int r;

	if (others == 0)
		return;
	o = request_new("changed", c->id.name);
	mk_json_put(o, "is_new", mk_json_new_bool(c->kind == CHANGE_CREATE));
	if (c->kind == CHANGE_ROOM_DESTROYED && c->addresses.n != 0)
		mk_json_put(o, "destroyed", mk_json_new_text(mk_strz(c->addresses.v[0])));
	r = put_copy(st, c->id, o);
	text = json_finish(mk_store_arena(st), &o);
	for (unsigned region = 1; r == 0 && region <= MK_REGION_MAX; region++)
		if (others >> region & 1)
			mk_region_query(i, st, region, c->id.domain, text, &answer);
}

static bool is_address_of(struct mk_str domain, const char *text, bool is_member)
{
	struct mk_jid *j = NULL;
	bool is = mk_jid_parsez(text, &j) == 0 && mk_jid_is_bare(j) && mk_jid_local(j).n != 0 &&
		mk_streq(mk_jid_full(j), text) && (!is_member || mk_str_eq(mk_jid_domain(j), domain));

	mk_jid_unref(&j);
	return is;
}

static int serve_change(struct mk_inst *i, struct mk_store *st, struct group_id id,
	const struct mk_json *request, struct mk_json *answer)
{
	const struct mk_json *list = mk_json_get(request, "addresses");
	const int64_t kind = json_int_at(request, "kind"), region = json_int_at(request, "region");
	struct change c = { .kind = (enum change_kind)kind, .id = id, .title = json_text_at(request, "title"),
		.flags = (uint32_t)json_int_at(request, "flags") & ~(uint32_t)GROUP_COPY,
		.rows = mk_json_get(request, "rows") };
	struct group before;
	int r;

	if (kind < CHANGE_CREATE || kind > CHANGE_MERGE || region < 1 || region > MK_REGION_MAX)
		return -MK_EINVAL;
	c.addresses.v = mk_arena_alloc(mk_store_arena(st), (mk_json_count(list) + 1) * sizeof *c.addresses.v);
	for (; c.addresses.n < mk_json_count(list); c.addresses.n++) {
		c.addresses.v[c.addresses.n] = mk_json_text(mk_json_at(list, c.addresses.n), "");
		if (!is_address_of(id.domain, c.addresses.v[c.addresses.n], kind == CHANGE_ADD_MEMBERS))
			return -MK_EINVAL;
	}
	if (group_refresh(st, id) < 0)
		return -MK_EAGAIN;
	before = current(st, id);
	r = table_change(i, st, &c);
	announce(i, st, &c, (unsigned)region);
	if (r == 0 && c.kind == CHANGE_CREATE)
		fill(i, st, id);
	update_rooms(i, st, &before,
		c.kind == CHANGE_ROOM_DESTROYED && c.addresses.n != 0 ? c.addresses.v[0] : "");
	mk_json_put(answer, "error", mk_json_new_int(-r));
	return put_copy(st, id, answer);
}

static bool is_served_by(const struct mk_inst *i, struct mk_str domain)
{
	struct mk_jid *j = NULL;
	bool is = mk_jid_parse(domain, &j) == 0 && mk_streq(mk_domain_type(j), mk_inst_type(i));

	mk_jid_unref(&j);
	return is;
}

static const char *key_of(struct mk_store *st, struct group_id id)
{
	return mk_arena_printf(mk_store_arena(st), "%.*s/%s", (int)id.domain.n, id.domain.p, id.name);
}

/* For each group of i's domains that is at home here, "DOMAIN/GROUP" and its digest. */
static int serve_digests(struct mk_inst *i, struct mk_store *st, struct mk_json *answer)
{
	const struct groups all = index_list(mk_store_arena(st), MK_STR_NONE);

	for (const struct group *g = all.v; g != NULL && g < all.v + all.n; g++)
		if (mk_region_of_domain(g->id.domain) == 0 && is_served_by(i, g->id.domain))
			mk_json_put(answer, key_of(st, g->id), mk_json_new_int(index_digest(g->id)));
	return 0;
}

/* ---- the other regions ----------------------------------------------------------------------- */

/* Stores the group in a message of the home. Without a message, or after a newer one, it asks the home. An
 * original stays, unless the home has just merged it. */
static int take_copy(struct mk_inst *i, struct mk_store *st, struct group_id id,
	const struct mk_json *message, bool is_merged)
{
	struct mk_json *fresh = NULL;
	struct group own;
	int r = 0;

	pthread_mutex_lock(&copying);
	if (message == NULL || json_int_at(message, "read") < newest_copy) {
		r = query(i, st, mk_region_of_domain(id.domain), id.domain, request_new("read", id.name),
			&fresh);
		message = fresh;
	}
	if (r == 0 && (r = group_refresh(st, id)) == 0) {
		own = current(st, id);
		newest_copy = json_int_at(message, "read");
		mk_uid_seen(newest_copy);
		if (is_merged || !is_original(&own))
			r = copy_store(i, st, id, mk_json_get(message, "rows"));
	}
	pthread_mutex_unlock(&copying);
	mk_json_free(&fresh);
	return r;
}

static int ask_home(struct mk_inst *i, struct mk_store *st, unsigned home, const struct change *c)
{
	struct mk_json *o = request_new("change", c->id.name), *list = mk_json_array(), *answer = NULL;
	int r, result;

	for (uint32_t k = 0; k < c->addresses.n; k++)
		mk_json_put(list, NULL, mk_json_new_text(mk_strz(c->addresses.v[k])));
	mk_json_put(o, "addresses", list);
	mk_json_put(o, "kind", mk_json_new_int(c->kind));
	mk_json_put(o, "title", mk_json_new_text(mk_strz(c->title != NULL ? c->title : "")));
	mk_json_put(o, "flags", mk_json_new_int(c->flags));
	if (c->rows != NULL)
		mk_json_put(o, "rows", mk_json_share(c->rows));
	r = query(i, st, home, c->id.domain, o, &answer);
	if (r < 0)
		return r;
	result = -(int)(json_int_at(answer, "error") & UINT8_MAX);
	r = take_copy(i, st, c->id, answer, c->kind == CHANGE_MERGE && result == 0);
	mk_json_free(&answer);
	return result < 0 ? result : r < 0 ? -MK_EAGAIN : 0;
}

static int hand_over(struct mk_inst *i, struct mk_store *st, unsigned home, struct group_id id)
{
	struct mk_json *rows = NULL;
	int r = copy_read(st, id, &rows);

	if (r == 0 && rows != NULL)
		r = ask_home(i, st, home, &(struct change){ .kind = CHANGE_MERGE, .id = id, .rows = rows });
	if (r == 0 && rows != NULL)
		mk_log(i, MK_NOTICE, "a group of this region now belongs to the home of its domain",
			"group=%s", key_of(st, id));
	mk_json_free(&rows);
	return r;
}

int regions_change(struct mk_inst *i, struct mk_store *st, const struct change *c)
{
	const unsigned home = mk_region_of_domain(c->id.domain);
	struct group own = { .id = c->id };
	int r;

	if (home == 0) {
		r = table_change(i, st, c);
		if (r == 0 || r == -MK_EAGAIN || r == -MK_EIO || c->addresses.n > 1)
			announce(i, st, c, 0);
		return r;
	}
	if (!group_name_is_valid(c->id.name))
		return -MK_EINVAL;
	index_get(mk_store_arena(st), c->id, false, &own);
	r = is_original(&own) ? hand_over(i, st, home, c->id) : 0;
	if (r == 0)
		r = ask_home(i, st, home, c);
	/* A home without this plugin has no groups. */
	if (r == -MK_EVERSION)
		return own.flags & GROUP_COPY ? -MK_EAGAIN : table_change(i, st, c);
	/* A room ends also during a cut. The home hears of it when this region next reads the group. */
	return (r == -MK_EAGAIN || r == -MK_EIO) && c->kind == CHANGE_ROOM_DESTROYED
		? table_change(i, st, c) : r;
}

/* The home still has the rooms that were destroyed here while it was away. */
static void report_destroyed(struct mk_inst *i, struct mk_store *st, unsigned home, struct group_id id)
{
	struct mk_json *answer = NULL;
	struct change c = { .kind = CHANGE_REMOVE_ROOMS, .id = id };

	if (query(i, st, home, id.domain, request_new("read", id.name), &answer) == 0)
		c.addresses = copy_destroyed_rooms(st, mk_json_get(answer, "rows"));
	if (c.addresses.n != 0)
		ask_home(i, st, home, &c);
	mk_json_free(&answer);
}

static void catch_up(struct mk_inst *i, struct mk_store *st, struct group_id id,
	const struct mk_json *message)
{
	const struct group before = current(st, id);

	if (take_copy(i, st, id, message, false) < 0)
		return;
	if (message != NULL ? mk_json_bool(mk_json_get(message, "is_new"), false) : before.created == 0)
		fill(i, st, id);
	update_rooms(i, st, &before, message != NULL ? json_text_at(message, "destroyed") : "");
}

struct comparison { struct mk_inst *inst; struct mk_store *st; unsigned home; };

static bool compare_group(void *comparison, const char *key, const struct mk_json *digest)
{
	const struct comparison *x = comparison;
	const char *slash = strchr(key, '/');
	struct group_id id;

	if (slash == NULL)
		return true;
	id = (struct group_id){ { key, (size_t)(slash - key) }, slash + 1 };
	if (index_digest(id) == mk_json_int(digest, 0) || !group_name_is_valid(id.name) ||
	    mk_region_of_domain(id.domain) != x->home || !is_served_by(x->inst, id.domain))
		return true;
	catch_up(x->inst, x->st, id, NULL);
	if (index_digest(id) != mk_json_int(digest, 0))
		report_destroyed(x->inst, x->st, x->home, id);
	return mk_inst_deadline(x->inst) == 0;
}

static void compare_with(struct mk_inst *i, struct mk_store *st, unsigned home, struct mk_str any_domain)
{
	struct mk_json *digests = NULL;
	struct groups all;

	if (query(i, st, home, any_domain, request_new("digests", ""), &digests) < 0)
		return;
	all = index_list(mk_store_arena(st), MK_STR_NONE);
	for (const struct group *g = all.v; g != NULL && g < all.v + all.n && mk_inst_deadline(i) == 0; g++) {
		if (mk_region_of_domain(g->id.domain) != home || !is_served_by(i, g->id.domain))
			continue;
		if (is_original(g))
			hand_over(i, st, home, g->id);
		else if (mk_json_get(digests, key_of(st, g->id)) == NULL)
			catch_up(i, st, g->id, NULL);
	}
	mk_json_each(digests, compare_group, &(struct comparison){ i, st, home });
	mk_json_free(&digests);
}

/* For each region, one of the instance's domains that is at home there. */
struct homes { struct mk_inst *inst; struct mk_arena *arena; const char *domain[MK_REGION_MAX + 1]; };

static bool note_home(const struct mk_jid *domain, void *homes)
{
	struct homes *h = homes;
	const unsigned home = mk_region_of_domain(mk_jid_domain(domain));

	if (h->domain[home] == NULL && mk_streq(mk_domain_type(domain), mk_inst_type(h->inst)))
		h->domain[home] = mk_arena_strdup(h->arena, mk_jid_full(domain));
	return true;
}

static void compare(struct mk_inst *i, struct mk_store *st)
{
	struct homes h = { .inst = i, .arena = mk_store_arena(st) };

	if (mk_region_others() != 0)
		mk_domains_each(note_home, &h);
	for (unsigned home = 1; home <= MK_REGION_MAX; home++)
		if (h.domain[home] != NULL)
			compare_with(i, st, home, mk_strz(h.domain[home]));
}

/* ---- questions ------------------------------------------------------------------------------- */

static int serve(struct mk_inst *i, struct mk_store *st, struct mk_str domain, const struct mk_json *request,
	struct mk_json *answer)
{
	const struct group_id id = { domain, json_text_at(request, "group") };
	const char *op = json_text_at(request, "op");
	const unsigned home = mk_region_of_domain(domain);

	if (mk_streq(op, "digests"))
		return serve_digests(i, st, answer);
	if (!group_name_is_valid(id.name))
		return -MK_EINVAL;
	mk_uid_seen(json_int_at(request, "now"));
	if (mk_streq(op, "changed") && home != 0 && home == json_int_at(request, "region")) {
		catch_up(i, st, id, request);
		return 0;
	}
	if (home != 0)                 /* the domain has just been placed       */
		return -MK_EAGAIN;
	return mk_streq(op, "read") ? put_copy(st, id, answer)
		: mk_streq(op, "change") ? serve_change(i, st, id, request, answer) : -MK_EINVAL;
}

static int on_question(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str question,
	struct mk_str *answer_out)
{
	struct mk_json *request = NULL, *answer = mk_json_object();
	int r = mk_json_read(question, NULL, &request);

	if (r == 0)
		r = serve(i, st, domain, request, answer);
	*answer_out = mk_json_write(mk_store_arena(st), answer);
	mk_json_free(&request);
	mk_json_free(&answer);
	return r;
}

int regions_start(struct mk_inst *i)
{
	static const struct mk_region_answers answers = { sizeof answers, on_question };
	int r = mk_service_offer(i, MK_REGION_ANSWERS, 1, &answers);

	return r < 0 ? r : mk_cluster_every(i, COMPARE_MS, compare);
}
