/* SPDX-License-Identifier: MIT */
/*
 * Deduplication: finds volumes with equal blocks at equal offsets, and rebuilds them as clones of
 * one base. See docs/daily-work/deduplication.md; the conventions are those of transfer.h.
 */
#ifndef ASHLAR_SDC_TRANSFER_DEDUP_H
#define ASHLAR_SDC_TRANSFER_DEDUP_H

#include "sdc/transfer/transfer.h"

/**
 * struct ash_dedup_request - what to deduplicate.
 * @volumes: @count names. With none, all volumes of the pool with the id @pool.
 * @like: the volume or snapshot that is the base; NULL to find bases among the volumes.
 * @group_max: volumes that may share a vtree, not counting snapshots.
 * @keep_snapshots: accept volumes with snapshots, which stay in the old vtree.
 * @wait_for_unmap: accept mapped volumes, and follow the writes of each until it is unmapped.
 * @announce: called with the env's argument as a step begins or a volume is done.
 */
struct ash_dedup_request {
	char *const *volumes;
	size_t count;
	uint64_t pool;
	const char *like;
	unsigned group_max;
	bool dry_run, keep_snapshots, wait_for_unmap;
	void (*announce)(void *arg, const char *volume, const char *step);
};

enum ash_dedup_state {
	ASH_DEDUP_SKIPPED,
	ASH_DEDUP_BASE,
	ASH_DEDUP_PLANNED,
	ASH_DEDUP_DONE,
	ASH_DEDUP_FAILED, /* also a volume that was named, but cannot be deduplicated */
};

struct ash_dedup_volume {
	char name[ASH_NAME_MAX + 1];
	uint64_t id;
	enum ash_dedup_state state;
	const struct ash_dedup_volume *base; /* NULL if none was chosen */
	uint64_t voters[2];		     /* of a base: see ash_dedup_recover_template(); or 0 */
	uint64_t saving_bytes;		     /* an estimate, for one replica */
	char note[ASH_ERROR_TEXT];	     /* why it was left alone, or what delays the saving */
};

struct ash_dedup_plan {
	struct ash_dedup_volume *volumes; /* the caller frees it */
	size_t count;
};

/*
 * A volume that fails stays as it was, and the others continue. The returned error is one that
 * ended the whole run. @plan must be zeroed, and has the outcomes in either case.
 */
struct ash_error ash_transfer_deduplicate(const struct ash_transfer_env *env,
					  const struct ash_dedup_request *request,
					  struct ash_dedup_plan *plan);

#endif
