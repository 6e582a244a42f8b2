/*
 * ctl/json_numbers.h - the shortest spelling of the fractions in a JSON text
 */
#ifndef MK_CTL_JSON_NUMBERS_H
#define MK_CTL_JSON_NUMBERS_H

#include <jansson.h>

/* jansson 2.14 writes every fraction with 17 digits, so 19.99 becomes 19.989999999999998. This gives each
 * the fewest digits that read back as the same value. text is what jansson wrote, with a 0 after its n
 * bytes. It is changed in place, and the result is its new length. */
size_t mk_json_shorten_numbers(char *text, size_t n);
/* json_dumps, with that applied. */
char *mk_json_dumps(const json_t *value, size_t flags);

#endif
