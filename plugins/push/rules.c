/*
 * push/rules.c - matches messages against the operator's rules. Holds no state.
 */
#include "rules.h"

#include "notice.h"

#define NS_HINTS "urn:xmpp:hints"
#define NS_CALL "urn:xmpp:jingle-message:0"

/* A condition is the position of its word in the setting's list. */
struct rule {
	int event, type, body, hint, jingle, user_status, client_state, action;
};

static const struct mk_conf_item items[] = {
	MK_CONF_E(struct rule, event, "any", "any|msg|unack_msg",
		"msg: the message arrives. unack_msg: it waits for a client that has lost its connection."),
	MK_CONF_E(struct rule, type, "any", "any|chat|groupchat", "The type of the message."),
	MK_CONF_E(struct rule, body, "any", "any|absent|empty|non_empty", "The state of its body."),
	MK_CONF_E(struct rule, hint, "any", "any|store|no_store", "A hint that it has (XEP-0334)."),
	MK_CONF_E(struct rule, jingle, "any", "any|present|absent",
		"Whether it has an element of a call (XEP-0353)."),
	MK_CONF_E(struct rule, user_status, "any", "any|online|offline",
		"Whether a client is connected and available when it arrives."),
	MK_CONF_E(struct rule, client_state, "any", "any|active|inactive",
		"Whether one of these clients is active, or all are inactive (XEP-0352)."),
	MK_CONF_E(struct rule, action, "message", "skip|message|jingle",
		"message: notifies, if it has a body or is encrypted. jingle: rings for a proposed call."),
	{ 0 }
};
const struct mk_conf_schema rule_schema = MK_CONF_SCHEMA(struct rule, items);

/* The arguments after the condition say which of the words after "any" are true. */
#define HOLDS(condition, ...) ((const bool[]){ true, __VA_ARGS__ }[condition])

static bool matches(const struct rule *r, const struct mk_stanza *s, enum rule_event event)
{
	const struct mk_elem *e = mk_stanza_elem(s), *body = mk_elem_child(e, "body", NULL);
	bool has_text = body != NULL && mk_elem_text(body).n != 0;
	bool is_call = mk_elem_child(e, NULL, NS_CALL) != NULL;

	return HOLDS(r->event, event != UNACKNOWLEDGED, event == UNACKNOWLEDGED) &&
		HOLDS(r->type, mk_stanza_type(s) == MK_TYPE_CHAT, mk_stanza_type(s) == MK_TYPE_GROUPCHAT) &&
		HOLDS(r->body, body == NULL, body != NULL && !has_text, has_text) &&
		HOLDS(r->hint, mk_elem_child(e, "store", NS_HINTS) != NULL,
			mk_elem_child(e, "no-store", NS_HINTS) != NULL) &&
		HOLDS(r->jingle, is_call, !is_call) &&
		HOLDS(r->user_status, event == USER_ACTIVE || event == USER_INACTIVE,
			event == USER_OFFLINE) &&
		HOLDS(r->client_state, event == USER_ACTIVE, event == USER_INACTIVE);
}

static bool has_content(const struct mk_elem *message, enum rule_action action)
{
	if (action == RULE_JINGLE)
		return mk_elem_child(message, "propose", NS_CALL) != NULL;
	return mk_elem_child(message, "body", NULL) != NULL || push_has_encrypted_text(message);
}

enum rule_action rules_apply(const struct mk_conf_map *rules, const struct mk_stanza *s,
	enum rule_event event)
{
	for (uint32_t k = 0; k < rules->n; k++) {
		const struct rule *r = rules->v[k].values;
		enum rule_action action = (enum rule_action)r->action;

		if (matches(r, s, event))
			return has_content(mk_stanza_elem(s), action) ? action : RULE_SKIP;
	}
	return RULE_SKIP;
}
