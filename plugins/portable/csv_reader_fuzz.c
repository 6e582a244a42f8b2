/*
 * portable/csv_reader_fuzz.c - any text as a table
 *
 * Each cell lies within the text and ends with a NUL, and the records have rising line numbers.
 */
#include "csv_reader.h"

#include <assert.h>
#include <string.h>

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	char *text = mk_strndup(n != 0 ? (const char *)p : "", n);
	const char *end = text + strlen(text);
	struct csv table = csv_open(text);
	struct csv_record r;

	for (int64_t last = 0; csv_next(&table, &r); last = r.number) {
		assert(r.number > last && r.filled != 0 && r.filled <= r.n);
		for (uint32_t k = 0; k < r.n && k < CSV_COLUMNS; k++) {
			const struct mk_str cell = r.cell[k].text;

			assert(cell.p >= text && cell.p + cell.n <= end && strlen(cell.p) == cell.n);
		}
	}
	csv_close(&table);
	mk_free(text);
	return 0;
}
