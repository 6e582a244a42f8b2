/*
 * dqlite/server/tuning.c - finds the library's struct raft, and attaches the adjustments to it
 *
 * It intercepts calls that libdqlite makes to other libraries: the dynamic linker prefers the program's
 * definition of a function. libdqlite may have been replaced since the build, so versions are checked here.
 */
#include "tuning.h"

#include <dlfcn.h>
#include <sqlite3.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "../channel.h"

#define EXPORTED       __attribute__((visibility("default")))
#define SNAPSHOT_EVERY 256             /* if neither the settings nor snapshots.c decide */
#define ENDS_ANSWERS   11802           /* the first version that needs no guard in sqlite3_finalize */

static const struct raft *_Atomic raft; /* NULL with an unknown version */
static bool schedules_snapshots, needs_guard;
static union { void *address; int (*call)(sqlite3_stmt *s); } next_finalize;

static void attach(struct raft *r, struct snapshot_params p)
{
	raft = r;
	needs_guard = dqlite_version_number() < ENDS_ANSWERS;
	transfers_attach(r);
	if (schedules_snapshots)
		snapshots_attach(r->io, p);
}

#ifdef HAS_LIBRAFT
EXPORTED int raft_start(struct raft *r)
{
	union { void *address; int (*call)(struct raft *r); } next = { dlsym(RTLD_NEXT, "raft_start") };
	Dl_info library;

	if (dladdr(next.address, &library) != 0 && strstr(library.dli_fname, "/libraft.so.2") != NULL)
		attach(r, (struct snapshot_params){ &r->snapshot.threshold, &r->snapshot.trailing });
	return next.call(r);
}

static void attach_to_builtin(dqlite_node *, dqlite_node_id) { }
#else
/* The node contains a struct raft and, before it, a struct raft_io. They point to each other. */
static struct raft *find_raft(char *node, const char *end, raft_id id)
{
	for (char *at = node; at + sizeof(struct raft) <= end; at += _Alignof(struct raft)) {
		struct raft *r = (void *)at;
		uintptr_t io = (uintptr_t)r->io;

		if (r->id == id && io >= (uintptr_t)node && io < (uintptr_t)at && r->io->data == r)
			return r;
	}
	return NULL;
}

/* The place of the snapshot parameters differs between releases, so they are found by their values. */
static void attach_to_builtin(dqlite_node *n, dqlite_node_id id)
{
	static const unsigned marks[] = { 0x4d65726b, 0x6b72654d };

	if (dqlite_version_number() < BUILTIN_RAFT_FIRST || dqlite_version_number() > BUILTIN_RAFT_LAST)
		return;
	const char *end = (char *)n + sqlite3_msize(n);        /* it comes from sqlite3_malloc */
	struct raft *r = find_raft((char *)n, end, id);
	if (r == NULL || dqlite_node_set_snapshot_params(n, marks[0], marks[1]) != 0)
		return;
	unsigned *found = memmem(r, (size_t)(end - (char *)r), marks, sizeof marks);
	if (found != NULL)
		attach(r, (struct snapshot_params){ &found[0], &found[1] });
}
#endif

int tuning_start_node(dqlite_node *n, dqlite_node_id id, unsigned snapshot_every)
{
	schedules_snapshots = snapshot_every == 0;
	unsigned entries = schedules_snapshots ? SNAPSHOT_EVERY : snapshot_every;
	attach_to_builtin(n, id);
	int r = dqlite_node_set_snapshot_params(n, entries, entries);
	if (r == 0)
		r = dqlite_node_start(n);
	if (r == 0 && raft == NULL)
		fputs(HELPER_NAME ": this build does not know the installed version of libdqlite, "
			"and can't limit the memory for its log and for slow nodes\n", stderr);
	return r;
}

/* Newer versions call SQLite from several threads. */
__attribute__((constructor)) static void find_finalize(void)
{
	next_finalize.address = dlsym(RTLD_NEXT, "sqlite3_finalize");
}

/* When it loses the lead, libdqlite frees the statements whose rows it is still sending. 1.11 goes on with
 * them, which could damage the pages in memory. 1.18.1 never ends the answer, so that the reader would hang,
 * or take the next answer for the rest. So the process ends before. */
EXPORTED int sqlite3_finalize(sqlite3_stmt *pStmt)
{
	if (needs_guard && (raft->state == RAFT_FOLLOWER || raft->state == RAFT_CANDIDATE) &&
	    sqlite3_stmt_busy(pStmt))
		_exit(HELPER_LOST_LEAD);
	return next_finalize.call(pStmt);
}
