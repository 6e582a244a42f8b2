/*
 * region.h - what all parts of the plugin share
 */
#ifndef REGION_REGION_H
#define REGION_REGION_H

#include <meerkat/plugin.h>
#include <meerkat/region.h>

/* Regions are numbered in the order in which they were added. A number is never reused. */
typedef uint8_t region_id;
#define REGION_NONE 0
#define REGION_PRIMARY 1       /* the first one; it writes the directory */
#define REGION_MAX 63
#define REGION_NAME 33         /* [a-z][a-z0-9-]*, with the final zero */

/* The plugin claims this host. Stanzas for region N are handled as the entity N@REGION_HOST. */
#define REGION_HOST MK_REGION_HOST

/* The only instance, from start() until stop(). */
extern struct mk_inst *region_inst;

#endif
