/*
 * host-list/host_list.h - reads hosts that are separated by commas
 */
#ifndef HOST_LIST_H
#define HOST_LIST_H

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#define HOST_LIST_SPACE " \t\r\n"

/* Copies the first host of *list without the white space around it, and skips it. False: there is none. */
static inline bool host_list_next(const char **list, char *host, size_t size)
{
	const char *p = *list + strspn(*list, "," HOST_LIST_SPACE);
	size_t n = strcspn(p, ",");

	*list = p + n;
	while (n > 0 && strchr(HOST_LIST_SPACE, p[n - 1]) != NULL)
		n--;
	snprintf(host, size, "%.*s", (int)n, p);
	return n > 0;
}

#endif
