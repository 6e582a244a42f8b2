/*
 * store/reserve.c - which writes may use the reserve of a full backend
 */
#include "store/reserve.h"

#include "base/assert.h"
#include "base/log.h"
#include "store/store.h"
#include "base/ban.h"

static _Thread_local unsigned depth;
/* The name of the running command, until the queued rows are flushed for it. */
static _Thread_local const char *unflushed_command;
static _Thread_local struct { bool is_writer, is_allowed; } batch;
/* Of all threads. A command's work may go on in other jobs, for example at a room's home. */
static _Atomic unsigned total_depth;

void mk_reserve_begin(void)
{
	depth++;
	total_depth++;
}

void mk_reserve_end(void)
{
	mk_assert(depth > 0);
	if (--depth == 0)
		unflushed_command = NULL;
	total_depth--;
}

void mk_reserve_flush_for_command(void)
{
	const char *name = unflushed_command;

	unflushed_command = NULL;
	if (name != NULL && mk_append_flush_all(NULL) != MK_STORE_OK)
		mk_log(NULL, MK_WARN, "storage is full, so a command does not see the rows that wait for "
			"room; repeat it when they are written", "command=%s", name);
}

void mk_reserve_begin_command(const char *name)
{
	unflushed_command = name;
	if (mk_storage_is_full())
		mk_reserve_flush_for_command();
	mk_reserve_begin();
}

void mk_reserve_for_batch(bool is_allowed)
{
	batch.is_writer = true;
	batch.is_allowed = is_allowed;
}

enum mk_reserve mk_reserve_allowed(void)
{
	if (depth > 0)
		return MK_RESERVE_ALL;
	if (batch.is_writer)
		return batch.is_allowed ? MK_RESERVE_PART : MK_RESERVE_NONE;
	return total_depth > 0 ? MK_RESERVE_PART : MK_RESERVE_NONE;
}
