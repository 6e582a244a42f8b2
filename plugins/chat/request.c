/*
 * chat/request.c - asks another plugin in an account's name, by the IQ that a client would send
 *
 * On the account's home worker. So the user's clients hear of a change as they do from one of their own.
 */
#include "chat.h"

#include <meerkat/send.h>
#include <meerkat/svc/send-guard.h>

#define ANSWER_MS 20000

static struct mk_json *blocks_of(const struct mk_elem *list)
{
	struct mk_json *rows = mk_json_array();

	for (const struct mk_elem *e = mk_elem_first(list); e != NULL; e = mk_elem_next(e)) {
		struct mk_json *row = mk_json_object();

		put_text(row, "jid", mk_elem_attr(e, "jid"));
		mk_json_put(rows, NULL, row);
	}
	return rows_of(rows, 0);
}

static struct mk_json *positions_of(const struct mk_elem *markers)
{
	struct mk_json *rows = mk_json_array();

	for (const struct mk_elem *e = mk_elem_first(markers); e != NULL; e = mk_elem_next(e)) {
		if (!mk_streq(mk_elem_attr(e, "type"), "displayed"))
			continue;
		struct mk_json *row = mk_json_object();

		put_text(row, "from", mk_elem_attr(e, "from"));
		put_text(row, "target", mk_elem_attr(e, "id"));
		put_text(row, "time", mk_elem_attr(e, "timestamp"));
		mk_json_put(rows, NULL, row);
	}
	return rows_of(rows, 0);
}

static const struct service {
	const char *xmlns, *plugin;
	struct mk_json *(*convert)(const struct mk_elem *result);
} services[] = {
	{ NS_BLOCKING, "blocking", blocks_of },
	{ NS_POSITIONS, "markers", positions_of },
	{ NS_CONVERSATION, "inbox", NULL },
	{ NS_PUSH, "push", NULL },
	{ NS_REPORTING, "blocking", NULL },
};

struct request {
	struct mk_cluster_question *question;
	const struct service *service;
};

static struct mk_json *failure_of(const struct service *service, const struct mk_elem *error)
{
	const char *text = mk_elem_child_text(error, "text", NULL).p;
	const uint16_t condition = condition_of(error);

	if (condition == MK_ERR_SERVICE_UNAVAILABLE)
		return failure("not-found", "this needs the plugin %s", service->plugin);
	if (condition == MK_ERR_ITEM_NOT_FOUND && mk_streq(service->xmlns, NS_CONVERSATION))
		return failure("not-found", "the list has no such chat");
	if (condition == MK_ERR_RESOURCE_CONSTRAINT && mk_streq(service->xmlns, NS_REPORTING) &&
		mk_elem_child(error, "text", NULL) != NULL)
		return failure("limit", "%s", text);
	return refusal(condition, text);
}

static void on_answer(struct mk_inst *, const struct mk_stanza *iq, void *request)
{
	struct request *r = request;
	const struct mk_elem *e;

	if (iq == NULL)
		mk_cluster_answer(&r->question, -MK_ETIMEOUT, MK_STR_NONE);
	else if ((e = mk_elem_child(mk_stanza_elem(iq), "error", NULL)) != NULL)
		reply(&r->question, failure_of(r->service, e));
	else if ((e = mk_elem_first(mk_stanza_elem(iq))) != NULL && r->service->convert != NULL)
		reply(&r->question, r->service->convert(e));
	else
		reply(&r->question, success());
	mk_free(r);
}

static const struct service *service_for(const struct mk_stanza *iq)
{
	for (size_t k = 0; k < sizeof services / sizeof *services; k++)
		if (mk_elem_child(mk_stanza_elem(iq), NULL, services[k].xmlns) != NULL)
			return &services[k];
	return NULL;
}

void on_request(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_stanza *s = stanza_of_question(i, m, &q);

	if (s == NULL)
		return;
	const struct service *service = service_for(s);
	const uint16_t error = service != NULL ? mk_send_guard_refusal(i, s) : MK_ERR_BAD_REQUEST;

	if (error != 0) {
		mk_stanza_unref(&s);
		reply(&q, refusal(error, NULL));
		return;
	}
	struct request *r = mk_alloc(sizeof *r);

	*r = (struct request){ q, service };
	mk_iq_ask_for(i, &s, NULL, ANSWER_MS, on_answer, r);
}
