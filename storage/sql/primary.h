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
/* For `meerkatctl check`, in a transaction that is rolled back. */
#define WRITE_PROBE { "INSERT INTO meerkat_generation VALUES (2, 0, '', '')", \
	"UPDATE meerkat_generation SET generation = 1 WHERE id = 2", \
	"DELETE FROM meerkat_generation WHERE id = 2", "ROLLBACK", NULL }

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
	bool is_read_only;             /* may also be set after a failure       */
	char reason[256];              /* of a failure                          */
};

#define READ_ONLY_REASON "the server is read-only"

/* What primary_connect has found for a connection. */
struct primary_link {
	int64_t generation;
	unsigned epoch;
	bool is_read_only;             /* no write may be sent                  */
};

struct primary_ops {
	/* Replaces the last place by one for each of its addresses. May be NULL. */
	void (*resolve)(struct places *p);
	/* After a failure, c stays closed: -MK_EAGAIN, or -MK_EIO if only an operator can help. *out is
	 * zeroed. */
	int  (*open)(struct mk_backend_conn *c, const struct place *place, struct host_state *out);
	void (*close)(struct mk_backend_conn *c);
	/* Writes the row, but never lowers its number. */
	bool (*store)(struct mk_backend_conn *c, const struct mk_generation *g);
	/* For a read-only host: NULL if it does not replicate. Otherwise the words that follow
	 * READ_ONLY_REASON. */
	const char *(*why_standby)(struct mk_backend_conn *c);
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
	_Atomic unsigned epoch;        /* likewise; rises when the host begins or ceases to refuse writes */
	_Atomic bool is_read_only;
	_Atomic mk_usec compare_at;    /* while is_read_only                    */
	pthread_mutex_t lock;          /* for the rest, and for the files       */
	struct mk_generation known;
	struct place current;          /* host "": all hosts have to be compared */
	int64_t warned_at;             /* the generation at the last warning    */
};

/* For the plugin's check(). 0, or -MK_EINVAL after mk_conf_refuse. */
int  primary_check_setting(const struct mk_conf_view *v, const char *hosts, struct mk_diag *d);
void primary_init(struct primary *p);
void primary_fini(struct primary *p);
/* Opens c. 0, or an error as from primary_ops.open, with a reason. */
int  primary_connect(struct primary *p, struct mk_backend_conn *c, struct primary_link *out,
	char reason_out[256]);
/* Before each transaction. True: the caller must connect again. */
bool primary_is_due(struct primary *p, const struct primary_link *link);
/* The host has refused a write as read-only, so it may have become a standby. */
void primary_note_read_only(struct primary *p);
/* For mk_generation_watch. c is closed before and afterwards. */
enum mk_host_comparison primary_compare(struct primary *p, struct mk_backend_conn *c);
/* For `meerkatctl check`: tries each of several hosts with c, which is closed before and afterwards. */
void primary_audit(struct primary *p, struct mk_backend_conn *c, struct audit *a);
/* For mk_checks.health: reports a host that is only read. */
void primary_health(const struct primary *p, struct audit *a);

#endif
