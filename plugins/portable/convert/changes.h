/*
 * convert/changes.h - tells which accounts and rooms are as the server has last stored them
 *
 * Each one gets a digest of its XML, which the server keeps with its mark (marks.h). Messages that the mark
 * covers don't count, since they are read only once.
 */
#ifndef MK_CONVERT_CHANGES_H
#define MK_CONVERT_CHANGES_H

#include <meerkat/xml.h>

/* Adds to what the digests of all accounts and rooms depend on. */
void changes_depend_on(const char *text);
/* The same for those of one domain, and of the hosts directly below it. */
void changes_note_domain(const char *domain, const char *text);

/* Before the start tag of an account, a room or a service is written. False: it can't be unchanged. */
bool changes_open(const struct mk_elem *tag, const char *host);
void changes_add(struct mk_str xml);
/* Writes the digest into the open element. Returns an empty element that may stand for it, or NULL. */
const struct mk_elem *changes_close(void);

#endif
