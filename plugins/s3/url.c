/*
 * s3/url.c - addresses of objects, also with a signature in the query (AWS Signature Version 4)
 *
 * Makes no request. Any thread.
 */
#include "s3.h"

#include <meerkat/auth.h>
#include <meerkat/buf.h>
#include <meerkat/escape.h>
#include <meerkat/secret.h>
#include <stdlib.h>

#include "../lib/text/encode.h"

#define ALGORITHM "AWS4-HMAC-SHA256"
enum { DIGEST = 32 };

const char *escape(struct mk_arena *a, const char *text, const char *also)
{
	return percent_text(a, mk_strz(text), also);
}

bool split_folder(struct mk_arena *a, char *url, const char **folder)
{
	char *slash = strrchr(strstr(url, "://") + 3, '/');

	if (slash == NULL)
		return false;
	mk_percent_decode(slash + 1, mk_strz(slash + 1), '+');
	*folder = mk_arena_printf(a, "%s/%s", slash + 1, *folder);
	*slash = '\0';
	return true;
}

const char *url_of(struct mk_inst *i, struct mk_arena *a, const char *name)
{
	const struct s3_conf *c = mk_inst_conf(i);

	return mk_arena_printf(a, "%s/%s", c->url, escape(a, name, "/"));
}

const char *public_url_of(struct mk_inst *i, struct mk_arena *a, const char *name)
{
	const struct s3_conf *c = mk_inst_conf(i);

	return mk_arena_printf(a, "%s/%s", c->public_url != NULL ? c->public_url : c->url,
		escape(a, name, "/"));
}

/* 20260131T235959Z */
static const char *now(struct mk_arena *a)
{
	char t[32];

	mk_time_format(t, mk_wall_ms());
	return mk_arena_printf(a, "%.4s%.2s%.5s%.2s%.2sZ", t, t + 5, t + 8, t + 14, t + 17);
}

/* As clients send it: without the scheme's own port. */
static const char *host_field(struct mk_arena *a, const char *url)
{
	const char *begin = strstr(url, "://") + 3;
	char *host = mk_arena_strndup(a, begin, strcspn(begin, "/")), *port = strrchr(host, ':');

	if (port != NULL && mk_streq(port, strncmp(url, "https:", 6) == 0 ? ":443" : ":80"))
		*port = '\0';
	return host;
}

/* The store signs a field's value with single spaces, and none at its end. */
static const char *type_line(struct mk_arena *a, const char *type)
{
	char *value = mk_arena_alloc(a, strlen(type) + 1), *to = value;

	for (const char *p = type; *p != '\0'; p++)
		if (*p != ' ' || (p[1] != ' ' && p[1] != '\0'))
			*to++ = *p;
	return *type != '\0' ? mk_arena_printf(a, "content-type:%s\n", value) : "";
}

static const char *signature(struct mk_arena *a, const struct s3_conf *c, const char *date, const char *scope,
	const char *request)
{
	const char *steps[] = { c->region, "s3", "aws4_request", NULL };
	char *secret = mk_arena_printf(a, "AWS4%s", mk_secret(c->secret));
	uint8_t key[DIGEST], digest[64];

	mk_hash_digest(MK_SHA256, request, strlen(request), digest);
	steps[3] = mk_arena_printf(a, ALGORITHM "\n%s\n%s\n%s", date, scope, hex_text(a, digest, DIGEST));
	mk_hmac(MK_SHA256, secret, strlen(secret), date, strcspn(date, "T"), digest);
	for (size_t k = 0; k < sizeof steps / sizeof *steps; k++) {
		memcpy(key, digest, sizeof key);
		mk_hmac(MK_SHA256, key, sizeof key, steps[k], strlen(steps[k]), digest);
	}
	explicit_bzero(secret, strlen(secret));
	explicit_bzero(key, sizeof key);
	return hex_text(a, digest, DIGEST);
}

const char *put_url_of(struct mk_inst *i, struct mk_arena *a, const char *name, const char *type,
	int64_t bytes, int64_t seconds)
{
	const struct s3_conf *c = mk_inst_conf(i);
	const char *url = url_of(i, a, name), *date = now(a);
	const char *scope = mk_arena_printf(a, "%.8s/%s/s3/aws4_request", date, c->region);
	/* Fields and parameters are sorted, as they are signed. */
	const char *names = mk_arena_printf(a, "content-length;%shost%s",
		*type != '\0' ? "content-type;" : "", c->public_acl ? ";x-amz-acl" : "");
	const char *fields = mk_arena_printf(a, "content-length:%lld\n%shost:%s\n%s", (long long)bytes,
		type_line(a, type), host_field(a, url), c->public_acl ? "x-amz-acl:public-read\n" : "");
	const char *token = c->session_token == NULL || *c->session_token == '\0' ? ""
		: mk_arena_printf(a, "&X-Amz-Security-Token=%s", escape(a, c->session_token, ""));
	const char *query = mk_arena_printf(a, "X-Amz-Algorithm=" ALGORITHM "&X-Amz-Credential=%s%%2F%s"
		"&X-Amz-Date=%s&X-Amz-Expires=%lld%s&X-Amz-SignedHeaders=%s", escape(a, c->key, ""),
		escape(a, scope, ""), date, (long long)seconds, token, escape(a, names, ""));
	const char *request = mk_arena_printf(a, "PUT\n%s\n%s\n%s\n%s\nUNSIGNED-PAYLOAD",
		strchr(strstr(url, "://") + 3, '/'), query, fields, names);

	return mk_arena_printf(a, "%s?%s&X-Amz-Signature=%s", url, query,
		signature(a, c, date, scope, request));
}
