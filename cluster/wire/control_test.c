/*
 * wire/control_test.c - control frames survive a round trip, and malformed ones are refused
 *
 * Frames are generated at random. A failure names its seed.
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <cmocka.h>
#include <stdio.h>
#include "cluster/sim/dice.h"
#include "cluster/wire/control.h"
#include "cluster/wire/field.h"

enum { SEEDS = 300 };
static const enum mk_frame_type types[] = { MK_FRAME_HELLO, MK_FRAME_HELLO_ACK,
	MK_FRAME_PING, MK_FRAME_PROBE_REQ, MK_FRAME_PROBE_RES, MK_FRAME_ALIVE,
	MK_FRAME_LEAVE, MK_FRAME_OPS, MK_FRAME_FOLLOW, MK_FRAME_SNAPSHOT, MK_FRAME_OWNER_REQ,
	MK_FRAME_OWNER_RES, MK_FRAME_CRASH, MK_FRAME_LEASE };
#define TYPES (sizeof(types) / sizeof(*types))

/* Half of the numbers are short. */
static uint64_t number(struct mk_dice *d)
{
	return mk_dice_u64(d) >> mk_dice_in(d, 0, 63);
}

static struct mk_who some_node(struct mk_dice *d)
{
	static const char name[] = "abcdefghijklmnopqrstuvwxyz-ABCDEFGHIJKLMNOPQRSTUVWXYZ.0123456789_";
	static char address[MK_NODE_ADDRESS_MAX];

	memset(address, 'x', sizeof(address));
	return (struct mk_who){
		.name = { name, (size_t)mk_dice_in(d, 1, MK_NODE_NAME_MAX) },
		.address = { address, (size_t)mk_dice_in(d, 0, MK_NODE_ADDRESS_MAX) },
		.epoch = number(d),
	};
}

static struct mk_str some_cells(struct mk_dice *d)
{
	static const char cells[64];

	return (struct mk_str){ cells, 16 * (size_t)mk_dice_in(d, 0, 4) };
}

/* Only what this type carries; everything else is 0. */
static void fill(struct mk_dice *d, enum mk_frame_type type, struct mk_control *c)
{
	memset(c, 0, sizeof(*c));
	c->type = type;
	switch (type) {
	case MK_FRAME_HELLO:
		c->who = some_node(d);
		c->minor_min = (uint32_t)number(d);
		c->minor_max = (uint32_t)number(d);
		c->serial = (uint32_t)number(d);
		c->worker = (uint32_t)number(d);
		c->kind = (uint32_t)number(d);
		for (size_t k = 0; k < sizeof(c->cluster); k++)
			c->cluster[k] = (uint8_t)number(d);
		break;
	case MK_FRAME_HELLO_ACK:
		c->who = some_node(d);
		c->refusal = (uint32_t)number(d);
		c->minor = (uint32_t)number(d);
		c->known_epoch = number(d);
		break;
	case MK_FRAME_PROBE_RES:
		c->age_ms = (uint32_t)number(d);
		c->who = some_node(d);
		break;
	case MK_FRAME_PROBE_REQ:
		c->who = some_node(d);
		break;
	case MK_FRAME_PING:
	case MK_FRAME_ALIVE:
		c->list_n = (uint32_t)mk_dice_in(d, 0, mk_dice_is(d, 10) ? MK_NODES_MAX : 3);
		for (uint32_t k = 0; k < c->list_n; k++)
			c->list[k] = some_node(d);
		break;
	case MK_FRAME_LEAVE:
		break;
	case MK_FRAME_OPS:
		c->is_last = (uint32_t)number(d);
		c->sum = number(d);
		c->seq = number(d);
		c->cells = some_cells(d);
		break;
	case MK_FRAME_SNAPSHOT:
		c->is_first = (uint32_t)number(d);
		c->cells = some_cells(d);
		c->seq = number(d);
		break;
	case MK_FRAME_CRASH:
		c->cells = some_cells(d);
		c->seq = number(d);
		break;
	case MK_FRAME_LEASE:
		c->bytes = some_cells(d);
		break;
	case MK_FRAME_FOLLOW:
		c->seq = number(d);
		break;
	case MK_FRAME_OWNER_RES:
		c->is_ready = (uint32_t)number(d);
		c->cells = some_cells(d);
		break;
	case MK_FRAME_OWNER_REQ:
		c->cells = some_cells(d);
		break;
	default:
		fail_msg("%d is no control frame", type);
	}
}

static void assert_same_node(const struct mk_who *a, const struct mk_who *b)
{
	assert_true(mk_str_eq(a->name, b->name));
	assert_true(mk_str_eq(a->address, b->address));
	assert_int_equal(a->epoch, b->epoch);
}

static void assert_same(const struct mk_control *a, const struct mk_control *b)
{
	assert_int_equal(a->type, b->type);
	assert_same_node(&a->who, &b->who);
	assert_memory_equal(a->cluster, b->cluster, sizeof(a->cluster));
	assert_int_equal(a->minor_min, b->minor_min);
	assert_int_equal(a->minor_max, b->minor_max);
	assert_int_equal(a->serial, b->serial);
	assert_int_equal(a->worker, b->worker);
	assert_int_equal(a->refusal, b->refusal);
	assert_int_equal(a->minor, b->minor);
	assert_int_equal(a->known_epoch, b->known_epoch);
	assert_int_equal(a->age_ms, b->age_ms);
	assert_int_equal(a->kind, b->kind);
	assert_int_equal(a->seq, b->seq);
	assert_int_equal(a->sum, b->sum);
	assert_int_equal(a->is_first, b->is_first);
	assert_int_equal(a->is_last, b->is_last);
	assert_int_equal(a->is_ready, b->is_ready);
	assert_true(mk_str_eq(a->cells, b->cells));
	assert_true(mk_str_eq(a->bytes, b->bytes));
	assert_int_equal(a->list_n, b->list_n);
	for (uint32_t k = 0; k < a->list_n; k++)
		assert_same_node(&a->list[k], &b->list[k]);
}

/* The one frame that b has. */
static int read_frame(const struct mk_buf *b, struct mk_control *out)
{
	struct mk_frame f;

	assert_int_equal(mk_frame_read(b->p, b->n, MK_FRAME_CONTROL_MAX, &f), b->n);
	return mk_control_read(&f, out);
}

static void test_what_is_written_is_read_back(void **)
{
	static struct mk_control c, got;

	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		struct mk_dice d = { seed };

		for (size_t t = 0; t < TYPES; t++) {
			struct mk_buf b = { 0 };

			fill(&d, types[t], &c);
			mk_control_write(&b, &c);
			assert_int_equal(read_frame(&b, &got), 0);
			assert_same(&c, &got);
			/* A newer node adds a field. */
			mk_field_add_int(&b, 77);
			mk_field_add_str(&b, MK_STR("new"));
			mk_frame_end(&b, 0);
			assert_int_equal(read_frame(&b, &got), 0);
			assert_same(&c, &got);
			mk_buf_free(&b);
		}
	}
}

static void test_a_shorter_body_is_refused(void **)
{
	static struct mk_control c, got;

	for (size_t t = 0; t < TYPES; t++) {
		struct mk_dice d = { t };
		struct mk_buf b = { 0 };

		fill(&d, types[t], &c);
		mk_control_write(&b, &c);
		while (b.n > MK_FRAME_HEAD) {
			b.n--;
			mk_frame_end(&b, 0);
			assert_int_equal(read_frame(&b, &got), -MK_EINVAL);
		}
		mk_buf_free(&b);
	}
}

/* With any byte changed, a frame is either refused or within the limits that mk_control_write asserts. */
static void test_a_changed_byte_does_no_harm(void **)
{
	static struct mk_control c, got, again;
	unsigned refused = 0, taken = 0;

	for (uint64_t seed = 0; seed < SEEDS; seed++) {
		struct mk_dice d = { seed };
		struct mk_buf b = { 0 }, b2 = { 0 };
		size_t at;

		fill(&d, types[seed % TYPES], &c);
		mk_control_write(&b, &c);
		for (int k = 0; k < 50 && b.n > MK_FRAME_HEAD; k++) {
			char was;

			at = (size_t)mk_dice_in(&d, MK_FRAME_HEAD, (int64_t)b.n - 1);
			was = b.p[at];
			b.p[at] = (char)mk_dice_u64(&d);
			if (read_frame(&b, &got) == 0) {
				taken++;
				mk_buf_clear(&b2);
				mk_control_write(&b2, &got);
				assert_int_equal(read_frame(&b2, &again), 0);
				assert_same(&got, &again);
			} else {
				refused++;
			}
			b.p[at] = was;
		}
		mk_buf_free(&b);
		mk_buf_free(&b2);
	}
	assert_true(refused > 100 && taken > 100);
}

static void test_versions_and_types_that_are_not_known(void **)
{
	static struct mk_control c, got;
	struct mk_dice d = { 1 };
	struct mk_buf b = { 0 };

	fill(&d, MK_FRAME_HELLO, &c);
	mk_control_write(&b, &c);
	b.p[MK_FRAME_HEAD + 4]++;
	assert_int_equal(read_frame(&b, &got), -MK_EVERSION);
	b.p[MK_FRAME_HEAD]++;
	assert_int_equal(read_frame(&b, &got), -MK_EINVAL);
	for (int type = 0; type < 256; type++) {
		bool is_known = false;

		for (size_t t = 0; t < TYPES; t++)
			is_known |= (int)types[t] == type;
		b.p[4] = (char)type;
		if (!is_known)
			assert_int_equal(read_frame(&b, &got), -MK_ENOENT);
	}
	mk_buf_free(&b);
}

static void test_names_are_plain(void **)
{
	char longest[MK_NODE_NAME_MAX + 2] = { 0 };

	memset(longest, 'a', MK_NODE_NAME_MAX);
	assert_true(mk_node_name_is_valid(mk_strz(longest)));
	longest[MK_NODE_NAME_MAX] = 'a';
	assert_false(mk_node_name_is_valid(mk_strz(longest)));
	assert_true(mk_node_name_is_valid(MK_STR("meerkat-1.example_A")));
	assert_false(mk_node_name_is_valid(MK_STR("")));
	assert_false(mk_node_name_is_valid(MK_STR("a b")));
	assert_false(mk_node_name_is_valid(MK_STR("a\0")));
	assert_false(mk_node_name_is_valid(MK_STR("zo\xc3\xab")));
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_what_is_written_is_read_back),
		cmocka_unit_test(test_a_shorter_body_is_refused),
		cmocka_unit_test(test_a_changed_byte_does_no_harm),
		cmocka_unit_test(test_versions_and_types_that_are_not_known),
		cmocka_unit_test(test_names_are_plain),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
