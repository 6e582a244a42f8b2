/* text.c - the few string functions that the library needs, since it cannot call libc */
#include <fcntl.h>

#include "gate.h"

char *put_text(char *to, const char *text)
{
	while ((*to = *text++) != '\0')
		to++;
	return to;
}

char *put_number(char *to, int64_t n)
{
	if (n < 0)
		return put_number(put_text(to, "-"), -n);
	return put_text(n >= 10 ? put_number(to, n / 10) : to, (char[]){ '0' + n % 10, '\0' });
}

size_t length_of(const char *text)
{
	size_t n = 0;

	while (text[n] != '\0')
		n++;
	return n;
}

int number_at(const char *text)
{
	int n = 0;

	for (; *text >= '0' && *text <= '9'; text++)
		n = 10 * n + *text - '0';
	return n;
}

bool starts_with(const char *text, const char *prefix)
{
	while (*prefix != '\0' && *text == *prefix)
		text++, prefix++;
	return *prefix == '\0';
}

bool ends_with(const char *text, const char *suffix)
{
	size_t all = length_of(text), n = length_of(suffix);

	return all >= n && starts_with(text + all - n, suffix);
}

const char *text_after(const char *text, const char *part)
{
	for (; *text != '\0'; text++)
		if (starts_with(text, part))
			return text + length_of(part);
	return NULL;
}

int proc_field(const char *path, const char *label)
{
	char text[512] = "";
	long fd = SYS(open, path, O_RDONLY);
	const char *value;

	SYS(read, fd, text, sizeof text - 1);
	SYS(close, fd);
	value = text_after(text, label);
	return value != NULL ? number_at(value) : 0;
}
