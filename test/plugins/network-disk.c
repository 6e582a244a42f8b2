/*
 * test/plugins/network-disk.c - for LD_PRELOAD: statfs reports the type of file system in DISK_TYPE
 */
#undef _FILE_OFFSET_BITS
#include <dlfcn.h>
#include <stdlib.h>
#include <sys/vfs.h>

#define REPLACE(name)                                                                       \
	__attribute__((visibility("default"))) int name(const char *path, struct name *out) \
	{                                                                                   \
		typeof(name) *real = (typeof(name) *)dlsym(RTLD_NEXT, #name);               \
		const char *type = getenv("DISK_TYPE");                                     \
		int r = real(path, out);                                                    \
                                                                                            \
		if (r == 0 && type != NULL)                                                 \
			out->f_type = (typeof(out->f_type))strtoul(type, NULL, 0);          \
		return r;                                                                   \
	}

REPLACE(statfs)
REPLACE(statfs64)
