/*
 * firewall/phrases_fuzz.c - three phrases and a text, one on each line. For ASCII, strcasestr has to agree.
 */
#include <assert.h>

#include "phrases.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t n)
{
	char *input = mk_strndup((const char *)data, n < MAX_PHRASE_BYTES ? n : MAX_PHRASE_BYTES);
	char *text = input;
	struct rule_set found = { 0 };
	struct mk_conf_list lists[3];
	const char *phrase[3];
	struct phrases *p;
	bool is_ascii = true;
	uint32_t rules = 0;

	for (size_t k = 0; k < n; k++)
		is_ascii &= data[k] < 0x80;
	for (; rules < 3 && *text != '\n' && strchr(text, '\n') != NULL; rules++) {
		phrase[rules] = strsep(&text, "\n");
		lists[rules] = (struct mk_conf_list){ &phrase[rules], 1 };
	}
	p = phrases_new(lists, rules);
	phrases_search(p, mk_strz(text), &found);
	for (uint32_t k = 0; is_ascii && k < rules; k++)
		assert(rule_set_has(&found, k) == (strcasestr(text, phrase[k]) != NULL));
	phrases_free(&p);
	mk_free(input);
	return 0;
}
