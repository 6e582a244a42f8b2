/*
 * s2s/acks.c - stanzas that we have sent and the other server has not yet acknowledged
 *
 * With XEP-0198, that server reports how many stanzas it has handled. Without it, we rely on TCP's
 * acknowledgements. Stanzas that are unacknowledged when the connection breaks are sent again.
 *
 * Socket buffers hold megabytes, which a slow server needs minutes to read. So no more is in flight than the
 * server has acknowledged in the last two seconds, plus WINDOW_MIN: an acknowledgement is never far away.
 */
#include "remote.h"

#include <meerkat/list.h>

#define ASK_EVERY 200                  /* stanzas; sooner if ASK_MS passes  */
#define ASK_BYTES 32768                /* the same, with XEP-0198           */
#define ASK_MS 500
#define ANSWER_MS 60000                /* then the connection counts as lost, */
#define SLOWEST_RATE 2                 /* unless it brings a large stanza at so many bytes per ms */
#define WINDOW_MIN 65536               /* bytes                             */
#define WINDOW_MEMORY 16777216         /* of the stanzas in flight          */
#define LARGE_MS 2000                  /* for a server to end the stream over a large stanza */

void acks_init(struct acks *a, struct out *o)
{
	a->out = o;
	a->end = &a->first;
}

static void drop_first(struct acks *a)
{
	struct waiting *w = a->first;

	a->first = w->next;
	if (a->first == NULL)
		a->end = &a->first;
	a->n--;
	a->bytes -= mk_stanza_bytes(w->stanza);
	a->flight -= w->size < a->flight ? w->size : a->flight;
	waiting_free(w);
}

struct waiting *acks_take(struct acks *a)
{
	struct waiting *w = a->first;

	a->first = NULL;
	a->end = &a->first;
	a->n = 0;
	a->bytes = a->flight = 0;
	return w;
}

static void forget_id(struct acks *a)
{
	mk_free(a->id);
	a->id = NULL;
}

struct waiting *acks_give_up(struct acks *a)
{
	forget_id(a);
	return acks_take(a);
}

void acks_free(struct acks *a)
{
	mk_timer_stop(&a->timer);
	while (a->first != NULL)
		drop_first(a);
	forget_id(a);
}

/* ---- asking -------------------------------------------------------------------------- */

static void look(struct mk_inst *i, void *data);

static void look_in(struct acks *a, int64_t ms)
{
	mk_timer_stop(&a->timer);
	a->timer = mk_timer_start(a->inst, ms, look, a);
}

/* Those whose last byte the other machine has. If its server ends the stream over a large stanza, it reads
 * none behind it. So with is_wary these stay for a moment, while memory allows. */
static void drop_taken(struct acks *a, bool is_wary)
{
	uint64_t taken = mk_link_taken(mk_xmlstream_link(a->x));

	is_wary &= mk_now_usec() - a->large_at < LARGE_MS * INT64_C(1000);
	for (; a->first != NULL && a->first->sent <= taken; a->tries = 0) {
		if (is_wary && a->first->size > SAFE_BYTES && a->bytes < WINDOW_MEMORY)
			break;
		drop_first(a);
	}
	a->looked = a->n;
}

static void write_word(const struct acks *a, const char *name)
{
	mk_xmlstream_write(a->x, mk_elem_new(mk_turn_arena(), name, NS_SM));
}

/* Several requests may be open. Each answer shows that the server reads. */
static void request(struct acks *a)
{
	write_word(a, "r");
	a->asked = mk_link_sent(mk_xmlstream_link(a->x));
	if (!a->is_asked)
		look_in(a, ANSWER_MS + a->first->size / SLOWEST_RATE);
	a->is_asked = true;
}

void acks_ask(struct acks *a)
{
	if (!a->counts) {
		drop_taken(a, true);
		if (a->n != 0)
			look_in(a, ASK_MS);
	} else if (a->n != 0 && !a->is_asked) {
		request(a);
	}
}

void acks_flush(struct acks *a)
{
	if (a->x == NULL || a->resumes || a->n == 0)
		return;
	if (!a->counts)
		drop_taken(a, false);
	else if (MK_CONTAINER(a->end, struct waiting, next)->sent > a->asked)
		request(a);
}

uint64_t acks_progress(const struct acks *a)
{
	return a->x != NULL ? a->acked + mk_link_taken(mk_xmlstream_link(a->x)) * !a->counts : 0;
}

static void advance_pace(struct acks *a)
{
	int64_t second = mk_now_usec() / 1000000;

	if (second == a->second)
		return;
	a->pace[1] = second == a->second + 1 ? a->pace[0] : 0;
	a->pace[0] = 0;
	a->second = second;
}

bool acks_is_full(struct acks *a)
{
	if (!a->counts || a->n == 0 || (a->flight < WINDOW_MIN && a->singly == 0))
		return false;
	advance_pace(a);
	return a->singly != 0 || a->bytes > WINDOW_MEMORY ||
	       a->flight >= WINDOW_MIN + a->pace[0] + a->pace[1];
}

uint32_t acks_suspect(struct acks *a)
{
	uint32_t largest = 0;

	/* The server has handled those before the first large one, as it reads in order. */
	while (!a->counts && a->first != NULL && a->first->size <= SAFE_BYTES &&
	       a->first->sent <= mk_link_taken(mk_xmlstream_link(a->x)))
		drop_first(a);
	for (const struct waiting *w = a->first; w != NULL; w = w->next)
		largest = w->size > largest ? w->size : largest;
	if (largest <= SAFE_BYTES)
		return 0;
	/* It has read nothing behind that one, whatever TCP says. */
	for (struct waiting *w = a->first; w != NULL; w = w->next)
		w->sent = UINT64_MAX;
	return largest;
}

static void look(struct mk_inst *, void *data)
{
	struct acks *a = data;

	a->timer = NULL;
	if (a->resumes)
		out_break(a->out, "The server does not say whether it resumes the stream.");
	else if (a->is_asked)
		out_break(a->out, "The server does not acknowledge what it gets.");
	else
		acks_ask(a);
}

void acks_put(struct acks *a, struct waiting *w)
{
	w->next = NULL;
	w->sent = mk_link_sent(mk_xmlstream_link(a->x));
	*a->end = w;
	a->end = &w->next;
	a->n++;
	a->bytes += mk_stanza_bytes(w->stanza);
	a->flight += w->size;
	if (w->size > SAFE_BYTES)
		a->large_at = mk_now_usec();
	if (a->counts && (w->sent - a->asked >= ASK_BYTES || a->singly != 0))
		request(a);
	else if (!a->counts && a->n - a->looked >= ASK_EVERY)
		acks_ask(a);
	else if (a->timer == NULL)
		look_in(a, ASK_MS);
}

/* ---- what the server sends by our stream (XEP-0288) ------------------------------------ */

/* An acknowledgement that waits until `handled` stanzas are durable. */
struct answer { struct acks *acks; uint32_t handled; bool is_asked_again; };

static void acknowledge_theirs(struct acks *a)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "a", NS_SM);

	mk_elem_set_int(e, "h", a->kept);
	mk_xmlstream_write(a->x, e);
	a->told = a->kept;
}

void acks_got(struct acks *a, struct mk_stanza **s)
{
	if (a->is_enabled) {
		a->handled++;
		take_incoming_kept(s);
	} else {
		mk_send_incoming(s);
	}
}

static void on_request(struct acks *a);

static void is_kept(struct mk_inst *, bool is_kept, void *data)
{
	struct answer *w = data;
	struct acks *a = w->acks;

	if (a != NULL)
		a->answer = NULL;
	if (a != NULL && is_kept) {
		a->kept = w->handled;
		acknowledge_theirs(a);
		if (w->is_asked_again)
			on_request(a);
		out_told(a->out);
	}
	mk_free(w);
}

static void on_request(struct acks *a)
{
	struct answer *w;

	if (a->kept == a->handled) {
		acknowledge_theirs(a);
		return;
	}
	if (a->answer != NULL) {
		a->answer->is_asked_again = true;
		return;
	}
	w = mk_alloc(sizeof *w);
	*w = (struct answer){ a, a->handled, false };
	a->answer = w;
	mk_kept_then(a->inst, NULL, is_kept, w);
}

bool acks_tell(struct acks *a)
{
	if (a->is_enabled && a->told != a->handled)
		on_request(a);
	return !a->is_enabled || a->told == a->handled;
}

/* ---- XEP-0198 ------------------------------------------------------------------------ */

static void enable(struct acks *a)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "enable", NS_SM);

	mk_elem_set(e, "resume", "true");
	mk_xmlstream_write(a->x, e);
	a->counts = true;
	a->is_enabled = false;
	a->acked = a->handled = a->kept = a->told = 0;
}

static void ask_to_resume(struct acks *a)
{
	struct mk_elem *e = mk_elem_new(mk_turn_arena(), "resume", NS_SM);

	mk_elem_set_int(e, "h", a->handled);
	mk_elem_set(e, "previd", a->id);
	mk_xmlstream_write(a->x, e);
	a->told = a->handled;
}

/* Resumes with the count of durable stanzas, so that the server resends the others. */
static void are_kept(struct mk_inst *, bool are_kept, void *data)
{
	struct answer *w = data;
	struct acks *a = w->acks;

	mk_free(w);
	if (a == NULL)
		return;
	a->answer = NULL;
	if (are_kept)
		a->kept = a->handled;
	else
		a->handled = a->kept;
	ask_to_resume(a);
}

bool acks_begin(struct acks *a, struct mk_inst *i, struct mk_xmlstream *x, bool is_offered)
{
	a->inst = i;
	a->x = x;
	a->looked = 0;
	a->asked = 0;
	a->is_enabled = false;         /* the server does not count what it sends before its answer */
	if (!is_offered)
		forget_id(a);
	if (a->id == NULL) {
		if (is_offered)
			enable(a);
		return true;
	}
	a->resumes = true;
	look_in(a, ((const struct settings *)mk_inst_conf(i))->connect_timeout);
	if (a->kept == a->handled) {
		ask_to_resume(a);
	} else {
		a->answer = mk_alloc(sizeof *a->answer);
		a->answer->acks = a;
		mk_kept_then(i, NULL, are_kept, a->answer);
	}
	return false;
}

void acks_last(struct acks *a)
{
	if (!a->is_enabled || a->told == a->handled)
		return;
	a->kept = a->handled;
	acknowledge_theirs(a);
}

const struct waiting *acks_left(const struct acks *a)
{
	uint64_t taken = a->x != NULL && !a->counts ? mk_link_taken(mk_xmlstream_link(a->x)) : 0;
	const struct waiting *w = a->first;

	while (w != NULL && a->x != NULL && !a->counts && !a->resumes && w->sent <= taken)
		w = w->next;
	return w;
}

void acks_restore(struct acks *a, struct waiting *w)
{
	*a->end = w;
	a->end = &w->next;
	a->n++;
	a->bytes += mk_stanza_bytes(w->stanza);
}

void acks_count(struct acks *a, uint32_t handled)
{
	a->counts = true;
	a->acked = handled - a->n;
}

bool acks_stop_receiving(struct acks *a)
{
	bool owes_answer = a->answer != NULL;

	if (owes_answer)
		a->answer->acks = NULL;
	a->answer = NULL;
	a->is_enabled = false;
	a->handled = a->kept = a->told = 0;
	return owes_answer;
}

void acks_lost(struct acks *a)
{
	/* Before <resumed/>, all was sent by an earlier connection. */
	if (a->x != NULL && !a->counts && !a->resumes)
		drop_taken(a, false);
	mk_timer_stop(&a->timer);
	if (a->answer != NULL)
		a->answer->acks = NULL;
	a->answer = NULL;
	a->x = NULL;
	a->counts = a->is_asked = a->resumes = false;
}

bool acks_taken(struct acks *a, uint32_t h)
{
	uint32_t n = h - a->acked;

	if (n > a->n)
		return (int32_t)n < 0; /* an old one                            */
	a->acked = h;
	if (n != 0)
		a->tries = 0;
	a->singly -= n < a->singly ? n : a->singly;
	advance_pace(a);
	for (; n > 0; n--) {
		a->pace[0] += a->first->size;
		drop_first(a);
	}
	return true;
}

static bool acknowledge(struct acks *a, const char *h)
{
	int64_t number;

	return h != NULL && mk_parse_int(mk_strz(h), 0, UINT32_MAX, &number) == 0 &&
	       acks_taken(a, (uint32_t)number);
}

static enum acks_news on_answer(struct acks *a, const struct mk_elem *e)
{
	const char *h = mk_elem_attr(e, "h");
	bool was_resumed = mk_elem_is(e, "resumed", NULL);

	/* A server that can't resume the stream may still report its count. */
	if (!acknowledge(a, h) && was_resumed)
		return ACKS_WRONG;
	a->resumes = false;
	mk_timer_stop(&a->timer);
	if (was_resumed) {
		a->counts = a->is_enabled = true;
	} else {
		forget_id(a);
		enable(a);
	}
	return ACKS_READY;
}

enum acks_news acks_element(struct acks *a, const struct mk_elem *e)
{
	if (mk_elem_is(e, "a", NULL)) {
		if (!a->counts || !acknowledge(a, mk_elem_attr(e, "h")))
			return a->counts ? ACKS_WRONG : ACKS_NOTHING;
		a->is_asked = false;
		mk_timer_stop(&a->timer);
		if (a->n != 0)
			look_in(a, ASK_MS);
		return ACKS_FEWER;
	}
	if (a->resumes && (mk_elem_is(e, "resumed", NULL) || mk_elem_is(e, "failed", NULL)))
		return on_answer(a, e);
	if (mk_elem_is(e, "enabled", NULL) && a->counts) {
		const char *resume = mk_elem_attr(e, "resume"), *id = mk_elem_attr(e, "id");
		a->is_enabled = true;
		forget_id(a);
		if (id != NULL && (mk_streq(resume, "true") || mk_streq(resume, "1")))
			a->id = mk_strdup(id);
	} else if (mk_elem_is(e, "failed", NULL) && a->counts) {
		a->counts = a->is_asked = false;       /* TCP will have to do   */
		acks_ask(a);
		return ACKS_FEWER;
	} else if (mk_elem_is(e, "r", NULL)) {
		on_request(a);
	}
	return ACKS_NOTHING;
}

void acks_refuse(struct acks *a, const char *h)
{
	struct mk_elem *e = stream_error("undefined-condition"), *count;

	count = mk_elem_add(e, "handled-count-too-high", NS_SM);
	mk_elem_set(count, "h", h);
	mk_elem_set_int(count, "send-count", a->acked + a->n);
	mk_xmlstream_write(a->x, e);
	forget_id(a);
}
