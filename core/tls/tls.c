/*
 * tls/tls.c - TLS sessions by GnuTLS, of servers and clients
 *
 * A session belongs to its connection and to one thread at a time; it holds
 * references to its config (priorities, ticket keys) and to the credentials it
 * was begun with. GnuTLS never reads the socket: it is fed what the connection
 * received, and keeps at most part of a record. The GnuTLS object, 8 to 17 KB
 * during a handshake, is made when the client's first bytes are there. With TLS
 * 1.3 it is freed after the handshake, and tls/record.h goes on.
 */
#include <errno.h>
#include <stdio.h>
#include <sys/socket.h>
#include <sys/uio.h>
#include <meerkat/log.h>
#include <meerkat/pack.h>
#include "base/assert.h"
#include "tls/client.h"
#include "tls/client_ca.h"
#include "tls/early.h"
#include "tls/installed.h"
#include "tls/peer.h"
#include "tls/record.h"
#include "tls/store.h"
#include "base/ban.h"

#define RECORD_MAX 16384
#define ALPN_MAX 8
/* Bytes of a client's part of the handshake: two ClientHellos of 2 KB with
 * post-quantum key shares, and little else, as no certificate is asked for.
 * GnuTLS itself would gather the 16 MB that a message may announce. */
#define HANDSHAKE_MAX 16384
/* The same of a server, which shows its certificate and those of its issuers. */
#define SERVER_HANDSHAKE_MAX 65536
/* The same later, where a KeyUpdate may announce as much: bytes that bring no
 * data. Two full records, as one may be data that hasn't come out yet. */
#define SILENT_MAX 36000
/* Warnings and other events that mean nothing, per session. */
#define NONSENSE_MAX 16

struct mk_tls_config {
	struct mk_tls_store *store;    /* a reference                           */
	struct mk_client_ca *client_ca;        /* or NULL                       */
	gnutls_priority_t priorities;
	bool tickets;
	bool early_data;
	bool compact;
	bool asks;
	char *alpn[ALPN_MAX];
	unsigned alpn_n;
	bool alpn_required;
	_Atomic uint32_t refs;
};

/* What only the handshake needs, and the login that follows it. */
struct begin {
	struct mk_tls_config *config;  /* a reference; NULL: a client session   */
	struct mk_link_tls *client;    /* a reference; NULL: a server session   */
	struct mk_link_tls *judge;     /* of a server session; a reference, or NULL */
	struct mk_tls_cred *cred;      /* a reference; NULL until chosen        */
	const struct mk_tls_end_point *shown;  /* of cred; NULL: not known      */
	char *domain;                  /* until the handshake is over           */
	char *sni;
	char *own;                     /* of a client session                   */
	struct mk_tls_chain *peer;     /* NULL: it showed none, or nobody asked */
	struct mk_client_refusal refusal;      /* of that, by client_ca         */
	struct mk_tls_place place;
	unsigned char exporter[32];    /* RFC 9266                              */
	bool has_exporter;
	bool wants_small_records;
	bool gives_ticket;
	bool is_over;                  /* but for what waits in said            */
	uint8_t clear_alert;           /* of the handshake; 0 = none            */
	struct mk_buf said;            /* by GnuTLS, not sent yet               */
	struct mk_buf early;           /* early data that is not read yet       */
};
/* Of a record the end that the socket has not taken yet; or whole ones that stand for no data,
 * and go with the next that do. */
struct rest {
	uint32_t at, n;                /* of bytes                              */
	uint32_t data_n;               /* that the record stands for            */
	char bytes[];
};

/* An idle session has this and nothing else (test_an_idle_session_is_small). */
struct mk_tls {
	struct mk_record record;       /* in use if there is no session, but is_up */
	gnutls_session_t session;      /* NULL before the first bytes           */
	struct begin *begin;           /* NULL after the login, if session is   */
	const char *in;                /* fed, not taken yet                    */
	char *kept;                    /* ours, if in points into it            */
	struct rest *rest;             /* or NULL                               */
	uint32_t in_n;
	uint32_t silent_bytes;         /* taken since data last came out        */
	int fd;
	int error;                     /* GnuTLS code                           */
	uint16_t group;                /* gnutls_group_t                        */
	bool is_up:1;                  /* the handshake is over                 */
	bool is_writing:1;             /* GnuTLS has a record that was cut off  */
	bool is_deaf:1;                /* the peer takes nothing; what had come in may be read */
	bool has_ended:1;              /* the peer said so                      */
	bool has_said_bye:1;
	bool is_challenge:1;           /* a CA only wants to see a certificate  */
	bool is_last:1;                /* what is written may wait for the end  */
	uint8_t nonsense;
};

/* ---- configs ---------------------------------------------------------------- */

static struct mk_tls_config *config_ref(const struct mk_tls_config *c)
{
	/* The count isn't part of what callers see as constant. */
	struct mk_tls_config *w = (struct mk_tls_config *)c;

	atomic_fetch_add_explicit(&w->refs, 1, memory_order_relaxed);
	return w;
}

int mk_tls_config_new(struct mk_tls_store *s, const struct mk_tls_conf *conf,
                      struct mk_tls_config **out)
{
	struct mk_tls_config *c = mk_alloc(sizeof *c);
	const char *where = NULL;
	int r;

	c->refs = 1;
	c->store = mk_tls_store_ref(s);
	c->client_ca = conf->client_ca;
	c->alpn_required = conf->alpn_required;
	for (const char *const *a = conf->alpn; a != NULL && *a != NULL; a++) {
		mk_assert(c->alpn_n < ALPN_MAX);
		c->alpn[c->alpn_n++] = mk_strdup(*a);
	}
	r = conf->priorities != NULL ? gnutls_priority_init(&c->priorities, conf->priorities, &where)
		: mk_tls_default_priorities(&c->priorities);
	if (r < 0) {
		mk_log(NULL, MK_ERROR, "TLS priorities are wrong", "at=%s reason=%s",
			where != NULL ? where : "", gnutls_strerror(r));
		goto fail;
	}
	c->asks = conf->asks || c->client_ca != NULL;
	/* Who resumes shows no certificate. */
	c->tickets = conf->tickets && !c->asks;
	c->early_data = conf->early_data && c->tickets;
	c->compact = conf->compact;
	*out = c;
	return 0;
fail:
	mk_tls_config_free(&c);
	return -MK_EINVAL;
}

void mk_tls_config_free(struct mk_tls_config **cp)
{
	struct mk_tls_config *c = *cp;

	*cp = NULL;
	if (c == NULL || atomic_fetch_sub_explicit(&c->refs, 1, memory_order_acq_rel) != 1)
		return;
	mk_tls_store_unref(&c->store);
	mk_client_ca_free(&c->client_ca);
	for (unsigned i = 0; i < c->alpn_n; i++)
		mk_free(c->alpn[i]);
	if (c->priorities != NULL)
		gnutls_priority_deinit(c->priorities);
	mk_free(c);
}

/* ---- the socket's side ------------------------------------------------------ */

static uint32_t handshake_max(const struct mk_tls *t)
{
	return t->begin->client != NULL || t->begin->config->asks ? SERVER_HANDSHAKE_MAX
	                                                          : HANDSHAKE_MAX;
}

static ssize_t pull(gnutls_transport_ptr_t arg, void *out, size_t n)
{
	struct mk_tls *t = arg;

	if (t->in_n == 0) {
		gnutls_transport_set_errno(t->session, EAGAIN);
		return -1;
	}
	if (n > t->in_n)
		n = t->in_n;
	t->silent_bytes += n;
	if (t->silent_bytes > (t->is_up ? SILENT_MAX : handshake_max(t))) {
		gnutls_transport_set_errno(t->session, EMSGSIZE);
		return -1;
	}
	memcpy(out, t->in, n);
	t->in += n;
	t->in_n -= n;
	return (ssize_t)n;
}

static int pull_timeout(gnutls_transport_ptr_t arg, unsigned ms)
{
	const struct mk_tls *t = arg;

	(void)ms;                      /* nothing comes while we wait           */
	return t->in_n > 0;
}

/* How to write: what is last leaves with the end of the connection, in one packet. */
static int how(const struct mk_tls *t) { return MSG_NOSIGNAL | (t->is_last ? MSG_MORE : 0); }

/* Writes as much as the socket takes; false: it is broken. */
static bool send_some(struct mk_tls *t, const char *p, size_t n, size_t *sent)
{
	for (*sent = 0; *sent < n;) {
		ssize_t r = send(t->fd, p + *sent, n - *sent, how(t));

		if (r >= 0)
			*sent += (size_t)r;
		else if (errno != EINTR)
			return errno == EAGAIN;
	}
	return true;
}

/* GnuTLS writes each message of its handshake alone: they are gathered, and leave together. */
static ssize_t push(gnutls_transport_ptr_t arg, const giovec_t *v, int count)
{
	struct mk_tls *t = arg;
	struct msghdr m = { .msg_iov = (struct iovec *)v, .msg_iovlen = (size_t)count };
	size_t n = 0;
	ssize_t r;

	if (!t->is_up) {
		for (int i = 0; i < count; i++) {
			mk_buf_add(&t->begin->said, v[i].iov_base, v[i].iov_len);
			n += v[i].iov_len;
		}
		return (ssize_t)n;
	}
	r = sendmsg(t->fd, &m, how(t));
	if (r < 0)
		gnutls_transport_set_errno(t->session, errno);
	return r;
}

/* 0; GNUTLS_E_AGAIN: the socket does not take all of it now. */
static int send_said(struct mk_tls *t)
{
	struct mk_buf *b = &t->begin->said;
	size_t sent;

	if (b->n == 0)
		return 0;
	if (!send_some(t, b->p, b->n, &sent))
		return errno == ECONNRESET ? GNUTLS_E_PREMATURE_TERMINATION : GNUTLS_E_PUSH_ERROR;
	b->n -= sent;
	memmove(b->p, b->p + sent, b->n);
	return b->n > 0 ? GNUTLS_E_AGAIN : 0;
}

/* With TLS 1.3, OpenSSL refuses a certificate in the clear, which GnuTLS takes for a record
 * that can't be decrypted. */
static void look_for_alert(struct mk_tls *t, const void *in, size_t left)
{
	enum { HEAD = 5, ALERT = 21 };
	const unsigned char *p = in;
	size_t body;

	for (; left > HEAD; p += HEAD + body, left -= HEAD + body) {
		body = (size_t)p[3] << 8 | p[4];
		if (body > left - HEAD)
			return;
		if (p[0] == ALERT && body == 2)
			t->begin->clear_alert = p[HEAD + 1];
	}
}

/* Records are ours to read, and not GnuTLS's. */
static bool is_compact(const struct mk_tls *t) { return t->is_up && t->session == NULL; }

void mk_tls_feed(struct mk_tls *t, char *p, size_t n)
{
	mk_assert(!mk_tls_pending(t));
	/* The beginning of a record. */
	if (t->in_n > 0)
		memcpy(p - t->in_n, t->in, t->in_n);
	mk_free(t->kept);
	t->kept = NULL;
	t->in = p - t->in_n;
	t->in_n += (uint32_t)n;
	if (t->session != NULL && !t->is_up)
		look_for_alert(t, p, n);
}

void mk_tls_keep(struct mk_tls *t)
{
	char *old = t->kept;

	if (t->in_n > 0 && t->in == old)
		return;
	t->kept = NULL;
	if (t->in_n > 0) {
		t->kept = mk_alloc(t->in_n);
		memcpy(t->kept, t->in, t->in_n);
		t->in = t->kept;
	}
	mk_free(old);
}

/* ---- sessions --------------------------------------------------------------- */

static struct mk_tls *session_for(const char *domain, int fd)
{
	struct mk_tls *t = mk_alloc(sizeof *t);

	t->begin = mk_alloc(sizeof *t->begin);
	if (domain != NULL)
		t->begin->domain = mk_strdup(domain);
	t->fd = fd;
	return t;
}

struct mk_tls *mk_tls_new(const struct mk_tls_config *c, const char *default_domain, int fd)
{
	struct mk_tls *t = session_for(default_domain, fd);

	t->begin->config = config_ref(c);
	return t;
}

struct mk_tls *mk_tls_new_client(const struct mk_link_tls *c, const char *name, const char *own,
	int fd)
{
	struct mk_tls *t = session_for(name, fd);

	if (own != NULL)
		t->begin->own = mk_strdup(own);
	t->begin->client = mk_link_tls_ref(c);
	return t;
}

static void use_transport(struct mk_tls *t)
{
	gnutls_session_set_ptr(t->session, t);
	gnutls_transport_set_ptr(t->session, t);
	gnutls_transport_set_pull_function(t->session, pull);
	gnutls_transport_set_pull_timeout_function(t->session, pull_timeout);
	gnutls_transport_set_vec_push_function(t->session, push);
}

struct mk_tls *mk_tls_adopt(void *session, int fd)
{
	struct mk_tls *t = mk_alloc(sizeof *t);

	t->session = session;
	t->fd = fd;
	t->is_up = true;
	use_transport(t);
	return t;
}

void mk_tls_take_over_records(struct mk_tls *t, const struct mk_record *secrets, bool is_client)
{
	t->record = *secrets;
	if (!(is_client ? mk_record_begin_as_client : mk_record_begin)(&t->record, t->session))
		return;
	gnutls_deinit(t->session);
	t->session = NULL;
}

static void begin_free(struct begin **bp)
{
	struct begin *b = *bp;

	*bp = NULL;
	if (b == NULL)
		return;
	mk_tls_cred_unref(&b->cred);
	mk_tls_config_free(&b->config);
	mk_link_tls_free(&b->client);
	mk_link_tls_free(&b->judge);
	mk_free(b->domain);
	mk_free(b->sni);
	mk_buf_free(&b->said);
	mk_early_data_free(&b->early);
	mk_free(b->own);
	mk_tls_chain_free(&b->peer);
	explicit_bzero(b->exporter, sizeof b->exporter);
	mk_free(b);
}

void mk_tls_login_done(struct mk_tls *t)
{
	if (is_compact(t))
		begin_free(&t->begin);
}

void mk_tls_leave(struct mk_tls *t) { mk_record_rest(&t->record); }

void mk_tls_last(struct mk_tls *t) { t->is_last = true; }

void mk_tls_free(struct mk_tls **tp)
{
	struct mk_tls *t = *tp;

	*tp = NULL;
	if (t == NULL)
		return;
	if (t->session != NULL)
		gnutls_deinit(t->session);
	begin_free(&t->begin);         /* after the session that points at it   */
	mk_record_wipe(&t->record);
	mk_free(t->kept);
	mk_free(t->rest);
	mk_free(t);
}

struct mk_tls_place *mk_tls_place(struct mk_tls *t)
{
	return t->begin != NULL ? &t->begin->place : NULL;
}

/* The ClientHello is parsed and nothing is chosen yet: the time to say which
 * certificate it will be. */
static int on_client_hello(gnutls_session_t session)
{
	struct mk_tls *t = gnutls_session_get_ptr(session);
	struct begin *b = t->begin;
	char name[MK_TLS_NAME_MAX + 1];
	size_t n = sizeof name - 1;
	unsigned type;

	if (b->cred != NULL)           /* a challenge; or a second one, after HelloRetryRequest */
		return 0;
	if (b->judge != NULL && b->judge->has_own)
		return gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, b->judge->trusted);
	if (gnutls_server_name_get(session, name, &n, &type, 0) == 0 &&
	    type == GNUTLS_NAME_DNS && n > 0) {
		name[n] = '\0';
		b->sni = mk_strdup(name);
	}
	b->cred = mk_tls_store_find(b->config->store, b->sni, b->domain);
	if (b->cred == NULL)
		return GNUTLS_E_NO_CERTIFICATE_FOUND;
	/* In time: GnuTLS looks at the client's ticket after this call. Of two certificates
	 * nobody could tell which one a resumed session is bound to. */
	if (b->config->tickets && b->cred->end_point_n == 1) {
		int r = gnutls_session_ticket_enable_server(session, &b->cred->ticket_key);
		if (r < 0)
			return r;
		b->gives_ticket = true;
	}
	return gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, b->cred->x509);
}

/* RFC 6066 4, RFC 8449 */
static int on_extension(void *arg, unsigned id, const unsigned char *p, unsigned n)
{
	enum { MAX_FRAGMENT_LENGTH = 1, RECORD_SIZE_LIMIT = 28 };
	struct begin *b = arg;

	b->wants_small_records |= id == MAX_FRAGMENT_LENGTH ||
		(id == RECORD_SIZE_LIMIT && n == 2 && (p[0] << 8 | p[1]) <= RECORD_MAX);
	return 0;
}

/* RFC 8737 3. It runs before GnuTLS has read the ClientHello, which would refuse the protocol. */
static int answer_challenge(struct mk_tls *t, struct mk_hello hello)
{
	struct begin *b = t->begin;
	struct mk_str protocol;
	int r;

	if (b->cred != NULL || (b->cred = mk_installed_find_challenge(hello)) == NULL)
		return 0;
	t->is_challenge = true;
	protocol = mk_hello_next_protocol(&hello);
	gnutls_certificate_server_set_request(t->session, GNUTLS_CERT_IGNORE);
	r = gnutls_alpn_set_protocols(t->session,
		&(gnutls_datum_t){ (unsigned char *)protocol.p, (unsigned)protocol.n }, 1, 0);
	return r < 0 ? r : gnutls_credentials_set(t->session, GNUTLS_CRD_CERTIFICATE, b->cred->x509);
}

static int before_hello(struct mk_tls *t, const gnutls_datum_t *message)
{
	struct mk_hello hello = mk_hello_parse((struct mk_str){ (const char *)message->data, message->size });
	const struct mk_tls_config *c = t->begin->config;
	int r = c->early_data ? mk_early_data_accept(t->session, c->priorities, hello) : 0;

	return r < 0 ? r : answer_challenge(t, hello);
}

static int look_at_extensions(gnutls_session_t session, unsigned type, unsigned when,
                              unsigned incoming, const gnutls_datum_t *hello)
{
	struct mk_tls *t = gnutls_session_get_ptr(session);

	(void)type;
	(void)incoming;
	if (when == GNUTLS_HOOK_PRE)
		return before_hello(t, hello);
	/* GnuTLS has judged it already. To have no extension is an error here. */
	gnutls_ext_raw_parse(t->begin, on_extension, hello, GNUTLS_EXT_RAW_FLAG_TLS_CLIENT_HELLO);
	return 0;
}

static int on_secret(gnutls_session_t session, const char *label, const gnutls_datum_t *secret)
{
	struct mk_tls *t = gnutls_session_get_ptr(session);

	/* GnuTLS does not tell how small, and goes on itself. */
	if (!t->begin->wants_small_records)
		mk_record_secret(&t->record, label, secret);
	return 0;
}

static int verify_client(gnutls_session_t session)
{
	struct mk_tls *t = gnutls_session_get_ptr(session);

	/* The connection of a challenge ends with its handshake. */
	if (!t->is_challenge)
		t->begin->refusal = mk_client_ca_verify(t->begin->config->client_ca, session);
	return t->begin->refusal.why != NULL ? GNUTLS_E_CERTIFICATE_ERROR : 0;
}

static int as_server(const struct mk_tls *t)
{
	const struct mk_tls_config *c = t->begin->config;
	gnutls_datum_t alpn[ALPN_MAX];
	int r;

	gnutls_handshake_set_post_client_hello_function(t->session, on_client_hello);
	gnutls_certificate_server_set_request(t->session,
		c->client_ca != NULL ? GNUTLS_CERT_REQUIRE
		: c->asks ? GNUTLS_CERT_REQUEST : GNUTLS_CERT_IGNORE);
	if (c->client_ca != NULL)
		gnutls_session_set_verify_function(t->session, verify_client);
	gnutls_handshake_set_hook_function(t->session, GNUTLS_HANDSHAKE_CLIENT_HELLO,
		c->compact ? GNUTLS_HOOK_BOTH : GNUTLS_HOOK_PRE, look_at_extensions);
	if (c->compact)
		gnutls_session_set_keylog_function(t->session, on_secret);
	r = gnutls_priority_set(t->session, c->priorities);
	if (r == 0 && c->alpn_n > 0) {
		for (unsigned i = 0; i < c->alpn_n; i++) {
			alpn[i].data = (unsigned char *)c->alpn[i];
			alpn[i].size = (unsigned)strlen(c->alpn[i]);
		}
		r = gnutls_alpn_set_protocols(t->session, alpn, c->alpn_n,
			GNUTLS_ALPN_SERVER_PRECEDENCE |
			(c->alpn_required ? GNUTLS_ALPN_MANDATORY : 0));
	}
	return r;
}

static int session_new(struct mk_tls *t)
{
	/* on_client_hello allows tickets; shake gives one, where GnuTLS would give two. */
	unsigned flags = GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_NO_TICKETS |
		GNUTLS_NO_AUTO_SEND_TICKET;
	const struct mk_link_tls *client = t->begin->client;
	int r;

	if (client == NULL && t->begin->config->early_data)
		flags |= GNUTLS_ENABLE_EARLY_DATA;
	r = gnutls_init(&t->session, flags | (client != NULL ? GNUTLS_CLIENT : GNUTLS_SERVER));
	if (r < 0)
		return r;
	use_transport(t);
	gnutls_handshake_set_max_packet_length(t->session, handshake_max(t));
	if (client != NULL && client->judges_later)    /* for mk_tls_make_compact */
		gnutls_session_set_keylog_function(t->session, on_secret);
	return client != NULL ? mk_tls_as_client(t->session, client, t->begin->domain)
	                      : as_server(t);
}

static enum mk_tls_result failed(struct mk_tls *t, int error)
{
	t->error = error;
	t->in_n = 0;
	return MK_TLS_FAILED;
}

static enum mk_tls_result not_written(struct mk_tls *t)
{
	t->is_deaf = true;
	return MK_TLS_FAILED;
}

/* A call that may be made again at once, so often. */
static bool is_nonsense(struct mk_tls *t, ssize_t r)
{
	return !gnutls_error_is_fatal((int)r) && ++t->nonsense < NONSENSE_MAX;
}

static enum mk_tls_result waiting(const struct mk_tls *t)
{
	return gnutls_record_get_direction(t->session) ? MK_TLS_WANT_WRITE
	                                               : MK_TLS_WANT_READ;
}

/* Of several certificates the one that was shown: the signature tells by which kind of
 * key. */
static const struct mk_tls_end_point *shown(const struct mk_tls *t)
{
	const struct mk_tls_cred *c = t->begin->cred;
	int pk;

	if (c == NULL || c->end_point_n == 1)
		return c != NULL ? &c->end_point[0] : NULL;
	pk = gnutls_sign_get_pk_algorithm(gnutls_sign_algorithm_get(t->session));
	for (unsigned i = 0; i < c->end_point_n; i++)
		if (c->end_point[i].pk == pk ||
		    (c->end_point[i].pk == GNUTLS_PK_RSA && pk == GNUTLS_PK_RSA_PSS))
			return &c->end_point[i];
	return NULL;
}

static void note_outcome(struct mk_tls *t)
{
	struct begin *b = t->begin;
	gnutls_datum_t raw;

	t->group = (uint16_t)gnutls_group_get(t->session);
	b->shown = shown(t);
	/* RFC 9266 4.2: with TLS 1.2 only if the master secret is bound to the
	 * handshake. */
	if (gnutls_protocol_get_version(t->session) < GNUTLS_TLS1_3 &&
	    !gnutls_session_ext_master_secret_status(t->session))
		return;
	if (gnutls_session_channel_binding(t->session, GNUTLS_CB_TLS_EXPORTER, &raw) < 0)
		return;
	b->has_exporter = raw.size == sizeof b->exporter;
	if (b->has_exporter)
		memcpy(b->exporter, raw.data, raw.size);
	gnutls_free(raw.data);
}

static void note_peer(const struct mk_tls *t)
{
	const struct begin *b = t->begin;
	const gnutls_datum_t *der;
	unsigned n = 0;

	if (b->client != NULL ? !b->client->judges_later : !b->config->asks)
		return;
	der = gnutls_certificate_get_peers(t->session, &n);
	t->begin->peer = mk_tls_chain_new(der, n);
	if (mk_tls_judges_later(t))
		mk_tls_chain_study(b->peer, b->client != NULL ? b->client : b->judge);
}

void mk_tls_judge_by(struct mk_tls *t, const struct mk_link_tls *c)
{
	if (!t->is_up && t->session == NULL && t->in_n == 0 && t->begin->judge == NULL)
		t->begin->judge = mk_link_tls_ref(c);
}

bool mk_tls_judges_later(const struct mk_tls *t)
{
	return mk_tls_has_joined(t) ? t->begin->client->judges_later
	                            : t->begin != NULL && t->begin->judge != NULL;
}

bool mk_tls_has_joined(const struct mk_tls *t)
{
	return t->begin != NULL && t->begin->client != NULL;
}

struct mk_tls_chain *mk_tls_peer(const struct mk_tls *t)
{
	return t->begin != NULL ? t->begin->peer : NULL;
}

/* Whose certificate a client session shows, for client.c. */
const char *mk_tls_own(gnutls_session_t session)
{
	const struct mk_tls *t = gnutls_session_get_ptr(session);

	return t->begin->own;
}

static struct rest *rest_new(const char *p, size_t n, const char *more, size_t more_n)
{
	struct rest *rest = mk_alloc(sizeof *rest + n + more_n);

	rest->n = (uint32_t)(n + more_n);
	memcpy(rest->bytes, p, n);
	memcpy(rest->bytes + n, more, more_n);
	return rest;
}

/* Without GnuTLS's session from here on, if that is possible. */
static bool go_on_alone(struct mk_tls *t)
{
	const struct mk_buf *said = &t->begin->said;

	if (!mk_record_begin(&t->record, t->session))
		return false;
	/* The ticket: there is no hurry, the first data takes it along. */
	if (said->n > 0)
		t->rest = rest_new(said->p, said->n, "", 0);
	gnutls_deinit(t->session);
	t->session = NULL;
	return true;
}

/* The handshake, as far as it goes: 0, or a code. GNUTLS_E_AGAIN: if something waits in said,
 * for the socket, else for the peer. */
static int shake(struct mk_tls *t)
{
	struct begin *b = t->begin;
	int r = send_said(t), sent;

	while (r == 0 && !b->is_over) {
		uint32_t unread = t->in_n;

		r = gnutls_handshake(t->session);
		b->is_over = r == 0;
		if (b->is_over) {
			note_outcome(t);
			note_peer(t);
			/* Its session has one successor. TLS 1.2 has given it already. */
			if (b->gives_ticket && gnutls_protocol_get_version(t->session) == GNUTLS_TLS1_3)
				gnutls_session_ticket_send(t->session, 1, 0);
			if (b->config != NULL && b->config->early_data) {
				if ((r = mk_early_data_take(t->session, &b->early)) < 0)
					return r;
				send_said(t);  /* such clients may wait for the ticket  */
			}
			if (b->client == NULL && go_on_alone(t))
				return 0;
		} else if (r == GNUTLS_E_INTERRUPTED || (r != GNUTLS_E_AGAIN && is_nonsense(t, r))) {
			r = 0;
		} else if (r != GNUTLS_E_AGAIN) {
			return r;      /* the alert leaves with what was said  */
		} else if (t->in_n > 0 && t->in_n < unread) {
			r = 0;         /* GnuTLS pauses after a few fragments of one message */
		}
		sent = send_said(t);
		if (sent != 0)
			r = sent;
	}
	return r;
}

enum mk_tls_result mk_tls_handshake(struct mk_tls *t)
{
	enum { HANDSHAKE_RECORD = 22 };
	int r = 0;

	if (t->session == NULL && t->begin->client != NULL) {
		r = session_new(t);
	} else if (t->session == NULL) {
		/* Some clients end the line of <starttls/>; the next segment may bring that. */
		for (; t->in_n > 0 && strchr(" \t\r\n", *t->in) != NULL && *t->in != '\0'; t->in++)
			t->in_n--;
		if (t->in_n == 0)
			return MK_TLS_WANT_READ;
		/* XML or HTTP on the wrong port looks like the beginning of a
		 * long record, for which GnuTLS would wait. */
		r = t->in[0] != HANDSHAKE_RECORD ? GNUTLS_E_UNEXPECTED_PACKET
		                                 : session_new(t);
	}
	if (r == 0)
		r = shake(t);
	if (r == 0) {
		mk_free(t->begin->domain);
		t->begin->domain = NULL;
		mk_buf_free(&t->begin->said);
		t->is_up = true;
		t->silent_bytes = 0;
		return MK_TLS_OK;
	}
	if (r == GNUTLS_E_AGAIN)
		return t->begin->said.n > 0 ? MK_TLS_WANT_WRITE : MK_TLS_WANT_READ;
	if (t->silent_bytes > handshake_max(t))
		r = GNUTLS_E_HANDSHAKE_TOO_LARGE;
	if (r == GNUTLS_E_PREMATURE_TERMINATION) {
		/* It was gone while we still wrote; what it said before that can be read. */
		char last[256];
		ssize_t n = recv(t->fd, last, sizeof last, MSG_DONTWAIT);
		if (n > 0)
			look_for_alert(t, last, (size_t)n);
	}
	if (t->session != NULL) {
		if (t->begin->refusal.why != NULL)
			gnutls_alert_send(t->session, GNUTLS_AL_FATAL, t->begin->refusal.alert);
		else
			gnutls_alert_send_appropriate(t->session, r);
		send_said(t);
	}
	return failed(t, r);
}

/* As gnutls_record_recv, but GnuTLS' own copy doesn't stay behind in freed memory:
 * there may be a password in it (S-21). p has room for a record. */
static ssize_t receive(struct mk_tls *t, void *p)
{
	gnutls_packet_t packet = NULL;
	gnutls_datum_t d = { NULL, 0 };
	ssize_t r = gnutls_record_recv_packet(t->session, &packet);

	if (packet == NULL)
		return r;
	gnutls_packet_get(packet, &d, NULL);
	if (r > 0) {
		mk_assert(d.size <= RECORD_MAX);
		memcpy(p, d.data, d.size);
		r = (ssize_t)d.size;
	}
	if (d.size > 0)
		explicit_bzero(d.data, d.size);
	gnutls_packet_deinit(packet);
	return r;
}

/* ---- records of our own ------------------------------------------------------- */

struct pieces { const struct iovec *v; unsigned n; size_t at; };     /* at: in the first */

/* Copies what comes next; 0: that was all. */
static size_t take(struct pieces *from, char *out, size_t room)
{
	size_t n = 0;

	while (from->n > 0 && n < room) {
		size_t part = from->v->iov_len - from->at;

		if (part > room - n)
			part = room - n;
		memcpy(out + n, (const char *)from->v->iov_base + from->at, part);
		n += part;
		from->at += part;
		if (from->at == from->v->iov_len)
			*from = (struct pieces){ from->v + 1, from->n - 1, 0 };
	}
	return n;
}

/* data_n: as it was given for what is written now. */
static enum mk_tls_result send_rest(struct mk_tls *t, size_t *data_n)
{
	struct rest *rest = t->rest;
	size_t sent;

	if (!send_some(t, rest->bytes + rest->at, rest->n - rest->at, &sent))
		return not_written(t);
	rest->at += (uint32_t)sent;
	if (rest->at < rest->n)
		return MK_TLS_WANT_WRITE;
	*data_n = rest->data_n;
	mk_free(rest);
	t->rest = NULL;
	return MK_TLS_OK;
}

enum mk_tls_result mk_tls_sent(struct mk_tls *t, const char *records, size_t n, size_t data_n, ssize_t sent)
{
	if (sent < 0)
		return not_written(t);
	if ((size_t)sent == n)
		return MK_TLS_OK;
	t->rest = rest_new(records + sent, n - (size_t)sent, "", 0);
	t->rest->data_n = (uint32_t)data_n;
	return MK_TLS_WANT_WRITE;
}

/* Writes records that stand for data_n bytes. */
static enum mk_tls_result send_records(struct mk_tls *t, const char *p, size_t n, size_t data_n)
{
	struct rest *old = t->rest;
	size_t sent;

	if (old != NULL) {
		t->rest = rest_new(old->bytes + old->at, old->n - old->at, p, n);
		t->rest->data_n = (uint32_t)data_n;
		mk_free(old);
		return send_rest(t, &data_n);
	}
	return mk_tls_sent(t, p, n, data_n, send_some(t, p, n, &sent) ? (ssize_t)sent : -1);
}

size_t mk_tls_encrypt(struct mk_tls *t, const char *p, size_t n, char *out, size_t room)
{
	size_t at;

	if (!is_compact(t) || t->rest != NULL || t->has_said_bye || n > RECORD_MAX ||
	    room < MK_RECORD_UPDATE + MK_RECORD_HEAD + n + MK_RECORD_TAIL)
		return 0;
	at = mk_record_update(&t->record, out);
	memcpy(out + at + MK_RECORD_HEAD, p, n);
	return at + mk_record_write(&t->record, MK_RECORD_DATA, out + at, n);
}

static enum mk_tls_result write_records(struct mk_tls *t, struct pieces *from, size_t *put)
{
	char out[MK_RECORD_UPDATE + 4 * MK_RECORD_MAX];
	size_t at, n;

	if (t->rest != NULL && t->rest->data_n > 0)
		return send_rest(t, put);
	if (t->has_said_bye)
		return failed(t, GNUTLS_E_INVALID_SESSION);
	at = mk_record_update(&t->record, out);
	*put = 0;
	while (sizeof out - at >= MK_RECORD_MAX &&
	       (n = take(from, out + at + MK_RECORD_HEAD, RECORD_MAX)) > 0) {
		at += mk_record_write(&t->record, MK_RECORD_DATA, out + at, n);
		*put += n;
	}
	return send_records(t, out, at, *put);
}

static enum mk_tls_result send_alert(struct mk_tls *t, int level, int alert)
{
	char out[MK_RECORD_HEAD + 2 + MK_RECORD_TAIL];

	out[MK_RECORD_HEAD] = (char)level;
	out[MK_RECORD_HEAD + 1] = (char)alert;
	return send_records(t, out, mk_record_write(&t->record, MK_RECORD_ALERT, out, 2), 0);
}

static enum mk_tls_result say_bye(struct mk_tls *t)
{
	size_t data_n;

	if (t->has_said_bye)
		return t->rest != NULL ? send_rest(t, &data_n) : MK_TLS_OK;
	t->has_said_bye = true;
	return send_alert(t, GNUTLS_AL_WARNING, GNUTLS_A_CLOSE_NOTIFY);
}

/* As gnutls_record_recv. */
static ssize_t receive_record(struct mk_tls *t, char *p)
{
	size_t used;
	int r = mk_record_read(&t->record, t->in, t->in_n, p, &used);

	t->in += used;
	t->in_n -= (uint32_t)used;
	t->silent_bytes += (uint32_t)used;
	if (t->silent_bytes > SILENT_MAX)
		return GNUTLS_E_TOO_MANY_EMPTY_PACKETS;
	if (r == 0)
		return used > 0 ? GNUTLS_E_INTERRUPTED : GNUTLS_E_AGAIN;
	return r == GNUTLS_E_SESSION_EOF ? 0 : r;
}

/* ---- reading and writing -------------------------------------------------------- */

/* Fails, and tells the peer why. */
static enum mk_tls_result refuse(struct mk_tls *t, int error)
{
	int level, alert = gnutls_error_to_alert(error, &level);

	if (t->session != NULL)
		gnutls_alert_send_appropriate(t->session, error);
	else if (error != GNUTLS_E_FATAL_ALERT_RECEIVED && !t->has_said_bye)
		send_alert(t, level, alert);
	return failed(t, error);
}

static bool has_early_data(const struct mk_tls *t)
{
	return t->is_up && t->begin != NULL && t->begin->early.n > 0;
}

enum mk_tls_result mk_tls_read(struct mk_tls *t, char *p, size_t *got)
{
	if (t->is_challenge) {
		t->has_ended = true;
		t->in_n = 0;
	} else if (has_early_data(t)) {
		*got = t->begin->early.n;
		memcpy(p, t->begin->early.p, *got);
		mk_early_data_free(&t->begin->early);
		return MK_TLS_OK;
	}
	while (!t->has_ended && t->error == 0) {
		ssize_t r = is_compact(t) ? receive_record(t, p) : receive(t, p);

		if (r > 0) {
			t->silent_bytes = 0;
			*got = (size_t)r;
			return MK_TLS_OK;
		}
		if (r == 0) {
			t->has_ended = true;
			t->in_n = 0;
		} else if (r == GNUTLS_E_AGAIN) {
			return is_compact(t) ? MK_TLS_WANT_READ : waiting(t);
		} else if (r == GNUTLS_E_REHANDSHAKE || (r != GNUTLS_E_INTERRUPTED && !is_nonsense(t, r))) {
			return refuse(t, (int)r);
		}
	}
	return t->error == 0 ? MK_TLS_CLOSED : MK_TLS_FAILED;
}

enum mk_tls_result mk_tls_write(struct mk_tls *t, const struct iovec *v, unsigned n, size_t *put)
{
	struct pieces from = { v, n, 0 };
	char record[RECORD_MAX];
	size_t record_n;
	ssize_t r;

	if (is_compact(t))
		return write_records(t, &from, put);
	/* GnuTLS has the bytes of a record that was cut off. */
	record_n = t->is_writing ? 0 : take(&from, record, sizeof record);
	do
		r = gnutls_record_send(t->session, record_n > 0 ? record : NULL, record_n);
	while (r == GNUTLS_E_INTERRUPTED);
	t->is_writing = r == GNUTLS_E_AGAIN;
	if (t->is_writing)
		return MK_TLS_WANT_WRITE;
	if (r < 0)
		return not_written(t);
	*put = (size_t)r;
	return MK_TLS_OK;
}

bool mk_tls_pending(const struct mk_tls *t)
{
	if (t->has_ended || t->error != 0)
		return false;
	if (has_early_data(t))
		return true;
	if (is_compact(t))
		return mk_record_is_there(t->in, t->in_n);
	return t->in_n > 0 ||
	       (t->session != NULL && gnutls_record_check_pending(t->session) > 0);
}

enum mk_tls_result mk_tls_bye(struct mk_tls *t)
{
	int r;

	if (is_compact(t))
		return say_bye(t);
	if (t->session == NULL)
		return MK_TLS_OK;
	do
		r = gnutls_bye(t->session, GNUTLS_SHUT_WR);
	while (r == GNUTLS_E_INTERRUPTED);
	if (r == GNUTLS_E_AGAIN)
		return MK_TLS_WANT_WRITE;
	return r < 0 ? failed(t, r) : MK_TLS_OK;
}

/* ---- to another process ------------------------------------------------------- */

int mk_tls_make_compact(struct mk_tls *t, const struct mk_tls_config *c)
{
	if (!t->is_up || t->session == NULL || c == NULL || !c->compact || t->record.secret_n == 0)
		return -MK_EPERM;
	if (t->silent_bytes != 0 || t->is_writing || gnutls_record_check_pending(t->session) != 0)
		return -MK_EAGAIN;
	if (!mk_record_begin_as_client(&t->record, t->session))
		return -MK_EPERM;
	gnutls_deinit(t->session);
	t->session = NULL;
	return 0;
}

bool mk_tls_can_pack_with_peer(const struct mk_tls *t)
{
	return is_compact(t) && t->error == 0 && !t->has_ended && !t->has_said_bye;
}

static void pack_records(const struct mk_tls *t, struct mk_pack *p)
{
	const struct rest *rest = t->rest;

	mk_record_pack(&t->record, p);
	mk_pack_str(p, (struct mk_str){ t->in_n > 0 ? t->in : "", t->in_n });
	mk_pack_str(p, rest != NULL ? (struct mk_str){ rest->bytes + rest->at, rest->n - rest->at }
	                            : MK_STR_NONE);
	mk_pack_int(p, rest != NULL ? rest->data_n : 0);
	mk_pack_int(p, t->silent_bytes);
	mk_pack_int(p, t->group);
}

int mk_tls_pack(const struct mk_tls *t, struct mk_pack *p)
{
	if (t->begin != NULL || !mk_tls_can_pack_with_peer(t))
		return -MK_EPERM;
	pack_records(t, p);
	return 0;
}

void mk_tls_pack_with_peer(const struct mk_tls *t, struct mk_pack *p)
{
	pack_records(t, p);
	mk_tls_chain_pack(mk_tls_peer(t), p);
}

void mk_tls_unpack_peer(struct mk_tls *t, struct mk_unpack *u)
{
	t->begin = mk_alloc(sizeof *t->begin);
	t->begin->peer = mk_tls_chain_unpack(u);
}

struct mk_tls *mk_tls_unpack(struct mk_unpack *u, int fd, uint32_t unwritten)
{
	struct mk_tls *t = mk_alloc(sizeof *t);
	struct mk_str in, rest;
	uint32_t data_n;

	t->fd = fd;
	t->is_up = true;
	mk_record_unpack(&t->record, u);
	in = mk_unpack_str(u);
	rest = mk_unpack_str(u);
	data_n = (uint32_t)mk_unpack_int(u, 0, unwritten);
	t->silent_bytes = (uint32_t)mk_unpack_int(u, 0, SILENT_MAX);
	t->group = (uint16_t)mk_unpack_int(u, 0, UINT16_MAX);
	/* What was fed and is left is less than the connection reads at once. */
	if (in.n > UINT32_MAX / 2 || rest.n > UINT32_MAX / 2)
		mk_unpack_fail(u);
	if (!mk_unpack_ok(u)) {
		mk_tls_free(&t);
		return NULL;
	}
	t->in = in.p;
	t->in_n = (uint32_t)in.n;
	mk_tls_keep(t);
	if (rest.p != NULL) {
		t->rest = rest_new(rest.p, rest.n, "", 0);
		t->rest->data_n = data_n;
	}
	return t;
}

/* ---- what there is to know -------------------------------------------------- */

/* The alert by which the client ended it; 0 (close_notify): none did. */
static gnutls_alert_description_t refusal(const struct mk_tls *t)
{
	if (t->error == GNUTLS_E_FATAL_ALERT_RECEIVED)
		return t->session != NULL ? gnutls_alert_get(t->session) : t->record.alert;
	return t->error != 0 && !t->is_up ? t->begin->clear_alert : 0;
}

const char *mk_tls_error(const struct mk_tls *t)
{
	const char *text = NULL;

	if (t->error == GNUTLS_E_REHANDSHAKE)
		return "the client asked for TLS renegotiation";
	if (t->begin != NULL && t->begin->refusal.why != NULL)
		return t->begin->refusal.why;
	if (t->error == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR)
		return mk_tls_client_doubt(t->session);
	if (refusal(t) != 0)
		text = gnutls_alert_get_name(refusal(t));
	if (text == NULL)
		text = gnutls_strerror(t->error == 0 && t->is_deaf ? GNUTLS_E_PUSH_ERROR : t->error);
	return text;
}

static const char *alert_kind(gnutls_alert_description_t a)
{
	switch (a) {
	case GNUTLS_A_BAD_CERTIFICATE: case GNUTLS_A_UNSUPPORTED_CERTIFICATE:
	case GNUTLS_A_CERTIFICATE_REVOKED: case GNUTLS_A_CERTIFICATE_EXPIRED:
	case GNUTLS_A_CERTIFICATE_UNKNOWN: case GNUTLS_A_UNKNOWN_CA: case GNUTLS_A_ACCESS_DENIED:
		return MK_TLS_REFUSED;
	case GNUTLS_A_HANDSHAKE_FAILURE: case GNUTLS_A_PROTOCOL_VERSION:
	case GNUTLS_A_INSUFFICIENT_SECURITY: case GNUTLS_A_NO_APPLICATION_PROTOCOL:
		return MK_TLS_NOTHING_COMMON;
	default:
		return "other";
	}
}

const char *mk_tls_failure(const struct mk_tls *t, char *text, size_t n)
{
	if (refusal(t) != 0) {
		snprintf(text, n, "the client refuses: %s", mk_tls_error(t));
		return alert_kind(refusal(t));
	}
	switch (t->error) {
	case 0:
		snprintf(text, n, "the connection ended during the handshake");
		return t->session != NULL ? MK_TLS_ENDED : NULL;
	case GNUTLS_E_UNEXPECTED_PACKET:
		if (t->session != NULL)
			break;
		snprintf(text, n, "the client does not speak TLS");
		return MK_TLS_NOT_TLS;
	case GNUTLS_E_UNSUPPORTED_VERSION_PACKET: case GNUTLS_E_NO_CIPHER_SUITES:
	case GNUTLS_E_NO_COMMON_KEY_SHARE: case GNUTLS_E_NO_APPLICATION_PROTOCOL:
		snprintf(text, n, "%s", mk_tls_error(t));
		return MK_TLS_NOTHING_COMMON;
	}
	snprintf(text, n, "%s", mk_tls_error(t));
	return "other";
}

int mk_tls_binding(const struct mk_tls *t, const char *type, struct mk_buf *b)
{
	const struct begin *begin = t->is_up ? t->begin : NULL;

	if (begin == NULL)
		return -MK_ENOENT;
	if (strcmp(type, "tls-server-end-point") == 0 && begin->shown != NULL &&
	    begin->shown->hash_n > 0)
		mk_buf_add(b, begin->shown->hash, begin->shown->hash_n);
	else if (strcmp(type, "tls-exporter") == 0 && begin->has_exporter)
		mk_buf_add(b, begin->exporter, sizeof begin->exporter);
	else
		return -MK_ENOENT;
	return 0;
}

const char *mk_tls_sni(const struct mk_tls *t)
{
	return t->begin != NULL ? t->begin->sni : NULL;
}

void mk_tls_describe(const struct mk_tls *t, char *out, size_t n)
{
	const char *group = gnutls_group_get_name(t->group);

	if (!t->is_up) {
		snprintf(out, n, "no TLS yet");
		return;
	}
	snprintf(out, n, "%s %s%s%s",
		gnutls_protocol_get_name(t->session != NULL
			? gnutls_protocol_get_version(t->session) : GNUTLS_TLS1_3),
		group != NULL ? group : "", group != NULL ? " " : "",
		gnutls_cipher_get_name(t->session != NULL
			? gnutls_cipher_get(t->session) : t->record.cipher));
}
