/*
 * chat/send.c - sends a message in an account's name
 *
 * On the account's home worker. The steps are: is it a repeat; is the message that it changes the user's
 * own; the handlers of a client's message; and for a group, what the room has made of it. For a person of
 * this server, the last step is whether an error says that there is no such account. So the sender learns
 * just what her client would. Other refusals by a person do not change the answer.
 */
#include "chat.h"

#include <meerkat/send.h>
#include <meerkat/svc/offline.h>
#include <meerkat/tombstone.h>

#include "../lib/json-members/json_members.h"

/* The message is safe by then, so a recipient's side that is slow or away must not hold up the answer. */
#define RECIPIENT_MS 1000

struct sending {
	struct mk_inst *inst;
	struct mk_cluster_question *question;
	struct mk_stanza *stanza; /* open; NULL once it is sent */
	struct mk_jid *user, *with;
	bool is_group;
	bool has_own_id;       /* the caller's, so it may be repeated */
	bool awaits_recipient; /* a person who may not exist */
	bool has_error;
	struct pair pair;
	struct mk_json *ids;    /* the fields of the answer */
	struct mk_json *failed; /* the answer in place of those, or NULL */
	char *key;              /* in repeats.c, or NULL */
};

static void finish(struct sending *x)
{
	struct mk_json *answer = x->failed != NULL ? x->failed : record_of(mk_json_share(x->ids));
	const struct mk_str text = mk_json_write(mk_turn_arena(), answer);

	if (x->key != NULL)
		repeats_end(repeats_of(x->inst), x->key, text,
			x->failed == NULL && (x->has_own_id || x->is_group));
	if (x->question != NULL)
		mk_cluster_answer(&x->question, 0, text);
	mk_stanza_unref(&x->stanza);
	mk_json_free(&answer);
	mk_json_free(&x->ids);
	mk_jid_unref(&x->user);
	mk_jid_unref(&x->with);
	mk_free(x->key);
	mk_free(x);
}

static void fail(struct sending *x, struct mk_json *answer)
{
	mk_json_free(&x->failed);
	x->failed = answer;
	finish(x);
}

/* ---- sending, and the room's verdict --------------------------------------------------------- */

/* x is NULL unless its answer is still due. A recipient's app would write from a full address. */
static void on_error(const struct mk_ev_stanza *ev, struct sending *x)
{
	const struct mk_elem *error = mk_elem_child(mk_stanza_elem(ev->stanza), "error", NULL);

	if (error == NULL || !mk_jid_is_bare(ev->from) || mk_domain_type(ev->from) == NULL)
		return;
	if (x != NULL)
		x->has_error = true;
	if (condition_of(error) != MK_ERR_SERVICE_UNAVAILABLE ||
		!mk_str_eqz(mk_elem_child_text(error, "text", NULL), MK_OFFLINE_NO_ACCOUNT))
		return;
	recipients_note(recipients_pair(ev->to, ev->from), false);
	if (x != NULL && x->stanza == NULL && x->failed == NULL)
		x->failed = failure("not-found", "%s: no such account", mk_jid_full(x->with));
}

/* A room sends the author her own copy, which has its id there, or an error. */
enum mk_verdict on_deliver(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct mk_elem *message = mk_stanza_elem(ev->stanza), *error;
	const enum mk_stanza_type type = mk_stanza_type(ev->stanza);
	struct sending *x;

	if ((type != MK_TYPE_GROUPCHAT && type != MK_TYPE_ERROR) || ev->from == NULL ||
		mk_stanza_kind(ev->stanza) != MK_MESSAGE || mk_stanza_id(ev->stanza) == NULL ||
		(type == MK_TYPE_GROUPCHAT && !mk_str_eq(mk_jid_resource(ev->from), mk_jid_bare(ev->to))))
		return MK_NEXT;
	x = repeats_find(repeats_of(i), repeats_key(ev->to, ev->from, mk_stanza_id(ev->stanza)));
	if (x == NULL || !x->is_group) {
		if (type == MK_TYPE_ERROR) {
			on_error(ev, x);
			note_refusal(i, ev);
		}
		return MK_NEXT;
	}
	if (x->stanza != NULL || x->failed != NULL)
		return MK_NEXT;
	if (type == MK_TYPE_GROUPCHAT) {
		struct mk_json *form = mk_chat_json(message, mk_jid_bare(x->user), mk_stanza_uid(ev->stanza));

		put_text(x->ids, "id", json_optional_at(form, "id"));
		mk_json_free(&form);
	} else if ((error = mk_elem_child(message, "error", NULL)) != NULL) {
		x->failed = condition_of(error) == MK_ERR_ITEM_NOT_FOUND
			? not_in_group(x->user, x->with)
			: refusal(condition_of(error), mk_elem_child_text(error, "text", NULL).p);
	}
	return MK_NEXT;
}

static void on_room_kept(struct mk_inst *, bool is_kept, void *question)
{
	struct mk_cluster_question *q = question;

	reply(&q, is_kept ? success() : failure("try-again", "the server is stopping"));
}

/* At the room's home. A message to a room is not journaled, only the copies that the room makes of it. */
void on_barrier(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		mk_kept_then(i, m->about, on_room_kept, q);
}

/* At the recipient's home, behind the message. */
void on_passed(struct mk_inst *, const struct mk_cluster_msg *, struct mk_entity *,
	struct mk_cluster_question *q)
{
	if (q != NULL)
		reply(&q, success());
}

static void finish_anyway(void *sending)
{
	finish(sending);
}

static void on_verdict_seen(struct mk_inst *, struct mk_entity *, const struct mk_jid *, void *sending)
{
	struct sending *x = sending;

	if (x->awaits_recipient && !x->has_error)
		recipients_note(x->pair, true);
	finish(x);
}

static void on_room_passed(struct mk_inst *i, struct mk_json *answer, void *sending)
{
	struct sending *x = sending;

	if (json_optional_at(answer, "code") != NULL) {
		repeats_doubt(repeats_of(i));
		fail(x, answer);
		return;
	}
	mk_json_free(&answer);
	/* The verdict has come, but may still wait among the account's stanzas. */
	mk_entity_post(i, x->user, on_verdict_seen, x, finish_anyway);
}

static void on_recipient_passed(struct mk_inst *i, struct mk_json *answer, void *sending)
{
	struct sending *x = sending;

	x->has_error |= json_optional_at(answer, "code") != NULL;
	mk_json_free(&answer);
	mk_entity_post(i, x->user, on_verdict_seen, x, finish_anyway);
}

static void on_sent(struct mk_inst *i, uint16_t error, const char *text, void *sending)
{
	struct sending *x = sending;

	if (error != 0)
		fail(x, refusal(error, text));
	else if (x->is_group)
		ask(i, x->with, ASK_BARRIER, MK_STR_NONE, on_room_passed, x);
	else if (x->awaits_recipient && x->failed == NULL)
		ask_within(i, x->with, ASK_PASSED, MK_STR_NONE, RECIPIENT_MS, on_recipient_passed, x);
	else
		finish(x);
}

/* ---- the message that is changed ------------------------------------------------------------- */

static void search(struct sending *x, struct history_query h, answer_fn *done)
{
	struct mk_str question;

	h.user = x->user;
	h.with = x->with;
	h.is_group = x->is_group;
	h.limit = 1;
	const struct mk_jid *owner = history_question(mk_turn_arena(), &h, &question);

	ask(x->inst, owner, ASK_HISTORY, question, done, x);
}

static struct mk_elem *correction_of(const struct mk_stanza *s)
{
	return mk_elem_child(mk_stanza_elem(s), "replace", MK_NS_CORRECTION);
}

/* The id of the message that s edits or deletes, or NULL. */
static const char *target_of(const struct mk_stanza *s)
{
	return correction_of(s) != NULL ? mk_elem_attr(correction_of(s), "id")
					: mk_retraction_target(mk_stanza_elem(s), NULL);
}

static bool can_be_changed(const struct mk_json *message, const struct mk_jid *user)
{
	return mk_streq(json_optional_at(message, "kind"), "message") &&
		json_optional_at(message, "client_id") != NULL &&
		mk_streq(json_optional_at(message, "from"), mk_jid_full(user)) &&
		!mk_json_bool(mk_json_get(message, "deleted"), true);
}

static void on_target(struct mk_inst *i, struct mk_json *answer, void *sending)
{
	struct sending *x = sending;

	if (json_optional_at(answer, "code") != NULL) {
		fail(x, mk_json_share(answer));
	} else if (!can_be_changed(first_row(answer), x->user)) {
		fail(x,
			failure("not-found", "this chat has no message '%s' by %s", target_of(x->stanza),
				mk_jid_full(x->user)));
	} else {
		/* XEP-0308 names the sender's id, also in a room. */
		if (correction_of(x->stanza) != NULL)
			mk_elem_set(correction_of(x->stanza), "id",
				json_optional_at(first_row(answer), "client_id"));
		mk_send_as_client(i, &x->stanza, on_sent, x);
	}
	mk_json_free(&answer);
}

static void check_and_send(struct sending *x)
{
	const char *target = target_of(x->stanza);

	if (target == NULL)
		mk_send_as_client(x->inst, &x->stanza, on_sent, x);
	else if (x->is_group)
		search(x, (struct history_query){ .id = target }, on_target);
	else
		search(x, (struct history_query){ .depth = TARGET_DEPTH, .own = target }, on_target);
}

/* ---- repeats --------------------------------------------------------------------------------- */

static void on_earlier(struct mk_inst *i, struct mk_json *answer, void *sending)
{
	const char *code = json_optional_at(answer, "code");
	struct sending *x = sending;

	/* Without an archive, memory is all that there is. A missing group is the room's to tell. */
	if (code != NULL && !mk_streq(code, "not-found")) {
		fail(x, mk_json_share(answer));
	} else if (first_row(answer) != NULL &&
		!mk_streq(json_optional_at(first_row(answer), "kind"), "failed")) {
		mk_metric_add(i, REPEATS, 1);
		put_text(x->ids, "id", json_optional_at(first_row(answer), "id"));
		finish(x);
	} else {
		check_and_send(x);
	}
	mk_json_free(&answer);
}

static void send_once(struct sending *x)
{
	const int64_t window = ((const struct chat_conf *)mk_inst_conf(x->inst))->repeat_window;
	const char *id = mk_stanza_id(x->stanza), *key = repeats_key(x->user, x->with, id);
	const enum novelty novelty = repeats_begin(repeats_of(x->inst), key, window, x, &x->question);
	const int64_t since = mk_uid_since(mk_wall_ms() - window);

	if (novelty == IS_REPEAT) {
		mk_metric_add(x->inst, REPEATS, 1);
		finish(x);
		return;
	}
	x->key = mk_strdup(key);
	if (novelty == MAY_BE_ARCHIVED && x->has_own_id)
		search(x, (struct history_query){ .after = since, .depth = REPEAT_DEPTH, .own = id },
			on_earlier);
	else
		check_and_send(x);
}

void on_send(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_stanza *s = stanza_of_question(i, m, &q);

	if (s == NULL)
		return;
	struct sending *x = mk_alloc(sizeof *x);

	*x = (struct sending){
		.inst = i,
		.question = q,
		.stanza = s,
		.user = mk_jid_ref(mk_stanza_from(s)),
		.with = mk_jid_ref(mk_stanza_to(s)),
		.is_group = mk_stanza_type(s) == MK_TYPE_GROUPCHAT,
		.has_own_id = mk_streq(m->name, ASK_SEND_ONCE),
		.pair = recipients_pair(mk_stanza_from(s), mk_stanza_to(s)),
		.ids = mk_json_object(),
	};
	x->awaits_recipient = !x->is_group && !recipients_has_passed(x->pair) &&
		mk_domain_type(x->with) != NULL &&
		mk_elem_child(mk_stanza_elem(s), "displayed", MK_NS_CHAT_MARKERS) == NULL;
	put_text(x->ids, "client_id", mk_stanza_id(s));
	put_text(x->ids, "id", x->is_group ? NULL : mk_stanza_id(s));
	/* A verdict finds its send among those that are under way. */
	if ((x->has_own_id || x->is_group || x->awaits_recipient) && mk_stanza_id(s) != NULL)
		send_once(x);
	else
		check_and_send(x);
}

/* ---- typing ---------------------------------------------------------------------------------- */

static void on_typing_sent(struct mk_inst *, uint16_t error, const char *text, void *question)
{
	struct mk_cluster_question *q = question;

	reply(&q, error != 0 ? refusal(error, text) : success());
}

/* Nothing is stored of it, so nobody waits for the other side. */
void on_typing(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_stanza *s = stanza_of_question(i, m, &q);

	if (s != NULL)
		mk_send_as_client(i, &s, on_typing_sent, q);
}
