/*
 * base/cgroup_test.c - limits and use, in folders that are laid out like /sys/fs/cgroup
 */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/cgroup.h"
#include "base/memory.h"

static char folder[] = "/tmp/mk-cpus-XXXXXX";

static void put(const char *path, const char *text)
{
	FILE *f = fopen(path, "we");

	assert_non_null(f);
	fputs(text, f);
	assert_int_equal(fclose(f), 0);
}

static int64_t quota(const char *membership)
{
	put("membership", membership);
	return mk_cgroup_cpus("membership", folder);
}

static void test_v2_takes_the_lowest_quota_of_all_ancestors(void **)
{
	assert_int_equal(mkdir("pod", 0700), 0);
	assert_int_equal(mkdir("pod/server", 0700), 0);
	put("pod/server/cpu.max", "max 100000\n");
	assert_int_equal(quota("0::/pod/server\n"), INT64_MAX);
	put("pod/server/cpu.max", "400000 100000\n");
	assert_int_equal(quota("0::/pod/server\n"), 4);
	put("pod/cpu.max", "125000 50000\n");
	assert_int_equal(quota("0::/pod/server\n"), 3);
	put("cpu.max", "25000 100000\n");
	assert_int_equal(quota("0::/\n"), 1);
}

static int64_t memory(const char *membership)
{
	put("membership", membership);
	return mk_cgroup_memory("membership", folder);
}

static void test_memory_is_the_lowest_limit_of_all_ancestors(void **)
{
	assert_int_equal(mkdir("slice", 0700), 0);
	assert_int_equal(mkdir("slice/unit", 0700), 0);
	put("slice/unit/memory.max", "max\n");
	assert_int_equal(memory("0::/slice/unit\n"), INT64_MAX);
	put("slice/memory.max", "8589934592\n");
	assert_int_equal(memory("0::/slice/unit\n"), INT64_C(8589934592));
	put("slice/unit/memory.high", "5000\n");
	assert_int_equal(memory("0::/slice/unit\n"), 5000);
	assert_int_equal(mkdir("memory", 0700), 0);
	assert_int_equal(mkdir("memory/unit", 0700), 0);
	put("memory/unit/memory.limit_in_bytes", "9223372036854771712\n");
	put("memory/memory.limit_in_bytes", "7000\n");
	assert_int_equal(memory("4:memory:/unit\n0::/\n"), 7000);
}

static void test_v1_finds_a_group_that_is_mounted_as_the_root(void **)
{
	assert_int_equal(mkdir("cpu", 0700), 0);
	put("cpu/cpu.cfs_period_us", "100000\n");
	put("cpu/cpu.cfs_quota_us", "-1\n");
	assert_int_equal(quota("2:cpu:/\n"), INT64_MAX);
	put("cpu/cpu.cfs_quota_us", "200000\n");
	assert_int_equal(quota("3:cpuset:/\n2:cpuacct,cpu:/docker/1f\n"), 2);
	assert_int_equal(quota("3:cpuset:/\nmalformed\n"), INT64_MAX);
	assert_int_equal(mk_cgroup_cpus("missing", folder), INT64_MAX);
}

static void assert_use(const char *membership, int64_t process_bytes, int64_t buffer_bytes)
{
	put("membership", membership);
	struct mk_cgroup_use use = mk_cgroup_memory_use("membership", folder);

	assert_int_equal(use.process_bytes, process_bytes);
	assert_int_equal(use.buffer_bytes, buffer_bytes);
}

static void test_v2_tells_the_use_of_the_group_with_the_lowest_limit(void **)
{
	assert_int_equal(mkdir("outer", 0700), 0);
	assert_int_equal(mkdir("outer/inner", 0700), 0);
	put("outer/memory.stat", "anon 5000000000\nfile 900\nsock 70\nshmem 3\nanon_thp 40\nmalformed\n");
	assert_use("0::/outer/inner\n", 0, 0);
	put("outer/memory.max", "8000000000\n");
	assert_use("0::/outer/inner\n", INT64_C(5000000003), 70);
	put("outer/inner/memory.high", "5000\n");
	assert_use("0::/outer/inner\n", 0, 0);
	put("outer/inner/memory.stat", "sock 7\ninactive_anon 20\nanon 100\n");
	assert_use("0::/outer/inner\n", 100, 7);
}

static void test_v1_tells_the_use_including_the_groups_below(void **)
{
	mkdir("memory", 0700);
	put("memory/memory.limit_in_bytes", "7000\n");
	put("memory/memory.stat", "rss 10\nshmem 1\ntotal_cache 900\ntotal_rss 500\ntotal_shmem 3\n");
	assert_use("4:memory:/docker/1f\n0::/\n", 503, 0);
	put("memory/memory.kmem.tcp.usage_in_bytes", "70\n");
	assert_use("4:memory:/docker/1f\n0::/\n", 503, 70);
}

static void enter_group(const char *max)
{
	mkdir("node", 0700);
	put("node/memory.max", max);
	put("membership", "0::/node\n");
	mk_memory_set_cgroup_paths("membership", folder);
	mk_memory_set_limits(0, INT64_MAX);
}

static enum mk_memory_pressure pressure_with(const char *stat)
{
	put("node/memory.stat", stat);
	mk_memory_read_cgroup();
	mk_memory_measure();
	return mk_memory_pressure();
}

static void test_the_use_counts_only_while_the_limit_is_the_groups(void **)
{
	enter_group("200000000\n");
	mk_memory_count_unsent(20000000);
	assert_int_equal(pressure_with("anon 100000000\nfile 99000000\nsock 0\n"), MK_MEMORY_AMPLE);
	assert_int_equal(pressure_with("anon 100000000\nsock 55000000\n"), MK_MEMORY_SHORT);
	assert_int_equal(mk_memory_charged(MK_MEMORY_SOCKETS), 55000000);
	assert_int_equal(pressure_with("anon 140000000\nsock 55000000\n"), MK_MEMORY_FULL);

	mk_memory_set_limits(300000000, INT64_MAX);
	assert_int_equal(mk_memory_charged(MK_MEMORY_SOCKETS), 20000000);
	assert_int_equal(pressure_with("anon 290000000\n"), MK_MEMORY_AMPLE);
	assert_int_equal(mk_memory_ceiling(), 200000000);
	mk_memory_count_unsent(-20000000);
}

static void test_a_small_server_is_full_while_8_mb_are_left(void **)
{
	enter_group("50000000\n");
	assert_int_equal(pressure_with("anon 42500000\n"), MK_MEMORY_FULL);
}

static int64_t limit_with(const char *max)
{
	put("node/memory.max", max);
	mk_memory_read_cgroup();
	return mk_memory_limit();
}

static void test_the_limit_follows_the_groups(void **)
{
	enter_group("max\n");
	int64_t of_machine = mk_memory_limit();

	assert_int_equal(limit_with("200000000\n"), 200000000);
	assert_int_equal(pressure_with("anon 190000000\n"), MK_MEMORY_FULL);
	assert_int_equal(limit_with("100000000\n"), 100000000);
	assert_int_equal(limit_with("max\n"), of_machine);
	mk_memory_set_limits(300000000, INT64_MAX);
	assert_int_equal(limit_with("100000000\n"), 300000000);
}

static void test_the_limit_stays_while_files_cannot_be_opened(void **)
{
	enter_group("200000000\n");
	assert_int_equal(remove("membership"), 0);
	assert_int_equal(limit_with("200000000\n"), 200000000);
}

static int remove_entry(const char *path, const struct stat *, int, struct FTW *)
{
	return remove(path);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_v2_takes_the_lowest_quota_of_all_ancestors),
		cmocka_unit_test(test_memory_is_the_lowest_limit_of_all_ancestors),
		cmocka_unit_test(test_v1_finds_a_group_that_is_mounted_as_the_root),
		cmocka_unit_test(test_v2_tells_the_use_of_the_group_with_the_lowest_limit),
		cmocka_unit_test(test_v1_tells_the_use_including_the_groups_below),
		cmocka_unit_test(test_the_use_counts_only_while_the_limit_is_the_groups),
		cmocka_unit_test(test_a_small_server_is_full_while_8_mb_are_left),
		cmocka_unit_test(test_the_limit_follows_the_groups),
		cmocka_unit_test(test_the_limit_stays_while_files_cannot_be_opened),
	};

	if (mkdtemp(folder) == NULL || chdir(folder) < 0)
		return 1;
	int failed = cmocka_run_group_tests(tests, NULL, NULL);

	nftw(folder, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
	return failed;
}
