/*
 * offline - messages for users who are not here, until they come (XEP-0160)
 *
 * keep.c stores them; this file delivers them. When a session of the user becomes available,
 * it gets what there is, a page at a time: first our own rows, then what waits in the archive.
 * A page is deleted when the connection took it (or when the session holds it for a client that
 * will come back, XEP-0198, in the journal, which must have reached the disk by then).
 *
 * One delivery per user at a time: a slot of the entity, on its home worker.
 * Order is kept: jobs of a delivery run while the entity is held, and what comes
 * between them (a slow client) is stored, too, behind the rest.
 */
#include "offline.h"
#include "../lib/sessions/sessions.h"
#include "workarounds.h"

#include <meerkat/admission.h>
#include <meerkat/array.h>
#include <meerkat/cache.h>
#include <meerkat/reads.h>

#include <meerkat/backlog.h>
#include <meerkat/check.h>
#include <meerkat/compatibility.h>
#include <meerkat/delivery.h>
#include <meerkat/fair.h>
#include <meerkat/full.h>
#include <meerkat/memory.h>
#include <meerkat/reconcile.h>
#include <meerkat/relay.h>
#include <meerkat/removal.h>
#include <meerkat/svc/presence.h>

#define NS_EXPIRE "jabber:x:expire"

/* A page: at first, and at most; as many as fill so much memory, after that. */
#define PAGE_FIRST  64
#define PAGE        256
#define PAGE_BYTES  (256 << 10)
#define BURST_BYTES (16 << 10)         /* then: does the connection take it?    */
#define REPORT_MS   2000               /* until MK_RECONCILE_STORING comes      */
#define POLL_MS     100
#define RETRY_MS    (5 * 1000)         /* storage was away                      */

static const struct mk_conf_item items[] = {
	MK_CONF_I(struct offline_conf, max_messages, "1000", "1..1000000",
		"Messages kept for one user. Senders of more get an error. Messages of MUC Light rooms do "
		"not count against the others, and are left out once so many wait in all. Apps' own payloads "
		"without a body are counted apart, up to the same number."),
	MK_CONF_FIELD(struct offline_conf, max_size, int64_t, MK_CONF_SIZE, MK_CONF_RELOAD, "0", NULL,
		"Size of all messages kept for one user. 0: as much as the storage backend allows."),
	MK_CONF_I(struct offline_conf, max_waiting, "100000", "1..1000000000",
		"Messages that may wait for one user in the archive of mam. With more, the oldest stop "
		"waiting."),
	MK_CONF_E(struct offline_conf, when_full, "service-unavailable",
		"service-unavailable|resource-constraint",
		"Error that senders get then. MongooseIM and ejabberd use the second."),
	MK_CONF_B(struct offline_conf, groupchat, "yes",
		"Messages and notices of MUC Light rooms are stored for members who are offline. Otherwise "
		"their apps read the room's archive; the inbox and push notifications work either way."),
	MK_CONF_B(struct offline_conf, merge_markers, "no",
		"Of stored chat markers (XEP-0333) with the same kind, sender and thread, only the last is "
		"delivered."),
	MK_CONF_B(struct offline_conf, report_removed, "yes",
		"A message to a removed account is answered with an error, which reveals that the account "
		"once existed. Otherwise it is treated like one to a name that never had an account."),
	MK_CONF_B(struct offline_conf, report_unknown, "yes",
		"The domain's own users get an error for a message to a name without an account, and so "
		"can learn who has one. Otherwise, and for all other senders, it is dropped silently."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct offline_conf, items);

#define METRIC(id, name, help) static const struct mk_metric id = \
	{ sizeof(struct mk_metric), MK_COUNTER, name, help }
METRIC(m_stored, "stored_total", "Messages stored for users who were not available.");
METRIC(m_delivered, "delivered_total", "Stored messages delivered to a session.");
METRIC(m_full, "full_total", "Messages returned because too many were stored for their user.");
METRIC(m_nobody, "no_account_total", "Messages dropped because there is no such user.");
METRIC(m_failed, "failed_total", "Messages returned and deliveries postponed because storage "
	"failed.");
METRIC(m_expired, "expired_total", "Stored messages dropped because they had expired.");
METRIC(m_merged, "markers_merged_total", "Stored chat markers left out because a newer one followed.");
METRIC(m_skipped, "room_skipped_total", "Messages of MUC Light rooms that were not stored for a member, "
	"because too many waited.");
static const struct mk_metric *const metrics[] = { &m_stored, &m_delivered, &m_full, &m_nobody,
	&m_failed, &m_expired, &m_merged, &m_skipped, NULL };

static const struct mk_table *const tables[] = { &offline_message, NULL };

/* ---- a delivery ---------------------------------------------------------------- */

enum { IN_ROWS, IN_ARCHIVE };
/* It has room for a page of each place, until the two are merged. */
struct page {
	struct mk_stanza *stanza[2 * PAGE];    /* refs of those not sent yet; NULL: damaged,
	                                        * or no longer of use           */
	size_t bytes[2 * PAGE];
	int64_t uid[2 * PAGE];
	uint8_t place[2 * PAGE];
};
struct delivery {
	struct mk_inst *inst;
	struct mk_entity *entity;      /* whose slot leads here; held, if it no
	                                * longer does                           */
	struct mk_session *session;    /* ref: who gets it                      */
	struct mk_timer *timer;        /* waits: for the connection, for storage */
	struct batch *batch;           /* to be stored behind the job           */
	uint64_t mark;                 /* rows that were appended for the user  */
	bool is_held;
	bool is_new;                   /* begin() did not run                   */
	bool is_in_job;                /* page_turned will come                 */
	bool awaits_batch;             /* it has to deliver that, too           */
	bool is_loose;                 /* the slot ended, the job did not       */
	bool reads_again;              /* from the start, when it is through    */
	/* the page: of the job while that runs, of the worker else */
	struct page *page;             /* NULL while nothing was found          */
	uint32_t n, sent;              /* of it                                 */
	uint32_t limit;                /* of the next page                      */
	bool is_over;                  /* there was no more                     */
	int64_t after;                 /* the archive was delivered up to here  */
	enum mk_store_status status;
};
struct place { struct delivery *delivery; };
static uint32_t place_slot;

static struct delivery *delivery_of(const struct mk_entity *e)
{
	const struct place *p = e != NULL ? mk_entity_slot_peek(e, place_slot) : NULL;

	return p != NULL ? p->delivery : NULL;
}

static void page_clear(struct delivery *d)
{
	for (uint32_t k = 0; k < d->n; k++)
		mk_stanza_unref(&d->page->stanza[k]);
	d->n = d->sent = 0;
}

static void delivery_free(struct delivery *d)
{
	mk_timer_stop(&d->timer);
	page_clear(d);
	mk_free(d->page);
	mk_session_unref(&d->session);
	mk_free(d);
}

static void place_fini(void *data)
{
	struct delivery *d = ((struct place *)data)->delivery;

	if (d != NULL && d->is_in_job)
		d->is_loose = true;
	else if (d != NULL)
		delivery_free(d);
}

/* As mk_sm_svc's: room for more messages; negative: s keeps nothing for its client. */
static int room(const struct delivery *d)
{
	struct mk_inst *inst;
	const struct mk_sm_svc *svc = mk_service_get(d->inst, "sm", 1, &inst);

	return svc != NULL ? svc->room(inst, d->session) : -MK_ENOENT;
}

static void report_done(const struct delivery *d)
{
	struct mk_inst *inst;
	const struct mk_sm_svc *svc = mk_service_get(d->inst, "sm", 1, &inst);

	if (svc != NULL)
		svc->offline_done(inst, d->entity);
}

bool may_get(const struct mk_session *s)
{
	return mk_session_is_open(s) && mk_session_is_available(s) && mk_session_priority(s) >= 0;
}

/* Who goes on if the one that was to get it went; not one that waits for its
 * client: it asks again when that is back. */
static struct mk_session *somebody(const struct mk_entity *e)
{
	struct mk_session *s = mk_entity_sessions(e);

	while (s != NULL && !(may_get(s) && mk_session_stream(s) != NULL))
		s = mk_session_next(s);
	return s;
}

/*
 * Of a message that was of use for some seconds only (XEP-0023, which clients of MongooseIM
 * still send): whether they have passed. e is a copy, in which the rest is noted.
 */
bool is_expired(struct mk_elem *e, int64_t uid, int64_t time)
{
	struct mk_elem *x = mk_elem_child(e, "x", NS_EXPIRE);
	const char *text = x != NULL ? mk_elem_attr(x, "seconds") : NULL;
	int64_t seconds;

	if (text == NULL || mk_parse_int(mk_strz(text), 0, INT32_MAX, &seconds) < 0)
		return false;
	/* A message from after a leap ages by the clock that has stamped it. */
	const int64_t own_ms = mk_retention_ms(), now_ms = time > own_ms ? mk_wall_ms() : own_ms;
	const int64_t passed = (now_ms - time) / 1000;

	/* The clock may have been behind when the message was stored. */
	if (passed >= seconds)
		return seconds == 0 || uid < mk_uid_surely_before(now_ms - (seconds - 1) * 1000);
	if (passed > 0)
		mk_elem_set_int(x, "seconds", seconds - passed);
	return false;
}

/* The message as it is to be sent; NULL if it can't be. */
static struct mk_stanza *restore(const struct mk_elem *e, struct mk_str domain, int64_t uid,
	int64_t time)
{
	struct mk_elem *c;
	struct mk_stanza *s;
	char stamp[32];

	for (c = mk_elem_first(e); c != NULL; c = mk_elem_next(c))
		if (mk_elem_is(c, "delay", NS_DELAY) && mk_elem_attr(c, "from") != NULL &&
		    mk_str_eqz(domain, mk_elem_attr(c, "from")))
			break;
	if (mk_stanza_from_elem(e, &s) < 0)
		return NULL;
	mk_elem_set(mk_stanza_root(s), IMPORTED, NULL);
	mk_stanza_set_uid(s, uid);
	mk_stanza_set_stored(s, true);
	if (c == NULL) {
		c = mk_elem_add_text(mk_stanza_root(s), "delay", NS_DELAY, MK_STR("Offline Storage"));
		mk_elem_set_str(c, "from", domain);
		mk_time_format(stamp, time);
		mk_elem_set(c, "stamp", stamp);
	}
	return s;
}

/* Rows are added first. An archived message goes before the rows that are newer. */
static void page_add(struct delivery *d, struct mk_stanza *s, int64_t uid, int64_t time, size_t bytes,
	uint8_t place)
{
	uint32_t k = d->n++;
	struct page *p;

	if (s != NULL && is_expired(mk_stanza_root(s), uid, time)) {
		mk_stanza_unref(&s);
		mk_metric_add(d->inst, EXPIRED, 1);
	} else if (s == NULL)
		mk_log(d->inst, MK_ERROR, "a stored message can't be read", "user=%s uid=%lld",
			mk_jid_full(mk_session_jid(d->session)), (long long)uid);
	if (d->page == NULL)
		d->page = mk_alloc(sizeof *d->page);
	for (p = d->page; k > 0 && p->place[k - 1] != place && p->uid[k - 1] > uid; k--) {
		p->uid[k] = p->uid[k - 1];
		p->bytes[k] = p->bytes[k - 1];
		p->place[k] = p->place[k - 1];
		p->stanza[k] = p->stanza[k - 1];
	}
	p->uid[k] = uid;
	p->bytes[k] = bytes;
	p->place[k] = place;
	p->stanza[k] = s;
}

/* The ids of those among the page's first messages that are from that place. Returns their number. */
static uint32_t page_ids(const struct delivery *d, uint32_t first, unsigned place, int64_t *ids)
{
	uint32_t n = 0;

	for (uint32_t k = 0; k < first; k++)
		if (d->page->place[k] == place)
			ids[n++] = d->page->uid[k];
	return n;
}

static enum mk_store_status rows_read(struct delivery *d, struct mk_store *st)
{
	const struct mk_jid *to = mk_session_jid(d->session);
	struct mk_value partition[] = { mk_text(mk_jid_domain(to)), mk_text(mk_jid_local(to)) };
	struct mk_range first = { .size = sizeof first, .limit = d->limit };
	struct mk_rows rows;
	enum mk_store_status status = mk_append_wait(st, &offline_message, d->mark);

	if (status == MK_STORE_OK)
		status = retract_catch_up(st);
	if (status == MK_STORE_OK)
		status = mk_query(st, &offline_message, partition, &first, &rows);
	for (uint32_t k = 0; status == MK_STORE_OK && k < rows.n; k++) {
		const struct mk_value *v = rows.row[k].v;
		struct mk_str text = mk_value_str(&v[COL_STANZA]);
		struct mk_stanza *s = NULL;
		struct mk_elem *e;
		if (mk_elem_read(mk_store_arena(st), text, &e) == 0)
			s = restore(e, mk_jid_domain(to), v[COL_UID].as.i, v[COL_TIME].as.i);
		page_add(d, s, v[COL_UID].as.i, v[COL_TIME].as.i, text.n, IN_ROWS);
	}
	return status;
}

/* Most logins find nothing in either place, so both are read in one round trip. */
static void reads_announce(struct delivery *d, struct mk_store *st, const struct mk_archive_svc *svc,
	struct mk_inst *archive)
{
	const struct mk_jid *to = mk_session_jid(d->session);
	struct mk_value partition[] = { mk_text(mk_jid_domain(to)), mk_text(mk_jid_local(to)) };
	struct mk_range first = { .size = sizeof first, .limit = d->limit };

	if (svc == NULL)
		return;
	svc->waiting_ahead(archive, st, to, d->after, d->limit);
	mk_read_ahead(st, &(struct mk_read){ .op = MK_READ_QUERY, .table = &offline_message,
		.key = partition, .range = &first });
}

static enum mk_store_status rows_delete(struct delivery *d, struct mk_store *st)
{
	const struct mk_jid *to = mk_session_jid(d->session);
	struct mk_value keys[PAGE][3];
	struct mk_write writes[PAGE];
	int64_t ids[PAGE];
	const uint32_t n = page_ids(d, d->n, IN_ROWS, ids);

	if (n == 0)
		return MK_STORE_OK;
	for (uint32_t k = 0; k < n; k++) {
		keys[k][0] = mk_text(mk_jid_domain(to));
		keys[k][1] = mk_text(mk_jid_local(to));
		keys[k][2] = mk_int(ids[k]);
		writes[k] = (struct mk_write){ MK_WRITE_DELETE, &offline_message, keys[k], MK_ANY };
	}
	/* A deletion leaves the note of empty.c true. */
	mk_cache_bypass(st, true);
	enum mk_store_status status = mk_write_each(st, writes, n, NULL);
	mk_cache_bypass(st, false);
	return status;
}

/* The archive's, which has no ids of its own in them. */
static void entry_add(void *arg, const struct mk_archive_entry *entry)
{
	struct delivery *d = arg;
	const struct mk_jid *to = mk_session_jid(d->session);
	struct mk_stanza *s = NULL;

	if (entry->message != NULL)
		s = restore(entry->message, mk_jid_domain(to), entry->id, mk_uid_time(entry->id));
	if (s != NULL)
		mk_stanza_id_add(mk_stanza_root(s), to, entry->id);
	page_add(d, s, entry->id, mk_uid_time(entry->id), s != NULL ? mk_stanza_bytes(s) : 0, IN_ARCHIVE);
}

static enum mk_store_status status_of(int r)
{
	return r >= 0 ? MK_STORE_OK : r == -MK_EAGAIN ? MK_STORE_RETRY : MK_STORE_UNCERTAIN;
}

/* The size of messages is known only after they are read, and any of them may fill PAGE_BYTES. */
static uint32_t within_memory(uint32_t messages)
{
	const int64_t most = mk_memory_limit() / 16 / PAGE_BYTES;

	return messages < most ? messages : (uint32_t)most;
}

/* Job: lets go of the page that was sent, and reads the next. */
static void read_next_page(struct mk_inst *i, struct mk_store *st, void *data)
{
	const struct offline_conf *c = mk_inst_conf(i);
	struct delivery *d = data;
	const struct mk_jid *to = mk_session_jid(d->session);
	struct mk_inst *inst;
	const struct mk_archive_svc *svc = mk_service_get(i, "archive", 1, &inst);
	int64_t ids[PAGE];
	const uint32_t archived = page_ids(d, d->n, IN_ARCHIVE, ids);
	size_t bytes = 0;

	if (d->n == 0)
		reads_announce(d, st, svc, inst);
	d->status = rows_delete(d, st);
	if (d->status == MK_STORE_OK && archived != 0) {
		if (svc != NULL)
			d->status = status_of(svc->delivered(inst, st, to, ids, archived));
		d->after = ids[archived - 1];
	}
	if (d->status != MK_STORE_OK)
		return;
	page_clear(d);
	d->status = rows_read(d, st);
	const uint32_t rows = d->n;
	if (d->status == MK_STORE_OK && svc != NULL) {
		int r = svc->waiting(inst, st, to, d->after, d->limit, entry_add, d);

		/* Rows do not wait for an archive that fails. */
		d->status = d->n == 0 ? status_of(r) : MK_STORE_OK;
	}
	if (rows != 0 && d->n != rows && d->limit == PAGE)
		d->limit--;            /* for the 0 of place_pack               */
	/* Behind so many, either place may have an older one that was not read. */
	while (d->n > d->limit)
		mk_stanza_unref(&d->page->stanza[--d->n]);
	d->is_over = d->n == 0;
	if (c->merge_markers && !d->is_over)
		mk_metric_add(i, MERGED, markers_merge(mk_store_arena(st), d->page->stanza, d->n));
	/* Other plugins' queued rows keep these messages in the journal, which would deliver them again after
	 * a crash. If the rows can't be written now, that is the lesser evil. */
	if (!d->is_over)
		mk_append_wait(st, &offline_message, mk_append_mark(&offline_message));
	for (uint32_t k = 0; k < d->n; k++)
		bytes += d->page->bytes[k];
	d->limit = within_memory(bytes > PAGE_BYTES ? (uint32_t)(PAGE_BYTES * (size_t)d->n / bytes) + 1
		: PAGE);
}

static void turn_page(struct mk_inst *i, struct mk_store *st, void *data)
{
	mk_append_wait_briefly(true);
	read_next_page(i, st, data);
	mk_append_wait_briefly(false);
}

static void page_turned(struct mk_inst *i, void *data);

/* Nothing may come in between reading a page and sending it. */
static void next_page(struct delivery *d)
{
	if (!d->is_held)
		mk_entity_hold(d->entity);
	d->is_held = d->is_in_job = true;
	d->status = MK_STORE_RETRY;            /* if the job does not run           */
	d->mark = keep_mark(mk_session_jid(d->session));
	if (room(d) >= 0)                      /* other sessions never resume       */
		empty_note(d->entity);
	if (d->n != 0)
		mk_job_kept(d->inst, d->session, turn_page, page_turned, d);
	else
		mk_job(d->inst, turn_page, page_turned, d);
}

static void end(struct delivery *d)
{
	struct mk_entity *e = d->entity;
	bool is_held = d->is_held;

	mk_entity_slot_clear(e, place_slot);
	if (is_held)
		mk_entity_release(e);
}

static void go_on(struct delivery *d);

static void on_timer(struct mk_inst *i, void *data)
{
	struct delivery *d = data;

	(void)i;
	d->timer = NULL;
	/* What is sent may end the session, and with it the entity. */
	mk_entity_hold(d->entity);
	d->is_held = true;
	go_on(d);
}

static void wait(struct delivery *d, int64_t ms)
{
	struct mk_entity *e = d->entity;
	bool is_held = d->is_held;

	d->timer = mk_timer_start(d->inst, ms, on_timer, d);
	d->is_held = false;
	if (is_held)
		mk_entity_release(e);
}

/* What was sent is kept for its client by who got it; the rest of the page is not. */
static void page_cut(struct delivery *d)
{
	while (d->n > d->sent)
		if (d->page->stanza[--d->n] != NULL)
			mk_stanza_unref(&d->page->stanza[d->n]);
}

/* Sends what is left of the page, as far as the client takes it. */
static void page_send(struct delivery *d)
{
	size_t burst = 0;
	int left = 0;

	while (d->sent < d->n && !d->is_in_job) {
		uint32_t k = d->sent;
		struct mk_stanza *s = d->page->stanza[k];
		if (burst == 0 && (mk_session_unsent(d->session) != 0 || (left = room(d)) == 0))
			return;
		/* Its row will be deleted before the client has acknowledged it. */
		if (s != NULL && left >= 0 && mk_stanza_try_keep(s) == -MK_EAGAIN) {
			d->status = MK_STORE_RETRY;
			return;
		}
		d->status = MK_STORE_OK;
		d->sent++;
		if (s == NULL)
			continue;
		d->page->stanza[k] = NULL;
		burst = burst < BURST_BYTES && --left != 0 ? burst + d->page->bytes[k] : 0;
		mk_session_send_only(d->session, s);   /* may end it: on_close()        */
		mk_stanza_unref(&s);
		mk_metric_add(d->inst, DELIVERED, 1);
	}
}

/* Sends the page, then turns it. */
static void go_on(struct delivery *d)
{
	if (!may_get(d->session) || mk_session_stream(d->session) == NULL) {
		struct mk_session *other;
		if (d->sent != 0 && room(d) >= 0) {
			page_cut(d);
			next_page(d);
			return;
		}
		other = somebody(d->entity);
		if (other == NULL) {
			empty_forget(mk_entity_jid(d->entity));
			end(d);
			return;
		}
		/* What the one that went may not have got, the other gets. */
		page_clear(d);
		mk_session_unref(&d->session);
		d->session = mk_session_ref(other);
	}
	if (d->awaits_batch) {
		page_cut(d);           /* the batch may be older than the rest  */
		wait(d, POLL_MS);
		return;
	}
	page_send(d);
	if (d->is_in_job)
		return;
	if (d->sent < d->n && d->status != MK_STORE_OK)
		wait(d, RETRY_MS);
	else if (d->sent < d->n || mk_session_unsent(d->session) != 0)
		wait(d, POLL_MS);
	else
		next_page(d);
}

static void page_turned(struct mk_inst *i, void *data)
{
	struct delivery *d = data;
	struct batch *b = d->batch;

	d->is_in_job = false;
	d->batch = NULL;
	keep_fewer(mk_entity_jid(d->entity));
	limit_fewer(mk_entity_jid(d->entity));
	if (b != NULL)
		batch_start(b);
	if (d->is_loose) {
		struct mk_entity *e = d->entity;
		delivery_free(d);
		mk_entity_release(e);
	} else if (d->status != MK_STORE_OK) {
		mk_metric_add(i, FAILED, 1);
		wait(d, RETRY_MS);
	} else if (d->is_over && d->reads_again) {
		d->reads_again = false;
		d->after = 0;
		go_on(d);
	} else if (d->is_over && !d->awaits_batch) {
		report_done(d);
		end(d);
	} else {
		go_on(d);
	}
}

/* ---- when it begins ------------------------------------------------------------ */

static void begin(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *bare, void *data)
{
	struct mk_session *s = data;
	struct delivery *d = delivery_of(e);

	(void)bare;
	(void)i;
	/* Not if another session's is under way. */
	if (d != NULL && d->session == s && d->is_new) {
		d->is_new = false;
		go_on(d);
	}
	mk_session_unref(&s);
}

/* Behind what the presence itself caused: the client hears first that it is
 * available. */
static void begin_soon(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *bare,
	void *data)
{
	(void)e;
	mk_entity_post(i, bare, begin, data, drop_session);
}

/* It stands from the moment a session is about to become available: from then on
 * nothing overtakes what is stored. */
static void prepare(struct mk_inst *i, struct mk_session *s)
{
	struct mk_entity *e = mk_session_entity(s);
	struct delivery *d;

	if (delivery_of(e) != NULL)
		return;                /* it goes on with whoever is there          */
	d = mk_alloc(sizeof *d);
	((struct place *)mk_entity_slot(e, place_slot))->delivery = d;
	d->is_new = true;
	d->limit = within_memory(PAGE_FIRST);
	d->inst = i;
	d->entity = e;
	d->session = mk_session_ref(s);
	mk_entity_post(i, mk_entity_jid(e), begin_soon, mk_session_ref(s), drop_session);
}

/* Marks an account for which another node has been storing. That one may be lost before its last report. */
static uint32_t other_writer_slot;

/* It may also be lost before its first report reaches a new session. */
static bool may_lack_report(const struct mk_reconcile *r, const struct mk_session *s)
{
	return mk_entity_slot_peek(r->entity, other_writer_slot) != NULL ||
		((r->causes & MK_RECONCILE_NODE_LOST) && s != NULL &&
		 mk_session_since_ms(s) >= r->since_ms - REPORT_MS);
}

/* Another node may have stored messages while the account was online here. */
static int reconcile(struct mk_inst *i, struct mk_reconcile *r)
{
	struct mk_session *s = somebody(r->entity);
	struct delivery *d = delivery_of(r->entity);

	if (r->causes & MK_RECONCILE_STORING)
		mk_entity_slot(r->entity, other_writer_slot);
	if (!(r->causes & MK_RECONCILE_STORED) &&
	    !((r->causes & MK_RECONCILE_ANY) && may_lack_report(r, s)))
		return 0;
	/* A delivery that is under way may be past them. It can wait long for its client, and an unfinished
	 * visit would block reloads and upgrades meanwhile. */
	if (d != NULL)
		d->reads_again = true;
	else if (s != NULL)
		prepare(i, s);
	return 0;
}

static const struct mk_reconcile_ops reconcile_ops = { sizeof reconcile_ops,
	MK_RECONCILE_ANY | MK_RECONCILE_STORED | MK_RECONCILE_STORING, MK_RECONCILE_CONTENT, reconcile };

void deliver_later(struct mk_inst *i, const struct mk_ev_stanza *ev)
{
	struct mk_session *s;

	if (ev->entity == NULL)
		return;
	s = mk_jid_is_bare(ev->to) ? NULL : mk_entity_session(ev->entity, mk_jid_resource(ev->to));
	if (s == NULL || !may_get(s))
		s = somebody(ev->entity);
	if (s != NULL && mk_session_unsent(s) != 0)
		prepare(i, s);
}

static enum mk_verdict on_presence(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	if (mk_stanza_type(ev->stanza) == MK_TYPE_NONE && mk_stanza_to(ev->stanza) == NULL &&
	    !may_get(ev->session))
		prepare(i, ev->session);
	return MK_NEXT;
}

static void on_resumed(struct mk_inst *i, const struct mk_ev_session *ev)
{
	const struct delivery d = { .inst = i, .entity = ev->entity, .session = ev->session };

	if (!may_get(ev->session))
		return;
	/* A session whose queue is still in storage has no room, and needs the report after that is read. */
	if (delivery_of(ev->entity) == NULL && empty_is_noted(ev->entity) && room(&d) > 0)
		report_done(&d);
	else
		prepare(i, ev->session);
}

/* Before what its client did not acknowledge goes back to routing, and is stored: that it
 * was delivered must not be noted behind that. */
static void delete_delivered(const struct mk_ev_session *ev)
{
	struct delivery *d = delivery_of(ev->entity);

	if (ev->reason == MK_CLOSE_MOVED || d == NULL || d->session != ev->session || d->is_in_job ||
	    d->sent == 0 || room(d) < 0)
		return;
	mk_timer_stop(&d->timer);
	page_cut(d);
	next_page(d);
}

/* ---- what comes during a delivery ---------------------------------------------- */

/* Such a session gets messages to its full address, or all if its presence waits for storage, while older
 * ones are stored. */
static bool has_only_unavailable_sessions(const struct mk_entity *e)
{
	const struct mk_session *s = e != NULL ? mk_entity_sessions(e) : NULL;

	return s != NULL && !may_get(s) && somebody(e) == NULL;
}

static bool takes_new_messages(const struct delivery *d)
{
	/* Another session must get a message or its carbon copy, and storing it would end the chain. */
	for (struct mk_session *s = mk_entity_sessions(d->entity); s != NULL; s = mk_session_next(s))
		if (s != d->session && (may_get(s) || mk_presence_is_pending(d->inst, s, 0)))
			return false;
	/* Storage that fails or is full could hold it for long, so it overtakes the stored ones. */
	return may_get(d->session) && !mk_storage_is_full() && (d->is_in_job || d->status == MK_STORE_OK);
}

/* For nobody else than the session that is being given what is stored. */
static enum mk_verdict on_message(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	const struct delivery *d = delivery_of(ev->entity);

	if ((d != NULL || has_only_unavailable_sessions(ev->entity)) && is_for_later(ev->stanza))
		retract_later(ev);
	if (d == NULL || mk_ev_is_taken(ev) || !is_for_later(ev->stanza))
		return MK_NEXT;
	if (!mk_jid_is_bare(ev->to) && !mk_jid_eq(ev->to, mk_session_jid(d->session)))
		return MK_NEXT;
	return takes_new_messages(d) ? keep_behind(i, ev) : MK_NEXT;
}

/* ---- what a session did not acknowledge ------------------------------------------- */

static bool svc_is_delivering(struct mk_inst *i, const struct mk_entity *e)
{
	const struct delivery *d = delivery_of(e);

	(void)i;
	return d != NULL && mk_session_stream(d->session) != NULL && takes_new_messages(d);
}

/* Runs when nothing holds the entity, so all batches are stored. */
static void after_batch(struct mk_inst *i, struct mk_entity *e, const struct mk_jid *bare, void *data)
{
	struct delivery *d = delivery_of(e);

	(void)i, (void)bare, (void)data;
	if (d != NULL)
		d->awaits_batch = false;
}

static void svc_store(struct mk_inst *i, struct mk_entity *e, const struct mk_offline_item *items,
	uint32_t n)
{
	struct delivery *d = delivery_of(e);
	struct batch *b = batch_new(i, e, items, n);

	/* A job may be noting that some of them were delivered. */
	if (d != NULL && d->is_in_job && d->batch == NULL)
		d->batch = b;
	else
		batch_start(b);
	if (d != NULL && svc_is_delivering(i, e)) {
		d->awaits_batch = true;
		mk_entity_post(i, mk_entity_jid(e), after_batch, NULL, NULL);
	}
}

struct leftovers { struct mk_offline_item *items; uint32_t n; bool takes_full; };

static bool take_leftover(struct mk_stanza *message, const struct mk_jid *to, void *arg)
{
	struct leftovers *l = arg;

	if (!is_for_later(message) || (!l->takes_full && !mk_jid_is_bare(to)))
		return false;
	MK_PUSH(l->items, l->n) = (struct mk_offline_item){ mk_stanza_ref(message), mk_jid_ref(to) };
	return true;
}

/* The backlog of a session that ends may hold thousands of messages. If no other session can take them, they
 * are stored in one job. A session that replaces this one gets those for its full address, and with
 * MongooseIM's rules all of them. */
static void store_backlog(struct mk_inst *i, const struct mk_ev_session *ev)
{
	struct leftovers l = { .takes_full = ev->reason != MK_CLOSE_REPLACED };

	if (ev->reason == MK_CLOSE_SHUTDOWN || ev->reason == MK_CLOSE_MOVED ||
	    (ev->reason == MK_CLOSE_REPLACED && mk_workaround(i, &wa_before_presence)))
		return;
	for (struct mk_session *s = mk_entity_sessions(ev->entity); s != NULL; s = mk_session_next(s))
		if (mk_session_is_open(s) && mk_session_is_reachable(s) && mk_session_priority(s) >= 0 &&
		    !mk_session_is_dormant(s) && !svc_is_delivering(i, ev->entity))
			return;
	mk_session_backlog_take(ev->session, take_leftover, &l);
	if (l.n != 0)
		svc_store(i, ev->entity, l.items, l.n);
	for (uint32_t k = 0; k < l.n; k++) {
		struct mk_jid *to = (struct mk_jid *)l.items[k].to;

		mk_stanza_unref(&l.items[k].stanza);
		mk_jid_unref(&to);
	}
	mk_free(l.items);
}

static void on_close(struct mk_inst *i, const struct mk_ev_session *ev)
{
	delete_delivered(ev);
	store_backlog(i, ev);
}

/* ---- to another process --------------------------------------------------------- */

/* What was sent is still to be deleted there. The rest of the page is read anew. */
static int place_pack(struct mk_inst *i, const struct mk_entity *e, const struct mk_session *s,
	const void *data, struct mk_pack *p)
{
	const struct delivery *d = ((const struct place *)data)->delivery;

	(void)i;
	(void)e;
	(void)s;
	if (d != NULL && (d->is_new || d->is_in_job || d->is_held))
		return -MK_EAGAIN;
	mk_pack_jid(p, d != NULL ? mk_session_jid(d->session) : NULL);
	if (d == NULL)
		return 0;
	/* Older versions know pages of one place. In a mixed one, a 0 precedes the ids of the archive. */
	int64_t ids[PAGE + 1] = { 0 };
	const uint32_t rows = page_ids(d, d->sent, IN_ROWS, ids), gap = rows != 0 && rows != d->sent;

	page_ids(d, d->sent, IN_ARCHIVE, ids + rows + gap);
	mk_pack_int(p, rows == 0);
	mk_pack_int(p, d->after);
	mk_pack_int(p, d->sent + gap);
	for (uint32_t k = 0; k < d->sent + gap; k++)
		mk_pack_int(p, ids[k]);
	return 0;
}

static void place_read(struct delivery *d, struct mk_unpack *u)
{
	uint32_t n;

	d->limit = within_memory(PAGE_FIRST);
	d->reads_again = true;         /* it is not packed, and may have been set */
	uint8_t place = mk_unpack_int(u, 0, 1) ? IN_ARCHIVE : IN_ROWS;
	d->after = mk_unpack_int(u, INT64_MIN, INT64_MAX);
	n = mk_unpack_count(u);
	if (n > PAGE)
		mk_unpack_fail(u);
	if (n == 0 || !mk_unpack_ok(u))
		return;
	d->page = mk_alloc(sizeof *d->page);
	for (d->n = d->sent = n; n > 0; n--) {
		d->page->uid[d->n - n] = mk_unpack_int(u, 0, INT64_MAX);
		d->page->place[d->n - n] = place;
		if (d->page->uid[d->n - n] == 0 && n != d->n)
			place = IN_ARCHIVE;
	}
}

static int place_unpack(struct mk_inst *i, struct mk_entity *e, struct mk_session *s, void *data,
	struct mk_unpack *u, uint32_t version)
{
	struct mk_jid *to = mk_unpack_jid(u);
	struct delivery *d;

	(void)version;
	s = to != NULL ? mk_entity_session(e, mk_jid_resource(to)) : NULL;
	mk_jid_unref(&to);
	if (s == NULL)
		return 0;
	d = mk_alloc(sizeof *d);
	((struct place *)data)->delivery = d;
	d->inst = i;
	d->entity = e;
	d->session = mk_session_ref(s);
	place_read(d, u);
	if (mk_unpack_ok(u))
		wait(d, POLL_MS);
	return 0;
}

/* ---- life ---------------------------------------------------------------------- */

static int load(struct mk_module *m)
{
	static const struct mk_slot slot = { .size = sizeof slot, .scope = MK_SLOT_ENTITY,
		.bytes = sizeof(struct place), .fini = place_fini, .name = "delivery", .version = 1,
		.pack = place_pack, .unpack = place_unpack };
	static const struct mk_slot other_writer = { .size = sizeof other_writer,
		.scope = MK_SLOT_ENTITY | MK_SLOT_REBUILT, .bytes = 1 };

	int r = keep_load(m);

	undelivered_load();
	if (r == 0)
		r = mk_slot_register(m, &other_writer, &other_writer_slot);
	if (r == 0)
		r = limit_load(m);
	if (r == 0)
		r = empty_load(m);
	return r < 0 ? r : mk_slot_register(m, &slot, &place_slot);
}

static const struct mk_offline_svc offline_svc = { .size = sizeof offline_svc,
	.store = svc_store,
	.put = keep_put, .is_delivering = svc_is_delivering, .expired = undelivered_expired,
	.no_account = keep_no_account };

static int start(struct mk_inst *i)
{
	static const struct mk_removal_handler removal = { .size = sizeof removal,
		.forget = keep_forget_account };
	int r;

	if ((r = mk_on_stanza_failed(i, MK_PRIO_LAST, MK_M_MESSAGE | MK_M_ERROR, keep_failed)) < 0 ||
	    (r = mk_on_stanza_in(i, MK_PRIO_REWRITE, MK_M_PRESENCE, on_presence)) < 0 ||
	    (r = mk_service_offer(i, "offline", 1, &offline_svc)) < 0 ||
	    (r = mk_on_session_resumed(i, MK_PRIO_LAST, on_resumed)) < 0 ||
	    (r = mk_on_session_close(i, MK_PRIO_ROUTE, on_close)) < 0 ||
	    (r = mk_on_stanza_deliver(i, MK_PRIO_ROUTE - 10, MK_M_MESSAGE, on_message)) < 0)
		return r;
	if ((r = mk_removal_handle(i, &removal)) < 0)
		return r;
	if ((r = portable_start(i)) < 0 || (r = limit_start(i)) < 0 || (r = retract_start(i)) < 0 ||
	    (r = mk_reconcile_register(i, &reconcile_ops)) < 0 || (r = empty_start(i)) < 0 ||
	    (r = mk_copies_hold(i, &offline_holder)) < 0 ||
	    (r = mk_job_threads_if_apart(i, tables[0], "archive")) < 0)
		return r;
	return mk_disco_feature(i, MK_DISCO_HOST | MK_DISCO_ACCOUNT, "msgoffline");
}

static const char *const needs[] = { "?svc:archive/1", "?svc:sm/1", NULL };
static const char *const gives[] = { "svc:offline/1", NULL };

MK_PLUGIN(offline, "offline", .flags = MK_PLUGIN_PER_TYPE, .version = "1.0",
	.license = "BSD-2-Clause",
	.summary = "Keeps messages for users who are not available (XEP-0160).", .needs = needs,
	.gives = gives,
	.conf = &schema, .tables = tables, .metrics = metrics, .commands = offline_commands,
	.workarounds = workarounds,
	.load = load, .start = start)
