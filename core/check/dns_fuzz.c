/*
 * check/dns_fuzz.c - any bytes as a resolver's answer
 */
#include <assert.h>
#include "check/dns.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	static const enum mk_dns_type types[] = { MK_DNS_A, MK_DNS_AAAA, MK_DNS_SRV, MK_DNS_TLSA,
		MK_DNS_CAA };
	struct mk_arena *a = mk_arena_new();

	for (size_t i = 0; i < sizeof types / sizeof types[0]; i++) {
		struct mk_dns_answer answer = mk_dns_read_answer(a, p, n, types[i]);

		for (const struct mk_dns_record *r = answer.records; r != NULL; r = r->next)
			assert(strlen(r->host) < 254 && strpbrk(r->host, " \n'<") == NULL);
	}
	mk_arena_free(&a);
	return 0;
}
