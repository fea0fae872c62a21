/* SPDX-License-Identifier: MIT */
/*
 * The steps from which a primary builds its seal, unseal and shard repair jobs, and the upcalls
 * from the I/O path to those jobs. See docs/internals/sealing.md.
 *
 * A step takes the chunk's range lock, does its I/O and unlocks. No step changes what a read of the
 * layer returns, so a job may stop after any of them. A step that replaces or frees a stub sends
 * the hints to its former holders. The caller does all pacing.
 *
 * Layers are given without the twin bit. A volume without snapshots is its own layer: its node.
 */
#ifndef ASHLAR_SDS_CORE_OP_OP_SEAL_H
#define ASHLAR_SDS_CORE_OP_OP_SEAL_H

#include "sds/core/pg/pg.h"

struct sds_op;

/**
 * struct sds_seal_task - one job's hold on a chunk of a layer. The caller's memory.
 * @done: ends each step that has returned 0, exactly once and never from within the call that
 *        started it. It may start the next step or close the task. Any step may end with:
 *        -ESTALE the generation, the PG or the role has changed, the layer is deleted, or the SDS
 *        is stopping; -ENODEV the local device has failed.
 * @pg, @gen, @device: as of op_seal_open(). Dereference @pg only while op_seal_is_current().
 * @changed: another operation has changed the layer's overlay or stub in this chunk since
 *        op_seal_read() took its lock. Changes of other layers do not count.
 */
struct sds_seal_task {
	void (*done)(struct sds_seal_task *task, int status);
	struct sds *s;
	uint64_t layer, chunk;
	struct sds_pg *pg;
	uint64_t gen, device;
	bool changed;
	/* private */
	struct ash_list link;
	struct ash_timer timer;
	struct sds_op *op;
	struct sds_dev *dev;
	struct sds_seal_input *input;
	const struct sds_stub *stub;
	bool (*may_commit)(struct sds_seal_task *task);
	uint64_t seal_id;
	uint64_t left[ASH_CHUNK_BLOCKS / 64];
	uint16_t position, from, to;
	int status;
};

/* The data of a layer in one chunk: its overlay, and the visible blocks of its stub beneath it. */
struct sds_seal_input {
	uint8_t *data;			/* the caller's ASH_CHUNK_BYTES; block b at b * 4096 */
	uint32_t crc[ASH_CHUNK_BLOCKS]; /* the clients' checksums; verified */
	uint64_t blocks[ASH_CHUNK_BLOCKS / 64]; /* the valid entries of both; may be empty */
};

/* What a job can know of a chunk without I/O. */
struct sds_seal_survey {
	uint16_t data, zero, bad; /* blocks of the overlay */
	uint16_t sealed;	  /* visible blocks of the stub that the overlay does not hide */
	bool has_extent, has_stub;
	bool merging; /* the layer is being merged into another */
	bool thick;   /* its vtree has a thick volume */
};

/* The PG of the chunk, if @dev leads it and may start background changes in it now; else NULL. */
struct sds_pg *op_background_pg(const struct sds_dev *dev, uint64_t layer, uint64_t chunk);
struct sds_seal_survey op_seal_survey(const struct sds_dev *dev, uint64_t layer, uint64_t chunk);

/* Notes the PG and its generation, and sets all but task->done. Return: 0 or -ESTALE. */
int op_seal_open(struct sds_seal_task *task, struct sds_dev *dev, uint64_t layer, uint64_t chunk);
/* Not while a step is running, except when the whole SDS is being freed. */
void op_seal_close(struct sds_seal_task *task);
/* Whether the device still leads the chunk at task->gen. */
bool op_seal_is_current(const struct sds_seal_task *task);
/* Whether a replicated change of the chunk, in this layer or any other, has begun and not ended. */
bool op_chunk_changing(const struct sds_pg *pg, uint64_t layer, uint64_t chunk);

/* The steps return 0, or -EAGAIN if no operation or buffer is free: try again at the next tick. */

/**
 * op_seal_read() - fill @input under a shared lock, and clear task->changed.
 *
 * done: 0; -EBUSY a merge source or a thick vtree; -EBADMSG the overlay has a block that no
 * replica can supply or verify; -EHOSTDOWN too few shards of the old stub are reachable;
 * -ENOTRECOVERABLE too many of them are destroyed, or a block is damaged on several replicas and
 * intact on none.
 */
int op_seal_read(struct sds_seal_task *task, struct sds_seal_input *input);

/**
 * op_seal_commit() - replicate @stub, then strip the overlay, under one exclusive lock.
 * @stub: held until done. Its visible blocks are those of the input, and its shards are durable.
 *        NULL if the input was empty: the old stub and the overlay's extent are freed.
 * @may_commit: called under the lock, for the caller's last check of the holders. May be NULL.
 *
 * done: 0; -ECANCELED task->changed, or @may_commit has refused; -EBUSY as for op_seal_read();
 * -ENOSPC a replica has no room for the stub, and all are as before. After -ESTALE or -ENODEV some
 * replicas may have the stub, so only the holders' check may free its shards.
 */
int op_seal_commit(struct sds_seal_task *task, const struct sds_stub *stub,
		   bool (*may_commit)(struct sds_seal_task *task));

/**
 * op_seal_move() - replace the device number @from at @position of the stub by @to.
 *
 * The stub is read again under the exclusive lock, so task->changed does not matter.
 * done: 0; -ECANCELED the stub is gone, is not @seal_id or has another number there, or
 * @may_commit has refused.
 */
int op_seal_move(struct sds_seal_task *task, uint64_t seal_id, unsigned position, uint16_t from,
		 uint16_t to, bool (*may_commit)(struct sds_seal_task *task));

/**
 * op_seal_unseal() - copy the stub's visible blocks into the overlay, then drop the stub.
 *
 * done: 0 the layer has no stub in this chunk; -EINPROGRESS a part is done, so repeat the step;
 * -ENOSPC; -EBUSY a merge source; -EHOSTDOWN and -ENOTRECOVERABLE as for op_seal_read().
 */
int op_seal_unseal(struct sds_seal_task *task);

/* Synchronous upcalls, often under a range lock: they may only take notes. None is NULL. */
struct sds_seal_events {
	/* A client has read @blocks sealed blocks. */
	void (*read)(struct sds_dev *dev, uint64_t layer, uint64_t chunk, unsigned blocks);
	/* A write has found no room on a replica. Return: sealing in the PG's pool may make some.
	 */
	bool (*starved)(struct sds_pg *pg, uint64_t layer);
	/* Whether a replica of the PG has so little room that chunks are sealed whatever their age.
	 */
	bool (*under_pressure)(const struct sds_pg *pg);
	/* A merge has borrowed an extent for this chunk. Return: it should wait for its seal. */
	bool (*seal_soon)(struct sds_dev *dev, uint64_t layer, uint64_t chunk);
};

#endif
