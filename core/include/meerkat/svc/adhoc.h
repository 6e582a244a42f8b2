/*
 * meerkat/svc/adhoc.h - "adhoc-commands": commands that users find in their clients' menus
 * (XEP-0050), of any plugin
 *
 * A plugin offers a table of them in start(): mk_service_offer(i, "adhoc-commands", 1, &commands).
 * The adhoc plugin, if the host type has it, lists them, keeps their sessions, and calls. They are
 * withdrawn with the instance, and nothing is lost where there is no adhoc plugin.
 *
 * A command keeps no state. Each form that it sends is a stage, 0 first; when the client has filled
 * it in, run() is called for the next one, and sees all that was submitted so far. One that sends no
 * form has completed:
 *
 *	static int run(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c,
 *		struct mk_store *st)
 *	{
 *		if (h->stage(c) == 0) {
 *			h->field(h->form(c, "Greeting", NULL), "name", "text-single", "Your name", NULL);
 *			h->go_on(c, MK_ADHOC_COMPLETE);
 *			return 0;
 *		}
 *		if (h->value(c, "name", 0).n == 0)
 *			return h->fail(c, MK_ERR_BAD_REQUEST, "A name is needed.");
 *		h->note(c, MK_ADHOC_INFO, "Hello.");
 *		return 0;
 *	}
 */
#ifndef MK_SVC_ADHOC_H
#define MK_SVC_ADHOC_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_adhoc_call;          /* one step of a command for one client      */

enum mk_adhoc_where {
	MK_ADHOC_HOST = 1,             /* at the domain: for its users          */
	MK_ADHOC_ACCOUNT = 2,          /* at an account: for its owner          */
	MK_ADHOC_SERVICE = 4,          /* at the services that the plugin claims, if they
	                                * have a name (claim.h): for the domain's users */
};
/* A command with `may` that is only at the domain counts as an administrator's, and is closed to
 * sessions with a further password (meerkat/credential.h). This bit in `where` opens it to them. */
#define MK_ADHOC_ANY_LOGIN 0x100
/* In `where`: it deletes data, so the web chat's password, which scripts can read, won't do. */
#define MK_ADHOC_DELETES 0x200
enum mk_adhoc_action { MK_ADHOC_NEXT = 1, MK_ADHOC_COMPLETE = 2 };
enum mk_adhoc_note { MK_ADHOC_INFO, MK_ADHOC_WARN, MK_ADHOC_ERROR };

/* What run() does with a call. Strings and elements live until it returns; what it gives is
 * copied. */
struct mk_adhoc {
	uint32_t size;
	/* ---- the request ---- */
	const struct mk_jid *(*from)(const struct mk_adhoc_call *c);   /* full      */
	const struct mk_jid *(*to)(const struct mk_adhoc_call *c);
	struct mk_arena *(*arena)(struct mk_adhoc_call *c);
	unsigned (*stage)(const struct mk_adhoc_call *c);
	/* The client wants no further forms, though it was offered some. */
	bool (*is_last)(const struct mk_adhoc_call *c);
	/*
	 * The n-th value (from 0) of a field of the last form that had it; p NULL if there is none.
	 * Also what was said in this very stage, if the client has come back to it: a form may
	 * show it again.
	 */
	struct mk_str (*value)(const struct mk_adhoc_call *c, const char *var, uint32_t n);
	/* ---- the answer ---- */
	/* <x type='form'/> (XEP-0004) of this stage; instructions may be NULL. */
	struct mk_elem *(*form)(struct mk_adhoc_call *c, const char *title, const char *instructions);
	/* Adds a field; type, label and value may be NULL. For further values and options,
	 * mk_elem_add_text() and the like on what it returns. */
	struct mk_elem *(*field)(struct mk_elem *x, const char *var, const char *type,
		const char *label, const char *value);
	/* The form is to be filled in, and then: enum mk_adhoc_action, one or both. Back it may
	 * always go. Without this the command has completed. */
	void (*go_on)(struct mk_adhoc_call *c, uint32_t actions);
	void (*note)(struct mk_adhoc_call *c, enum mk_adhoc_note type, const char *text);
	/* <command/>, for payloads of other kinds: tables (<x type='result'/>), links. */
	struct mk_elem *(*command)(struct mk_adhoc_call *c);
	/* An error (enum mk_stanza_error) instead; text, for people, may be NULL. The client may
	 * submit the stage again. MK_ERR_BAD_REQUEST: the form can't be taken as it is. Returns
	 * what run() returns. */
	int (*fail)(struct mk_adhoc_call *c, uint16_t error, const char *text);
	/*
	 * Runs a command of the server (mk_command_run_for, command.h), and then run() again
	 * for the same stage. Returns what run() returns. The answers in this stage, in their order:
	 * told(c, 0), told(c, 1); NULL: it was not asked for yet.
	 */
	int (*ask)(struct mk_adhoc_call *c, const struct mk_jid *domain, const char *command,
		struct mk_json *args);
	const struct mk_json *(*told)(const struct mk_adhoc_call *c, uint32_t n);
	/* See mk_adhoc_ask_as_user. */
	int (*ask_as_user)(struct mk_adhoc_call *c, const char *command, struct mk_json *args);
};

/* ask() with only the rights of the client's own account. If the command fails, the client gets
 * its error, and run() is not called again. If it deletes, also set MK_ADHOC_DELETES. */
static inline int mk_adhoc_ask_as_user(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *command,
	struct mk_json *args)
{
	return h->ask_as_user(c, command, args);
}

struct mk_adhoc_command {
	uint32_t where;                /* enum mk_adhoc_where                   */
	const char *node, *name;       /* unique; for people                    */
	/* Who sees it and may use it; any thread. NULL: whom `where` says. */
	bool (*may)(struct mk_inst *i, const struct mk_jid *asker);
	/* In a job. 0, what fail() returned, or -MK_E...: internal-server-error, wait. */
	int (*run)(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c,
		struct mk_store *st);
};
struct mk_adhoc_commands {
	uint32_t size, n, command_size;        /* sizeof *v                     */
	const struct mk_adhoc_command *v;
};
#define MK_ADHOC_COMMANDS(v) { sizeof(struct mk_adhoc_commands), sizeof(v) / sizeof(v)[0], \
	sizeof(struct mk_adhoc_command), v }

MK_END_DECLS
#endif
