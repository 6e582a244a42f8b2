/*
 * client-api/ask.c - what an account sends and asks for, at its home
 *
 * A stanza goes to the account's home, which may be another worker or another node, and is sent
 * from there. The result comes back to the worker of the request. Messages of accounts that are at
 * home on this node, by far the most, are passed as objects; everything else is serialised.
 */
#include "client-api.h"

#include <meerkat/buf.h>
#include <meerkat/send.h>

const char *new_id(struct mk_arena *a)
{
	uint8_t b[16];
	char hex[2 * sizeof b + 1];

	mk_random(b, sizeof b);
	b[6] = (b[6] & 0x0f) | 0x40;
	b[8] = (b[8] & 0x3f) | 0x80;
	mk_hex_encode(hex, b, sizeof b);
	return mk_arena_printf(a, "%.8s-%.4s-%.4s-%.4s-%s", hex, hex + 8, hex + 12, hex + 16, hex + 20);
}

const char *as_account_refusal(uint16_t error, const char *text)
{
	return mk_arena_printf(mk_turn_arena(), "%u %.280s", error, text != NULL ? text : "");
}

/* ---- on the request's worker ------------------------------------------------------------------ */

static uint16_t error_of(struct ask *a, const struct mk_elem *answer)
{
	static const struct { uint16_t error; const char *name; } all[] = {
#define ERROR(id, name, type, code) { MK_ERR_##id, name },
		MK_STANZA_ERRORS(ERROR)
	};
	const struct mk_elem *e = mk_elem_child(answer, "error", NULL);
	struct mk_str text = e != NULL ? mk_elem_child_text(e, "text", NULL) : MK_STR_NONE;

	if (!mk_streq(mk_elem_attr(answer, "type"), "error"))
		return 0;
	a->error_text = text.n != 0 ? mk_arena_strndup(a->arena, text.p, text.n) : NULL;
	for (size_t k = 0; e != NULL && k < sizeof all / sizeof *all; k++)
		if (mk_elem_child(e, all[k].name, NULL) != NULL)
			return all[k].error;
	return MK_ERR_UNDEFINED_CONDITION;
}

static void on_reply(struct mk_inst *, const struct mk_cluster_reply *reply, size_t n, void *data)
{
	struct ask *a = data;
	struct mk_elem *answer = NULL;
	uint16_t error = 0;
	int64_t code;

	if (reply == NULL || n == 0 || reply->err != 0) {
		error = MK_ERR_SERVICE_UNAVAILABLE;
	} else if (reply->bytes.n != 0 && *reply->bytes.p == '<') {
		if (mk_elem_read(a->arena, reply->bytes, &answer) < 0)
			error = MK_ERR_INTERNAL_SERVER_ERROR;
		else
			error = error_of(a, answer);
	} else if (reply->bytes.n != 0) {
		const char *text = mk_arena_strndup(a->arena, reply->bytes.p, reply->bytes.n);
		size_t digits = strcspn(text, " ");

		error = mk_parse_int((struct mk_str){ text, digits }, 1, MK_ERR_LAST_ - 1, &code) == 0
			? (uint16_t)code : MK_ERR_UNDEFINED_CONDITION;
		a->error_text = text[digits] != '\0' && text[digits + 1] != '\0' ? text + digits + 1 : NULL;
	}
	a->then(a, error, error == 0 && answer != NULL ? mk_elem_first(answer) : NULL);
}

static void ask_home(struct ask *a, struct mk_stanza **s)
{
	as_account_send(a->inst, a->me, *s, true, on_reply, a);
	mk_stanza_unref(s);
}

void ask_iq(struct ask *a, const struct mk_jid *to, bool is_set, const struct mk_elem *payload,
	void (*then)(struct ask *a, uint16_t error, const struct mk_elem *payload))
{
	struct mk_stanza *s = mk_stanza_new(MK_IQ, is_set ? "set" : "get", a->me, to);

	mk_elem_add_copy(mk_stanza_root(s), payload);
	a->then = then;
	ask_home(a, &s);
}

/* ---- the short way ------------------------------------------------------------------------------ */

struct errand { struct ask *ask; struct mk_stanza *stanza; };

static void back(struct mk_inst *, void *data)
{
	struct ask *a = data;

	a->then(a, a->error, NULL);
}

static void on_sent_here(struct mk_inst *i, uint16_t error, const char *text, void *data)
{
	struct ask *a = data;

	a->error = error;
	a->error_text = text != NULL ? mk_arena_strdup(a->arena, text) : NULL;
	if (mk_worker_here() == a->worker)
		back(i, a);
	else
		mk_worker_ask(i, a->worker, back, a);
}

static void at_home(struct mk_inst *i, struct mk_entity *, const struct mk_jid *, void *data)
{
	struct errand *x = data;

	mk_send_as_client(i, &x->stanza, on_sent_here, x->ask);
}

/* Called instead of sending if the plugin stops. */
static void not_sent(void *data)
{
	struct errand *x = data;

	mk_stanza_unref(&x->stanza);
	on_sent_here(x->ask->inst, MK_ERR_SERVICE_UNAVAILABLE, NULL, x->ask);
}

void ask_send(struct ask *a, struct mk_stanza **s,
	void (*then)(struct ask *a, uint16_t error, const struct mk_elem *payload))
{
	struct errand *x;

	a->then = then;
	if (mk_cluster_home(a->me) != MK_CLUSTER_HERE) {
		ask_home(a, s);
		return;
	}
	x = mk_arena_alloc(a->arena, sizeof *x);
	*x = (struct errand){ a, *s };
	*s = NULL;
	mk_entity_post(a->inst, a->me, at_home, x, not_sent);
}
