/*
 * plugins/crowd.c - clients without sockets, for more sessions than a process may open files
 *
 * Each client logs in by SCRAM-SHA-1, binds, enables stream management, gets its roster and sends presence.
 * Orders and counts are in a file that the test maps, too (test/lib/support/crowd.py). So they outlast an
 * upgrade and a stop. The test keeps one connection to the listener, from which the streams are made.
 */
#include <fcntl.h>
#include <stdarg.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <time.h>
#include <unistd.h>

#include <meerkat/auth.h>
#include <meerkat/list.h>
#include <meerkat/plugin.h>
#include <meerkat/transport.h>

#define DOMAIN "meerkat.test"
#define FIRST_USER 10000000
#define WORKERS 2
#define TICK_MS 10
#define WINDOW 200    /* logins or messages in flight */
#define TURN_ENDS 256 /* connections that end in one loop iteration */
#define SHA1_BYTES 20
#define NS_SASL "xmlns='urn:ietf:params:xml:ns:xmpp-sasl'"
#define NS_SM "xmlns='urn:xmpp:sm:3'"
#define NS_FRAMING "xmlns='urn:ietf:params:xml:ns:xmpp-framing'"
#define OPEN "<open " NS_FRAMING " to='" DOMAIN "' version='1.0'/>"
#define FIRST_BARE "n=u%u,r=a-nonce-of-the-crowd"

static struct shared {
	_Atomic int64_t to_join, to_close, to_drop; /* orders, which the plugin counts down */
	_Atomic int64_t to_send[WORKERS];
	_Atomic int64_t begun, joined, ended, sent, received, announced, presences;
	_Atomic int64_t longest_cpu_ns, longest_held_ns; /* between two ticks of a worker */
} *shared;

enum step { OPENED, CHALLENGED, PROVED, REOPENED, BOUND, ENABLED, ASKED, PRESENT, ONLINE };

struct client {
	struct mk_list node; /* in its worker's list, once it is online */
	struct mk_stream *stream;
	char *input; /* what the stream has not taken yet, or NULL */
	uint32_t number, contact, stanzas;
	uint8_t step;
	bool is_feeding;
};

static _Thread_local struct {
	struct mk_list online;
	struct mk_list *sender; /* the next one in online, during an order to send */
	struct mk_link *model;
	int schedstat;
	int64_t cpu_ns, held_ns;
	bool has_key, is_ending;
	uint8_t client_key[SHA1_BYTES];
} here;

/* ---- one client ---- */

__attribute__((format(printf, 2, 3))) static void say(struct client *c, const char *format, ...)
{
	const size_t had = c->input != NULL ? strlen(c->input) : 0;
	char text[512];
	va_list values;

	va_start(values, format);
	const size_t size = (size_t)vsnprintf(text, sizeof text, format, values) + 1;
	va_end(values);
	c->input = mk_realloc(c->input, had + size);
	memcpy(c->input + had, text, size);
}

static void client_free(struct client *c)
{
	mk_free(c->input);
	mk_free(c);
}

/* May free c. */
static void feed(struct client *c)
{
	char *text = c->input;

	if (text == NULL || c->is_feeding || !mk_stream_takes(c->stream))
		return;
	const size_t n = strlen(text);

	c->input = NULL;
	c->is_feeding = true;
	const size_t taken = mk_stream_messages(c->stream, text, n);

	c->is_feeding = false;
	if (c->stream == NULL) {
		client_free(c);
	} else if (taken < n) {
		char *later = c->input;

		c->input = mk_strdup(text + taken);
		say(c, "%s", later != NULL ? later : "");
		mk_free(later);
	}
	mk_free(text);
}

static const char *encoded(const void *p, size_t n)
{
	char *text = mk_arena_alloc(mk_turn_arena(), 2 * n + 4);

	text[mk_base64_encode(text, p, n)] = '\0';
	return text;
}

static struct mk_str decoded(const char *text, const char *ends)
{
	char *bytes = mk_arena_alloc(mk_turn_arena(), strlen(text));
	const int n = mk_base64_decode(bytes, text, strcspn(text, ends));

	if (n < 0)
		abort();
	return (struct mk_str){ bytes, (size_t)n };
}

/* All accounts are copies of one, so they have the same salt. */
static void derive_key(const char *challenge)
{
	const struct mk_str salt = decoded(strstr(challenge, ",s=") + 3, ",");
	const unsigned iterations = (unsigned)strtoul(strstr(challenge, ",i=") + 3, NULL, 10);
	uint8_t salted[SHA1_BYTES];

	mk_pbkdf2(MK_SHA1, MK_STR("a long secret"), salt.p, salt.n, iterations, salted);
	mk_hmac(MK_SHA1, salted, sizeof salted, "Client Key", 10, here.client_key);
	here.has_key = true;
}

static void prove(struct client *c, const char *xml)
{
	const struct mk_str bytes = decoded(strchr(xml, '>') + 1, "<");
	const char *challenge = mk_arena_strndup(mk_turn_arena(), bytes.p, bytes.n);
	const int nonce_n = (int)strcspn(challenge, ",");
	uint8_t stored[SHA1_BYTES], proof[SHA1_BYTES];
	char text[512];

	if (!here.has_key)
		derive_key(challenge);
	snprintf(text, sizeof text, FIRST_BARE ",%s,c=biws,%.*s", c->number, challenge, nonce_n, challenge);
	mk_hash_digest(MK_SHA1, here.client_key, SHA1_BYTES, stored);
	mk_hmac(MK_SHA1, stored, sizeof stored, text, strlen(text), proof);
	for (int k = 0; k < SHA1_BYTES; k++)
		proof[k] ^= here.client_key[k];
	snprintf(text, sizeof text, "c=biws,%.*s,p=%s", nonce_n, challenge, encoded(proof, sizeof proof));
	say(c, "<response " NS_SASL ">%s</response>", encoded(text, strlen(text)));
}

static void take_step(struct client *c, const char *xml)
{
	char text[64];

	switch (c->step++) {
	case OPENED:
		snprintf(text, sizeof text, "n,," FIRST_BARE, c->number);
		say(c, "<auth " NS_SASL " mechanism='SCRAM-SHA-1'>%s</auth>", encoded(text, strlen(text)));
		break;
	case CHALLENGED:
		prove(c, xml);
		break;
	case PROVED:
		say(c, OPEN);
		break;
	case REOPENED:
		say(c,
			"<iq xmlns='jabber:client' type='set' id='b'>"
			"<bind xmlns='urn:ietf:params:xml:ns:xmpp-bind'/></iq>");
		break;
	case BOUND:
		say(c, "<enable " NS_SM " resume='true'/>");
		break;
	case ENABLED:
		c->stanzas = 0;
		say(c, "<iq xmlns='jabber:client' type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
		break;
	case ASKED:
		c->contact = (uint32_t)strtoul(strstr(xml, " jid=") + strlen(" jid='u"), NULL, 10);
		say(c, "<presence xmlns='jabber:client'/>");
		break;
	default:
		mk_list_push(&here.online, &c->node);
		shared->joined++;
	}
}

static bool has(const char *xml, size_t n, const char *part)
{
	return memmem(xml, n, part, strlen(part)) != NULL;
}

static bool begins(const char *xml, size_t n, const char *start)
{
	return n >= strlen(start) && memcmp(xml, start, strlen(start)) == 0;
}

static void on_write(struct mk_link *l, const char *xml, size_t n)
{
	static const char *const awaited[ONLINE] = { "features", "<challenge", "<success", "features", "<jid",
		"<enabled", "<item", "<presence" };
	struct client *c = mk_link_data(l);

	if (begins(xml, n, "<r ")) {
		say(c, "<a " NS_SM " h='%u'/>", c->stanzas);
	} else if (begins(xml, n, "<message")) {
		c->stanzas++;
		atomic_fetch_add(has(xml, n, "How are you?") ? &shared->received : &shared->announced, 1);
	} else if (begins(xml, n, "<presence")) {
		c->stanzas++;
		shared->presences++;
	} else if (begins(xml, n, "<iq")) {
		c->stanzas++;
	}
	if (c->step < ONLINE && has(xml, n, awaited[c->step]))
		take_step(c, mk_arena_strndup(mk_turn_arena(), xml, n));
}

static void on_flush(struct mk_link *l)
{
	feed(mk_link_data(l));
}

static void on_end(struct mk_link *l, bool)
{
	struct client *c = mk_link_data(l);

	shared->ended++;
	mk_list_remove(&c->node);
	c->stream = NULL;
	if (!c->is_feeding)
		client_free(c);
}

static uint32_t unsent(struct mk_link *)
{
	return 0;
}

static void ignore(struct mk_link *)
{
}

static const struct mk_framing framing = { .size = sizeof framing,
	.write = on_write,
	.resume = ignore,
	.end = on_end,
	.unsent = unsent,
	.flush = on_flush,
	.leaves = ignore,
	.arrived = ignore };

static int pack(struct mk_link *l, struct mk_pack *p)
{
	const struct client *c = mk_link_data(l);

	mk_pack_int(p, c->contact);
	mk_pack_int(p, c->stanzas);
	mk_pack_str(p, mk_strz(c->input));
	return c->step == ONLINE ? 0 : -MK_EPERM;
}

static void *unpack(struct mk_inst *, struct mk_link *, struct mk_stream *st, struct mk_unpack *u)
{
	struct client *c = mk_alloc(sizeof *c);

	c->stream = st;
	c->step = ONLINE;
	c->contact = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	c->stanzas = (uint32_t)mk_unpack_int(u, 0, UINT32_MAX);
	const struct mk_str input = mk_unpack_str(u);

	c->input = input.n != 0 ? mk_strndup(input.p, input.n) : NULL;
	mk_list_push(&here.online, &c->node);
	return c;
}

/* ---- orders ---- */

static bool take_one(_Atomic int64_t *order)
{
	int64_t left = *order;

	while (left > 0 && !atomic_compare_exchange_weak(order, &left, left - 1))
		;
	return left > 0;
}

/* Each client has an address of its own, as phones do. */
static void join(struct mk_inst *i)
{
	static const struct mk_framing_conf conf = { .size = sizeof conf, .keepalive_ms = -1 };
	struct client *c = mk_alloc(sizeof *c);
	char address[20];

	c->number = FIRST_USER + (uint32_t)shared->begun++;
	snprintf(address, sizeof address, "127.%u.%u.%u", c->number >> 16 & 255, c->number >> 8 & 255,
		c->number & 255);
	if (mk_link_set_remote(here.model, address, 1) < 0 ||
		mk_stream_apart(here.model, i, c, &framing, &conf, &c->stream) < 0) {
		shared->ended++;
		client_free(c);
		return;
	}
	say(c, OPEN);
	feed(c);
}

/* Takes one of the order for the client that joined first. NULL if there is nothing to do. */
static struct client *next_for(_Atomic int64_t *order)
{
	if (mk_list_empty(&here.online) || !take_one(order))
		return NULL;
	return MK_CONTAINER(mk_list_pop(&here.online), struct client, node);
}

/* The newest clients send, so each order has the same senders until others join. None may end meanwhile. */
static struct client *next_sender(void)
{
	_Atomic int64_t *order = &shared->to_send[mk_worker_here() % WORKERS];
	struct mk_list *n = here.sender != NULL ? here.sender : here.online.prev;

	if (n == &here.online || !take_one(order))
		return NULL;
	here.sender = *order != 0 && n->prev != &here.online ? n->prev : NULL;
	return MK_CONTAINER(n, struct client, node);
}

static void send_message(struct client *c)
{
	say(c,
		"<message xmlns='jabber:client' type='chat' id='m%lld' to='u%u@" DOMAIN "'>"
		"<body>How are you?</body></message><r " NS_SM "/>",
		(long long)shared->sent++, c->contact);
	feed(c);
}

static void end_some(struct mk_inst *i, void *data)
{
	here.is_ending = false;
	for (int k = 0; k < TURN_ENDS; k++) {
		struct client *c = next_for(&shared->to_close);

		if (c != NULL) {
			say(c, "<a " NS_SM " h='%u'/><close " NS_FRAMING "/>", c->stanzas);
			feed(c);
		} else if ((c = next_for(&shared->to_drop)) != NULL) {
			mk_stream_lost(c->stream);
		} else {
			return;
		}
	}
	here.is_ending = true;
	mk_worker_ask(i, mk_worker_here(), end_some, data);
}

/* ---- how long a worker is held ---- */

static void note_gap(_Atomic int64_t *longest, int64_t *last, int64_t now)
{
	int64_t known = *longest;

	while (*last != 0 && now - *last > known &&
		!atomic_compare_exchange_weak(longest, &known, now - *last))
		;
	*last = now;
}

/* The time for which this thread has waited for a CPU. */
static int64_t queued_ns(void)
{
	char text[80] = "";

	if (pread(here.schedstat, text, sizeof text - 1, 0) <= 0)
		return 0;
	return strtoll(text + strcspn(text, " "), NULL, 10);
}

/* Unlike CPU time, the time held includes waits for locks. Neither includes waits for a CPU. */
static void measure(void)
{
	struct timespec cpu;

	clock_gettime(CLOCK_THREAD_CPUTIME_ID, &cpu);
	note_gap(&shared->longest_cpu_ns, &here.cpu_ns, cpu.tv_sec * INT64_C(1000000000) + cpu.tv_nsec);
	note_gap(&shared->longest_held_ns, &here.held_ns, mk_now_usec() * 1000 - queued_ns());
}

static void tick(struct mk_inst *i, void *data)
{
	struct client *c;

	if (!mk_list_empty(&here.online))
		measure();
	mk_timer_start_exact(i, TICK_MS, tick, data);
	for (int64_t k = shared->begun - shared->joined; k < WINDOW && here.model != NULL; k++)
		if (take_one(&shared->to_join))
			join(i);
	for (int64_t k = shared->sent - shared->received; k < WINDOW; k++)
		if ((c = next_sender()) != NULL)
			send_message(c);
	if (!here.is_ending)
		end_some(i, NULL);
}

/* ---- the plugin ---- */

static void on_data(struct mk_link *, const char *, size_t)
{
}

static void on_closed(struct mk_link *l, enum mk_link_end)
{
	if (here.model == l)
		here.model = NULL;
}

static void accepted(struct mk_inst *i, struct mk_link *l)
{
	static const struct mk_link_ops ops = { .size = sizeof ops, .data = on_data, .closed = on_closed };

	mk_link_give(l, i, &ops, NULL);
	mk_link_authenticated(l);
	here.model = l;
}

static int worker_start(struct mk_inst *i)
{
	mk_list_init(&here.online);
	here.schedstat = open("/proc/thread-self/schedstat", O_RDONLY | O_CLOEXEC);
	mk_timer_start_exact(i, TICK_MS, tick, NULL);
	return 0;
}

static void worker_stop(struct mk_inst *)
{
	if (here.schedstat >= 0)
		close(here.schedstat);
}

static int start(struct mk_inst *i)
{
	static const struct mk_stream_links links = { sizeof links, &framing, NULL, pack, unpack };
	const char *path = getenv("MEERKAT_CROWD_FILE");
	const int fd = path != NULL ? open(path, O_RDWR | O_CLOEXEC) : -1;

	if (fd < 0)
		return -MK_ENOENT;
	shared = mmap(NULL, sizeof *shared, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	close(fd);
	return shared != MAP_FAILED ? mk_service_offer(i, MK_STREAM_LINKS, 1, &links) : -MK_EIO;
}

static const struct mk_transport transport = { .size = sizeof transport, .accepted = accepted };

MK_PLUGIN(crowd, "crowd", .flags = MK_PLUGIN_GLOBAL, .version = "1", .summary = "Made for tests.",
	.transport = &transport, .start = start, .worker_start = worker_start, .worker_stop = worker_stop)
