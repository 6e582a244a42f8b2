/*
 * test/plugins/too-old.c - has the descriptor of interface 1.67
 */
#include "test/plugins/descriptor.h"

DESCRIPTOR(RIGHT_MAGIC, .abi_major = MK_ABI_MAJOR, .abi_minor = 67,
	.size = offsetof(struct mk_plugin, workarounds), RIGHT_BUILD, .name = "too-old",
	.flags = MK_PLUGIN_PER_TYPE)
