/*
 * webhook/slack.h - the text of a message in the JSON of Slack's incoming webhooks. Pure.
 */
#ifndef WEBHOOK_SLACK_H
#define WEBHOOK_SLACK_H

#include <meerkat/types.h>

/* In a, and no longer than json. p is NULL if that is not a JSON object. */
struct mk_str slack_text(struct mk_arena *a, struct mk_str json);

#endif
