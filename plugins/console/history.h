/*
 * console/history.h - the samples behind the console's plots
 */
#ifndef CONSOLE_HISTORY_H
#define CONSOLE_HISTORY_H

#include <meerkat/plugin.h>

struct console_conf { int64_t sample_interval; };

extern const struct mk_command history_command;
int history_start(struct mk_inst *i);

#endif
