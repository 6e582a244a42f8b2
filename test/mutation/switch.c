/*
 * test/mutation/switch.c - turns one mutant on at run time, and records the values of conditions
 *
 * Each program and plugin of the mutation build has a copy. Any thread.
 *
 * MUTATION_INVERT, MUTATION_REMOVE   the number of the condition to change
 * MUTATION_VALUES                    a file with two bytes for each condition: was false, was true
 */
#include <fcntl.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

__attribute__((visibility("hidden"))) bool mutation_if(unsigned number, bool value);

static long inverted = -1, removed = -1;
/* A shared mapping, so that kill -9 loses nothing. */
static _Atomic unsigned char (*values)[2];

static long number_in(const char *variable)
{
	const char *text = getenv(variable);

	return text != NULL ? strtol(text, NULL, 10) : -1;
}

__attribute__((constructor)) static void read_environment(void)
{
	const char *path = getenv("MUTATION_VALUES");
	void *mapped = MAP_FAILED;
	struct stat st;
	int fd;

	inverted = number_in("MUTATION_INVERT");
	removed = number_in("MUTATION_REMOVE");
	if (path == NULL)
		return;
	fd = open(path, O_RDWR | O_CLOEXEC);
	if (fd >= 0 && fstat(fd, &st) == 0)
		mapped = mmap(NULL, (size_t)st.st_size, PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	if (mapped == MAP_FAILED) {
		perror(path);
		abort();
	}
	close(fd);
	values = mapped;
}

bool mutation_if(unsigned number, bool value)
{
	if (values != NULL && values[number][value] == 0)
		values[number][value] = 1;
	return (long)number == inverted ? !value : value && (long)number != removed;
}
