/*
 * upload/direct.c - slots that lead to the store outside (the setting direct)
 *
 * The server never sees such an upload, so its row is written with the slot, and counts from then on. Its
 * name outside is direct/TOKEN/DOMAIN/NUMBER/NAME, from which only this server can tell whose it is.
 * Jobs only.
 */
#include "upload.h"

static const struct mk_files_svc *store(struct mk_inst *i, struct mk_inst **giver_out)
{
	return mk_service_get(i, "files", 1, giver_out);
}

static const char *public_url(const struct mk_files_svc *files, struct mk_inst *giver, struct mk_arena *a,
	const char *object)
{
	if (files->public_url != NULL)
		return files->public_url(giver, a, object);
	return files->url(giver, a, object);
}

const char *upload_direct_object(struct mk_arena *a, const struct upload_slot *s)
{
	return mk_arena_printf(a, UPLOAD_DIRECT "%s/%s/%016llx/%s",
		upload_mask_hash(a, upload_hash(a, s->user), s->domain, s->id), s->domain,
		(unsigned long long)s->id, s->name);
}

int upload_direct_slot(struct mk_inst *i, struct mk_store *st, const struct upload_slot *s,
	const char **put_out, const char **get_out)
{
	struct mk_arena *a = mk_store_arena(st);
	struct mk_inst *giver;
	const struct mk_files_svc *files = store(i, &giver);
	int64_t seconds = (s->until_ms - mk_wall_ms() + 999) / 1000;
	const char *object = upload_direct_object(a, s);
	int r;

	if (files == NULL) {
		mk_log(i, MK_ERROR, "the setting direct needs the plugin s3", NULL);
		return -MK_EIO;
	}
	if ((r = upload_reserve(i, st, s, object)) < 0)
		return r;
	upload_mark_bucket(i, st);
	*put_out = files->put_url(giver, a, object, s->type, s->size, seconds > 0 ? seconds : 1);
	*get_out = public_url(files, giver, a, object);
	mk_metric_add(i, SLOTS, 1);
	return 0;
}

const char *upload_direct_url(struct mk_inst *i, struct mk_arena *a, const struct upload_file *f)
{
	struct mk_inst *giver;
	const struct mk_files_svc *files = store(i, &giver);

	return files != NULL ? public_url(files, giver, a, f->object) : "";
}

int upload_direct_find(struct mk_store *st, const char *url, struct upload_file *out)
{
	struct mk_arena *a = mk_store_arena(st);
	const char *p = upload_unescape(a, mk_strz(url), '+');
	struct upload_found f;

	/* The bucket may have the same name. */
	for (; (p = strstr(p, UPLOAD_DIRECT)) != NULL; p++)
		if (upload_parse_object(a, p, &f)) {
			int r = upload_find(st, a, f.domain, f.id, out);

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
	} else if (r == -MK_ENOENT && upload_delete_row(st, domain, f.id) == 0) {
		u->files--;
		u->bytes -= f.size;
	}
}
