/*
 * tls/record.c - a TLS 1.3 connection after its handshake, from keys and counters alone
 *
 * Sections are those of RFC 8446. What isn't allowed ends the connection with the same errors
 * as in GnuTLS.
 */
#include "tls/record.h"

#include <endian.h>
#include <string.h>
#include "base/assert.h"
#include "base/ban.h"

#define TAG 16
#define IV_SIZE sizeof((struct mk_record_way *)0)->iv
/* AES-GCM is safe for 2^24.5 full records under one key (5.5). */
#define KEY_RECORDS (UINT64_C(1) << 24)
/* The same limit on KeyUpdates as in GnuTLS. */
#define UPDATES_MAX 8
#define UPDATES_WITHIN_MS 1000

/* ---- ciphers ------------------------------------------------------------------- */

/* Creating a cipher handle costs as much as encrypting a stanza, so recently active connections keep
 * theirs. */
#define BUSY_MAX 256
static _Thread_local struct { struct mk_record *of[BUSY_MAX]; unsigned next; } busy;

static void cipher_end(gnutls_aead_cipher_hd_t *c)
{
	if (*c != NULL)
		gnutls_aead_cipher_deinit(*c);
	*c = NULL;
}

void mk_record_rest(struct mk_record *r)
{
	cipher_end(&r->ciphers[MK_RECORD_IN]);
	cipher_end(&r->ciphers[MK_RECORD_OUT]);
	if (r->place != 0)
		busy.of[r->place - 1] = NULL;
	r->place = 0;
}

void mk_records_rest(void)
{
	for (unsigned k = 0; k < BUSY_MAX; k++)
		if (busy.of[k] != NULL)
			mk_record_rest(busy.of[k]);
}

static void be_busy(struct mk_record *r)
{
	struct mk_record **place = &busy.of[busy.next];

	if (*place != NULL)
		mk_record_rest(*place);
	*place = r;
	busy.next = (busy.next + 1) % BUSY_MAX;
	r->place = (uint16_t)(place - busy.of + 1);
}

/* A code of GnuTLS: there may be no such cipher. */
static int cipher_make(struct mk_record *r, int way)
{
	gnutls_datum_t key = { r->way[way].key, (unsigned)gnutls_cipher_get_key_size(r->cipher) };
	int e;

	if (r->place == 0)
		be_busy(r);
	e = gnutls_aead_cipher_init(&r->ciphers[way], r->cipher, &key);
	if (e < 0)
		r->ciphers[way] = NULL;
	return e;
}

static gnutls_aead_cipher_hd_t cipher(struct mk_record *r, int way)
{
	if (r->ciphers[way] == NULL) {
		int e = cipher_make(r, way);
		mk_assert(e == 0);     /* there was one before                  */
	}
	return r->ciphers[way];
}

/* ---- keys ---------------------------------------------------------------------- */

/* HKDF-Expand-Label with an empty context (7.1). */
static void expand(const struct mk_record *r, const uint8_t *secret, const char *label,
                   uint8_t *out, size_t n)
{
	size_t label_n = strlen(label);
	uint8_t info[32] = { (uint8_t)(n >> 8), (uint8_t)n, (uint8_t)(6 + label_n), 't', 'l', 's',
		'1', '3', ' ' };
	const gnutls_datum_t key = { (uint8_t *)secret, r->secret_n };
	const gnutls_datum_t whole = { info, (unsigned)(9 + label_n + 1) };
	int e;

	mk_assert(whole.size <= sizeof info);
	memcpy(info + 9, label, label_n + 1);  /* 0: the length of the context  */
	e = gnutls_hkdf_expand(r->secret_n == 48 ? GNUTLS_MAC_SHA384 : GNUTLS_MAC_SHA256,
		&key, &whole, out, n);
	mk_assert(e == 0);
}

/* 7.2 and 7.3 */
static void next_key(struct mk_record *r, int way)
{
	struct mk_record_way *w = &r->way[way];
	uint8_t secret[sizeof w->secret];

	expand(r, w->secret, "traffic upd", secret, r->secret_n);
	memcpy(w->secret, secret, r->secret_n);
	explicit_bzero(secret, sizeof secret);
	expand(r, w->secret, "key", w->key, (size_t)gnutls_cipher_get_key_size(r->cipher));
	expand(r, w->secret, "iv", w->iv, IV_SIZE);
	w->next = 0;
	cipher_end(&r->ciphers[way]);
}

/* The nonce of the next record, whose number is used up by that (5.3). */
static void take_nonce(struct mk_record_way *w, uint8_t nonce[IV_SIZE])
{
	uint64_t tail;
	const size_t head_n = IV_SIZE - sizeof tail;

	memcpy(&tail, w->iv + head_n, sizeof tail);
	tail ^= htobe64(w->next++);
	memcpy(nonce, w->iv, head_n);
	memcpy(nonce + head_n, &tail, sizeof tail);
}

void mk_record_secret(struct mk_record *r, const char *label, const gnutls_datum_t *secret)
{
	int way = strcmp(label, "CLIENT_TRAFFIC_SECRET_0") == 0 ? MK_RECORD_IN : MK_RECORD_OUT;

	if (way == MK_RECORD_OUT && strcmp(label, "SERVER_TRAFFIC_SECRET_0") != 0)
		return;
	if (secret->size > sizeof r->way[way].secret)
		return;
	memcpy(r->way[way].secret, secret->data, secret->size);
	r->secret_n = (uint8_t)secret->size;
}

static bool take_way(struct mk_record *r, int way, gnutls_session_t s)
{
	struct mk_record_way *w = &r->way[way];
	gnutls_datum_t iv, key;
	uint64_t number;

	if (gnutls_record_get_state(s, way == MK_RECORD_IN, NULL, &iv, &key,
	                            (unsigned char *)&number) < 0 ||
	    iv.size != sizeof w->iv || key.size > sizeof w->key ||
	    key.size != gnutls_cipher_get_key_size(r->cipher))
		return false;
	memcpy(w->iv, iv.data, iv.size);
	memcpy(w->key, key.data, key.size);
	w->next = be64toh(number);
	return cipher_make(r, way) == 0;
}

bool mk_record_begin(struct mk_record *r, gnutls_session_t s)
{
	r->cipher = (uint8_t)gnutls_cipher_get(s);
	if (gnutls_protocol_get_version(s) == GNUTLS_TLS1_3 && r->secret_n != 0 &&
	    gnutls_cipher_get_tag_size(r->cipher) == TAG &&
	    take_way(r, MK_RECORD_IN, s) && take_way(r, MK_RECORD_OUT, s))
		return true;
	mk_record_wipe(r);
	return false;
}

static bool has_first_key(struct mk_record *r, int way)
{
	size_t n = (size_t)gnutls_cipher_get_key_size(r->cipher);
	uint8_t key[sizeof r->way[way].key];
	bool is_same;

	expand(r, r->way[way].secret, "key", key, n);
	is_same = mk_equal_ct(key, r->way[way].key, n);
	explicit_bzero(key, sizeof key);
	return is_same;
}

bool mk_record_begin_as_client(struct mk_record *r, gnutls_session_t s)
{
	struct mk_record_way of_client = r->way[MK_RECORD_IN];

	r->way[MK_RECORD_IN] = r->way[MK_RECORD_OUT];
	r->way[MK_RECORD_OUT] = of_client;
	explicit_bzero(&of_client, sizeof of_client);
	if (gnutls_record_get_max_size(s) >= MK_RECORD_PLAIN_MAX && mk_record_begin(r, s) &&
	    has_first_key(r, MK_RECORD_IN) && has_first_key(r, MK_RECORD_OUT))
		return true;
	mk_record_wipe(r);
	return false;
}

void mk_record_pack(const struct mk_record *r, struct mk_pack *p)
{
	mk_pack_int(p, r->cipher);
	mk_pack_int(p, r->secret_n);
	mk_pack_int(p, r->message_n);
	mk_pack_int(p, r->owes_update);
	for (int i = MK_RECORD_IN; i <= MK_RECORD_OUT; i++) {
		const struct mk_record_way *w = &r->way[i];
		mk_pack_int(p, (int64_t)w->next);
		mk_pack_str(p, (struct mk_str){ (const char *)w->iv, sizeof w->iv });
		mk_pack_str(p, (struct mk_str){ (const char *)w->key, sizeof w->key });
		mk_pack_str(p, (struct mk_str){ (const char *)w->secret, sizeof w->secret });
	}
}

static void unpack_bytes(struct mk_unpack *u, uint8_t *out, size_t n)
{
	struct mk_str s = mk_unpack_str(u);

	if (s.n == n)
		memcpy(out, s.p, n);
	else
		mk_unpack_fail(u);
}

/* Tests each cipher once per thread. Handles are made on demand, since thousands of connections may
 * arrive at once. */
static bool has_cipher(struct mk_record *r)
{
	static _Thread_local bool has[UINT8_MAX + 1];

	if (!has[r->cipher] && gnutls_cipher_get_tag_size(r->cipher) == TAG &&
	    gnutls_cipher_get_key_size(r->cipher) <= sizeof r->way[0].key)
		has[r->cipher] = cipher_make(r, MK_RECORD_IN) == 0;
	return has[r->cipher];
}

void mk_record_unpack(struct mk_record *r, struct mk_unpack *u)
{
	r->cipher = (uint8_t)mk_unpack_int(u, 0, UINT8_MAX);
	r->secret_n = (uint8_t)mk_unpack_int(u, 32, sizeof r->way[0].secret);
	r->message_n = (uint8_t)mk_unpack_int(u, 0, 4);
	r->owes_update = mk_unpack_int(u, 0, 1);
	for (int i = MK_RECORD_IN; i <= MK_RECORD_OUT; i++) {
		struct mk_record_way *w = &r->way[i];
		w->next = (uint64_t)mk_unpack_int(u, 0, INT64_MAX);
		unpack_bytes(u, w->iv, sizeof w->iv);
		unpack_bytes(u, w->key, sizeof w->key);
		unpack_bytes(u, w->secret, sizeof w->secret);
	}
	if (!mk_unpack_ok(u) || !has_cipher(r))
		mk_unpack_fail(u);
}

void mk_record_wipe(struct mk_record *r)
{
	mk_record_rest(r);
	explicit_bzero(r, sizeof *r);
}

/* ---- records ------------------------------------------------------------------- */

#define BODY_MAX (MK_RECORD_MAX - MK_RECORD_HEAD)
static size_t body_size(const char *head) { return (size_t)(uint8_t)head[3] << 8 | (uint8_t)head[4]; }

bool mk_record_is_there(const char *p, size_t n)
{
	return n >= MK_RECORD_HEAD &&
	       (body_size(p) > BODY_MAX || n - MK_RECORD_HEAD >= body_size(p));
}

/* 4.6.3 */
static int on_key_update(struct mk_record *r, uint8_t request)
{
	struct mk_record_way *in = &r->way[MK_RECORD_IN];
	uint32_t now_ms = (uint32_t)(mk_now_usec() / 1000);

	if (r->updates == 0 || now_ms - in->updates_ms > UPDATES_WITHIN_MS) {
		in->updates_ms = now_ms;
		r->updates = 0;
	}
	if (++r->updates > UPDATES_MAX)
		return GNUTLS_E_TOO_MANY_HANDSHAKE_PACKETS;
	if (request > 1)
		return GNUTLS_E_RECEIVED_ILLEGAL_PARAMETER;
	next_key(r, MK_RECORD_IN);
	r->owes_update |= request == 1;
	return 0;
}

/* A KeyUpdate is all that a client may send; it may come in parts (5.1). */
static int on_handshake(struct mk_record *r, const uint8_t *p, size_t n)
{
	static const uint8_t begin[] = { GNUTLS_HANDSHAKE_KEY_UPDATE, 0, 0, 1 };

	if (n == 0)
		return GNUTLS_E_UNEXPECTED_PACKET;
	for (; n > 0 && r->message_n < sizeof begin; p++, n--, r->message_n++)
		if (*p != begin[r->message_n])
			return r->message_n == 0 ? GNUTLS_E_UNEXPECTED_PACKET
			                         : GNUTLS_E_UNEXPECTED_PACKET_LENGTH;
	if (n == 0)
		return 0;
	r->message_n = 0;
	/* The next record has another key, so nothing else can be in this one. */
	return n == 1 ? on_key_update(r, *p) : GNUTLS_E_UNEXPECTED_PACKET;
}

/* 6: with TLS 1.3 any other than close_notify is an error, whatever level it names. */
static int on_alert(struct mk_record *r, const uint8_t *p, size_t n)
{
	if (n < 2)
		return GNUTLS_E_UNEXPECTED_PACKET;
	r->alert = p[1];
	return p[1] == GNUTLS_A_CLOSE_NOTIFY && p[0] != GNUTLS_AL_FATAL
		? GNUTLS_E_SESSION_EOF : GNUTLS_E_FATAL_ALERT_RECEIVED;
}

int mk_record_read(struct mk_record *r, const char *p, size_t n, char *out, size_t *used)
{
	uint8_t *plain = (uint8_t *)out, nonce[IV_SIZE];
	size_t body, plain_n = MK_RECORD_PLAIN_MAX + 1;

	*used = 0;
	if (!mk_record_is_there(p, n))
		return 0;
	body = body_size(p);
	if (p[0] != MK_RECORD_DATA)                    /* 5.2 */
		return GNUTLS_E_UNEXPECTED_PACKET;
	if (body > BODY_MAX)
		return GNUTLS_E_RECORD_OVERFLOW;
	if (body <= TAG)
		return GNUTLS_E_DECRYPTION_FAILED;
	take_nonce(&r->way[MK_RECORD_IN], nonce);
	if (gnutls_aead_cipher_decrypt(cipher(r, MK_RECORD_IN), nonce, sizeof nonce, p,
	                               MK_RECORD_HEAD, TAG, p + MK_RECORD_HEAD, body,
	                               plain, &plain_n) < 0)
		return GNUTLS_E_DECRYPTION_FAILED;
	*used = MK_RECORD_HEAD + body;
	while (plain_n > 0 && plain[plain_n - 1] == 0) /* 5.4 */
		plain_n--;
	if (plain_n == 0)
		return GNUTLS_E_UNEXPECTED_PACKET;
	switch (plain[--plain_n]) {
	case MK_RECORD_DATA:
		/* Nothing may come between the parts of a message. */
		return plain_n > 0 && r->message_n > 0 ? GNUTLS_E_UNEXPECTED_PACKET : (int)plain_n;
	case MK_RECORD_HANDSHAKE:
		return on_handshake(r, plain, plain_n);
	case MK_RECORD_ALERT:
		return on_alert(r, plain, plain_n);
	default:
		return GNUTLS_E_UNEXPECTED_PACKET;
	}
}

size_t mk_record_write(struct mk_record *r, enum mk_record_type type, char *out, size_t n)
{
	uint8_t *head = (uint8_t *)out, *plain = head + MK_RECORD_HEAD, nonce[IV_SIZE];
	size_t body = n + MK_RECORD_TAIL, room = body;
	int e;

	mk_assert(n <= MK_RECORD_PLAIN_MAX);
	memcpy(head, (uint8_t[]){ MK_RECORD_DATA, 3, 3, (uint8_t)(body >> 8), (uint8_t)body },
		MK_RECORD_HEAD);
	plain[n] = (uint8_t)type;
	take_nonce(&r->way[MK_RECORD_OUT], nonce);
	e = gnutls_aead_cipher_encrypt(cipher(r, MK_RECORD_OUT), nonce, sizeof nonce, head,
		MK_RECORD_HEAD, TAG, plain, n + 1, plain, &room);
	mk_assert(e == 0);
	return MK_RECORD_HEAD + body;
}

size_t mk_record_update(struct mk_record *r, char *out)
{
	static const uint8_t message[] = { GNUTLS_HANDSHAKE_KEY_UPDATE, 0, 0, 1, 0 };
	size_t n;

	if (!r->owes_update && r->way[MK_RECORD_OUT].next < KEY_RECORDS)
		return 0;
	memcpy(out + MK_RECORD_HEAD, message, sizeof message);
	n = mk_record_write(r, MK_RECORD_HANDSHAKE, out, sizeof message);
	next_key(r, MK_RECORD_OUT);
	r->owes_update = false;
	return n;
}
