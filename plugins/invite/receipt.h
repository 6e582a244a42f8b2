/*
 * invite/receipt.h - which browser has used a link, so that a double tap or a reload shows the success again
 *
 * A browser is known by a random cookie. A receipt is found only with that cookie and the link's token, and
 * neither is stored. The functions with a store run in jobs, and may also return -MK_EAGAIN or -MK_EIO.
 */
#ifndef INVITE_RECEIPT_H
#define INVITE_RECEIPT_H

#include <meerkat/svc/http.h>

struct receipt {
	const char *domain, *token;
	const char *browser; /* from receipt_browser; NULL: it gets no receipt */
	/* The rest is set by receipt_read. */
	const char *account; /* that was made or reset; NULL: there is no receipt */
	uint32_t flags;      /* of the invitation */
	int64_t digest;
	uint64_t version;
};

extern const struct mk_table receipt_table;

/* The value of the request's cookie, or NULL. */
const char *receipt_browser(const struct mk_http *h, struct mk_http_req *r);
void receipt_set_cookie(const struct mk_http *h, struct mk_http_req *r);

/* If another request of this browser is using the link, it waits a few seconds for the result. */
int receipt_read(struct mk_store *st, struct receipt *x);
/* Whether the form had these values when it succeeded. */
bool receipt_matches(const struct receipt *x, const char *username, const char *password);
/* After receipt_read, and before the link is used. -MK_ECONFLICT: another request has begun meanwhile. */
int receipt_begin(struct mk_store *st, struct receipt *x, const char *username, const char *password);
/* Stores x->account and x->flags, or deletes the receipt if the account is NULL. */
void receipt_end(struct mk_store *st, const struct receipt *x);
void receipt_expire(struct mk_store *st);

#endif
