/*
 * sql/primary.h - chooses the host that has the current data (meerkat/generation.h)
 *
 * The one row of the table meerkat_generation has the generation, and the host for which it was raised.
 * Any thread that may block.
 */
#ifndef SQL_PRIMARY_H
#define SQL_PRIMARY_H

#include <pthread.h>
#include <stdatomic.h>
#include <meerkat/generation.h>

#include "../remote/audit.h"

#define GENERATION_CREATE "CREATE TABLE meerkat_generation (id INTEGER NOT NULL PRIMARY KEY, " \
	"generation BIGINT NOT NULL, host TEXT NOT NULL, server TEXT NOT NULL)"
#define GENERATION_READ "SELECT generation, host, server FROM meerkat_generation WHERE id = 1"

#define PLACES_MAX 64
struct place {
	char host[256];                /* a name, an address or the path of a socket */
	char address[80];              /* one of the host's, or ""              */
};
struct places { struct place v[PLACES_MAX]; unsigned n; };

/* What an attempt to connect has found. */
struct host_state {
	char server[64];               /* as in struct mk_generation            */
	bool has_table;
	struct mk_generation stored;
	/* After a failure. */
	bool is_standby;
	char reason[256];
};

struct primary_ops {
	/* Replaces the last place by one for each of its addresses. May be NULL. */
	void (*resolve)(struct places *p);
	/* 0 if the host takes writes. Otherwise c stays closed: -MK_EAGAIN, or -MK_EIO if only an operator
	 * can help. *out is zeroed. */
	int  (*open)(struct mk_backend_conn *c, const struct place *place, struct host_state *out);
	void (*close)(struct mk_backend_conn *c);
	/* Writes the row, but never lowers its number. */
	bool (*store)(struct mk_backend_conn *c, const struct mk_generation *g);
};

struct primary {
	/* The backend sets these before primary_init. */
	const struct primary_ops *ops;
	struct mk_inst *inst;
	const void *conf;
	const char *hosts;
	char database[256];            /* see meerkat/generation.h              */
	bool is_dry_run;

	_Atomic int64_t number;        /* of `known`; a connection with a lower one has to be opened again */
	pthread_mutex_t lock;          /* for the rest, and for the files       */
	struct mk_generation known;
	struct place current;          /* host "": all hosts have to be compared */
	int64_t warned_at;             /* the generation at the last warning    */
};

/* For the plugin's check(). 0, or -MK_EINVAL after mk_conf_refuse. */
int  primary_check_setting(const struct mk_conf_view *v, const char *hosts, struct mk_diag *d);
void primary_init(struct primary *p);
void primary_fini(struct primary *p);
/* Opens c, and returns its generation. Otherwise an error as from primary_ops.open, with a reason. */
int64_t primary_connect(struct primary *p, struct mk_backend_conn *c, char reason_out[256]);
/* For mk_generation_watch. c is closed before and afterwards. */
enum mk_host_comparison primary_compare(struct primary *p, struct mk_backend_conn *c);
/* For `meerkatctl check`: tries each of several hosts with c, which is closed before and afterwards. */
void primary_audit(struct primary *p, struct mk_backend_conn *c, struct audit *a);

#endif
