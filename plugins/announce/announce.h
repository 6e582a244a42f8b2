/*
 * announce.h - what the files of the plugin share
 */
#ifndef ANNOUNCE_H
#define ANNOUNCE_H

#include <meerkat/plugin.h>
#include <meerkat/workaround.h>

struct announce_conf { int64_t rate; };
/* An instance's data, which broadcast_start allocates. */
struct announce_state {
	uint64_t seen_news;            /* broadcast.c                           */
	_Atomic int64_t next_due_ns;   /* line.c: when the rate allows a message */
};

enum { SENT, MOTDS };                  /* metrics                               */

/* The message of the day, a row for each domain that has one. */
enum { M_DOMAIN, M_ID, M_SUBJECT, M_TEXT, M_COLUMNS };
extern const struct mk_table motd_table;
/* The message of the day that each user got last. */
enum { S_DOMAIN, S_USER, S_ID, S_COLUMNS };
extern const struct mk_table seen_table;

extern struct mk_workaround wa_chat;
/* Builds a message without a recipient. type may be NULL. */
struct mk_stanza *announcement(const char *type, const struct mk_jid *from, struct mk_str subject,
	struct mk_str text);

/* Of the announcements that are not yet sent, for each worker or domain. */
#define WAITING_BYTES (1 << 20)
#define TOO_MANY_WAIT "too much is waiting to be sent or stored; try again later"
/* Whether storage's queue admits the text of this command. */
bool has_room_for(struct mk_cmd *c);
/* Any thread. */
bool line_is_full(void);

/*
 * line.c: appends to this worker's queue of announcements, which is sent at the configured rate.
 * Workers only.
 */
void line_add(struct mk_inst *i, const struct mk_jid *to, struct mk_stanza *s);
/* Queues the message of the day, unless the user has had it. id: a lower bound of the stored message's
 * id; 0 if unknown. */
void line_add_motd(struct mk_inst *i, const struct mk_jid *to, int64_t id);
/* Whether the domain of that user may have a message of the day. */
bool line_has_motd(const struct mk_jid *user);
int  line_start(struct mk_inst *i);
int  line_load(struct mk_module *m);
int  line_worker_start(struct mk_inst *i);
void line_worker_stop(struct mk_inst *i);

/* commands.c */
extern const struct mk_command *const announce_commands[];
int announce_commands_start(struct mk_inst *i);

/* broadcast.c */
extern const struct mk_table broadcast_table;
extern const struct mk_command broadcast_to_all, broadcast_begin, broadcast_list, broadcast_end,
	broadcast_remove;
/* Stores the rest of an announcement to all accounts, after the user name `after`. Workers only. */
void broadcast_resume(struct mk_inst *i, const struct mk_jid *domain, const struct mk_stanza *s,
	const char *after);
int  broadcast_start(struct mk_inst *i);
void broadcast_stop(struct mk_inst *i);

#endif
