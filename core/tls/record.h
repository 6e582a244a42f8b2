/*
 * tls/record.h - a TLS 1.3 connection after its handshake, from keys and counters alone
 *
 * The server's side of the record layer (RFC 8446 5), and of what a client may send later
 * besides data: KeyUpdate (4.6.3) and alerts (6). Knows no socket and holds no bytes of the
 * connection. One thread at a time. Inside tls/ only.
 */
#ifndef MK_TLS_RECORD_H
#define MK_TLS_RECORD_H

#include <gnutls/crypto.h>
#include <meerkat/pack.h>

enum mk_record_type { MK_RECORD_ALERT = 21, MK_RECORD_HANDSHAKE = 22, MK_RECORD_DATA = 23 };

#define MK_RECORD_HEAD 5               /* in front of what is encrypted     */
#define MK_RECORD_PLAIN_MAX 16384
#define MK_RECORD_TAIL (1 + 16)        /* behind it: the type, and the tag  */
#define MK_RECORD_MAX (MK_RECORD_HEAD + MK_RECORD_PLAIN_MAX + MK_RECORD_TAIL)
#define MK_RECORD_UPDATE (MK_RECORD_HEAD + 5 + MK_RECORD_TAIL)

/* One direction; what each record needs comes first. */
struct mk_record_way {
	uint64_t next;                 /* number of its next record under this key */
	uint8_t iv[12];
	uint32_t updates_ms;           /* in: when the first of updates came    */
	uint8_t key[32];
	uint8_t secret[48];            /* application_traffic_secret_N (7.2)    */
};

enum { MK_RECORD_IN, MK_RECORD_OUT };

/* The record layer's state. All but the last two fields can be serialised, to continue the connection
 * elsewhere. */
struct mk_record {
	struct mk_record_way way[2];
	uint8_t cipher;                /* gnutls_cipher_algorithm_t             */
	uint8_t secret_n;              /* length of the secrets, which implies the hash */
	uint8_t message_n;             /* bytes of a KeyUpdate that isn't whole */
	uint8_t updates;               /* KeyUpdates within a second            */
	uint8_t alert;                 /* that ended it; 0 = none               */
	bool owes_update;              /* before the next data                  */
	uint16_t place;                /* among the busy ones; 0 = none         */
	gnutls_aead_cipher_hd_t ciphers[2];    /* or NULL                       */
};

/* Receives a handshake secret, labelled as in GnuTLS's key log. The traffic secrets are stored in r,
 * and nowhere else. */
void mk_record_secret(struct mk_record *r, const char *label, const gnutls_datum_t *secret);
/* Takes the connection over from a server's session, which has just finished its handshake and
 * can be freed then. False: the session must go on by itself, as there is no TLS 1.3, or no such
 * cipher here; then r is wiped. */
bool mk_record_begin(struct mk_record *r, gnutls_session_t s);
/* The same for a client's session, between two records. It also fails after a KeyUpdate, whose secrets GnuTLS
 * does not tell. The server's tickets must have been read, as a later one ends the connection. */
bool mk_record_begin_as_client(struct mk_record *r, gnutls_session_t s);
/* In tls.c: an adopted session (mk_tls_adopt) goes on without GnuTLS, if that is possible. It must be between
 * two records, and use no tickets. secrets has got those of its handshake. */
struct mk_tls;
void mk_tls_take_over_records(struct mk_tls *t, const struct mk_record *secrets, bool is_client);
/* Frees the cipher handles, which are recreated on demand. Call it before another thread uses r. */
void mk_record_rest(struct mk_record *r);
/* The same for all connections of this thread. */
void mk_records_rest(void);
/* Serialise and restore r, including its keys. u fails if the new process lacks the cipher. */
void mk_record_pack(const struct mk_record *r, struct mk_pack *p);
void mk_record_unpack(struct mk_record *r, struct mk_unpack *u);
/* Calls mk_record_rest, and overwrites r. */
void mk_record_wipe(struct mk_record *r);

/* True if p holds a whole record, or bytes that can never become one. If false, n < MK_RECORD_MAX. */
bool mk_record_is_there(const char *p, size_t n);
/*
 * Reads the record at p. *used: its bytes; 0: the rest of it has to come first. out: room for
 * MK_RECORD_PLAIN_MAX + 1 bytes. Returns the number of bytes of data, 0 for a record without
 * any, or a code of GnuTLS: GNUTLS_E_SESSION_EOF after close_notify, else an error, after which
 * nothing may be read.
 */
int mk_record_read(struct mk_record *r, const char *p, size_t n, char *out, size_t *used);
/* Makes a record of the n bytes that are at out + MK_RECORD_HEAD already; at most
 * MK_RECORD_PLAIN_MAX. Returns its size, which is n + MK_RECORD_HEAD + MK_RECORD_TAIL. */
size_t mk_record_write(struct mk_record *r, enum mk_record_type type, char *out, size_t n);
/* Call this before writing data. It writes our KeyUpdate, if the client has asked for one or the key
 * has served for enough records (5.5). Returns its size, at most MK_RECORD_UPDATE; mostly 0. */
size_t mk_record_update(struct mk_record *r, char *out);

#endif
