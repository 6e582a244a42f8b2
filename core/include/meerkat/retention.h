/*
 * meerkat/retention.h - the clock and the settings by which old data is deleted
 */
#ifndef MK_RETENTION_H
#define MK_RETENTION_H

#include <meerkat/conf.h>

MK_BEGIN_DECLS

/*
 * Milliseconds since 1970, for every decision to delete or drop something because of its age. Any thread.
 *
 * Usually this equals mk_wall_ms(), and it is never later. After the system clock has leapt forward, or after
 * a long gap between two runs, it goes on from its old time, and catches up after 24 hours of running. So a
 * clock that is wrong for less than a day deletes nothing early.
 *
 * Use mk_wall_ms() to refuse an expired credential.
 */
MK_API int64_t mk_retention_ms(void);
/* The time to store for something whose age begins now. It is later than mk_wall_ms() while the system clock
 * is behind, so that correcting that clock makes nothing old. */
MK_API int64_t mk_retention_start_ms(void);

/* Ids (mk_uid) below the result were made before this time, even if the clock was wrong when they were made.
 * mk_uid_since and mk_uid_time believe that clock, so they must not decide a deletion. */
MK_API int64_t mk_uid_surely_before(int64_t wall_ms);

/* Ids below the result are older than age_ms. */
static inline int64_t mk_retention_uid(int64_t age_ms)
{
	return mk_uid_surely_before(mk_retention_ms() - age_ms);
}

/*
 * Declares a setting whose smaller values delete users' content. mk_inst_conf then has the
 * greatest value that any node has had in the last seven days. That changes without a call of reload(), so
 * read it when you delete. kind: MK_CONF_INT, _DURATION or _SIZE. flags: 0 or MK_CONF_ZERO_KEEPS_ALL. It has
 * no effect in the entries of a map, or in a backend.
 */
#define MK_CONF_KEEP(S, f, kind, flags, d, range, doc)                                             \
	MK_CONF_FIELD(S, f, int64_t, kind, MK_CONF_RELOAD | MK_CONF_DELETES | (flags), d, range,   \
		doc " A lower limit applies after seven days.")
/* A further flag, for a duration without a default, which the plugin then derives from something else. While
 * it is not set, its value is MK_KEEP_UNSET. In the wait for a lower value, that counts as 30 days. */
enum { MK_CONF_MAY_BE_UNSET = 64 };
#define MK_KEEP_UNSET (-30 * INT64_C(86400000))
/* Any thread: the value that this node's files give such a setting. It is lower than that of
 * mk_inst_conf while it waits. -1 if the plugin has no such setting. */
MK_API int64_t mk_conf_configured(const struct mk_inst *i, const char *key);
/* Any thread: whether a lower value of one of them waits. */
MK_API bool mk_conf_waits(const struct mk_inst *i);
/* True while such settings must delete nothing in this domain, because it has had a host type that kept more,
 * or an import. mk_expire_older and mk_deletion_covers ask this themselves. Any thread. */
MK_API bool mk_domain_keeps_all(struct mk_str domain);
/* A number that grows when that ends for a domain, so that an infrequent cleanup can run at once. */
MK_API int64_t mk_domains_resumed(void);
/* In a job, before it imports what such a setting may delete: the domain keeps all for seven days. Further
 * calls are cheap. 0 or -MK_EAGAIN. */
MK_API int mk_domain_keep_imported(struct mk_store *st, struct mk_str domain);

/*
 * In a job, before a room is created, which erases the archive of an earlier one. -MK_EPERM: the
 * address has an archive, and its room may only be missing because rooms have been in another backend. Refuse
 * with MK_ROOM_IN_DOUBT_TEXT and an error of type wait. Otherwise 0 or -MK_EAGAIN.
 */
MK_API int mk_room_check_address(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room);
#define MK_ROOM_IN_DOUBT_TEXT                                                                      \
	"This address has the history of a room that the server can't find at present. Its "       \
	"operator has to restore the room, or release the address."

MK_END_DECLS
#endif
