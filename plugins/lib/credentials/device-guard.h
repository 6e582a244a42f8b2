/*
 * credentials/device-guard.h - the service by which a credential source forbids new device passwords
 */
#ifndef CREDENTIALS_DEVICE_GUARD_H
#define CREDENTIALS_DEVICE_GUARD_H

#include <meerkat/plugin.h>

#define DEVICE_GUARD "device-guard"

struct device_guard_svc {
	uint32_t size;
	/* Returns 0, -MK_EPERM if she has to log in at her provider first, or -MK_EAGAIN. In a job. */
	int (*check)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *user);
};

#endif
