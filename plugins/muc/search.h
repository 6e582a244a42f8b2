/*
 * muc/search.h - channel search (XEP-0433), also in the namespace of its predecessor, Muclumbus
 */
#ifndef MUC_SEARCH_H
#define MUC_SEARCH_H

#include <meerkat/plugin.h>

#define NS_CHANNEL_SEARCH "urn:xmpp:channel-search:0:search"
#define NS_MUCLUMBUS      "https://xmlns.zombofant.net/muclumbus/search/1.0"

/* A public room. No text is NULL. */
struct channel {
	const char *address, *name, *description, *language;
	uint32_t occupants;
	bool is_open;                  /* needs no membership and no password   */
	bool shows_addresses;
	bool is_stored;
};
typedef void channel_fn(void *arg, const struct channel *c);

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

/* ---- its sources ------------------------------------------------------------------------- */

/* The public rooms that are open on this node; stored ones without their texts. fn runs under a lock. */
void listing_channels(const struct mk_inst *i, struct mk_str domain, channel_fn *fn, void *arg);
/* Job. The next public rooms in storage, by address and without occupants. 1: there may be more; 0; or a
 * failure. *after is NULL at first, and then in a. */
int store_channels(struct mk_store *st, struct mk_str domain, struct mk_arena *a, const char **after,
	channel_fn *fn, void *arg);

#endif
