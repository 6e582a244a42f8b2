/*
 * check/report.c - collects findings
 */
#include "check/report.h"

#include "base/buf.h"
#include "base/ban.h"

struct mk_check *mk_check_new(void)
{
	struct mk_arena *arena = mk_arena_new();
	struct mk_check *c = mk_arena_alloc(arena, sizeof *c);

	c->arena = arena;
	c->tail = &c->first;
	return c;
}

void mk_check_free(struct mk_check **c)
{
	struct mk_arena *arena = *c != NULL ? (*c)->arena : NULL;

	*c = NULL;
	if (arena != NULL)
		mk_arena_free(&arena);
}

const struct mk_checks *mk_plugin_checks(const struct mk_plugin *p)
{
	return p->size > offsetof(struct mk_plugin, checks) ? p->checks : NULL;
}

/* Several host types often have the same fault. */
static bool is_reported(const struct mk_check *c, const char *check, const char *subject, const char *text)
{
	for (const struct mk_finding *f = c->first; f != NULL; f = f->next)
		if (mk_streq(f->subject, subject) && mk_streq(f->check, check) && mk_streq(f->text, text))
			return true;
	return false;
}

void mk_check_report(struct mk_check *c, enum mk_check_status status, const char *check,
	const char *subject, const char *advice, const char *fmt, ...)
{
	struct mk_buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	mk_buf_vprintf(&text, fmt, ap);
	va_end(ap);
	if (subject == NULL)
		subject = "";
	if (!is_reported(c, check, subject, mk_buf_z(&text))) {
		struct mk_finding *f = mk_arena_alloc(c->arena, sizeof *f);

		f->status = (unsigned)status > MK_CHECK_ERROR ? MK_CHECK_ERROR : status;
		f->check = mk_arena_strdup(c->arena, check);
		f->subject = mk_arena_strdup(c->arena, subject);
		f->text = mk_arena_strdup(c->arena, text.p);
		f->advice = advice != NULL ? mk_arena_strdup(c->arena, advice) : "";
		*c->tail = f;
		c->tail = &f->next;
	}
	mk_buf_free(&text);
}

bool mk_check_may_probe(const struct mk_check *c)
{
	return c->may_probe;
}

int64_t mk_check_timeout_ms(const struct mk_check *c)
{
	int64_t left = (c->deadline - mk_now_usec()) / 1000;

	if (left < 1)
		return 1;
	return left < c->timeout_ms ? left : c->timeout_ms;
}

struct mk_arena *mk_check_arena(struct mk_check *c)
{
	return c->arena;
}
