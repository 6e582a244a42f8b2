/*
 * portable/export.c - writes accounts, rooms and services as XML (XEP-0227)
 *
 * Account by account, and each plugin's part in as many steps as it likes: between two of them, only one
 * page of each table is kept (meerkat/read_in_order.h).
 */
#include "import.h"

#include <errno.h>
#include <meerkat/address_state.h>
#include <meerkat/domains.h>
#include <meerkat/export.h>
#include <meerkat/io.h>
#include <meerkat/person.h>
#include <meerkat/read_in_order.h>
#include <unistd.h>

#define OUT_BYTES (64u << 10)
#define USERS     1000                 /* listed at a time                      */

struct exporting {
	struct mk_portable p;          /* first: what plugins put               */
	const struct portable_conf *c;
	struct mk_store *st;
	struct mk_buf *error;
	struct mk_buf out;
	int fd, write_error;           /* errno of a write that failed          */
	uint64_t accounts, rooms, bytes;
	struct tally left;
	bool is_incomplete;
	bool reads_in_order;           /* whole tables, instead of each address's rows */
	bool has_host;                 /* its start tag is written              */
	/* the account, room or service under way */
	const struct mk_jid *domain, *user;
	bool is_first;                 /* those in the format's own namespace are written first */
	int result;
};

int export_write(int fd, struct mk_buf *out)
{
	if (mk_write_fully(fd, out->p, out->n, MK_NO_OFFSET) < 0)
		return errno;
	mk_buf_clear(out);
	return 0;
}

static bool write_out(struct exporting *x)
{
	x->bytes += x->out.n;
	if (x->write_error == 0)
		x->write_error = export_write(x->fd, &x->out);
	x->c->progress(x->c->arg, x->accounts, x->bytes);
	mk_buf_clear(&x->out);
	return x->write_error == 0;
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

static bool writes_accounts(const struct portable_conf *c, struct mk_inst *i, const struct mk_portable_svc *s)
{
	return s->write != NULL && !(c->accounts_only && mk_streq(mk_inst_plugin(i), "upload"));
}

static void begin_reading(const struct exporting *x, const struct mk_jid *address)
{
	if (x->reads_in_order)
		mk_read_in_order(x->st, mk_jid_domain(x->domain), address);
}

static bool run_part(struct exporting *x, struct mk_inst *i, const struct mk_portable_svc *s, bool is_account)
{
	int r = 1;

	x->p.state = NULL;
	x->p.user = x->user;
	begin_reading(x, x->user);
	while (r > 0 && x->write_error == 0) {
		r = (is_account ? s->write : s->write_room)(i, x->st, x->user, &x->p);
		parts_count_as(&x->p, s->what, "written", &x->left);
		x->p.took = 0;
		while (x->p.lefts > 0) {
			x->p.left[--x->p.lefts].n = 0;
			x->is_incomplete |= !mk_streq(x->p.left[x->p.lefts].why, MK_EXPORT_IN_BUCKET);
		}
		mk_store_job_end(x->st);
	}
	while (x->p.open > 1)
		mk_portable_close(&x->p);
	if (r < 0)
		explain(x->error, "%s: the %s can't be read: %s", mk_jid_full(x->user), s->what,
			mk_strerror(-r));
	x->result = r < 0 ? r : x->result;
	return r >= 0;
}

static bool write_part(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct exporting *x = arg;

	return !writes_accounts(x->c, i, s) || is_of_format(s) != x->is_first || run_part(x, i, s, true);
}

/* Writes <host> on first use, so that domains without accounts are omitted. */
static void begin_host(struct exporting *x, const struct mk_jid *d)
{
	if (x->has_host)
		return;
	struct mk_elem *host = mk_elem_new(x->p.arena, "host", NS_PIE);
	mk_elem_set(host, "jid", mk_jid_full(d));
	if (mk_domain_is_disabled(d) && (x->c->only == NULL || mk_jid_local(x->c->only).n == 0))
		mk_elem_set(host, MK_PORTABLE_DISABLED, "true");
	mk_elem_render(&x->out, host, NS_PIE);
	x->out.n -= strlen("/>");
	MK_BUF_LIT(&x->out, ">\n");
	x->has_host = true;
}

static int write_account(struct exporting *x, const struct mk_jid *d, const struct mk_jid *user)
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
	parts_each(d, write_part, x);
	if (x->result == 0) {
		begin_reading(x, x->user);
		x->result = mk_account_keys(x->st, user, &keys);
		if (x->result < 0)
			explain(x->error, "%s: the credential source does not answer", mk_jid_full(user));
		else
			credentials_write(keys, &x->p);
		mk_store_job_end(x->st);
	}
	x->is_first = false;
	if (x->result == 0)
		parts_each(d, write_part, x);
	suspension_write(user, &x->p);
	mk_portable_close(&x->p);
	MK_BUF_LIT(&x->out, "\n");
	x->accounts++;
	mk_arena_free(&a);
	return x->result;
}

static bool goes_on(const struct exporting *x)
{
	return x->write_error == 0 && mk_cmd_goes_on(x->c->cmd);
}

/* Exports all accounts of a domain. -MK_EPERM: no source can list them. */
static int write_accounts(struct exporting *x, const struct mk_jid *d)
{
	struct mk_str domain = mk_jid_domain(d), *users, after = MK_STR_NONE;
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
		explain(x->error, "the accounts of %.*s can't be listed: %s", (int)domain.n, domain.p,
			mk_strerror(-r));
	return r;
}

static int write_domain(struct exporting *x, const struct mk_jid *d)
{
	int r;

	x->domain = d;
	x->has_host = false;
	begin_reading(x, d);
	if (x->c->only == NULL || mk_jid_local(x->c->only).n == 0) {
		const uint64_t missing = mk_people_count_missing(mk_jid_domain(d));

		x->is_incomplete |= missing != 0;
		if (missing != 0)
			x->c->row(x->c->arg, mk_jid_full(d), missing, "left out: their source no longer has "
				"them; see 'account suspended', and export each by its address", NULL);
		r = write_accounts(x, d);
	} else {
		r = mk_address_has_owner(x->st, x->c->only);
		r = r > 0 ? write_account(x, d, x->c->only) : r == 0 ? -MK_ENOENT : r;
		if (r < 0 && x->error->n == 0)
			explain(x->error, "%s: %s", mk_jid_full(x->c->only), r == -MK_ENOENT
				? "no such account" : "the credential source does not answer");
	}
	if (x->has_host)
		MK_BUF_LIT(&x->out, "</host>\n");
	return r;
}

/* ---- rooms and services ---------------------------------------------------------------------------- */

/* First come the parts of the plugin that has the address, and then what others keep for a room. */
static bool write_claimed_part(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct exporting *x = arg;
	const bool is_service = mk_jid_local(x->user).n == 0;
	const bool is_wanted = s->write_room != NULL && s->of_services == is_service &&
		(mk_claim_is_of(i, x->user) ? x->is_first : s->of_rooms && !x->is_first);

	return !is_wanted || run_part(x, i, s, false);
}

/* An empty service is omitted. So is a room that has just been destroyed, which would come back open. */
static void write_claimed(struct exporting *x)
{
	const bool is_room = mk_jid_local(x->user).n != 0, had_host = x->has_host;
	struct mk_elem *e = is_room ? mk_elem_new(x->p.arena, "room", MK_NS_PORTABLE_ROOM)
		: mk_elem_new(x->p.arena, "service", MK_NS_PORTABLE_SERVICE);
	const size_t before = x->out.n;

	mk_elem_set(e, "jid", mk_jid_full(x->user));
	begin_host(x, x->domain);
	mk_portable_open(&x->p, e);
	const uint64_t empty = x->bytes + x->out.n;

	x->is_first = true;
	parts_each(x->domain, write_claimed_part, x);
	if (x->bytes + x->out.n == empty) {
		x->out.n = before;
		x->p.open = 0;
		x->has_host = had_host;
		return;
	}
	x->is_first = false;
	if (x->result == 0)
		parts_each(x->domain, write_claimed_part, x);
	/* Without its end, an import does not take an incomplete room. */
	if (x->result < 0)
		return;
	mk_portable_close(&x->p);
	MK_BUF_LIT(&x->out, "\n");
	x->rooms += is_room;
}

static int write_address(void *arg, struct mk_str address)
{
	struct exporting *x = arg;
	struct mk_jid *jid;

	if (mk_jid_parse(address, &jid) < 0)
		return 0;
	x->user = jid;
	x->p.arena = mk_arena_new();
	if (mk_str_eq(mk_claim_domain(jid), mk_jid_domain(x->domain))) {
		write_claimed(x);
	} else if (mk_jid_local(jid).n != 0) {
		x->is_incomplete = true;
		tally_add(&x->left, "rooms", "left out: their domain is disabled, or their service has "
			"another address now", 1, jid);
	}
	mk_arena_free(&x->p.arena);
	mk_jid_unref(&jid);
	return goes_on(x) ? x->result : -MK_ECLOSED;
}

static bool write_addresses(struct mk_inst *i, const struct mk_portable_svc *s, void *arg)
{
	struct exporting *x = arg;

	begin_reading(x, x->domain);
	const int r = s->each_address != NULL
		? s->each_address(i, x->st, mk_jid_domain(x->domain), write_address, x) : 0;

	if (r < 0 && x->result == 0 && goes_on(x)) {
		explain(x->error, "the rooms of %s can't be listed: %s", mk_jid_full(x->domain),
			mk_strerror(-r));
		x->result = r;
	}
	return r >= 0;
}

/* They follow the accounts of all domains, because other servers' imports stop at them. */
static int write_services(struct exporting *x, const struct domains *all)
{
	x->result = 0;
	for (size_t k = 0; k < all->n && x->result == 0 && goes_on(x); k++) {
		x->domain = all->v[k];
		x->has_host = false;
		x->is_incomplete |= mk_domain_type(x->domain) == NULL;
		if (mk_domain_type(x->domain) == NULL)
			tally_add(&x->left, "disabled domains", "written without rooms and services; "
				"'domain enable' them for a whole export, and then disable them on "
				"both servers", 1, x->domain);
		parts_each(x->domain, write_addresses, x);
		if (x->has_host)
			MK_BUF_LIT(&x->out, "</host>\n");
	}
	return x->result;
}

static int write_only_room(struct exporting *x, const struct mk_jid *domain)
{
	x->domain = domain;
	const int r = write_address(x, mk_jid_bare(x->c->only));

	if (x->has_host)
		MK_BUF_LIT(&x->out, "</host>\n");
	if (r < 0 || x->rooms != 0)
		return r;
	explain(x->error, "%s: no such room", mk_jid_full(x->c->only));
	return -MK_ENOENT;
}

/* ---- what is omitted ------------------------------------------------------------------------------- */

struct coverage { const struct portable_conf *conf; const struct domains *domains;
	const char *plugin; bool writes; };

static bool note_writer(struct mk_inst *i, const struct mk_portable_svc *s, void *coverage)
{
	struct coverage *c = coverage;

	c->writes = writes_accounts(c->conf, i, s) && mk_streq(mk_inst_plugin(i), c->plugin);
	return !c->writes;
}

/* A plugin that writes a part of each account answers for all of its tables. Ours holds only digests. */
static bool is_covered(const char *plugin, void *coverage)
{
	struct coverage c = *(const struct coverage *)coverage;

	c.plugin = plugin;
	c.writes = mk_streq(plugin, "portable");
	for (size_t k = 0; k < c.domains->n && !c.writes; k++)
		parts_each(c.domains->v[k], note_writer, &c);
	return c.writes;
}

static void warn_of_omitted(const struct exporting *x, struct domains *domains)
{
	struct coverage coverage = { .conf = x->c, .domains = domains };
	struct mk_buf names = { 0 };

	if (x->c->only == NULL || mk_jid_local(x->c->only).n == 0)
		mk_cmd_warn(x->c->cmd, "Rooms, their archives, the nodes of a PubSub service and accounts' "
			"files are %s. Links to a provider of single sign-on, reserved names of removed "
			"accounts and components' files are not exported; a 'backup --all' has them",
			x->c->accounts_only ? "left out" : "included, but other servers do not read them");
	if (mk_export_omitted(x->st, x->c->only, is_covered, &coverage, &names) < 0)
		mk_buf_printf(&names, "%sthose of plugins that are off", names.n != 0 ? ", and " : "");
	if (names.n != 0)
		mk_cmd_warn(x->c->cmd, "these tables are not in the file, because no running plugin "
			"exports them: %s. See 'backup' and 'storage export'", mk_buf_z(&names));
	mk_buf_free(&names);
}

int portable_export(struct mk_store *st, int fd, const struct portable_conf *c, struct mk_buf *error)
{
	struct exporting x = { .c = c, .st = st, .error = error, .fd = fd,
		.p = HANDLE(.out = &x.out, .flush = flush, .ns = { NS_PIE }) };
	struct mk_jid *of_room = c->only != NULL && mk_jid_local(c->only).n != 0
		? import_claim_domain(c->only) : NULL;
	const bool is_room = of_room != NULL;
	struct domains all = domains_find(is_room ? of_room : c->only);
	int r = 0;

	mk_jid_unref(&of_room);
	if (c->only != NULL && all.n == 0) {
		explain(error, "this server has no domain %.*s", (int)mk_jid_domain(c->only).n,
			mk_jid_domain(c->only).p);
		return -MK_ENOENT;
	}
	tally_begin(&x.left);
	/* Flush, to include the newest messages. Continue if that fails: an export may be the way out
	 * of a full database. */
	x.is_incomplete = mk_append_flush_all(NULL) != MK_STORE_OK;
	if (x.is_incomplete)
		c->row(c->arg, "the newest messages", 1, "left out: storage has not accepted them", NULL);
	x.reads_in_order = !x.is_incomplete && (c->only == NULL || mk_jid_local(c->only).n == 0);
	MK_BUF_LIT(&x.out, "<?xml version='1.0' encoding='UTF-8'?>\n<server-data xmlns='" NS_PIE "'>\n");
	for (size_t k = 0; k < all.n && r == 0 && goes_on(&x); k++) {
		r = is_room ? write_only_room(&x, all.v[k]) : write_domain(&x, all.v[k]);
		if (r == -MK_EPERM) {
			c->row(c->arg, mk_jid_full(all.v[k]), 1,
				"left out: no credential source can list "
				"its accounts", NULL);
			x.is_incomplete = true;
			r = 0;
		}
	}
	if (r == 0 && !c->accounts_only && (c->only == NULL || mk_jid_local(c->only).n == 0))
		r = write_services(&x, &all);
	mk_read_in_order(st, MK_STR_NONE, NULL);
	/* An export that breaks off gets no closing tag, so that no import takes it. */
	if (r == 0 && goes_on(&x)) {
		MK_BUF_LIT(&x.out, "</server-data>\n");
		if (write_out(&x))
			c->row(c->arg, "accounts", x.accounts, "written", NULL);
		tally_add(&x.left, "rooms", "written", x.rooms, NULL);
	} else if (r == 0 && x.write_error == 0) {
		explain(error, CANCELLED);
		r = -MK_ECLOSED;
	}
	if (x.write_error != 0) {
		explain(error, "the file can't be written: %s", strerror(x.write_error));
		r = -MK_EIO;
	}
	if (x.out.p != NULL)
		explicit_bzero(x.out.p, x.out.cap);
	mk_buf_free(&x.out);
	tally_end(&x.left, r == 0 ? c->row : NULL, c->arg);
	if (r == 0 && !is_room)
		warn_of_omitted(&x, &all);
	domains_free(&all);
	return r == 0 && x.is_incomplete ? 1 : r;
}
