/*
 * muc/ctl.c - commands for operators: meerkatctl muc ...
 *
 * A command runs in a job of its own; rooms belong to their home workers. So it asks the
 * room like a client would, at its home: by a request, sent from the room's own address, which nobody
 * but the server can send from and which is an owner everywhere (room_affil). So one way
 * checks, writes and tells of changes, and a room that is asleep is read first. The job
 * waits for the answer; what they share is freed by who lets go of it last.
 */
#include "requests.h"
#include "ctl_address.h"
#include "ctl_fields.h"
#include "export.h"
#include "members.h"
#include "placement.h"

#include <meerkat/region.h>
#include <meerkat/carry.h>
#include <meerkat/rights.h>
#include <meerkat/svc/groups.h>

#include <pthread.h>
#include <stdio.h>
#include <time.h>

enum { ASK_MS = 20 * 1000, LIST = 100, LIST_MOST = 10000 };

/* ---- asking a room ------------------------------------------------------------------- */

struct call {
	pthread_mutex_t lock;
	pthread_cond_t ended;
	unsigned users;                /* the command, and the room's worker    */
	bool is_over;
	struct mk_stanza *answer;      /* or NULL: none came                    */
	bool is_set;
	struct mk_jid *from;           /* ref; NULL: the room itself            */
	char *payload;                 /* XML                                   */
};

static void call_leave(struct call *c)
{
	unsigned left;

	pthread_mutex_lock(&c->lock);
	left = --c->users;
	pthread_mutex_unlock(&c->lock);
	if (left != 0)
		return;
	if (c->answer != NULL)
		mk_stanza_unref(&c->answer);
	pthread_cond_destroy(&c->ended);
	pthread_mutex_destroy(&c->lock);
	mk_jid_unref(&c->from);
	mk_free(c->payload);
	mk_free(c);
}

static void call_end(struct call *c, struct mk_stanza *answer)
{
	pthread_mutex_lock(&c->lock);
	c->answer = answer;
	c->is_over = true;
	pthread_cond_signal(&c->ended);
	pthread_mutex_unlock(&c->lock);
	call_leave(c);
}

static void call_drop(void *data)
{
	call_end(data, NULL);
}

/* At the room's home. */
static void on_answer(struct mk_inst *i, const struct mk_stanza *answer, void *data)
{
	struct mk_cluster_question *q = data;

	(void)i;
	if (answer != NULL)
		mk_cluster_answer(&q, 0, mk_elem_write(mk_turn_arena(), mk_stanza_elem(answer)));
	else
		mk_cluster_answer(&q, -MK_ETIMEOUT, MK_STR_NONE);
}

void operator_ask(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *e,
	struct mk_cluster_question *q)
{
	struct mk_elem *request;
	struct mk_stanza *s;

	(void)e;
	if (q == NULL)
		return;
	if (mk_elem_read(mk_turn_arena(), m->bytes, &request) < 0 ||
	    mk_stanza_from_elem(request, &s) < 0)
		mk_cluster_answer(&q, -MK_EINVAL, MK_STR_NONE);
	else
		mk_iq_ask(i, &s, ASK_MS, on_answer, q);
}

/* On the worker that asked. */
static void answered(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct mk_stanza *answer = NULL;
	struct mk_elem *e;

	(void)i;
	if (replies == NULL || n == 0 || replies[0].err != 0 ||
	    mk_elem_read(mk_turn_arena(), replies[0].bytes, &e) < 0 ||
	    mk_stanza_from_elem(e, &answer) < 0)
		answer = NULL;
	call_end(data, answer);
}

static void begin(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *room, void *data)
{
	struct call *c = data;
	struct mk_stanza *s = mk_stanza_new(MK_IQ, c->is_set ? "set" : "get",
		c->from != NULL ? c->from : room, room);
	struct mk_elem *payload;

	(void)e;
	if (mk_elem_read(mk_stanza_arena(s), mk_strz(c->payload), &payload) < 0) {
		mk_stanza_unref(&s);
		call_drop(c);
		return;
	}
	mk_elem_adopt(mk_stanza_root(s), payload);
	/* The service is on every node, and asks the others itself. */
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = OPERATOR,
		.node = mk_jid_local(room).n != 0 ? MK_CLUSTER_HOME : MK_CLUSTER_HERE, .about = room,
		.bytes = mk_stanza_write(mk_turn_arena(), s) };
	(m.node == MK_CLUSTER_HOME ? mk_region_ask : mk_cluster_ask)(i, &m, ASK_MS * 3 / 2, answered, c);
	mk_stanza_unref(&s);
}

static int failure(struct mk_cmd *cmd, const struct mk_jid *room, const struct mk_elem *answer)
{
	static const struct { const char *condition; int err; } errors[] = {
		{ "item-not-found", -MK_ENOENT }, { "conflict", -MK_ECONFLICT },
		{ "resource-constraint", -MK_ELIMIT }, { "jid-malformed", -MK_EJID },
		{ "internal-server-error", -MK_EAGAIN }, { "forbidden", -MK_EPERM },
		{ "not-allowed", -MK_EPERM }, { "gone", -MK_ECONFLICT },
	};
	const struct mk_elem *e = mk_elem_child(answer, "error", NULL);
	struct mk_str text = mk_elem_child_text(e, "text", NS_STANZAS);
	const char *condition = mk_elem_first(e) != NULL ? mk_elem_name(mk_elem_first(e)) : "error";
	int err = -MK_EINVAL;

	for (size_t k = 0; k < sizeof errors / sizeof *errors; k++)
		if (mk_streq(condition, errors[k].condition))
			err = errors[k].err;
	if (err == -MK_ENOENT && text.n == 0)
		return mk_cmd_fail(cmd, err, "%s: no such room, or no occupant of that name",
			mk_jid_full(room));
	/* Clients get these without a text. */
	if (text.n == 0)
		text = mk_strz(mk_streq(condition, "conflict") && mk_cmd_arg(cmd, "affiliation") != NULL
			? "A room needs an owner. Make somebody else an owner first."
			: "The room does not allow that. Check its settings and affiliations.");
	return mk_cmd_fail(cmd, err, "%s: %.*s (%s)", mk_jid_full(room), (int)text.n, text.p, condition);
}

static const struct mk_elem *call_room(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	bool is_set, const struct mk_elem *payload)
{
	const struct mk_elem *answer = NULL;
	struct mk_str text = mk_elem_write(mk_store_arena(st), payload);
	struct call *c;
	pthread_condattr_t monotonic;
	struct timespec until;
	int err = 0;

	c = mk_alloc(sizeof *c);
	pthread_mutex_init(&c->lock, NULL);
	pthread_condattr_init(&monotonic);
	pthread_condattr_setclock(&monotonic, CLOCK_MONOTONIC);
	pthread_cond_init(&c->ended, &monotonic);
	pthread_condattr_destroy(&monotonic);
	c->users = 2;
	c->is_set = is_set;
	if (mk_elem_is(payload, PLACE, NS_OPERATOR))
		mk_jid_parse(mk_jid_domain(room), &c->from);
	c->payload = mk_strndup(text.p, text.n);
	mk_entity_post(i, room, begin, c, call_drop);
	clock_gettime(CLOCK_MONOTONIC, &until);
	until.tv_sec += 2 * ASK_MS / 1000;
	pthread_mutex_lock(&c->lock);
	while (!c->is_over && err == 0)
		err = pthread_cond_timedwait(&c->ended, &c->lock, &until);
	pthread_mutex_unlock(&c->lock);
	if (c->is_over && c->answer != NULL)
		answer = mk_elem_copy(mk_store_arena(st), mk_stanza_elem(c->answer));
	call_leave(c);
	return answer;
}

const struct mk_elem *operator_question(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
	bool is_set, const struct mk_elem *payload)
{
	const bool creates = mk_elem_is(payload, "create", NS_OPERATOR) ||
		mk_elem_is(payload, "open", NS_OPERATOR);

	if (creates && mk_region_others() != 0) {
		struct mk_elem *place = mk_elem_new(mk_store_arena(st), PLACE, NS_OPERATOR);
		const struct mk_elem *answer;

		mk_elem_set(place, "owner", mk_elem_attr(payload, "owner"));
		mk_elem_set(place, "for", mk_elem_attr(payload, "for"));
		answer = call_room(i, st, room, true, place);
		if (answer == NULL || mk_elem_child(answer, "error", NULL) != NULL)
			return answer;
	}
	return call_room(i, st, room, is_set, payload);
}

int operator_ask_room(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st, const struct mk_jid *room,
	bool is_set, const struct mk_elem *payload, const struct mk_elem **out)
{
	const struct mk_elem *answer = operator_question(i, st, room, is_set, payload);

	if (answer == NULL)
		return mk_cmd_fail(cmd, -MK_EAGAIN, "%s does not answer", mk_jid_full(room));
	if (mk_streq(mk_elem_attr(answer, "type"), "error"))
		return failure(cmd, room, answer);
	*out = mk_elem_first(answer);
	return 0;
}

static int ask(struct mk_inst *i, struct mk_cmd *cmd, struct mk_store *st, bool is_set,
	const struct mk_elem *payload, const struct mk_elem **out)
{
	const struct mk_jid *room = mk_cmd_arg_jid(cmd, "room");

	if (mk_jid_local(room).n == 0 || !mk_jid_is_bare(room) || mk_claim_domain(room).n == 0)
		return mk_cmd_fail(cmd, -MK_EJID, "%s is not the address of a room here",
			mk_jid_full(room));
	return operator_ask_room(i, cmd, st, room, is_set, payload, out);
}

/* ---- what only operators ask for ------------------------------------------------------- */

static void room_describe(const struct room *r, struct mk_elem *e)
{
	for (const struct field *f = room_fields; f->var != NULL; f++)
		if (f->command != NULL && field_is_text(f))
			mk_elem_set(e, f->command, field_text(&r->conf, f));
		else if (f->command != NULL)
			mk_elem_set_int(e, f->command, field_number(&r->conf, f));
	mk_elem_set(e, "subject", r->subject);
	mk_elem_set_int(e, "occupants", r->by_nick.count);
	mk_elem_set_int(e, "clients", r->seats_n);
	mk_elem_set_int(e, "affiliations", r->affils.count);
	mk_elem_set_int(e, "history", r->history_n);
	mk_elem_set_int(e, "archived", room_is_archived(r));   /* it takes more than the setting */
	mk_elem_set_int(e, "locked", r->is_locked);
}

static void list_occupant(const struct occupant *o, struct mk_elem *list)
{
	for (const struct seat *s = o->seats; s != NULL; s = s->next) {
		struct mk_elem *item = mk_elem_add(list, "item", NULL);
		mk_elem_set(item, "nick", o->nick);
		mk_elem_set(item, "jid", mk_jid_full(s->jid));
		mk_elem_set(item, "role", role_name((enum role)o->role));
		mk_elem_set(item, "affiliation", affil_name((enum affil)o->affil));
	}
}

static void list_affil(const struct affil_entry *a, struct mk_elem *list)
{
	struct mk_elem *item = mk_elem_add(list, "item", NULL);

	mk_elem_set(item, "jid", mk_jid_full(a->jid));
	mk_elem_set(item, "affiliation", affil_name((enum affil)a->affil));
	mk_elem_set(item, "nick", a->nick);
	mk_elem_set(item, "reason", a->reason);
}

static void made(struct room *r, struct mk_iq_req *q, struct room_change *c, int err)
{
	(void)c;
	if (err == 0)
		mk_iq_result(q, NULL);
	else if (r != NULL)
		room_close(r);         /* the core answers                          */
}

/* Of nobody's making but the operator's: it lasts, as nobody is in it. */
enum mk_verdict operator_make(struct mk_inst *i, struct mk_iq_req *q, const char *owner)
{
	const char *nick = mk_elem_attr(mk_iq_payload(q), "nick");
	struct mk_jid *full = NULL, *bare;
	struct room_change *c;
	struct room *r;

	if (owner == NULL || mk_jid_parsez(owner, &full) < 0)
		return MK_FAIL;
	if (nick != NULL && !nick_is_ok(mk_inst_conf(i), mk_strz(nick))) {
		mk_jid_unref(&full);
		return room_refuse_iq(q, MK_ERR_NOT_ACCEPTABLE, "this nickname is not allowed");
	}
	bare = mk_jid_to_bare(full);
	r = room_open(i, mk_entity_find(mk_iq_to(q)));
	r->is_unused = true;
	affils_init(r, bare);
	mk_metric_add(i, CREATED, 1);
	c = room_change_new(r);
	/* Apps would try to encrypt for a room that is listed as its own owner. */
	if (!mk_jid_eq(bare, r->jid))
		room_change_affil(c, r, bare, AFFIL_OWNER, nick, NULL);
	room_change_conf(c, r)->is_persistent = true;
	c->unlocks = c->is_announced = true;
	c->is_created_by_user = mk_elem_attr(mk_iq_payload(q), "for") != NULL;
	mk_jid_unref(&bare);
	mk_jid_unref(&full);
	return room_change_iq(r, q, c, made);
}

enum mk_verdict operator_iq(struct mk_inst *i, struct room *r, struct mk_iq_req *q)
{
	const struct mk_elem *ask = mk_iq_payload(q);
	struct mk_elem *e = mk_elem_new(mk_iq_arena(q), mk_elem_name(ask), NS_OPERATOR);

	if (!mk_jid_eq(mk_iq_from(q), mk_iq_to(q)))
		return MK_NEXT;
	if (mk_elem_attr(ask, "for") != NULL)
		return visitor_iq(i, r, q, mk_elem_attr(ask, "for"));
	if (mk_streq(mk_elem_name(ask), "create") && r == NULL)
		return operator_make(i, q, mk_elem_attr(ask, "owner"));
	if (mk_streq(mk_elem_name(ask), "moved") && r == NULL)
		return moved_iq(i, q);
	if (mk_streq(mk_elem_name(ask), HEADCOUNT)) {
		mk_elem_set_int(e, "occupants", r != NULL ? r->by_nick.count : 0);
		mk_iq_result(q, e);
		return MK_DONE;
	}
	if (r == NULL)
		return room_refuse_iq(q, MK_ERR_ITEM_NOT_FOUND, NULL);
	if (mk_streq(mk_elem_name(ask), "unload"))
		return unload_iq(r, q);
	if (mk_streq(mk_elem_name(ask), "discard"))
		return discard_iq(r, q);
	if (mk_streq(mk_elem_name(ask), "moved-subject"))
		return moved_subject_iq(r, q);
	if (mk_streq(mk_elem_name(ask), "password"))
		mk_elem_set(e, "value", r->conf.password);
	else if (mk_streq(mk_elem_name(ask), "info"))
		room_describe(r, e);
	else if (mk_streq(mk_elem_name(ask), "occupants"))
		EACH_OCCUPANT(o, r, NULL)
			list_occupant(o, e);
	else if (mk_streq(mk_elem_name(ask), "affiliations"))
		EACH_AFFIL(a, r)
			list_affil(a, e);
	else if (mk_streq(mk_elem_name(ask), "standing"))
		members_answer(r, ask, e);
	else
		return room_refuse_iq(q, MK_ERR_CONFLICT, "The room exists already. Choose another address.");
	mk_iq_result(q, e);
	return MK_DONE;
}

enum mk_verdict operator_list(struct mk_inst *i, struct mk_iq_req *q)
{
	if (!mk_jid_eq(mk_iq_from(q), mk_iq_to(q)))
		return MK_NEXT;
	return service_items(i, q, mk_elem_new(mk_iq_arena(q), "rooms", NS_OPERATOR));
}

static struct mk_elem *question(struct mk_store *st, const char *name)
{
	return mk_elem_new(mk_store_arena(st), name, NS_OPERATOR);
}

/* ---- the commands ------------------------------------------------------------------------ */

#define COMMAND(...) COMMAND_AT(MK_CMD_HOME, __VA_ARGS__)
#define COMMAND_AT(where, id, words, route, text, arg_list, ...)               \
	static int run_##id(struct mk_inst *, struct mk_cmd *, struct mk_store *); \
	static const struct mk_command command_##id = { .size = sizeof(struct mk_command), \
		.name = words, .rest = (route), .doc = text, .args = arg_list, .run = run_##id, \
		.who = MK_CMD_FOR_DOMAIN, .place = (where), __VA_ARGS__ };                 \
	static int run_##id(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)

#define ROOM_ARG { "room", MK_ARG_JID, false, "the room's address" }

/* Asks for `most` rooms behind *last, which comes to be the last one that got a row. Only `shown` get one;
 * a further one tells that the list goes on. Returns how many, or a failure that is told.
 * missing: nodes that did not answer, unless all did. */
static int list_page(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st,
	const struct mk_jid *service, int64_t most, int64_t shown, const char **last, const char **missing)
{
	struct mk_elem *wanted = question(st, "rooms"), *page = mk_elem_add(wanted, "set", MK_NS_RSM);
	const struct mk_elem *answer;
	int err, n = 0;

	mk_elem_add_text(page, "max", NULL,
		mk_strz(mk_arena_printf(mk_store_arena(st), "%lld", (long long)most)));
	if (*last != NULL)
		mk_elem_add_text(page, "after", NULL, mk_strz(*last));
	err = operator_ask_room(i, c, st, service, false, wanted, &answer);
	if (err < 0)
		return err;
	if (mk_elem_attr(answer, "missing") != NULL)
		*missing = mk_elem_attr(answer, "missing");
	for (const struct mk_elem *e = mk_elem_first(answer); e != NULL; e = mk_elem_next(e)) {
		if (!mk_elem_is(e, "item", NULL))
			continue;
		if (n == shown) {
			mk_cmd_more(c, *last);
			return n + 1;
		}
		*last = mk_elem_attr(e, "jid");
		mk_cmd_row(c);
		mk_cmd_str(c, "room", *last);
		mk_cmd_str(c, "name", mk_elem_attr(e, "name"));
		mk_cmd_bool(c, "persistent", mk_streq(mk_elem_attr(e, "persistent"), "1"));
		mk_cmd_bool(c, "public", mk_streq(mk_elem_attr(e, "public"), "1"));
		n++;
	}
	return n;
}

static const struct mk_arg list_args[] = {
	{ "domain", MK_ARG_DOMAIN, false, "the domain whose rooms these are" },
	{ "after", MK_ARG_JID, true, "begin after this room" },
	{ "limit", MK_ARG_INT, true, "the largest number of rooms (100)" }, { 0 } };
COMMAND_AT(MK_CMD_THIS_REGION, list, "muc list", "GET /domains/{domain}/rooms",
	"Lists the rooms of a domain, hidden ones too.", list_args,
	.result = "[room, name, persistent:bool, public:bool]")
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain"), *after = mk_cmd_arg_jid(c, "after");
	int64_t most = mk_cmd_arg_int(c, "limit", LIST);
	const char *last = after != NULL ? mk_jid_full(after) : NULL, *missing = NULL;
	struct mk_jid *service;
	int err, n = PAGE;

	if (mk_domain_type(domain) == NULL)
		return mk_cmd_fail(c, -MK_ENOENT, "this server does not serve %s", mk_jid_full(domain));
	if (most < 1 || most > LIST_MOST)
		return mk_cmd_fail(c, -MK_EINVAL, "the limit must be from 1 to %d", LIST_MOST);
	err = mk_claim_address(((const struct muc_conf *)mk_inst_conf(i))->host,
		mk_jid_domain(domain), &service);
	if (err < 0)
		return mk_cmd_fail(c, err, "%s has no rooms", mk_jid_full(domain));
	if (mk_cmd_pass_on(c, st, service)) {
		mk_jid_unref(&service);
		return 0;
	}
	for (; err == 0 && n == PAGE && most >= 0; most -= n) {
		n = list_page(i, c, st, service, most < PAGE ? most + 1 : PAGE, most, &last, &missing);
		err = n < 0 ? n : 0;
	}
	if (err == 0 && missing != NULL)
		mk_cmd_text(c, "no answer from %s: %srooms there are missing\n", missing,
			strstr(missing, OTHER_REGION) != NULL ? "" : "temporary ");
	mk_jid_unref(&service);
	return err;
}

static const struct mk_arg room_args[] = { ROOM_ARG, { 0 } };
#define INFO "room, name, description, subject, occupants:int, clients:int, affiliations:int, " \
	"history:int, persistent:bool, public:bool, members_only:bool, moderated:bool, " \
	"password:bool, shows_addresses:bool, archived:bool, locked:bool"
COMMAND(info, "muc info", "GET /rooms/{room}",
	"Shows a room: its settings, and the number of its occupants.", room_args,
	.result = INFO)
{
	const struct mk_elem *e;
	int err = ask(i, c, st, false, question(st, "info"), &e);

	if (err < 0)
		return err;
	mk_cmd_str(c, "room", mk_jid_full(mk_cmd_arg_jid(c, "room")));
	for (const char *at = INFO; (at = strchr(at, ' ')) != NULL;) {
		const size_t length = strcspn(++at, ":,");
		const char *key = mk_arena_strndup(mk_store_arena(st), at, length), *v = mk_elem_attr(e, key);
		int64_t n;

		if (at[length] != ':')
			mk_cmd_str(c, key, v);
		else if (at[length + 1] == 'b')
			mk_cmd_bool(c, key, mk_streq(v, "1"));
		else
			mk_cmd_int(c, key, mk_parse_int(mk_strz(v), 0, INT64_MAX, &n) == 0 ? n : 0);
	}
	return 0;
}

COMMAND(headcount, "muc headcount", "GET /rooms/{room}/occupants/count",
	"Counts the occupants of a room, without loading it. A room that does not exist has none.", room_args,
	.result = "room, count:int")
{
	const struct mk_elem *e;
	int64_t n = 0;
	int err = ask(i, c, st, false, question(st, HEADCOUNT), &e);

	if (err < 0)
		return err;
	mk_parse_int(mk_strz(mk_elem_attr(e, "occupants")), 0, INT64_MAX, &n);
	mk_cmd_str(c, "room", mk_jid_full(mk_cmd_arg_jid(c, "room")));
	mk_cmd_int(c, "count", n);
	return 0;
}

COMMAND(password, "muc password", "GET /rooms/{room}/password", "Shows the password of a room.", room_args,
	.result = "password")
{
	const struct mk_elem *e;
	int err = ask(i, c, st, false, question(st, "password"), &e);

	if (err == 0)
		mk_cmd_secret(c, "password", mk_elem_attr(e, "value"));
	return err;
}

int operator_rows(struct mk_cmd *c, const struct mk_elem *list, const char *const *keys)
{
	for (const struct mk_elem *e = mk_elem_first(list); e != NULL; e = mk_elem_next(e)) {
		mk_cmd_row(c);
		for (const char *const *k = keys; *k != NULL; k++)
			mk_cmd_str(c, *k, mk_elem_attr(e, *k));
	}
	return 0;
}

COMMAND(occupants, "muc occupants", "GET /rooms/{room}/occupants",
	"Lists the occupants of a room.", room_args, .result = "[nick, jid, role, affiliation]")
{
	static const char *const keys[] = { "nick", "jid", "role", "affiliation", NULL };
	const struct mk_elem *e;
	int err = ask(i, c, st, false, question(st, "occupants"), &e);

	return err < 0 ? err : operator_rows(c, e, keys);
}

/* One item of muc#admin. */
static int administrate(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st,
	const char *const *attrs)
{
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_MUC_ADMIN);
	struct mk_elem *item = mk_elem_add(query, "item", NULL);
	const char *reason = mk_cmd_arg(c, "reason");
	const struct mk_elem *e;

	for (; attrs[0] != NULL; attrs += 2)
		mk_elem_set(item, attrs[0], attrs[1]);
	if (reason != NULL)
		mk_elem_add_text(item, "reason", NULL, mk_strz(reason));
	return ask(i, c, st, true, query, &e);
}

static void warn_of_group(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct mk_groups_svc *groups = mk_service_get(i, "groups", 1, &giver);

	if (groups != NULL && groups->has_given(giver, st, mk_cmd_arg_jid(c, "room"), user) > 0)
		mk_cmd_warn(c, "a group makes %s a member again at the next login; remove the account from "
			"the group, or ban it", mk_jid_full(user));
}

static const struct mk_arg affil_args[] = { ROOM_ARG,
	{ "jid", MK_ARG_JID | MK_ARG_ANYBODY, true, "the user whose affiliation to change" },
	{ "affiliation", MK_ARG_TEXT, true, "owner, admin, member, none, or outcast" },
	{ "reason", MK_ARG_TEXT, true, "why" }, FORCE_ARG, { 0 } };
COMMAND(affiliation, "muc affiliation", "GET /rooms/{room}/affiliations; PUT /rooms/{room}/affiliations",
	"Lists the affiliations of a room, or changes one.", affil_args,
	.result = "[jid, affiliation, nick, reason]")
{
	static const char *const keys[] = { "jid", "affiliation", "nick", "reason", NULL };
	const struct mk_jid *jid = mk_cmd_arg_jid(c, "jid");
	const char *to = mk_cmd_arg(c, "affiliation");
	const struct mk_elem *e;
	enum affil a;
	int err;

	if (jid == NULL) {
		err = ask(i, c, st, false, question(st, "affiliations"), &e);
		return err < 0 ? err : operator_rows(c, e, keys);
	}
	if (!affil_parse(to, &a))
		return mk_cmd_fail(c, -MK_EINVAL, "an affiliation must be owner, admin, member, "
			"none or outcast");
	if (strchr(mk_jid_full(jid), '*') != NULL)
		mk_cmd_warn(c, "'*' is no wildcard here; to cover all users of a domain, name the domain");
	if ((err = ctl_address_check(c, st, jid, a)) < 0)
		return err;
	if (a == AFFIL_NONE && mk_jid_local(jid).n != 0)
		warn_of_group(i, c, st, jid);
	return administrate(i, c, st,
		(const char *const []){ "jid", mk_jid_full(jid), "affiliation", to, NULL });
}

static const struct mk_arg kick_args[] = { ROOM_ARG,
	{ "nick", MK_ARG_TEXT, false, "the occupant's nickname" },
	{ "reason", MK_ARG_TEXT, true, "why" }, { 0 } };
COMMAND(kick, "muc kick", "DELETE /rooms/{room}/occupants",
	"Removes an occupant from a room. The user may enter again.", kick_args)
{
	return administrate(i, c, st,
		(const char *const []){ "nick", mk_cmd_arg(c, "nick"), "role", "none", NULL });
}

static const struct mk_arg role_args[] = { ROOM_ARG,
	{ "nick", MK_ARG_TEXT, false, "the occupant's nickname" },
	{ "role", MK_ARG_TEXT, false, "visitor, participant or moderator" },
	{ "reason", MK_ARG_TEXT, true, "why" }, { 0 } };
COMMAND(role, "muc role", "PUT /rooms/{room}/occupants/{nick}/role",
	"Changes the role of an occupant, until the user leaves the room.", role_args)
{
	return administrate(i, c, st, (const char *const []){ "nick", mk_cmd_arg(c, "nick"), "role",
		mk_cmd_arg(c, "role"), NULL });
}

static int configure(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st, const char *words)
{
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_MUC_OWNER);
	struct mk_elem *x = mk_form_add(query, "submit", FORM_CONFIG);
	const struct config_limits limits = muc_limits(i);
	const struct mk_elem *e;
	int err;

	err = fields_read(c, mk_store_arena(st), &limits, words, x);
	return err < 0 ? err : ask(i, c, st, true, query, &e);
}

static const struct mk_arg config_args[] = { ROOM_ARG,
	{ "fields", MK_ARG_WORDS, true, "FIELD=VALUE to set, with the names that this command or "
	  "muc info shows: moderatedroom=1; or a JSON object" }, { 0 } };
COMMAND(config, "muc config", "GET /rooms/{room}/config; PATCH /rooms/{room}/config",
	"Shows the configuration of a room, or changes it.", config_args, .result = "[field, value, label]")
{
	const char *words = mk_cmd_arg(c, "fields");
	const struct mk_elem *e = NULL, *x;
	int err;

	if (words != NULL && *words != '\0')
		return configure(i, c, st, words);
	err = ask(i, c, st, false, mk_elem_new(mk_store_arena(st), "query", NS_MUC_OWNER), &e);
	if (err < 0)
		return err;
	x = e != NULL ? mk_elem_child(e, "x", MK_NS_FORM) : NULL;
	for (const struct mk_elem *f = x != NULL ? mk_elem_first(x) : NULL; f != NULL;
	     f = mk_elem_next(f)) {
		const char *var = mk_elem_attr(f, "var");
		const char *all = "";
		if (!mk_elem_is(f, "field", MK_NS_FORM) || var == NULL || mk_streq(var, "FORM_TYPE"))
			continue;
		for (const struct mk_elem *v = mk_elem_first(f); v != NULL; v = mk_elem_next(v))
			if (mk_elem_is(v, "value", MK_NS_FORM)) {
				struct mk_str s = mk_elem_text(v);
				all = mk_arena_printf(mk_store_arena(st), "%s%s%.*s", all,
					*all != '\0' ? " " : "", (int)s.n, s.n != 0 ? s.p : "");
			}
		mk_cmd_row(c);
		mk_cmd_str(c, "field", var);
		mk_cmd_str(c, "value", mk_streq(var, "muc#roomconfig_roomsecret") && *all != '\0'
			? "(set)" : all);
		mk_cmd_str(c, "label", mk_elem_attr(f, "label"));
	}
	return 0;
}

static const struct mk_arg service_args[] = { { "domain", MK_ARG_DOMAIN, false, "the domain" }, { 0 } };
COMMAND_AT(MK_CMD_HERE | MK_CMD_THIS_REGION, service, "muc service", "GET /domains/{domain}/room-service",
	"Shows the address of a domain's room service.", service_args, .result = "address")
{
	const struct mk_jid *domain = mk_cmd_arg_jid(c, "domain");
	const struct muc_conf *conf = mk_inst_conf(i);
	struct mk_jid *service;

	(void)st;
	if (mk_domain_type(domain) == NULL ||
	    mk_claim_address(conf->host, mk_jid_domain(domain), &service) < 0)
		return mk_cmd_fail(c, -MK_ENOENT, "%s has no rooms", mk_jid_full(domain));
	mk_cmd_str(c, "address", mk_jid_full(service));
	mk_jid_unref(&service);
	return 0;
}

static const struct mk_arg create_args[] = { ROOM_ARG,
	{ "owner", MK_ARG_JID | MK_ARG_ANYBODY, false, "the owner's bare JID; the room's own, for no owner" },
	{ "fields", MK_ARG_WORDS, true, "FIELD=VALUE, as for muc config" }, FORCE_ARG, { 0 } };
COMMAND(create, "muc create", "POST /rooms", "Creates a persistent room.", create_args)
{
	struct mk_elem *create = question(st, "create");
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_MUC_OWNER);
	struct mk_elem *x = mk_form_add(query, "submit", FORM_CONFIG);
	const struct config_limits limits = muc_limits(i);
	const char *words = mk_cmd_arg(c, "fields");
	const struct mk_elem *e;
	int err;

	if (words != NULL && ((err = fields_read(c, mk_store_arena(st), &limits, words, x)) < 0 ||
	                      (err = fields_check_new(c, &limits, x)) < 0))
		return err;            /* before anything is made                   */
	if ((err = ctl_address_check(c, st, mk_cmd_arg_jid(c, "owner"), AFFIL_OWNER)) < 0)
		return err;
	mk_elem_set(create, "owner", mk_jid_full(mk_cmd_arg_jid(c, "owner")));
	err = ask(i, c, st, true, create, &e);
	return err < 0 || words == NULL || *words == '\0' ? err : ask(i, c, st, true, query, &e);
}

static const struct mk_arg destroy_args[] = { ROOM_ARG,
	{ "reason", MK_ARG_TEXT, true, "why" },
	{ "alternative", MK_ARG_JID | MK_ARG_ANYBODY, true, "a room that the occupants can go to instead" },
	{ "dry-run", MK_ARG_FLAG, true, "only show the room" }, { 0 } };
COMMAND(destroy, "muc destroy", "DELETE /rooms/{room}",
	"Destroys a room and its archive. Members keep their copies of its messages until 'mam purge'.",
	destroy_args, .result = INFO)
{
	struct mk_elem *query = mk_elem_new(mk_store_arena(st), "query", NS_MUC_OWNER);
	struct mk_elem *d = mk_elem_add(query, "destroy", NULL);
	const struct mk_jid *alternative = mk_cmd_arg_jid(c, "alternative");
	const char *reason = mk_cmd_arg(c, "reason");
	const struct mk_elem *e;

	if (mk_cmd_flag(c, "dry-run"))
		return run_info(i, c, st);
	if (alternative != NULL)
		mk_elem_set(d, "jid", mk_jid_full(alternative));
	if (reason != NULL && *reason != '\0')
		mk_elem_add_text(d, "reason", NULL, mk_strz(reason));
	return ask(i, c, st, true, query, &e);
}

const struct mk_command *const muc_commands[] = { &command_list, &command_info, &command_service,
	&command_occupants, &command_config, &command_affiliation, &command_kick, &command_role,
	&command_create, &command_destroy, &command_open, &command_enter, &command_leave, &command_say,
	&command_people, &command_members, &command_invite, &command_headcount, &command_password,
	&command_listed, NULL };
