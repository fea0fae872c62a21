/* SPDX-License-Identifier: MIT */
/* Merges runs of layers into their oldest layer. See docs/internals/snapshots.md. */
#ifndef ASHLAR_SDS_CORE_REPAIR_MERGE_H
#define ASHLAR_SDS_CORE_REPAIR_MERGE_H

#include "sds/core/op/op.h"

#define MERGE_COPY_BLOCKS 64U /* in one replicated change */
#define MERGE_COPIES 8U	      /* of those under one lock */

/* A child of a fork. */
struct sds_branch {
	uint64_t fork, child;
};

struct sds_merges {
	uint64_t *run; /* the newest layer of each run */
	size_t runs;
	uint64_t since; /* the highest merge_since among them */
	bool step_ended;
	bool on_purge;		    /* a layer has merges_on_purge */
	struct ash_htab unreadable; /* merge_errors.c */
	struct sds_branch *branch;  /* sorted by fork */
	size_t branches;
	uint64_t layers_version; /* the map version of the last change of any layer */
};

/* merge_errors.c: chunks whose merge has met read errors. @layer is the source. */
/* Notes a failed attempt. Return: the errors have lasted so long that the blocks count as lost. */
bool merge_error_persists(struct sds *s, uint64_t layer, uint64_t chunk, bool sealed);
/* Notes an attempt whose errors say nothing about the blocks, so the patience starts again. */
void merge_error_postpone(struct sds *s, uint64_t layer, uint64_t chunk);
/* The chunk cannot be folded as a whole, so it is copied block by block. */
void merge_error_allow_copy(struct sds *s, uint64_t layer, uint64_t chunk);
bool merge_error_allows_copy(const struct sds *s, uint64_t layer, uint64_t chunk);
/* Whether it is too early for another attempt. */
bool merge_error_is_recent(const struct sds *s, uint64_t layer, uint64_t chunk);
void merge_errors_forget(struct sds *s);

/* merge.c: finds chunks and paces the steps */
void merge_layers_changed(struct sds *s);
void merge_turn(struct sds *s);
/* Whether the newer layers of the run are empty on the open devices, and no write of ours will
 * refill them. @busy: of op_busy_nodes(). */
bool merge_is_done(const struct sds *s, const struct ash_htab *busy,
		   const struct ash_map_layer *newest);
/* Whether @layer has no chunk or stub on this SDS, and no operation here that could add one. */
bool merge_layer_is_empty(const struct sds *s, const struct ash_htab *busy,
			  const struct ash_map_layer *layer);
void merge_free_all(struct sds *s);
/* The newest layer of the run that @layer, a source, belongs to. */
uint64_t merge_newest(const struct sds *s, const struct ash_map_layer *layer);
/* The chunk's PG if the map makes @dev its primary, whether or not it is ready; else NULL. */
const struct sds_pg *merge_led_pg(const struct sds_dev *dev, uint64_t layer, uint64_t chunk);
/* The job that sds_seal_events.fold has started is over. @status: as for seal_job_end(). */
void merge_fold_ended(struct sds_dev *dev, int status);
/* A step or fold is over. It has set dev->merge.advanced if it has merged something. */
void merge_attempt_ended(struct sds_dev *dev);
/* Such chunks are skipped for a while, so that the merge reaches those that free space. */
void merge_growth_refused(struct sds_dev *dev);

/* prune.c: frees the chunks of forks that no volume reads any more, and hidden stubs */
void prune_layers_changed(struct sds *s);
void prune_turn(struct sds_dev *dev);

/* overlap.c: counts what the merges after a purge would free. Call on each tick. */
void overlap_tick(struct sds_dev *dev);

/* merge_step.c: one step on the chunk in dev->merge, under one lock */
/* Whether the chunk of the source @layer needs a fold next, and not a step. */
bool merge_needs_fold(struct sds_dev *dev, const struct ash_map_layer *layer, uint64_t chunk);
/* Whether its small chunks become an extent, which is more than they free. */
bool merge_takes_space(struct sds_dev *dev, const struct ash_map_layer *layer, uint64_t chunk);
/* Return: as runner_start(). */
int merge_step_start(struct sds_dev *dev, const struct ash_map_layer *layer,
		     const struct ash_policy *policy);

#endif
