/*
 * push/rules.h - the setting `rules`, by which the operator chooses the messages that notify
 */
#ifndef PUSH_RULES_H
#define PUSH_RULES_H

#include <meerkat/plugin.h>

enum rule_action { RULE_SKIP, RULE_MESSAGE, RULE_JINGLE };
/* A message arrives for a user in one of three states, or waits for a client that has lost its connection. */
enum rule_event { USER_OFFLINE, USER_ACTIVE, USER_INACTIVE, UNACKNOWLEDGED };

extern const struct mk_conf_schema rule_schema;

/* The action of the first rule that matches. RULE_SKIP if none does, or if s lacks what the action sends. */
enum rule_action rules_apply(const struct mk_conf_map *rules, const struct mk_stanza *s,
	enum rule_event event);

#endif
