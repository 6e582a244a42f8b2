/*
 * quarantine/quarantine.h - messages that wait in a table until an operator retries or drops them
 */
#ifndef MK_SESSION_QUARANTINE_H
#define MK_SESSION_QUARANTINE_H

#include "plugin/dispatch.h"

#define MK_QUARANTINE_MAX 10000
/* The reason of a message that has not passed stanza_in or s2s_in. It is stored. */
#define MK_QUARANTINE_UNCHECKED "crash in the sender's checks"

enum mk_quarantine_column {
	MK_QUARANTINE_SCOPE, MK_QUARANTINE_ID, MK_QUARANTINE_SENDER, MK_QUARANTINE_RECIPIENT,
	MK_QUARANTINE_REASON, MK_QUARANTINE_PLUGIN, MK_QUARANTINE_FINGERPRINT, MK_QUARANTINE_UID,
	MK_QUARANTINE_STAGE, MK_QUARANTINE_STANZA, MK_QUARANTINE_COLUMNS
};
extern const struct mk_table mk_quarantine_table;

/* Main thread: with storage open; after the workers have stopped. */
void mk_quarantine_start(void);
void mk_quarantine_stop(void);

/*
 * Stores s, which was about to pass that hook on its way to `to`. s is borrowed, and stays in the journal
 * until its row is written. Further copies for the same account are discarded. Workers.
 */
void mk_quarantine_add(struct mk_stanza *s, const struct mk_jid *to, enum mk_hook hook, const char *reason);
/* For one archive's copy of a message (route/unarchived.h). stage: where a retry begins. */
void mk_quarantine_add_unarchived(struct mk_stanza *s, const struct mk_jid *to, uint8_t stage);
/* mk_quarantine_add for a message that has crashed the server in that plugin (poison.h). */
void mk_quarantine_add_poison(struct mk_stanza *s, const struct mk_jid *to, enum mk_hook hook,
	const char *plugin);

/* A stored message as a sealed stanza that counts as replayed; NULL if it is damaged. */
struct mk_stanza *mk_quarantine_parse(struct mk_str xml, int64_t uid, uint8_t stage);

/* ---- in jobs; -MK_EAGAIN if storage fails ---- */

/* Stores a message that a crash has saved (crash_message.h), and logs the result. -MK_ELIMIT: it is full. */
int mk_quarantine_store_saved(struct mk_store *st, const struct mk_stanza *s, const struct mk_jid *to,
	enum mk_hook hook, const char *plugin, uint64_t fingerprint);
/* Whether the row's sender or recipient was removed or erased after the message was sent: 1 or 0. */
int mk_quarantine_is_erased(struct mk_store *st, const struct mk_value *row);
/* Deletes the messages from and to an account. */
int mk_quarantine_erase(struct mk_store *st, const struct mk_jid *user);

#endif
