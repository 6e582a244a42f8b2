/*
 * upload/direct.c - slots that lead to the store outside (the setting direct)
 *
 * The server never sees such an upload, so its row is written with the slot, and counts from then on. Its
 * name outside is direct/TOKEN/DOMAIN/NUMBER/NAME, which does not tell whose it is. Jobs only.
 */
#include "upload.h"

#include <meerkat/cursor.h>
#include <meerkat/svc/files.h>

enum { BATCH = 100 };

static const struct mk_files_svc *store(struct mk_inst *i, struct mk_inst **giver_out)
{
	const struct mk_files_svc *files = mk_service_get(i, "files", 1, giver_out);

	return files != NULL && files->size > offsetof(struct mk_files_svc, put_url) ? files : NULL;
}

int upload_direct_slot(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s,
	const char **put_out, const char **get_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_inst *giver;
	const struct mk_files_svc *files = store(i, &giver);
	int64_t seconds = (s->until_ms - mk_wall_ms() + 999) / 1000;
	unsigned long long token[2];
	const char *object;
	int r;

	if (files == NULL) {
		mk_log(i, MK_ERROR, "the setting direct needs the plugin s3", NULL);
		return -MK_EIO;
	}
	mk_random(token, sizeof token);
	object = mk_arena_printf(a, UPLOAD_DIRECT "%016llx%016llx/%s/%016llx/%s", token[0], token[1],
		s->domain, (unsigned long long)s->id, s->name);
	if ((r = upload_reserve(i, st, s, object)) < 0)
		return r;
	*put_out = files->put_url(giver, a, object, s->type, s->size, seconds > 0 ? seconds : 1);
	*get_out = files->url(giver, a, object);
	mk_metric_add(i, SLOTS, 1);
	return 0;
}

const char *upload_direct_url(struct mk_inst *i, struct mk_arena *a, const struct upload_file *f)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = store(i, &giver);

	return files != NULL ? files->url(giver, a, f->object) : "";
}

int upload_direct_find(struct mk_store *st, const char *url, struct upload_file *out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *p = upload_unescape(a, mk_strz(url), '+'), *domain;
	int64_t id;

	/* The bucket may have the same name. */
	for (; (p = strstr(p, UPLOAD_DIRECT)) != NULL; p++)
		if (upload_parse_outside(a, p, &domain, &id)) {
			int r = upload_find(st, a, domain, id, out);

			return r == 0 && !mk_streq(out->object, p) ? -MK_ENOENT : r;
		}
	return -MK_EINVAL;
}

void upload_direct_confirm(struct mk_inst *i, struct mk_store *st, const char *domain, struct upload_use *u)
{
	struct upload_file f;
	char byte;
	size_t n;
	int r;

	if (u->unconfirmed == 0 || upload_find(st, mk_store_arena(st), domain, u->unconfirmed, &f) < 0)
		return;
	r = upload_read(i, &(struct upload_bytes){ -1, f.object }, &byte, 1, 0, &n);
	if (r == 0) {
		upload_set_whole(st, domain, f.id);
	} else if (r == -MK_ENOENT && upload_remove(i, st, domain, f.id) == 0) {
		u->files--;
		u->bytes -= f.size;
	}
}

void upload_direct_remove_user(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = store(i, &giver);
	const char *owner = mk_jid_full(user), *at = strchr(owner, '@');
	int64_t before = INT64_MAX;
	struct upload_file *f;
	int n;
	MK_SCRATCH(st);

	while (files != NULL && at != NULL && (n = upload_list(st, at + 1, owner, before, BATCH, &f)) > 0) {
		for (int k = 0; k < n; k++) {
			/* upload_clean finds what a failure leaves. */
			if (f[k].object != NULL && files->remove(giver, f[k].object) < 0)
				return;
			mk_metric_add(i, REMOVED, f[k].object != NULL);
		}
		before = f[n - 1].id;
		mk_store_job_end(st);
	}
}
