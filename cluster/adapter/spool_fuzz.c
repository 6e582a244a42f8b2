/*
 * adapter/spool_fuzz.c - any bytes as a file of the spool
 *
 * A fuzzer can't guess checksums. So the input also becomes two records, which must come back, and a
 * copy that is cut off or has a changed byte must give no other record.
 */
#include "base/assert.h"
#include "cluster/adapter/spool.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

/* Counts the records, each of which must equal `wanted` unless that is empty. */
static unsigned read_all(const char *p, size_t n, struct mk_str wanted)
{
	char *copy = mk_realloc(NULL, n + (n == 0));
	struct mk_str rest = { memcpy(copy, p, n), n }, record;
	unsigned found = 0;

	for (; mk_spool_next_record(&rest, &record); found++) {
		mk_assert(record.p > copy && record.p + record.n < rest.p && rest.p + rest.n == copy + n);
		mk_assert(wanted.n == 0 || mk_str_eq(record, wanted));
	}
	mk_free(copy);
	return found;
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	const struct mk_str bytes = { (const char *)p, n };
	struct mk_buf file = { 0 };

	if (n < 2)
		return 0;
	read_all(bytes.p, n, MK_STR_NONE);

	mk_spool_add_record(&file, bytes);
	mk_spool_add_record(&file, bytes);
	const size_t at = ((size_t)p[0] << 8 | p[1]) % file.n;

	mk_assert(read_all(file.p, file.n, bytes) == 2);
	mk_assert(read_all(file.p, at, bytes) == at / (file.n / 2));
	file.p[at] = (char)(file.p[at] ^ 1 << p[n - 1] % 8);
	mk_assert(read_all(file.p, file.n, bytes) == at / (file.n / 2));
	mk_buf_free(&file);
	return 0;
}
