/*
 * command-results/account_request.h - a command that is an account's request by XMPP
 *
 * Filters and block lists judge it as if an app had sent it, and it reaches any node, region or server.
 */
#ifndef ACCOUNT_REQUEST_H
#define ACCOUNT_REQUEST_H

#include <meerkat/send.h>
#include <meerkat/svc/send-guard.h>

#include "../json-members/json_members.h"
#include "json_command.h"

#define ACCOUNT_REQUEST_MS 20000

/* Makes the command's record of an <iq/> that has come from `to`. NULL fails the command. On a worker. */
typedef struct mk_json *account_reply_fn(const struct mk_jid *to, const struct mk_elem *iq);

struct account_request {
	struct mk_cmd_deferred *command;
	struct mk_stanza *iq;
	struct mk_jid *to;
	account_reply_fn *read;
};

/* error is NULL if there was no answer. */
static inline struct mk_json *account_request_failure(const struct mk_elem *error)
{
	static const struct {
		const char *condition, *code, *text;
	} known[] = {
		{ "file-too-large", "limit", "the file is too large" },
		{ "conflict", "exists", "it exists already" },
		{ "bad-request", "invalid", "the request is not valid" },
		{ "not-acceptable", "invalid", "the request is not acceptable" },
		{ "remote-server-not-found", "not-found", "that server can't be found" },
		{ "internal-server-error", "try-again", "it can't be done now" },
	};
	const struct mk_str said = error != NULL ? mk_elem_child_text(error, "text", NULL) : MK_STR_NONE;
	const bool is_final = error != NULL && !mk_streq(mk_elem_attr(error, "type"), "wait");
	const char *code = is_final ? "not-allowed" : "try-again";
	const char *text = is_final ? "this server does not let you do that" : "it can't be done now";
	struct mk_json *answer = mk_json_object();

	for (size_t k = 0; is_final && k < sizeof known / sizeof *known; k++)
		if (mk_elem_child(error, known[k].condition, NULL) != NULL) {
			code = known[k].code;
			text = known[k].text;
			break;
		}
	mk_json_put(answer, "ok", mk_json_new_bool(false));
	json_put_text(answer, "code", code);
	json_put_str(answer, "error", said.n != 0 ? said : mk_strz(text));
	return answer;
}

static inline void account_request_end(struct mk_inst *, const struct mk_stanza *reply, void *request)
{
	struct account_request *r = request;
	const struct mk_elem *iq = reply != NULL ? mk_stanza_elem(reply) : NULL;
	struct mk_json *fields = iq != NULL ? r->read(r->to, iq) : NULL;

	mk_cmd_answer(&r->command,
		fields != NULL
			? cmd_record_answer(fields)
			: account_request_failure(iq != NULL ? mk_elem_child(iq, "error", NULL) : NULL));
	mk_stanza_unref(&r->iq);
	mk_jid_unref(&r->to);
	mk_free(r);
}

static inline void account_request_drop(void *request)
{
	account_request_end(NULL, NULL, request);
}

static inline void account_request_send(struct mk_inst *i, struct mk_entity *, const struct mk_jid *,
	void *request)
{
	struct account_request *r = request;
	const uint16_t error = mk_send_guard_refusal(i, r->iq);

	if (error == 0) {
		mk_iq_ask_for(i, &r->iq, NULL, ACCOUNT_REQUEST_MS, account_request_end, r);
		return;
	}
	struct mk_stanza *refusal = mk_stanza_error(r->iq, error, NULL);

	account_request_end(i, refusal, r);
	mk_stanza_unref(&refusal);
}

/* In a command at the home node of the account whose bare address is the sender of iq. Takes iq. */
static inline int cmd_request(struct mk_inst *i, struct mk_cmd *c, struct mk_stanza *iq,
	account_reply_fn *read)
{
	const char *excess = mk_exceeded_limit(mk_stanza_elem(iq));

	if (excess != NULL) {
		mk_stanza_unref(&iq);
		return mk_cmd_fail(c, -MK_ELIMIT, "%s", excess);
	}
	struct account_request *r = mk_alloc(sizeof *r);
	struct mk_jid *account = mk_jid_ref(mk_stanza_from(iq));

	mk_stanza_set_id(iq, "command"); /* without one, it could not be refused */
	*r = (struct account_request){ mk_cmd_defer(c), iq, mk_jid_ref(mk_stanza_to(iq)), read };
	mk_entity_post(i, account, account_request_send, r, account_request_drop);
	mk_jid_unref(&account);
	return 0;
}

#endif
