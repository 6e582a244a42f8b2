/*
 * meerkat/svc/registration.h - "registration/1": the rules of the plugin register, for web pages
 */
#ifndef MK_SVC_REGISTRATION_H
#define MK_SVC_REGISTRATION_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

/* Regions send each other these numbers. */
enum mk_registration_result {
	MK_REGISTRATION_OK,
	MK_REGISTRATION_LATER,         /* a rate limit, or storage is unavailable */
	MK_REGISTRATION_REFUSED,       /* the token does not allow it, or passwords are kept elsewhere */
	MK_REGISTRATION_NAME_INVALID,
	MK_REGISTRATION_NAME_TAKEN,    /* or reserved                           */
	MK_REGISTRATION_PASSWORD_SHORT,
	MK_REGISTRATION_PASSWORD_LONG,
	MK_REGISTRATION_PASSWORD_WEAK,
	MK_REGISTRATION_PASSWORD_INVALID,
};

struct mk_registration_svc {
	uint32_t size;
	/* Whether a visitor with this IP address may send a new password. Any thread. */
	bool (*is_open_for)(struct mk_inst *i, const char *address, bool is_encrypted);
	/* The smallest length of a password, in characters. Any thread. */
	int64_t (*password_min)(struct mk_inst *i);
	/* In a job: creates the account or, with the token of a reset link, replaces its password. The caller
	 * has checked is_open_for, and that the token is valid (svc/invites.h). */
	enum mk_registration_result (*submit)(struct mk_inst *i, struct mk_store *st,
		const struct mk_jid *user, struct mk_str password, const char *token, const char *address);
	/* In a job: sends the welcome message to an account that a command has created. */
	void (*welcome)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
};

MK_END_DECLS
#endif
