/*
 * admin/shutdown.c - "restart" and "shutdown" of XEP-0133, with a delay and an announcement
 *
 * They act on the node that has the administrator's session. The delay is a timer, so an upgrade or a stop of
 * the plugin cancels it.
 */
#include "admin.h"

enum { MAX_DELAY_S = 3600 };

struct plan { const char *command; int64_t delay_s; };

static void on_result(struct mk_inst *i, const struct mk_json *answer, void *command)
{
	if (answer != NULL && !mk_json_bool(mk_json_get(answer, "ok"), false))
		mk_log(i, MK_ERROR, "a scheduled command failed", "command=%s error=%s",
			(const char *)command, mk_json_text(mk_json_get(answer, "error"), ""));
}

static void on_due(struct mk_inst *i, void *command)
{
	mk_command_run(i, command, NULL, on_result, command);
}

static void start_timer(struct mk_inst *i, struct mk_entity *, const struct mk_jid *admin, void *data)
{
	struct plan *p = data;

	mk_log(i, MK_NOTICE, "command scheduled", "command=%s delay_s=%lld by=%s", p->command,
		(long long)p->delay_s, mk_jid_full(admin));
	mk_timer_start(i, p->delay_s * 1000, on_due, (void *)p->command);
	mk_free(p);
}

static void schedule(struct mk_inst *i, const struct mk_jid *from, struct plan plan)
{
	struct mk_jid *admin = mk_jid_to_bare(from);
	struct plan *p = mk_alloc(sizeof *p);

	*p = plan;
	mk_entity_post(i, admin, start_timer, p, mk_free);
	mk_jid_unref(&admin);
}

static int ask_for_form(const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *title)
{
	struct mk_elem *x = h->form(c, title, "Clients are disconnected. In a cluster, other nodes go on.");

	h->field(x, "FORM_TYPE", "hidden", NULL, NS_ADMIN);
	mk_elem_add(h->field(x, "delay", "text-single", "Delay in seconds", "30"), "required", NULL);
	h->field(x, "announcement", "text-multi", "Announcement to this domain's online users", NULL);
	h->go_on(c, MK_ADHOC_COMPLETE);
	return 0;
}

static int run(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, const char *command,
	const char *title)
{
	struct mk_str announcement = admin_lines(h, c, "announcement");
	const struct mk_json *answer = h->told(c, 0);
	struct plan plan = { .command = command };

	if (h->stage(c) == 0)
		return ask_for_form(h, c, title);
	if (mk_parse_int(h->value(c, "delay", 0), 1, MAX_DELAY_S, &plan.delay_s) < 0)
		return h->fail(c, MK_ERR_BAD_REQUEST,
			mk_arena_printf(h->arena(c), "The delay is 1 to %d seconds.", MAX_DELAY_S));
	if (announcement.n != 0 && answer == NULL) {
		struct mk_json *args = mk_json_object();

		mk_json_put(args, "domain", mk_json_new_text(mk_jid_domain(h->to(c))));
		mk_json_put(args, "text", mk_json_new_text(announcement));
		return h->ask(c, NULL, "announce online", args);
	}
	if (answer != NULL && !mk_json_bool(mk_json_get(answer, "ok"), false))
		return admin_failed(h, c, answer);
	schedule(i, h->from(c), plan);
	return 0;
}

int run_restart(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st)
{
	return admin_lacks_code(i, h, c, st) ? 0 : run(i, h, c, "restart", "Restart the server");
}

int run_shutdown(struct mk_inst *i, const struct mk_adhoc *h, struct mk_adhoc_call *c, struct mk_store *st)
{
	return admin_lacks_code(i, h, c, st) ? 0 : run(i, h, c, "stop", "Shut the server down");
}
