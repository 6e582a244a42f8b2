/*
 * xml/pack_test.c - what is packed is read again, and what was not is refused
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <cmocka.h>

#include "xml/moved.h"
#include "xml/pack.h"

/* ---- numbers from a seed, the same on every machine --------------------------------- */

static uint64_t state_of_dice;

static uint64_t dice(uint64_t sides)
{
	state_of_dice += UINT64_C(0x9e3779b97f4a7c15);
	uint64_t z = state_of_dice;
	z = (z ^ z >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
	z = (z ^ z >> 27) * UINT64_C(0x94d049bb133111eb);
	return (z ^ z >> 31) % sides;
}

static int64_t any_number(void)
{
	static const int64_t edges[] = { 0, 1, -1, 63, 64, -64, -65, INT32_MAX, INT64_MAX, INT64_MIN };

	if (dice(2) == 0)
		return edges[dice(sizeof edges / sizeof *edges)];
	return (int64_t)((dice(UINT32_MAX) << 32 | dice(UINT32_MAX)) >> dice(64));
}

/* ---- values -------------------------------------------------------------------------- */

enum { INT, STR, NONE, JID, PART, KINDS };
struct value { int64_t n; int kind; char text[20]; };

static void write_value(struct mk_pack *p, const struct value *v)
{
	struct mk_jid *j = NULL;
	size_t part;

	switch (v->kind) {
	case INT:
		mk_pack_int(p, v->n);
		break;
	case STR:
		mk_pack_str(p, mk_strz(v->text));
		break;
	case NONE:
		mk_pack_str(p, MK_STR_NONE);
		break;
	case JID:
		assert_int_equal(mk_jid_parsez(v->text, &j), 0);
		mk_pack_jid(p, j);
		mk_jid_unref(&j);
		break;
	default:
		part = mk_pack_part(p);
		mk_pack_int(p, v->n);
		mk_pack_str(p, mk_strz(v->text));
		mk_pack_part_end(p, part);
		part = mk_pack_part(p);
		mk_pack_int(p, 1);
		mk_pack_part_drop(p, part);
	}
}

static void read_value(struct mk_unpack *u, const struct value *v)
{
	struct mk_unpack part;
	struct mk_str s;
	struct mk_jid *j;

	switch (v->kind) {
	case INT:
		assert_true(mk_unpack_int(u, INT64_MIN, INT64_MAX) == v->n);
		break;
	case STR:
		s = mk_unpack_str(u);
		assert_true(s.p != NULL && mk_str_eqz(s, v->text));
		break;
	case NONE:
		assert_null(mk_unpack_str(u).p);
		break;
	case JID:
		j = mk_unpack_jid(u);
		assert_string_equal(mk_jid_full(j), v->text);
		mk_jid_unref(&j);
		break;
	default:
		/* An older reader leaves the rest of a part. */
		part = mk_unpack_part(u);
		assert_true(mk_unpack_int(&part, INT64_MIN, INT64_MAX) == v->n);
		assert_false(mk_unpack_is_at_end(&part));
	}
}

static struct value any_value(void)
{
	struct value v = { any_number(), (int)dice(KINDS), "" };

	if (v.kind == JID)
		snprintf(v.text, sizeof v.text, "u%u@example.org/r", (unsigned)dice(1000));
	else
		for (uint64_t n = dice(sizeof v.text), i = 0; i < n; i++)
			v.text[i] = (char)('a' + dice(26));
	return v;
}

/* Whatever it is, it ends, and reads nothing beyond the end. */
static void read_anything(const char *p, size_t n)
{
	char *exact = malloc(n + 1);   /* so that a sanitizer sees the end      */
	struct mk_unpack u = { .p = exact, .end = exact + n }, part;
	struct mk_jid *j;
	struct mk_stanza *s;

	memcpy(exact, p, n);
	while (!mk_unpack_is_at_end(&u)) {
		switch (dice(7)) {
		case 0:
			assert_in_range(mk_unpack_int(&u, 3, 9), 3, 9);
			break;
		case 1:
			assert_true(mk_unpack_count(&u) <= n);
			break;
		case 2:
			assert_true(mk_unpack_str(&u).n <= n);
			break;
		case 3:
			j = mk_unpack_jid(&u);
			mk_jid_unref(&j);
			break;
		case 4:
			part = mk_unpack_part(&u);
			assert_true(part.end <= exact + n && part.p <= part.end);
			break;
		case 5:
			s = mk_unpack_stanza(&u);
			mk_stanza_unref(&s);
			break;
		default:
			mk_unpack_usec(&u);
		}
	}
	free(exact);
}

static void test_any_values_come_back(void **)
{
	struct mk_pack *p = mk_pack_new(false);
	struct value v[40];

	for (unsigned seed = 1; seed <= 500; seed++) {
		state_of_dice = seed;
		mk_pack_clear(p);
		size_t n = (size_t)dice(40);
		for (size_t i = 0; i < n; i++) {
			v[i] = any_value();
			write_value(p, &v[i]);
		}
		struct mk_unpack u = { .p = p->p, .end = p->p + p->n };
		for (size_t i = 0; i < n; i++)
			read_value(&u, &v[i]);
		assert_true(mk_unpack_ok(&u) && mk_unpack_is_at_end(&u));
		/* Behind the end there is nothing, and that is known. */
		assert_int_equal(mk_unpack_int(&u, 5, 7), 5);
		assert_false(mk_unpack_ok(&u));
		if (p->n == 0)
			continue;
		read_anything(p->p, (size_t)dice(p->n));
		p->p[dice(p->n)] ^= (char)(1 << dice(8));
		read_anything(p->p, p->n);
	}
	mk_pack_free(&p);
}

static void test_limits(void **)
{
	struct mk_pack *p = mk_pack_new(false);

	mk_pack_int(p, 10);
	struct mk_unpack u = { .p = p->p, .end = p->p + p->n };
	assert_int_equal(mk_unpack_int(&u, 0, 9), 0);
	assert_false(mk_unpack_ok(&u));
	/* Ten things can't be in no bytes. */
	u = (struct mk_unpack){ .p = p->p, .end = p->p + p->n };
	assert_int_equal(mk_unpack_count(&u), 0);
	assert_false(mk_unpack_ok(&u));
	mk_pack_free(&p);
}

static void test_a_moment_stays_the_same(void **)
{
	struct mk_pack *p = mk_pack_new(false);
	mk_usec at = mk_now_usec() - 5000000;

	mk_pack_usec(p, at);
	mk_pack_usec(p, 0);
	struct mk_unpack u = { .p = p->p, .end = p->p + p->n };
	assert_in_range(mk_unpack_usec(&u), at - 1000000, at + 1000000);
	assert_int_equal(mk_unpack_usec(&u), 0);
	assert_true(mk_unpack_ok(&u));
	mk_pack_free(&p);
}

/* ---- stanzas --------------------------------------------------------------------------- */

static struct mk_stanza *message(const char *to, const char *body)
{
	struct mk_jid *from = NULL, *j = NULL;
	struct mk_stanza *s;

	assert_int_equal(mk_jid_parsez("a@example.org/x", &from), 0);
	assert_int_equal(mk_jid_parsez(to, &j), 0);
	s = mk_stanza_new(MK_MESSAGE, "chat", from, j);
	mk_elem_add_text(mk_stanza_root(s), "body", NULL, mk_strz(body));
	mk_jid_unref(&from);
	mk_jid_unref(&j);
	return s;
}

/* As the journal gives it back at the next start. */
static struct mk_stanza *from_journal(const struct mk_stanza *s)
{
	struct mk_stanza *r = NULL;

	assert_int_equal(mk_stanza_from_elem(mk_stanza_elem(s), &r), 0);
	mk_stanza_set_uid(r, mk_stanza_uid(s));
	r->time_ms = s->time_ms;
	r->journal = r;
	r->flags |= MK_STANZA_REPLAYED;
	return r;
}

static unsigned retired;
static void retire(const struct mk_stanza_record *)
{
	retired++;
}

static char routed[100];
static void route(void *arg, struct mk_stanza *s)
{
	struct mk_str body = mk_elem_child_text(mk_stanza_elem(s), "body", NULL);

	assert_ptr_equal(arg, routed);
	strncat(routed, body.p, body.n);
}

static void test_a_stanza_keeps_its_record(void **)
{
	struct mk_stanza *one = message("b@example.org", "1"), *two = message("b@example.org", "2"),
		*three = message("c@example.org", "3"), *edited = mk_stanza_ref(one), *s[4];
	struct mk_pack *p = mk_pack_new(false);

	mk_stanza_retire = retire;
	mk_stanza_uid(one);
	mk_stanza_seal(one);
	mk_elem_add(mk_stanza_root(mk_stanza_edit(&edited)), "extra", "urn:x");
	mk_stanza_seal(edited);
	mk_pack_stanza(p, one);
	mk_pack_stanza(p, edited);
	mk_pack_stanza(p, one);
	mk_pack_stanza(p, two);        /* which the journal never had           */

	mk_moved_begin();
	mk_moved_kept(from_journal(three));
	mk_moved_kept(from_journal(one));
	struct mk_unpack u = { .p = p->p, .end = p->p + p->n };
	for (int i = 0; i < 4; i++)
		s[i] = mk_unpack_stanza(&u);
	assert_true(mk_unpack_ok(&u) && mk_unpack_is_at_end(&u));
	mk_moved_end(route, routed);
	assert_string_equal(routed, "3");
	assert_int_equal(retired, 1);

	assert_ptr_equal(s[0], s[2]);
	assert_true(mk_stanza_uid(s[0]) == mk_stanza_uid(one) && mk_stanza_time(s[0]) == one->time_ms);
	assert_true(mk_stanza_is_kept(s[0]) && mk_stanza_is_kept(s[1]) && !mk_stanza_is_kept(s[3]));
	assert_non_null(mk_elem_child(mk_stanza_elem(s[1]), "extra", "urn:x"));
	assert_string_equal(mk_jid_full(mk_stanza_to(s[1])), "b@example.org");
	/* The record goes with the last of them. */
	mk_stanza_unref(&s[0]);
	mk_stanza_unref(&s[2]);
	assert_int_equal(retired, 1);
	mk_stanza_unref(&s[1]);
	assert_int_equal(retired, 2);

	mk_stanza_unref(&s[3]);
	mk_stanza_unref(&edited);
	mk_stanza_unref(&one);
	mk_stanza_unref(&two);
	mk_stanza_unref(&three);
	mk_pack_free(&p);
}

/* Its reader could not read the rest, and let go of it. */
static void test_what_nobody_has_kept_is_routed(void **)
{
	struct mk_stanza *one = message("b@example.org", "1"), *two = message("b@example.org", "2"),
		*edited = mk_stanza_ref(two), *s;
	struct mk_pack *p = mk_pack_new(false);

	routed[0] = '\0';
	mk_stanza_uid(two);
	mk_stanza_seal(two);
	mk_elem_add(mk_stanza_root(mk_stanza_edit(&edited)), "extra", "urn:x");
	mk_stanza_seal(edited);
	mk_pack_stanza(p, one);
	mk_pack_stanza(p, edited);
	mk_moved_begin();
	mk_moved_kept(from_journal(one));
	mk_moved_kept(from_journal(two));
	struct mk_unpack u = { .p = p->p, .end = p->p + p->n };
	for (int i = 0; i < 2; i++) {
		s = mk_unpack_stanza(&u);
		assert_non_null(s);
		mk_stanza_unref(&s);
	}
	mk_moved_settle();
	mk_moved_end(route, routed);
	assert_string_equal(routed, "12");
	mk_stanza_unref(&edited);
	mk_stanza_unref(&one);
	mk_stanza_unref(&two);
	mk_pack_free(&p);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_any_values_come_back),
		cmocka_unit_test(test_limits),
		cmocka_unit_test(test_a_moment_stays_the_same),
		cmocka_unit_test(test_a_stanza_keeps_its_record),
		cmocka_unit_test(test_what_nobody_has_kept_is_routed),
	};
	return cmocka_run_group_tests(tests, NULL, NULL);
}
