/* SPDX-License-Identifier: MIT */
/*
 * Clients of the simulated system: every SDC keeps several I/Os in flight on each volume that is
 * mapped to it, of all kinds and odd sizes, on a few hot places, and tells the history checker.
 */
#ifndef ASHLAR_TESTS_SIM_LOAD_H
#define ASHLAR_TESTS_SIM_LOAD_H

#include "tests/sim/cluster/cluster.h"

struct load;

struct load_opts {
	uint64_t ops;	   /* stop when that many have ended */
	unsigned depth;	   /* per SDC and volume */
	uint64_t think_ns; /* typical pause between two I/Os of a slot */
	bool lie;	   /* canary: one write is acknowledged to the checker and never sent */
};

struct load *load_new(struct sim_cluster *c, const struct load_opts *opts);
void load_free(struct load *load);

/* Opens the volumes of an SDC process that has just started, and begins. */
void load_start(struct load *load, struct sim_sdc *s);
/* Around sim_sdc_kill(): what was in flight may happen or not. */
void load_killed(struct load *load, struct sim_sdc *s);

/* The operator takes a volume away from a client: from here on it may hear that. */
void load_revoke(struct load *load, unsigned sdc, unsigned volume);
/* Closes it there; asked again and again until it is closed. */
bool load_revoked(struct load *load, unsigned sdc, unsigned volume);
/* It is mapped, perhaps again: opens it. */
void load_grant(struct load *load, unsigned sdc, unsigned volume);
/* Reopens the volumes whose last open counts as that of a client without the feature layout. */
void load_reopen_fixed_layouts(struct load *load);
/* Whether the client's writes must succeed, may fail with EROFS, or must fail. */
enum load_access { LOAD_WRITABLE, LOAD_CHANGING, LOAD_READ_ONLY };
void load_set_access(struct load *load, unsigned sdc, unsigned volume, enum load_access access);
/* Another volume has taken its place. */
void load_renew(struct load *load, unsigned volume);

/*
 * A published volume passes between clients without their knowledge. An open that returns has
 * fenced every earlier one, and a client may be refused or fenced once it is not the owner.
 */
void load_set_published(struct load *load, unsigned volume, bool published);
bool load_was_fenced(const struct load *load, unsigned sdc, unsigned volume);
/* NULL unless it is open. */
struct sdc_vol *load_volume(const struct load *load, unsigned sdc, unsigned volume);
/* The reads and writes that have succeeded. */
uint64_t load_transfers(const struct load *load, unsigned sdc, unsigned volume);

/* Another process of the first client opens the volume, too. After load_twin_leaves() says yes,
 * load_twin_over() brings it back to the client; both are asked again and again. */
void load_twin_comes(struct load *load, unsigned volume);
/* The client takes it back while its twin uses it. */
void load_twin_loses(struct load *load, unsigned volume);
bool load_twin_leaves(struct load *load, unsigned volume);
bool load_twin_over(struct load *load, unsigned volume);

/*
 * @fn is called once, when the next such promise of durability is acknowledged; NULL cancels that.
 * The client then reads back what was promised, before anything overwrites it.
 */
enum load_promise { LOAD_FUA, LOAD_FLUSH };
void load_await_promise(struct load *load, enum load_promise promise,
			void (*fn)(void *arg, unsigned volume, uint64_t lba), void *arg);

/* No new I/Os; in flight ones go on. And back. */
void load_pause(struct load *load, bool paused);
/* Many more of them, spread over @ns. */
void load_go_on(struct load *load, uint64_t ns);
bool load_idle(const struct load *load); /* nothing in flight, nothing opening */
/* For how long the oldest I/O has been in flight. */
uint64_t load_waits_ns(const struct load *load);
uint64_t load_done(const struct load *load);
/* All SDCs that run have all their volumes open. */
bool load_open(const struct load *load);

/* One replica of a block is damaged. That excuses an error only after a second damage, or if its
 * group has been degraded since. */
void load_note_damage(struct load *load, unsigned volume, uint64_t lba);
void load_note_degraded(struct load *load, uint32_t group, bool degraded);
void load_note_regrouped(struct load *load, uint32_t to, uint32_t from, bool merged);
/* Some replica was damaged there, or refused a write. */
bool load_is_damaged(const struct load *load, unsigned volume, uint64_t lba, uint32_t sectors);
bool load_is_damaged_twice(const struct load *load, unsigned volume, uint64_t lba);
/* Blocks that may be damaged on every replica: an error is a right answer there. */
void load_expect_errors(struct load *load, unsigned volume, uint64_t lba, uint32_t sectors);
bool load_errors_expected(const struct load *load, unsigned volume, uint64_t lba, uint32_t sectors);
/* The same where a disk refused to write a sector; but that is no reason for copies to differ. */
void load_expect_refusal(struct load *load, unsigned volume, uint64_t lba);
bool load_was_refused(const struct load *load, unsigned volume, uint64_t lba);
/* The damage that has just been noted is a medium error. */
void load_note_unreadable(struct load *load, unsigned volume, uint64_t lba);
bool load_is_unreadable(const struct load *load, unsigned volume, uint64_t lba);
bool load_copies_may_differ(const struct load *load, unsigned volume, uint64_t lba);
/* Either of them, somewhere in the group. */
bool load_group_damaged(const struct load *load, uint32_t group);
/* To be called often: from time to time a disk may be full, and a refusal right. */
void load_look_at_room(struct load *load);
/* Writes to every chunk of the volume that is larger than the pool, until it is full; later frees
 * some of it again. Nothing happens without such a volume. Return: whether there is one. */
bool load_fill(struct load *load);
void load_drain(struct load *load);
void load_drain_again(struct load *load); /* some of what a drain has left */
bool load_drained(const struct load *load);

/* Starts to read every volume wholly, through one SDC each; load_idle() says when it is done. */
void load_read_all(struct load *load);
/* Likewise overwrites the blocks on which errors are expected, as the manual advises. */
void load_overwrite_lost(struct load *load);
/* Likewise flushes each open volume on each SDC, which reports what a power cut has lost. */
void load_flush_all(struct load *load);
/* Closes all volumes; load_idle() says when. */
void load_close_all(struct load *load);

#endif
