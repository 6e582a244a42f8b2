/*
 * base/list_test.c - the intrusive list
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <meerkat/list.h>

struct letter { char c; struct mk_list node; };

static const char *spelled(struct mk_list *l)
{
	static char text[8];
	size_t k = 0;

	MK_LIST_EACH(n, l) {
		assert_ptr_equal(n->next->prev, n);
		text[k++] = MK_CONTAINER(n, struct letter, node)->c;
	}
	text[k] = '\0';
	return text;
}

static void test_elements_keep_their_order(void **)
{
	struct letter a = { .c = 'a' }, b = { .c = 'b' }, c = { .c = 'c' }, d = { .c = 'd' };
	struct mk_list l, other;

	mk_list_init(&l);
	mk_list_init(&other);
	assert_null(mk_list_pop(&l));
	mk_list_push(&l, &c.node);
	mk_list_unshift(&l, &a.node);
	mk_list_insert_before(&c.node, &b.node);
	mk_list_push(&other, &d.node);
	mk_list_move(&l, &other);
	assert_true(mk_list_empty(&other));
	mk_list_move(&l, &other);
	assert_string_equal(spelled(&l), "abcd");
	assert_ptr_equal(mk_list_pop(&l), &a.node);
	assert_string_equal(spelled(&l), "bcd");
}

static void test_removal_is_safe_in_a_loop_and_twice(void **)
{
	struct letter a = { .c = 'a' }, b = { .c = 'b' };
	struct mk_list l;

	mk_list_init(&l);
	mk_list_remove(&a.node);
	mk_list_push(&l, &a.node);
	mk_list_push(&l, &b.node);
	assert_true(mk_list_linked(&a.node));
	MK_LIST_EACH(n, &l)
		mk_list_remove(n);
	mk_list_remove(&a.node);
	assert_false(mk_list_linked(&a.node));
	assert_true(mk_list_empty(&l));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_elements_keep_their_order),
		cmocka_unit_test(test_removal_is_safe_in_a_loop_and_twice),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
