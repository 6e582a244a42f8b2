/*
 * polls.c - a plugin of interface 1.59: polls at NAME@polls.DOMAIN
 *
 * A command stores the question of a poll. Each message to the poll is a vote, which is answered
 * with the question and the number of votes. Votes are counted only in an entity slot, so they
 * survive an upgrade only if the slot is packed. Also uses: a claim that loads its entities and has
 * a name, a data form, an HTTP route, JSON, a command for domain administrators, and a service.
 */
#include <meerkat/plugin.h>
#include <meerkat/svc/http.h>
#include <stdio.h>

#include "polls.h"

enum { DOMAIN, NAME, QUESTION, COLUMNS };
static const struct mk_column columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "name", MK_TEXT, MK_COL_SORT },
	{ "question", MK_TEXT, 0 }, { 0 }
};
static const struct mk_table table = { .size = sizeof table, .version = 1, .name = "old_poll",
	.columns = columns };
static const struct mk_table *const tables[] = { &table, NULL };

/* 0, -MK_ENOENT or -MK_EIO. */
static int read_question(struct mk_store *st, struct mk_str domain, struct mk_str name, struct mk_str *out)
{
	const struct mk_value key[] = { mk_text(domain), mk_text(name) };
	struct mk_row row;
	enum mk_store_status s = mk_get(st, &table, key, &row);

	if (s != MK_STORE_OK)
		return s == MK_STORE_NOTFOUND ? -MK_ENOENT : -MK_EIO;
	*out = mk_value_str(&row.v[QUESTION]);
	return 0;
}

/* ---- a poll in memory ---- */

static uint32_t poll_slot;
struct poll { char question[128]; int64_t votes; };

static void set_question(struct poll *poll, struct mk_str question)
{
	snprintf(poll->question, sizeof poll->question, "%.*s", (int)question.n, question.p);
}

static int pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s, const void *data,
	struct mk_pack *p)
{
	const struct poll *poll = data;

	(void)i, (void)e, (void)s;
	mk_pack_str(p, mk_strz(poll->question));
	mk_pack_int(p, poll->votes);
	return 0;
}

static int unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct poll *poll = data;

	(void)i, (void)e, (void)s;
	set_question(poll, mk_unpack_str(u));
	poll->votes = mk_unpack_int(u, 0, INT64_MAX);
	return mk_unpack_ok(u) && version == 1 ? 0 : -MK_EINVAL;
}

static int load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_ENTITY | MK_SLOT_KEEPS,
		.bytes = sizeof(struct poll), .name = "poll", .version = 1, .pack = pack, .unpack = unpack };

	return mk_slot_register(m, &slot, &poll_slot);
}

static bool needs_load(struct mk_inst *i, struct mk_entity *e, const struct mk_stanza *s)
{
	(void)i, (void)s;
	return mk_entity_slot_peek(e, poll_slot) == NULL;
}

static int load_poll(struct mk_inst *i, struct mk_store *st, const struct mk_jid *bare,
	const struct mk_stanza *s, void **state_out)
{
	struct mk_str question;
	int r = read_question(st, mk_claim_domain(bare), mk_jid_local(bare), &question);

	(void)i, (void)s;
	*state_out = r == 0 ? mk_alloc(sizeof(struct poll)) : NULL;
	if (r == 0)
		set_question(*state_out, question);
	return r == -MK_ENOENT ? 0 : r;
}

static void poll_loaded(struct mk_inst *i, struct mk_entity *e, void *state)
{
	(void)i;
	if (state != NULL)
		*(struct poll *)mk_entity_slot(e, poll_slot) = *(struct poll *)state;
	mk_free(state);
}

static enum mk_verdict vote(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	struct poll *poll = ev->entity != NULL ? mk_entity_slot_peek(ev->entity, poll_slot) : NULL;
	struct mk_stanza *answer;
	struct mk_elem *form;

	(void)i;
	if (ev->match != MK_M_MESSAGE)
		return MK_NEXT;
	if (poll == NULL)
		return mk_ev_refuse(ev, MK_ERR_ITEM_NOT_FOUND, "There is no such poll.");
	answer = mk_stanza_new(MK_MESSAGE, "headline", ev->to, ev->from);
	form = mk_form_add(mk_stanza_root(answer), "result", "urn:test:polls");
	mk_form_add_field(form, "question", NULL, NULL, poll->question);
	mk_form_add_field(form, "votes", NULL, NULL,
		mk_arena_printf(mk_turn_arena(), "%lld", (long long)++poll->votes));
	mk_send(&answer);
	return MK_DONE;
}

/* ---- the command, the route and the service ---- */

static int create(struct mk_inst *i, struct mk_cmd *c, struct mk_store *st)
{
	const struct mk_value row[COLUMNS] = { mk_textz(mk_cmd_arg(c, "domain")),
		mk_textz(mk_cmd_arg(c, "name")), mk_textz(mk_cmd_arg(c, "question")) };
	enum mk_store_status s = mk_put(st, &table, row, MK_NEW);

	(void)i;
	if (s == MK_STORE_CONFLICT)
		return mk_cmd_fail(c, -MK_EEXIST, "the poll exists");
	return s == MK_STORE_OK ? 0 : mk_cmd_fail(c, -MK_EIO, "the poll can't be stored");
}
static const struct mk_arg create_args[] = { { "domain", MK_ARG_DOMAIN, false, "the domain" },
	{ "name", MK_ARG_TEXT, false, "the local part of the poll's address" },
	{ "question", MK_ARG_TEXT | MK_ARG_PRIVATE, false, "the question" }, { 0 } };
static const struct mk_command create_command = { .size = sizeof create_command, .name = "old-polls create",
	.doc = "Creates a poll.", .args = create_args, .run = create, .place = MK_CMD_HERE,
	.who = MK_CMD_FOR_DOMAIN, .rest = "PUT /domains/{domain}/old-polls/{name}" };
static const struct mk_command *const commands[] = { &create_command, NULL };

static void show(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r, struct mk_store *st)
{
	const char *name = h->param(r, "name");
	struct mk_str question;
	struct mk_json *o;

	(void)i;
	if (name == NULL || read_question(st, mk_strz(h->host(r)), mk_strz(name), &question) < 0) {
		h->status(r, 404);
		return;
	}
	o = mk_json_object();
	mk_json_put(o, "question", mk_json_new_text(question));
	h->set(r, "Content-Type", "application/json");
	h->write(r, mk_json_write(h->arena(r), o));
	mk_json_free(&o);
}
/* Two routes, so that the core has to step through them by the size that they had in 1.59. */
static const struct mk_http_route route_list[] = {
	{ .methods = MK_HTTP_GET, .name = "old-polls", .path = "/polls/admin", .auth = MK_HTTP_TOKEN,
	  .stored_fn = show },
	{ .methods = MK_HTTP_GET, .name = "old-polls", .path = "/polls/show", .stored_fn = show },
};
static const struct mk_http_routes routes = MK_HTTP_ROUTES(route_list);

static int64_t count(struct mk_inst *i, struct mk_store *st, struct mk_str domain)
{
	const struct mk_value partition = mk_text(domain);
	const struct mk_range all = { .size = sizeof all, .limit = 10000 };
	uint64_t n;

	(void)i;
	return mk_count_rows(st, &table, &partition, &all, &n) == MK_STORE_OK ? (int64_t)n : -MK_EIO;
}
static const struct polls_svc service = { sizeof service, count };

static int start(struct mk_inst *i)
{
	static const struct mk_claim claim = { .size = sizeof claim, .host = "polls.@HOST@", .stanza = vote,
		.needs_load = needs_load, .load = load_poll, .loaded = poll_loaded, .name = "Polls" };
	int r;

	if ((r = mk_claim_add(i, &claim)) < 0 || (r = mk_service_offer(i, "polls", 1, &service)) < 0)
		return r;
	return mk_service_offer(i, "http-routes", 1, &routes);
}

static const char *const needs[] = { "http", NULL }, *const gives[] = { "svc:polls/1", NULL };

MK_PLUGIN(polls, "old-polls", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .license = "BSD-2-Clause",
	.summary = "Made for tests.", .needs = needs, .gives = gives, .tables = tables, .commands = commands,
	.load = load, .start = start)
