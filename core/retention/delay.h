/*
 * retention/delay.h - delays the settings that delete users' content (public half: meerkat/retention.h)
 */
#ifndef MK_RETENTION_DELAY_H
#define MK_RETENTION_DELAY_H

#include "plugin/inst.h"
#include "store/former_values.h"

/* Subjects that are neither a setting nor a domain. */
#define MK_DELAY_ALL_DOMAINS "all domains"
#define MK_DELAY_ROOMS "storage.rooms"
/* Reports name so many delays; `retention pending` lists all. */
#define MK_DELAYS_SHOWN 20

/* ---- main thread; none of these blocks ---- */

/* values: the settings with which p is about to run on that host type. Replaces them by those in force. */
void mk_delay_settings(const struct mk_plugin *p, const char *type, void *values);
/* For a dry run: warns of the delays that these settings of i would cause. */
void mk_delay_preview(const struct mk_inst *i, void *values, struct mk_diag *out);
/* i stops, so this node no longer has its values. */
void mk_delay_forget(const struct mk_inst *i);
/* A reload has given the domain another host type. */
void mk_delay_domain(const char *domain, const char *former_type, const char *type);
/* Adds a warning for each delay. */
void mk_delays_describe(struct mk_diag *d);

/* ---- any thread ---- */

struct mk_delay {
	struct mk_delay *next;
	enum mk_former_kind kind; /* of its rows; 0 for missing rooms (retention/rooms.h) */
	const char *key;          /* the subject of its rows */
	const char *subject;      /* for people: a setting or a domain */
	const char *kept, *then;  /* for people: what holds until that time, and what happens then */
	int64_t until_ms;         /* 0: until the operator ends it */
};
/* At most `most` of them, in a. */
struct mk_delay *mk_delays_list(struct mk_arena *a, uint32_t most);
const char *mk_delay_text(struct mk_arena *a, const struct mk_delay *d);
const char *mk_delay_advice(const struct mk_delay *d);
/* Whether name is the path of the setting with this key, or its PLUGIN.KEY. key NULL: of any that deletes. */
bool mk_delay_setting_is_named(const char *key, const char *name);
/* Whether this node has stored all its values since it started. */
bool mk_delays_are_stored(void);
/* The subject to store for an import into the domain, or NULL if a recent one covers it. */
const char *mk_delay_import_subject(const char *domain);

/* ---- these block, and return 0 or an error ---- */

/* Before and after the plugins start. call_main runs a function on the main thread. */
int mk_delays_load(struct mk_store *st);
void mk_delays_start(struct mk_store *st, bool (*call_main)(void (*fn)(void *arg), void *arg));
/* Compares this node with the database, and updates its plugins. If causes is not NULL, it gets the rows that
 * delay something here, in the store's arena. The result is positive after a failure that changes no
 * value in force. */
int mk_delays_refresh(struct mk_store *st, struct mk_former **causes);

#endif
