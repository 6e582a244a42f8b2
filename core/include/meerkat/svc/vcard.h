/*
 * meerkat/svc/vcard.h - "svc:vcard/1": people's vCards (XEP-0054), for other plugins
 *
 * Functions take the instance that mk_service_get gave, and run in jobs. user: bare, of this server.
 * They return 0, -MK_EAGAIN or -MK_EIO if storage can't be used, and what is told below.
 */
#ifndef MK_SVC_VCARD_H
#define MK_SVC_VCARD_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* The searchable fields, each with its name in XEP-0055 and its label. */
#define MK_VCARD_FIELDS(X)                                                 \
	X(USER, "user", "User")                                                \
	X(FN, "fn", "Full Name")                                               \
	X(FIRST, "first", "Given Name")                                        \
	X(MIDDLE, "middle", "Middle Name")                                     \
	X(LAST, "last", "Family Name")                                         \
	X(NICK, "nick", "Nickname")                                            \
	X(BDAY, "bday", "Birthday")                                            \
	X(CTRY, "ctry", "Country")                                             \
	X(LOCALITY, "locality", "City")                                        \
	X(EMAIL, "email", "Email")                                             \
	X(ORGNAME, "orgname", "Organization Name")                             \
	X(ORGUNIT, "orgunit", "Organization Unit")
#define MK_VCARD_FIELD_ENUM(id, name, label) MK_VCARD_##id,
enum mk_vcard_field { MK_VCARD_FIELDS(MK_VCARD_FIELD_ENUM) MK_VCARD_FIELD_COUNT };

struct mk_vcard_person {
	const char *jid;               /* bare                                  */
	struct mk_str field[MK_VCARD_FIELD_COUNT];     /* n 0: empty            */
};
struct mk_vcard_search {
	uint32_t size;
	/* Words; each must begin a word of the same field, whatever the case. n 0: any value. */
	struct mk_str field[MK_VCARD_FIELD_COUNT];
	/* Exclusive bounds: names of users; n 0: open. People come in the order of these names. */
	struct mk_str after, before;
	bool backward;
	uint32_t limit;
	/* Who searches, or NULL. People who block this address are left out. */
	const struct mk_jid *asker;
};

struct mk_vcard_svc {
	uint32_t size;
	/* Lives in the job's arena. -MK_ENOENT: user has none. */
	int (*get)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		struct mk_elem **out);
	/* Replaces the whole; NULL removes it. Contacts see a new picture at once (XEP-0153). */
	int (*set)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *vcard);
	/* Calls fn for each match, which lives in the job's arena. *more_out is true if the limit cut
	 * off the results. -MK_EINVAL: the search has no words.
	 * -MK_ELIMIT: it takes too long. */
	int (*search)(struct mk_inst *i, struct mk_store *st, struct mk_str domain,
		const struct mk_vcard_search *s, void (*fn)(void *arg, const struct mk_vcard_person *p),
		void *arg, bool *more_out);
	/* set(), for a plugin that has the data from outside, such as a directory. The copies in
	 * PEP follow, as after the user's own change. words: as of mk_vcard_source_svc.merge, or empty. */
	int (*set_from)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *vcard, const struct mk_inst *source, struct mk_str words);
};

/* "svc:vcard-watch/1": offer it to be notified of each vCard that was stored or removed, in the same
 * job. */
struct mk_vcard_change {
	uint32_t size;
	const struct mk_jid *user;     /* bare                                  */
	const struct mk_elem *vcard;   /* NULL: it was removed                  */
	/* SHA-1 of the picture in hexadecimal digits, now and before; "": there is none. */
	const char *photo, *photo_before;
	bool by_plugin;                /* mk_vcard_svc.set, not the user or an operator */
	const struct mk_elem *before;  /* the previous vCard, or NULL */
	const char *source;            /* the plugin that has it from outside, or NULL */
};
/* Whether a plugin has only copied this from another place of the server. */
static inline bool mk_vcard_change_is_copy(const struct mk_vcard_change *c)
{
	return c->by_plugin && c->source == NULL;
}
struct mk_vcard_watch_svc {
	uint32_t size;
	void (*changed)(struct mk_inst *i, struct mk_store *st, const struct mk_vcard_change *c);
};

/* "svc:vcard-view/1": adds to the public vCard what only some askers may see. The owner gets the
 * public one, since her client would store the additions with its next change. */
struct mk_vcard_view_svc {
	uint32_t size;
	/* *vcard is NULL if the user has none. It may be replaced with one in the job's arena. */
	int (*extend)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_jid *asker, struct mk_elem **vcard);
};

/* "svc:vcard-source/1": for the one plugin of a host type whose fields users can't change. */
struct mk_vcard_source_svc {
	uint32_t size;
	/* Called before anybody else's vCard is stored. It may replace *vcard with one in the job's arena.
	 * That and `before` are NULL for none. *words_out: text of private fields, for the search index. */
	int (*merge)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_elem *before, const struct mk_elem **vcard, struct mk_str *words_out);
	/* Called for each candidate of a search. It fills in the private fields that asker, who may be NULL,
	 * can see. Returns 1, 0 to hide the person, or an error. The e-mail field may have
	 * several addresses, one a line. */
	int (*found)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user,
		const struct mk_jid *asker, struct mk_vcard_person *p);
};

MK_END_DECLS
#endif
