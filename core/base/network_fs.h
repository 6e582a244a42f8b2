/*
 * base/network_fs.h - recognizes the file systems on which a data folder is unsafe
 *
 * Needs only libc, so that meerkatctl can use it, too.
 */
#ifndef MK_BASE_NETWORK_FS_H
#define MK_BASE_NETWORK_FS_H

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <stdint.h>
#include <stdio.h>
#include <string.h>
#include <sys/vfs.h>

/* "NFS", "SMB" or NULL. A folder that does not exist yet is judged by the nearest one above it. */
static inline const char *mk_network_fs(const char *folder)
{
	/* From statfs(2); older kernel headers lack some of the names. */
	const uint32_t nfs = 0x6969, smb = 0x517b, smb2 = 0xfe534d42, cifs = 0xff534d42;
	char copy[PATH_MAX], *path = copy;
	struct statfs fs;

	snprintf(copy, sizeof copy, "%s", folder);
	while (statfs(path, &fs) < 0) {
		if (errno != ENOENT || strlen(path) < 2)
			return NULL;
		path = dirname(path);
	}
	uint32_t type = (uint32_t)fs.f_type;

	return type == nfs ? "NFS" : type == smb || type == smb2 || type == cifs ? "SMB" : NULL;
}

#endif
