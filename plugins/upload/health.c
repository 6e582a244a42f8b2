/*
 * upload/health.c - sends a small file to the address that clients get, fetches it, and removes it
 */
#include "upload.h"

#include <meerkat/probe.h>
#include <meerkat/url.h>
#include <unistd.h>

#define KEEP_MS 600000                 /* if the removal fails                  */

/* Returns what went wrong, or NULL if the response is a success that contains `expected`. */
static const char *exchange(struct mk_check *c, const char *method, const char *url, const char *body,
	const char *expected)
{
	struct mk_arena *a = mk_check_arena(c);
	const char *authority = url + strlen("https://"), *path = authority + strcspn(authority, "/");
	const char *request, *response, *host;
	struct mk_probe *p;
	struct mk_url parts;

	if (mk_url_parse(url, &parts) < 0)
		return "the URL is malformed";
	host = parts.host.p[0] == '[' ? mk_arena_strndup(a, parts.host.p + 1, parts.host.n - 2)
		: mk_arena_strndup(a, parts.host.p, parts.host.n);
	request = mk_arena_printf(a, "%s %s HTTP/1.1\r\nHost: %.*s\r\nConnection: close\r\n"
		"Content-Type: text/plain\r\nContent-Length: %zu\r\n\r\n%s", method, path,
		(int)(path - authority), authority, strlen(body), body);
	p = mk_probe_open(c, MK_PROBE_TCP, host, parts.port);
	mk_probe_start_tls(p, host, "http/1.1");
	mk_probe_send(p, request, strlen(request));
	response = mk_probe_read_until(p, expected);
	mk_probe_close(p);
	if (*response == '\0' && mk_probe_error(p) != NULL)
		return mk_probe_error(p);
	if (strlen(response) < strlen("HTTP/1.1 200") || strncmp(response, "HTTP/1.", 7) != 0)
		return "the port does not speak HTTP";
	if (response[9] != '2')
		return mk_arena_printf(a, "%s gets status %.3s", method, response + 9);
	return strstr(response, expected) != NULL ? NULL : "the file comes back changed";
}

static void domain_health(struct mk_inst *i, struct mk_check *c, const struct mk_jid *domain,
	struct mk_store *st)
{
	struct upload_slot slot = { .domain = mk_jid_full(domain), .user = "", .name = "check.txt",
		.type = "text/plain" };
	const char *put, *get, *fault;
	char content[32];
	int origin_n;

	if (!mk_check_may_probe(c))
		return;
	mk_token(content, sizeof content, 16);
	slot.id = mk_uid();
	slot.size = (int64_t)strlen(content);
	slot.until_ms = slot.expires_ms = mk_wall_ms() + KEEP_MS;
	upload_addresses(i, mk_check_arena(c), &slot, &put, &get);
	fault = exchange(c, "PUT", put, content, "\r\n\r\n");
	if (fault == NULL)
		fault = exchange(c, "GET", get, "", content);
	upload_remove(i, st, slot.domain, slot.id);
	origin_n = (int)(strlen("https://") + strcspn(get + strlen("https://"), "/"));
	if (fault != NULL)
		mk_check_report(c, MK_CHECK_ERROR, "upload", slot.domain, "upload.url must lead, with a "
			"trusted certificate, to a listener of kind http that serves the route 'upload'",
			"fails at %.*s: %s", origin_n, get, fault);
	else
		mk_check_report(c, MK_CHECK_OK, "upload", slot.domain, NULL,
			"a file went to %.*s and came back", origin_n, get);
}

static void health(struct mk_inst *i, struct mk_check *c, struct mk_store *st)
{
	const struct upload_conf *conf = mk_inst_conf(i);
	enum upload_fault fault;

	if (mk_check_may_probe(c))
		return;
	if (conf->dir != NULL && access(conf->dir, F_OK) == 0)
		mk_check_disk(c, conf->dir);
	fault = upload_current_fault(i, st);
	if (fault == UPLOAD_FOLDER_FAILS)
		mk_check_report(c, MK_CHECK_ERROR, "upload", mk_inst_type(i),
			"let the server's user write to upload.dir; the log has the error",
			"files can't be written to their folder");
	else if (fault == UPLOAD_STORE_FAILS)
		mk_check_report(c, MK_CHECK_ERROR, "upload", mk_inst_type(i),
			"correct the settings of the plugin s3; the log has the error",
			"the store has refused the last file");
}

static void requirements(struct mk_requirements *r, const void *conf)
{
	(void)conf;
	mk_require_route(r, "upload", "no file can be sent or fetched");
}

const struct mk_checks upload_checks = { .size = sizeof upload_checks, .requirements = requirements,
	.health = health, .domain_health = domain_health, .is_service_local = true };
