/*
 * account/quota.c - limits on how much one account may store (meerkat/quota.h)
 *
 * A quota is registered as a service of its instance, so it is withdrawn with the instance. The only state
 * here is the list of mk_quota_store calls in progress, which job threads share under a mutex.
 */
#include "account/quota.h"

#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>

#include <meerkat/cursor.h>

#include "account/inner.h"
#include "base/metric.h"
#include "base/ban.h"

#define SERVICE "quota"

/* ---- declarations ----------------------------------------------------------------------- */

static const struct mk_conf_item *find_setting(const struct mk_inst *i, const char *key, uint16_t type)
{
	const struct mk_conf_schema *schema = i->module->plugin->conf;

	for (size_t k = 0; schema != NULL; k++) {
		/* Items have the size that they had when the plugin was built. */
		const struct mk_conf_item *item =
			(const void *)((const char *)schema->items + k * schema->item_size);
		if (item->key == NULL)
			break;
		if (item->type == type && strcmp(item->key, key) == 0)
			return item;
	}
	return NULL;
}

static size_t count_columns(const struct mk_table *t, uint16_t flag)
{
	size_t n = 0;

	for (const struct mk_column *c = t->columns; c->name != NULL; c++)
		n += (c->flags & flag) != 0;
	return n;
}

/* What is wrong with q, or NULL. */
static const char *fault_of(struct mk_inst *i, const struct mk_quota *q)
{
	if (q->size < sizeof *q || q->name == NULL || q->what == NULL)
		return "size, name and what are required";
	if ((q->table == NULL) == (q->measure == NULL))
		return "exactly one of table and measure is required";
	if (q->table != NULL &&
	    (!(q->table->flags & MK_TABLE_OWNED) || count_columns(q->table, MK_COL_PARTITION) != 2))
		return "the table must be MK_TABLE_OWNED, with the partition (domain, user)";
	if (q->count_setting != NULL && find_setting(i, q->count_setting, MK_CONF_INT) == NULL)
		return "count_setting is not an MK_CONF_INT setting of the plugin";
	if (q->bytes_setting != NULL && find_setting(i, q->bytes_setting, MK_CONF_SIZE) == NULL)
		return "bytes_setting is not an MK_CONF_SIZE setting of the plugin";
	if (q->error >= MK_ERR_LAST_)
		return "error is not a stanza error";
	MK_LIST_EACH(n, &i->services) {
		const struct mk_reg_service *r = MK_CONTAINER(n, struct mk_reg_service, node);
		if (strcmp(r->name, SERVICE) == 0 &&
		    mk_streq(((const struct mk_quota *)r->fns)->name, q->name))
			return "the plugin has another quota of this name";
	}
	return NULL;
}

int mk_quota_add(struct mk_inst *i, const struct mk_quota *q)
{
	const char *fault = fault_of(i, q);

	if (!mk_inst_may_register(i))
		return -MK_EINVAL;
	return fault != NULL ? MK_REGISTRATION_INVALID(i, fault) : mk_service_offer(i, SERVICE, 1, q);
}

static int64_t limit_of(const struct mk_inst *i, const struct mk_quota *q, const char *key, uint16_t type)
{
	const struct mk_conf_item *item = key != NULL ? find_setting(i, key, type) : NULL;
	int64_t value;

	if (item == NULL)
		return -1;
	memcpy(&value, (const char *)mk_inst_conf(i) + item->offset, sizeof value);
	return value != 0 || (q->flags & MK_QUOTA_ZERO_FORBIDS) ? value : -1;
}

struct mk_quota_amount mk_quota_limit(const struct mk_inst *i, const struct mk_quota *q)
{
	return (struct mk_quota_amount){ limit_of(i, q, q->count_setting, MK_CONF_INT),
		limit_of(i, q, q->bytes_setting, MK_CONF_SIZE) };
}

/* ---- measuring -------------------------------------------------------------------------- */

static int add_up_rows(struct mk_store *st, const struct mk_table *t, const struct mk_value *partition,
	struct mk_quota_amount *out)
{
	struct mk_cursor c = { .table = t, .partition = partition };

	*out = (struct mk_quota_amount){ 0, 0 };
	MK_EACH_ROW(row, st, &c) {
		out->count++;
		for (uint32_t k = 2; k < row->n; k++)
			out->bytes += (int64_t)mk_value_str(&row->v[k]).n;
	}
	return mk_store_code(c.status);
}

static int measure(struct mk_inst *i, struct mk_store *st, const struct mk_quota *q,
	const struct mk_jid *account, struct mk_quota_amount *out)
{
	const struct mk_value partition[] = { mk_text(mk_jid_domain(account)),
		mk_text(mk_jid_local(account)) };
	const struct mk_range all = { .size = sizeof all };
	uint64_t n = 0;
	int r;

	*out = (struct mk_quota_amount){ -1, -1 };
	if (q->measure != NULL)
		return q->measure(i, st, account, out);
	if (q->bytes_setting != NULL)
		return add_up_rows(st, q->table, partition, out);
	r = mk_store_failure(mk_count_rows(st, q->table, partition, &all, &n));
	out->count = (int64_t)n;
	return r;
}

static int by_plugin_and_name(const void *a, const void *b)
{
	const struct mk_quota_report *x = a, *y = b;
	int r = strcmp(x->plugin, y->plugin);

	return r != 0 ? r : strcmp(x->quota->name, y->quota->name);
}

uint32_t mk_quota_report(struct mk_store *st, const struct mk_jid *account, struct mk_quota_report **out)
{
	const struct mk_dispatch *d = mk_dispatch_of_domain(mk_jid_domain(account));
	struct mk_quota_report *all;
	uint32_t n = 0;

	if (d == NULL)
		return 0;
	all = mk_arena_alloc(mk_store_arena(st), (d->service_count + 1) * sizeof *all);
	for (uint32_t k = 0; k < d->service_count; k++) {
		struct mk_inst *i = d->services[k].inst;
		struct mk_quota_report *r = &all[n];

		if (!mk_inst_enter(i))
			continue;
		if (strcmp(d->services[k].r->name, SERVICE) == 0) {
			r->plugin = i->module->plugin->name;
			r->quota = d->services[k].r->fns;
			r->limit = mk_quota_limit(i, r->quota);
			r->err = measure(i, st, r->quota, account, &r->used);
			n++;
		}
		mk_inst_leave(i);
	}
	qsort(all, n, sizeof *all, by_plugin_and_name);
	*out = all;
	return n;
}

/* ---- checking --------------------------------------------------------------------------- */

static bool is_limited(struct mk_quota_amount limit, int64_t count, int64_t bytes)
{
	return (count > 0 && limit.count >= 0) || (bytes > 0 && limit.bytes >= 0);
}

static bool exceeds(int64_t limit, int64_t used, int64_t more)
{
	return more > 0 && limit >= 0 && more > limit - (used > 0 ? used : 0);
}

static void count_refusal(const struct mk_inst *i, const struct mk_quota *q)
{
	struct mk_buf labels = { 0 };

	mk_metric_label(&labels, "plugin", mk_strz(i->module->plugin->name));
	mk_metric_label(&labels, "quota", mk_strz(q->name));
	mk_metric_bump(mk_metric_id("meerkat_quota_refusals_total",
		"Writes refused because an account reached a quota.", MK_COUNTER, mk_buf_z(&labels)), 1);
	mk_buf_free(&labels);
}

int mk_quota_fits(struct mk_inst *i, const struct mk_quota *q, struct mk_quota_amount used, int64_t count,
	int64_t bytes)
{
	const struct mk_quota_amount limit = mk_quota_limit(i, q);

	if (!exceeds(limit.count, used.count, count) && !exceeds(limit.bytes, used.bytes, bytes))
		return 0;
	count_refusal(i, q);
	return -MK_ELIMIT;
}

int mk_quota_check(struct mk_inst *i, struct mk_store *st, const struct mk_quota *q,
	const struct mk_jid *account, int64_t count, int64_t bytes)
{
	struct mk_quota_amount used;
	int r;

	if (!is_limited(mk_quota_limit(i, q), count, bytes))
		return 0;
	r = measure(i, st, q, account, &used);
	return r < 0 ? r : mk_quota_fits(i, q, used, count, bytes);
}

/* ---- checking and writing ----------------------------------------------------------------- */

/* One call of mk_quota_store, on its thread's stack. There are at most as many as job threads. */
struct writer {
	struct mk_list node;
	const struct mk_quota *quota;
	const struct mk_jid *account;
};
static struct mk_list writers = { &writers, &writers };
static pthread_mutex_t writers_lock = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t writer_left = PTHREAD_COND_INITIALIZER;

static bool has_rival(const struct writer *w)
{
	MK_LIST_EACH(n, &writers) {
		const struct writer *other = MK_CONTAINER(n, struct writer, node);
		if (other->quota == w->quota && mk_jid_bare_eq(other->account, w->account))
			return true;
	}
	return false;
}

static void writer_enter(struct writer *w)
{
	pthread_mutex_lock(&writers_lock);
	while (has_rival(w))
		pthread_cond_wait(&writer_left, &writers_lock);
	mk_list_push(&writers, &w->node);
	pthread_mutex_unlock(&writers_lock);
}

static void writer_leave(struct writer *w)
{
	pthread_mutex_lock(&writers_lock);
	mk_list_remove(&w->node);
	pthread_cond_broadcast(&writer_left);
	pthread_mutex_unlock(&writers_lock);
}

/* After the write: whether it still fits beside what other nodes have written meanwhile. */
static int check_again(struct mk_inst *i, struct mk_store *st, const struct mk_quota *q,
	const struct mk_jid *account, const struct mk_quota_write *w)
{
	struct mk_quota_amount used;
	int r = measure(i, st, q, account, &used);

	used.count -= w->count;
	used.bytes -= w->bytes;
	return r < 0 ? r : mk_quota_fits(i, q, used, w->count, w->bytes);
}

int mk_quota_store(struct mk_inst *i, struct mk_store *st, const struct mk_quota *q,
	const struct mk_jid *account, const struct mk_quota_write *w)
{
	struct writer self = { .quota = q, .account = account };
	int r;

	if (w->size < sizeof *w || w->write == NULL)
		return -MK_EINVAL;
	if (!is_limited(mk_quota_limit(i, q), w->count, w->bytes))
		return w->write(st, w->arg);
	writer_enter(&self);
	r = mk_quota_check(i, st, q, account, w->count, w->bytes);
	if (r == 0)
		r = w->write(st, w->arg);
	if (r == 0 && w->undo != NULL && (r = check_again(i, st, q, account, w)) < 0)
		w->undo(st, w->arg);
	writer_leave(&self);
	return r;
}

/* ---- the error -------------------------------------------------------------------------- */

/* In the largest unit that loses nothing, as an operator writes it in the settings. */
static void format_bytes(char out[32], int64_t bytes)
{
	static const char *const units[] = { "bytes", "KB", "MB", "GB" };
	size_t unit = 0;

	for (; unit < 3 && bytes != 0 && bytes % 1024 == 0; unit++)
		bytes /= 1024;
	snprintf(out, 32, "%lld %s", (long long)bytes, units[unit]);
}

const char *mk_quota_text(const struct mk_inst *i, const struct mk_quota *q, char out[MK_QUOTA_TEXT])
{
	const struct mk_quota_amount limit = mk_quota_limit(i, q);
	char count[32] = "", bytes[32] = "";

	if (limit.count >= 0)
		snprintf(count, sizeof count, "%lld", (long long)limit.count);
	if (limit.bytes >= 0)
		format_bytes(bytes, limit.bytes);
	if (limit.count < 0 && limit.bytes < 0)        /* a reload has just lifted the limit */
		snprintf(out, MK_QUOTA_TEXT, "Quota exceeded for %.90s", q->what);
	else if (limit.count >= 0 && limit.bytes >= 0)
		snprintf(out, MK_QUOTA_TEXT, "Quota exceeded: the limit for %.90s is %.20s in number and "
			"%.26s in total size", q->what, count, bytes);
	else
		snprintf(out, MK_QUOTA_TEXT, "Quota exceeded: the limit for %.90s is %s%s", q->what, count,
			bytes);
	return out;
}
