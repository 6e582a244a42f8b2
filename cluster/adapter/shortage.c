/*
 * adapter/shortage.c - see shortage.h
 */
#include "cluster/adapter/shortage.h"

#include "cluster/adapter/adapter.h"
#include "cluster/wire/field.h"
#include "store/admission.h"
#include "base/ban.h"

#define MESSAGE "shortage"
#define VERSION 1
#define REPORT_MS 50
#define VALID_USEC 2000000 /* of a report, in case the node is lost */

/* The worker that sets is_reporting has the timer. */
static _Atomic bool is_reporting;
static struct mk_wtimer timer;
static struct mk_adapter_later later;

static struct {
	_Atomic uint32_t shortage;
	_Atomic mk_usec until;
} peers[MK_NODES_MAX];

static void tell(int peer, void *bytes)
{
	const struct mk_buf *b = bytes;

	mk_cluster_tell(NULL,
		&(struct mk_cluster_msg){ .size = sizeof(struct mk_cluster_msg),
			.version = VERSION,
			.name = MESSAGE,
			.node = peer,
			.bytes = { b->p, b->n } });
}

static void stop(struct mk_adapter_later *)
{
	mk_list_remove(&later.node);
	mk_wtimer_stop(&timer);
	is_reporting = false;
}

static void report(struct mk_wtimer *)
{
	const uint32_t shortage = mk_admission_own_shortage();
	struct mk_buf b = { 0 };

	mk_field_add_int(&b, shortage);
	mk_adapter_each(tell, &b);
	mk_buf_free(&b);
	if (shortage != 0)
		mk_wtimer_start(&timer, REPORT_MS, report);
	else
		stop(&later);
}

void mk_shortage_check(void)
{
	if (is_reporting || mk_admission_own_shortage() == 0 || atomic_exchange(&is_reporting, true))
		return;
	mk_adapter_later(&later, stop);
	report(&timer);
}

static uint32_t shortage_of(int peer)
{
	const uint32_t shortage = peers[peer].shortage;

	return shortage != 0 && mk_now_usec() < peers[peer].until ? shortage : 0;
}

bool mk_shortage_is_severe(int peer)
{
	return shortage_of(peer) == MK_SHORTAGE_MAX;
}

static void on_report(struct mk_inst *, const struct mk_cluster_msg *m, struct mk_entity *,
	struct mk_cluster_question *q)
{
	struct mk_fields f = mk_fields_of(m->bytes);
	uint32_t worst = 0;

	if (q != NULL)
		mk_cluster_answer(&q, 0, MK_STR_NONE);
	if (m->node < 0)
		return;
	peers[m->node].until = mk_now_usec() + VALID_USEC;
	peers[m->node].shortage = (uint32_t)mk_field_int(&f, MK_SHORTAGE_MAX);
	for (int k = 0; k < MK_NODES_MAX; k++)
		if (shortage_of(k) > worst)
			worst = shortage_of(k);
	mk_pace_all(worst, VALID_USEC);
}

void mk_shortage_begin(void)
{
	mk_cluster_handle_read_only(NULL, MESSAGE, VERSION, on_report);
}
