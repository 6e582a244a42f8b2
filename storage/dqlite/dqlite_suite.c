/*
 * dqlite/dqlite_suite.c - the suite's view of the dqlite backend, on one node
 *
 * The suite commits tens of thousands of times, and the library always waits for the disk. So the databases
 * are in /dev/shm if that has room.
 */
#include "../suite/suite.h"

#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "inner.h"

#define ROOM (UINT64_C(1) << 30)

mk_plugin_entry_fn mk_plugin_entry_dqlite;

static char in_memory[64];             /* holds the databases of one test; "": not used */
static char test_folder[200];

static int remove_one(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

static void remove_databases(void) { nftw(in_memory, remove_one, 16, FTW_DEPTH | FTW_PHYS); }

static void init(int, char **)
{
	struct statvfs fs;

	if (statvfs("/dev/shm", &fs) < 0 || (uint64_t)fs.f_bavail * fs.f_frsize < ROOM)
		return;
	snprintf(in_memory, sizeof in_memory, "/dev/shm/mk-dqlite-XXXXXX");
	if (mkdtemp(in_memory) == NULL || atexit(remove_databases) != 0)
		in_memory[0] = '\0';
}

/* A test asks for its own folder first, and then for folders within that. */
static void choose_folder(const char *dir, char *out, size_t n)
{
	if (in_memory[0] == '\0') {
		snprintf(out, n, "%s/dqlite", dir);
		return;
	}
	if (test_folder[0] == '\0' || strncmp(dir, test_folder, strlen(test_folder)) != 0) {
		snprintf(test_folder, sizeof test_folder, "%s", dir);
		remove_databases();
		mkdir(in_memory, 0700);
	}
	snprintf(out, n, "%s/of-%s", in_memory, strrchr(dir, '/') + 1);
}

static const void *conf(const char *dir)
{
	static struct { struct dqlite_conf conf; char folder[256]; } made[4];
	static unsigned n;
	unsigned i = n++ % 4;

	choose_folder(dir, made[i].folder, sizeof made[i].folder);
	made[i].conf = (struct dqlite_conf){ .folder = made[i].folder, .max_size = 1 << 30, .timeout = 60000,
		.election_timeout = 1500 };
	return &made[i].conf;
}

const struct suite_target suite_target = { .entry = mk_plugin_entry_dqlite, .conf = conf, .init = init,
	.slow = "*linked*,*taken_over,*expir*,*name_a_user*,*over_years,*one_writer_wins*,*kill_9" };
