/*
 * base/retention.c - the clock by which old data is deleted
 */
#include <meerkat/retention.h>
#include "base/ban.h"

int64_t mk_retention_ms(void) { return mk_wall_ms(); }
