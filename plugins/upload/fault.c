/*
 * upload/fault.c - tells /ready while uploads fail
 *
 * A failed upload sets the fault, and a successful one clears it. A balancer sends no uploads to a node
 * that is not ready, so requests to /ready also start a job that tries to store a small file.
 *
 * A full disk does not count: the nodes' disks fill together, and chat goes on. Any thread.
 */
#include "upload.h"

#include <pthread.h>

#define PROBE_USEC 1000000             /* at least, between two probes      */

struct upload_faults {
	const struct mk_http_ready_svc *ready;
	pthread_mutex_t lock;          /* for the rest                          */
	enum upload_fault fault;
	char *domain, *user;           /* of the failed upload; NULL: found at the start */
	bool is_probing;
	mk_usec next_probe;
};

static struct upload_own *own(struct mk_inst *i)
{
	return mk_inst_data(i);
}

void upload_set_fault(struct mk_inst *i, enum upload_fault fault, const struct upload_slot *s)
{
	struct upload_faults *state = own(i)->faults;
	bool has_ended;

	pthread_mutex_lock(&state->lock);
	has_ended = state->fault != UPLOAD_WORKS && fault == UPLOAD_WORKS;
	state->fault = fault;
	if (fault != UPLOAD_WORKS && s != NULL) {
		mk_free(state->domain);
		mk_free(state->user);
		state->domain = mk_strdup(s->domain);
		state->user = mk_strdup(s->user);
	}
	pthread_mutex_unlock(&state->lock);
	if (has_ended)
		mk_log(i, MK_NOTICE, "uploads work again", NULL);
}

static void probe(struct mk_inst *i, struct mk_store *st, void *data)
{
	struct upload_faults *state = data;
	struct mk_arena *a = mk_store_arena(st);
	const char *domain, *user;

	pthread_mutex_lock(&state->lock);
	domain = state->domain != NULL ? mk_arena_strdup(a, state->domain) : NULL;
	user = state->user != NULL ? mk_arena_strdup(a, state->user) : NULL;
	pthread_mutex_unlock(&state->lock);
	if (domain != NULL)
		upload_probe(i, a, domain, user);
	else
		upload_check_folder(i);
	pthread_mutex_lock(&state->lock);
	state->is_probing = false;
	state->next_probe = mk_now_usec() + PROBE_USEC;
	pthread_mutex_unlock(&state->lock);
}

static enum upload_fault last_fault(struct upload_faults *state)
{
	enum upload_fault fault;

	pthread_mutex_lock(&state->lock);
	fault = state->fault;
	pthread_mutex_unlock(&state->lock);
	return fault;
}

enum upload_fault upload_current_fault(struct mk_inst *i, struct mk_store *st)
{
	enum upload_fault fault = last_fault(own(i)->faults);

	if (fault == UPLOAD_FOLDER_FAILS || fault == UPLOAD_DISK_FULL)
		probe(i, st, own(i)->faults);
	return last_fault(own(i)->faults);
}

void upload_retry_store(struct mk_inst *i, struct mk_store *st)
{
	if (last_fault(own(i)->faults) == UPLOAD_STORE_FAILS)
		probe(i, st, own(i)->faults);
}

static const char *report(struct mk_inst *i)
{
	const struct upload_conf *c = mk_inst_conf(i);
	struct upload_faults *state = own(i)->faults;
	char node[MK_CLUSTER_NAME];
	enum upload_fault fault;
	bool probes;

	pthread_mutex_lock(&state->lock);
	fault = c->affects_ready && state->fault != UPLOAD_DISK_FULL ? state->fault : UPLOAD_WORKS;
	probes = fault != UPLOAD_WORKS && !state->is_probing && mk_now_usec() >= state->next_probe;
	state->is_probing |= probes;
	pthread_mutex_unlock(&state->lock);
	if (probes)
		mk_job(i, probe, NULL, state);
	if (fault == UPLOAD_FOLDER_FAILS)
		return "uploads cannot be written to their folder";
	/* All nodes share the store, so a balancer would turn clients away from the whole cluster. */
	mk_cluster_name(MK_CLUSTER_HERE, node);
	return fault == UPLOAD_STORE_FAILS && *node == '\0' ? "the store for uploads takes no files" : NULL;
}

void upload_fault_start(struct mk_inst *i)
{
	struct upload_faults *state = mk_alloc(sizeof *state);
	struct mk_inst *http;

	pthread_mutex_init(&state->lock, NULL);
	own(i)->faults = state;
	upload_check_folder(i);
	state->ready = mk_service_get(i, "http-ready", 1, &http);
	if (state->ready != NULL)
		state->ready->add(i, report);
}

void upload_fault_stop(struct mk_inst *i)
{
	struct upload_faults *state = own(i)->faults;

	if (state->ready != NULL)
		state->ready->remove(i);
	pthread_mutex_destroy(&state->lock);
	mk_free(state->domain);
	mk_free(state->user);
	mk_free(state);
}
