/*
 * invite/page.h - what page.c, which handles a request, gives html.c, which writes the response
 */
#ifndef INVITE_PAGE_H
#define INVITE_PAGE_H

#include "../lib/html-page/html-page.h"
#include "invite.h"
#include "texts.h"

#define FULL_NAME_MAX 60               /* UTF-16 units, as browsers count; each takes up to 3 bytes */

struct page {
	struct html html;
	const struct mk_http_page_link *pages;
	struct mk_arena *arena;        /* the request's                         */
	const char *const *texts;      /* by enum text                          */
	const char *domain;
	const char *link;              /* for the QR code                       */
	const char *username;          /* for the form                          */
	const char *full_name;         /* likewise; NULL: the form does not ask for it */
	/* The path of the web chat, and of a page with the shared login; or NULL. */
	const char *chat, *login_page;
	bool has_form, stays_logged_in;
	int64_t password_min;
};

void html_invitation(const struct page *p, const struct invite *v);
/* For a reset link, and after input that was refused. error is one of p->texts, or NULL. */
void html_form(const struct page *p, const struct invite *v, const char *error);
/* session: the secret of a limited one, or NULL. */
void html_done(const struct page *p, const struct invite *v, const struct mk_jid *user, const char *session);
/* Also sets the status. -MK_ENOENT: the link is not valid. */
void html_failure(const struct page *p, int err);

#endif
