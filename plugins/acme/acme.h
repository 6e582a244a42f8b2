/*
 * acme/acme.h - what the files of the plugin share
 *
 * Functions run in jobs unless they say otherwise. Times are milliseconds since 1970, as they are stored.
 */
#ifndef ACME_H
#define ACME_H

#include <meerkat/certificates.h>
#include <meerkat/check.h>
#include <meerkat/map.h>
#include <meerkat/svc/http-policy.h>
#include <meerkat/svc/http.h>
#include <pthread.h>
#include <stdatomic.h>

#include "names.h"
#include "policy.h"

#define NAMES_MAX 100                  /* in one certificate                    */

enum challenge_type { TLS_ALPN_01, HTTP_01, DNS_01 };
enum { HTTP_01_PORT = 80, TLS_ALPN_01_PORT = 443 };
enum { M_ORDERS, M_ISSUED, M_FAILURES };

struct settings {
	const char *directory, *email, *ca_file, *dns_hook, *eab_id, *eab_key;
	int challenge;                 /* enum challenge_type                   */
	bool reuse_key;
	struct mk_conf_list names, exclude;
	int64_t orders_per_hour, check_interval, retry_delay;
};

struct acme {
	pthread_mutex_t lock;          /* of domains and challenges             */
	struct mk_map domains;         /* domains.c                             */
	struct mk_json *challenges;    /* challenge.c; NULL: none               */
	atomic_bool has_served;        /* the start or the upgrade is over      */
	atomic_bool has_work;
	_Atomic mk_usec reloaded_at;
	mk_usec reconciled_at;         /* domains_sync's                        */
	mk_usec passed_at;             /* renew_run's                           */
};

/* ---- tables.c: these return 0 or -MK_EIO; a missing row reads as an empty one ---- */

struct account {
	const char *directory;
	const char *key;               /* PEM                                   */
	const char *url, *email;       /* as the CA has them; url "": not registered */
	int64_t spent_until;           /* the order budget (policy.h)           */
	int64_t paused_until;          /* by the CA's Retry-After               */
};
/* An order for which the CA may have issued a certificate that is not stored yet. */
struct stored_order {
	const char *domain;
	const char *url, *key;         /* url "": there is none                 */
	int64_t purpose;               /* a hash of what was ordered, and by which account */
	int64_t created_at;
};
extern const struct mk_table records, *const tables[];
void record_read(struct mk_store *st, const char *domain, struct mk_row row, struct record *out);
int record_load(struct mk_store *st, const char *domain, struct record *out);
int record_save(struct mk_store *st, const struct record *from);
int record_delete(struct mk_store *st, const char *domain);
int account_load(struct mk_store *st, const char *directory, struct account *out);
int account_save(struct mk_store *st, const struct account *from);
int stored_order_load(struct mk_store *st, const char *domain, struct stored_order *out);
int stored_order_save(struct mk_store *st, const struct stored_order *from);
int stored_order_delete(struct mk_store *st, const char *domain);

/* ---- client.c ---- */

extern const struct mk_http_policy_svc client_policies;

/* ---- wanted.c: "domain" includes an extra name that is below no domain ---- */

bool wanted_is_domain(const struct settings *s, const char *domain);
void wanted_each_domain(const struct settings *s, void (*fn)(void *arg, const char *domain), void *arg);
/* The names for its certificate, its own first. */
const char *wanted_names(struct mk_arena *a, const struct settings *s, const char *domain);
/* Whether a CA could certify it. It may begin with "*.". Any thread. */
bool wanted_is_host(const char *name);

/* ---- domains.c ---- */

/* What this node knows of a domain. */
struct domain {
	struct record record;          /* without chain and key                 */
	int64_t requested_at;          /* by `acme renew`                       */
	mk_usec examined_at;           /* by renew.c; 0: not since its last certificate */
	mk_usec waiting_since;
};
int  domains_start(struct mk_inst *i);
void domains_stop(struct mk_inst *i);
/* Reads and installs what has changed. True once per check_interval. */
bool domains_sync(struct mk_inst *i, struct mk_store *st);
/* Copies of all, in a. */
size_t domains_list(struct mk_inst *i, struct mk_arena *a, struct domain **out);
/* Stores r, and tells all nodes. -MK_ENOENT: the domain is gone; -MK_EIO. */
int  domains_save(struct mk_inst *i, struct mk_store *st, const struct record *r);
void domains_examined(struct mk_inst *i, const char *domain);
void domains_request(struct mk_inst *i, const char *domain);

/* ---- wait.c ---- */

/* The error of an interrupted order. An upgrade may have stopped waiting by the time that it is read. */
#define INTERRUPTED "interrupted"
/* True while a stop or an upgrade waits for the job. */
bool wait_is_interrupted(const struct mk_inst *i);
/* False if it was interrupted. */
bool wait_ms(const struct mk_inst *i, int64_t ms);
/* Runs fn on a worker, and waits for its wait_finish. text lasts until then. -MK_ECLOSED: interrupted. */
struct call;
typedef void call_fn(struct mk_inst *i, const char *text, struct call *c);
int64_t wait_for_worker(struct mk_inst *i, call_fn *fn, const char *text);
void wait_finish(struct call *c, int64_t result);

/* ---- lookup.c ---- */

/* A hash of the host's addresses, above 0. 0: DNS says that it has none. Negative: no answer. */
int64_t lookup_addresses(struct mk_inst *i, const char *host);

/* ---- challenge.c, hook.c ---- */

#define CHALLENGE_PATH "/.well-known/acme-challenge/"
#define CHALLENGE_UNKNOWN "no such challenge\n"

struct challenge { const char *host, *token, *key_authorization; };
int challenge_start(struct mk_inst *i);
/* Returns NULL once the CA can see the answers, else the reason. Withdraw them in both cases. */
const char *challenge_publish(struct mk_inst *i, const struct settings *s, struct mk_arena *a,
	const struct challenge *v, size_t n);
void challenge_withdraw(struct mk_inst *i, const struct settings *s, struct mk_arena *a,
	const struct challenge *v, size_t n);
/* Runs argv. NULL, or why it failed. */
const char *hook_run(struct mk_inst *i, struct mk_arena *a, const char *const *argv);

/* ---- renew.c, status.c ---- */

void renew_run(struct mk_inst *i, struct mk_store *st);
extern const struct mk_command *const commands[];
void status_update_gauges(struct mk_inst *i);
/* Any thread. */
void status_clear_gauges(struct mk_inst *i);
void status_health(struct mk_inst *i, struct mk_check *c, struct mk_store *st);

/* ---- probe.c ---- */

void probe_domain(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain, struct mk_store *st);

#endif
