/*
 * s2s/in.h - a stream that another server has opened; for in.c and handover.c
 */
#ifndef S2S_IN_H
#define S2S_IN_H

#include "pairs.h"

struct in {
	char id[STREAM_ID_SIZE];       /* of the stream, which nobody can guess */
	struct mk_inst *inst;
	struct mk_xmlstream *x;
	struct mk_jid *from, *to;      /* of the header; may be NULL            */
	struct pairs pairs;
	struct question *first, **end; /* keys that nobody was asked about yet  */
	unsigned asked_n;              /* that domains are asked about          */
	bool has_logged_in, has_proved;
	bool is_certified;             /* as from, by its certificate           */
	const char *certificate_fault; /* why it is not; static, or NULL        */
	bool lacks_dialback;           /* its header does not declare it        */
	bool has_asked;                /* about a key of ours: it may want no more */
	mk_usec since;                 /* it was accepted, or proved its first domain */
	uint32_t max_bytes;            /* of a stanza                           */
	struct mk_timer *timer;
	mk_usec watched, active;       /* an upgrade began to watch it; saw its count change */
	uint32_t seen;                 /* that count                            */
	unsigned finishing;            /* calls of in_finish                    */
	bool is_finished;              /* this side has closed the stream       */
	/* XEP-0288 */
	bool is_both;                  /* this server may write by it, too      */
	struct out *out;               /* which does, or NULL                   */
	/* XEP-0361; from is the domain of the first stanza */
	bool is_zero;
	struct mk_stanza *carried;     /* that one, on the way to its domain's home */
	/* XEP-0198 */
	struct tally *tally;           /* NULL: nothing is counted              */
	uint32_t handled, kept;        /* stanzas that came; which it may be told of */
	bool is_resumable;
	bool has_ended;                /* the other side has closed the stream  */
	bool is_ending;                /* and is still to be told what came     */
};

extern const struct mk_xmlstream_ops in_stream_ops;
/* n has proved a domain in the previous process: lists it on this worker, and starts its timer. */
void in_adopt(struct in *n);
/* Acknowledges what has come, as soon as that is safe. */
void in_answer_request(struct in *n);

/* handover.c: callbacks of in_stream_ops */
void in_pack(struct mk_xmlstream *x, struct mk_pack *p);
void *in_unpack(struct mk_inst *i, struct mk_xmlstream *x, struct mk_unpack *u, uint32_t version);
void in_continued(struct mk_xmlstream *x);

#endif
