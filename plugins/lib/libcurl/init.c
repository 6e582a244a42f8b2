/*
 * libcurl/init.c - libcurl's memory, which may hold a password
 */
#include "init.h"

#include <curl/curl.h>
#include <malloc.h>
#include <meerkat/types.h>
#include <stdlib.h>

static void wiping_free(void *p)
{
	if (p != NULL)
		explicit_bzero(p, malloc_usable_size(p));
	free(p);
}

static void *wiping_realloc(void *p, size_t n)
{
	size_t had = p != NULL ? malloc_usable_size(p) : 0;
	void *to;

	if (p != NULL && n != 0 && n <= had)
		return p;
	to = malloc(n != 0 ? n : 1);
	if (to == NULL)
		return NULL;
	if (p != NULL)
		memcpy(to, p, had < n ? had : n);
	wiping_free(p);
	return to;
}

/* libcurl is never cleaned up, because an abandoned DNS lookup may still use it. */
int libcurl_init(void)
{
	return curl_global_init_mem(CURL_GLOBAL_DEFAULT, malloc, wiping_free, wiping_realloc, strdup,
		calloc) == CURLE_OK ? 0 : -MK_EIO;
}
