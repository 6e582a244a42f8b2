/*
 * upload/put.c - receives uploads
 *
 * Pieces gather in one buffer while a job writes another one to disk; if both are full, no more is
 * read. All but the jobs runs on the connection's worker, and there is at most one job at a time. A
 * client that disconnects leaves nothing behind.
 */
#include "upload.h"

#include <errno.h>
#include <meerkat/account.h>
#include <meerkat/buf.h>
#include <meerkat/export.h>
#include <meerkat/fair.h>
#include <meerkat/io.h>
#include <meerkat/removal.h>
#include <meerkat/rights.h>
#include <meerkat/server.h>
#include <unistd.h>

struct put {
	struct mk_inst *inst;
	const struct mk_http *h;
	struct mk_http_req *r;
	struct upload_slot slot;       /* strings are of r's arena              */
	struct mk_jid *owner;          /* NULL: a domain or a component         */
	struct mk_buf in, out;         /* comes; is being written               */
	int fd;                        /* -1: not open                          */
	int err;                       /* of the last job                       */
	int status;                    /* 0: all is well so far                 */
	bool is_busy;                  /* a job runs                            */
	bool has_run;                  /* it really did                         */
	bool holds, is_over, is_lost;
};

void upload_refuse(const struct mk_http *h, struct mk_http_req *r, int status, const char *text)
{
	h->status(r, status);
	h->set(r, "Content-Type", "text/plain; charset=utf-8");
	h->write(r, mk_strz(text));
	h->write(r, MK_STR("\n"));
	h->answer(r);
}

/* ---- jobs ------------------------------------------------------------------------------ */

/* The account's record has replaced this table. It is declared so that stored rows end with their account. */
static const struct mk_column reset_columns[] = {
	{ "domain", MK_TEXT, MK_COL_PARTITION }, { "user", MK_TEXT, MK_COL_PARTITION },
	{ "reset_id", MK_INT, 0 },     /* mk_uid                                */
	{ 0 }
};
const struct mk_table upload_reset_table = { .size = sizeof upload_reset_table, .version = 1,
	.name = "upload_reset", .columns = reset_columns, .flags = MK_TABLE_OWNED | MK_TABLE_SECRET,
	.needs = MK_NEEDS(0),
	.traits = MK_TRAIT_EXPORTED };

/* A slot is only a signature, so it is checked here whether its account may still upload: 0, -MK_EPERM or
 * -MK_EAGAIN. The slots of a domain or a component have no account. */
static int check_account(struct mk_store *st, const struct put *p)
{
	struct mk_account_record record = { .size = sizeof record };
	int64_t erased = 0;
	int r;

	if (p->owner == NULL)
		return 0;
	r = mk_account_is_active(p->owner) ? mk_account_record(st, p->owner, &record) : 1;
	if (r == 0)
		r = mk_erasure_time(st, p->owner, &erased);
	if (r == 0)
		r = p->slot.id < record.reset || p->slot.id <= erased;
	return r > 0 ? -MK_EPERM : r;
}

static void create(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct put *p = data;

	p->has_run = true;
	p->err = check_account(st, p);
	if (p->err == 0)
		p->err = upload_create(i, st, &p->slot, &p->fd);
}

static void write_out(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct put *p = data;
	const char *root = upload_root(i, mk_store_arena(st));

	p->has_run = true;
	/* Uploads that began together may each have had room. */
	if ((p->err = upload_check_disk(i, st, (int64_t)p->out.n)) < 0)
		return;
	mk_job_count_file(p->out.n, 0);
	if (mk_write_fully(p->fd, p->out.p, p->out.n, MK_NO_OFFSET) < 0)
		p->err = upload_cannot_store(i, &p->slot, "an upload can't be written", root);
}

static void finish(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct put *p = data;

	p->has_run = true;
	mk_job_count_file(0, 2);       /* the file and its folder               */
	p->err = check_account(st, p);
	if (p->err == 0)
		p->err = upload_finish(i, st, &p->slot, p->fd);
	else
		upload_abandon(i, st, &p->slot, p->fd);
	p->fd = -1;
}

static void abandon(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct put *p = data;

	upload_abandon(i, st, &p->slot, p->fd);
	p->fd = -1;
}

/* ---- between them ------------------------------------------------------------------------- */

static const char *words_for(int status)
{
	switch (status) {
	case 201: return "The file is there.";
	case 403: return "The account of this slot is suspended or was removed, or its password was reset.";
	case 409: return "This slot has been used.";
	case 413: return "This would be more than you may store.";
	case 507: return UPLOAD_NO_ROOM_TEXT ".";
	default:  return "The server can't take the file now.";
	}
}

static void end(struct put *p)
{
	const struct mk_http *h = p->h;
	struct mk_http_req *r = p->r;
	int status = p->status != 0 ? p->status : 201;

	mk_metric_add(p->inst, status == 201 ? UPLOADED : FAILED, 1);
	if (status == 201)
		mk_metric_add(p->inst, UPLOADED_BYTES, p->slot.size);
	if (p->fd >= 0)
		close(p->fd);
	mk_free(p->in.p);
	mk_free(p->out.p);
	mk_jid_unref(&p->owner);
	mk_free(p);
	upload_refuse(h, r, status, words_for(status));
}

static void ended(struct mk_inst *, void *data)
{
	end(data);
}

static void finished(struct mk_inst *i, void *data)
{
	struct put *p = data;

	if (p->has_run && p->err >= 0) {
		upload_copy_new(i, &p->slot, ended, p);
		return;
	}
	p->status = p->err == -MK_EPERM ? 403 : p->err == UPLOAD_NO_ROOM ? 507 : 503;
	end(p);
}

static void go_on(struct put *p);

static void done(struct mk_inst *, void *data)
{
	struct put *p = data;

	p->is_busy = false;
	if (!p->has_run)
		p->status = 503;
	else if (p->err < 0)
		p->status = p->err == -MK_EEXIST ? 409 : p->err == -MK_ELIMIT ? 413
			: p->err == -MK_EPERM ? 403 : p->err == UPLOAD_NO_ROOM ? 507 : 503;
	go_on(p);
}

static void run(struct put *p, void (*fn)(struct mk_inst *, struct mk_store *, void *),
	void (*then)(struct mk_inst *, void *))
{
	p->is_busy = true;
	p->has_run = false;
	mk_job_for(p->inst, p->owner, fn, then, p);
}

static void hold(struct put *p, bool holds)
{
	if (p->holds == holds || p->is_lost)
		return;
	p->holds = holds;
	/* More may come at once, from within the call. */
	p->h->hold(p->r, holds);
}

/* The next step. */
static void go_on(struct put *p)
{
	if (p->is_busy) {
		if (p->in.n >= UPLOAD_PIECE)
			hold(p, true);
		return;
	}
	if (p->status != 0 || p->is_lost) {
		if (p->status == 0)
			p->status = 400;
		if (p->fd >= 0)
			run(p, abandon, ended);
		else
			end(p);
		return;
	}
	if (p->in.n >= UPLOAD_PIECE || (p->is_over && p->in.n > 0)) {
		struct mk_buf full = p->in;
		p->in = p->out;
		p->in.n = 0;
		p->out = full;
		run(p, write_out, done);
	} else if (p->is_over) {
		run(p, finish, finished);
		return;
	}
	hold(p, false);
}

/* ---- what http calls ---------------------------------------------------------------------------- */

static void on_data(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r, struct mk_str piece)
{
	struct put *p = *h->own(r);

	if (piece.n == 0)
		p->is_over = true;
	else
		mk_buf_add(&p->in, piece.p, piece.n);
	go_on(p);
}

static void on_lost(struct mk_inst *, const struct mk_http *h, struct mk_http_req *r)
{
	struct put *p = *h->own(r);

	p->is_lost = true;
	if (!p->is_busy)
		go_on(p);
}

const struct mk_http_stream upload_put_stream = { .size = sizeof upload_put_stream, .data = on_data,
	.lost = on_lost };

/* XEP-0363 7: what comes has to be what the slot was for. 0, or a status. */
static int check(const struct mk_http *h, struct mk_http_req *r, const struct upload_slot *s,
	const char **text_out)
{
	const char *length = h->header(r, "Content-Length"), *type = h->header(r, "Content-Type");
	int64_t n;

	if (s->until_ms < mk_wall_ms()) {
		*text_out = "This slot has expired.";
		return 403;
	}
	if (length == NULL) {
		*text_out = "Content-Length is missing.";
		return 411;
	}
	if (mk_parse_int(mk_strz(length), 0, INT64_MAX, &n) < 0 || n != s->size) {
		*text_out = "The slot is for a file of another size.";
		return n > s->size ? 413 : 400;
	}
	if (type != NULL && *s->type != '\0' && !upload_type_eq(type, s->type)) {
		*text_out = "The slot is for a file of another type.";
		return 415;
	}
	return 0;
}

void upload_put(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const char *text = "This is no slot of this server.";
	struct upload_slot s;
	struct put *p;
	uint8_t keys[MK_SIGNING_KEYS][UPLOAD_SECRET];
	int status = 403;

	for (unsigned k = mk_server_signing_keys("upload", keys); k-- > 0;)
		if (upload_slot_read(h->arena(r), upload_secret(), keys[k], h->path(r) + strlen(UPLOAD_PATH),
		                     h->query(r), &s) == 0)
			status = check(h, r, &s, &text);
	if (status != 0) {
		mk_metric_add(i, FAILED, 1);
		upload_refuse(h, r, status, text);
		return;
	}
	if (*s.type == '\0') {
		const char *type = h->header(r, "Content-Type");
		s.type = type != NULL && upload_type_ok(type) ? type : "application/octet-stream";
	}
	p = mk_alloc(sizeof *p);
	*p = (struct put){ .inst = i, .h = h, .r = r, .slot = s, .fd = -1 };
	if (*s.user != '\0')
		mk_jid_make(mk_strz(s.user), mk_strz(s.domain), MK_STR_NONE, &p->owner);
	*h->own(r) = p;
	hold(p, true);
	run(p, create, done);
}
