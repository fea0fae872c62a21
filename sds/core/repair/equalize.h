/* SPDX-License-Identifier: MIT */
/*
 * Makes ranges equal on returned replicas (pg/returned.h), ahead of their resync. An equalizer is a
 * resync of one chunk with one lane. It needs no session, because the target is required.
 */
#ifndef ASHLAR_SDS_CORE_REPAIR_EQUALIZE_H
#define ASHLAR_SDS_CORE_REPAIR_EQUALIZE_H

#include "sds/core/repair/repair.h"

enum equalize_task {
	EQUALIZE_RANGE,
	EQUALIZE_SURVEY, /* finds the chunks that only the target has */
	EQUALIZE_FLUSH,
	EQUALIZE_REDO, /* comes first: redo.c */
};

enum equalize_stage {
	EQUALIZE_STARTING,
	EQUALIZE_ASKING, /* the request of @sync is in flight */
	EQUALIZE_LISTING,
	EQUALIZE_COMPARING,
	EQUALIZE_REDOING,
	EQUALIZE_DONE,
};

/* A client's change that only the target has. */
struct sds_lacked {
	uint64_t layer;
	uint32_t chunk;
	enum sds_redo_kind kind;
	uint64_t blocks[ASH_CHUNK_BLOCKS / 64]; /* that are left */
};

struct sds_redo_job {
	struct sds_lacked *change; /* the newest first; allocated on demand */
	unsigned count, at;
	uint16_t first, blocks; /* of the step */
	bool singly;		/* the target cannot vouch for all blocks of this change */
	bool own_intact;	/* the primary has read its version of the step's blocks */
	struct sds_preq fetch;
};

/* Each kind has its own limit, so that jobs that wait for the rebuild policy delay no others. */
enum equalize_slot {
	EQUALIZE_FOREGROUND, /* begun for an operation */
	EQUALIZE_URGENT,     /* for any late replica of a PG that depends on one disk */
	EQUALIZE_PACED,	     /* for any other catch-up or resync */
};

struct sds_equalizer {
	struct sds_sync sync; /* sync.pg NULL: free */
	enum equalize_task task;
	enum equalize_stage stage;
	struct sds_chunk_use ordered; /* as it is to be recorded */
	struct sds_chunk_use use;     /* what is compared */
	enum equalize_slot slot;
	bool deferred;	   /* the pass has left out a difference */
	uint64_t asked_ns; /* of EQUALIZE_ASKING */
	struct sds_preq layers;
	struct sds_redo_job redo;
};

/* equalize_plan.c */
/*
 * Return: @use is equal on all returned replicas, and is recorded as used. Otherwise pg_touch()
 * follows when it is worth asking again.
 */
bool equalize_admit(struct sds_pg *pg, const struct sds_chunk_use *use);
/* The same for the chunk and the target of a session's lane, without a record. */
bool equalize_admit_lane(const struct sds_lane *l);
bool equalize_turn(struct sds *s); /* Return: there is more to do at once. */
void equalize_tick(struct sds *s, uint64_t now);
void equalize_free_all(struct sds *s);

/* equalize.c */
void equalizer_init(struct sds_equalizer *job, struct sds *s);
void equalizer_advance(struct sds_equalizer *job);
/* NULL once the replica for which the job began is no longer required. */
struct sds_returned *equalizer_target(const struct sds_equalizer *job);
bool equalizer_is_overdue(const struct sds_equalizer *job, uint64_t now);
/* Whether a lane may send a difference now. @removes: the target would lose blocks or a stub. */
bool equalize_may_send(struct sds_lane *l, bool removes);
/* For a reply other than OK. Return: the request, which changes nothing, is to be sent again. */
bool equalizer_may_repeat(struct sds_sync *y, const struct ash_msg *m);

/* redo.c */
/* Whether an EQUALIZE_REDO has yet to run for @r. Once it returns false, it always will. */
bool redo_is_due(struct sds_pg *pg, struct sds_returned *r);
/* Takes the reply to the ASH_OP_REDO. Return: false if it is malformed. */
bool redo_take_list(struct sds_equalizer *job, const struct ash_msg *m);
/* Return: every change has been redone. */
bool redo_advance(struct sds_equalizer *job);
void redo_init(struct sds_equalizer *job, struct sds *s);
void redo_free(struct sds_equalizer *job);

#endif
