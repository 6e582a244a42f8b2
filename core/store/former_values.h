/*
 * store/former_values.h - the values that any node has had in the last seven days
 *
 * A row has a subject, a value, and the time since which that value is out of use. A node that has another
 * value sets that time, and a node that has this value clears it. So nothing is written while the nodes
 * agree, and no days pass while the server or a plugin is off. All functions block.
 */
#ifndef MK_STORE_FORMER_VALUES_H
#define MK_STORE_FORMER_VALUES_H

#include <meerkat/map.h>
#include <meerkat/store.h>

#define MK_FORMER_MS (7 * INT64_C(86400000))
/* As a domain: all domains. As a host type: the unknown one of imported or restored data. */
#define MK_FORMER_ANY "*"
/* The value of a row that only says that its subject exists. */
#define MK_FORMER_NONE "-"

extern const struct mk_table mk_former_table;

/* These numbers are stored. */
enum mk_former_kind {
	MK_FORMER_SETTING = 1,   /* of a setting, a number */
	MK_FORMER_HOST_TYPE = 2, /* of a domain, the name of its host type */
	MK_FORMER_UPGRADE = 3,   /* one row, which never expires (retention/upgrade.h) */
	MK_FORMER_RESTORE = 16,  /* likewise, with the time of the last restore (restored.h) */
	MK_FORMER_FIRST_DOMAIN = 17, /* of a host type (main/first_domain.h) */
};

struct mk_former {
	struct mk_former *next;
	enum mk_former_kind kind;
	const char *subject, *value;
	int64_t since_ms; /* 0: no node has noticed that it is out of use */
};

/* A value that this node has now. The key is the subject. */
struct mk_own_value {
	struct mk_map_item item;
	const char *value;
	void *data;      /* the caller's */
	bool was_stored; /* result: this value had a row */
};
/* Copies the strings to the store's arena. */
void mk_former_own(struct mk_store *st, struct mk_map *own, const char *subject, const char *value,
	void *data);

/* Stores the own values, and dates or deletes the other values of their subjects. *others gets the rows that
 * remain besides the own ones, in the store's arena. Returns an error if reading fails, or else the number of
 * failed writes. */
int mk_former_sync(struct mk_store *st, enum mk_former_kind kind, struct mk_map *own,
	struct mk_former **others);

/* These return 0 or an error. mk_former_get fills in since_ms. */
int mk_former_get(struct mk_store *st, struct mk_former *f);
int mk_former_put(struct mk_store *st, const struct mk_former *f);
int mk_former_delete(struct mk_store *st, const struct mk_former *f);
/* Stores that the domain has data which unknown settings have kept. */
int mk_former_put_unknown(struct mk_store *st, const char *domain);
/* Whether a node whose clock was ahead has written that time. */
bool mk_former_is_ahead(const struct mk_former *f);

/* After a restore: the seven days begin anew. 0, or an error after a line in d. */
int mk_former_restored(struct mk_diag *d);

#endif
