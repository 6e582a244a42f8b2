/*
 * filter/plain.h - the question and the answer of `format: json`
 */
#ifndef FILTER_PLAIN_H
#define FILTER_PLAIN_H

#include <meerkat/plugin.h>

enum fact { FACT_UNKNOWN, FACT_NO, FACT_YES };
/* What the sender is to the recipient. */
struct relation {
	enum fact is_contact, is_member;
};

/* Whether a message shows its recipient something, even if it has no body. */
bool plain_has_content(const struct mk_elem *message);
/* In a job: fills in the struct relation. What storage can't tell stays unknown. */
void plain_find_relation(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *st, void *relation);
/* The request's body, in a. r may be NULL. */
struct mk_str plain_question(struct mk_arena *a, const struct mk_elem *message, int64_t uid,
	const struct mk_jid *from, const struct mk_jid *to, const struct relation *r);
/* 1: it may pass; 0: it may not; -1: this is no decision. Sets *text_out, in a, if there is a new text. */
int plain_decision(struct mk_arena *a, struct mk_str answer, const char **text_out);
/* Also of a message that claims to be encrypted, since apps show a body that they can read. */
void plain_replace_text(struct mk_ev_stanza *ev, const char *text);

#endif
