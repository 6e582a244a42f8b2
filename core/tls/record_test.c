/*
 * tls/record_test.c - records without GnuTLS's session, held against those with it
 *
 * Two servers, one of each kind, hear the same from two clients. The clients are the raw half
 * of a connection: after a handshake by GnuTLS they send whatever a test wants, also what no
 * library would send.
 */
#include <malloc.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <sys/socket.h>
#include <unistd.h>
#include <cmocka.h>
#include "base/log.h"
#include "conf/node.h"
#include "tls/record.h"
#include "tls/test_certs.h"
#include "tls/tls.h"
#include "xml/pack.h"

static char dir[] = "/tmp/mk_record_testXXXXXX";
static struct mk_tls_store *store;

static int group_setup(void **)
{
	struct mk_tls_cert_conf conf = { .domain = "a.example" };
	char cert[64], key[64];
	struct mk_diag d = { 0 };
	int r;

	if (mk_log_open("/dev/null", MK_LOG_LOGFMT, MK_DEBUG) != 0 || mkdtemp(dir) == NULL)
		return -1;
	snprintf(cert, sizeof cert, "%s/crt", dir);
	snprintf(key, sizeof key, "%s/key", dir);
	certs_make(cert, key, "a.example", 1, 86400);
	conf.certificate = cert;
	conf.key = key;
	r = mk_tls_store_new(&conf, 1, &d, &store);
	mk_diag_fini(&d);
	unlink(cert);
	unlink(key);
	return r;
}

static int group_teardown(void **)
{
	mk_tls_store_free(&store);
	return rmdir(dir);
}

/* A generator with a fixed seed: a failure can be repeated. */
static uint64_t seed;

static unsigned any(unsigned below)
{
	seed = seed * UINT64_C(6364136223846793005) + UINT64_C(1442695040888963407);
	return (unsigned)((seed >> 33) % below);
}

/* ---- the examples ------------------------------------------------------------------ */

static void from_hex(uint8_t *out, const char *hex)
{
	unsigned byte;

	for (; *hex != '\0'; hex += 2) {
		assert_int_equal(sscanf(hex, "%2x", &byte), 1);
		*out++ = (uint8_t)byte;
	}
}

static struct mk_record rfc_8448(void)
{
	struct mk_record r = { .cipher = GNUTLS_CIPHER_AES_128_GCM, .secret_n = 32 };

	from_hex(r.way[MK_RECORD_IN].key, "17422dda596ed5d9acd890e3c63f5051");
	from_hex(r.way[MK_RECORD_IN].iv, "5b78923dee08579033e523d9");
	from_hex(r.way[MK_RECORD_OUT].key, "9f02283b6c9c07efc26bb9f2ac92e356");
	from_hex(r.way[MK_RECORD_OUT].iv, "cf782b88dd83549aadf1e984");
	return r;
}

/* Section 3: 50 bytes each way, then close_notify. The server has sent a ticket before. */
static void test_records_of_rfc_8448(void **)
{
	static const char *const data = "1703030043"
		"a23f7054b62c94d0affafe8228ba55cbefacea42f914aa66bcab3f2b9819a8a5"
		"b46b395bd54a9a20441e2b62974e1f5a6292a2977014bd1e3deae63aeebb2169" "4915e4";
	static const char *const bye = "1703030013" "c9872760655666b74d7ff1153efd6db6d0b0e3";
	static const char *const answer = "1703030043"
		"2e937e11ef4ac740e538ad36005fc4a46932fc3225d05f82aa1b36e30efaf97d"
		"90e6dffc602dcb501a59a8fcc49c4bf2e5f0a21c0047c2abf332540dd032e167" "c2955d";
	struct mk_record r = rfc_8448();
	char plain[MK_RECORD_PLAIN_MAX + 1], expected[50], out[100];
	uint8_t record[100];
	size_t used;

	r.way[MK_RECORD_OUT].next = 1;
	for (int i = 0; i < 50; i++)
		expected[i] = (char)i;

	from_hex(record, data);
	assert_int_equal(mk_record_read(&r, (char *)record, 71, plain, &used), 0);
	assert_int_equal(used, 0);
	assert_int_equal(mk_record_read(&r, (char *)record, sizeof record, plain, &used), 50);
	assert_int_equal(used, 72);
	assert_memory_equal(plain, expected, 50);

	memcpy(out + MK_RECORD_HEAD, expected, 50);
	assert_int_equal(mk_record_write(&r, MK_RECORD_DATA, out, 50), 72);
	from_hex(record, answer);
	assert_memory_equal(out, record, 72);

	from_hex(record, bye);
	assert_int_equal(mk_record_read(&r, (char *)record, 24, plain, &used), GNUTLS_E_SESSION_EOF);
	mk_record_wipe(&r);
}

/* 5.2: GnuTLS puts in what ought to be there, and does not see it. */
static void test_the_head_can_not_be_changed(void **)
{
	static const int errors[] = { GNUTLS_E_UNEXPECTED_PACKET, GNUTLS_E_DECRYPTION_FAILED,
		GNUTLS_E_DECRYPTION_FAILED };

	for (size_t i = 0; i < sizeof errors / sizeof *errors; i++) {
		struct mk_record r = rfc_8448();
		char plain[MK_RECORD_PLAIN_MAX + 1];
		uint8_t alert[24];
		size_t used;

		r.way[MK_RECORD_IN].next = 1;
		from_hex(alert, "1703030013" "c9872760655666b74d7ff1153efd6db6d0b0e3");
		alert[i] ^= 1;
		assert_int_equal(mk_record_read(&r, (char *)alert, sizeof alert, plain, &used), errors[i]);
		mk_record_wipe(&r);
	}
}

/* More than have ciphers at a time. */
static void test_many_take_turns(void **)
{
	enum { MANY = 600 };
	struct mk_record *r = mk_alloc(MANY * sizeof *r);
	char first[100], out[100];

	for (int i = 0; i < MANY; i++)
		r[i] = rfc_8448();
	for (int round = 0; round < 3; round++)
		for (int i = 0; i < MANY; i++) {
			memset(out, 'x', sizeof out);
			mk_record_write(&r[i], MK_RECORD_DATA, out, 70);
			if (i == 0)
				memcpy(first, out, sizeof out);
			assert_memory_equal(out, first, sizeof out);
		}
	for (int i = 0; i < MANY; i++)
		mk_record_wipe(&r[i]);
	mk_free(r);
}

/* ---- a server, and what it hears --------------------------------------------------------- */

struct end {
	int server_fd, client_fd;
	struct mk_tls *server;
	struct mk_record client;       /* with in and out as the client sees it */
	struct mk_buf heard;           /* by the server: data and results       */
	struct mk_buf answers;         /* to the client                         */
	struct mk_buf part;            /* of a record for it                    */
	enum mk_tls_result result;
	char room[MK_TLS_ROOM];        /* in front of buf                       */
	char buf[40000];
};

static int keep_secret(gnutls_session_t s, const char *label, const gnutls_datum_t *secret)
{
	struct end *e = gnutls_session_get_ptr(s);

	if (strcmp(label, "CLIENT_TRAFFIC_SECRET_0") == 0)
		mk_record_secret(&e->client, "SERVER_TRAFFIC_SECRET_0", secret);
	else if (strcmp(label, "SERVER_TRAFFIC_SECRET_0") == 0)
		mk_record_secret(&e->client, "CLIENT_TRAFFIC_SECRET_0", secret);
	return 0;
}

static struct end *end_new(bool compact, const char *priorities)
{
	struct mk_tls_conf conf = { .compact = compact };
	struct mk_tls_config *config;
	struct end *e = mk_alloc(sizeof *e);
	gnutls_certificate_credentials_t cred;
	gnutls_session_t s;
	int fd[2], client = GNUTLS_E_AGAIN;

	assert_int_equal(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fd), 0);
	e->server_fd = fd[0];
	e->client_fd = fd[1];
	assert_int_equal(mk_tls_config_new(store, &conf, &config), 0);
	e->server = mk_tls_new(config, NULL, e->server_fd);
	mk_tls_config_free(&config);
	s = certs_client(e->client_fd, priorities, "a.example", NULL, &cred);
	gnutls_session_set_ptr(s, e);
	gnutls_session_set_keylog_function(s, keep_secret);
	e->result = MK_TLS_WANT_READ;
	for (int i = 0; i < 10 && (client != 0 || e->result != MK_TLS_OK); i++) {
		ssize_t n;

		if (client != 0)
			client = gnutls_handshake(s);
		if ((n = recv(e->server_fd, e->buf, sizeof e->buf, 0)) > 0) {
			mk_tls_feed(e->server, e->buf, (size_t)n);
			e->result = mk_tls_handshake(e->server);
			mk_tls_keep(e->server);
		}
	}
	assert_int_equal(client, 0);
	assert_int_equal(e->result, MK_TLS_OK);
	assert_true(mk_record_begin(&e->client, s));
	gnutls_deinit(s);
	gnutls_certificate_free_credentials(cred);
	return e;
}

static void end_free(struct end **ep)
{
	struct end *e = *ep;

	*ep = NULL;
	mk_tls_free(&e->server);
	mk_record_wipe(&e->client);
	mk_buf_free(&e->heard);
	mk_buf_free(&e->answers);
	mk_buf_free(&e->part);
	close(e->server_fd);
	close(e->client_fd);
	mk_free(e);
}

/* The server's side goes on from what was packed of it, as another process does. */
static void move(struct end *e)
{
	struct mk_pack *p = mk_pack_new(true);
	struct mk_unpack u;
	struct mk_tls *t;

	mk_tls_login_done(e->server);
	if (mk_tls_pack(e->server, p) == 0) {
		u = (struct mk_unpack){ .p = p->p, .end = p->p + p->n };
		t = mk_tls_unpack(&u, e->server_fd, 0);
		assert_non_null(t);
		assert_true(mk_unpack_is_at_end(&u));
		mk_tls_free(&e->server);
		e->server = t;
	}
	mk_pack_free(&p);
}

static bool is_over(const struct end *e)
{
	return e->result == MK_TLS_CLOSED || e->result == MK_TLS_FAILED;
}

/* Gives the server bytes, in parts. */
static void hear(struct end *e, const char *p, size_t n, size_t part)
{
	char plain[MK_TLS_ROOM];
	size_t got;

	for (size_t at = 0; at < n && !is_over(e); at += part) {
		if (part > n - at)
			part = n - at;
		memcpy(e->buf, p + at, part);
		mk_tls_feed(e->server, e->buf, part);
		do {
			e->result = mk_tls_read(e->server, plain, &got);
			if (e->result == MK_TLS_OK) {
				mk_buf_printf(&e->heard, "%zu:", got);
				mk_buf_add(&e->heard, plain, got);
			}
		} while (e->result == MK_TLS_OK || (!is_over(e) && mk_tls_pending(e->server)));
		mk_tls_keep(e->server);
	}
	if (is_over(e)) {
		mk_buf_printf(&e->heard, "over %d", e->result);
		assert_false(mk_tls_pending(e->server));
	}
}

/* Reads what the server has sent. */
static void listen_to(struct end *e)
{
	char plain[MK_RECORD_PLAIN_MAX + 1], more[20000];
	ssize_t n;

	while ((n = recv(e->client_fd, more, sizeof more, 0)) > 0) {
		size_t at = 0, used;

		mk_buf_add(&e->part, more, (size_t)n);
		do {
			int r = mk_record_read(&e->client, e->part.p + at, e->part.n - at, plain, &used);

			at += used;
			if (r > 0)
				mk_buf_add(&e->answers, plain, (size_t)r);
			else if (r < 0)
				mk_buf_printf(&e->answers, "%d %d", r, e->client.alert);
			if (r < 0)
				break;
		} while (used > 0);
		memmove(e->part.p, e->part.p + at, e->part.n - at);
		e->part.n -= at;
	}
}

static void say(struct end *e, const char *p, size_t n)
{
	size_t put;

	while (n > 0 && mk_tls_write(e->server, &(struct iovec){ (char *)p, n }, 1, &put) == MK_TLS_OK) {
		p += put;
		n -= put;
		listen_to(e);
	}
	assert_int_equal(n, 0);
}

/* ---- one and the other --------------------------------------------------------------------- */

/* A record for the client to send: content, which ends with its type, and pad zeros. */
static size_t record(struct mk_record *client, char *out, const char *content, size_t n, size_t pad)
{
	if (n + pad > MK_RECORD_PLAIN_MAX + 1)
		pad = MK_RECORD_PLAIN_MAX + 1 - n;
	memcpy(out + MK_RECORD_HEAD, content, n);
	memset(out + MK_RECORD_HEAD + n, 0, pad);
	/* The last one is what mk_record_write puts behind. */
	if (pad > 0)
		return mk_record_write(client, 0, out, n + pad - 1);
	return mk_record_write(client, (uint8_t)content[n - 1], out, n - 1);
}

struct step { char bytes[70000]; size_t n; };

static void add_record(struct mk_record *client, struct step *s, const char *content, size_t n,
                       size_t pad)
{
	s->n += record(client, s->bytes + s->n, content, n, pad);
}

static void add_key_update(struct mk_record *client, struct step *s, bool wants_ours, size_t cut)
{
	char whole[] = { GNUTLS_HANDSHAKE_KEY_UPDATE, 0, 0, 1, (char)wants_ours };
	char part[sizeof whole + 1];

	for (size_t at = 0, n = cut; at < sizeof whole; at += n, n = sizeof whole - at) {
		memcpy(part, whole + at, n);
		part[n] = MK_RECORD_HANDSHAKE;
		add_record(client, s, part, n + 1, 0);
	}
	client->owes_update = true;
	/* Changes our key as the server does. */
	mk_record_update(client, (char[MK_RECORD_UPDATE]){ 0 });
}

/* What both clients do next; the same for both, as long as they have the same seed. */
static void make_step(struct mk_record *client, struct step *s, unsigned *updates)
{
	static char content[MK_RECORD_PLAIN_MAX + 1];
	unsigned what = any(8) != 0 ? any(85) : any(100);
	size_t n = any(4) != 0 ? any(600) : any(MK_RECORD_PLAIN_MAX + 1);

	s->n = 0;
	for (size_t i = 0; i < n; i++)
		content[i] = (char)any(256);
	content[n] = MK_RECORD_DATA;
	if (what < 60) {
		add_record(client, s, content, n + 1, any(3) == 0 ? any(300) : 0);
	} else if (what < 70) {
		for (unsigned i = any(10); i > 0; i--)
			add_record(client, s, content + n, 1, any(2) * any(100));
	} else if (what < 85) {
		if ((*updates)++ < 6)
			add_key_update(client, s, any(2), 1 + any(5));
	} else if (what < 88) {        /* alerts, mostly close_notify           */
		char alert[] = { (char)(1 + any(2)), (char)(any(2) * any(120)), MK_RECORD_ALERT };
		add_record(client, s, alert, sizeof alert, any(20));
		add_record(client, s, content, n + 1, 0);
	} else if (what < 90) {        /* a message that clients don't send     */
		char hello[] = { (char)any(30), 0, 0, (char)any(2), 7, MK_RECORD_HANDSHAKE };
		add_record(client, s, hello, sizeof hello, 0);
	} else if (what < 92) {        /* data between the parts of a message   */
		char part[] = { GNUTLS_HANDSHAKE_KEY_UPDATE, 0, MK_RECORD_HANDSHAKE };
		add_record(client, s, part, sizeof part, 0);
		add_record(client, s, content, n + 1, 0);
	} else if (what < 94) {        /* a type that there isn't               */
		content[n] = (char)(1 + any(255));
		if (content[n] != MK_RECORD_HANDSHAKE)
			add_record(client, s, content, n + 1, 0);
	} else if (what < 97) {        /* not as it was sent                    */
		add_record(client, s, content, n + 1, 0);
		s->bytes[3 + any((unsigned)s->n - 3)] ^= (char)(1 << any(8));
		/* A longer record: it would be waited for. */
		add_record(client, s, content, 1, MK_RECORD_PLAIN_MAX);
		add_record(client, s, content, 1, MK_RECORD_PLAIN_MAX);
		add_record(client, s, content, 1, MK_RECORD_PLAIN_MAX);
	} else {                       /* once more                             */
		add_record(client, s, content, n + 1, 0);
		memcpy(s->bytes + s->n, s->bytes, s->n);
		s->n *= 2;
	}
}

static void assert_same(const struct mk_buf *a, const struct mk_buf *b, const char *what, unsigned round)
{
	if (a->n != b->n || (a->n > 0 && memcmp(a->p, b->p, a->n) != 0))
		fail_msg("round %u: %s: %zu and %zu bytes, the last: %.*s and %.*s", round, what, a->n, b->n,
			a->n < 12 ? (int)a->n : 12, a->n < 12 ? a->p : a->p + a->n - 12,
			b->n < 12 ? (int)b->n : 12, b->n < 12 ? b->p : b->p + b->n - 12);
}

static void test_as_with_gnutls(void **)
{
	static const char *const ciphers[] = { "AES-256-GCM", "AES-128-GCM", "CHACHA20-POLY1305",
		"AES-128-CCM" };
	struct step *step = mk_alloc(sizeof *step);
	static char text[40000];

	for (size_t i = 0; i < sizeof text; i++)
		text[i] = (char)any(256);
	for (unsigned round = 0; round < 300; round++) {
		char priorities[100];
		unsigned updates[2] = { 0, 0 };
		struct end *e[2];
		int steps = 0;

		snprintf(priorities, sizeof priorities,
			"NORMAL:-VERS-ALL:+VERS-TLS1.3:-CIPHER-ALL:+%s", ciphers[round % 4]);
		for (int i = 0; i < 2; i++)
			e[i] = end_new(i == 1, priorities);
		while (!is_over(e[0]) && !is_over(e[1]) && steps++ < 40) {
			uint64_t before = (uint64_t)round * 1000 + (uint64_t)steps;

			if (steps % 3 == 0 && round % 2 == 0)
				move(e[1]);
			for (int i = 0; i < 2; i++) {
				seed = before;
				make_step(&e[i]->client, step, &updates[i]);
				hear(e[i], step->bytes, step->n, any(3) == 0 ? 1 + any(50) : 1 + any(20000));
				if (!is_over(e[i]) && any(2) == 0)
					say(e[i], text, any(3) == 0 ? any(40000) : any(600));
				listen_to(e[i]);
			}
			assert_same(&e[0]->heard, &e[1]->heard, "heard", round);
			assert_same(&e[0]->answers, &e[1]->answers, "answers", round);
			assert_int_equal(e[0]->result, e[1]->result);
			assert_int_equal(e[0]->client.way[MK_RECORD_IN].next,
			                 e[1]->client.way[MK_RECORD_IN].next);
		}
		if (!is_over(e[0]))
			for (int i = 0; i < 2; i++) {
				assert_int_equal(mk_tls_bye(e[i]->server), MK_TLS_OK);
				listen_to(e[i]);
			}
		assert_same(&e[0]->answers, &e[1]->answers, "the end", round);
		end_free(&e[0]);
		end_free(&e[1]);
	}
	mk_free(step);
}

/* 5.5 */
static void test_a_key_serves_for_so_many_records(void **)
{
	struct end *e = end_new(true, "NORMAL");
	struct mk_record server = e->client;
	char out[MK_RECORD_UPDATE + 100], plain[MK_RECORD_PLAIN_MAX + 1];
	size_t used, n;

	/* The other side of the same connection. */
	memset(server.ciphers, 0, sizeof server.ciphers);
	server.place = 0;
	server.way[MK_RECORD_OUT] = e->client.way[MK_RECORD_IN];
	server.way[MK_RECORD_IN] = e->client.way[MK_RECORD_OUT];
	assert_int_equal(mk_record_update(&server, out), 0);
	server.way[MK_RECORD_OUT].next = e->client.way[MK_RECORD_IN].next = 1 << 24;
	n = mk_record_update(&server, out);
	assert_int_equal(n, MK_RECORD_UPDATE);
	assert_int_equal(server.way[MK_RECORD_OUT].next, 0);
	memcpy(out + n + MK_RECORD_HEAD, "data", 5);
	n += mk_record_write(&server, MK_RECORD_DATA, out + n, 4);
	assert_int_equal(mk_record_read(&e->client, out, n, plain, &used), 0);
	assert_int_equal(mk_record_read(&e->client, out + used, n - used, plain, &used), 4);
	assert_memory_equal(plain, "data", 4);
	mk_record_wipe(&server);
	end_free(&e);
}

/* Messages without data, of both kinds, may only be so many. */
static void test_floods_end(void **)
{
	struct step *step = mk_alloc(sizeof *step);

	for (int kind = 0; kind < 2; kind++) {
		int n[2] = { 0, 0 };

		for (int i = 0; i < 2; i++) {
			struct end *e = end_new(i == 1, "NORMAL");

			for (; !is_over(e) && n[i] < 10000; n[i]++) {
				step->n = 0;
				if (kind == 0)
					add_record(&e->client, step, (char[]){ MK_RECORD_DATA }, 1, 0);
				else
					add_key_update(&e->client, step, true, 5);
				hear(e, step->bytes, step->n, step->n);
			}
			assert_int_equal(e->result, MK_TLS_FAILED);
			end_free(&e);
		}
		assert_true(n[0] - n[1] <= 1 && n[1] - n[0] <= 1);
	}
	mk_free(step);
}

/* Each of a million idle connections has one. */
static void test_an_idle_session_is_small(void **)
{
	struct end *e = end_new(true, "NORMAL");

	mk_tls_login_done(e->server);
	assert_true(malloc_usable_size(e->server) <= 296);
	assert_int_equal(mk_tls_binding(e->server, "tls-exporter", &e->heard), -MK_ENOENT);
	assert_null(mk_tls_sni(e->server));
	end_free(&e);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_records_of_rfc_8448),
		cmocka_unit_test(test_the_head_can_not_be_changed),
		cmocka_unit_test(test_many_take_turns),
		cmocka_unit_test(test_as_with_gnutls),
		cmocka_unit_test(test_a_key_serves_for_so_many_records),
		cmocka_unit_test(test_floods_end),
		cmocka_unit_test(test_an_idle_session_is_small),
	};
	return cmocka_run_group_tests(tests, group_setup, group_teardown);
}
