/* SPDX-License-Identifier: MIT */
/*
 * Device layer: probes, formats, opens and closes disks, reports them to the MDM, and reserves
 * space. A device keeps its store until every operation counted in sds_dev.ops has ended.
 */
#ifndef ASHLAR_SDS_CORE_DEVICE_DEVICE_H
#define ASHLAR_SDS_CORE_DEVICE_DEVICE_H

#include "common/base/cause.h"
#include "sds/core/base/context.h"
#include "sds/core/base/pace.h"
#include "sds/core/base/queue.h"
#include "sds/core/base/scrub_plan.h"
#include "sds/core/device/accounts.h"
#include "sds/core/device/damage.h"
#include "sds/core/device/dev_cache.h"
#include "sds/core/device/differing.h"
#include "sds/core/device/outvoted.h"
#include "sds/core/store/store.h"

enum dev_state {
	DEV_ASKED,   /* the shell opens it */
	DEV_PROBING, /* reading the label */
	DEV_FOUND,   /* the label is known; the map has to say whose it is */
	DEV_FORMATTING,
	DEV_OPENING,
	DEV_OPEN,
	DEV_FAILED, /* waits until nothing is in flight, then it is let go */
	DEV_CLOSING,
};

/* A walk through the chunks of which the device is a secondary (scrub_inventory.c). */
struct sds_inventory_pass {
	bool active;
	bool ordered; /* not paced, and the device's scrub waits for it */
	uint64_t cursor, due_ns;
};

/* How far a device is with scrubbing (scrub.c). */
struct sds_scrub_state {
	struct sds_scrub_plan plan;
	struct sds_scrub_pos pos;
	bool known; /* @pos was taken from the label, then */
	uint64_t known_ns;
	bool busy;	      /* a piece is being looked at */
	bool skipped;	      /* in this round: chunks of groups that were not whole */
	bool incomplete;      /* in this round: a piece was given up, so the round will not count */
	uint64_t node, chunk; /* being looked at; node 0 = none */
	uint16_t at;	      /* the next block of it */
	unsigned tries;	      /* of that piece */
	uint64_t kept_ns;
	uint64_t differing, lost; /* blocks, since it was opened */
	/* Differences that were left, in this round and in the last. */
	uint64_t unresolved, unresolved_before;
	struct sds_inventory_pass inventory;
};

/* How far a device is with merging layers (merge.c). */
struct sds_merge_state {
	uint64_t cursor, next_ns;  /* of the table scan */
	uint64_t layer, chunk;	   /* being merged; layer 0 = none */
	bool busy, advanced;	   /* a step is in flight; it has merged something */
	uint8_t result;		   /* of the step's chunk: enum merge_result in merge_step.c */
	uint16_t copied, blocks;   /* the step's prefix so far, and the piece after it */
	uint16_t copies, failures; /* its changes so far; failed reads of that piece */
	uint64_t fold_ns;	   /* folds wait for room until then */
	uint64_t grow_ns;	   /* and so do chunks whose merge takes more than it frees */
	uint64_t waited_gen;	   /* of the newest row for whose replicas a copy has waited */
	/* The map versions with which this pass and the last one began; 0 if they had work. */
	uint64_t pass_version, idle_version;
};

/* What the merges after a purge would free on a device (overlap.c). */
struct sds_overlap_state {
	uint64_t cursor, begun_ns, next_ns; /* of the table scan */
	uint64_t version, used;		    /* of the map and the store when it began */
	uint64_t counted, bytes;	    /* by this pass so far, and by the last one */
};

/* How far a device is with pruning forks (prune.c). */
struct sds_prune_state {
	uint64_t cursor, begun_ns, next_ns; /* of the table scan */
	uint64_t layer, chunk;		    /* found, and waiting for the policy; layer 0 = none */
	bool busy;
	bool hidden_due; /* an overlay has come to hide its whole stub: scan the stubs */
	uint64_t stub_cursor;
};

struct dev_inbound {
	uint64_t table, bytes; /* see pb.InboundCharge */
};

/* space.c and share.c. Sizes are in extents unless they say otherwise. */
struct dev_space {
	/* From the MDM's ledger. */
	const Pb__PoolShare *share; /* in s->shares, or NULL */
	uint64_t budget;	    /* its bytes, less thick volumes and queued migrations */
	struct dev_inbound inbound[ASH_MIGRATIONS_ACTIVE_MAX];
	unsigned inbounds;
	uint64_t barrier, claim; /* the latter is the device's part */
	uint64_t claim_floor;	 /* what it will owe to thick volumes once the claim is admitted */
	uint64_t replica_bytes, shard_limit_bytes; /* see pb.IncomingBytes */
	/* From the last look at the map. */
	uint64_t thick_bytes;		   /* the sizes of its pool's thick volumes */
	uint64_t promised;		   /* its part of them */
	uint64_t remainders, thick_margin; /* see ash_thick_margin() */
	uint32_t promised_parts;	   /* its replicas then */
	uint64_t entry_bytes;		   /* of space_entries() */
};

/* See control/sweep.c. */
struct dev_sweep {
	uint64_t version; /* of the device in the map when the sweep began; 0 = none is due */
	enum { SWEEP_SHARDS, SWEEP_CHUNKS, SWEEP_SYNC, SWEEP_DONE } stage;
	uint64_t shard_cursor;
	size_t node_cursor;
	unsigned dropping;
	uint64_t drops, again_ns;
};

struct sds_dev {
	struct ash_list link;
	struct sds *s;
	enum dev_state state;
	struct ash_disk *disk; /* ours until the store has it */
	struct sds_store *store;
	struct sds_iostat_cache counters;
	uint64_t id; /* of the MDM; while it is being added: of the order */
	struct sds_label label;
	uint64_t prev_incarnation; /* what the label said before this opening */
	uint8_t prev_nonce[16];
	struct ash_pedigree next_pedigree; /* while it is opened */
	uint64_t newest_stamp;		   /* of its chunks, when it was opened */
	uint64_t settled_stamp; /* at least that of every chunk that a resync has settled here */
	char path[256];
	uint64_t serve_ns;	   /* not before: leases that an earlier opening may have granted */
	uint32_t ops;		   /* store operations of ours in flight */
	struct sds_store_op flush; /* of a flush round */
	bool write_back;
	struct ash_list stamping; /* struct stamp_job */
	/* equal.c: its table is gone through once from then on, as far as the cursor; 0 = it is not
	 */
	uint64_t equal_ns, equal_cursor;
	bool equal_again; /* for groups that came when it had begun */
	bool adding, force, blank;
	/* How often it became a last replica; up to which a flush in flight, and the last complete
	 * one, include the checksums of earlier writes. */
	uint32_t alone, alone_flushing, alone_flushed;
	/* checksum_barrier.c: the map versions that are due and in flight; 0 = none */
	uint64_t barrier_due, barrier_version;
	struct sds_store_op barrier;
	bool salvaged; /* in this opening, so any block may be outdated */
	bool diverged; /* and accepted: it may have layers of a copy of the cluster */
	bool reporting, admitted, failure_told;
	uint64_t check_id;  /* dev_check.c: of the request in flight; 0 = none */
	bool checked;	    /* the MDM has compared its label; @why is set if it refused */
	uint64_t report_ns; /* not before */
	int error;
	enum ash_cause cause; /* of @why; set both with dev_explain() */
	char why[400];
	struct ash_list space_wait;   /* ops that wait for extents */
	uint32_t parts, leads, built; /* groups: it has a part in, leads, takes a new copy of */
	uint32_t table_parts;	      /* of @parts, those in migration tables */
	struct dev_space space;
	struct dev_accounts accounts;
	uint64_t refused;      /* writes that found no room, since it was opened */
	uint64_t awaited_room; /* see pb.DeviceStats */
	uint64_t listed;       /* extents in use when the MDM was told of which volumes */
	uint64_t found_ns, retry_ns;
	unsigned tries;
	bool strays_due, strays_later; /* stray.c: look for some; some cannot be freed yet */
	uint64_t stray_cursor, stray_ns;
	struct dev_sweep sweep;
	struct sds_fair_queue queue;
	struct sds_pace pace;	/* moving data from and to it */
	uint64_t resync_blocks; /* sent from it to other copies */
	/* Those by purpose, plus the repaired or moved shards that it stored. */
	uint64_t copied_blocks[SDS_PACE_WHYS], migrated_blocks;
	struct sds_dev_cache cache;
	struct sds_damage damage;
	struct sds_differing differing;
	struct sds_outvoted outvoted;
	struct sds_scrub_state scrub;
	struct sds_merge_state merge;
	struct sds_overlap_state overlap;
	struct sds_prune_state prune;
	struct seal_device *seal; /* NULL until its pool seals */
	uint64_t layers_version;  /* the last layer change passed to its label */
	struct sds_hang_watch hang_watch;
	bool hangs; /* an operation has outlasted the deadline */
	bool held;  /* a drill makes it hang; see control/fault.h */
	/* As of the last tick that it hung, or round of flushes without it: it has a copy that
	 * counts; one beside another. */
	bool current, shared;
	bool unflushed; /* the present round of flushes is without it, though it is current */
	uint32_t left;	/* operations whose memory its disk has, though they are over */
	bool flushing; /* the present round of flushes waits for it; else @flush may still be out */
	bool flush_out;
	uint64_t moved_blocks[SDS_PACE_WHYS]; /* looked at to build copies from it */
	unsigned syncs;			      /* resync.c: groups being built from it */
};

struct sds_dev_events {
	/* It was opened, has failed or is closing. */
	void (*changed)(struct sds *s, uint64_t device);
	void (*space_freed)(struct sds_dev *dev);
	/* The disk no longer uses the memory of abandoned operations (sds_dev.left). */
	void (*disk_closed)(struct sds_dev *dev);
	sds_store_policy_fn *small_policy; /* its argument is the device */
	sds_store_lineage_fn *lineage;	   /* likewise */
	/* @dev is about to be freed. */
	void (*freeing)(struct sds_dev *dev);
};

/* A disk is given up so many deadlines (dev_deadline_ns) after it was asked. */
#define DEV_GIVE_UP 5

/* devices.c */
struct sds_dev *dev_new(struct sds *s, const char *path);
void dev_forget(struct sds_dev *dev); /* frees it */
/* Closes the disk, then forgets the device. Not for one with a store, which has the disk. */
void dev_let_disk_go(struct sds_dev *dev);
/* Says why the device fails or closes. No argument may point into dev->why. */
void dev_explain(struct sds_dev *dev, enum ash_cause cause, const char *fmt, ...)
	__attribute__((format(printf, 3, 4)));
/* Lets go of an open device once its last operation has ended. No effect on others. */
void dev_close(struct sds_dev *dev, const char *why);
/* A line of the log with what is known of it; level is an ASH_LOG_*. */
void dev_say(struct sds_dev *dev, int level, const char *event);
/* Releases a closing or failed device once it is idle. May free @dev. */
void dev_let_go(struct sds_dev *dev);
/* Of an admitted device that has data of @layer: a salvage has brought back a deleted layer. */
bool dev_has_revived(const struct sds_dev *dev, uint64_t layer);
/* Of an admitted device: @layer is deleted, and its tombstone may not have waited for the device.
 */
bool dev_has_missed(const struct sds_dev *dev, uint64_t layer);
/* The feature bits that every label gets once the cluster is upgraded. */
uint64_t dev_gated_incompat(const struct sds *s);
void stray_due(struct sds_dev *dev); /* schedules a scan for stray chunks */
struct sds_dev *dev_by_id(const struct sds *s, uint64_t device); /* NULL unless open */
/* Nothing of ours is in flight on it any more? Lets go of a failed one. */
void dev_op_ended(struct sds_dev *dev);
void dev_stop_all(struct sds *s);
void dev_free_all(struct sds *s);
/* It can be given something new: whatever it was asked has ended, or is not late. */
static inline bool dev_answers(const struct sds_dev *dev)
{
	return !dev->hangs && !dev->left && !(dev->flush_out && !dev->flushing);
}

/* dev_owner.c */
void dev_set_spread(struct sds *s, enum sds_spread spread);
/* While true, no device may be opened. */
bool dev_owners_pending(const struct sds *s);
void dev_assign_owners(struct sds *s);
unsigned dev_owner(const struct sds *s, uint64_t device);
/* Whether reactors other than 0 may own devices. */
bool dev_owners_differ(const struct sds *s);
/* Closes a disk that was only probed, and frees @dev. */
void dev_pass_to_owner(struct sds_dev *dev);

/* dev_open.c */
/* See sds_disk_found(). */
void dev_disk_found(struct sds *s, struct ash_disk *disk, const char *path);
void dev_judge(struct sds_dev *dev); /* one that was found: opens or ignores it */
/* Why a disk with this label is not to be used here; NULL if it is. Needs the map. */
const char *dev_not_ours(const struct sds *s, const struct sds_label *label);
/* The map's order to add it; NULL if there is none, or none any more. */
const struct ash_map_device *dev_order(const struct sds_dev *dev);
void dev_order_begin(struct sds_dev *dev); /* or tries again */
void dev_take_orders(struct sds *s);	   /* those of the map that are new */

/* dev_check.c: asks the MDM, unless a request is in flight or not due. Sets dev->checked. */
void dev_check(struct sds_dev *dev);

/* dev_report.c */
void dev_fill_found(const struct sds_dev *dev, Pb__FoundDevice *found);
/* The map shows this very opening of the device as in use. */
bool dev_admitted(const struct sds_dev *dev);
void dev_report(struct sds_dev *dev, uint64_t now); /* if something is due */
/* The map shows that this opening has failed, or shows another one. */
bool dev_failure_recorded(const struct sds_dev *dev);
/* The map shows this process as the SDS, and not a predecessor or a clone. */
bool dev_map_is_for_this_process(const struct sds *s);
void dev_find_missing(struct sds *s); /* the map has them as up, and they are not here */

/* space.c: who may take the last free extents */
/* The floor function of the store of device @arg. */
uint64_t space_floor(void *arg, enum sds_space_class class);
/* Whether the class passes both limits. Extents that are being freed count as free. */
bool space_admits(const struct sds_dev *dev, enum sds_space_class class);
/*
 * Whether a new replica leaves the device what thick volumes were promised, in that PG too.
 * Return: ASH_ST_OK; ASH_ST_NOSPACE; ASH_ST_RETRY until the promises include the replica.
 */
uint16_t space_admits_replica(struct sds_dev *dev);
/* Renews the stores' promises to thick volumes, as often as their number allows. */
void space_follow_map(struct sds *s, uint64_t now);
/* The memory that the entries of stubs, shards and small chunks take on this SDS. */
struct space_entries {
	uint64_t bytes, overlay_bytes;
	uint32_t parts; /* both are that multiple of what this reactor has */
};
struct space_entries space_entries(const struct sds *s);
/* Whether further shards would take the room that the ledger keeps for writes. */
bool space_shards_at_limit(const struct sds_dev *dev);
/* Whether only the spare is left, which the seals of other pools must not take. */
bool space_is_down_to_spare(const struct sds_dev *dev);
/* Completes @stats. The caller frees @stats->usage. @listed: the report has the list of nodes. */
void space_report(struct sds_dev *dev, Pb__DeviceStats *stats, bool listed);
/* Pure. Extents of a device that are the pool's spare. */
uint64_t space_spare(uint64_t extents, uint32_t spare_pct);
void space_free(struct sds *s);

/* share.c: the logical limit */
void share_update(struct sds *s, const Pb__HeartbeatReply *reply);
/* After a change of the shares, or a look at the map. */
void share_apply(struct sds_dev *dev);
/* NULL if the leader has sent none. */
const Pb__PoolShare *share_of(const struct sds *s, uint64_t pool);
/* Otherwise the device keeps its spare free. */
static inline bool share_applies(const struct sds_dev *dev)
{
	return dev->space.share && dev->accounts.version;
}
/* The room function of the store of device @arg. UINT64_MAX: no limit applies. */
uint64_t share_room(void *arg, enum sds_space_class class);
/* The share of the pool into which @vtree is migrating, if that is another one and full. */
const Pb__PoolShare *share_full_goal(const struct sds_dev *dev, uint64_t vtree);
/* What only the primary checks before a thin volume allocates. Return: a status. */
uint16_t share_admits_write(struct sds_dev *dev, uint64_t vtree);

#endif
