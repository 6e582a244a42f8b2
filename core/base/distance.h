/*
 * base/distance.h - how far two spellings are apart, for "did you mean"
 */
#ifndef MK_BASE_DISTANCE_H
#define MK_BASE_DISTANCE_H

#include <ctype.h>
#include <stddef.h>

#define MK_DISTANCE_WORD_MAX 64

static inline unsigned mk_least(unsigned a, unsigned b)
{
	return a < b ? a : b;
}

/* Optimal string alignment: insert, delete, change, swap of neighbours. Case does not count. b_n is at most
 * MK_DISTANCE_WORD_MAX. */
static inline unsigned mk_distance(const char *a, size_t a_n, const char *b, size_t b_n)
{
	unsigned row[3][MK_DISTANCE_WORD_MAX + 1];

	for (size_t j = 0; j <= b_n; j++)
		row[0][j] = (unsigned)j;
	for (size_t i = 1; i <= a_n; i++) {
		unsigned *now = row[i % 3], *up = row[(i + 2) % 3], *up2 = row[(i + 1) % 3];
		now[0] = (unsigned)i;
		for (size_t j = 1; j <= b_n; j++) {
			int x = tolower((unsigned char)a[i - 1]), y = tolower((unsigned char)b[j - 1]);
			now[j] = mk_least(mk_least(now[j - 1], up[j]) + 1, up[j - 1] + (x != y));
			if (i > 1 && j > 1 && x == tolower((unsigned char)b[j - 2]) &&
				tolower((unsigned char)a[i - 2]) == y)
				now[j] = mk_least(now[j], up2[j - 2] + 1);
		}
	}
	return row[a_n % 3][b_n];
}

#endif
