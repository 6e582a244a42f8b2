/*
 * push/payload.c - see payload.h. On a worker.
 */
#include "payload.h"

#include <gnutls/crypto.h>
#include <gnutls/gnutls.h>
#include <meerkat/chat.h>
#include <meerkat/json.h>

#include "../lib/json-fit/fit.h"
#include "../lib/json-members/json_members.h"
#include "../lib/text/encode.h"
#include "notice.h"

#define NS_SUMMARY "urn:xmpp:push:summary"
#define CALL_TEXT  "Incoming call"
#define KEY_BYTES  16
#define IV_BYTES   12
#define TAG_BYTES  16
#define SIZE_USUAL 3000                /* in base64; APNs and FCM take 4096 in all */

static bool is_call_end(const struct payload *p)
{
	return p->step == CALL_RETRACTED || p->step == CALL_ANSWERED;
}

/* ---- XEP-0357 7 ------------------------------------------------------------------------------ */

/* Whoever has a file's URL can fetch it. */
static bool names_url(const char *text, const struct mk_json *files)
{
	for (size_t k = 0; k < mk_json_count(files); k++)
		if (strstr(text, json_text_at(mk_json_at(files, k), "url")) != NULL)
			return true;
	return false;
}

/* What the sender has written, without fallbacks; or else the name of the first file. */
static struct mk_str text_of(const struct payload *p)
{
	const struct mk_elem *e = mk_stanza_elem(p->message);
	struct mk_json *form = p->shows_fallback || push_is_encrypted(e) ? NULL
		: mk_chat_json(e, MK_STR(""), 0);
	const struct mk_json *files = mk_json_get(form, "files");
	const char *text = json_text_at(form, "text");
	struct mk_str shown = mk_elem_child_text(e, "body", NULL);

	if (*text == '\0' || names_url(text, files))
		text = json_text_at(mk_json_at(files, 0), "name");
	if (files != NULL)
		shown = mk_strz(mk_arena_strdup(mk_turn_arena(), names_url(text, files) ? "" : text));
	mk_json_free(&form);
	return shown;
}

/* App servers, such as that of Conversations, send a notification with high priority only if it has a body.
 * So a call always has one, and its end has none. */
static struct mk_str summary_body(const struct payload *p)
{
	struct mk_str body = p->shows_body ? text_of(p) : MK_STR_NONE;

	if (is_call_end(p) && p->shows_call_end)
		return mk_strz(p->step == CALL_RETRACTED ? "Missed call" : "Call taken on another device");
	if (is_call_end(p))
		return MK_STR_NONE;
	if (body.n == 0)
		body = mk_strz(p->text);
	return p->step == CALL_PROPOSED && (p->shows_body || body.n == 0) ? MK_STR(CALL_TEXT) : body;
}

static void write_call_data(struct mk_elem *x, const struct payload *p)
{
	const struct mk_elem *call = call_element(p->message);

	if (p->shows_sender)
		mk_form_add_value(mk_form_add_field(x, "message-sender", NULL, NULL, NULL),
			mk_jid_bare(mk_stanza_from(p->message)));
	mk_form_add_field(x, "jingle-message", NULL, NULL, mk_elem_name(call));
	mk_form_add_field(x, "jingle-session-id", NULL, NULL, mk_elem_attr(call, "id"));
}

static void write_jmi(struct mk_elem *notification, const struct payload *p)
{
	struct mk_elem *x = mk_form_add(notification, "submit", NS_SUMMARY);

	mk_form_add_field(x, "type", NULL, NULL, "jmi");
	mk_form_add_field(x, "jmi-sid", NULL, NULL, mk_elem_attr(call_element(p->message), "id"));
	if (p->shows_sender)
		mk_form_add_field(x, "jmi-from", NULL, NULL, mk_jid_full(p->caller));
}

static void write_summary(struct mk_elem *notification, const struct payload *p)
{
	struct mk_elem *x = mk_form_add(notification, "submit", NS_SUMMARY), *f;
	const struct mk_jid *from = p->step != CALL_NONE || p->message == NULL ? p->caller
		: mk_stanza_from(p->message);
	struct mk_str body = summary_body(p);

	if (p->is_call_data) {
		write_call_data(x, p);
		return;
	}
	f = mk_form_add_field(x, "message-count", NULL, NULL, NULL);
	mk_form_add_value(f, mk_strz(mk_arena_printf(mk_turn_arena(), "%u", p->count)));
	if (p->shows_sender && from != NULL) {
		f = mk_form_add_field(x, "last-message-sender", NULL, NULL, NULL);
		mk_form_add_value(f, mk_stanza_type(p->message) == MK_TYPE_GROUPCHAT
			? mk_strz(mk_jid_full(from)) : mk_jid_bare(from));
	}
	if (body.n != 0)
		mk_form_add_value(mk_form_add_field(x, "last-message-body", NULL, NULL, NULL), body);
	if (p->shows_names && p->names.sender != NULL)
		mk_form_add_field(x, "sender-name", NULL, NULL, p->names.sender);
	if (p->shows_names && p->names.group != NULL)
		mk_form_add_field(x, "group-name", NULL, NULL, p->names.group);
}

/* ---- what the device has asked for ---------------------------------------------------------------- */

static bool read_key(const struct mk_elem *enable, uint8_t key[KEY_BYTES])
{
	const struct mk_elem *e = mk_elem_child(enable, "encrypt", NS_ENCRYPT);
	struct mk_str text = e != NULL ? mk_elem_text(e) : MK_STR_NONE;
	uint8_t bytes[128];

	if (text.n == 0 || text.n > sizeof bytes || !mk_streq(mk_elem_attr(e, "alg"), "aes-128-gcm") ||
	    mk_base64_decode_lines(bytes, text.p, text.n) != KEY_BYTES)
		return false;
	memcpy(key, bytes, KEY_BYTES);
	return true;
}

bool payload_is_encrypted(const struct mk_elem *enable)
{
	uint8_t key[KEY_BYTES];

	return read_key(enable, key);
}

bool payload_is_voip(const struct mk_elem *enable)
{
	return mk_elem_child(enable, "jingle", NS_JINGLE) != NULL;
}

const char *payload_check(const struct mk_elem *enable)
{
	return mk_elem_child(enable, "encrypt", NS_ENCRYPT) == NULL || payload_is_encrypted(enable) ? NULL
		: "encryption needs the algorithm aes-128-gcm and a key of 16 bytes in base64";
}

/* The size of JSON that fits the device's max-size after encryption. */
static size_t plain_limit(const struct mk_elem *enable)
{
	const char *text = mk_elem_attr(mk_elem_child(enable, "encrypt", NS_ENCRYPT), "max-size");
	int64_t size;

	if (text == NULL || mk_parse_int(mk_strz(text), 64, INT32_MAX, &size) < 0 || size > SIZE_USUAL)
		size = SIZE_USUAL;
	return (size_t)size / 4 * 3 - TAG_BYTES;
}

/* ---- encrypted JSON ------------------------------------------------------------------------------- */

/* Siskin rings if there is a list of media, and otherwise ends the call of that sender and id. */
static void describe_call(struct mk_json *o, const struct payload *p)
{
	const struct mk_elem *call = call_element(p->message);
	struct mk_json *media;

	json_put_str(o, "type", MK_STR("call"));
	json_put_str(o, "sender", mk_strz(mk_jid_full(p->caller)));
	json_put_str(o, "sid", mk_strz(mk_elem_attr(call, "id")));
	if (p->step != CALL_PROPOSED)
		return;
	media = mk_json_array();
	for (const struct mk_elem *e = mk_elem_first(call); e != NULL && mk_json_count(media) < 2;
	     e = mk_elem_next(e))
		if (call_medium(e) != NULL)
			json_put_str(media, NULL, mk_strz(call_medium(e)));
	mk_json_put(o, "media", media);
}

/* Returns the text to show. The body of an encrypted message only says that it can't be read. */
static struct mk_str describe_message(struct mk_json *o, const struct payload *p)
{
	const struct mk_jid *from = mk_stanza_from(p->message);
	const struct mk_elem *e = mk_stanza_elem(p->message);
	bool is_room = mk_stanza_type(p->message) == MK_TYPE_GROUPCHAT;
	struct mk_str body = push_is_encrypted(e) ? MK_STR_NONE : mk_elem_child_text(e, "body", NULL);

	json_put_str(o, "type", mk_strz(is_room ? "groupchat" : "chat"));
	json_put_str(o, "sender", mk_jid_bare(from));
	if (is_room && !mk_jid_is_bare(from))
		json_put_str(o, "nickname", mk_jid_resource(from));
	if (body.n != 0)
		return body;
	return mk_strz(p->step == CALL_PROPOSED ? CALL_TEXT : p->text);
}

/* A text that does not fit is shortened, at a character boundary. */
static struct mk_str describe(const struct payload *p, bool is_call, size_t limit)
{
	struct mk_json *o = mk_json_object();
	struct mk_str text = MK_STR_NONE, json;

	mk_json_put(o, "unread", mk_json_new_int(p->count));
	if (is_call)
		describe_call(o, p);
	else
		text = p->message != NULL ? describe_message(o, p) : mk_strz(p->text);
	json = text.n != 0 ? json_fit(mk_turn_arena(), o, &(struct fit){ o, "message", text }, limit)
		: mk_json_write(mk_turn_arena(), o);
	mk_json_free(&o);
	return json;
}

static bool write_encrypted(struct mk_elem *notification, const struct mk_elem *enable,
	const struct payload *p, bool is_call)
{
	uint8_t key[KEY_BYTES], iv[IV_BYTES], *sealed;
	gnutls_aead_cipher_hd_t cipher;
	struct mk_str json;
	struct mk_elem *e;
	size_t n;
	int r;

	if (!read_key(enable, key) || gnutls_aead_cipher_init(&cipher, GNUTLS_CIPHER_AES_128_GCM,
	    &(gnutls_datum_t){ key, sizeof key }) < 0)
		return false;
	json = describe(p, is_call, plain_limit(enable));
	n = json.n + TAG_BYTES;
	sealed = mk_arena_alloc(mk_turn_arena(), n);
	mk_random(iv, sizeof iv);
	r = gnutls_aead_cipher_encrypt(cipher, iv, sizeof iv, NULL, 0, TAG_BYTES, json.p, json.n, sealed, &n);
	gnutls_aead_cipher_deinit(cipher);
	if (r < 0)
		return false;
	e = mk_elem_add_text(notification, "encrypted", NS_ENCRYPT, base64_str(mk_turn_arena(), sealed, n));
	mk_elem_set_str(e, "iv", base64_str(mk_turn_arena(), iv, sizeof iv));
	if (is_call)                           /* the app server sends it by PushKit */
		mk_elem_set(e, "type", "voip");
	return true;
}

static struct mk_elem *write_jingle(struct mk_elem *notification, const struct payload *p)
{
	const struct mk_elem *call = call_element(p->message);
	struct mk_elem *jingle = mk_elem_add(notification, "jingle", NS_JINGLE);

	mk_elem_set(jingle, "action", mk_elem_name(call));
	mk_elem_set(jingle, "sid", mk_elem_attr(call, "id"));
	for (const struct mk_elem *e = mk_elem_first(call); e != NULL; e = mk_elem_next(e))
		if (call_medium(e) != NULL)
			mk_elem_add_text(jingle, "media", NULL, mk_strz(call_medium(e)));
	return jingle;
}

void payload_write(struct mk_elem *notification, const struct mk_elem *enable, const struct payload *p)
{
	bool is_call = p->step != CALL_NONE && payload_is_voip(enable);

	if (p->is_jmi && !payload_is_encrypted(enable))
		write_jmi(notification, p);
	else if (!write_encrypted(notification, enable, p, is_call))
		write_summary(notification, p);
	if (is_call)
		write_jingle(notification, p);
	if (mk_elem_child(enable, "priority", NS_PRIORITY) != NULL)
		mk_elem_add_text(notification, "priority", NS_PRIORITY, MK_STR("high"));
}

/* ---- for senders ---------------------------------------------------------------------------------- */

void payload_write_plain(struct mk_elem *notification, const struct payload *p)
{
	write_summary(notification, p);
	if (p->step != CALL_NONE)
		mk_elem_set(write_jingle(notification, p), "from",
			p->shows_sender ? mk_jid_full(p->caller) : NULL);
}

void payload_read(const struct mk_elem *notification, struct mk_push_notification *out)
{
	const struct mk_elem *x = mk_form_find(notification, NS_SUMMARY);
	const struct mk_elem *call = mk_elem_child(notification, "jingle", NS_JINGLE);
	int64_t count;

	*out = (struct mk_push_notification){ .size = sizeof *out, .kind = MK_PUSH_MESSAGE, .count = 1 };
	if (x != NULL) {
		if (mk_parse_int(mk_form_value(x, "message-count", 0), 0, INT32_MAX, &count) == 0)
			out->count = (uint32_t)count;
		out->sender = mk_form_value(x, "last-message-sender", 0);
		out->body = mk_form_value(x, "last-message-body", 0);
		out->sender_name = mk_form_value(x, "sender-name", 0);
		out->group_name = mk_form_value(x, "group-name", 0);
	}
	if (x != NULL && mk_form_field(x, "jingle-message") != NULL) {
		out->kind = mk_str_eqz(mk_form_value(x, "jingle-message", 0), "propose") ? MK_PUSH_CALL
			: MK_PUSH_CALL_END;
		out->call_id = mk_form_value(x, "jingle-session-id", 0);
		out->sender = mk_form_value(x, "message-sender", 0);
		out->body = MK_STR(CALL_TEXT);
		out->data = x;
	}
	if (call != NULL) {
		out->kind = mk_streq(mk_elem_attr(call, "action"), "propose") ? MK_PUSH_CALL
			: MK_PUSH_CALL_END;
		out->call_id = mk_strz(mk_elem_attr(call, "sid"));
		out->sender = mk_strz(mk_elem_attr(call, "from"));
	}
}
