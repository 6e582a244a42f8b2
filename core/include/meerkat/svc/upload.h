/*
 * meerkat/svc/upload.h - the service "upload", version 1. Workers and jobs.
 */
#ifndef MK_SVC_UPLOAD_H
#define MK_SVC_UPLOAD_H

#include <meerkat/plugin.h>

MK_BEGIN_DECLS

struct mk_upload_svc {
	uint32_t size;
	/* The setting `url`, which may contain @HOST@, or "". Valid until the callback returns. */
	const char *(*url)(struct mk_inst *i);
};

MK_END_DECLS
#endif
