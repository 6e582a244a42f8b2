/*
 * muc-light/start.c - a user creates a room by a command
 *
 * Her account sends the request that an XMPP app would, so that the same filters judge it.
 */
#include "light.h"

#include <meerkat/app_command.h>
#include <meerkat/send.h>
#include <meerkat/svc/send-guard.h>

#include "../lib/json-members/json_members.h"

#define ANSWER_MS 20000

struct starting {
	struct mk_cmd_deferred *command;
	struct mk_stanza *request;
	char room[];
};

/* error is NULL if the room has not answered. */
static void put_failure(struct mk_json *answer, const struct mk_elem *error)
{
	const struct mk_str text = error != NULL ? mk_elem_child_text(error, "text", NULL) : MK_STR_NONE;
	const char *code = "not-allowed", *why = "this server does not let you create that room";

	if (error == NULL || mk_streq(mk_elem_attr(error, "type"), "wait") ||
		mk_elem_child(error, "internal-server-error", NULL) != NULL) {
		code = "try-again";
		why = "the room can't be created now";
	} else if (mk_elem_child(error, "conflict", NULL) != NULL) {
		code = "exists";
	} else if (mk_elem_child(error, "bad-request", NULL) != NULL) {
		code = "invalid";
	}
	json_put_text(answer, "code", code);
	json_put_str(answer, "error", text.n != 0 ? text : mk_strz(why));
}

static void finish(struct mk_inst *, const struct mk_stanza *reply, void *starting)
{
	struct starting *s = starting;
	struct mk_json *answer = mk_json_object();
	const bool is_made = reply != NULL && mk_stanza_type(reply) == MK_TYPE_RESULT;

	mk_json_put(answer, "ok", mk_json_new_bool(is_made));
	if (is_made) {
		struct mk_json *rows = mk_json_array(), *row = mk_json_object();

		json_put_text(row, "room", s->room);
		mk_json_put(rows, NULL, row);
		mk_json_put(answer, "rows", rows);
		mk_json_put(answer, "record", mk_json_new_bool(true));
	} else {
		put_failure(answer,
			reply != NULL ? mk_elem_child(mk_stanza_elem(reply), "error", NULL) : NULL);
	}
	mk_cmd_answer(&s->command, answer);
	mk_stanza_unref(&s->request);
	mk_free(s);
}

static void drop(void *starting)
{
	finish(NULL, NULL, starting);
}

/* At the account's home. */
static void send_request(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *starting)
{
	struct starting *s = starting;
	const uint16_t error = mk_send_guard_refusal(i, s->request);

	if (error == 0) {
		mk_iq_ask_for(i, &s->request, NULL, ANSWER_MS, finish, s);
		return;
	}
	struct mk_stanza *refusal = mk_stanza_error(s->request, error, NULL);

	finish(i, refusal, s);
	mk_stanza_unref(&refusal);
}

int start_as_user(struct mk_inst *i, struct mk_cmd *c, const struct wish *w)
{
	struct mk_stanza *request = mk_stanza_new(MK_IQ, "set", w->by, w->room);
	struct mk_elem *query = mk_elem_add(mk_stanza_root(request), "query", NS_CREATE);
	struct mk_elem *config = mk_elem_add(query, "configuration", NULL);
	const char *room = mk_jid_full(w->room);

	mk_stanza_set_id(request, "start");
	for (const struct mk_elem *e = mk_elem_first(w->config); e != NULL; e = mk_elem_next(e))
		mk_elem_add_text(config, mk_elem_name(e), NULL, mk_elem_text(e));
	tell_affs(mk_elem_add(query, "occupants", NULL), &w->affs);
	const char *excess = mk_exceeded_limit(mk_stanza_elem(request));

	if (excess != NULL) {
		mk_stanza_unref(&request);
		return mk_cmd_fail(c, -MK_ELIMIT, "%s", excess);
	}
	struct starting *s = mk_alloc(sizeof *s + strlen(room) + 1);

	*s = (struct starting){ mk_cmd_defer(c), request };
	memcpy(s->room, room, strlen(room) + 1);
	mk_entity_post(i, w->by, send_request, s, drop);
	return 0;
}
