/*
 * portable/inner.h - what the files of this folder share
 */
#ifndef MK_PORTABLE_INNER_H
#define MK_PORTABLE_INNER_H

#include <meerkat/import.h>
#include <meerkat/map.h>
#include <pthread.h>

#include "portable.h"

#define NS_PIE   "urn:xmpp:pie:0"
/* Of the first drafts; older versions of ejabberd write it. */
#define NS_PIE_OLD "http://www.xmpp.org/extensions/xep-0227.html#ns"
#define NS_SCRAM NS_PIE "#scram"
#define NS_FAST  "urn:xmpp:fast:0"
/* With the value "true" on <user/> or <room/>: the children are additions to an account or a room that
 * exists. It is never created, and keeps its password or its settings. */
#define MK_PORTABLE_EXISTING "meerkat-existing"
/* With the value "true" on <user/>: the password is the real one, although it is the account's name. */
#define MK_PORTABLE_REAL_PASSWORD "meerkat-real-password"
/* On <user/> or <room/>, for holder.c. CREATED changes when the source creates the name anew; REVISION does
 * then, and at other times too. ARCHIVE identifies its archive. OLDEST is the time of the oldest message that
 * the source has archived for it, in ms since 1970, or 0 if it has none. NEWEST is that of the newest one.
 * All of these are read at one instant. OLDEST_OF_ALL, which may be on <server-data/> instead, is OLDEST for
 * all archives of the source. A <domain/> may have CREATED, too. */
#define MK_PORTABLE_CREATED  "meerkat-created"
#define MK_PORTABLE_REVISION "meerkat-revision"
#define MK_PORTABLE_ARCHIVE  "meerkat-archive"
#define MK_PORTABLE_OLDEST   "meerkat-oldest"
#define MK_PORTABLE_NEWEST   "meerkat-newest"
#define MK_PORTABLE_OLDEST_OF_ALL "meerkat-oldest-of-all"
/* On <server-data/>: "KIND" or "KIND:NAME" of the server's storage that the document has in full. It stays
 * the same when that storage gets another path, host or password. */
#define MK_PORTABLE_SOURCE "meerkat-source"
/* On <server-data/>: the namespaces or names, with spaces between, of those children of <user/>,
 * <room/> and <service/> for which the source has no table. */
#define MK_PORTABLE_LACKS "meerkat-lacks"
/* On <server-data/>: parts of the source could not be read, and MK_PORTABLE_LACKS has their elements. The
 * words "accounts" and "rooms" tell that some of those are missing, and "suspensions" that these are. */
#define MK_PORTABLE_UNREAD "meerkat-unread"
/* With the value "true" on an empty <user/> or <room/>: it has the digest that marks_send has sent. */
#define MK_PORTABLE_UNCHANGED "meerkat-unchanged"
#define MK_PORTABLE_DIGEST_DIGITS 32
/* With the value "true" on <host/>: this dynamic domain was disabled. */
#define MK_PORTABLE_DISABLED "meerkat-disabled"
/* The first child of <server-data/>, of MK_PORTABLE_NS_ACCOUNT. It has a <name jid='...'/> for each account
 * and room, with the attributes above, those of census_kinds, the times oldest, newest, active and
 * oldest-file, and the digest keys. */
#define MK_PORTABLE_SURVEY "survey"
/* Of <suspended>REASON</suspended> in <user/>, and of <damaged/>: a sync must remove nothing of it. */
#define MK_PORTABLE_NS_ACCOUNT "urn:meerkat:portable:account"

#define CANCELLED "nobody waits for it any more, or the plugin or the server is stopping"
/* Adds a line to the text of an error. */
#define explain(error, ...) (mk_buf_printf(error, __VA_ARGS__), mk_buf_addc(error, '\n'))

/* For a sum of digests, in which the order does not matter. */
static inline uint64_t digest_mixed(uint64_t h)
{
	h = (h ^ h >> 32) * UINT64_C(0x9e3779b97f4a7c15);
	return h ^ h >> 29;
}

/* ---- domains.c; jobs ----------------------------------------------------------------------- */

struct domains { struct mk_jid **v; size_t n; struct mk_map by_name; };
/* NULL if l lacks it. */
const struct mk_jid *domains_get(const struct domains *l, struct mk_str name);
/* Unless l has it already. Returns where l keeps a number for it, which is 0 at first. */
uint64_t *domains_add(struct domains *l, const struct mk_jid *domain);
/* That number, or 0 if l lacks the domain. */
uint64_t domains_number(const struct domains *l, const struct mk_jid *domain);
/* All domains in the order of their names, disabled ones too; or only that of this address, if it exists. */
struct domains domains_find(const struct mk_jid *only);
void domains_free(struct domains *l);

/* Calls fn for each part that the domain's plugins give, until it returns false. */
typedef bool part_fn(struct mk_inst *i, const struct mk_portable_svc *s, void *arg);
void parts_each(const struct mk_jid *domain, part_fn *fn, void *arg);
/* Asks the room's plugin, and changes nothing. 1 if the room exists, else 0 or the plugin's error. */
int parts_find_room(struct mk_store *st, const struct mk_jid *domain, const struct mk_jid *room);

/* ---- export.c ------------------------------------------------------------------------------ */

/* Writes all of out, and empties it. 0 or an errno. */
int export_write(int fd, struct mk_buf *out);

/* ---- tally.c: counts of results ---------------------------------------------------------- */

struct tally {
	pthread_mutex_t lock;
	struct line { struct line *next; const char *what, *result, *example; uint64_t n; } *lines;
	struct mk_arena *arena;
	struct line *last;             /* that was added                        */
	uint32_t kinds;
	struct mk_buf left;            /* hashes of the addresses of which something was left */
};
void tally_begin(struct tally *t);
/* user is kept as the example if this result is new. Any thread. */
void tally_add(struct tally *t, const char *what, const char *result, uint64_t n,
	const struct mk_jid *user);
/* Whether a result that begins with "left" has named the user since tally_forget_left. */
bool tally_has_left(const struct tally *t, const struct mk_jid *user);
void tally_forget_left(struct tally *t);
void tally_end(struct tally *t, portable_row_fn *row, void *arg);

/* ---- credentials.c ------------------------------------------------------------------------ */

/* The keys of a table's value as <scram-credentials/>. */
void credentials_write(struct mk_str keys, struct mk_portable *p);
/* Appends the keys in e to keys, which holds MK_SCRAM_KEYS_MAX bytes, *n of them used. Returns NULL, or
 * an error text. */
const char *credentials_read(const struct mk_elem *e, uint8_t *keys, size_t *n);
/* What ejabberd writes in the place of a password: "scram:..." */
const char *credentials_read_old(struct mk_str text, uint8_t *keys, size_t *n);

/* ---- suspension.c ------------------------------------------------------------------------- */

/* Writes <suspended/> if the user is suspended. */
void suspension_write(const struct mk_jid *user, struct mk_portable *p);
/* The reason, if ejabberd or MongooseIM has set this password to ban somebody; else NULL. */
const char *suspension_in_password(const char *password);
/* Removes any sign of a suspension from <user/>. If there was one, replaces *reason, which the caller
 * passes to mk_free. */
void suspension_take(struct mk_elem *user, char **reason);

/* ---- an account -------------------------------------------------------------------------- */

/* The id that was made last, and the first one of its time. */
struct last_uid { int64_t first, uid; };

extern const struct mk_portable_ops part_ops;
#define HANDLE(...) { .ops = &part_ops, __VA_ARGS__ }

/* The handle that a part gets. Initialize it with HANDLE. */
struct mk_portable {
	const struct mk_portable_ops *ops;     /* first, where the daemon looks */
	/* export */
	struct mk_buf *out;
	const char *ns[8];             /* namespaces of what is open            */
	const char *name[8];
	unsigned open;
	struct mk_arena *arena;        /* of those                              */
	bool (*flush)(struct mk_portable *p);
	void *state;                   /* mk_portable_state                     */
	struct mk_elem *into;          /* for a comparison: gets what is put, in the place of out */
	struct mk_elem *outer[8];      /* into, before each open element        */
	/* import */
	const struct mk_jid *user;
	uint32_t took, lefts;          /* counted when the call has succeeded   */
	struct { const char *why; uint32_t n; } left[24];
	bool is_trial, is_new, is_sync;
	void (*differs)(struct mk_portable *p, const char *item, bool is_missing);
	void (*displaced)(struct mk_portable *p, struct mk_elem *e, const char *why);
	struct comparison *comparison; /* in read, with the part that reads     */
	const struct mk_portable_svc *part;
	struct last_uid *last;      /* of the account                        */
};

/* Adds the counts that a plugin's call has reported to the tally. */
void parts_count(const struct mk_portable *p, const char *what, struct tally *t);
/* The same, but labels the imported items with `result`. */
void parts_count_as(const struct mk_portable *p, const char *what, const char *result, struct tally *t);

#endif
