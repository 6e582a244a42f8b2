/*
 * muc/ctl_fields.h - the room settings that a command is given
 */
#ifndef MUC_CTL_FIELDS_H
#define MUC_CTL_FIELDS_H

#include <meerkat/command.h>

#include "form.h"

/* Adds a JSON object, or lines of FIELD=VALUE, to the form x. Returns 0, or an error after mk_cmd_fail. */
int fields_read(struct mk_cmd *c, struct mk_arena *a, const struct config_limits *l, const char *words,
	struct mk_elem *x);
/* Fails in the same way if a new room would refuse the form. */
int fields_check_new(struct mk_cmd *c, const struct config_limits *l, const struct mk_elem *x);

#endif
