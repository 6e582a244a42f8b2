/*
 * sim/world.h - a deterministic simulation of machines, a network and time
 *
 * Many processes run in one thread, each with its own env (cluster/env.h). Time jumps from one event to the
 * next. The network behaves like TCP: lost data is retransmitted with backoff, and after 3 s the connection
 * fails on the sending side. Sends and receives are sometimes partial. Clocks have different offsets and
 * drift.
 */
#ifndef MK_CLUSTER_SIM_WORLD_H
#define MK_CLUSTER_SIM_WORLD_H

#include "cluster/env.h"
#include "cluster/sim/dice.h"

#define MK_WORLD_HOSTS 64

struct mk_world;
struct mk_world *mk_world_new(uint64_t seed);
void mk_world_free(struct mk_world **w);
struct mk_dice *mk_world_dice(struct mk_world *w);
/* Starts at 0. Each env has its own clock. */
mk_usec mk_world_now(const struct mk_world *w);
void mk_world_run(struct mk_world *w, mk_usec until);
/* The total number of bytes sent. */
uint64_t mk_world_bytes(const struct mk_world *w);

/* Starts a process on a machine that is powered on. */
struct mk_env *mk_world_start(struct mk_world *w, unsigned host);
/* The address of a machine; out takes 16 bytes. */
void mk_world_address(char out[16], unsigned host);

/* kill -9: the machine closes the process's connections, and refuses new ones. */
void mk_world_kill(struct mk_env *e);
/* SIGSTOP and SIGCONT: the machine still accepts connections and data. */
void mk_world_pause(struct mk_env *e, bool is_paused);
/* A machine without power answers nothing, and its processes are gone. */
void mk_world_power(struct mk_world *w, unsigned host, bool is_on);
/* Drops all packets in one direction. Cuts are counted, so each must be ended separately. */
void mk_world_cut(struct mk_world *w, unsigned from, unsigned to, bool is_cut);
/* Existing connections between the two machines drop everything; new ones work. */
void mk_world_blackhole(struct mk_world *w, unsigned a, unsigned b);
/* Adds latency in one direction. */
void mk_world_delay(struct mk_world *w, unsigned from, unsigned to, mk_usec more);

#endif
