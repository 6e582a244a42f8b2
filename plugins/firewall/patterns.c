/*
 * firewall/patterns.c - see patterns.h
 */
#include "patterns.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

/* Of one pattern, for one part. */
enum { MAX_STEPS = 100000, MAX_DEPTH = 10000, MAX_HEAP_KB = 1024 };
/* Of one rule. */
enum { MAX_NAMED_GROUPS = 16 };

struct pattern {
	pcre2_code *code; /* NULL: any text matches */
	bool is_anchored;
	/* PCRE2's table of names, sorted. An entry is a group's number in two bytes, and its name. */
	PCRE2_SPTR names;
	uint32_t names_n, entry_bytes;
};

struct patterns {
	struct pattern v[PARTS];
	uint32_t groups; /* of the pattern that has most */
};

static const char *compile(struct mk_arena *a, const char *text, struct pattern *p, uint32_t *groups_out)
{
	PCRE2_UCHAR why[128];
	PCRE2_SIZE at;
	uint32_t options;
	int error;

	p->code = pcre2_compile((PCRE2_SPTR)text, PCRE2_ZERO_TERMINATED,
		PCRE2_UTF | PCRE2_UCP | PCRE2_NEVER_BACKSLASH_C, &error, &at, NULL);
	if (p->code == NULL) {
		pcre2_get_error_message(error, why, sizeof why);
		return mk_arena_printf(a, "'%s' is no regular expression: %s, at byte %zu", text,
			(const char *)why, at);
	}
	pcre2_pattern_info(p->code, PCRE2_INFO_ALLOPTIONS, &options);
	pcre2_pattern_info(p->code, PCRE2_INFO_CAPTURECOUNT, groups_out);
	pcre2_pattern_info(p->code, PCRE2_INFO_NAMETABLE, (void *)&p->names);
	pcre2_pattern_info(p->code, PCRE2_INFO_NAMECOUNT, &p->names_n);
	pcre2_pattern_info(p->code, PCRE2_INFO_NAMEENTRYSIZE, &p->entry_bytes);
	p->is_anchored = (options & PCRE2_ANCHORED) != 0;
	return NULL;
}

const char *patterns_new(struct mk_arena *a, const char *const texts[PARTS], struct patterns **out)
{
	struct patterns *p = NULL;
	const char *error = NULL;
	uint32_t names = 0, groups = 0;

	for (size_t k = 0; k < PARTS && error == NULL; k++) {
		if (texts[k] == NULL)
			continue;
		if (p == NULL)
			p = mk_alloc(sizeof *p);
		error = compile(a, texts[k], &p->v[k], &groups);
		p->groups = groups > p->groups ? groups : p->groups;
		names += p->v[k].names_n;
	}
	*out = p;
	if (names > MAX_NAMED_GROUPS)
		return mk_arena_printf(a, "its patterns have more than %d named groups", MAX_NAMED_GROUPS);
	return error;
}

void patterns_free(struct patterns **p)
{
	for (size_t k = 0; *p != NULL && k < PARTS; k++)
		pcre2_code_free((*p)->v[k].code);
	mk_free(*p);
	*p = NULL;
}

struct captures {
	struct {
		const char *name;
		struct mk_str text;
	} v[MAX_NAMED_GROUPS];
	size_t n;
};

/* The text of the first group of this name that took part in the match; empty if none did. */
static struct mk_str captured(const struct pattern *p, const PCRE2_SIZE *offsets, const char *name,
	struct mk_str subject)
{
	for (size_t k = 0; k < p->names_n; k++) {
		PCRE2_SPTR entry = p->names + k * p->entry_bytes;
		const PCRE2_SIZE *group = offsets + 2 * ((size_t)entry[0] << 8 | entry[1]);

		if (mk_streq((const char *)entry + 2, name) && group[0] != PCRE2_UNSET)
			return (struct mk_str){ subject.p + group[0], group[1] - group[0] };
	}
	return MK_STR("");
}

/* Adds the named groups of a match to seen. False if one of them had another text there. */
static bool agrees(const struct pattern *p, const PCRE2_SIZE *offsets, struct mk_str subject,
	struct captures *seen)
{
	for (size_t k = 0; k < p->names_n; k++) {
		const char *name = (const char *)p->names + k * p->entry_bytes + 2;
		const struct mk_str text = captured(p, offsets, name, subject);

		for (size_t m = 0; m < seen->n; m++)
			if (mk_streq(seen->v[m].name, name) && !mk_str_eq(seen->v[m].text, text))
				return false;
		seen->v[seen->n].name = name;
		seen->v[seen->n++].text = text;
	}
	return true;
}

static enum outcome match_all(const struct patterns *all, const struct mk_str parts[PARTS],
	pcre2_match_context *limits, pcre2_match_data *data)
{
	struct captures seen = { .n = 0 };
	enum outcome outcome = MATCHES;

	pcre2_set_depth_limit(limits, MAX_DEPTH);
	pcre2_set_heap_limit(limits, MAX_HEAP_KB);
	for (size_t k = 0; k < PARTS; k++) {
		const struct pattern *p = &all->v[k];
		const struct mk_str subject = parts[k].n != 0 ? parts[k] : MK_STR("");

		if (p->code == NULL)
			continue;
		/* PCRE2 counts anew at each position where it tries a pattern. */
		pcre2_set_match_limit(limits, (uint32_t)(MAX_STEPS / (p->is_anchored ? 1 : subject.n + 1)));
		const int r = pcre2_match(p->code, (PCRE2_SPTR)subject.p, subject.n, 0, 0, data, limits);

		if (r == PCRE2_ERROR_NOMATCH ||
			(r > 0 && !agrees(p, pcre2_get_ovector_pointer(data), subject, &seen)))
			return DIFFERS;
		if (r <= 0)
			outcome = UNDECIDED;
	}
	return outcome;
}

enum outcome patterns_match(const struct patterns *p, const struct mk_str parts[PARTS])
{
	pcre2_match_context *limits = pcre2_match_context_create(NULL);
	pcre2_match_data *data = pcre2_match_data_create(p->groups + 1, NULL);
	const enum outcome outcome = limits != NULL && data != NULL ? match_all(p, parts, limits, data)
								    : UNDECIDED;

	pcre2_match_data_free(data);
	pcre2_match_context_free(limits);
	return outcome;
}
