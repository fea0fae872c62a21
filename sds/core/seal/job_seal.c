// SPDX-License-Identifier: MIT
/* Seals a chunk: read, encode, put all shards, commit the stub. Also folds and unseals. */
#include <errno.h>
#include <string.h>

#include "common/base/check.h"
#include "common/base/gate.h"
#include "sds/core/seal/seal_int.h"

#define PUT_ROUNDS 3U
#define TIGHT_NS (60 * SEC)

static struct seal_job *job_of(struct sds_seal_task *task)
{
	return ash_container_of(task, struct seal_job, task);
}

/* Its chunk would keep too little redundancy, the wrong code or a merging layer if it gave way. */
static bool must_persist(const struct seal_job *job)
{
	return job->kind != SEAL_OVERLAY ||
	       (job->old.seal &&
		seal_is_outdated(&job->old, &job->sealing, job->sealing.data_shards));
}

static bool is_cancelled(const struct seal_job *job)
{
	bool cancelled = job->task.changed && (job->yields || !ASH_RULE(RESEAL_PERSISTS));

	ASH_ASSERT_SLOW(!cancelled || !must_persist(job));
	return cancelled;
}

/* ------------------------------------------------------------ unsealing */

static void unsealed(struct sds_seal_task *task, int status)
{
	struct seal_job *job = job_of(task);

	if (status == -EINPROGRESS) {
		seal_job_unseal(job);
		return;
	}
	if (status == -ENOSPC && job->kind == SEAL_RECODE)
		job->dev->seal->no_extent_ns = sds_now(task->s) + TIGHT_NS;
	job->dev->seal->unsealed += !status;
	seal_job_end(job, status);
}

/*
 * A stale replica has the blocks only as shards, and so could not repair the copy. Unlike a merge,
 * an unsealing is not what makes room for its resync.
 */
static bool awaits_resync(const struct seal_job *job)
{
	const struct sds_pg *pg = pg_of(job->task.s, job->task.layer, job->task.chunk);
	bool returns;

	if (!pg || !pg_is_last_replica(&pg->row))
		return false;
	returns = pg->peer_lacks_room;
	for (unsigned i = 0; i < pg->row.replicas; i++)
		returns |= witness_is_stale_source(pg, i);
	return returns && op_seal_survey(job->dev, job->task.layer, job->task.chunk).sealed;
}

void seal_job_unseal(struct seal_job *job)
{
	if (awaits_resync(job)) {
		seal_job_end(job, -EBUSY);
		return;
	}
	job->task.done = unsealed;
	seal_job_step(job, op_seal_unseal(&job->task), seal_job_unseal);
}

static void salvaged(struct sds_seal_task *task, int status)
{
	struct seal_job *job = job_of(task);

	if (status == -EINPROGRESS) {
		seal_job_salvage(job);
		return;
	}
	if (status != -ESTALE)
		seal_damage_salvaged(job->dev, task->layer, task->chunk, job->old.seal);
	if (!status)
		sds_trace(task->s, ASH_LOG_WARN, "event=sealed_chunk_salvaged node=%llu chunk=%llu",
			  (unsigned long long)task->layer, (unsigned long long)task->chunk);
	/* Lost blocks are no reason to pause the repairs of other chunks. */
	seal_job_end(job, status == -ENOTRECOVERABLE || status == -EHOSTDOWN ? -EALREADY : status);
}

void seal_job_salvage(struct seal_job *job)
{
	job->task.done = salvaged;
	seal_job_step(job, op_seal_salvage(&job->task), seal_job_salvage);
}

/* ------------------------------------------------------------ commit */

static bool has_same_code(const struct ash_sealing *a, const struct ash_sealing *b)
{
	return a->data_shards == b->data_shards && a->parity_shards == b->parity_shards &&
	       a->compression == b->compression && a->shard_pool == b->shard_pool;
}

/* The MDM relies on a report that there are no stubs of some kind, so none may appear after it. */
bool seal_job_may_seal(struct seal_job *job)
{
	const struct sds_seal_task *task = &job->task;
	const struct seal_node *node = seal_node_of(job->dev, task->layer);

	if (ASH_RULE(COMMIT_GOAL) && (!node || !has_same_code(&node->goal.sealing, &job->sealing) ||
				      shard_misplaced(task->s, &node->goal.sealing, &job->stub)))
		return false;
	return seal_job_may_commit(job, shard_all(&job->stub));
}

static bool may_commit(struct sds_seal_task *task)
{
	return !is_cancelled(job_of(task)) && seal_job_may_seal(job_of(task));
}

static void drain(struct seal_job *job)
{
	seal_job_step(job, op_seal_drain(&job->task), drain);
}

static void committed(struct sds_seal_task *task, int status)
{
	struct seal_job *job = job_of(task);

	if (status == -EINPROGRESS) {
		job->commit_version = 0;
		drain(job);
		return;
	}
	if (!status) {
		job->positions = 0;
		job->dev->seal->sealed++;
		job->dev->seal->freed_ns = sds_now(task->s);
	}
	seal_job_end(job, status);
}

static void commit(struct seal_job *job)
{
	const struct sds_stub *stub = job->positions ? &job->stub : NULL; /* no data is left */

	job->task.done = committed;
	seal_job_step(job, op_seal_commit(&job->task, stub, stub ? may_commit : NULL), commit);
}

/* ------------------------------------------------------------ put */

static void put(struct seal_job *job, unsigned positions);

static void put_done(struct shard_request *request, int status)
{
	struct seal_job *job = request->owner;

	if (status && job->kind == SEAL_FOLD)
		job->dev->seal->tight_ns = sds_now(job->task.s) + TIGHT_NS;
	if (is_cancelled(job))
		seal_job_end(job, -ECANCELED);
	else if (!status)
		commit(job);
	else if (++job->tries < PUT_ROUNDS && request->failed)
		put(job, request->failed);
	else
		seal_job_end(job, -ENOLINK);
}

static void put(struct seal_job *job, unsigned positions)
{
	struct sds *s = job->task.s;

	if (job->positions)
		shard_hint(s, job->task.layer, job->task.chunk, &job->stub, positions);
	if (shard_choose(s, &job->sealing, &job->stub, positions)) {
		seal_job_end(job, -ENOLINK);
		return;
	}
	job->positions = shard_all(&job->stub);
	shard_put(s, seal_job_request(job, put_done), &job->stub, positions, job->task.gen,
		  seal_job_area(job));
}

/* ------------------------------------------------------------ encode */

/* Mirrors are as small as this seal, and faster. */
static void decline(struct seal_job *job)
{
	if (job->encoder.k < job->sealing.data_shards) {
		seal_job_end(job, -ENOLINK); /* a wider one may gain */
	} else if (job->old.seal) {
		seal_job_unseal(job);
	} else {
		seal_age_judge(job->dev, job->entry, SEAL_DECLINED);
		seal_job_end(job, -EALREADY);
	}
}

/* The space that the ledger has reserved for a new code is open to shards, but not to mirrors. */
static bool must_recode(const struct seal_job *job)
{
	return job->kind == SEAL_RECODE && sds_now(job->task.s) < job->dev->seal->no_extent_ns &&
	       seal_is_outdated(&job->old, &job->sealing, job->encoder.k);
}

/*
 * Holders admit the shards of a repair beyond their memory limit and into their spare. A fold may
 * go there too, if it frees as much as it takes and no stale replica keeps the old shards.
 */
static bool folds_like_repair(const struct seal_job *job)
{
	const struct ash_row *row = &job->task.pg->row;
	uint64_t now = sds_now(job->task.s);
	bool pressed = seal_is_pressed(job->dev, now);

	return job->kind == SEAL_FOLD && op_seal_is_current(&job->task) &&
	       (pressed || now < job->dev->seal->tight_ns ||
		!seal_has_memory(job->dev, &job->sealing)) &&
	       (pg_in_sync(row) == row->replicas || pressed) &&
	       seal_raw_bytes(&job->stub) <= job->frees_bytes;
}

void seal_job_encode(struct seal_job *job)
{
	struct shard_codec *codec = shard_codec_of(job->task.s);
	int err;

	if (is_cancelled(job) || job->dev->state != DEV_OPEN) {
		seal_job_end(job, -ECANCELED);
		return;
	}
	err = codec ? shard_encode_step(codec, &job->encoder) : -ENOMEM;
	if (err == -EINPROGRESS)
		return;
	if (err) {
		sds_trace(job->task.s, ASH_LOG_ERROR,
			  "event=seal_not_encoded node=%llu chunk=%llu error=%d",
			  (unsigned long long)job->task.layer, (unsigned long long)job->task.chunk,
			  err);
		seal_job_end(job, err);
		return;
	}
	job->stub = job->encoder.stub;
	if (folds_like_repair(job))
		job->request.work = ASH_SHARD_REPAIR;
	/* A rescue or a fold must not fall back on unsealing, which cannot use the spare. */
	if (job->rescue || job->kind == SEAL_FOLD || must_recode(job) ||
	    seal_gains(&job->stub, &job->sealing, job->replicas))
		put(job, shard_all(&job->stub));
	else
		decline(job);
}

static void begin_encoding(struct seal_job *job, unsigned k)
{
	struct ash_port *port = job->task.s->port;

	job->encoder = (struct shard_encoder){
		.data = job->input.data,
		.crc = job->input.crc,
		.k = (uint8_t)k,
		.m = job->sealing.parity_shards,
		.compress = job->sealing.compression,
		.level = job->sealing.compression_level,
		.tags = ash_map_features(job->task.s->map) & ASH_GATE_TAGGED_CHECKSUMS,
		.area = seal_job_area(job),
	};
	memcpy(job->encoder.blocks, job->input.blocks, sizeof(job->encoder.blocks));
	while (!job->encoder.seal)
		job->encoder.seal = port->rand64(port);
	job->phase = JOB_ENCODE;
}

/* ------------------------------------------------------------ read */

static bool is_empty(const struct sds_seal_input *input)
{
	uint64_t any = 0;

	for (unsigned i = 0; i < ASH_CHUNK_BLOCKS / 64; i++)
		any |= input->blocks[i];
	return !any;
}

static void input_read(struct sds_seal_task *task, int status)
{
	struct seal_job *job = job_of(task);
	unsigned k = status ? 0 : shard_widest(task->s, &job->sealing);

	seal_job_end_pace(job);
	if (status)
		seal_job_end(job, status);
	else if (is_empty(&job->input))
		commit(job);
	else if (!k || k < job->least_k)
		seal_job_end(job, -ENOLINK);
	else
		begin_encoding(job, k);
}

void seal_job_seal(struct seal_job *job)
{
	job->task.done = input_read;
	seal_job_step(job, op_seal_read(&job->task, &job->input), seal_job_seal);
}
