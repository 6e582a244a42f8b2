/*
 * plugin/descriptor.c - refuses structs that are too short, and completes the others
 *
 * The version that a plugin declares does not tell which headers it was built with, because MK_ABI_TARGET
 * lowers it. The size of its struct mk_plugin does, so only structs that grew after that one need an entry.
 */
#include "plugin/descriptor.h"

#include <meerkat/check.h>
#include <meerkat/drain.h>
#include <meerkat/login.h>
#include <meerkat/placement.h>
#include <meerkat/svc/archive.h>
#include <meerkat/svc/events.h>
#include <meerkat/svc/files.h>
#include <meerkat/svc/groups.h>
#include <meerkat/svc/inbox.h>
#include <meerkat/svc/node-data.h>
#include <meerkat/svc/offline.h>
#include <meerkat/svc/portable.h>
#include <meerkat/svc/pubsub.h>
#include <meerkat/svc/rooms.h>
#include <meerkat/svc/roster.h>
#include <meerkat/svc/self-service.h>
#include <meerkat/svc/upload.h>
#include <meerkat/svc/vcard.h>
#include <string.h>

#include "base/ban.h"

struct layout {
	size_t least, full;
};
/* last: the struct's last member in version 0.4.0. */
#define LAYOUT(type, last) \
	{ offsetof(struct type, last) + sizeof(__typeof__(((struct type *)0)->last)), sizeof(struct type) }

static const struct layout plugin_layout = LAYOUT(mk_plugin, workarounds);
static const struct layout checks_layout = LAYOUT(mk_checks, outline);
static const struct layout source_layout = LAYOUT(mk_source, states);

/* All in version 1. */
static const struct {
	const char *name;
	struct layout layout;
} services[] = {
	{ "archive", LAYOUT(mk_archive_svc, following) },
	{ "events", LAYOUT(mk_events_svc, report) },
	{ "files", LAYOUT(mk_files_svc, public_url) },
	{ "groups", LAYOUT(mk_groups_svc, has_given) },
	{ "inbox", LAYOUT(mk_inbox_svc, each) },
	{ "offline", LAYOUT(mk_offline_svc, is_delivering) },
	{ "portable", LAYOUT(mk_portable_svc, tables) },
	{ "pubsub", LAYOUT(mk_pubsub_svc, old_node_type) },
	{ "room-members", LAYOUT(mk_room_members_svc, set_missing_owner) },
	{ "room-readers", LAYOUT(mk_room_readers_svc, name) },
	{ "roster", LAYOUT(mk_roster_svc, change_stored) },
	{ "roster-more", LAYOUT(mk_roster_more_svc, is_incomplete) },
	{ "upload", LAYOUT(mk_upload_svc, url) },
	{ "vcard", LAYOUT(mk_vcard_svc, set_from) },
	{ MK_DRAIN, LAYOUT(mk_drain, step) },
	{ MK_LOGIN_GUARD, LAYOUT(mk_login_guard_svc, succeeded) },
	{ MK_NODE_DATA, LAYOUT(mk_node_data_svc, warning) },
	{ MK_PLACEMENT, LAYOUT(mk_placement, has_lost) },
	{ MK_SELF_SERVICE, LAYOUT(mk_self_service_svc, outlasts_plugin) },
	{ MK_SELF_SERVICE_IN_BAND, LAYOUT(mk_self_service_svc, outlasts_plugin) },
};

struct copy {
	struct copy *next;
	size_t size, full;
	_Alignas(max_align_t) char bytes[];
};
static struct copy *copies;

/* Equal structs share a copy, so a plugin that starts again takes no more memory. */
static const void *copy_of(const void *given, size_t size, size_t full)
{
	struct copy *c;

	for (c = copies; c != NULL; c = c->next)
		if (c->size == size && c->full == full && memcmp(c->bytes, given, size) == 0)
			return c->bytes;
	c = mk_alloc(sizeof *c + full);
	c->next = copies;
	c->size = size;
	c->full = full;
	copies = c;
	return memcpy(c->bytes, given, size);
}

static const void *complete(const void *given, size_t size, const struct layout *l)
{
	if (size < l->least)
		return NULL;
	return size < l->full ? copy_of(given, size, l->full) : given;
}

const struct mk_plugin *mk_descriptor_plugin(const struct mk_plugin *p)
{
	if ((p = complete(p, p->size, &plugin_layout)) == NULL || p->checks == NULL)
		return p;
	struct mk_plugin whole = *p;

	if ((whole.checks = complete(p->checks, p->checks->size, &checks_layout)) == NULL)
		return NULL;
	return whole.checks == p->checks ? p : copy_of(&whole, sizeof whole, sizeof whole);
}

const struct mk_source *mk_descriptor_source(const struct mk_source *s)
{
	return complete(s, s->size, &source_layout);
}

const void *mk_descriptor_service(const char *name, unsigned version, const void *fns)
{
	for (size_t k = 0; version == 1 && k < sizeof services / sizeof *services; k++)
		if (strcmp(name, services[k].name) == 0)
			return complete(fns, *(const uint32_t *)fns, &services[k].layout);
	return fns;
}
