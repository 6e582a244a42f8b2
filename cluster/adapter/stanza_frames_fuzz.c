/*
 * adapter/stanza_frames_fuzz.c - any bytes as a frame with stanzas from another node
 *
 * The first byte chooses between STANZA and FANOUT. The linker hands what the frame has to the functions
 * here, instead of the router and the journal. They read each stanza as a handler and a writer would.
 */
#include "cluster/adapter/adapter.h"

#include "base/assert.h"
#include "base/log.h"
#include "route/route.h"
#include "xml/parse.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);
struct mk_parser *__wrap_mk_input_parser(void);
void __wrap_mk_channel_journal(struct mk_stanza *s);
void __wrap_mk_channel_await(struct mk_stanza *s);
void __wrap_mk_route_arrived(struct mk_stanza **s, const struct mk_jid *to, enum mk_errand e, unsigned hops);

static void quiet(const char *, size_t)
{
}

struct mk_parser *__wrap_mk_input_parser(void)
{
	static struct mk_parser *parser;

	if (parser == NULL)
		parser = mk_parser_new();
	return parser;
}

static void use(const struct mk_stanza *s, const struct mk_jid *to)
{
	struct mk_buf text = { 0 };

	mk_assert(s->flags & MK_STANZA_SEALED);
	mk_assert(s->from != NULL || (s->match & (MK_M_MESSAGE | MK_M_ANSWER | MK_M_ERROR)));
	mk_stanza_render_alone(&text, s, to);
	mk_assert(text.n != 0 && mk_stanza_elem(s) != NULL);
	mk_buf_free(&text);
}

void __wrap_mk_channel_journal(struct mk_stanza *s)
{
	use(s, NULL);
}

void __wrap_mk_channel_await(struct mk_stanza *s)
{
	use(s, NULL);
}

void __wrap_mk_route_arrived(struct mk_stanza **s, const struct mk_jid *to, enum mk_errand e, unsigned hops)
{
	mk_assert(to != NULL && e <= MK_ERRAND_ONCE && hops < UINT8_MAX);
	use(*s, to);
	mk_stanza_unref(s);
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	if (n == 0)
		return 0;
	mk_log_capture(quiet);
	mk_adapter_receive_stanza(&(struct mk_frame){ .type = p[0] % 2 ? MK_FRAME_FANOUT : MK_FRAME_STANZA,
		.body = { (const char *)p + 1, n - 1 } });
	mk_adapter_stanza_frames_end();
	return 0;
}
