/*
 * base/list.h - the public list, with the core's assertions
 */
#ifndef MK_BASE_LIST_H
#define MK_BASE_LIST_H

#include <meerkat/list.h>
#include "base/assert.h"

#endif
