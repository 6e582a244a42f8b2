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
	/* In a job, before a message to the bare address `chat` is deleted for everybody: deletes the files
	 * that its author has uploaded, and has attached to no other message. Without `chat`, all of his
	 * messages are being deleted, so other uses keep no file. 0 or an error. */
	int (*message_deleted)(struct mk_inst *i, struct mk_store *st, const struct mk_jid *author,
		struct mk_str chat, const struct mk_elem *message);
};

MK_END_DECLS
#endif
