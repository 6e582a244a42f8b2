/*
 * stream/sasl.h - one SASL exchange, for sasl.c and carry_login.c
 */
#ifndef MK_STREAM_SASL_H
#define MK_STREAM_SASL_H

#include "account/account.h"
#include "stream/stream.h"

#define MK_NOTE_CREDENTIAL "credential-id"     /* credential.c; it goes between nodes */

struct mk_sasl {
	struct mk_stream *stream;      /* NULL: gone                            */
	struct mk_arena *arena;        /* it lives in it                        */
	const struct mk_mech *mech;
	struct mk_inst *inst;          /* entered                               */
	struct mk_move move;           /* the source it waits for, entered      */
	void *state;
	struct mk_jid *user;           /* ref                                   */
	struct mk_jid *named;          /* ref: the account, before that is proved */
	const char *claimed;           /* who it says it is; for the log        */
	enum mk_auth_answer heard;     /* of that account, if not MK_AUTH_YES   */
	struct mk_str say, data;
	bool said, has_data, sasl2, in_job;
	bool is_carried;               /* it goes on in the account's home region */
	unsigned steps_with_data;
	mk_usec began;                 /* 0: it began elsewhere                 */
	bool has_password;             /* the client has proved to know it      */
	bool has_saved_secret;         /* of PLAIN: mk_login_is_saved           */
	bool takes_only_saved;         /* mk_sasl_takes_only_saved              */
	const char *condition;
	struct mk_str exporter, end_point;     /* p NULL: none                  */
	bool binding_offered;
	struct mk_str offer, domain;
	struct mk_str *certificates;   /* of the client; ends with n 0. NULL: of no use here */
	const struct mk_elem *request; /* NULL: not SASL2                       */
	struct mk_elem *answers;       /* mk_sasl_answer's, or NULL             */
	struct mk_elem *notes;         /* mk_sasl_note's, or NULL               */
	enum mk_sasl_result result;
	struct mk_job job;
};

/* ---- sasl.c --------------------------------------------------------------------------- */

/* Whether the client's connection has TLS that ends at this server, in whichever region. */
bool mk_sasl_has_tls(const struct mk_stream *st);
/* Adds a copy of SASL2's request to parent, without what may be a password. */
struct mk_elem *mk_sasl_add_request(struct mk_elem *parent, const struct mk_elem *request);
/* Ends the exchange with a failure. reason is for the log, and may be NULL. */
void mk_sasl_refuse(struct mk_stream *st, const char *condition, const char *reason);
/* The home region has ended the exchange and told the client. attempts: its count of failed ones. */
void mk_sasl_failed_at_home(struct mk_stream *st, uint16_t attempts);
/* Another region has checked that the client is account. e is what mk_sasl_hand_over wrote there. */
void mk_sasl_take_verified(struct mk_stream *st, const struct mk_elem *e, const struct mk_jid *account);

/* ---- stream.c ------------------------------------------------------------------------- */

/* Closes this worker's streams that are in an exchange with a mechanism of m. Returns their number. */
unsigned mk_streams_end_exchanges(const struct mk_module *m);

/* ---- carry_login.c -------------------------------------------------------------------- */

/* Between steps. is_verified: the mechanism has succeeded. True: the exchange does not go on here. It has
 * failed, or st is blocked until the account's home region reports. */
bool mk_carry_login(struct mk_stream *st, bool is_verified);
void mk_sasl_home_is_unreachable(struct mk_stream *st);
/* After a success. True: the client was told to connect to this region, and st is closed. */
bool mk_carry_redirect(struct mk_stream *st);
/* What the entry of a carried stream has told. */
bool mk_attempt_has_tls(const struct mk_stream *st);
bool mk_attempt_has_certificate(const struct mk_stream *st);
/* Sets x's channel bindings, certificates and offer. */
void mk_attempt_read(const struct mk_stream *st, struct mk_sasl *x);

#endif
