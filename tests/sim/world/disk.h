/* SPDX-License-Identifier: MIT */
/*
 * Simulated disks: common/port/disk.h over a sparse medium that outlives processes.
 *
 * Operations end in any order. With a volatile cache, a power loss keeps an arbitrary part of what
 * was not flushed; a write in flight leaves each 512-byte sector old or new; the writes of a killed
 * process may still land, and the disk stays locked until they have.
 */
#ifndef ASHLAR_TESTS_SIM_DISK_H
#define ASHLAR_TESTS_SIM_DISK_H

#include "common/port/disk.h"
#include "tests/sim/world/proc.h"

struct sim_disk;

/* Zeros until written. @path: what an SDS knows it by. */
struct sim_disk *sim_disk_new(struct sim_host *host, const char *path, uint64_t bytes,
			      bool write_back);
void sim_disk_free(struct sim_disk *disk);
const char *sim_disk_path(const struct sim_disk *disk);
uint64_t sim_disk_bytes(const struct sim_disk *disk);
bool sim_disk_write_back(const struct sim_disk *disk);
struct sim_disk *sim_disk_find(struct sim_disk *const *disks, unsigned count, const char *path);

/**
 * sim_disk_open() - exclusive; waits for the last writes of a killed holder.
 * @done: in a turn of @p: 0 and the disk, -EBUSY held, -ENODEV pulled.
 * @dropped: instead, when the process died before; may be NULL.
 */
void sim_disk_open(struct sim_proc *p, struct sim_disk *disk,
		   void (*done)(void *arg, int result, struct ash_disk *disk),
		   void (*dropped)(void *arg), void *arg);

/* The process died; call before its core frees the memory of operations in flight. */
void sim_disks_kill(struct sim_proc *p);
/* The host lost power, after sim_disks_kill(). Return: writes that were lost. */
unsigned sim_disk_power_loss(struct sim_disk *disk);

/* Requests queue, and each takes @service_ns. With 0, any number run in parallel. */
void sim_disk_serialize(struct sim_disk *disk, uint64_t service_ns);

/* Faults. Times are of the world. */
void sim_disk_slow(struct sim_disk *disk, uint64_t until, unsigned factor);
void sim_disk_stick(struct sim_disk *disk, uint64_t until); /* nothing ends before */
/* Until then writes that @refuses() says yes to end with an error; each sector is old or new. */
void sim_disk_refuse(struct sim_disk *disk, uint64_t until,
		     bool (*refuses)(void *arg, const struct sim_disk *disk,
				     const struct ash_disk_op *op),
		     void *arg);
/* From now on operations that @fails() says yes to end with an error: a write is done in part, a
 * flush loses what the cache holds, and the next one knows nothing of it. NULL: none. */
void sim_disk_fail(struct sim_disk *disk,
		   bool (*fails)(void *arg, unsigned kind, uint64_t offset, uint64_t bytes),
		   void *arg);
/* The next flush fails as with sim_disk_fail(), and @warn hears of it first. NULL: it does not.
 */
void sim_disk_fail_flush(struct sim_disk *disk, void (*warn)(void *arg, struct sim_disk *disk),
			 void *arg);
bool sim_disk_is_open(const struct sim_disk *disk);
/* From now on it answers nothing, also after a loss of power; or it does again. */
void sim_disk_die(struct sim_disk *disk, bool dead);
/* Whoever has it open never reaches it again, also when it is back; a volatile cache is empty then.
 */
void sim_disk_pull(struct sim_disk *disk, bool pulled);
/* The process has a disk open that was pulled meanwhile. */
bool sim_disks_gone(const struct sim_proc *p);
/* A random written page whose contents @wanted likes; UINT64_MAX if none was found. */
uint64_t sim_disk_pick_page(struct sim_disk *disk,
			    bool (*wanted)(void *arg, const uint8_t page[4096]), void *arg);
void sim_disk_rot(struct sim_disk *disk, uint64_t offset);	    /* flips bits at rest */
void sim_disk_medium_error(struct sim_disk *disk, uint64_t offset); /* until overwritten */
void sim_disk_wear(struct sim_disk *disk, uint64_t offset); /* never takes a write there again */
/* @worn_out hears of each write that such a place refuses. */
void sim_disk_watch_worn(struct sim_disk *disk,
			 void (*worn_out)(void *arg, const struct ash_disk_op *op), void *arg);
/* What is on the medium now (cache included), for checks; zeros where never written. */
void sim_disk_peek(const struct sim_disk *disk, uint64_t offset, uint8_t page[4096]);
struct sim_medium *sim_disk_medium(struct sim_disk *disk);
unsigned sim_disk_inflight(const struct sim_disk *disk);

#endif
