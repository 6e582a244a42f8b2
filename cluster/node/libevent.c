/*
 * node/libevent.c - see libevent.h
 */
#include <dlfcn.h>
#include <meerkat/log.h>
#include "cluster/node/libevent.h"
#include "base/ban.h"

struct mk_libevent mk_libevent;

int mk_libevent_load(void)
{
	static const char *const names[] = { "libevent_core-2.1.so.7", "libevent_core.so" };
	void *library = NULL;

	for (size_t k = 0; library == NULL && k < sizeof(names) / sizeof(*names); k++)
		library = dlopen(names[k], RTLD_NOW | RTLD_LOCAL);
	if (library == NULL) {
		mk_log(NULL, MK_ERROR, "a node of a cluster needs libevent", "reason=%s", dlerror());
		return -MK_ENOENT;
	}
#define FIND(name) mk_libevent.name = (__typeof__(mk_libevent.name))dlsym(library, #name);
#define IS_THERE(name) && mk_libevent.name != NULL
	MK_LIBEVENT_CALLS(FIND)
	return true MK_LIBEVENT_CALLS(IS_THERE) ? 0 : -MK_EVERSION;
}
