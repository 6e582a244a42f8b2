/*
 * muc/search.h - channel search (XEP-0433), also in the namespace of its predecessor, Muclumbus
 */
#ifndef MUC_SEARCH_H
#define MUC_SEARCH_H

#include "storage.h"

#define NS_CHANNEL_SEARCH "urn:xmpp:channel-search:0:search"
#define NS_MUCLUMBUS      "https://xmlns.zombofant.net/muclumbus/search/1.0"

/* ---- search_form.c: the protocol's elements; any thread ---------------------------------- */

enum { SEARCH_WORDS = 16 };

struct search_query {
	const char *word[SEARCH_WORDS];        /* case-folded; all have to occur */
	uint32_t words;
	int64_t min_users;
	bool in_name, in_description, in_address, wants_rooms, sorts_by_address;
};

struct mk_elem *search_form(struct mk_arena *a, const char *xmlns);
/* Reads the submitted form x. False: q has been answered with an error. */
bool search_read(struct mk_iq_req *q, const struct mk_elem *x, struct search_query *out);
bool search_matches(const struct search_query *s, const struct channel *c, struct mk_arena *scratch);
void search_add_item(struct mk_arena *a, struct mk_elem *result, const struct channel *c);
void search_refuse_rate(struct mk_iq_req *q, int seconds);

/* ---- search.c ---------------------------------------------------------------------------- */

#define CHANNELS "channels"            /* the cluster message for channels_asked */
mk_cluster_fn channels_asked;
enum mk_verdict search_iq(struct mk_inst *i, struct mk_iq_req *q);

#endif
