/*
 * convert/out.c - the document that is written, and what was left out of it
 */
#include "convert.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include <meerkat/io.h>

#include "xml/chars.h"
#include "changes.h"
#include "groups.h"
#include "marks.h"
#include "order.h"
#include "progress.h"
#include "survey.h"
#include "base/ban.h"

#define OUT_BYTES  (64u << 10)
#define SORT_BYTES (60u << 20)
#define HELD_BYTES (16u << 20)         /* a larger account is always sent       */
#define UNSORTED   SIZE_MAX

static struct mk_buf text;
static char *host;                     /* whose start tag is written            */
static const char *account;            /* that is open; NULL also for a room    */
static size_t account_begin = UNSORTED;        /* in text                       */
static size_t root_end;                /* in text, until more is written        */
static size_t root_size;               /* until it is written                   */
static size_t held_begin;              /* in text, of an account that may be unchanged */
static bool is_held, is_damaged, sorts;

void out_write(const char *p, size_t n)
{
	if (mk_write_fully(STDOUT_FILENO, p, n, MK_NO_OFFSET) == 0)
		return;
	/* A reader that has stopped has said why. */
	if (errno != EPIPE && errno != ECONNRESET)
		perror("meerkat-convert: can't write");
	exit(1);
}

static void write_text(const char *p, size_t n)
{
	if (survey_is_running()) {
		survey_keep(p, n, root_size);
		root_size = 0;
		return;
	}
	if (root_size != 0 && n >= root_size) {
		out_write(p, root_size);
		survey_write();
		p += root_size;
		n -= root_size;
		root_size = 0;
	}
	out_write(p, n);
}

static void write_all(void)
{
	order_write((struct mk_str){ text.p, text.n }, write_text);
	account_begin = UNSORTED;
	text.n = root_end = 0;
	is_held = false;
}

void out_sort(void) { sorts = true; }

void fail(const char *fmt, ...)
{
	struct mk_buf why = { 0 };
	va_list ap;

	va_start(ap, fmt);
	mk_buf_vprintf(&why, fmt, ap);
	va_end(ap);
	fprintf(stderr, "meerkat-convert: %s\n", mk_buf_z(&why));
	mk_buf_free(&why);
	/* The accounts before the error can be imported. */
	if (!survey_is_running() && (text.n >= OUT_BYTES || survey_use == SURVEY_PARTIAL))
		write_all();
	exit(1);
}

bool name_ok(const char *z)
{
	return z != NULL && mk_xml_is_ncname(z);
}

static void write_if_full(void)
{
	if (text.n >= (sorts ? SORT_BYTES : OUT_BYTES) && (!is_held || text.n - held_begin >= HELD_BYTES))
		write_all();
}

/* What depends on how much of an archive is read can't be in a digest. */
static bool is_digested(const struct mk_portable *p, const struct mk_elem *e)
{
	if (mk_streq(p->name[p->open], "archive"))
		return !marks_take_row();
	return p->open != 1 || !(mk_elem_is(e, "mark", MK_PORTABLE_NS_ACCOUNT) ||
		(mk_elem_is(e, "archive", NS_PIE "#mam") && mk_elem_first(e) == NULL));
}

static void write_with(void (*op)(struct mk_portable *p, const struct mk_elem *e), struct mk_portable *p,
	const struct mk_elem *e)
{
	const size_t begin = text.n;
	const bool counts = is_digested(p, e);

	if (survey_is_running())
		survey_count(p->name[p->open], e);
	if (op == part_ops.open || survey_needs_document())
		op(p, e);
	if (counts && text.n != begin)
		changes_add((struct mk_str){ text.p + begin, text.n - begin });
	write_if_full();
}

static void put_element(struct mk_portable *p, const struct mk_elem *e) { write_with(part_ops.put, p, e); }
static void open_element(struct mk_portable *p, const struct mk_elem *e) { write_with(part_ops.open, p, e); }
/* write_with needs the text to stay in place. */
static bool flush(struct mk_portable *) { return true; }

static struct mk_portable_ops ops;
static struct mk_portable portable = { .ops = &ops, .out = &text, .ns = { NS_PIE }, .flush = flush };
struct mk_portable *out = &portable;

void out_begin(void)
{
	ops = part_ops;
	ops.put = put_element;
	ops.open = open_element;
	MK_BUF_LIT(&text, "<?xml version='1.0' encoding='UTF-8'?>\n<server-data xmlns='" NS_PIE "'>\n");
	root_size = root_end = text.n;
}

static void add_to_root(const char *name, const char *value)
{
	if (value == NULL || *value == '\0')
		return;
	text.n -= strlen(">\n");
	mk_buf_printf(&text, " %s='", name);
	mk_escape_attr(&text, value, strlen(value));
	MK_BUF_LIT(&text, "'>\n");
	root_size = text.n;
}

void out_unread(const char *lost)
{
	static struct mk_buf all;

	mk_buf_printf(&all, "%s ", lost);
	mk_buf_clear(&text);
	out_begin();
	add_to_root(MK_PORTABLE_UNREAD, mk_buf_z(&all));
	root_end = text.n;
}

void out_oldest(int64_t wall_ms)
{
	char number[24];

	snprintf(number, sizeof number, "%lld", (long long)wall_ms);
	add_to_root(MK_PORTABLE_OLDEST_OF_ALL, number);
	root_end = text.n;
}

void out_source(const char *source, const char *lacks)
{
	/* Of a folder with several documents, only the first is in time. */
	if (root_end == 0 || text.n != root_end)
		return;
	add_to_root(MK_PORTABLE_SOURCE, source);
	add_to_root(MK_PORTABLE_LACKS, lacks);
	changes_depend_on(source != NULL ? source : "");
	changes_depend_on(lacks != NULL ? lacks : "");
}

static void host_end(void)
{
	if (host != NULL)
		MK_BUF_LIT(&text, "</host>\n");
	mk_free(host);
	host = NULL;
}

static void host_begin(const char *jid, const char *attributes)
{
	host_end();
	host = mk_strdup(jid);
	MK_BUF_LIT(&text, "<host jid='");
	mk_escape_attr(&text, jid, strlen(jid));
	mk_buf_printf(&text, "'%s>\n", attributes);
}

void out_host(const char *jid)
{
	if (!mk_streq(host, jid))
		host_begin(jid, "");
}

void out_disabled_host(const char *jid)
{
	host_begin(jid, " " MK_PORTABLE_DISABLED "='true'");
}

void out_user(const struct mk_elem *tag)
{
	if (host == NULL)
		fail("the account %s has no domain: convert the file that leads to it",
			mk_elem_attr(tag, "name"));
	portable.arena = mk_arena_new();
	account = mk_elem_is(tag, "user", NS_PIE) && mk_elem_attr(tag, "name") != NULL
		? mk_arena_strdup(portable.arena, mk_elem_attr(tag, "name")) : NULL;
	account_begin = sorts && account != NULL && mk_elem_attr(tag, MK_PORTABLE_EXISTING) == NULL ? text.n
		: UNSORTED;
	if (survey_is_running())
		survey_open(tag, host);
	held_begin = text.n;
	is_held = changes_open(tag, host);
	mk_portable_open(&portable, tag);
}

void out_damaged(void) { is_damaged = survey_use >= SURVEY_SYNC; }

void out_user_end(void)
{
	if (is_damaged)
		mk_portable_put(out, mk_elem_new(portable.arena, "damaged", MK_PORTABLE_NS_ACCOUNT));
	is_damaged = false;
	if (account != NULL) {
		uploads_of_account(account, host);
		groups_of_account(account, host);
		progress_done(PROGRESS_ACCOUNT, 1);
	}
	marks_put();
	if (survey_is_running())
		survey_close();
	const struct mk_elem *stand_in = changes_close();

	marks_close();
	part_ops.close(&portable);
	if (stand_in != NULL && is_held) {
		text.n = held_begin;
		part_ops.put(&portable, stand_in);
	}
	is_held = false;
	MK_BUF_LIT(&text, "\n");
	if (account_begin != UNSORTED)
		order_add(account, account_begin, text.n);
	mk_arena_free(&portable.arena);
	write_if_full();
}

void set_password(struct mk_elem *tag, const char *password)
{
	mk_elem_set(tag, "password", password);
	if (mk_streq(password, mk_elem_attr(tag, "name")))
		mk_elem_set(tag, MK_PORTABLE_REAL_PASSWORD, "true");
}

void put_suspension(struct mk_arena *a, const char *reason)
{
	struct mk_elem *e = mk_elem_new(a, "suspended", MK_PORTABLE_NS_ACCOUNT);

	if (reason != NULL && *reason != '\0')
		mk_elem_text_add(e, mk_strz(reason));
	mk_portable_put(out, e);
}

void put_result(struct mk_arena *a, const char *id, int64_t wall_ms, struct mk_elem *message)
{
	struct mk_elem *result = mk_elem_new(a, "result", "urn:xmpp:mam:2");
	struct mk_elem *forwarded = mk_elem_add(result, "forwarded", "urn:xmpp:forward:0");

	mk_elem_set(result, "id", id);
	mk_delay_add(forwarded, MK_STR_NONE, wall_ms);
	mk_elem_adopt(forwarded, message);
	mk_portable_put(out, result);
	progress_done(PROGRESS_MESSAGE, 1);
}

static struct mk_elem *person_of_node(struct mk_arena *a, const char *list, const char *node,
	const char *jid, const char *kind, const char *value)
{
	struct mk_elem *all = mk_elem_new(a, list, "http://jabber.org/protocol/pubsub#owner");
	struct mk_elem *one = mk_elem_add(all, kind, NULL);

	mk_elem_set(all, "node", node);
	mk_elem_set(one, "jid", jid);
	mk_elem_set(one, kind, value);
	return all;
}

void put_affiliation(const char *node, const char *jid, const char *affiliation)
{
	struct mk_arena *a = mk_arena_new();

	mk_portable_put(out, person_of_node(a, "affiliations", node, jid, "affiliation",
		strcmp(affiliation, "publish_only") == 0 ? "publish-only" : affiliation));
	mk_arena_free(&a);
}

void put_subscription(const char *node, const char *jid, const char *state, const char *subid)
{
	struct mk_arena *a = mk_arena_new();
	struct mk_elem *all = person_of_node(a, "subscriptions", node, jid, "subscription", state);

	mk_elem_set(mk_elem_first(all), "subid", subid);
	mk_portable_put(out, all);
	mk_arena_free(&a);
}

/* ---- what was left out ------------------------------------------------------------------------ */

static struct reason { struct reason *next; char *why; unsigned long n; } *reasons;
static bool counts_left = true;

void out_counts_left(bool counts) { counts_left = counts; }

void out_left_many(unsigned long n, const char *why)
{
	struct reason **r = &reasons;

	if (n == 0 || !counts_left)
		return;
	while (*r != NULL && strcmp((*r)->why, why) != 0)
		r = &(*r)->next;
	if (*r == NULL) {
		*r = mk_alloc(sizeof **r);
		(*r)->why = mk_strdup(why);
	}
	(*r)->n += n;
}

void out_left(const char *why)
{
	out_left_many(1, why);
}

void out_end(void)
{
	uploads_end();
	groups_end();
	host_end();
	MK_BUF_LIT(&text, "</server-data>\n");
	write_all();
	mk_buf_free(&text);
	for (struct reason *r = reasons, *next; r != NULL; r = next) {
		next = r->next;
		fprintf(stderr, "left out: %lu %s\n", r->n, r->why);
		mk_free(r->why);
		mk_free(r);
	}
	reasons = NULL;
	if (survey_is_running())
		survey_end();
}
