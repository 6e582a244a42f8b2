/*
 * settings/settings.h - names the settings that differ between nodes
 */
#ifndef MK_CLUSTER_SETTINGS_SETTINGS_H
#define MK_CLUSTER_SETTINGS_SETTINGS_H

struct mk_buf;
struct mk_check;
struct mk_pool;

/* Main thread. Start before the plugins, and stop before the pool is freed. */
void mk_settings_start(struct mk_pool *pool);
void mk_settings_stop(void);
/* The configuration or the running plugins may have changed. Main thread. */
void mk_settings_changed(void);
/* Appends a line for each finding of the last comparison. Any thread. */
void mk_settings_describe(struct mk_buf *out);
/* Reports the same findings, and begins a new comparison. Jobs only. */
void mk_settings_health(struct mk_check *c);

#endif
