/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_SDS_CORE_SEAL_SEAL_INT_H
#define ASHLAR_SDS_CORE_SEAL_SEAL_INT_H

#include "sds/core/seal/heat.h"
#include "sds/core/seal/plan.h"
#include "sds/core/seal/queue.h"
#include "sds/core/seal/seal.h"

/* The kinds of jobs, in the order in which they get free slots. */
enum seal_kind {
	SEAL_REPAIR,  /* rebuilds missing shards */
	SEAL_VERIFY,  /* has holders check theirs */
	SEAL_MOVE,    /* moves shards that are intact */
	SEAL_OVERLAY, /* seals an extent, with the stub beneath it */
	SEAL_PROMOTE, /* unseals a hot chunk of a cold pool */
	SEAL_RECODE,  /* reseals or unseals a stub */
	SEAL_FOLD, /* seals a run of layers into its oldest; started by the merge, never queued */
	SEAL_KINDS
};

/* The chunks of one layer that a device leads: see pb.SealUse. Only 64-bit members. */
struct seal_counts {
	uint64_t table, request;
	uint64_t hot_bytes, sealed_bytes, shard_bytes, stubs;
	uint64_t due, requested, to_unseal, foreign, misplaced, growth_bytes;
	uint64_t degraded, unavailable, lost, to_repair, to_move, no_holder;
	uint64_t merge_wait, hides_lost;
	uint64_t by_margin[SHARD_PARITY_MAX + 1];
	uint64_t underprotected, narrowed_bytes;
	uint64_t servers_short, units_short, site_short; /* of ASH_SURVIVES_ALL, at worst */
};

static inline bool seal_counts_matter(const struct seal_counts *c)
{
	return c->hot_bytes || c->stubs || c->hides_lost || c->merge_wait;
}

struct seal_node {
	uint64_t id;
	uint64_t version; /* of the map that the next five come from */
	struct ash_seal_goal goal;
	bool known, frozen, merging, has_parent;
	bool changed;	  /* since the pass began, in a way that affects its counts */
	bool deleted;	  /* it has left the map without a merge */
	bool had_stubs;	  /* in any PG, since the pass began */
	uint64_t request; /* the last that was seen */
	uint64_t
		cover_ns; /* it covers what was written until then; ASH_TIME_NEVER: not fixed yet */
	enum sds_merge_wait merge_wait;
	uint64_t merge_wait_ns;		      /* when that was last found */
	uint64_t delayed;		      /* writes that had to wait for space */
	struct seal_counts counting, counted; /* by the running pass; by the last */
};

/* What the map says of a holder; zeros if it lacks the device. */
struct seal_holder {
	uint64_t version; /* see ash_map_sealing_version() */
	uint64_t incarnation, pool, sds, fault_set, site;
	uint32_t traits; /* its part of a class */
};

struct seal_named {
	struct seal_holder holder;
	uint64_t counting, counted;
	bool counting_lost, counted_lost; /* some of these belong to lost chunks */
	uint64_t meeting, met; /* its incarnation in the running pass; in the last complete one */
	uint64_t incarnation;  /* when the last pass began */
	uint64_t reopened;     /* like Device.recheck, but raised by this primary: see recheck.c */
};

struct seal_summary {
	uint64_t as_of, rechecked;
	uint32_t most_per_server, most_per_unit;
	bool memory_limited;
};

struct seal_pass {
	bool running;
	bool urgent;   /* runs faster than the tick */
	bool awaited;  /* it replaces void counts, so further changes do not restart it */
	bool wanted;   /* the next one should begin early */
	bool complete; /* every PG that the device should lead was ready when it began */
	bool settled;  /* no merge or resync was adding extents then */
	bool damage_left;
	bool reopened; /* a holder has a seal_named.reopened */
	bool pressed;
	uint64_t number, cursor;
	uint64_t version; /* of the map when it began */
	uint64_t begun_ns, ended_ns, took_ns;
	uint64_t due; /* chunks whose seal would free space */
	struct {
		uint64_t table;
		unsigned k;
	} widest; /* the last result of shard_widest() */
	struct seal_summary summary;
};

enum seal_basis_state {
	BASIS_VOID, /* holders, settings or led PGs have changed: the MDM waits for new counts */
	BASIS_OLD,  /* a layer with chunks here has changed */
	BASIS_HOLDS,
};

/* Whether the counts of the running or last pass hold for newer maps. */
struct seal_basis {
	enum seal_basis_state state;
	bool published;		       /* seal_device.summary rests on it too */
	uint64_t sealing_version, led; /* when the pass began; the latter is a hash of PGs */
	uint64_t reviewed, review_ns;  /* the map version of the last review; the next may begin */
	struct ash_htab verdicts;      /* only for slow assertions */
};

/* The candidates of one kind. A round lasts from one pass to the next. */
struct seal_work {
	struct seal_queue queue;
	bool succeeded, failed; /* in this round */
	bool no_holder;		/* the last attempt found too few */
	unsigned idle_rounds;	/* with nothing but failures */
	uint64_t resume_ns;
	uint64_t waits,
		served; /* the dispatch in which the policy last refused; it last had a turn */
};

struct seal_recheck {
	uint64_t done, target; /* values of ash_map_device.recheck */
	uint64_t led;	       /* a hash of the PGs that @done holds for */
	uint64_t cursor, next_ns;
	bool running, listed, failed;
	bool waits; /* for a device that is away */
};

#define SEAL_DAMAGE_MAX 262144U /* records per device */

struct seal_damage {
	uint64_t layer, chunk, seal;
	unsigned positions;
	unsigned doubted;    /* shards that are to be verified: see seal_doubt_recent() */
	uint64_t pass;	     /* the last that found its stub */
	uint64_t verify_ns;  /* when to ask again, if the chunk is lost */
	uint64_t salvage_ns; /* when to try another salvage; 0 = none has been tried */
	struct seal_damage *next;
};

struct seal_device {
	uint64_t epoch_ns;
	uint32_t *written;  /* per table entry; see ages.c */
	uint64_t entries;   /* of @written */
	uint64_t settings;  /* a hash of all pools' */
	uint64_t rows_seen; /* when @assigned was counted */
	uint32_t assigned;
	struct seal_pass pass;
	struct seal_basis basis;
	struct seal_class *classes; /* private to classes.c */
	struct seal_work work[SEAL_KINDS];
	struct seal_recheck recheck;
	struct ash_htab nodes;	/* layer: struct seal_node */
	struct ash_htab named;	/* device number: struct seal_named */
	struct ash_htab damage; /* hash of layer and chunk: list of struct seal_damage */
	struct seal_heat *heat;
	struct seal_summary summary;  /* of the last pass */
	bool news;		      /* its results have not been sent */
	uint64_t counted_ns, sent_ns; /* when the last pass began, and the last reported one */
	uint64_t report_ns;	      /* news wait until then */
	uint64_t floor_ns;	      /* from then on a seal is due by the minimum rate */
	uint64_t small_ns; /* no small overlay is resealed before then, unless that is urgent */
	uint64_t shed_ns;  /* no shard leaves a device that is merely too full before then */
	uint64_t tight_ns; /* holders have refused a fold, so folds use their spare until then */
	uint64_t no_extent_ns; /* a recode found no extent, so recodes keep sealing until then */
	uint64_t starved_ns, starved_since_ns, freed_ns;
	uint64_t lost_pass;   /* the last that has found a lost chunk */
	uint64_t met_version; /* at which the last complete pass began to note their incarnations */
	bool exhausted;	      /* the last pass found nothing to seal, even under pressure */
	bool blocked;	      /* a candidate of the last pass was given up */
	uint64_t sealed, unsealed, repaired, moved;
	uint64_t visited, evaluated; /* stubs that passes have counted; those not by their class */
};

/* Whether the running pass or the one before has found a lost chunk. */
static inline bool seal_has_lost(const struct seal_device *sd)
{
	return sd->lost_pass && sd->lost_pass + 1 >= sd->pass.number;
}

/* A map from before the PG's row may lack devices that its stubs name. */
static inline bool seal_leads(const struct sds_dev *dev, const struct sds_pg *pg)
{
	return pg && pg->role == ROLE_PRIMARY && pg->dev == dev && !pg->pool->gone &&
	       pg_has_its_map(pg);
}

/* How a stub's shards are spread. It has no padding. */
struct seal_spread {
	unsigned per_server, per_unit; /* the most in one place, missing ones excepted */
	unsigned servers, units, site; /* the losses that it survives now */
	unsigned placed_servers, placed_units, placed_site; /* and with all its shards */
};

/* What is known of a stub without I/O. */
struct seal_view {
	struct sds_stub stub;
	struct seal_holders holders;
	struct seal_health health;
	struct seal_spread spread;
	unsigned move; /* shards that should be elsewhere */
	bool outdated; /* its code is not the pool's */
};

enum seal_recode { RECODE_NONE, RECODE_RESEAL, RECODE_UNSEAL };

enum seal_phase {
	JOB_STEP,   /* a step of op_seal.h is running */
	JOB_SHARDS, /* a shard request is */
	JOB_ENCODE,
	JOB_WAIT, /* for the next tick, to call @resume */
};

struct seal_job {
	struct sds_dev *dev; /* counted in its @ops */
	struct seal_job *next;
	unsigned slot;
	enum seal_kind kind;
	enum seal_phase phase;
	void (*resume)(struct seal_job *job);
	uint32_t entry; /* as in a candidate */
	struct ash_sealing sealing;
	uint64_t version;	 /* of the map at its start */
	uint64_t commit_version; /* of the map that allowed the running commit; 0 = none */
	bool paced;		 /* holds a step of the device's rebalance policy */
	bool rescue;		 /* it may reseal with fewer data shards, whatever that gains */
	bool yields;		 /* a change of the chunk makes it pointless */
	uint64_t frees_bytes;	 /* a fold: what its run takes in the pool of the shards */
	unsigned replicas;	 /* of its PG */
	unsigned least_k;	 /* with fewer holders than this needs, its seal is pointless */
	unsigned tries;
	unsigned positions; /* of @stub: put, or being put, and not committed */
	unsigned in_place;  /* of those: on their present holders */
	struct sds_stub stub, old;
	struct sds_seal_task task;
	struct shard_request request;
	struct sds_seal_input input;
	struct shard_encoder encoder;
	uint8_t *memory; /* the input's data, then the area */
};

static inline uint8_t *seal_job_area(const struct seal_job *job)
{
	return job->memory + ASH_CHUNK_BYTES;
}

/* seal.c */
/* The device's state, which is created if necessary. */
/* scan.c: brings the next pass forward, unless one has begun after @since_ns. */
void seal_want_pass(struct seal_device *sd, uint64_t since_ns);

struct seal_device *seal_device_of(struct sds_dev *dev);
void seal_wake(struct sds *s, uint64_t at_ns);

/* ages.c: when each extent or small overlay was last written */
enum seal_verdict {
	SEAL_UNTRIED,
	SEAL_FAILED,   /* the last attempt did */
	SEAL_DECLINED, /* it gains nothing */
};

struct seal_age {
	uint64_t written_ns; /* no later write has happened */
	uint64_t idle_ns;    /* since the last write, also across restarts */
	uint32_t rank;	     /* oldest first, failed ones last */
	enum seal_verdict verdict;
};

struct seal_age seal_age_of(struct sds_dev *dev, uint32_t entry, uint64_t now);
/* Has the store keep ages across restarts, as far as the pools' settings need them. */
void seal_ages_keep(struct sds_dev *dev);
/* The rank of a small overlay: after the extents, which free more, and the fullest first. */
uint32_t seal_small_rank(const struct seal_age *age, unsigned blocks);
/* Holds until the extent is written again. SEAL_NO_ENTRY is ignored. */
void seal_age_judge(struct sds_dev *dev, uint32_t entry, enum seal_verdict verdict);
void seal_ages_forget_verdicts(struct sds_dev *dev);

/* damage.c: shards found missing or corrupt, in memory only */
struct seal_damage *seal_damage_find(const struct seal_device *sd, uint64_t layer, uint64_t chunk,
				     uint64_t seal);
/* Also queues the repair. Return: false if too much is known already. */
bool seal_damage_add(struct sds_dev *dev, uint64_t layer, uint64_t chunk, uint64_t seal,
		     unsigned positions);
/* The chunk's record, which is created if necessary. NULL if too much is known already. */
struct seal_damage *seal_damage_get(struct seal_device *sd, uint64_t layer, uint64_t chunk,
				    uint64_t seal);
void seal_damage_clear(struct seal_device *sd, uint64_t layer, uint64_t chunk, uint64_t seal,
		       unsigned positions);
/* Whether too few shards are intact for a repair, but damaged ones may supply blocks. */
bool seal_needs_salvage(const struct seal_view *view);
void seal_damage_salvaged(struct sds_dev *dev, uint64_t layer, uint64_t chunk, uint64_t seal);
/* Drops the records that no pass has confirmed since @pass. */
void seal_damage_sweep(struct seal_device *sd, uint64_t pass);

/* needs.c: applies plan.h to the map and the store */
/* The layer's record, with the goal of the current map. NULL if the map lacks the layer. */
struct seal_node *seal_node_of(struct sds_dev *dev, uint64_t layer);
/* The same, but never NULL. */
struct seal_node *seal_node_record(struct sds_dev *dev, uint64_t layer);
void seal_node_refresh(const struct sds *s, struct seal_node *node);
bool seal_is_pressed(const struct sds_dev *dev, uint64_t now);
/* Whether the SDS has room in memory for more stubs on this device. */
bool seal_has_memory(const struct sds_dev *dev, const struct ash_sealing *sealing);
/* pb.DeviceStats.seal_memory_percent */
uint32_t seal_memory_percent(const struct sds_dev *dev);
/* Fills in all but view->stub. */
void seal_view_fill(struct sds_dev *dev, const struct seal_node *node, uint64_t chunk,
		    struct seal_view *view);
/* Its last part: derives view->move and view->outdated from the other members. */
void seal_view_plan(const struct seal_node *node, struct seal_view *view);
enum seal_recode seal_recode_needed(struct sds_dev *dev, const struct seal_node *node,
				    uint64_t chunk, const struct seal_view *view, unsigned widest);
bool seal_is_requested(const struct seal_node *node, const struct seal_age *age);
bool seal_overlay_is_due(const struct sds_dev *dev, const struct seal_node *node, uint64_t chunk,
			 const struct seal_age *age);
/* Routine seals wait for the pool's window. They are counted as due meanwhile. */
bool seal_awaits_window(const struct sds_dev *dev, const struct seal_node *node);
/* Whether the overlay should be sealed even if the result is no smaller than mirrors. */
bool seal_overlay_needs_rescue(struct sds_dev *dev, const struct seal_node *node,
			       const struct seal_view *view);

/* classes.c */
/* The records of the stub's holders by position, which are created if necessary. */
void seal_find_holders(struct sds_dev *dev, const struct sds_stub *stub,
		       struct seal_named **ret_named);
/* As seal_view_fill(). Return: the stub's class was known, which is much cheaper. */
bool seal_view_by_class(struct sds_dev *dev, const struct seal_node *node, uint64_t chunk,
			struct seal_named *const *named, struct seal_view *view);

/* basis.c. Neither of the first two may be called while seal_commits_before() is true. */
/* At the start of a pass. Sets pass.complete. */
void seal_basis_take(struct sds_dev *dev);
/* Carries the counts over to the current map, or lowers basis.state. */
void seal_basis_review(struct sds_dev *dev, uint64_t now);
/* For assertions: the stub, or each one, counts as it did when the pass or a review last saw it. */
bool seal_audit_stub(struct sds_dev *dev, uint64_t layer, uint64_t chunk);
bool seal_audit_agrees(struct sds_dev *dev);

/* scan.c */
void seal_scan_turn(struct sds *s, uint64_t now);
/* The most candidates of one kind that the device keeps. */
uint32_t seal_queue_limit(const struct sds_dev *dev);

/* recheck.c */
/* At the start of a pass. @led: see struct seal_recheck. */
void seal_recheck_look(struct sds_dev *dev, uint64_t led);
/* Queues the next stubs to verify. */
void seal_recheck_advance(struct sds_dev *dev, uint64_t now);
/* The shards of @stub whose holders still have to be rechecked. */
unsigned seal_recheck_positions(const struct sds_dev *dev, const struct sds_stub *stub);
/* Those of them that the MDM does not know to be unverified. */
unsigned seal_reopened_positions(const struct seal_device *sd, const struct sds_stub *stub);
/* For assertions: a dirty stub's shards on absent or restarted holders are doubted. */
bool seal_doubts_are_noted(const struct sds_dev *dev, const struct sds_chunk_info *info,
			   const struct seal_view *view);
/* For each stub of a pass. Return: it has doubted shards whose holders can be asked. */
bool seal_doubt_recent(struct sds_dev *dev, const struct sds_chunk_info *info,
		       const struct seal_view *view);

/* report.c */
/* Adds the stub's size, health and protection to node->counting. */
void seal_count_stub(struct seal_node *node, const struct seal_view *view);

/* judge.c */
enum ash_shard_verdict seal_judge(struct sds *s, const struct shard_claim *claim);

/* dispatch.c */
void seal_dispatch(struct sds *s, uint64_t now);
/* See sds_seal_events.fold. */
int seal_start_fold(struct sds_dev *dev, uint64_t layer, uint64_t top, uint64_t chunk);

/* job.c */
struct seal_job *seal_job_find(const struct sds *s, uint64_t layer, uint64_t chunk);
unsigned seal_jobs_of(const struct sds_dev *dev, enum seal_kind kind);
/* Whether a commit that a map before @version has allowed is still running. */
bool seal_commits_before(const struct sds_dev *dev, uint64_t version);
/* NULL if the device may not work on the chunk now, or without memory. Needs a free slot. */
struct seal_job *seal_job_new(struct sds_dev *dev, enum seal_kind kind,
			      const struct seal_node *node, const struct seal_candidate *candidate);
/* Takes the result of starting a step. If that has to wait, @again is called later. */
void seal_job_step(struct seal_job *job, int result, void (*again)(struct seal_job *job));
/* Prepares job->request. */
struct shard_request *seal_job_request(struct seal_job *job,
				       void (*done)(struct shard_request *request, int status));
/* Whether the holders of these shards of job->stub may still be named. If so, a commit begins. */
bool seal_job_may_commit(struct seal_job *job, unsigned positions);
void seal_job_end_pace(struct seal_job *job);
/* @status: 0; -ENOLINK too few holders; -EALREADY there is nothing to do; that of a step. */
void seal_job_end(struct seal_job *job, int status);
void seal_jobs_turn(struct sds *s);
void seal_jobs_free(struct sds *s);

/* job_seal.c */
void seal_job_seal(struct seal_job *job);
void seal_job_encode(struct seal_job *job); /* one step */
/* The last check before job->stub is committed. */
bool seal_job_may_seal(struct seal_job *job);
void seal_job_unseal(struct seal_job *job);
/* Unseals the blocks of job->old that can still be decoded. */
void seal_job_salvage(struct seal_job *job);

/* job_repair.c; job->old is the stub */
/* Gives the shards at @positions new holders, or rewrites those at @in_place. */
void seal_job_replace(struct seal_job *job, unsigned positions, unsigned in_place);
void seal_job_verify(struct seal_job *job, unsigned positions);

#endif
