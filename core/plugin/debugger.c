/*
 * plugin/debugger.c - see debugger.h
 *
 * A debugger reads the names of shared objects from the dynamic linker's list (<link.h>), in a process
 * or in its core dump. It can't open /proc/self/fd/N, so that name is replaced by the file's path.
 * Names are never freed, because another thread may be reading the list.
 */
#include "plugin/debugger.h"

#include <dlfcn.h>
#include <errno.h>
#include <link.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include <meerkat/log.h>
#include <meerkat/types.h>
#include "base/ban.h"

static struct file {
	struct file *next;
	struct link_map *map;
	char *linker_name;             /* held so that leak checkers still reach it */
	char *path;
	char by_descriptor[48];        /* /proc/PID/fd/N */
} *files;

/* An attached debugger has a breakpoint at r_brk, where it reads the list again. */
static void notify(void)
{
	for (const ElfW(Dyn) *d = _DYNAMIC; d->d_tag != DT_NULL; d++) {
		if (d->d_tag == DT_DEBUG && d->d_un.d_ptr != 0) {
			const struct r_debug *debug = (const struct r_debug *)d->d_un.d_ptr;

			((void (*)(void))debug->r_brk)();
		}
	}
}

static void set_name(struct file *f, char *name)
{
	__atomic_store_n(&f->map->l_name, name, __ATOMIC_RELEASE);
}

void mk_debugger_add_file(void *handle, int fd)
{
	struct link_map *map;
	struct file *f;
	char *path, name[32];

	snprintf(name, sizeof name, "/proc/self/fd/%d", fd);
	if (dlinfo(handle, RTLD_DI_LINKMAP, &map) != 0 || (path = realpath(name, NULL)) == NULL) {
		mk_log(NULL, MK_WARN, "debuggers will not find a plugin's symbols", "file=%s error=%s",
			name, strerror(errno));
		return;
	}
	f = mk_alloc(sizeof *f);
	*f = (struct file){ .next = files, .map = map, .linker_name = map->l_name, .path = path };
	snprintf(f->by_descriptor, sizeof f->by_descriptor, "/proc/%d/fd/%d", (int)getpid(), fd);
	/* The path would give a replaced version the symbols of the new one. */
	for (struct file *old = files; old != NULL; old = old->next)
		if (old->map != map && strcmp(old->path, path) == 0)
			set_name(old, old->by_descriptor);
	set_name(f, path);
	files = f;
	notify();
}
