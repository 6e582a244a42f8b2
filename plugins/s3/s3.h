/*
 * s3/s3.h - the parts of the plugin among themselves
 */
#ifndef S3_S3_H
#define S3_S3_H

#include <meerkat/svc/files.h>

struct s3_conf {
	const char *url, *public_url, *region, *key, *secret, *session_token, *ca_file;
	int64_t timeout, part_size;
	bool public_acl, versions_expire;
};

/* url.c; results are in a. also: bytes that stay, beside those that may stand anywhere. */
const char *escape(struct mk_arena *a, const char *text, const char *also);
/* Cuts the last segment off the path of url, and puts it before *folder, decoded and with a slash. False: url
 * has no path. */
bool split_folder(struct mk_arena *a, char *url, const char **folder);
/* As url, public_url and put_url of struct mk_files_svc. */
const char *url_of(struct mk_inst *i, struct mk_arena *a, const char *name);
const char *public_url_of(struct mk_inst *i, struct mk_arena *a, const char *name);
const char *put_url_of(struct mk_inst *i, struct mk_arena *a, const char *name, const char *type,
	int64_t bytes, int64_t seconds);

#endif
