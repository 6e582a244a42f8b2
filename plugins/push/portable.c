/*
 * push/portable.c - devices that come from another server or go there, as the <enable/> that registered them
 */
#include <meerkat/svc/portable.h>

#include "known.h"
#include "publish.h"

static int write(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, struct mk_portable *p)
{
	struct devices *d;
	int r = devices_load(i, st, user, &d);

	if (r < 0)
		return r;
	for (uint32_t k = 0; k < d->n; k++)
		mk_portable_put(p, d->v[k].enable);
	devices_free(&d);
	return 0;
}

/* 1, 0 or an error. Only the row of such a device names a client. */
static int was_enabled_here(struct mk_store *st, const struct mk_jid *user, const struct device *d)
{
	return device_is_newer(st, user, d->service, d->node, 0);
}

static int count(int result, struct mk_portable *p)
{
	mk_portable_took(p, result == 0);
	mk_portable_left(p, result > 0, "their app has enabled them here");
	return result < 0 ? result : 0;
}

static int read(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user, const struct mk_elem *e,
	struct mk_portable *p)
{
	const struct push_conf *c = mk_inst_conf(i);
	struct device d = { .client = "" };
	const char *why = device_parse(mk_store_arena(st), e, &d);
	int r = why == NULL ? device_has_room(st, user, &d, c->max_devices) : 0;

	if (r == -MK_ELIMIT)
		why = "the account has as many as max_devices allows";
	if (why != NULL) {
		mk_portable_left(p, 1, why);
		return 0;
	}
	if (r == -MK_EEXIST)
		r = was_enabled_here(st, user, &d);
	if (r == 0 && !mk_portable_is_trial(p))
		r = device_enable(st, user, &d, c->max_devices);
	return count(r, p);
}

static int remove_device(struct mk_inst *, struct mk_store *st, const struct mk_jid *user,
	const struct mk_elem *e, struct mk_portable *p)
{
	struct device d = { 0 };

	if (device_parse(mk_store_arena(st), e, &d) != NULL)
		return -MK_EINVAL;
	int r = was_enabled_here(st, user, &d);

	if (r == 0 && !mk_portable_is_trial(p))
		r = device_disable(st, user, d.service, d.node);
	return count(r, p);
}

int device_import_start(struct mk_inst *i)
{
	static const struct mk_portable_takes takes[] = { { "enable", NS, 0 }, { 0 } };
	static const struct mk_portable_svc svc = { .size = sizeof svc, .what = "push devices",
		.takes = takes, .write = write, .read = read, .remove = remove_device,
		.tables = "push_device" };

	return mk_service_offer(i, "portable", 1, &svc);
}
