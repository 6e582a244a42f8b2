/*
 * meerkat/svc/portable.h - "svc:portable/1": export and import of account data (XEP-0227)
 *
 * `meerkatctl account export` writes all that accounts have as XML, and `account import` reads it.
 * A plugin that keeps something for accounts gives this service for its part; many plugins do.
 * Elements that no plugin imports are left out, and the operator is told.
 */
#ifndef MK_SVC_PORTABLE_H
#define MK_SVC_PORTABLE_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_portable;            /* the state of one account's export or import */

/* A child of <user/>. */
struct mk_portable_takes {
	const char *name, *xmlns;      /* name NULL: the end of a list          */
	/* Where a large element may be split: between its children (1), between its grandchildren (2),
	 * or never (0), in which case it is skipped above 4 MB. Each piece is an element of the same
	 * name with part of the content. */
	uint32_t cut;
};

/* It may call mk_store_job_end, as the body of a walk may (cursor.h). */
typedef int mk_portable_address_fn(void *arg, struct mk_str address);

/* In jobs. user: bare, of this server. 0, or -MK_EAGAIN and -MK_EIO: storage can't be used. */
struct mk_portable_svc {
	uint32_t size;
	const char *what;              /* for people: "contacts"                */
	const struct mk_portable_takes *takes;         /* may be NULL           */
	/* Exports the user's data into p. Return 1 to be called again for more. Rows read so far are
	 * freed between calls, so keep the position in mk_portable_state. May be NULL. */
	int (*write)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		struct mk_portable *p);
	/* Imports e, and reports the outcome with mk_portable_took and mk_portable_left. Must be
	 * idempotent. The account may not exist yet: it is created after all its data is stored. May be
	 * NULL. */
	int (*read)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *e, struct mk_portable *p);
	/* Called after the last element of an account that had an element listed in takes, even if
	 * another plugin imported that element. May be NULL. */
	int (*end)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p);

	/* ---- rooms, which a document has as <room jid='...'/> of MK_NS_PORTABLE_ROOM ---- */

	/* If set, read and end are also called for rooms, with the room's address as user. */
	bool of_rooms;
	/*
	 * Only the plugin that claims the room's address (claim.h) sets these two.
	 *
	 * find returns 1 if the room exists, 0 if it does not and no data of an earlier one
	 * remains, and -MK_ECONFLICT if it exists as a temporary room. It is called again with
	 * mk_portable_is_new if no import has made that room. It may then discard one that is nobody's.
	 * It may return the -MK_EPERM of mk_room_check_address.
	 *
	 * make creates the room, or updates an existing one (see mk_portable_is_new). all holds the
	 * room's elements that are listed in takes. Other plugins' data for the room is already
	 * durable. -MK_EINVAL: the elements don't describe a valid room.
	 */
	int (*find)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room, struct mk_portable *p);
	int (*make)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		const struct mk_elem *all, struct mk_portable *p);

	/* ---- services, which a document has as <service jid='...'/> of MK_NS_PORTABLE_SERVICE ---- */

	/* If set, read is called only for the service whose address the plugin claims, with that
	 * address as user. */
	bool of_services;

	/*
	 * ---- `import verify` and `import --sync`; all may be NULL ----
	 *
	 * Both compare the document with what write gives, item by item. The items of an element are as deep
	 * as takes.cut, and are told apart by their attributes id, jid, node, var and name. With --sync, read
	 * gets only the items that are new or changed. A part that is not written is named as not compared.
	 */

	/* Replaces the default comparison for a part that is too large for memory. Reports items of e
	 * that the user lacks with mk_portable_differs, and the number of items in e with
	 * mk_portable_took. With mk_portable_is_sync, read then gets the whole part and skips items
	 * that exist already. */
	int (*compare)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *e, struct mk_portable *p);
	/* e is from write, with only the items that were imported, and are now gone at the source. Removes
	 * them, or says by mk_portable_left why they stay. A trial only counts. PubSub items come without
	 * their payloads. A part that is not written gets an empty element of takes, if the
	 * source had that element and has lost it. */
	int (*remove)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *e, struct mk_portable *p);
	/* As write, for a room or a service. */
	int (*write_room)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		struct mk_portable *p);

	/* May be NULL: calls fn with the plugin's service below the domain, and with each stored
	 * room, until fn fails. The export of a domain then has what write_room gives for them. Only one part
	 * of a plugin sets it. */
	int (*each_address)(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
		mk_portable_address_fn *fn, void *arg);

	/* For `import --senders`; may be NULL. Gives the stored messages of e that lack a sender
	 * the one that they have in e, and changes nothing else. */
	int (*add_senders)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *e, struct mk_portable *p);

	/* For the report; they start with a lower-case letter. A part that imports something and
	 * has no remove says why its items stay when the source has lost them. One that has neither write,
	 * write_room nor compare says why. Both may be NULL. */
	const char *why_kept, *why_not_compared;
	/* Beside find and make; may be NULL. Erases the room and its archive, if it exists, so
	 * that another one can be imported at once. It leaves no tombstone, and tells only those who are in
	 * it. A trial changes nothing, and returns 1 if there are such people. A part with of_rooms is
	 * called afterwards, and never for a trial, to erase what it has of the room. */
	int (*discard)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *room,
		struct mk_portable *p);

	/*
	 * The names of the tables on which write, write_room and compare depend, with spaces between them.
	 * A sync reads those in bulk to see which accounts have changed here. If it is NULL, the sync calls
	 * write for each account instead. A table's key begins with the domain and the local part. With
	 * ":address" behind its name, the second column has the bare address, and with ":user" the column
	 * of mk_table.user has. For a room, it is always the second column. Since 1.73.
	 */
	const char *tables;
};
#define MK_NS_PORTABLE_ROOM "urn:meerkat:portable:room"
#define MK_NS_PORTABLE_SERVICE "urn:meerkat:portable:service"
/* A part that takes <password/> of this namespace is called with a domain as user. The text is
 * the base64 of its administrator's keys (mk_scram_keys_make), or empty if it has none. */
#define MK_NS_PORTABLE_DOMAIN "urn:meerkat:portable:domain"

/* ---- in write ---- */

/* Writes a copy of e into <user/>, or into the element that was opened last. */
MK_API void mk_portable_put(struct mk_portable *p, const struct mk_elem *e);
/* Like mk_portable_put, but leaves e open: later elements become its children until mk_portable_close.
 * For data that is too large for memory. It may stay open between calls of write. */
MK_API void mk_portable_open(struct mk_portable *p, const struct mk_elem *e);
MK_API void mk_portable_close(struct mk_portable *p);
/* Memory of this part, zeroed at first, which stays until write returns 0. */
MK_API void *mk_portable_state(struct mk_portable *p, size_t bytes);
/* Whether it is written for a comparison. Then put also defaults, and other forms that read takes. */
MK_API bool mk_portable_is_compared(const struct mk_portable *p);

/* ---- in read and end ---- */

/* True in a dry run: report the outcome, but store nothing. */
MK_API bool mk_portable_is_trial(const struct mk_portable *p);
/* Whether the account is new here, so that nobody uses it. */
MK_API bool mk_portable_is_new(const struct mk_portable *p);
/* Report that n items were imported, or that n were skipped. why starts with a lower-case letter, and
 * must stay valid until the function returns. write may report skipped items, too. */
MK_API void mk_portable_took(struct mk_portable *p, uint32_t n);
MK_API void mk_portable_left(struct mk_portable *p, uint32_t n, const char *why);
/* Makes an id like mk_uid's for an imported item with this time. name distinguishes the item, for
 * example by its original id. Importing the same document again gives the same ids, in document order.
 * An id can't encode a time before 2020. */
MK_API int64_t mk_portable_uid(struct mk_portable *p, int64_t wall_ms, struct mk_str name);
/* Whether only what is new or changed since an earlier import is wanted. In
 * write it tells the comparison of --sync from that of `import verify`. */
MK_API bool mk_portable_is_sync(const struct mk_portable *p);
/* In read with mk_portable_is_sync: new items have displaced those that e names, in the form of
 * write. They are reported for this reason, unless the source has dropped them too. */
MK_API void mk_portable_displaced(struct mk_portable *p, struct mk_elem *e, const char *why);
/* In compare, after all that may fail: this item is missing here, or else different. */
MK_API void mk_portable_differs(struct mk_portable *p, const char *item, bool is_missing);

/* Only for the plugin that calls this service. It defines struct mk_portable, whose first member
 * points to this table. The functions above call through it. */
struct mk_portable_ops {
	uint32_t size;
	void (*put)(struct mk_portable *p, const struct mk_elem *e);
	void (*open)(struct mk_portable *p, const struct mk_elem *e);
	void (*close)(struct mk_portable *p);
	void *(*state)(struct mk_portable *p, size_t bytes);
	bool (*is_compared)(const struct mk_portable *p);
	bool (*is_trial)(const struct mk_portable *p);
	bool (*is_new)(const struct mk_portable *p);
	void (*took)(struct mk_portable *p, uint32_t n);
	void (*left)(struct mk_portable *p, uint32_t n, const char *why);
	int64_t (*uid)(struct mk_portable *p, int64_t wall_ms, struct mk_str name);
	bool (*is_sync)(const struct mk_portable *p);
	void (*displaced)(struct mk_portable *p, struct mk_elem *e, const char *why);
	void (*differs)(struct mk_portable *p, const char *item, bool is_missing);
};

MK_END_DECLS
#endif
