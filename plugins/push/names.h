/*
 * push/names.h - the names of a message's sender and group, as its recipient knows them
 */
#ifndef PUSH_NAMES_H
#define PUSH_NAMES_H

#include <meerkat/plugin.h>

/* Each is NULL if there is none. */
struct names {
	char *sender, *group;
};

/* In a job. A name that can't be read is left out, so that the notification is not delayed. */
struct names names_read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
	const struct mk_stanza *message);
void names_free(struct names *n);

#endif
