/*
 * check/machine.c - disk space, the clock, open files, and the age of the last backup
 */
#include "check/checks.h"

#include <errno.h>
#include <meerkat/backend.h>
#include <meerkat/probe.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <sys/timex.h>
#include <unistd.h>
#include "backup/paths.h"
#include "base/memory.h"
#include "base/network_fs.h"
#include "base/retention.h"
#include "base/ban.h"

#define FULL_BYTES   (UINT64_C(32) << 20)
#define FULL_INODES  100
#define FEW_FILES    1024
#define OFFSET_MAX_S 10
#define SET_CLOCK    "run a time service, such as systemd-timesyncd or chrony"

void mk_check_disk(struct mk_check *c, const char *folder)
{
	static const char advice[] = "free some space: delete files with 'meerkatctl upload list DOMAIN' "
		"and 'upload remove URL', or shorten mam's retention and run 'meerkatctl retention apply'";
	struct statvfs fs;
	uint64_t free_bytes;
	bool is_full;

	if (statvfs(folder, &fs) < 0 || access(folder, W_OK) < 0) {
		const char *error = strerror(errno);

		mk_check_cause(c, "disk", "");
		mk_check_report(c, MK_CHECK_ERROR, "disk", folder, "let the server's user write there",
			"can't be written: %s", error);
		return;
	}
	free_bytes = (uint64_t)fs.f_bavail * fs.f_frsize;
	is_full = free_bytes < FULL_BYTES || (fs.f_files != 0 && fs.f_favail < FULL_INODES);
	mk_check_cause(c, is_full ? "disk" : "space", "");
	if (is_full)
		mk_check_report(c, MK_CHECK_ERROR, "disk", folder, advice, "is full");
	else if (free_bytes < (uint64_t)c->config->check.free_space)
		mk_check_report(c, MK_CHECK_WARNING, "disk", folder, advice, "has less than %lld MB free",
			(long long)(c->config->check.free_space >> 20));
	else
		mk_check_report(c, MK_CHECK_OK, "disk", folder, NULL, "has %llu MB free",
			(unsigned long long)(free_bytes >> 20));
}

void mk_check_data_folder(struct mk_check *c, const char *folder)
{
	const char *type = mk_network_fs(folder);

	mk_check_disk(c, folder);
	if (type != NULL)
		mk_check_report(c, MK_CHECK_WARNING, "disk", folder,
			"move it to a local disk or a block volume; uploads and backups may stay",
			"is on %s, where the database and the journal can be damaged", type);
}

/* 1, 0, or -1 if that is unknown. */
static int clock_is_synchronized(void)
{
	struct timex state = { 0 };

	if (access("/run/systemd/timesync/synchronized", F_OK) == 0)
		return 1;
	/* The service's filter kills a process that calls adjtimex, even to read. */
	if (prctl(PR_GET_SECCOMP) != 0 || adjtimex(&state) < 0)
		return -1;
	return (state.status & STA_UNSYNC) == 0;
}

static void check_clock(struct mk_check *c)
{
	int64_t newest_ms = mk_uid_wall_ms(mk_uid());
	int synchronized = clock_is_synchronized();

	if (mk_retention_get().leap_ms > 0)
		mk_check_report(c, MK_CHECK_WARNING, "clock", "retention",
			"if the date is wrong, correct it now; otherwise nothing needs to be done",
			"the clock has leapt, or the server was off for long, so old data is deleted by the "
			"new date only after 24 hours of running");
	if ((newest_ms - mk_wall_ms()) / 1000 > 60)
		mk_check_report(c, MK_CHECK_WARNING, "clock", "system", SET_CLOCK,
			"is behind the time of earlier messages, or of another node");
	else if (synchronized == 1)
		mk_check_report(c, MK_CHECK_OK, "clock", "system", NULL, "is synchronized");
	else if (c->config->check.time_server == NULL)
		/* The host of a virtual machine may keep the clock right unnoticed. */
		mk_check_report(c, MK_CHECK_SKIPPED, "clock", "system",
			SET_CLOCK "; or set check.time_server to measure it",
			"no time service is known to keep it right");
}

/* RFC 4330 */
void mk_probe_time_server(struct mk_check *c)
{
	enum { PORT = 123, V4_CLIENT = 0x23, STRATUM = 1, TRANSMIT = 40 };
	const uint32_t from_1900_to_1970 = 2208988800U;
	const char *host = c->config->check.time_server;
	uint8_t packet[48] = { V4_CLIENT };
	uint32_t theirs = 0;
	struct mk_probe *p;
	int64_t ahead;
	size_t n;

	if (host == NULL)
		return;
	p = mk_probe_open(c, MK_PROBE_UDP, host, PORT);
	mk_random(packet + TRANSMIT, 8);
	mk_probe_send(p, packet, sizeof packet);
	n = mk_probe_receive(p, packet, sizeof packet);
	mk_probe_close(p);
	if (n < sizeof packet || packet[STRATUM] == 0) {
		mk_check_report(c, MK_CHECK_WARNING, "clock", host, "correct check.time_server",
			"does not tell the time: %s", n == 0 ? mk_probe_error(p) : "it refuses");
		return;
	}
	for (int i = 0; i < 4; i++)
		theirs = theirs << 8 | packet[TRANSMIT + i];
	ahead = (int32_t)((uint32_t)(mk_wall_ms() / 1000) + from_1900_to_1970 - theirs);
	if (ahead > OFFSET_MAX_S || ahead < -OFFSET_MAX_S)
		mk_check_report(c, MK_CHECK_ERROR, "clock", "system", SET_CLOCK, "is %lld seconds %s %s",
			(long long)(ahead > 0 ? ahead : -ahead), ahead > 0 ? "ahead of" : "behind", host);
	else
		mk_check_report(c, MK_CHECK_OK, "clock", "system", NULL, "agrees with %s", host);
}

/* Of a file in the data folder; 0 if there is none. */
static int64_t modified_ms(struct mk_check *c, const char *name)
{
	struct stat st;

	return stat(mk_arena_printf(c->arena, "%s/%s", mk_data_dir(), name), &st) == 0
		? st.st_mtime * INT64_C(1000) : 0;
}

static void check_backup(struct mk_check *c)
{
	static const char advice[] = "run 'meerkatctl backup --all FILE' regularly, or enable "
		"meerkat-backup.timer; if you make backups in another way, set check.backup_age to 0";
	int64_t due_ms = mk_wall_ms() - c->config->check.backup_age_ms;
	int64_t made_ms = modified_ms(c, MK_BACKUP_STAMP), installed_ms = modified_ms(c, "secret.key");
	/* In a cluster, another node may make them. */
	bool is_expected = c->config->cluster.name == NULL && installed_ms < due_ms;
	char when[32];

	mk_time_format(when, made_ms);
	if (made_ms == 0)
		mk_check_report(c, is_expected ? MK_CHECK_WARNING : MK_CHECK_SKIPPED, "backup", "data",
			advice, "no backup is recorded on this machine");
	else if (made_ms < due_ms)
		mk_check_report(c, MK_CHECK_WARNING, "backup", "data", advice,
			"the last backup is too old: it is from %.10s", when);
	else
		mk_check_report(c, MK_CHECK_OK, "backup", "data", NULL, "the last backup is from %.10s",
			when);
}

static void check_file_limit(struct mk_check *c)
{
	struct rlimit files;

	if (getrlimit(RLIMIT_NOFILE, &files) == 0 && files.rlim_cur <= FEW_FILES)
		mk_check_report(c, MK_CHECK_WARNING, "server", "open files",
			"raise LimitNOFILE of the service, or 'ulimit -n', and restart",
			"are limited to %u, and each connection takes one", (unsigned)files.rlim_cur);
}

static void check_memory(struct mk_check *c)
{
	mk_memory_read_cgroup();
	int64_t limit = mk_memory_limit();
	const char *advice;

	/* The figure is in the advice, because a finding is logged again whenever its text changes. */
	advice = mk_arena_printf(c->arena, "'meerkatctl memory' shows what uses %lld %% of it; give the "
		"server more memory, or raise limits.memory", (long long)(mk_memory_measure() * 100 / limit));
	if (mk_memory_is_short())
		mk_check_report(c, MK_CHECK_WARNING, "server", "memory", advice,
			"is near the limit of %lld MB, so %s", (long long)(limit >> 20),
			mk_memory_pressure() == MK_MEMORY_FULL ? "further sessions are refused"
				: "logins are slower");
}

void mk_check_machine(struct mk_check *c)
{
	mk_check_data_folder(c, mk_data_dir());
	check_clock(c);
	check_file_limit(c);
	check_memory(c);
	mk_check_boot(c);
	if (c->config->check.backup_age_ms != 0)
		check_backup(c);
}
