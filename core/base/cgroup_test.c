/*
 * base/cgroup_test.c - limits, in folders that are laid out like /sys/fs/cgroup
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

static void test_v2_takes_the_lowest_quota_of_all_ancestors(void **state)
{
	(void)state;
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

static void test_memory_is_the_lowest_limit_of_all_ancestors(void **state)
{
	(void)state;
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

static void test_v1_finds_a_group_that_is_mounted_as_the_root(void **state)
{
	(void)state;
	assert_int_equal(mkdir("cpu", 0700), 0);
	put("cpu/cpu.cfs_period_us", "100000\n");
	put("cpu/cpu.cfs_quota_us", "-1\n");
	assert_int_equal(quota("2:cpu:/\n"), INT64_MAX);
	put("cpu/cpu.cfs_quota_us", "200000\n");
	assert_int_equal(quota("3:cpuset:/\n2:cpuacct,cpu:/docker/1f\n"), 2);
	assert_int_equal(quota("3:cpuset:/\nmalformed\n"), INT64_MAX);
	assert_int_equal(mk_cgroup_cpus("missing", folder), INT64_MAX);
}

static int remove_entry(const char *path, const struct stat *st, int type, struct FTW *walk)
{
	(void)st, (void)type, (void)walk;
	return remove(path);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_v2_takes_the_lowest_quota_of_all_ancestors),
		cmocka_unit_test(test_memory_is_the_lowest_limit_of_all_ancestors),
		cmocka_unit_test(test_v1_finds_a_group_that_is_mounted_as_the_root),
	};

	if (mkdtemp(folder) == NULL || chdir(folder) < 0)
		return 1;
	int failed = cmocka_run_group_tests(tests, NULL, NULL);

	nftw(folder, remove_entry, 4, FTW_DEPTH | FTW_PHYS);
	return failed;
}
