/*
 * test/plugins/holding.c - holds a request and two timers until it stops
 *
 * <hold until='worker_stop'/> or until='stop' says where it releases them.
 */
#include <meerkat/plugin.h>

static struct mk_iq_req *request;
static struct mk_timer *timer, *exact;
static _Thread_local bool is_here;

static void never(struct mk_inst *, void *) { }

static enum mk_verdict on_hold(struct mk_inst *i, struct mk_iq_req *r)
{
	request = r;
	timer = mk_timer_start(i, 3600000, never, NULL);
	exact = mk_timer_start_exact(i, 3600000, never, NULL);
	is_here = mk_streq(mk_elem_attr(mk_iq_payload(r), "until"), "worker_stop");
	return MK_DONE;
}

static void release(struct mk_inst *i)
{
	if (request == NULL)
		return;
	mk_log(i, MK_NOTICE, "released", "until=%s", mk_elem_attr(mk_iq_payload(request), "until"));
	mk_timer_stop(&timer);
	mk_timer_stop(&exact);
	mk_iq_result(request, mk_elem_new(mk_iq_arena(request), "late", "urn:test:holding"));
	request = NULL;
}

static void worker_stop(struct mk_inst *i)
{
	if (is_here)
		release(i);
	is_here = false;
}

static int start(struct mk_inst *i)
{
	static const struct mk_iq iq = { .size = sizeof iq, .flags = MK_IQ_GET | MK_IQ_HOST,
		.xmlns = "urn:test:holding", .fn = on_hold };

	return mk_iq_handle(i, &iq);
}

MK_PLUGIN(holding, "holding", .flags = MK_PLUGIN_PER_TYPE, .version = "1", .summary = "Made for tests.",
	.start = start, .stop = release, .worker_stop = worker_stop)
