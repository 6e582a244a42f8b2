/*
 * acme/challenge.c - answers the CA's challenges (RFC 8555 8.3 and 8.4, RFC 8737)
 *
 * The CA may connect to any node, so all nodes get the answers first. Each message is the whole set, which
 * also clears what a lost node has left behind. Messages and HTTP requests are handled on workers.
 */
#include "../lib/json-members/json_members.h"
#include "acme.h"

#include "keys.h"

#define MESSAGE "challenges"
#define PROTOCOL "acme-tls/1"
#define NODES_MS 10000

/* The set is an object: token to key authorization, or host to { certificate, key }. */
static bool install(void *inst, const char *host, const struct mk_json *answer)
{
	const struct mk_certificate c = { json_optional_at(answer, "certificate"),
		json_text_at(answer, "key") };

	if (c.certificate != NULL)
		mk_certificate_install_challenge(inst, PROTOCOL, host, &c);
	return true;
}

static bool uninstall(void *inst, const char *host, const struct mk_json *answer)
{
	if (mk_json_type_of(answer) == MK_JSON_OBJECT)
		mk_certificate_install_challenge(inst, PROTOCOL, host, NULL);
	return true;
}

static void on_message(struct mk_inst *i, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct acme *acme = mk_inst_data(i);
	int r;

	pthread_mutex_lock(&acme->lock);
	mk_json_each(acme->challenges, uninstall, i);
	mk_json_free(&acme->challenges);
	r = mk_json_read(m->bytes, NULL, &acme->challenges);
	mk_json_each(acme->challenges, install, i);
	pthread_mutex_unlock(&acme->lock);
	if (q != NULL)
		mk_cluster_answer(&q, r, MK_STR_NONE);
}

static void on_http(struct mk_inst *i, const struct mk_http *h, struct mk_http_req *r)
{
	struct acme *acme = mk_inst_data(i);
	const char *token = h->path(r) + strnlen(h->path(r), sizeof CHALLENGE_PATH - 1), *answer;

	pthread_mutex_lock(&acme->lock);
	answer = json_optional_at(acme->challenges, token);
	h->status(r, answer != NULL ? 200 : 404);
	h->write(r, mk_strz(answer != NULL ? answer : CHALLENGE_UNKNOWN));
	pthread_mutex_unlock(&acme->lock);
	h->set(r, "Content-Type", "text/plain");
	h->answer(r);
}

int challenge_start(struct mk_inst *i)
{
	static const struct mk_http_route route[] = {
		{ .methods = MK_HTTP_GET, .name = "acme", .path = CHALLENGE_PATH, .fn = on_http } };
	static const struct mk_http_routes routes = MK_HTTP_ROUTES(route);
	int r = mk_cluster_handle(i, MESSAGE, 1, on_message);

	return r < 0 ? r : mk_service_offer(i, "http-routes", 1, &routes);
}

/* The order goes on without a silent node, which probably gets no connections either. */
static void on_replies(struct mk_inst *i, const struct mk_cluster_reply *replies, size_t n, void *call)
{
	char node[MK_CLUSTER_NAME];

	for (size_t k = 0; replies != NULL && k < n; k++)
		if (replies[k].err < 0) {
			mk_cluster_name(replies[k].node, node);
			mk_log(i, MK_WARN, "a node can't answer ACME challenges", "node=%s reason=%s", node,
				mk_strerror(-replies[k].err));
		}
	wait_finish(call, replies != NULL ? 0 : -MK_ECLOSED);
}

static void send_to_nodes(struct mk_inst *i, const char *set, struct call *c)
{
	const struct mk_cluster_msg m = { .size = sizeof m, .version = 1, .name = MESSAGE,
		.node = MK_CLUSTER_ALL, .bytes = mk_strz(set) };

	mk_cluster_ask(i, &m, NODES_MS, on_replies, c);
}

static bool add_answer(struct mk_arena *a, struct mk_json *set, int type, const struct challenge *c)
{
	struct mk_certificate made;
	struct mk_json *answer;

	if (type == HTTP_01) {
		json_put_text(set, c->token, c->key_authorization);
		return true;
	}
	if (!keys_challenge_certificate(a, c->host, c->key_authorization, &made))
		return false;
	answer = mk_json_object();
	json_put_text(answer, "certificate", made.certificate);
	json_put_text(answer, "key", made.key);
	mk_json_put(set, c->host, answer);
	return true;
}

static const char *change_record(struct mk_inst *i, const struct settings *s, struct mk_arena *a,
	const char *action, const struct challenge *c)
{
	const char *argv[] = { s->dns_hook, action, mk_arena_printf(a, "_acme-challenge.%s.", c->host),
		keys_digest(a, c->key_authorization), NULL };

	return hook_run(i, a, argv);
}

const char *challenge_publish(struct mk_inst *i, const struct settings *s, struct mk_arena *a,
	const struct challenge *v, size_t n)
{
	const char *error = NULL, *text;
	struct mk_json *set;

	if (s->challenge == DNS_01) {
		for (size_t k = 0; k < n && error == NULL; k++)
			error = change_record(i, s, a, "add", &v[k]);
		return error;
	}
	set = mk_json_object();
	for (size_t k = 0; k < n; k++)
		if (!add_answer(a, set, s->challenge, &v[k]))
			error = "the certificate for the challenge could not be made";
	text = json_finish(a, &set).p;
	return error == NULL && wait_for_worker(i, send_to_nodes, text) < 0 ? INTERRUPTED : error;
}

void challenge_withdraw(struct mk_inst *i, const struct settings *s, struct mk_arena *a,
	const struct challenge *v, size_t n)
{
	if (s->challenge != DNS_01) {
		wait_for_worker(i, send_to_nodes, "{}");
		return;
	}
	for (size_t k = 0; k < n; k++) {
		const char *error = change_record(i, s, a, "remove", &v[k]);

		if (error != NULL)
			mk_log(i, MK_WARN, "an ACME challenge was not removed from DNS", "name=%s reason=%s",
				v[k].host, error);
	}
}
