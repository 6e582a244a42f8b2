/*
 * meerkat/carry.h - work that has to be done in another region
 *
 * An account's credentials, sessions and data are in its home region only (meerkat/region.h). The core
 * carries clients' streams and operators' commands there by itself. A plugin needs this header only if it
 * reads another region's data, as a search does.
 */
#ifndef MK_CARRY_H
#define MK_CARRY_H

#include <meerkat/auth.h>
#include <meerkat/command.h>
#include <meerkat/session.h>
#include <meerkat/store.h>
#include <meerkat/transport.h>

MK_BEGIN_DECLS

/* Regions have the numbers 1 to MK_REGION_MAX. A number is the same in all regions, and is never reused. */
#define MK_REGION_MAX 63
#define MK_REGION_NAME 33

/* These are for workers and jobs. Without regions, the first three return 0. */
MK_API unsigned mk_region_here(void);
/* Bit N is set for each other region N. */
MK_API uint64_t mk_region_others(void);
/* The home of an address, or the region in which a domain is placed; 0 if that is not another region. */
MK_API unsigned mk_region_of(const struct mk_jid *j);
MK_API void mk_region_name(unsigned region, char name_out[MK_REGION_NAME]);

/* ---- commands ------------------------------------------------------------------------- */

/*
 * A command runs in the home region of its first address if that is an account, a room or a PubSub service.
 * If it is a domain, an argument called `user` counts instead. Other commands run in the region that was
 * asked. If they take addresses, or are not MK_CMD_HERE, their answer warns that it covers one region. These
 * flags in mk_command.place change that.
 */
enum mk_cmd_regions {
	MK_CMD_NODES = 0xff,           /* a mask: the bits of enum mk_cmd_place */
	MK_CMD_THIS_REGION = 0x100,    /* here, without the warning; it may use mk_cmd_pass_on */
	/* Here, then in each other region. The answer is this region's, and warns of those that failed. */
	MK_CMD_EVERY_REGION = 0x200,
	/* The account is a new one: here, unless it has a home or its domain is placed. */
	MK_CMD_NEW_ACCOUNT = 0x400,
	/* If it names no account: in the home region of the account whose password the asker has shown. */
	MK_CMD_ASKERS_HOME = 0x800,
	/* In its home, then in all others. The home's answer warns of those that failed. */
	MK_CMD_HOME_THEN_ALL = 0x4000,
};
/* For run(), before it has answered anything. True: mk_region_of(j) has run the command instead, and run()
 * has to return 0. */
MK_API bool mk_cmd_pass_on(struct mk_cmd *c, struct mk_store *st, const struct mk_jid *j);
/* For run(): mk_account_exists, in the home region of user. mk_cmd_arg_account uses it. */
MK_API enum mk_auth_answer mk_region_account_exists(struct mk_store *st, const struct mk_jid *user);

/* ---- questions to the same plugin in another region ----------------------------------- */

/* Offer this in start(): mk_service_offer(i, MK_REGION_ANSWERS, 1, &answers). */
#define MK_REGION_ANSWERS "region-answers"
struct mk_region_answers {
	uint32_t size;
	/* In a job. question is unchecked input. Returns 0 or -MK_E...; *answer_out is empty at first, and
	 * may point into st's arena. */
	int (*answer)(struct mk_inst *i, struct mk_store *st, struct mk_str domain, struct mk_str question,
		struct mk_str *answer_out);
};
/*
 * Asks the instance of i's plugin that serves domain in that region. The job waits for a round trip, and 10 s
 * at most, so use mk_region_job or mk_job_threads. domain is empty for a global plugin. *answer_out is in
 * st's arena. Returns the result of `answer`, or: -MK_EAGAIN, the region can't be reached; -MK_ETIMEOUT;
 * -MK_EVERSION, the plugin does not serve the domain there.
 */
MK_API int mk_region_query(struct mk_inst *i, struct mk_store *st, unsigned region, struct mk_str domain,
	struct mk_str question, struct mk_str *answer_out);
/* As mk_job, on threads that are meant to wait for other regions. */
MK_API void mk_region_job(struct mk_inst *i, void (*fn)(struct mk_inst *i, struct mk_store *st, void *data),
	void (*done)(struct mk_inst *i, void *data), void *data);

/* ---- clients that another region serves ----------------------------------------------- */

/*
 * In a handler of an <iq/> before login, or while it holds st: another region handles iq, and those that the
 * client sends after it. The client gets that region's answers, or an error if it can't be reached.
 */
MK_API void mk_stream_carry_request(struct mk_stream *st, unsigned region, const struct mk_elem *iq);
/*
 * Gives up an accepted link that carries no stream. The same plugin accepts it in that region, with the
 * client's address and the settings of one of its listeners. It counts as encrypted there. input is the first
 * that it reads. If nothing comes back, the client gets the text `failure`. All are copied. -MK_EAGAIN: the
 * region can't be reached, or l has come from another one; l is still the caller's.
 */
MK_API int mk_link_carry_to(struct mk_link *l, unsigned region, const char *note, struct mk_str input,
	const char *failure);
/* In that region: the note, of 256 bytes at most. NULL for any other link. */
MK_API const char *mk_link_carried_note(const struct mk_link *l);

/* ---- for the one plugin that connects regions ----------------------------------------- */

/* One end of a carried stream or link. It has a channel, which passes frames in order to the other end. */
struct mk_carried;

/* The plugin, a global one, offers this in start(), as service MK_CARRIER, version 1. */
#define MK_CARRIER "region-carrier"
struct mk_carrier {
	uint32_t size;
	/* As the functions above. */
	unsigned (*here)(void);
	uint64_t (*others)(void);
	unsigned (*region_of)(const struct mk_jid *j);
	void (*name)(unsigned region, char name_out[MK_REGION_NAME]);
	/* As region_of, for MK_CMD_NEW_ACCOUNT. */
	unsigned (*region_for_new)(const struct mk_jid *j);
	/* In a job: has that region call mk_region_answer, or mk_region_run_command if is_command. Returns
	 * as mk_region_query does. */
	int (*call)(struct mk_store *st, unsigned region, bool is_command, struct mk_str request,
		struct mk_str *reply_out, int64_t limit_ms);
	/* Where this region's clients are sent once they have logged in through another one; NULL: they stay.
	 * Valid until the callback returns. */
	const char *(*redirect)(void);

	/* A channel for end, on this worker; NULL if the region can't be reached. */
	void *(*open)(unsigned region, struct mk_carried *end);
	/* One frame of two parts. Neither this nor close calls back. */
	void (*send)(void *channel, struct mk_str head, struct mk_str body);
	/* Sends what is queued first. why is for the log; NULL: an orderly end. */
	void (*close)(void *channel, const char *why);
};

/* The worker that has to take a channel with this first frame. */
MK_API unsigned mk_carried_worker(struct mk_str first);
/* On that worker. NULL, with a static *why_out: the plugin has to close the channel. */
MK_API struct mk_carried *mk_carried_accept(void *channel, struct mk_str first, const char **why_out);
/* A frame, which may be overwritten. This may close the channel. */
MK_API void mk_carried_receive(struct mk_carried *end, struct mk_str frame);
/* The channel has ended, not by close. end must not be used afterwards. */
MK_API void mk_carried_lost(struct mk_carried *end);

/* In a job, for `call` of another region. *reply_out is in st's arena. */
MK_API int mk_region_answer(struct mk_store *st, struct mk_str request, struct mk_str *reply_out);
MK_API int mk_region_run_command(struct mk_store *st, struct mk_str request, struct mk_str *reply_out);

MK_END_DECLS
#endif
