/*
 * antispam/antispam.h - what the plugin's files share
 *
 * question.c   what a stranger has to answer
 * known.c      the addresses that a user knows
 * held.c       strangers' stanzas that are held back
 * contacts.c   releases the stanzas of senders who have become contacts
 * removal.c    deletes the rows of other users that name a removed account
 * rtbl.c       block lists that other servers publish
 * rooms.c      rooms ask whether somebody is on them, and whether a stranger may add a member
 * antispam.c   what becomes of a stranger's stanza, and the plugin
 */
#ifndef ANTISPAM_H
#define ANTISPAM_H

#include <meerkat/plugin.h>
#include <meerkat/quota.h>

enum policy { ALLOW, HOLD, CHALLENGE, REFUSE };
struct antispam_conf {
	int messages, requests;        /* enum policy                           */
	struct mk_conf_list blocked;
	int64_t rate, max_held, keep_held;
	struct mk_conf_list rtbl;      /* "SERVICE/NODE"                        */
	int64_t rtbl_threshold;
	const struct mk_jid *subscriber;
	struct mk_conf_list rooms;     /* rooms to guard: addresses, domains, "all" */
};

enum antispam_metric { STRANGERS, LISTED, TOO_FAST, HELD, RELEASED, LISTED_ELSEWHERE };

/* ---- antispam.c ------------------------------------------------------------------------ */

/* Whether the setting `blocked` matches the address. */
bool antispam_is_blocked(const struct antispam_conf *c, const struct mk_jid *who);
/* This server and its services are never strangers. */
bool antispam_is_exempt(const struct mk_jid *who);

/* ---- known.c --------------------------------------------------------------------------- */

extern const struct mk_table known_table;
enum { KNOWN_OTHER = 2 };              /* the column of the known address       */

int known_load(struct mk_module *m);
/* At the user's home: whether he has written to other since he logged in. */
bool known_peek(const struct mk_entity *e, const struct mk_jid *other);
void known_note(struct mk_entity *e, const struct mk_jid *other);
void known_forget(struct mk_entity *e);                /* e may be NULL         */
/* In a job: 1, 0 or -MK_E...: whether other is in the user's roster, or he ever wrote to him. */
int known_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *other);
int known_write(struct mk_store *st, const struct mk_jid *user, const struct mk_jid *other);
int known_start(struct mk_inst *i);

/* ---- held.c: in jobs; 0 or -MK_E... -------------------------------------------------------- */

extern const struct mk_table held_table;
enum { HELD_SENDER = 3 };              /* the column of the sender's address    */

struct waiting {
	uint32_t n;
	bool has_stanza, has_request;
	bool has_early_request;        /* one from before the account existed   */
	int64_t answer;                /* 0: no question                        */
};
/* Counts the stanzas from sender that are held for user. */
int held_count(struct mk_store *st, const struct mk_jid *user, const struct mk_jid *sender,
	struct waiting *out);
/* -MK_ELIMIT: too much waits for the user. The sender of an invitation is the inviter. Without a reader,
 * the row lacks the stanza: the sender notices no difference, and the name's next owner gets nothing. */
int held_put(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *sender, const struct mk_stanza *s, int64_t answer, bool has_reader);
/* Delivers all stanzas from sender that are held for user. */
int held_release(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_jid *sender);
/* The same for each sender who is no longer a stranger. */
int held_release_known(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
/* At the user's home: logs that storage failed, and lets the user's next message try again. */
void held_release_failed(struct mk_inst *i, const struct mk_jid *user);
int held_start(struct mk_inst *i);

/* ---- contacts.c ------------------------------------------------------------------------------ */

int contacts_start(struct mk_inst *i);

/* ---- removal.c ------------------------------------------------------------------------------- */

int removal_start(struct mk_inst *i);

/* ---- rtbl.c ---------------------------------------------------------------------------------- */

extern const struct mk_table rtbl_table;
extern const struct mk_command *const rtbl_commands[];

/* Whether the text is a valid name of a list. */
bool rtbl_is_name(const char *list);
/* In a job: how many lists have who, or its domain; -MK_EAGAIN. */
int rtbl_count(struct mk_inst *i, struct mk_store *st, const struct mk_jid *who);
/* Handles a service's message about its list. MK_NEXT for any other message. */
enum mk_verdict rtbl_on_message(struct mk_inst *i, struct mk_ev_stanza *ev);
int rtbl_start(struct mk_inst *i);

/* ---- rooms.c --------------------------------------------------------------------------------- */

/* Invalidates cached lookups after a change of the settings. Any thread. */
void rooms_forget(struct mk_inst *i);
int rooms_start(struct mk_inst *i);

#endif
