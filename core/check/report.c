/*
 * check/report.c - collects findings, and merges those that have one cause
 */
#include "check/report.h"

#include <meerkat/async.h>
#include <meerkat/transport.h>
#include "base/redact.h"
#include "base/ban.h"

#define ALSO_MAX 12

struct mk_cause {
	struct mk_cause *next;
	const char *key;
	bool only_explains;
	struct mk_finding *finding;
};

static _Atomic unsigned interruptions;

struct mk_check *mk_check_new(void)
{
	struct mk_arena *arena = mk_arena_new();
	struct mk_check *c = mk_arena_alloc(arena, sizeof *c);

	c->arena = arena;
	c->tail = &c->first;
	c->interruptions = interruptions;
	return c;
}

void mk_check_free(struct mk_check **c)
{
	struct mk_arena *arena;

	if (*c == NULL)
		return;
	arena = (*c)->arena;
	mk_link_tls_free(&(*c)->authorities);
	*c = NULL;
	mk_arena_free(&arena);
}

void mk_check_interrupt_all(void)
{
	interruptions++;
}

bool mk_check_is_over(struct mk_check *c)
{
	if (c->deadline == 0)
		return false;
	if (c->interruptions != interruptions || (c->inst != NULL && mk_inst_deadline(c->inst) != 0))
		c->is_interrupted = true;
	return c->is_interrupted || mk_now_usec() >= c->deadline;
}

const struct mk_checks *mk_plugin_checks(const struct mk_plugin *p)
{
	return p->checks;
}

bool mk_check_has(const struct mk_check *c, const char *check, const char *subject, const char *text)
{
	for (const struct mk_finding *f = c->first; f != NULL; f = f->next)
		if (mk_streq(f->subject, subject) && mk_streq(f->check, check) && mk_streq(f->text, text))
			return true;
	return false;
}

void mk_check_cause(struct mk_check *c, const char *kind, const char *name)
{
	struct mk_cause *cause = mk_arena_alloc(c->arena, sizeof *cause);

	cause->key = mk_arena_printf(c->arena, "%s %s", kind, name);
	cause->next = c->next_causes;
	c->next_causes = cause;
}

void mk_check_explains(struct mk_check *c, const char *kind, const char *name)
{
	mk_check_cause(c, kind, name);
	c->next_causes->only_explains = true;
}

static struct mk_finding *with_same_cause(const struct mk_check *c)
{
	for (const struct mk_cause *next = c->next_causes; next != NULL; next = next->next)
		for (const struct mk_cause *known = c->causes; known != NULL; known = known->next)
			if (!next->only_explains && mk_streq(known->key, next->key))
				return known->finding;
	return NULL;
}

static void keep_causes(struct mk_check *c, struct mk_finding *f)
{
	while (c->next_causes != NULL) {
		struct mk_cause *cause = c->next_causes;

		c->next_causes = cause->next;
		cause->finding = f;
		cause->next = c->causes;
		c->causes = cause;
	}
}

static void add_subject(struct mk_check *c, struct mk_finding *f, const struct mk_finding *other)
{
	bool is_same_check = mk_streq(f->check, other->check);
	const char *item = is_same_check ? mk_arena_printf(c->arena, " %s,", other->subject)
		: mk_arena_printf(c->arena, " %s (%s),", other->subject, other->check);
	const char *list = f->also != NULL ? f->also : "";

	if ((is_same_check && mk_streq(f->subject, other->subject)) || strstr(list, item) != NULL)
		return;
	if (f->also_n++ < ALSO_MAX)
		f->also = mk_arena_printf(c->arena, "%s%s", list, item);
}

/* The first finding keeps its words, unless the later one has a service's own error. */
static void merge(struct mk_check *c, struct mk_finding *first, const struct mk_finding *later)
{
	const struct mk_finding before = *first;
	bool is_replaced = later->is_service && !first->is_service;

	if (later->status > first->status)
		first->status = later->status;
	if (is_replaced) {
		first->check = later->check;
		first->subject = later->subject;
		first->text = later->text;
		first->advice = later->advice;
		first->is_service = true;
	}
	add_subject(c, first, is_replaced ? &before : later);
}

const char *mk_finding_text(struct mk_arena *a, const struct mk_finding *f)
{
	if (f->also == NULL)
		return f->text;
	return mk_arena_printf(a, "%s; this also affects%.*s%s", f->text, (int)strlen(f->also) - 1, f->also,
		f->also_n > ALSO_MAX ? " and more" : "");
}

/* It may quote a service, whose bytes need not be UTF-8. */
static const char *safe_text(struct mk_check *c, const char *text)
{
	struct mk_buf b = { 0 };
	char *copy;

	mk_buf_addz(&b, text != NULL ? text : "");
	mk_redact_urls(&b, MK_KEEP_PATHS);
	copy = mk_arena_strdup(c->arena, mk_buf_z(&b));
	mk_buf_free(&b);
	if (!mk_utf8_valid(copy, strlen(copy)))
		for (char *p = copy; *p != '\0'; p++)
			if (*p & 0x80)
				*p = '?';
	return copy;
}

void mk_check_add(struct mk_check *c, struct mk_finding f)
{
	/* Outside of a run, as for check-config, each place in the files gets its own line. */
	bool has_causes = f.status >= MK_CHECK_WARNING && c->config != NULL;
	struct mk_finding *kept = has_causes ? with_same_cause(c) : NULL;

	f.next = NULL;
	f.wall_ms = mk_wall_ms();
	f.check = mk_arena_strdup(c->arena, f.check);
	f.subject = safe_text(c, f.subject);
	f.text = safe_text(c, f.text);
	f.advice = f.advice != NULL ? mk_arena_strdup(c->arena, f.advice) : "";
	if (!mk_check_is_over(c) && !mk_check_has(c, f.check, f.subject, f.text)) {
		if (kept != NULL) {
			merge(c, kept, &f);
		} else {
			kept = *c->tail = memcpy(mk_arena_alloc(c->arena, sizeof f), &f, sizeof f);
			c->tail = &kept->next;
		}
	}
	if (has_causes && kept != NULL)
		keep_causes(c, kept);
	c->next_causes = NULL;
}

void mk_check_report(struct mk_check *c, enum mk_check_status status, const char *check,
	const char *subject, const char *advice, const char *fmt, ...)
{
	struct mk_buf text = { 0 };
	va_list ap;

	va_start(ap, fmt);
	mk_buf_vprintf(&text, fmt, ap);
	va_end(ap);
	mk_check_add(c, (struct mk_finding){ .check = check, .subject = subject, .text = mk_buf_z(&text),
		.advice = advice, .status = (unsigned)status > MK_CHECK_ERROR ? MK_CHECK_ERROR : status });
	mk_buf_free(&text);
}

const char *mk_check_peer(const struct mk_check *c)
{
	return c->peer;
}

bool mk_check_may_probe(const struct mk_check *c)
{
	return c->may_probe;
}

bool mk_check_covers(const struct mk_check *c, const char *domain)
{
	return c->only == NULL || mk_streq(c->only, domain);
}

int64_t mk_check_timeout_ms(const struct mk_check *c)
{
	int64_t left = (c->deadline - mk_now_usec()) / 1000 + 1;

	if (left < 1)
		return 1;
	return left < c->config->check.timeout_ms ? left : c->config->check.timeout_ms;
}

struct mk_arena *mk_check_arena(struct mk_check *c)
{
	return c->arena;
}
