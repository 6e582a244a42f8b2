/*
 * For test_hooks.py: has a handler for each hook about services, other servers, accounts, logins and rooms.
 *
 * Each call appends a line with tab-separated fields to `file`. A message whose body has "HOOK:ACTION" is
 * refused, dropped, edited or replaced by that hook, or waits in a job while the file `gate` exists.
 * The plugin also has rooms of its own, at own.@HOST@, and raises the hooks for them.
 */
#include <fcntl.h>
#include <meerkat/plugin.h>
#include <stdarg.h>
#include <stdio.h>
#include <unistd.h>

#define NS "urn:example:observer"
#define GATE_STEPS 6000                /* of 5 ms                               */

struct settings { const char *file, *gate; };
static const struct mk_conf_item items[] = {
	MK_CONF_STR(struct settings, file, "", "Where calls are recorded."),
	MK_CONF_STR(struct settings, gate, "", "Jobs wait while this file exists."),
	{ 0 }
};
static const struct mk_conf_schema schema = MK_CONF_SCHEMA(struct settings, items);

static __attribute__((format(printf, 2, 3))) void record(struct mk_inst *i, const char *format, ...)
{
	const struct settings *c = mk_inst_conf(i);
	int fd = open(c->file, O_WRONLY | O_APPEND | O_CREAT | O_CLOEXEC, 0600), n;
	char line[4096];
	va_list ap;

	va_start(ap, format);
	n = vsnprintf(line, sizeof line, format, ap);
	va_end(ap);
	if (n >= (int)sizeof line || write(fd, line, (size_t)n) != n)
		mk_log(i, MK_ERROR, "a call can't be recorded", "file=%s", c->file);
	close(fd);
}

static const char *or_dash(const char *text) { return text != NULL ? text : "-"; }

/* ---- filters ---------------------------------------------------------------------------- */

static void wait_at_gate(struct mk_inst *i, struct mk_ev_stanza *ev, struct mk_store *, void *hook)
{
	const struct settings *c = mk_inst_conf(i);

	record(i, "job\t%s\t%s\n", (const char *)hook, mk_jid_full(ev->from));
	for (int k = 0; k < GATE_STEPS && access(c->gate, F_OK) == 0; k++)
		usleep(5000);
}

static enum mk_verdict mark(struct mk_inst *, struct mk_ev_stanza *ev, void *hook)
{
	mk_elem_set(mk_ev_add(ev, "seen", NS), "by", hook);
	return MK_NEXT;
}

static void replace(struct mk_ev_stanza *ev)
{
	struct mk_stanza *s = mk_stanza_new(MK_MESSAGE, mk_elem_attr(mk_stanza_elem(ev->stanza), "type"),
		ev->from, ev->to);

	mk_elem_add_text(mk_stanza_root(s), "body", NULL, MK_STR("replaced"));
	mk_ev_replace(ev, &s);
}

static enum mk_verdict filter(struct mk_inst *i, struct mk_ev_stanza *ev, const char *hook)
{
	const struct mk_elem *e = mk_stanza_elem(ev->stanza);
	struct mk_str text = mk_elem_child_text(e, "body", NULL);
	const char *body = mk_arena_strndup(mk_turn_arena(), text.n != 0 ? text.p : "", text.n);
	const char *action = strstr(body, hook);

	record(i, "%s\t%s\t%s\t%s\t%s\n", hook, mk_elem_name(e), mk_jid_full(ev->from),
		mk_jid_full(ev->to), body);
	if (mk_elem_child(e, "refuse", NS) != NULL)
		return mk_ev_refuse(ev, MK_ERR_POLICY_VIOLATION, hook);
	if (action == NULL)
		return MK_NEXT;
	action += strlen(hook);
	if (strncmp(action, ":refuse", 7) == 0)
		return mk_ev_refuse(ev, MK_ERR_POLICY_VIOLATION, hook);
	if (strncmp(action, ":drop", 5) == 0)
		return MK_DROP;
	if (strncmp(action, ":job", 4) == 0)
		return mk_ev_job_then(ev, wait_at_gate, mark, (void *)hook);
	if (strncmp(action, ":replace", 8) == 0)
		replace(ev);
	return mark(i, ev, (void *)hook);
}

static enum mk_verdict on_service(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return filter(i, ev, "stanza_service");
}

static enum mk_verdict on_s2s_in(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return filter(i, ev, "s2s_in");
}

static enum mk_verdict on_s2s_out(struct mk_inst *i, struct mk_ev_stanza *ev)
{
	return filter(i, ev, "s2s_out");
}

/* A stored handler, behind the inline one. */
static enum mk_verdict known_recipient(struct mk_inst *, struct mk_ev_stanza *ev, struct mk_store *st)
{
	return mk_account_exists(st, ev->to) == MK_AUTH_UNKNOWN
		? mk_ev_refuse(ev, MK_ERR_ITEM_NOT_FOUND, "no such account") : MK_NEXT;
}

/* ---- notifications ---------------------------------------------------------------------- */

static void on_created(struct mk_inst *i, const struct mk_ev_account *ev, struct mk_store *st)
{
	record(i, "account_created\t%s\t%s\n", mk_jid_full(ev->jid),
		mk_account_exists(st, ev->jid) != MK_AUTH_UNKNOWN ? "exists" : "missing");
}

static void on_login_failed(struct mk_inst *i, const struct mk_ev_login *ev)
{
	static const char *const reasons[] = { "-", "credentials", "no-account", "suspended", "unavailable",
		"aborted", "protocol" };

	record(i, "login_failed\t%s\t%s\t%s\t%s\t%s\t%s\n", ev->protocol, or_dash(ev->mechanism),
		or_dash(ev->name), reasons[ev->reason], ev->condition, ev->address);
}

static void record_room(struct mk_inst *i, const struct mk_ev_room *ev)
{
	static const char *const reasons[] = { "entered", "self", "kicked", "banned", "membership", "lost",
		"destroyed", "account-removed", "shutdown" };

	record(i, "room\t%s\t%s\t%s\t%s\t%s\n", mk_jid_full(ev->room), reasons[ev->reason],
		mk_jid_full(ev->user), or_dash(ev->nick),
		ev->actor != NULL ? mk_jid_full(ev->actor) : "-");
}

/* ---- rooms of its own ------------------------------------------------------------------- */

/* Presence enters and leaves. A message goes back to its sender as if it came from another server. */
static enum mk_verdict own_stanza(struct mk_inst *, struct mk_ev_stanza *ev)
{
	struct mk_ev_room room = { .size = sizeof room, .room = ev->to, .user = ev->from };
	struct mk_stanza *s;
	struct mk_jid *remote;

	if (mk_stanza_kind(ev->stanza) == MK_PRESENCE && mk_stanza_type(ev->stanza) == MK_TYPE_NONE) {
		mk_raise_room_entered(&room);
	} else if (mk_stanza_type(ev->stanza) == MK_TYPE_UNAVAILABLE) {
		room.reason = MK_LEAVE_SELF;
		mk_raise_room_left(&room);
	} else if (ev->match == MK_M_MESSAGE && mk_jid_parsez("echo@other-network.test", &remote) == 0) {
		s = mk_stanza_new(MK_MESSAGE, "chat", remote, ev->from);
		mk_elem_add_text(mk_stanza_root(s), "body", NULL,
			mk_elem_child_text(mk_stanza_elem(ev->stanza), "body", NULL));
		mk_jid_unref(&remote);
		mk_send_incoming(&s);
	} else {
		return MK_NEXT;
	}
	return MK_DONE;
}

static int start(struct mk_inst *i)
{
	static const struct mk_claim own = { .size = sizeof own, .host = "own.@HOST@", .stanza = own_stanza };
	int r;

	/* The test's gate must not keep other plugins from their jobs. */
	if ((r = mk_job_threads(i, 8)) < 0 ||
	    (r = mk_on_stanza_service(i, MK_PRIO_GUARD, MK_M_ALL, on_service)) < 0 ||
	    (r = mk_on_s2s_in(i, MK_PRIO_GUARD, MK_M_ALL, on_s2s_in)) < 0 ||
	    (r = mk_on_s2s_in_stored(i, MK_PRIO_GUARD + 1, MK_M_SUBSCRIPTION, known_recipient)) < 0 ||
	    (r = mk_on_s2s_out(i, MK_PRIO_GUARD, MK_M_ALL, on_s2s_out)) < 0 ||
	    (r = mk_on_account_created_stored(i, MK_PRIO_COPY, on_created)) < 0 ||
	    (r = mk_on_login_failed(i, MK_PRIO_COPY, on_login_failed)) < 0 ||
	    (r = mk_on_room_entered(i, MK_PRIO_COPY, record_room)) < 0 ||
	    (r = mk_on_room_left(i, MK_PRIO_COPY, record_room)) < 0)
		return r;
	return mk_claim_add(i, &own);
}

#ifdef OBSERVER_GLOBAL
#define NAME  "observer-global"
#define FLAGS MK_PLUGIN_GLOBAL
#else
#define NAME  "observer"
#define FLAGS MK_PLUGIN_PER_TYPE
#endif
MK_PLUGIN(observer, NAME, .flags = FLAGS, .version = "1.0", .license = "BSD-2-Clause",
	.summary = "Records calls of hooks, for tests.", .conf = &schema, .start = start)
