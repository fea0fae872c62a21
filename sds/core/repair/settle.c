// SPDX-License-Identifier: MIT
/*
 * A primary whose in-sync set has shrunk stamps, with that generation, every chunk that may differ
 * from the copies that left: those marked unsettled. The marks are this copy's own and do not
 * travel; stamps go along to whatever is built from it. Hot chunks are left out, so that after a
 * crash their stamps show whether they were written (store_evidence.c). A resync stamps them. For
 * the same reason a last replica begins only when it has stopped deferring stamps.
 */
#include <stdlib.h>

#include "common/base/clean.h"
#include "sds/core/repair/checksum_barrier.h"
#include "sds/core/repair/repair.h"
#include "sds/core/store/evidence.h"

#define LOOKS_PER_TICK 32768u

/*
 * Goes once through the table of a device, for all groups that became its alone by the same
 * generation. In slices: a large table takes so long that others would take us for dead. Nothing
 * waits for the stamps, for the marks say the same, and stay as long as a copy is away.
 */
struct stamp_job {
	struct ash_list link; /* dev->stamping */
	struct sds_dev *dev;
	uint64_t gen, cursor;
	bool begun, busy;
	struct sync_list list; /* of this slice */
};

static void end_job(struct stamp_job *job)
{
	ash_list_remove(&job->link);
	sync_list_done(&job->list);
	free(job);
}

static void stamped(void *arg, int status)
{
	struct stamp_job *job = arg;
	struct sds_dev *dev = job->dev;

	job->busy = false;
	sync_list_done(&job->list);
	/* On an error the store has failed, and says so itself. */
	if (status || !job->cursor)
		end_job(job);
	dev_op_ended(dev);
}

static void slice(struct sds *s, struct stamp_job *job, unsigned *look)
{
	struct sds_dev *dev = job->dev;
	struct sds_chunk_info info;

	job->begun = true;
	while (sds_store_next(dev->store, &job->cursor, look, &info)) {
		const struct sds_pg *pg;

		if (!info.unsettled || info.stamp >= job->gen ||
		    sds_store_is_hot(dev->store, info.node, info.chunk))
			continue;
		pg = pg_of(s, info.node, info.chunk);
		if (pg && pg->dev == dev && pg->stamp_gen == job->gen)
			sync_list_add(&job->list, &info);
	}
	if (job->list.count) {
		job->busy = true;
		dev->ops++;
		sds_store_stamp(dev->store, job->list.entry, job->list.count, job->gen, stamped,
				job);
	} else if (!job->cursor) {
		end_job(job);
	}
}

static void go_on(struct sds *s, struct sds_dev *dev)
{
	unsigned look = LOOKS_PER_TICK;

	if (dev->state != DEV_OPEN)
		return;
	ash_list_each_safe(l, &dev->stamping) {
		struct stamp_job *job = ash_container_of(l, struct stamp_job, link);

		if (!job->busy && look)
			slice(s, job, &look);
	}
}

/* Should all be lost that know that this device went on without the others, its label tells. */
static void note_alone(struct sds *s, struct sds_dev *dev, uint64_t gen)
{
	uint64_t version = ash_map_version(s->map);
	bool known = version >= gen; /* a row can come ahead of the map */

	sds_store_note_map(dev->store, known ? version : gen, known ? ash_map_mark(s->map) : 0, 0,
			   true);
}

static void begin(struct sds *s, struct sds_dev *dev, uint64_t gen)
{
	struct stamp_job *job;

	ash_list_each(l, &dev->stamping) {
		job = ash_container_of(l, struct stamp_job, link);
		if (job->gen == gen && !job->begun)
			return;
	}
	if (!ASH_RULE(STAMP))
		return;
	job = ash_xcalloc(1, sizeof(*job));
	job->dev = dev;
	job->gen = gen;
	ash_list_push_back(&dev->stamping, &job->link);
}

static bool goes_on_deferring(struct sds *s, struct sds_pg *pg)
{
	if (!pg_defers_stamps(pg) || sds_now(s) >= pg->defer_stamps_ns) {
		pg->defer_stamps_ns = 0;
		return false;
	}
	if (!s->stamps_deferred_ns || pg->defer_stamps_ns < s->stamps_deferred_ns)
		s->stamps_deferred_ns = pg->defer_stamps_ns;
	return true;
}

static void begin_due(struct sds *s)
{
	s->stamp_due = false;
	s->stamps_deferred_ns = 0;
	ash_list_each(l, &s->local_pgs) {
		struct sds_pg *pg = ash_container_of(l, struct sds_pg, local);
		bool leads = pg->role == ROLE_PRIMARY && pg->dev->state == DEV_OPEN;

		if (pg->label_due && leads) {
			note_alone(s, pg->dev, pg->row.gen);
			checksum_barrier_follow_row(pg);
		}
		pg->label_due = false;
		if (goes_on_deferring(s, pg) || !pg->stamp_due)
			continue;
		pg->stamp_due = false;
		if (!leads)
			continue;
		pg->stamp_gen = pg->row.gen;
		begin(s, pg->dev, pg->row.gen);
	}
}

void settle_turn(struct sds *s)
{
	if (s->stamp_due ||
	    (s->ticked && s->stamps_deferred_ns && sds_now(s) >= s->stamps_deferred_ns))
		begin_due(s);
	else if (!s->ticked)
		return;
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		checksum_barrier_run(dev);
		go_on(s, dev);
	}
}

void settle_free(struct sds_dev *dev)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&dev->stamping)))
		end_job(ash_container_of(l, struct stamp_job, link));
}
