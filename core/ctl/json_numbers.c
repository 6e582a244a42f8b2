/*
 * ctl/json_numbers.c - the shortest spelling of the fractions in a JSON text
 */
#include "ctl/json_numbers.h"

#include <float.h>
#include <stdlib.h>
#include <string.h>

/* at is just after the opening quote. */
static char *after_string(char *at)
{
	while (*(at += strcspn(at, "\"\\")) == '\\')
		at += 2;
	return at + 1;
}

/* Returns the number's new length. */
static size_t shorten(char *number, size_t n)
{
	json_t *value = json_real(strtod(number, NULL));

	for (int digits = DBL_DIG; digits < DBL_DECIMAL_DIG; digits++) {
		char text[32] = "";
		size_t length = json_dumpb(value, text, sizeof text - 1,
			JSON_ENCODE_ANY | JSON_REAL_PRECISION(digits));

		if (length < n && strtod(text, NULL) == json_real_value(value)) {
			memcpy(number, text, length);
			n = length;
			break;
		}
	}
	json_decref(value);
	return n;
}

size_t mk_json_shorten_numbers(char *text, size_t n)
{
	char *to = text, *kept = text; /* what lies from `kept` on has yet to be moved to `to` */

	for (char *at = text; *(at += strcspn(at, "\".")) != '\0';) {
		if (*at == '"') {
			at = after_string(at + 1);
			continue;
		}
		char *number = at;

		while (number > kept && number[-1] >= '0' && number[-1] <= '9')
			number--;
		at += strspn(at, "0123456789.e+-");
		size_t length = (size_t)(number - kept) + shorten(number, (size_t)(at - number));

		memmove(to, kept, length);
		to += length;
		kept = at;
	}
	if (to != kept)
		memmove(to, kept, (size_t)(text + n - kept) + 1);
	return n - (size_t)(kept - to);
}

char *mk_json_dumps(const json_t *value, size_t flags)
{
	char *text = json_dumps(value, flags);

	if (text != NULL)
		mk_json_shorten_numbers(text, strlen(text));
	return text;
}
