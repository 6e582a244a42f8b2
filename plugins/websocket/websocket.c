/*
 * websocket/websocket.c - XMPP over WebSocket (RFC 6455, RFC 7395)
 *
 * A route of the http plugin: the handshake, then the connection is ours and
 * carries a stream. A connection is its worker's and moves with its stream, so all
 * that is its own is in struct ws. A frame is handled once it is complete; until then
 * its bytes wait in ws.raw, so there is no parser state to keep or to pack.
 */
#include <meerkat/buf.h>
#include <meerkat/check.h>
#include <meerkat/auth.h>
#include <meerkat/certificates.h>
#include <meerkat/plugin.h>
#include <meerkat/svc/http.h>
#include <meerkat/transport.h>
#include <meerkat/workaround.h>
#include <strings.h>

#include "../lib/http-answers/http_answers.h"
#include "frame.h"

#define FRAGMENTS_MAX 64               /* of a message (S-11)               */

enum close_code { NORMAL = 1000, PROTOCOL = 1002, NOT_TEXT = 1003, NO_CODE = 1005,
	NOT_UTF8 = 1007, POLICY = 1008, TOO_BIG = 1009 };
enum metric { M_OPEN, M_ACCEPTED, M_REFUSED };

struct settings {
	const char *path, *see_other_uri;
	struct mk_conf_list origins;
	int64_t ping, max_stanza;
};

struct ws {
	struct mk_link *link;
	struct mk_inst *inst;
	struct mk_stream *stream;
	struct mk_buf raw;             /* an incomplete frame, or what came in
	                                * while the stream takes nothing        */
	struct mk_buf message;         /* so far                                */
	uint16_t fragments;            /* of the message                        */
	uint16_t code;                 /* to close with                         */
	bool in_message, reading, over;
};

static struct mk_workaround wa_plain_features = MK_WORKAROUND("websocket.plain-features", 0,
	"`<features/>` has no namespace prefix.");
static struct mk_workaround *const workarounds[] = { &wa_plain_features, NULL };

/* ---- memory ---------------------------------------------------------------------------- */

static void ws_free(struct ws *ws)
{
	mk_metric_add(ws->inst, M_OPEN, -1);
	mk_buf_free_secret(&ws->raw);
	mk_buf_free_secret(&ws->message);
	mk_free(ws);
}

/* ---- frames out ------------------------------------------------------------------------------ */

static void put(struct mk_link *l, enum frame_opcode opcode, const void *p, size_t n)
{
	uint8_t header[FRAME_HEADER_MAX];

	mk_link_send(l, header, frame_write_header(opcode, n, header));
	if (n > 0)
		mk_link_send(l, p, n);
}

static void put_close(struct mk_link *l, unsigned code)
{
	unsigned char payload[2] = { (unsigned char)(code >> 8), (unsigned char)code };

	put(l, FRAME_CLOSE, payload, code == NO_CODE ? 0 : 2);
}

/* ---- the stream's side -------------------------------------------------------------------------- */

static void read_kept(struct ws *ws);

/* escalus, MongooseIM's client library, refuses features with a prefix. False: xml is something else. */
static bool put_plain_features(struct mk_link *l, const char *xml, size_t n)
{
	static const char head[] = "<stream:features xmlns:stream", tail[] = "</stream:features>";
	const size_t head_n = sizeof head - 1, tail_n = sizeof tail - 1;
	const struct ws *ws = mk_link_data(l);
	const char *plain;

	if (n < head_n + tail_n || memcmp(xml, head, head_n) != 0 || ws->stream == NULL ||
	    !mk_stream_workaround(ws->stream, &wa_plain_features))
		return false;
	plain = mk_arena_printf(mk_turn_arena(), "<features xmlns%.*s</features>", (int)(n - head_n - tail_n),
		xml + head_n);
	put(l, FRAME_TEXT, plain, strlen(plain));
	return true;
}

static void framing_write(struct mk_link *l, const char *xml, size_t n)
{
	if (n < 2 || xml[1] != 's' || !put_plain_features(l, xml, n))
		put(l, FRAME_TEXT, xml, n);
}

static void framing_ping(struct mk_link *l)
{
	put(l, FRAME_PING, NULL, 0);
}

static void framing_resume(struct mk_link *l)
{
	struct ws *ws = mk_link_data(l);

	if (!ws->reading)              /* else its loop goes on                 */
		read_kept(ws);
}

static void framing_end(struct mk_link *l, bool lost)
{
	struct ws *ws = mk_link_data(l);

	if (!lost)
		put_close(l, ws->code);
	ws->over = true;
	if (!ws->reading)
		ws_free(ws);
}

static const struct mk_framing framing = {
	.size = sizeof framing, .write = framing_write, .ping = framing_ping,
	.resume = framing_resume, .end = framing_end
};

/* ---- frames in --------------------------------------------------------------------------------- */

/* The connection is failed (RFC 6455 7.1.7). */
static void fail(struct ws *ws, enum close_code code)
{
	ws->code = (uint16_t)code;
	mk_metric_add(ws->inst, M_REFUSED, 1);
	if (code == TOO_BIG)
		mk_stream_fail(ws->stream, "policy-violation", "the element exceeds a limit");
	else
		mk_stream_lost(ws->stream);
}

static bool is_close_code(unsigned code)
{
	return (code >= 1000 && code <= 1014 && code != 1004 && code != 1005 && code != 1006) ||
	       (code >= 3000 && code <= 4999);
}

static void on_close(struct ws *ws, const char *payload, size_t n)
{
	const unsigned char *p = (const unsigned char *)payload;
	unsigned code = n >= 2 ? (unsigned)p[0] << 8 | p[1] : NO_CODE;

	if (n == 1 || (n >= 2 && !is_close_code(code))) {
		fail(ws, PROTOCOL);
	} else if (n > 2 && !mk_utf8_valid(payload + 2, n - 2)) {
		fail(ws, NOT_UTF8);
	} else {
		/* Without <close/>: the stream is closed by that (RFC 7395 3.6). */
		ws->code = (uint16_t)code;
		mk_stream_lost(ws->stream);
	}
}

static void on_message(struct ws *ws, const char *p, size_t n)
{
	if (!mk_utf8_valid(p, n))
		fail(ws, NOT_UTF8);
	else
		mk_stream_message(ws->stream, p, n);
}

/* Checks a header against the message so far (RFC 6455 5.4), before the payload takes memory. */
static bool begins_well(struct ws *ws, const struct frame *f)
{
	const struct settings *c = mk_inst_conf(ws->inst);
	size_t max = mk_stream_message_max(ws->stream);

	if (c->max_stanza != 0 && (size_t)c->max_stanza < max)
		max = (size_t)c->max_stanza;
	if (frame_is_control(f))
		return true;
	if (f->opcode == FRAME_BINARY)
		fail(ws, NOT_TEXT);
	else if ((f->opcode == FRAME_CONTINUATION) != ws->in_message)
		fail(ws, PROTOCOL);
	else if (ws->fragments >= FRAGMENTS_MAX)
		fail(ws, POLICY);
	else if (ws->message.n > max || f->length > max - ws->message.n)
		fail(ws, TOO_BIG);
	else
		return true;
	return false;
}

static void on_fragment(struct ws *ws, bool is_final, const char *p, size_t n)
{
	struct mk_buf message;

	mk_buf_add_secret(&ws->message, p, n);
	ws->in_message = !is_final;
	if (!is_final) {
		ws->fragments++;
		return;
	}
	message = ws->message;
	ws->message = (struct mk_buf){ NULL, 0, 0 };
	ws->fragments = 0;
	on_message(ws, message.p != NULL ? message.p : "", message.n);
	mk_buf_free_secret(&message);
}

static void on_frame(struct ws *ws, const struct frame *f, char *payload)
{
	size_t n = (size_t)f->length;

	frame_unmask(f, payload);
	if (f->opcode == FRAME_CLOSE)
		on_close(ws, payload, n);
	else if (f->opcode == FRAME_PING)
		put(ws->link, FRAME_PONG, payload, n);
	else if (f->opcode == FRAME_TEXT && f->is_final)
		on_message(ws, payload, n);
	else if (f->opcode != FRAME_PONG)
		on_fragment(ws, f->is_final, payload, n);
	explicit_bzero(payload, n);
}

/* Handles and overwrites the complete frames at p, as long as the stream takes messages. Returns their
 * length. If ws->over is set then, the caller frees ws. */
static size_t read_frames(struct ws *ws, char *p, size_t n)
{
	size_t used = 0;

	ws->reading = true;
	while (used < n && !ws->over && mk_stream_takes(ws->stream)) {
		struct frame f;
		int header = frame_parse(p + used, n - used, &f);
		if (header < 0)
			fail(ws, PROTOCOL);
		if (header <= 0 || !begins_well(ws, &f) || f.length > n - used - (size_t)header)
			break;
		on_frame(ws, &f, p + used + header);
		used += (size_t)header + (size_t)f.length;
	}
	ws->reading = false;
	return used;
}

static void read_kept(struct ws *ws)
{
	size_t used = read_frames(ws, ws->raw.p, ws->raw.n);
	struct mk_buf rest = { NULL, 0, 0 };

	if (ws->over) {
		ws_free(ws);
	} else if (used > 0) {
		mk_buf_add_secret(&rest, ws->raw.p + used, ws->raw.n - used);
		mk_buf_free_secret(&ws->raw);
		ws->raw = rest;
	}
}

/* p may be overwritten (meerkat/transport.h). */
static void on_data(struct mk_link *l, const char *p, size_t n)
{
	struct ws *ws = mk_link_data(l);
	size_t used;

	if (ws->raw.n > 0) {
		mk_buf_add_secret(&ws->raw, p, n);
		read_kept(ws);
		return;
	}
	used = read_frames(ws, (char *)p, n);
	if (ws->over)
		ws_free(ws);
	else
		mk_buf_add_secret(&ws->raw, p + used, n - used);
}

/* The link is told so only before it carries a stream: never. */
static void on_closed(struct mk_link *l, enum mk_link_end why)
{
	(void)why;
	ws_free(mk_link_data(l));
}

static const struct mk_link_ops link_ops = {
	.size = sizeof link_ops, .data = on_data, .closed = on_closed
};

/* ---- to another process ------------------------------------------------------------------------ */

static void bytes_pack(const struct mk_buf *b, struct mk_pack *p)
{
	mk_pack_str(p, b->n > 0 ? (struct mk_str){ b->p, b->n } : MK_STR_NONE);
}

static int ws_pack(struct mk_link *l, struct mk_pack *p)
{
	const struct ws *ws = mk_link_data(l);

	if (ws->over)
		return -MK_EPERM;
	bytes_pack(&ws->raw, p);
	bytes_pack(&ws->message, p);
	mk_pack_int(p, ws->in_message);
	mk_pack_int(p, ws->fragments);
	return 0;
}

static void bytes_unpack(struct mk_buf *b, struct mk_unpack *u)
{
	struct mk_str s = mk_unpack_str(u);

	if (s.n > 0)
		mk_buf_add_secret(b, s.p, s.n);
}

static void *ws_unpack(struct mk_inst *i, struct mk_link *l, struct mk_stream *st, struct mk_unpack *u)
{
	struct ws *ws = mk_alloc(sizeof *ws);

	ws->inst = i;
	ws->link = l;
	ws->stream = st;
	ws->code = NORMAL;
	bytes_unpack(&ws->raw, u);
	bytes_unpack(&ws->message, u);
	ws->in_message = mk_unpack_int(u, 0, 1);
	ws->fragments = (uint16_t)mk_unpack_int(u, 0, FRAGMENTS_MAX);
	mk_metric_add(i, M_OPEN, 1);
	return ws;
}

static const struct mk_stream_links stream_links = { .size = sizeof stream_links,
	.framing = &framing, .ops = &link_ops, .pack = ws_pack, .unpack = ws_unpack };

/* ---- the handshake (RFC 6455 4.2) -------------------------------------------------------------- */

/* cmp: strncmp or strncasecmp. */
static bool list_has(const char *list, const char *token,
	int (*cmp)(const char *a, const char *b, size_t n))
{
	size_t n = strlen(token);

	for (const char *at = list; at != NULL; at = strchr(at, ',')) {
		size_t len;
		at += *at == ',';
		at += strspn(at, " \t");
		len = strcspn(at, ", \t");
		if (len == n && cmp(at, token, n) == 0)
			return true;
	}
	return false;
}

static void accept_key(const char *key, char out[32])
{
	static const char guid[] = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
	char text[24 + sizeof guid];
	unsigned char digest[64];

	memcpy(text, key, 24);
	memcpy(text + 24, guid, sizeof guid);
	mk_hash_digest(MK_SHA1, text, 24 + sizeof guid - 1, digest);
	mk_base64_encode(out, digest, 20);
}

static bool key_is_valid(const char *key)
{
	unsigned char nonce[24];

	return key != NULL && strlen(key) == 24 &&
	       mk_base64_decode(nonce, key, 24) == 16;
}

/* 426 says to what, in both fields (RFC 9110 7.8, 15.5.22). */
static void must_upgrade(const struct mk_http *h, struct mk_http_req *r, const char *why)
{
	h->set(r, "Upgrade", "websocket");
	h->set(r, "Connection", "Upgrade");
	answer_plain(h, r, 426, why);
}

static void on_request(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	const struct settings *s = mk_inst_conf(i);
	const char *upgrade = h->header(r, "Upgrade"), *connection = h->header(r, "Connection");
	const char *version = h->header(r, "Sec-WebSocket-Version");
	const char *key = h->header(r, "Sec-WebSocket-Key");
	char accept[32];

	if (!list_has(upgrade, "websocket", strncasecmp) ||
	    !list_has(connection, "upgrade", strncasecmp)) {
		must_upgrade(h, r, "This address serves XMPP over WebSocket (RFC 7395).\n");
		return;
	}
	if (version == NULL || strcmp(version, "13") != 0) {
		h->set(r, "Sec-WebSocket-Version", "13");
		must_upgrade(h, r, "Sec-WebSocket-Version must be 13.\n");
		return;
	}
	if (!key_is_valid(key) || h->header_count(r, "Sec-WebSocket-Key") != 1) {
		answer_plain(h, r, 400, "Sec-WebSocket-Key is not 16 bytes in base64.\n");
		return;
	}
	/* Ours must be one that the client named (4.2.2), so in its letters. */
	if (!list_has(h->header(r, "Sec-WebSocket-Protocol"), "xmpp", strncmp)) {
		answer_plain(h, r, 400, "Sec-WebSocket-Protocol does not offer xmpp.\n");
		return;
	}
	if (!origin_is_allowed(&s->origins, h->header(r, "Origin"))) {
		answer_plain(h, r, 403, "This origin may not connect.\n");
		return;
	}
	accept_key(key, accept);
	h->set(r, "Sec-WebSocket-Accept", accept);
	h->set(r, "Sec-WebSocket-Protocol", "xmpp");

	bool may_use_certificate = mk_origin_may_use_certificate(h->header(r, "Origin"), h->header(r, "Host"),
		&s->origins);
	struct mk_str rest;
	struct mk_framing_conf conf = { .size = sizeof conf, .keepalive_ms = s->ping,
		.see_other_uri = s->see_other_uri };
	struct ws *ws = mk_alloc(sizeof *ws);
	ws->link = h->upgrade(r, "websocket", &rest);
	ws->inst = i;
	ws->code = NORMAL;
	mk_metric_add(i, M_OPEN, 1);
	mk_metric_add(i, M_ACCEPTED, 1);
	mk_link_give(ws->link, i, &link_ops, ws);
	ws->stream = mk_stream_over(ws->link, &framing, &conf);
	if (!may_use_certificate)
		mk_stream_ignore_certificate(ws->stream);
	if (rest.n > 0)
		on_data(ws->link, rest.p, rest.n);
}

/* ---- the plugin -------------------------------------------------------------------------------- */

static const struct mk_conf_item items[] = {
	MK_CONF_FIELD(struct settings, path, const char *, MK_CONF_STRING, 0, "/xmpp-websocket", NULL,
		"Path of the WebSocket, on each http listener whose routes include websocket."),
	MK_CONF_LST(struct settings, origins, "", MK_SYNTAX_ORIGIN,
		"Sites whose scripts may connect (https://web.example.org); empty is any."),
	MK_CONF_MS(struct settings, ping, "45s", "0|1s..1d",
		"A logged-in client gets a ping this often, so that proxies keep its connection. 0: never."),
	MK_CONF_BYTES(struct settings, max_stanza, "0", "0|128..16MB",
		"Largest stanza from a WebSocket client, if it is to be lower than limits.stanza."),
	MK_CONF_FIELD(struct settings, see_other_uri, const char *, MK_CONF_STRING,
		MK_CONF_RELOAD | MK_CONF_PER_NODE, NULL, NULL,
		"Another address that clients are sent to (RFC 7395 3.6.1)."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static int check(const struct mk_conf_view *v, struct mk_diag *d)
{
	const struct settings *s = mk_conf_view_values(v);

	if (mk_http_path_ok(s->path))
		return 0;
	mk_conf_refuse(v, d, "path", "%s", MK_HTTP_PATH_WANTED);
	return -MK_EINVAL;
}

struct own { struct mk_http_route route; struct mk_http_routes routes; char *path; };

static int start(struct mk_inst *i)
{
	const struct settings *s = mk_inst_conf(i);
	struct own *o = mk_alloc(sizeof *o);
	int r;

	o->path = mk_strdup(s->path);
	o->route = (struct mk_http_route){ .methods = MK_HTTP_GET, .name = "websocket",
		.path = o->path, .fn = on_request, .rel = "urn:xmpp:alt-connections:websocket",
		.scheme = "wss" };
	o->routes = (struct mk_http_routes){ sizeof o->routes, 1, sizeof o->route, &o->route };
	mk_inst_set_data(i, o);
	r = mk_service_offer(i, "http-routes", 1, &o->routes);
	if (r == 0)
		r = mk_service_offer(i, MK_STREAM_LINKS, 1, &stream_links);
	if (r < 0) {
		mk_free(o->path);
		mk_free(o);
	}
	return r;
}

static void stop(struct mk_inst *i)
{
	struct own *o = mk_inst_data(i);

	mk_free(o->path);
	mk_free(o);
}

static const struct mk_metric open_now = { sizeof open_now, MK_GAUGE, "connections",
	"WebSocket connections." };
static const struct mk_metric accepted = { sizeof accepted, MK_COUNTER, "accepted_total",
	"Handshakes that succeeded." };
static const struct mk_metric refused = { sizeof refused, MK_COUNTER, "failed_total",
	"Connections closed because of what they sent (RFC 6455 7.1.7)." };
static const struct mk_metric *const metrics[] = { [M_OPEN] = &open_now,
	[M_ACCEPTED] = &accepted, [M_REFUSED] = &refused, NULL };
static const char *const needs[] = { "http", NULL };

static void requirements(struct mk_requirements *r, const void *conf)
{
	(void)conf;
	mk_require_route(r, "websocket", "no client can use WebSocket");
}

static const struct mk_checks checks = { .size = sizeof checks, .requirements = requirements };

MK_PLUGIN(websocket, "websocket", .flags = MK_PLUGIN_GLOBAL, .version = "1.0",
	.summary = "XMPP over WebSocket (RFC 7395)", .license = "BSD-2-Clause", .needs = needs,
	.workarounds = workarounds,
	.conf = &schema, .metrics = metrics, .check = check, .start = start, .stop = stop,
	.checks = &checks)
