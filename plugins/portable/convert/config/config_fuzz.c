/*
 * config/config_fuzz.c - any bytes as YAML, TOML and Lua; no file is opened
 */
#include <setjmp.h>

#include "report.h"
#include "../convert.h"

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n);

static jmp_buf refused;

void fail(const char *, ...)
{
	longjmp(refused, 1);
}

static struct node *read_lua(const char *file, const char *source)
{
	return prosody_cfg_read(file, source, NULL);
}

static void try(struct node *(*parse)(const char *, const char *), const uint8_t *p, size_t n)
{
	tree_begin();
	if (setjmp(refused) == 0) {
		char *source = allocate(n + 1);

		memcpy(source, p, n);
		report_begin();
		report_rest(parse("fuzz", source));
	}
	tree_end();
}

int LLVMFuzzerTestOneInput(const uint8_t *p, size_t n)
{
	try(yaml_read, p, n);
	try(toml_read, p, n);
	try(read_lua, p, n);
	return 0;
}
