/*
 * check/relay.c - finds a coturn that relays for anybody since the package meerkat-turn was removed
 *
 * Older versions of that package left coturn enabled, and its own settings ask for no credentials. Only a
 * machine that has had the package is probed.
 */
#include "check/checks.h"

#include <libgen.h>
#include <meerkat/probe.h>
#include <unistd.h>
#include "base/ban.h"

#define TURN_PORT 3478

/* RFC 8656 7. The allocation ends with the connection. */
static bool allocates_without_credentials(struct mk_check *c)
{
	struct {
		uint8_t type[2], length[2], cookie[4], id[12], transport_udp[8];
	} allocate = { { 0, 3 }, { 0, 8 }, { 0x21, 0x12, 0xa4, 0x42 }, { 0 }, { 0, 0x19, 0, 4, 17 } };
	static const uint8_t success[] = { 1, 3 };
	struct mk_probe *p = mk_probe_open(c, MK_PROBE_TCP, "127.0.0.1", TURN_PORT);
	uint8_t type[sizeof success];

	mk_random(allocate.id, sizeof allocate.id);
	mk_probe_send(p, &allocate, sizeof allocate);
	const bool has_answered = mk_probe_read(p, type, sizeof type);

	mk_probe_close(p);
	return has_answered && memcmp(type, success, sizeof success) == 0;
}

void mk_probe_former_relay(struct mk_check *c)
{
	const char *folder = dirname(mk_arena_strdup(c->arena, c->config->path));

	if (access(mk_arena_printf(c->arena, "%s/turn/secret.disabled", folder), F_OK) < 0)
		return;
	if (allocates_without_credentials(c))
		mk_check_report(c, MK_CHECK_WARNING, "turn", "coturn",
			"run 'systemctl disable --now coturn', or install meerkat-turn again",
			"still runs without meerkat-turn, and relays for anybody");
	else
		mk_check_report(c, MK_CHECK_OK, "turn", "coturn", NULL,
			"the removal of meerkat-turn has left no open relay");
}
