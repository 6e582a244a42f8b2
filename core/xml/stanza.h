/*
 * xml/stanza.h - the stanza's inside (public half: meerkat/stanza.h)
 *
 * Lives in the first chunk of its own arena. Open while one holder builds or
 * edits it; sealed when it enters the router. Edits on a sealed stanza that
 * somebody else holds too make a shallow copy of its top (what is in its
 * children is shared; the copy holds a reference to the original, and with it
 * the original's journal record: its uid is the same, its journal NULL).
 * A compact stanza (compact.c) has no arena of its own, and no root until somebody asks for it.
 */
#ifndef MK_XML_STANZA_H
#define MK_XML_STANZA_H

#include <stdatomic.h>
#include <meerkat/stanza.h>
#include <meerkat/content.h>
#include <meerkat/hook.h>
#include "jid/jid.h"
#include "xml/elem.h"
#include "xml/pin.h"

enum mk_stanza_flag {
	MK_STANZA_SEALED = 1,
	MK_STANZA_FANOUT = 2,          /* many recipients: keep the rendering   */
	MK_STANZA_STORABLE = 4,        /* mk_stanza_may_wait; valid once sealed */
	MK_STANZA_REPLAYED = 8,        /* from the journal, at start            */
	MK_STANZA_SECRET = 64,         /* overwritten when it goes              */
	MK_STANZA_READ = 32,           /* type, id, lang are those of the root  */
	MK_STANZA_RENAMED = 128,       /* mk_stanza_is_renamed                  */
	MK_STANZA_BAD_TYPE = 16,       /* has a type attribute that its kind doesn't
	                                * know: <presence/> and <iq/> are answered
	                                * bad-request (RFC 6120 8.2.3, RFC 6121 4.7.1),
	                                * a message counts as normal            */
};
struct mk_stanza {
	_Atomic uint32_t refs;
	uint8_t kind, type, flags;
	uint8_t match;                 /* its one mk_match bit                  */
	struct mk_arena *arena;
	struct mk_elem *root;          /* of one that may be compact: use mk_stanza_elem */
	struct mk_jid *from, *to;      /* refs; NULL = none                     */
	const char *id, *lang;
	const char *to_as_written;     /* in arena; NULL in a copy              */
	int64_t time_ms;
	int64_t uid;                   /* 0 = nobody asked yet; atomic          */
	void *journal;                 /* store/journal.c: where it stands      */
	_Atomic(void *) replica;       /* of its record, on a node of a cluster; or NULL */
	struct mk_stanza *original;    /* ref of a shallow copy, or NULL        */
	_Atomic uint32_t tickets;      /* of an original: what must be over before
	                                * its sender hears that it was taken    */
	_Atomic uint8_t awaited;       /* enum mk_awaited; set before there is a
	                                * ticket                                */
	_Atomic uint8_t stage;         /* enum mk_stage; read it with mk_stanza_stage */
	uint16_t awaiter;              /* the worker (+ 1) that waits for it instead of its
	                                * sender's home; 0: that one            */
	_Atomic(struct mk_shared *) wire; /* rendering without name and 'to'    */
	_Atomic(struct mk_pin *) pin;  /* ref, or NULL                          */
	_Atomic(struct mk_stanza *) compact; /* ref: its compact form, or NULL; never without wire */
	_Atomic uint32_t queues;       /* mk_stanza_ref_queued                  */
	uint8_t message_class;         /* enum mk_message_class; valid once sealed */
};

/* The arena of all compact stanzas. It stays empty. */
extern struct mk_arena mk_stanza_no_arena;
static inline bool mk_stanza_is_compact(const struct mk_stanza *s) { return s->arena == &mk_stanza_no_arena; }
/* Between stanza.c and compact.c. The wire of a sealed stanza is borrowed, and rendered at the first call. */
struct mk_str mk_stanza_name(const struct mk_stanza *s);
struct mk_shared *mk_stanza_wire(const struct mk_stanza *s);
struct mk_elem *mk_stanza_expand(const struct mk_stanza *s);
size_t mk_stanza_expanded_bytes(const struct mk_stanza *s);
void mk_stanza_compact_free(struct mk_stanza *s);
/* What another node needs, besides text, sender and id, to make the same compact stanza without parsing.
 * 0 unless s is compact, has neither 'to' nor a language, and is an available presence or a headline. */
uint64_t mk_stanza_summary(const struct mk_stanza *s);
/* That stanza, without uid and time. xml is from mk_stanza_render_alone; NULL if it begins or ends otherwise.
 * The rest is not checked. An empty id stands for none. */
struct mk_stanza *mk_stanza_from_summary(uint64_t summary, struct mk_str xml, const struct mk_jid *from,
	struct mk_str id);

/* Whether groupchat messages from there to the bare address of an account are stored like other
 * messages (mk_room_writes_to_account). Set by route/. */
extern bool (*_Atomic mk_stanza_writes_to_accounts)(const struct mk_jid *from, const struct mk_jid *to);
/* Whether errors for that sender quote the payload of what they answer. Set by route/. */
extern bool (*_Atomic mk_stanza_errors_quote)(const struct mk_jid *sender);

/* What its sender waits for (XEP-0198), besides the stanza's own journal record. */
enum mk_awaited {
	MK_AWAITED_NOT,
	MK_AWAITED_HANDLED,            /* that it was handled by whom it is for */
	MK_AWAITED_SYNCED,             /* and what they keep of it is on disk   */
	MK_AWAITED_ROWS,               /* and all rows appended for it are written */
};

/* How far a storable message has got on its way to its 'to' (route/stage.h). */
enum mk_stage {
	MK_STAGE_UNKNOWN,
	MK_STAGE_ROUTED,               /* the recipient's guards have not let it pass yet */
	MK_STAGE_ACCEPTED,             /* they have, and its id is final        */
	MK_STAGE_FINISHED,             /* refused, or replaced by a copy with another id */
	/* A flag besides: the sender's side knows it by another id, or is done with it. */
	MK_STAGE_RECIPIENT_ONLY = 4,
	/* A flag with ACCEPTED or FINISHED: the stanza has ended, and only deferred rows need its record. */
	MK_STAGE_DELIVERED = 8,
};

/* The stanza that s is an edited copy of, if that is the same message to the same account; or NULL. */
static inline struct mk_stanza *mk_stanza_stage_parent(const struct mk_stanza *s)
{
	struct mk_stanza *o = s->original;

	return o != NULL && (s->uid == 0 || s->uid == mk_stanza_uid(o)) && s->to != NULL && o->to != NULL &&
	       (s->to == o->to || mk_jid_bare_eq(s->to, o->to)) ? o : NULL;
}

static inline uint8_t mk_stanza_stage(const struct mk_stanza *s)
{
	uint8_t stage;

	do
		stage = atomic_load_explicit(&s->stage, memory_order_relaxed);
	while (stage == MK_STAGE_UNKNOWN && (s = mk_stanza_stage_parent(s)) != NULL);
	return stage;
}

/* The attributes by which the client that sent it gave its addresses. NULL = absent. */
struct mk_given {
	struct mk_attr *from, *to;
	struct mk_attr **end;          /* behind the last attribute             */
};
/* From a parsed root (in the arena that mk_stanza_alloc made): sets kind,
 * type, match, id, lang. from/to stay NULL; where they are is told to given,
 * unless that is NULL. -MK_EINVAL if root is no stanza of jabber:client. */
struct mk_stanza *mk_stanza_alloc(void);
int  mk_stanza_adopt(struct mk_stanza *s, struct mk_elem *root, struct mk_given *given);
/* Sets from and to as the root has them; -MK_EJID. */
int  mk_stanza_read_addresses(struct mk_stanza *s);
/*
 * Something that must be over before s counts as stored: a row that is appended, its
 * way to a recipient. Returns what s is a copy of (or s), whose ticket it is. When
 * the last one of an awaited stanza is done, mk_stanza_committed is called. Any
 * thread that holds s; set by session/.
 */
struct mk_stanza *mk_stanza_ticket(struct mk_stanza *s);
void mk_stanza_ticket_done(struct mk_stanza *original);
extern void (*_Atomic mk_stanza_committed)(struct mk_stanza *original);
/* Whether it, or what it is a copy of, has a journal record. */
bool mk_stanza_is_kept(const struct mk_stanza *s);
/* Takes references. The attributes of the root follow. */
void mk_stanza_set_from(struct mk_stanza *s, const struct mk_jid *from);
void mk_stanza_set_to(struct mk_stanza *s, const struct mk_jid *to);
/* mk_stanza_set_from and mk_stanza_set_to for the first time, right after mk_stanza_adopt:
 * they need not look for what it has found. */
void mk_stanza_put_from(struct mk_stanza *s, struct mk_given *given, const struct mk_jid *from);
void mk_stanza_put_to(struct mk_stanza *s, struct mk_given *given, const struct mk_jid *to);
/* The language of a stanza that says none (RFC 6120 8.1.5): a stream's, which was
 * read before, so of Chars. Copied. */
void mk_stanza_put_lang(struct mk_stanza *s, struct mk_given *given, const char *lang);
/* Idempotent. */
void mk_stanza_seal(struct mk_stanza *s);
/* A stanza whose top may be changed: *s itself if nobody else holds it, else
 * a shallow copy that replaces *s (whose reference moves to it). It is open:
 * seal it before anybody else gets it. */
struct mk_stanza *mk_stanza_edit(struct mk_stanza **s);
/* The same for one whose root keeps its attributes: cheaper to seal. */
struct mk_stanza *mk_stanza_edit_children(struct mk_stanza **s);
/* Renders it for a client stream (default namespace jabber:client); to
 * replaces its own unless NULL. Uses and fills the shared rendering for
 * MK_STANZA_FANOUT. */
void mk_stanza_render(struct mk_buf *b, const struct mk_stanza *s,
                      const struct mk_jid *to);
/* The same, to stand alone: with its namespace. */
void mk_stanza_render_alone(struct mk_buf *b, const struct mk_stanza *s,
                            const struct mk_jid *to);
/* "chat" ... for a type; NULL for NONE. */
const char *mk_stanza_type_name(enum mk_stanza_type t);
const char *mk_stanza_error_name(uint16_t error);

#endif
