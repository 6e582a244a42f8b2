/*
 * portable/export.c - writes accounts as XML (XEP-0227)
 *
 * Account by account, and each plugin's part in as many steps as it likes: between two of them, nothing that
 * was read is kept.
 */
#include "portable/inner.h"

#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "store/store.h"
#include "base/ban.h"

#define OUT_BYTES (64u << 10)
#define USERS     1000                 /* listed at a time                      */

struct exporting {
	struct mk_portable p;          /* first: what plugins put               */
	const struct mk_portable_conf *c;
	struct mk_store *st;
	struct mk_diag *diag;
	struct mk_buf out;
	int fd, error;                 /* errno of a write that failed          */
	uint64_t accounts, bytes;
	bool has_host;                 /* its start tag is written              */
	/* the account under way */
	const struct mk_jid *user;
	bool is_first;                 /* those in the format's own namespace are written first */
	int result;
};

static bool write_out(struct exporting *x)
{
	for (size_t at = 0; at < x->out.n && x->error == 0; ) {
		ssize_t n = write(x->fd, x->out.p + at, x->out.n - at);
		if (n > 0)
			at += (size_t)n;
		else if (n < 0 && errno != EINTR)
			x->error = errno;
	}
	x->bytes += x->out.n;
	x->c->progress(x->c->arg, x->accounts, x->bytes);
	mk_buf_clear(&x->out);
	return x->error == 0;
}

static bool flush(struct mk_portable *p)
{
	struct exporting *x = (struct exporting *)p;

	return x->out.n < OUT_BYTES || write_out(x);
}

static bool is_of_format(const struct mk_portable_svc *s)
{
	return s->takes != NULL && mk_streq(s->takes->xmlns, NS_PIE);
}

static bool write_part(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct exporting *x = arg;
	int r = 1;

	if (s->write == NULL || is_of_format(s) != x->is_first)
		return true;
	x->p.state = NULL;
	while (r > 0 && x->error == 0) {
		r = s->write(i, x->st, x->user, &x->p);
		mk_store_job_end(x->st);
	}
	while (x->p.open > 1)
		mk_portable_close(&x->p);
	if (r < 0)
		mk_diag_add(x->diag, "%s: the %s can't be read: %s", mk_jid_full(x->user), s->what,
			mk_strerror(-r));
	x->result = r < 0 ? r : x->result;
	return r >= 0;
}

/* Those without accounts are not written. */
static void begin_host(struct exporting *x, const struct mk_domain *d)
{
	if (x->has_host)
		return;
	MK_BUF_LIT(&x->out, "<host jid='");
	mk_escape_attr(&x->out, mk_jid_full(d->jid), strlen(mk_jid_full(d->jid)));
	MK_BUF_LIT(&x->out, "'>\n");
	x->has_host = true;
}

static int write_account(struct exporting *x, const struct mk_domain *d, const struct mk_jid *user)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *e = mk_elem_new(a, "user", NS_PIE);
	struct mk_str keys;

	x->user = user;
	x->result = 0;
	x->p.arena = a;
	mk_elem_set_str(e, "name", mk_jid_local(user));
	begin_host(x, d);
	mk_portable_open(&x->p, e);
	x->is_first = true;
	mk_parts_each(d, write_part, x);
	if (x->result == 0) {
		x->result = mk_account_keys(x->st, user, &keys);
		if (x->result < 0)
			mk_diag_add(x->diag, "%s: the credential source does not answer", mk_jid_full(user));
		else
			mk_credentials_write(keys, &x->p);
		mk_store_job_end(x->st);
	}
	x->is_first = false;
	if (x->result == 0)
		mk_parts_each(d, write_part, x);
	mk_suspension_write(user, &x->p);
	mk_portable_close(&x->p);
	MK_BUF_LIT(&x->out, "\n");
	x->accounts++;
	mk_arena_free(&a);
	return x->result;
}

static bool goes_on(const struct exporting *x)
{
	return x->error == 0 && (x->c->go_on == NULL || x->c->go_on(x->c->arg));
}

/* All of a domain. -MK_EPERM: nobody can list them. */
static int write_accounts(struct exporting *x, const struct mk_domain *d)
{
	struct mk_str domain = mk_jid_domain(d->jid), *users, after = MK_STR_NONE;
	struct mk_arena *page = mk_arena_new(), *next;
	int r = 0, n = USERS;

	while (r == 0 && n == USERS && goes_on(x)) {
		n = mk_account_list(x->st, domain, after, USERS, &users);
		if (n <= 0) {
			r = n;
			break;
		}
		next = mk_arena_new();
		struct mk_str *mine = mk_arena_alloc(next, (size_t)n * sizeof *mine);
		for (int k = 0; k < n; k++)
			mine[k] = (struct mk_str){ mk_arena_strndup(next, users[k].p, users[k].n),
				users[k].n };
		mk_arena_free(&page);
		page = next;
		mk_store_job_end(x->st);
		for (int k = 0; k < n && r == 0 && goes_on(x); k++) {
			struct mk_jid *user;
			if (mk_jid_make(mine[k], domain, MK_STR_NONE, &user) < 0)
				continue;
			r = write_account(x, d, user);
			mk_jid_unref(&user);
		}
		after = mine[n - 1];
	}
	mk_arena_free(&page);
	if (r < 0 && r != -MK_EPERM && x->result == 0)
		mk_diag_add(x->diag, "the accounts of %.*s can't be listed: %s", (int)domain.n, domain.p,
			mk_strerror(-r));
	return r;
}

static int write_domain(struct exporting *x, const struct mk_domain *d)
{
	int r;

	x->has_host = false;
	if (x->c->only == NULL || mk_jid_local(x->c->only).n == 0) {
		r = write_accounts(x, d);
	} else {
		enum mk_auth_answer a = mk_account_exists(x->st, x->c->only);
		r = a == MK_AUTH_UNKNOWN ? -MK_ENOENT : a == MK_AUTH_LATER ? -MK_EAGAIN
			: write_account(x, d, x->c->only);
		if (r < 0 && x->diag->text.n == 0)
			mk_diag_add(x->diag, "%s: %s", mk_jid_full(x->c->only), r == -MK_ENOENT
				? "no such account" : "the credential source does not answer");
	}
	if (x->has_host)
		MK_BUF_LIT(&x->out, "</host>\n");
	return r;
}

struct domains { const struct mk_domain **v; size_t n; };

static bool add_domain(struct mk_domain *d, void *arg)
{
	struct domains *l = arg;

	if (d->is_removed)
		return true;
	l->v = mk_realloc(l->v, (l->n + 1) * sizeof *l->v);
	l->v[l->n++] = d;
	return true;
}

static int by_name(const void *a, const void *b)
{
	const struct mk_domain *const *x = a, *const *y = b;

	return strcmp(mk_jid_full((*x)->jid), mk_jid_full((*y)->jid));
}

int mk_portable_export(struct mk_store *st, int fd, const struct mk_portable_conf *c, struct mk_diag *d)
{
	struct exporting x = { .c = c, .st = st, .diag = d, .fd = fd, .p.flush = flush, .p.ns[0] = NS_PIE };
	struct domains all = { 0 };
	int r = 0;

	x.p.out = &x.out;
	if (c->only != NULL) {
		struct mk_domain *one = mk_domain_named(mk_jid_domain(c->only));
		if (one == NULL) {
			mk_diag_add(d, "this server has no domain %.*s", (int)mk_jid_domain(c->only).n,
				mk_jid_domain(c->only).p);
			return -MK_ENOENT;
		}
		add_domain(one, &all);
	} else {
		mk_domain_each(add_domain, &all);
		qsort(all.v, all.n, sizeof *all.v, by_name);
	}
	/* What was said a moment ago, too. The export goes on without that: it may be the way out of a
	 * database that is full. */
	if (mk_append_flush_all(NULL) != MK_STORE_OK)
		c->row(c->arg, "the newest messages", 1, "left out: storage has not accepted them", NULL);
	MK_BUF_LIT(&x.out, "<?xml version='1.0' encoding='UTF-8'?>\n<server-data xmlns='" NS_PIE "'>\n");
	for (size_t k = 0; k < all.n && r == 0 && goes_on(&x); k++) {
		r = write_domain(&x, all.v[k]);
		if (r == -MK_EPERM) {
			c->row(c->arg, mk_jid_full(all.v[k]->jid), 1,
				"left out: no credential source can list "
				"its accounts", NULL);
			r = 0;
		}
	}
	/* What is cut off has no end, so that nobody takes it for the whole. */
	if (r == 0 && goes_on(&x)) {
		MK_BUF_LIT(&x.out, "</server-data>\n");
		if (write_out(&x))
			c->row(c->arg, "accounts", x.accounts, "written", NULL);
	} else if (r == 0 && x.error == 0) {
		mk_diag_add(d, "nobody waits for it any more");
		r = -MK_ECLOSED;
	}
	if (x.error != 0) {
		mk_diag_add(d, "the file can't be written: %s", strerror(x.error));
		r = -MK_EIO;
	}
	if (x.out.p != NULL)
		explicit_bzero(x.out.p, x.out.cap);
	mk_buf_free(&x.out);
	mk_free(all.v);
	return r;
}
