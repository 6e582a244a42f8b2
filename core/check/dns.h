/*
 * check/dns.h - DNS queries for the checks
 *
 * The plugin `names` does not fit here. It need not run, it believes /etc/hosts, and its cache would hide
 * what the operator has just corrected.
 */
#ifndef MK_CHECK_DNS_H
#define MK_CHECK_DNS_H

#include <meerkat/svc/names.h>
#include "check/report.h"

enum mk_dns_type {
	MK_DNS_A = 1, MK_DNS_CNAME = 5, MK_DNS_AAAA = 28, MK_DNS_SRV = 33, MK_DNS_TLSA = 52, MK_DNS_CAA = 257
};
#define MK_DNS_QUERY_MAX 280
#define MK_DNS_HEADER    12

struct mk_dns_record {
	struct mk_dns_record *next;
	const char *host;              /* an address; SRV: the target, "" for the root; CAA: the issuer */
	const char *tag;               /* CAA, in lower case                    */
	uint16_t port;
	struct mk_names_tlsa tlsa;
};
struct mk_dns_answer {
	const char *error;             /* NULL: records is all that there is    */
	struct mk_dns_record *records;
	bool is_alias;
};

/* ---- dns_message.c (RFC 1035 4) ---- */

/* With a random id. Returns its length; 0 if DNS can't have that name. */
size_t mk_dns_write_query(const char *name, enum mk_dns_type type, uint8_t out[MK_DNS_QUERY_MAX]);
struct mk_dns_answer mk_dns_read_answer(struct mk_arena *a, const uint8_t *p, size_t n,
	enum mk_dns_type type);

/* ---- resolver.c ---- */

struct mk_dns_answer mk_dns_query(struct mk_check *c, const char *name, enum mk_dns_type type);
/* IPv4, then IPv6. host may be an address itself, or localhost. */
struct mk_dns_answer mk_dns_addresses(struct mk_check *c, const char *host);

#endif
