/* SPDX-License-Identifier: MIT */
/* Shared by the files of a capacity run. Every function runs the world until it is done. */
#ifndef ASHLAR_TESTS_SIM_CAPACITY_INT_H
#define ASHLAR_TESTS_SIM_CAPACITY_INT_H

#include "mdm/core/state/migration/tables.h"
#include "tests/sim/capacity/capacity.h"

#define REPORTS_NS (4 * SIM_S) /* until usage has reached the MDM, and its limits the SDSs */
#define CAPACITY_VOLUMES 6
#define CAPACITY_FILL 0xa5 /* every byte that the client writes */

/* The names of the checks: the promises of docs/internals/capacity.md. */
#define PROMISE_THICK "promise-1-thick"
#define PROMISE_FREE "promise-2-free"
#define PROMISE_REBUILD "promise-3-rebuild"
#define PROMISE_FIT "promise-4-fit"
#define PROMISE_WAY_OUT "promise-5-way-out"

#define COMMAND(which, WHICH, Type, CASE)                                                          \
	Pb__Command cmd = PB__COMMAND__INIT;                                                       \
	Pb__##Type which = PB__##WHICH##__INIT;                                                    \
	cmd.c_case = PB__COMMAND__C_##CASE;                                                        \
	cmd.which = &which

struct capacity {
	struct sim_cluster *c;
	struct sim_world *w;
	Pb__QueryReply *status;		   /* the latest */
	uint64_t cursor[CAPACITY_VOLUMES]; /* the next chunk to write */
	unsigned lost;			   /* SDSs that were killed, a bit each */
	bool covered;			   /* the advised spare was there when they were lost */
	uint64_t usable[SIM_POOLS_MAX];	   /* at that time; 0 = the operator has changed it since */
	double shard_share[SIM_POOLS_MAX]; /* of @usable, that the pool's codes could use */
	uint64_t narrowed;	   /* the sum of the pools' narrowed_shards, when last checked */
	unsigned faulty, refusals; /* the SDS whose disks are damaged; writes yet to fail there */
	bool damaged;
	uint64_t late_until; /* usage reports */
};

/* ---------------------------------------------------------------- charges.c */

/* @usable bytes, plus the excess that may come out of the pool's rebalance reserve and spare. */
uint64_t charges_limit(const Pb__Pool *pool, uint64_t usable);
/* Fails the run if a pool's mirrors and thick volumes exceed that limit. */
void charges_check(struct capacity *k);
uint64_t charges_of_vtree(struct capacity *k, uint64_t vtree,
			  uint64_t pool); /* its mirrors there */
/* The same without any excess, for a pool that has just admitted a thick claim. */
void charges_check_claim(struct capacity *k, uint64_t pool);
/* The raw bytes of the shards on the pool's devices that a stub names. */
uint64_t charges_live_shards(struct capacity *k, uint64_t pool);

/* ---------------------------------------------------------------- drills.c */

void capacity_drills(struct capacity *k, bool sealing);

/* ---------------------------------------------------------------- full_pool.c */

/* Builds a cluster of its own, fills a pool, and takes each way out. */
void full_pool_run(struct sim_world *w, unsigned replicas, bool sealed);

/* ---------------------------------------------------------------- media.c */

void media_damage(struct capacity *k);

/* ---------------------------------------------------------------- reports.c */

/* The MDM learns nothing of the usage of @sdss, a bit each. Without @totals it learns only those.
 */
void reports_hold(struct capacity *k, unsigned sdss, uint64_t ns, bool totals);
/* May hold some for up to a minute. */
void reports_delay_some(struct capacity *k);
bool reports_are_late(const struct capacity *k);
void reports_release(struct capacity *k);

/* ---------------------------------------------------------------- writer.c */

struct written {
	uint64_t chunks; /* tried */
	unsigned refused;
	uint64_t refused_chunk; /* the first */
	bool timed_out;		/* a write outlasted the client's io_timeout, and got EIO */
};

/* Writes a block to @count chunks from @first on, wrapping around; gives up after some ENOSPC. */
struct written writer_write(struct capacity *k, const char *volume, uint64_t first, uint64_t count);
/* The same with whole chunks, whose shards take real space. */
struct written writer_fill(struct capacity *k, const char *volume, uint64_t first, uint64_t count);
void writer_discard(struct capacity *k, const char *volume, uint64_t first, uint64_t count);

/* ---------------------------------------------------------------- promises.c */

void capacity_pass(struct capacity *k, uint64_t ns);
/* The leader's; waits for one. */
const struct mdm_state *capacity_state(struct capacity *k);
/* Return: admitted. */
bool capacity_order(struct capacity *k, Pb__Command *cmd);
void capacity_trace_devices(struct capacity *k);
/* Asks for a new status. Valid until the next call. */
const Pb__PoolStatus *capacity_status(struct capacity *k, uint64_t pool);
/* The spare that the status advises for the pool; 0 = none. */
uint32_t capacity_advised_spare(struct capacity *k, uint64_t pool);
/* Whether the layout of the pool with this index fits without the SDSs in @sdss, a bit each. */
bool capacity_fits_without(struct capacity *k, unsigned pool, unsigned sdss);
/* To be called before the SDSs in @sdss, a bit each, are killed. */
void promise_before_loss(struct capacity *k, unsigned sdss);
void capacity_restore_lost(struct capacity *k);
/* Apart from the unevenness of its PGs. Asks for a new status. */
bool capacity_is_full(struct capacity *k, uint64_t pool);
/* Whether the latest status shows work that waits for a pool that is over 95% full. */
bool capacity_work_awaits_space(struct capacity *k);
/* Discards all thin volumes and deletes all snapshots. */
void capacity_free_space(struct capacity *k);
/*
 * Lifts the throttles. All work must complete, or report a lack of space and complete once it gets
 * some. Then checks the pools' accounts.
 */
void promise_completion(struct capacity *k);
/* Writes as writer_write(). Only a thin volume in a full pool may be refused. */
struct written promise_write(struct capacity *k, const Pb__Volume *vol, uint64_t first,
			     uint64_t count);

/* ---------------------------------------------------------------- orders.c */

void orders_set_pace(struct capacity *k, uint64_t pool, bool slow);
void orders_steer(struct capacity *k, const Pb__Volume *vol, Pb__MigrateAction action);
/* The steps of capacity_run_site_loss(), in an empty pool. */
void orders_survive_site_loss(struct capacity *k);

/* ---------------------------------------------------------------- sealed.c */

enum routine { REBOOT, MAINTENANCE, PROTECTED_MAINTENANCE, DEAD_DISK, DEAD_SERVER, ROUTINES };

/* Gives the first pool a wide code. */
void sealed_begin(struct capacity *k);
/* A random code or none, whether it fits or not. */
void sealed_change_code(struct capacity *k, uint64_t pool);
void sealed_request(struct capacity *k, const Pb__Volume *vol);
/*
 * Fills the first pool, which has the advised spare, almost to its first alert threshold, through
 * the thin volume of slot 0. No write may then get ENOSPC while a server or disk is away.
 */
void sealed_routine(struct capacity *k, const char *name);
/* The same with a given event. */
void sealed_survive(struct capacity *k, const char *name, struct sim_sds *s, enum routine event);
void sealed_seal_all(struct capacity *k, const char *name);

/* accounts.c: also has the open devices check their logical limit at each allocation from now on.
 */
void accounts_check(struct capacity *k);

#endif
