/*
 * stream/carry_home.c - the end of a carried stream in the account's home region (carry.h)
 *
 * It is a stream that no connection carries (apart.c). It begins after the features, on the account's worker.
 * To mechanisms and other plugins it is a stream like any other.
 */
#include "stream/carry.h"

#include "loop/worker.h"
#include "net/limit.h"
#include "plugin/drop.h"
#include "stream/sasl.h"
#include "base/ban.h"

#define OUTPUT_MAX (1 << 30)
#define LANG_MAX 63

struct home {
	struct mk_relayed_stream relayed;      /* first, as the link's data is both */
	struct mk_carried end;
	struct mk_jid *account;        /* ref, or NULL                          */
	unsigned hops;
	/* before login */
	struct mk_arena *arena;        /* of attempt                            */
	const struct mk_elem *attempt;
	bool owes_report;              /* on an element                         */
};

static struct home *home_of(const struct mk_stream *st) { return st->link->data; }

const struct mk_jid *mk_home_account(const struct mk_stream *st) { return home_of(st)->account; }
const struct mk_elem *mk_home_attempt(const struct mk_stream *st) { return home_of(st)->attempt; }
unsigned mk_home_hops(const struct mk_stream *st) { return home_of(st)->hops; }

static void forget_attempt(struct home *h)
{
	h->attempt = NULL;
	if (h->arena != NULL)
		mk_arena_free(&h->arena);
}

/* ---- to the client -------------------------------------------------------------------- */

static void on_end(struct mk_link *l, bool lost)
{
	struct home *h = l->data;

	mk_carried_send(&h->end, MK_CARRY_CLOSE, lost, MK_STR_NONE);
	mk_carried_close(&h->end, NULL);
	mk_relayed_stream_fini(&h->relayed);
	forget_attempt(h);
	mk_jid_unref(&h->account);
	mk_free(h);
}

static void report_element(struct home *h, const struct mk_stream *st)
{
	h->owes_report = false;
	if (st->jid != NULL) {
		forget_attempt(h);
		mk_carried_send(&h->end, MK_CARRY_LOGGED_IN, 0, MK_STR_NONE);
	} else {
		mk_carried_send(&h->end, st->login->sasl != NULL ? MK_CARRY_CONTINUES : MK_CARRY_IDLE,
			st->login->attempts, MK_STR_NONE);
	}
}

/* Once the stream has handled all its input, the entry may send more. */
static void on_flush(struct mk_link *l)
{
	struct home *h = l->data;
	struct mk_stream *st = l->stream;

	if (h->end.channel == NULL && (mk_stream_takes(st) || (st->flags & MK_ST_PEER_CLOSED))) {
		st->flags |= MK_ST_LOST;
		mk_stream_shut(st, MK_CLOSE_LOST);
		return;
	}
	if (!mk_stream_takes(st))
		return;
	if (h->owes_report)
		report_element(h, st);
	else
		mk_relayed_stream_flush(l);
}

/* A client may send a message and hang up at once, so the stream handles its input before it ends. */
static void on_lost(struct mk_carried *end) { mk_apart_used(end->stream->link); }

/* ---- from the client ------------------------------------------------------------------ */

static bool on_data(struct home *h, const struct mk_carry_frame *f)
{
	struct mk_stream *st = h->end.stream;

	if (st->jid == NULL || h->owes_report || !mk_relayed_stream_admit(st, f->text.n, f->number == 1))
		return false;
	if (f->text.n != 0)
		mk_relayed_stream_input(st, f->text);
	return true;
}

static bool on_attempt(struct home *h, const struct mk_carry_frame *f)
{
	struct mk_elem *e;

	forget_attempt(h);
	h->arena = mk_arena_new();
	if (f->number > UINT16_MAX / 2 || mk_elem_read(h->arena, f->text, &e) < 0)
		return false;
	h->attempt = e;
	h->end.stream->login->attempts = (uint16_t)f->number;
	return true;
}

static bool on_login_frame(struct home *h, const struct mk_carry_frame *f)
{
	struct mk_stream *st = h->end.stream;
	struct mk_elem *e;

	if (st->jid != NULL || h->owes_report || !mk_stream_takes(st))
		return false;
	if (f->kind == MK_CARRY_ATTEMPT)
		return on_attempt(h, f);
	h->owes_report = true;
	if (f->kind == MK_CARRY_ELEMENT) {
		mk_relayed_stream_input(st, f->text);
		return true;
	}
	if (h->account == NULL || mk_elem_read(&mk_self->turn, f->text, &e) < 0)
		return false;
	mk_sasl_take_verified(st, e, h->account);
	return true;
}

static bool on_frame(struct mk_carried *end, const struct mk_carry_frame *f)
{
	struct home *h = MK_CONTAINER(end, struct home, end);

	mk_apart_used(end->stream->link);
	switch (f->kind) {
	case MK_CARRY_DATA:
		return on_data(h, f);
	case MK_CARRY_WRITTEN: case MK_CARRY_BLOCKED:
		mk_relayed_stream_on_written(end->stream, f->number, f->kind == MK_CARRY_BLOCKED);
		return true;
	case MK_CARRY_ATTEMPT: case MK_CARRY_ELEMENT: case MK_CARRY_VERIFIED:
		return on_login_frame(h, f);
	default:
		return false;
	}
}

/* ---- opening -------------------------------------------------------------------------- */

static const struct mk_carried_ops end_ops = { on_frame, on_lost };
static const struct mk_framing framing = { .size = sizeof framing, .write = mk_relayed_stream_write,
	.ping = mk_relayed_stream_ping, .resume = mk_relayed_stream_resume, .end = on_end,
	.unsent = mk_relayed_stream_unsent, .flush = on_flush };

bool mk_stream_is_carried(const struct mk_stream *st)
{
	return st->link != NULL && st->link->framing == &framing;
}

/* Splits the text of MK_CARRY_OPEN. *account_out is a reference, or stays NULL. */
static bool description_split(struct mk_str text, struct mk_jid **account_out, struct mk_str *xml_out)
{
	const char *end = memchr(text.p, '\n', text.n);

	if (end == NULL)
		return false;
	*xml_out = (struct mk_str){ end + 1, text.n - (size_t)(end + 1 - text.p) };
	return end == text.p ||
	       mk_jid_parse((struct mk_str){ text.p, (size_t)(end - text.p) }, account_out) == 0;
}

unsigned mk_home_worker(struct mk_str description)
{
	struct mk_jid *account = NULL;
	struct mk_str xml;
	unsigned worker;

	description_split(description, &account, &xml);
	worker = (account != NULL ? mk_home_of(account) : mk_self)->index;
	mk_jid_unref(&account);
	return worker;
}

static int64_t number(const struct mk_elem *e, const char *name, int64_t max, int64_t otherwise)
{
	const char *text = mk_elem_attr(e, name);
	int64_t n;

	return text != NULL && mk_parse_int(mk_strz(text), 0, max, &n) == 0 ? n : otherwise;
}

/* A stand-in for the entry's listener. The entry has enforced TLS where that is required. */
static struct mk_acceptor *acceptor_new(const struct mk_elem *client)
{
	const char *name = mk_elem_attr(client, "listener");
	struct mk_acceptor *c = mk_alloc(sizeof *c);

	atomic_init(&c->refs, 1);
	c->name = mk_strdup(name != NULL ? name : "");
	c->tls_mode = mk_elem_attr(client, "direct") != NULL ? MK_TLS_DIRECT : MK_TLS_NONE;
	c->plain_without_tls = mk_elem_attr(client, "plain") != NULL;
	c->is_shaped = mk_elem_attr(client, "rate") != NULL;
	c->shaper.stanza_rate = number(client, "rate", INT32_MAX, 0);
	c->shaper.stanza_burst = number(client, "burst", INT32_MAX, 0);
	return c;
}

/* The parser trusts a seed, so it is made anew from the one that came. NULL if that is none. */
static const char *checked_seed(const char *seed)
{
	const struct mk_config_limits *l = mk_limits();
	const struct mk_scan_limits limits = { (uint32_t)l->stanza_bytes, (uint16_t)l->depth,
		(uint16_t)l->attrs, (uint32_t)l->elements };
	size_t n = seed != NULL ? strlen(seed) : 0, used = 0;
	struct mk_stream_header h;
	struct mk_scan scan;

	mk_scan_init_at(&scan, false);
	return n != 0 && mk_scan_feed(&scan, &limits, seed, n, &used) == MK_SCAN_HEADER && used == n &&
	       mk_parse_header(&mk_self->turn, seed, n, &h) == 0 ? h.seed : NULL;
}

/* What the client's header has said. */
static void take_header(struct mk_stream *st, const struct mk_elem *client)
{
	const char *from = mk_elem_attr(client, "from"), *lang = mk_elem_attr(client, "lang");

	st->phase = MK_PHASE_OPEN;
	st->flags |= MK_ST_HEADER_SENT | (mk_elem_attr(client, "framed") == NULL ? MK_ST_BYTES : 0);
	st->login->from = from != NULL ? mk_strdup(from) : NULL;
	mk_stream_told_set(st, MK_TOLD_LANG, lang != NULL && strlen(lang) <= LANG_MAX ? lang : NULL);
	mk_stream_told_set(st, MK_TOLD_SEED, checked_seed(mk_elem_attr(client, "seed")));
}

static struct home *home_new(struct mk_inst *i, const struct mk_elem *client, const struct mk_addr *peer)
{
	const struct mk_framing_conf conf = { .size = sizeof conf,
		.keepalive_ms = number(client, "keepalive", INT32_MAX, -1) };
	struct mk_link *l = mk_apart_link(peer, mk_elem_attr(client, "secure") != NULL);
	struct home *h = mk_alloc(sizeof *h);

	/* The entry has applied the limits for one address. Here the client is only counted. */
	mk_limit_enter(peer, 0, 0, mk_self->now);
	mk_limit_wait(peer, 0);
	l->acceptor = acceptor_new(client);
	mk_link_set_owner(l, i);
	/* The output waits at the entry, so its limit counts. */
	l->conn.out.limit = (uint32_t)number(client, "output", OUTPUT_MAX, l->conn.out.limit);
	h->end.wire.send = mk_carried_relay;
	mk_relayed_stream_init(&h->relayed, l, &h->end.wire);
	h->hops = (unsigned)number(client, "hops", MK_CARRY_HOPS, MK_CARRY_HOPS);
	h->end.stream = mk_link_carry(l, &framing, &conf);
	take_header(h->end.stream, client);
	return h;
}

/* Why the stream is not taken, or NULL. */
static const char *refusal(const struct mk_elem *client, const struct mk_jid *account,
	struct mk_domain **domain_out, struct mk_addr *peer_out)
{
	const char *name = mk_elem_attr(client, "domain"), *address = mk_elem_attr(client, "address");

	if (name == NULL || address == NULL || !mk_addr_parse(address, peer_out) ||
	    (account != NULL && (account->local_n == 0 || !mk_jid_is_bare(account) ||
	                         !mk_str_eqz(mk_jid_domain(account), name) ||
	                         mk_home_of(account) != mk_self)))
		return "malformed description of a client";
	peer_out->port = (uint16_t)number(client, "port", UINT16_MAX, 0);
	*domain_out = mk_domain_find(name, strlen(name));
	return *domain_out == NULL ? "a client asks for a domain that this region does not serve" : NULL;
}

struct mk_carried *mk_home_accept(struct mk_inst *i, struct mk_str description, const char **why_out)
{
	struct mk_jid *account = NULL;
	struct mk_domain *domain = NULL;
	struct mk_addr peer = { .port = 0 };
	struct mk_elem *client = NULL;
	struct mk_str xml;
	struct home *h;

	if (!description_split(description, &account, &xml) || mk_elem_read(&mk_self->turn, xml, &client) < 0)
		*why_out = "malformed description of a client";
	else
		*why_out = refusal(client, account, &domain, &peer);
	if (*why_out != NULL) {
		mk_jid_unref(&account);
		return NULL;
	}
	h = home_new(i, client, &peer);
	h->account = account;
	h->end.ops = &end_ops;
	h->end.stream->domain = domain;
	return &h->end;
}
