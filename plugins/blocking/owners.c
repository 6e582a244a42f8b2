/*
 * blocking/owners.c - which accounts may have lists, without asking storage
 *
 * One bit for each hash of an account, shared by all threads. A bit is set by a scan of the table after
 * the start, and whenever lists are read or changed. No bit is cleared, so false positives occur.
 */
#include <stdatomic.h>

#include <meerkat/hash.h>

#include "blocking.h"

#define BITS (1u << 22)
#define PAGE 200                       /* rows that one job reads               */

static _Atomic uint64_t bits[BITS / 64];

static uint64_t bit_of(struct mk_str domain, struct mk_str user)
{
	return (mk_hash_str(domain) * 31 + mk_hash_str(user)) % BITS;
}

static void set(uint64_t bit) { atomic_fetch_or(&bits[bit / 64], UINT64_C(1) << bit % 64); }

void owners_add(const struct mk_jid *account)
{
	set(bit_of(mk_jid_domain(account), mk_jid_local(account)));
}

bool owners_may_have(const struct mk_jid *account)
{
	uint64_t bit = bit_of(mk_jid_domain(account), mk_jid_local(account));

	return (atomic_load(&bits[bit / 64]) >> bit % 64 & 1) != 0;
}

/* ---- the scan ------------------------------------------------------------------------------ */

enum { UNKNOWN, SCANNING, KNOWN };
struct owners { _Atomic int state; };
struct scan { char *domain, *user; bool has_more; };   /* the last key; NULL at first */

static void scan_page(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct scan *s = data;
	struct mk_value after[2] = { { 0 }, { 0 } };
	struct mk_str domain = MK_STR_NONE, user = MK_STR_NONE;
	struct mk_rows rows;

	if (s->domain != NULL) {
		after[0] = mk_textz(s->domain);
		after[1] = mk_textz(s->user);
	}
	if (mk_scan(st, &blocking_table, MK_STR_NONE, s->domain != NULL ? after : NULL, PAGE, &rows) !=
	    MK_STORE_OK) {
		owners_rescan(i);
		return;
	}
	for (uint32_t k = 0; k < rows.n; k++) {
		domain = mk_value_str(&rows.row[k].v[0]);
		user = mk_value_str(&rows.row[k].v[1]);
		set(bit_of(domain, user));
	}
	if (rows.n == 0 || !rows.more) {
		int scanning = SCANNING;
		atomic_compare_exchange_strong(&((struct owners *)mk_inst_data(i))->state, &scanning, KNOWN);
		mk_log(i, MK_DEBUG, "accounts with lists are known", NULL);
		return;
	}
	s->has_more = true;
	mk_free(s->domain);
	mk_free(s->user);
	s->domain = mk_strndup(domain.p, domain.n);
	s->user = mk_strndup(user.p, user.n);
}

static void page_done(struct mk_inst *i, void *data)
{
	struct scan *s = data;

	if (s->has_more) {
		s->has_more = false;
		mk_job(i, scan_page, page_done, s);
		return;
	}
	mk_free(s->domain);
	mk_free(s->user);
	mk_free(s);
}

void owners_scan(struct mk_inst *i)
{
	struct owners *o = mk_inst_data(i);
	int unknown = UNKNOWN;

	if (atomic_compare_exchange_strong(&o->state, &unknown, SCANNING))
		mk_job(i, scan_page, page_done, mk_alloc(sizeof(struct scan)));
}

void owners_rescan(struct mk_inst *i)
{
	atomic_store(&((struct owners *)mk_inst_data(i))->state, UNKNOWN);
}

bool owners_are_known(const struct mk_inst *i)
{
	return atomic_load(&((struct owners *)mk_inst_data(i))->state) == KNOWN;
}

void owners_start(struct mk_inst *i) { mk_inst_set_data(i, mk_alloc(sizeof(struct owners))); }

void owners_stop(struct mk_inst *i) { mk_free(mk_inst_data(i)); }
