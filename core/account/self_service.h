/*
 * account/self_service.h - keeps the restrictions of stopped plugins in force (meerkat/svc/self-service.h)
 *
 * Main thread.
 */
#ifndef MK_ACCOUNT_SELF_SERVICE_H
#define MK_ACCOUNT_SELF_SERVICE_H

#include "plugin/inst.h"

/* Before i stops. */
void mk_self_service_keep(struct mk_inst *i);
/* Ends the restrictions of the instance that successor replaces. NULL: those of all stopped ones. */
void mk_self_service_release(const struct mk_inst *successor);

#endif
