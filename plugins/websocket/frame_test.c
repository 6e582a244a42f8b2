/*
 * websocket/frame_test.c - the examples of RFC 6455 5.7, protocol errors, and random frames
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <cmocka.h>

#include "frame.h"

static void test_the_masked_examples_are_read(void **)
{
	char text[] = "\x81\x85\x37\xfa\x21\x3d\x7f\x9f\x4d\x51\x58";
	struct frame f;

	assert_int_equal(frame_parse(text, sizeof text - 1, &f), 6);
	assert_true(f.opcode == FRAME_TEXT && f.is_final && f.length == 5 && !frame_is_control(&f));
	frame_unmask(&f, text + 6);
	assert_string_equal(text + 6, "Hello");
	assert_int_equal(frame_parse("\x8a\x85\x37\xfa\x21\x3d", 6, &f), 6);
	assert_true(f.opcode == FRAME_PONG && frame_is_control(&f));
}

static void test_the_unmasked_examples_are_written(void **)
{
	uint8_t h[FRAME_HEADER_MAX];

	assert_int_equal(frame_write_header(FRAME_TEXT, 5, h), 2);
	assert_memory_equal(h, "\x81\x05", 2);
	assert_int_equal(frame_write_header(FRAME_BINARY, 256, h), 4);
	assert_memory_equal(h, "\x82\x7e\x01\x00", 4);
	assert_int_equal(frame_write_header(FRAME_BINARY, 65536, h), 10);
	assert_memory_equal(h, "\x82\x7f\0\0\0\0\0\x01\0\0", 10);
}

static void test_protocol_errors(void **)
{
	static const struct { const char *what; char header[14]; } bad[] = {
		{ "no mask", "\x81\x05" },
		{ "RSV1", "\xc1\x80" },
		{ "RSV2", "\xa1\x80" },
		{ "RSV3", "\x91\x80" },
		{ "opcode 3", "\x83\x80" },
		{ "opcode 7", "\x87\x80" },
		{ "opcode 11", "\x8b\x80" },
		{ "opcode 15", "\x8f\x80" },
		{ "a fragmented ping", "\x09\x80" },
		{ "a close frame of 126 bytes", "\x88\xfe\0\x7e" },
		{ "125 in two bytes", "\x81\xfe\0\x7d" },
		{ "65535 in eight bytes", "\x81\xff\0\0\0\0\0\0\xff\xff" },
		{ "the highest bit of a length", "\x81\xff\x80" },
	};
	struct frame f;

	for (size_t k = 0; k < sizeof bad / sizeof *bad; k++)
		if (frame_parse(bad[k].header, sizeof bad[k].header, &f) != -MK_EINVAL)
			fail_msg("accepted: %s", bad[k].what);
}

/* xorshift64, so that a seed gives the same frames everywhere. */
static uint64_t draw(uint64_t *seed)
{
	*seed ^= *seed << 13;
	*seed ^= *seed >> 7;
	*seed ^= *seed << 17;
	return *seed;
}

/* A client's header, written without the code under test. */
static size_t encode(const struct frame *f, uint8_t *out)
{
	int bytes = f->length > 65535 ? 8 : f->length > 125 ? 2 : 0;
	size_t n = 0;

	out[n++] = (uint8_t)((f->is_final ? 128 : 0) + f->opcode);
	out[n++] = (uint8_t)(128 + (bytes == 8 ? 127 : bytes == 2 ? 126 : f->length));
	while (bytes-- > 0)
		out[n++] = (uint8_t)(f->length >> (8 * bytes));
	memcpy(out + n, f->mask, 4);
	return n + 4;
}

static struct frame random_frame(uint64_t *seed)
{
	static const enum frame_opcode opcodes[] = { FRAME_CONTINUATION, FRAME_TEXT, FRAME_BINARY,
		FRAME_CLOSE, FRAME_PING, FRAME_PONG };
	static const uint64_t edges[] = { 0, 124, 65534, INT64_MAX - 3 };
	struct frame f = { .opcode = opcodes[draw(seed) % 6] };
	uint64_t bits = draw(seed);

	f.is_final = frame_is_control(&f) || bits % 2 == 0;
	if (frame_is_control(&f))
		f.length = draw(seed) % 126;
	else if (draw(seed) % 2 == 0)
		f.length = edges[draw(seed) % 4] + bits / 2 % 4;
	else
		f.length = draw(seed) >> (1 + bits / 2 % 63);
	for (size_t k = 0; k < 4; k++)
		f.mask[k] = (uint8_t)draw(seed);
	return f;
}

/* Each header comes back as it was written, and each of its prefixes is incomplete. */
static void test_random_headers_come_back(void **)
{
	uint64_t seed = 6455;

	for (int round = 0; round < 20000; round++) {
		struct frame sent = random_frame(&seed), got;
		uint8_t wire[14], own[FRAME_HEADER_MAX];
		size_t n = encode(&sent, wire);

		for (size_t k = 0; k < n; k++)
			assert_int_equal(frame_parse((const char *)wire, k, &got), 0);
		assert_int_equal(frame_parse((const char *)wire, n, &got), n);
		assert_true(got.opcode == sent.opcode && got.is_final == sent.is_final);
		assert_true(got.length == sent.length && memcmp(got.mask, sent.mask, 4) == 0);
		assert_int_equal(frame_write_header(sent.opcode, sent.length, own), n - 4);
		wire[0] |= 0x80;
		wire[1] &= 0x7f;
		assert_memory_equal(own, wire, n - 4);
	}
}

/* At any length and alignment, and without touching the bytes around the payload. */
static void test_random_payloads_are_unmasked(void **)
{
	uint64_t seed = 7395;

	for (int round = 0; round < 2000; round++) {
		struct frame f = random_frame(&seed);
		uint8_t plain[320], wire[sizeof plain];
		size_t start = draw(&seed) % 9;

		f.length %= 300;
		for (size_t k = 0; k < sizeof plain; k++)
			plain[k] = wire[k] = (uint8_t)draw(&seed);
		for (size_t k = 0; k < f.length; k++)
			wire[start + k] ^= f.mask[k % 4];
		frame_unmask(&f, (char *)wire + start);
		assert_memory_equal(wire, plain, sizeof plain);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = { cmocka_unit_test(test_the_masked_examples_are_read),
		cmocka_unit_test(test_the_unmasked_examples_are_written),
		cmocka_unit_test(test_protocol_errors), cmocka_unit_test(test_random_headers_come_back),
		cmocka_unit_test(test_random_payloads_are_unmasked) };

	return cmocka_run_group_tests(tests, NULL, NULL);
}
