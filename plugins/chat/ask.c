/*
 * chat/ask.c - questions to the home of an account or a room, and the answers of commands that they bring
 *
 * The home may be another worker, node or region. No thread waits for it.
 */
#include "chat.h"

#include <meerkat/buf.h>
#include <meerkat/region.h>
#include <stdio.h>

#include "../lib/json-members/json_parts.h"

#define HOME_MS 30000

/* ---- answers --------------------------------------------------------------------------------- */

void put_text(struct mk_json *o, const char *key, const char *text)
{
	mk_json_put(o, key, text != NULL ? mk_json_new_text(mk_strz(text)) : mk_json_new_null());
}

const struct mk_json *first_row(const struct mk_json *answer)
{
	return mk_json_at(mk_json_get(answer, "rows"), 0);
}

struct mk_json *failure(const char *code, const char *format, ...)
{
	struct mk_json *o = mk_json_object();
	struct mk_buf text = { 0 };
	va_list ap;

	va_start(ap, format);
	mk_buf_vprintf(&text, format, ap);
	va_end(ap);
	mk_json_put(o, "ok", mk_json_new_bool(false));
	put_text(o, "error", mk_buf_z(&text));
	put_text(o, "code", code);
	mk_buf_free(&text);
	return o;
}

struct mk_json *storage_failure(void)
{
	return failure("try-again", "storage does not answer");
}

struct mk_json *not_in_group(const struct mk_jid *user, const struct mk_jid *group)
{
	return failure("not-found", "%s is in no group %s", mk_jid_full(user), mk_jid_full(group));
}

#define ERROR(id, name, type, code) [MK_ERR_##id] = { name, type },
static const struct {
	const char *name, *type;
} errors[] = { MK_STANZA_ERRORS(ERROR) };

uint16_t condition_of(const struct mk_elem *error)
{
	for (unsigned k = 1; k < MK_ERR_LAST_; k++)
		if (mk_elem_child(error, errors[k].name, NULL) != NULL)
			return (uint16_t)k;
	return MK_ERR_UNDEFINED_CONDITION;
}

const char *condition_name(const struct mk_elem *error)
{
	return errors[condition_of(error)].name;
}

struct mk_json *refusal(uint16_t error, const char *text)
{
	const char *code = "not-allowed";

	/* Without a text, service-unavailable means that the server stops. */
	if (mk_streq(errors[error].type, "wait") || error == MK_ERR_INTERNAL_SERVER_ERROR ||
		(error == MK_ERR_SERVICE_UNAVAILABLE && text == NULL))
		code = "try-again";
	else if (error == MK_ERR_BAD_REQUEST)
		code = "invalid";
	else if (error == MK_ERR_ITEM_NOT_FOUND)
		code = "not-found";
	return failure(code, "it was refused (%s%s%s)", errors[error].name, text != NULL ? ": " : "",
		text != NULL ? text : "");
}

struct mk_json *success(void)
{
	struct mk_json *o = mk_json_object();

	mk_json_put(o, "ok", mk_json_new_bool(true));
	return o;
}

struct mk_json *rows_of(struct mk_json *rows, int64_t next)
{
	struct mk_json *o = success();
	char digits[24];

	mk_json_put(o, "rows", rows);
	if (next != 0) {
		snprintf(digits, sizeof digits, "%lld", (long long)next);
		mk_json_put(o, "more", mk_json_new_bool(true));
		put_text(o, "next", digits);
	}
	return o;
}

struct mk_json *record_of(struct mk_json *fields)
{
	struct mk_json *rows = mk_json_array(), *o = rows_of(rows, 0);

	mk_json_put(rows, NULL, fields);
	mk_json_put(o, "record", mk_json_new_bool(true));
	return o;
}

/* ---- asking ---------------------------------------------------------------------------------- */

struct asking {
	answer_fn *done;
	void *data;
	bool passes_rows;
};

static struct mk_json *no_reply(int err)
{
	if (err == -MK_ELIMIT)
		return failure("limit",
			"the request or its answer is too large for the way to another server");
	if (err == -MK_ENOENT || err == -MK_EVERSION)
		return failure("try-again", "the node that is responsible does not run the plugin chat");
	return failure("try-again", "the server has not answered in time; it may have done the work");
}

/* A page of rows would keep the worker for milliseconds, so they stay text. */
static int read_without_rows(struct mk_str text, struct mk_json **out)
{
	const struct mk_str rows = json_member_part(text, "rows");
	struct mk_buf others = { 0 };

	if (rows.n == 0)
		return mk_json_read(text, NULL, out);
	mk_buf_add(&others, text.p, (size_t)(rows.p - text.p));
	mk_buf_addc(&others, '0');
	mk_buf_add(&others, rows.p + rows.n, text.n - (size_t)(rows.p - text.p) - rows.n);
	const int r = mk_json_read((struct mk_str){ others.p, others.n }, NULL, out);

	if (r == 0)
		mk_json_put(*out, "rows", mk_json_new_text(rows));
	mk_buf_free(&others);
	return r;
}

static void on_reply(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *data)
{
	struct asking *a = data;
	int err = replies != NULL && n != 0 ? replies->err : -MK_ECLOSED;
	struct mk_json *answer = NULL;

	if (err >= 0)
		err = a->passes_rows ? read_without_rows(replies->bytes, &answer)
				     : mk_json_read(replies->bytes, NULL, &answer);
	a->done(i, err >= 0 ? answer : no_reply(err), a->data);
	mk_free(a);
}

static void ask_as(struct mk_inst *i, const struct mk_jid *about, const char *name, struct mk_str bytes,
	int64_t limit_ms, struct asking asking)
{
	const struct mk_cluster_msg m = { sizeof m, 1, name, MK_CLUSTER_HOME, about, bytes };
	struct asking *a = mk_alloc(sizeof *a);

	*a = asking;
	mk_region_ask(i, &m, limit_ms, on_reply, a);
}

void ask_within(struct mk_inst *i, const struct mk_jid *about, const char *name, struct mk_str bytes,
	int64_t limit_ms, answer_fn *done, void *data)
{
	ask_as(i, about, name, bytes, limit_ms, (struct asking){ done, data, false });
}

void ask(struct mk_inst *i, const struct mk_jid *about, const char *name, struct mk_str bytes,
	answer_fn *done, void *data)
{
	ask_within(i, about, name, bytes, HOME_MS, done, data);
}

void ask_to_pass_on(struct mk_inst *i, const struct mk_jid *about, const char *name, struct mk_str bytes,
	answer_fn *done, void *data)
{
	ask_as(i, about, name, bytes, HOME_MS, (struct asking){ done, data, true });
}

/* On its way from the command to the worker of the address. */
struct call {
	struct mk_cmd_deferred *command;
	const char *name; /* static */
	size_t n;
	char bytes[];
};

static void answer_command(struct mk_inst *, struct mk_json *answer, void *deferred)
{
	struct mk_cmd_deferred *command = deferred;

	mk_cmd_answer(&command, answer);
}

static void call_begin(struct mk_inst *i, struct mk_entity *, const struct mk_jid *about, void *data)
{
	struct call *call = data;

	ask_to_pass_on(i, about, call->name, (struct mk_str){ call->bytes, call->n }, answer_command,
		call->command);
	mk_free(call);
}

static void call_drop(void *data)
{
	struct call *call = data;

	mk_cmd_answer(&call->command, failure("try-again", "the server is stopping"));
	mk_free(call);
}

int ask_for_command(struct mk_inst *i, struct mk_cmd *c, const struct mk_jid *about, const char *name,
	struct mk_str bytes)
{
	struct call *call = mk_alloc(sizeof *call + bytes.n);

	*call = (struct call){ mk_cmd_defer(c), name, bytes.n };
	memcpy(call->bytes, bytes.p, bytes.n);
	mk_entity_post(i, about, call_begin, call, call_drop);
	return 0;
}

/* ---- replying -------------------------------------------------------------------------------- */

void reply(struct mk_cluster_question **q, struct mk_json *answer)
{
	struct mk_arena *a = mk_arena_new();

	mk_cluster_answer(q, 0, mk_json_write(a, answer));
	mk_arena_free(&a);
	mk_json_free(&answer);
}

struct reading {
	reader_fn *fn;
	struct mk_jid *about;
	struct mk_json *question;
	struct mk_cluster_question *asker;
};

static void reading_run(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct reading *r = data;

	reply(&r->asker, r->fn(i, st, r->about, r->question));
}

static void reading_done(struct mk_inst *, void *data)
{
	struct reading *r = data;

	if (r->asker != NULL)
		mk_cluster_answer(&r->asker, -MK_ECLOSED, MK_STR_NONE);
	mk_json_free(&r->question);
	mk_jid_unref(&r->about);
	mk_free(r);
}

static void reading_begin(struct mk_inst *i, void *reading)
{
	mk_job(i, reading_run, reading_done, reading);
}

void reply_from_job(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_cluster_question *q,
	reader_fn *fn)
{
	struct reading *r = mk_alloc(sizeof *r);

	*r = (struct reading){ fn, m->about != NULL ? mk_jid_ref(m->about) : NULL, NULL, q };
	if (q != NULL && r->about != NULL && mk_json_read(m->bytes, NULL, &r->question) == 0)
		after_refusals(i, r->about, reading_begin, r);
	else
		reading_done(i, r);
}

struct mk_stanza *stanza_of_question(struct mk_inst *i, const struct mk_cluster_msg *m,
	struct mk_cluster_question **q)
{
	struct mk_stanza *s = NULL;
	struct mk_elem *e;

	if (*q == NULL)
		return NULL;
	if (m->about != NULL && !admit(i, m->about, q))
		return NULL;
	if (m->about != NULL && mk_elem_read(mk_turn_arena(), m->bytes, &e) == 0 &&
		mk_stanza_from_elem(e, &s) == 0 && mk_stanza_from(s) != NULL && mk_stanza_to(s) != NULL)
		return s;
	mk_stanza_unref(&s);
	reply(q, failure("invalid", "the request makes no valid stanza"));
	return NULL;
}
