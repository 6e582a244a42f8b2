/*
 * portable/gone.c - accounts and rooms that an earlier import has made, and that the source no longer has
 *
 * They are only named, since a source may be a part of the old server. Eight bytes are kept for each address
 * of the document. On the thread that reads it.
 */
#include "portable/import.h"

#include <meerkat/hash.h>
#include <stdlib.h>

#include "domain/claim.h"
#include "base/ban.h"

static void add_hash(struct seen *s, struct mk_str text)
{
	uint64_t hash = mk_hash_str(text);

	mk_buf_add(&s->hashes, &hash, sizeof hash);
}

void mk_gone_note(struct seen *s, const struct account *a)
{
	size_t k = 0;

	if (mk_import_is_addition(a))
		return;
	add_hash(s, mk_jid_bare(a->user));
	if (s->last_host != mk_hash_str(mk_jid_domain(a->user)))
		add_hash(s, mk_jid_domain(a->user));
	s->last_host = mk_hash_str(mk_jid_domain(a->user));
	while (k < s->domains_n && s->domains[s->domains_n - 1 - k] != a->domain)
		k++;
	if (k == s->domains_n) {
		s->domains = mk_realloc(s->domains, (k + 1) * sizeof(struct mk_domain *));
		s->domains[s->domains_n++] = a->domain;
	}
}

static int by_value(const void *pa, const void *pb)
{
	const uint64_t *a = pa, *b = pb;

	return (*a > *b) - (*a < *b);
}

static bool has(const struct seen *s, struct mk_str text)
{
	uint64_t hash = mk_hash_str(text);

	return bsearch(&hash, s->hashes.p, s->hashes.n / sizeof hash, sizeof hash, by_value) != NULL;
}

struct asking { struct importing *x; const struct mk_jid *room; const struct mk_inst *host; int result; };

static bool find_room(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct asking *q = arg;
	struct mk_portable p = { .user = q->room, .is_trial = true };

	if (i != q->host || !PART_HAS(s, find))
		return true;
	q->result = s->find(i, q->x->st, q->room, &p);
	return false;
}

static int visit(const struct mk_jid *user, void *arg)
{
	struct importing *x = arg;
	struct asking q = { .x = x, .room = user };
	struct mk_claim_at claim;

	if (!has(&x->seen, mk_jid_domain(user)) || has(&x->seen, mk_jid_bare(user)))
		return 0;
	bool is_room = mk_claim_any(user, &claim) && claim.domain != NULL;
	if (is_room) {
		q.host = claim.claim->inst;
		mk_parts_each(claim.domain, find_room, &q);
	} else {
		enum mk_auth_answer answer = mk_account_exists(x->st, user);
		q.result = answer == MK_AUTH_LATER ? -MK_EAGAIN : answer != MK_AUTH_UNKNOWN;
	}
	if (q.result > 0 && x->c->differs != NULL)
		mk_compare_report(x, user, is_room ? "rooms" : "accounts", NULL, "only here");
	else if (q.result > 0)
		mk_tally_add(&x->tally, is_room ? "rooms" : "accounts", MK_IMPORT_GONE, 1, user);
	return q.result == -MK_EAGAIN || q.result == -MK_EIO ? q.result : 0;
}

int mk_gone_report(struct importing *x)
{
	struct seen *s = &x->seen;
	int r = 0;

	if (s->domains_n == 0 || (x->c->only != NULL && mk_jid_local(x->c->only).n != 0))
		return 0;
	qsort(s->hashes.p, s->hashes.n / sizeof(uint64_t), sizeof(uint64_t), by_value);
	for (size_t k = 0; r == 0 && k < s->domains_n; k++)
		r = mk_baseline_each(x->st, s->domains[k]->jid, visit, x);
	if (r < 0)
		mk_diag_add(x->diag, "storage does not answer");
	return r;
}

void mk_gone_fini(struct seen *s)
{
	mk_buf_free(&s->hashes);
	mk_free(s->domains);
}
