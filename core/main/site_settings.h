/*
 * main/site_settings.h - meerkatd --site-settings: generated settings that the database keeps for new nodes
 *
 * The entry point of the container image stores a text, and reads it on a node with an empty volume. The
 * server does not interpret it.
 */
#ifndef MK_MAIN_SITE_SETTINGS_H
#define MK_MAIN_SITE_SETTINGS_H

#include <meerkat/store.h>

extern const struct mk_table mk_site_settings_table;

/* action: "get" or "put". Returns the exit status, as in meerkatd(8). */
int mk_site_settings_run(const char *conf_path, const char *action);

#endif
