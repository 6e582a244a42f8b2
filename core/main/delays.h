/*
 * main/delays.h - when the delayed deletions are compared with the database (retention/delay.h). Main thread.
 */
#ifndef MK_MAIN_DELAYS_H
#define MK_MAIN_DELAYS_H

#include "retention/delay.h"

/* Before and after the plugins start. Both block. If storage fails, nothing is deleted until it works. */
void mk_app_load_delays(const struct mk_config *c);
void mk_app_start_delays(void);
/* For a dry run of a reload: warns of the limits that c lowers in running plugins. */
void mk_app_preview_delays(const struct mk_config *c, struct mk_diag *d);
/* Settings or domains have changed. */
void mk_app_hurry_delays(void);
/* Starts a refresh if one is due. Returns the time until the next call, at most most_ms. */
int mk_app_tick_delays(int most_ms);

#endif
