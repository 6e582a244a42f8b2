/*
 * muc/loaded.h - a room as room_load has read it from storage
 */
#ifndef MUC_LOADED_H
#define MUC_LOADED_H

#include "room.h"

struct loaded_affil {
	struct mk_jid *jid;
	char *nick, *reason;
	uint8_t affil;
	int64_t password_id;
};
struct loaded {
	struct mk_jid *jid; /* ref                                   */
	char *domain;
	bool is_found; /* in storage                            */
	bool is_locked;
	struct config conf;
	char *subject, *subject_nick, *subject_id, *vcard, *avatar;
	int64_t subject_ms;
	uint8_t secret[32];
	struct hats *hats;
	struct activity activity;
	int64_t affil_version;
	struct loaded_affil *affils;
	uint32_t n, size;
	struct recalled *history; /* refs; oldest first                    */
	uint32_t history_n;
};

/* In a job: calls fn with the address of each stored room, until it fails. */
int store_each_room(struct mk_store *st, struct mk_str domain, int (*fn)(void *arg, struct mk_str room),
	void *arg);
/* mk_checks.health: names the stored rooms that have no owner. */
struct mk_check;
void store_check_owners(struct mk_inst *i, struct mk_check *c, struct mk_store *st);

#endif
