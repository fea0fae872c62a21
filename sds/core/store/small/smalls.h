/* SPDX-License-Identifier: MIT */
/* Device store: what the rest of it calls for small chunks. See small_int.h. */
#ifndef ASHLAR_SDS_CORE_STORE_SMALLS_H
#define ASHLAR_SDS_CORE_STORE_SMALLS_H

#include "sds/core/store/store_format.h"

struct sds_smalls;

int sds_smalls_init(struct sds_store *s);
void sds_smalls_done(struct sds_store *s);
/* Release vacated cells, and advance relocations. */
void sds_cells_run(struct sds_store *s);
void sds_moves_run(struct sds_store *s);
void sds_tidy_pulse(struct sds_store *s);
/* A cache has lost that cell, or cannot write it back. @refused: by the disk. */
void sds_tidy_rescue(struct sds_store *s, uint32_t ext, unsigned block, bool refused);

/* Return: the chunk of @op is being relocated, so @op is queued and begins again. */
bool sds_move_pauses(struct sds_store *s, struct sds_store_op *op);
/* Transfers the data blocks in the range of @op, whose chunk is pinned. */
void sds_cells_transfer(struct sds_store *s, struct sds_store_op *op);
/* Whether a read of @blocks may cross gaps: on a hard disk, unless a cache might serve it. */
bool sds_reads_cross_gaps(const struct sds_store *s, unsigned blocks);
#define SDS_SWATH_GAP_BLOCKS 64U /* a hard disk passes over them sooner than it seeks */
void sds_small_read(struct sds_store *s, struct sds_store_op *op, uint32_t head);
/* For any change of the chunk @ext. Return: false if the chunk is not to be small. */
bool sds_small_change(struct sds_store *s, struct sds_store_op *op, uint32_t ext);
/* Takes a failed write back, except for the head's record. Return: false without journal room. */
bool sds_small_undo(struct sds_store *s, struct sds_store_op *op);

/* Overwrites of small chunks may need a further shared extent, so one is kept free for them. */
bool sds_cells_are_short(const struct sds_store *s);
/* Cells in use by one node; shared extents; entries of small chunks. */
uint64_t sds_small_cells_of(const struct sds_store *s, uint64_t node);
void sds_small_stats(const struct sds_store *s, struct sds_store_stats *stats);
uint64_t sds_small_entries(const struct sds_store *s);

#endif
