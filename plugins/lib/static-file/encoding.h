/*
 * static-file/encoding.h - whether a client takes a compressed answer
 */
#ifndef STATIC_FILE_ENCODING_H
#define STATIC_FILE_ENCODING_H

#include <meerkat/svc/http.h>
#include <strings.h>

/* Whether Accept-Encoding names gzip with a weight above 0 (RFC 9110 12.5.3). Also sets Vary. */
static inline bool negotiate_gzip(const struct mk_http *h, struct mk_http_req *r)
{
	const char *p = h->header(r, "Accept-Encoding");

	h->set(r, "Vary", "Accept-Encoding");
	for (; p != NULL; p = strchr(p, ',')) {
		p += strspn(p, ", \t");
		size_t n = strcspn(p, ",");

		if (strcspn(p, ",; \t") == 4 && strncasecmp(p, "gzip", 4) == 0)
			return strcspn(p, "=") >= n || strcspn(p, "123456789") < n;
	}
	return false;
}

#endif
