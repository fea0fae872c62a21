// SPDX-License-Identifier: MIT
/*
 * Replaces shards: fetch or rebuild them, put them, then change the stub's device numbers one by
 * one. Client writes do not cancel this, or hot chunks would never be repaired.
 *
 * The job may end after any commit, so each stub on the way must respect the placement limits. The
 * holders are therefore chosen one by one, in the order of the commits.
 */
#include <errno.h>

#include "sds/core/seal/seal_int.h"

#define PUT_ROUNDS 3U

static void commit_next(struct seal_job *job);

/* The order varies by chunk, since early draws favour empty devices. */
static unsigned first_of(const struct seal_job *job, unsigned positions)
{
	unsigned later = positions & ~0U << job->old.seal % (job->old.k + job->old.m);

	return (unsigned)__builtin_ctz(later ? later : positions);
}

static unsigned first_position(const struct seal_job *job)
{
	return first_of(job, job->positions);
}

static void replaced(struct seal_job *job, unsigned positions)
{
	struct seal_device *sd = job->dev->seal;

	seal_damage_clear(sd, job->task.layer, job->task.chunk, job->old.seal, positions);
	*(job->kind == SEAL_REPAIR ? &sd->repaired : &sd->moved) +=
		(unsigned)__builtin_popcount(positions);
	job->positions &= ~positions;
}

/* ------------------------------------------------------------ commit */

static bool may_commit(struct sds_seal_task *task)
{
	struct seal_job *job = ash_container_of(task, struct seal_job, task);
	const struct seal_node *node = seal_node_of(job->dev, task->layer);
	unsigned at = first_position(job);

	if (ASH_RULE(COMMIT_GOAL) &&
	    (!node || node->goal.sealing.shard_pool != job->sealing.shard_pool))
		return false;
	/* An earlier shard may have stayed where it was, or the map may have changed. */
	if (ASH_RULE(MOVE_SPREAD) &&
	    !shard_may_move(task->s, node ? &node->goal.sealing : &job->sealing, &job->old, at,
			    job->stub.device[at]))
		return false;
	return seal_job_may_commit(job, 1U << at);
}

static void committed(struct sds_seal_task *task, int status)
{
	struct seal_job *job = ash_container_of(task, struct seal_job, task);
	unsigned at = first_position(job);

	job->commit_version = 0;
	if (status) {
		seal_job_end(job, status);
		return;
	}
	job->old.device[at] = job->stub.device[at];
	replaced(job, 1U << at);
	commit_next(job);
}

static void commit_next(struct seal_job *job)
{
	unsigned at;

	if (!job->positions) {
		seal_job_end(job, 0);
		return;
	}
	at = first_position(job);
	job->task.done = committed;
	seal_job_step(job,
		      op_seal_move(&job->task, job->old.seal, at, job->old.device[at],
				   job->stub.device[at], may_commit),
		      commit_next);
}

/* ------------------------------------------------------------ put */

/* Return: those of @positions that have got another holder; the others keep their old one. */
static unsigned choose(struct seal_job *job, unsigned positions)
{
	for (unsigned open = positions, step; open; open &= ~step) {
		unsigned left;

		step = ASH_RULE(MOVE_SPREAD) ? 1U << first_of(job, open) : open;
		left = shard_choose(job->task.s, &job->sealing, &job->stub, step);
		for (; left; left &= left - 1)
			job->stub.device[__builtin_ctz(left)] =
				job->old.device[__builtin_ctz(left)];
	}
	for (unsigned i = 0; i < job->stub.k + job->stub.m; i++)
		if (job->stub.device[i] == job->old.device[i])
			positions &= ~(1U << i);
	return positions;
}

static void put_done(struct shard_request *request, int status);

static void put(struct seal_job *job, unsigned positions)
{
	shard_put(job->task.s, seal_job_request(job, put_done), &job->stub, positions,
		  job->task.gen, seal_job_area(job));
}

static void put_done(struct shard_request *request, int status)
{
	struct seal_job *job = request->owner;
	unsigned failed = status ? request->failed : 0, again = 0;
	unsigned rewritten = job->in_place & ~failed;

	replaced(job, rewritten);
	job->in_place = 0;
	if (failed) {
		shard_hint(job->task.s, job->task.layer, job->task.chunk, &job->stub, failed);
		again = ++job->tries < PUT_ROUNDS ? choose(job, failed) : 0;
		job->positions = (job->positions & ~failed) | again;
	}
	if (again)
		put(job, again);
	else if (job->positions || rewritten)
		commit_next(job);
	else
		seal_job_end(job, -ENOLINK);
}

/* ------------------------------------------------------------ fetch */

static void fetched(struct shard_request *request, int status)
{
	struct seal_job *job = request->owner;

	if (status) {
		job->positions = 0;
		seal_job_end(job, status);
		return;
	}
	put(job, job->positions);
}

/*
 * A repair may use the spare, like a rebuild. It waits for the PG's replicas, though: until they
 * are rebuilt the old shards stay, and both sets could take the space that the rebuild needs.
 */
static bool has_room_to_narrow(const struct seal_job *job)
{
	if (!seal_is_pressed(job->dev, sds_now(job->task.s)))
		return true;
	return job->kind == SEAL_REPAIR && op_seal_is_current(&job->task) &&
	       pg_is_redundant(&job->task.pg->row) &&
	       (job->sealing.cold || space_admits(job->dev, SDS_SPACE_SALVAGE));
}

/* With too few servers left for this width, a narrower stub restores the protection. */
static void narrow(struct seal_job *job)
{
	struct sds *s = job->task.s;
	unsigned widest = job->sealing.data_shards ? shard_widest(s, &job->sealing) : 0;

	if (!job->rescue || !widest || widest >= job->old.k || !has_room_to_narrow(job))
		seal_job_end(job, -ENOLINK);
	else
		seal_job_seal(job);
}

void seal_job_replace(struct seal_job *job, unsigned positions, unsigned in_place)
{
	const struct seal_damage *d =
		seal_damage_find(job->dev->seal, job->task.layer, job->task.chunk, job->old.seal);

	job->stub = job->old;
	job->in_place = in_place;
	job->positions = in_place | (positions ? choose(job, positions) : 0);
	if (!job->positions) {
		narrow(job);
		return;
	}
	shard_fetch(job->task.s, seal_job_request(job, fetched), &job->old, job->positions,
		    d ? d->positions : 0, seal_job_area(job));
}

/* ------------------------------------------------------------ verify */

static void verified(struct shard_request *request, int status)
{
	struct seal_job *job = request->owner;
	unsigned intact = job->positions & ~(request->destroyed | request->failed);
	struct seal_damage *d =
		seal_damage_find(job->dev->seal, job->task.layer, job->task.chunk, job->old.seal);

	if (d && !status)
		d->doubted &= ~(job->positions & ~request->failed);
	seal_damage_clear(job->dev->seal, job->task.layer, job->task.chunk, job->old.seal,
			  status ? 0 : intact);
	job->positions = 0;
	seal_job_end(job, request->failed ? -EHOSTDOWN : status);
}

void seal_job_verify(struct seal_job *job, unsigned positions)
{
	job->stub = job->old;
	job->positions = positions;
	shard_verify(job->task.s, seal_job_request(job, verified), &job->old, positions);
}
