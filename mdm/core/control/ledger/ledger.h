/* SPDX-License-Identifier: MIT */
/*
 * The capacity ledger: what a pool can hold, what it has promised, and whether a command fits. It
 * is derived from the map and the SDSs' reports, so a new leader has it with their first
 * heartbeats. Sizes are bytes of one replica unless they say raw. See docs/internals/capacity.md.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_LEDGER_H
#define ASHLAR_MDM_CORE_CONTROL_LEDGER_H

#include "common/map/map.h"
#include "mdm/core/control/control.h"
#include "mdm/core/state/index.h"

/* ---------------------------------------------------------------- ledger.c */

struct svc_ledger {
	uint64_t update_ns;			/* the next */
	uint64_t layout_version, thick_version; /* pg_usage.c: of the maps that it last followed */
	bool totals_are_current;
	bool stale; /* an admitted command was applied since the last update */
	bool known; /* all SDSs have reported to this leader */
};

CONTROLLER_STATE(ledger, svc_ledger)

/* A change to evaluate: a device, SDS or fault set is removed, unless a member says otherwise. */
struct ledger_change {
	int kind;
	uint64_t id;
	const Pb__Command *const *along; /* NULL-ended removals that accompany it; or NULL */
	uint64_t unit;			 /* it moves to this fault unit */
	bool lost;			 /* the spare stands in for it */
	bool drains;			 /* its replicas move to the other devices first */
	bool up_only;			 /* every device that is down counts as lost */
	const Pb__Pool *recoded; /* these sealing settings replace those of the pool with its id */
};

struct ledger_limits {
	struct mdm_capacity present;	/* devices in service or expected back; no volume sizes */
	struct mdm_capacity configured; /* the lost ones too */
	uint64_t capacity;		/* for data and reservations */
	uint64_t beyond_shards;		/* not in @capacity: a code cannot use it */
	uint64_t unsealable;		/* the part of @capacity for data that stays mirrored */
	double shard_share;		/* of the raw capacity, that every code can use */
	double mirror_weight;		/* see ledger_most() */
	uint64_t pg_bytes;		/* per PG; also if the layout cannot be restored */
	uint64_t spare, spare_spent;	/* raw */
	bool lost_replicas;		/* PGs still name a lost device */
};

/* Whether small servers or fault sets cost a code more than the devices' margins absorb. */
static inline bool ledger_is_code_limited(const struct ledger_limits *l)
{
	return l->beyond_shards > l->capacity / 50;
}

/* @pool may be a modified copy, such as one with another layout. @change may be NULL. */
struct ledger_limits ledger_limits(struct mdm_service *svc, const Pb__Pool *pool,
				   const struct ledger_change *change);
/* Whether the device is up, or is expected back before its replicas are rebuilt. */
bool ledger_counts_on(struct mdm_service *svc, const Pb__Device *dev);
/* How far thin writes may fill a pool that holds @shards. It is never below the capacity. */
uint64_t ledger_most(const struct ledger_limits *l, uint64_t shards);
/* Whether it has had a volume, or holds shards. */
bool ledger_has_data(const struct mdm_state *st, const Pb__Pool *pool);

/* ---------------------------------------------------------------- ledger_charges.c */

struct ledger_account {
	struct ledger_limits limits;
	uint64_t used;	     /* counted as if no PG lacked a replica; with the shards */
	uint64_t thick;	     /* unwritten, or to be reserved again by a snapshot in progress */
	uint64_t migrations; /* to complete them, and conversions of sealed data */
	uint64_t unwritten;  /* @thick, and the thick volumes' part of @migrations */
	uint64_t taken, free;
	uint64_t purgeable;    /* the part of @used that operators see as free */
	uint64_t revocable;    /* and that of @migrations */
	uint64_t shards;       /* the part of @taken that is sealed or reserved for conversions */
	uint64_t final_shards; /* what remains of that when they have ended */
	bool known;	       /* some device has reported its usage */
};

/* What remains taken once the purgeable volumes have given way. */
static inline uint64_t ledger_lasting(const struct ledger_account *a)
{
	return a->taken - a->purgeable - a->revocable;
}

/* A command to evaluate. Each member may be NULL. */
struct ledger_what_if {
	const Pb__Pool *pool; /* these sealing settings replace those of the pool with its id */
	const Pb__Volume *exempted; /* from sealing */
	const Pb__Volume *migrated; /* its vtree is to end in the pool @goal */
	uint64_t goal;
};

struct ledger_account ledger_account(struct mdm_service *svc, const Pb__Pool *pool);
/* Also fills in the charges of @share, unless that is NULL. */
struct ledger_account ledger_account_if(struct mdm_service *svc, const Pb__Pool *pool,
					const struct ledger_what_if *what_if, Pb__PoolShare *share);
/* The same as the account's @used. */
uint64_t ledger_used(struct mdm_service *svc, const Pb__Pool *pool, bool *ret_known);
/* Raw bytes of the shards that the devices of @pool hold, or must hold after a repair. */
uint64_t ledger_shards(struct mdm_service *svc, const Pb__Pool *pool);
/* The part that stubs name: with missing shards, which will be rebuilt, and without dead ones. */
uint64_t ledger_named_shards(struct mdm_service *svc, const Pb__Pool *pool);
/* The part that is due to narrower codes after a failure. */
uint64_t ledger_narrowed_shards(struct mdm_service *svc, const Pb__Pool *pool);

/* ---------------------------------------------------------------- ledger_sealed.c */

struct ledger_flow {
	uint64_t growth;
	uint64_t saved; /* but only in the end */
	/* Once the dead shards are freed: all charges, and the command's part of them. */
	uint64_t lasting, lasting_growth;
};

/* The pool or table whose sealed chunks @cmd unseals, recodes or migrates; NULL if none. */
const Pb__Pool *ledger_converted_table(const struct mdm_state *st, const Pb__Command *cmd);
/* Whether it turns sealed chunks into mirrors in @pool. */
bool ledger_unseals_into(const struct mdm_state *st, const Pb__Command *cmd, const Pb__Pool *pool);
/* The volume whose migration @cmd starts, or takes up after a cancellation; NULL if none. */
const Pb__Volume *ledger_migrated_volume(const struct mdm_state *st, const Pb__Command *cmd);
/* What a migration, or a change of a pool's settings or of a volume's, does to the use of @pool. */
struct ledger_flow ledger_command_flow(struct mdm_service *svc, const Pb__Command *cmd,
				       const Pb__Pool *pool);

/* ---------------------------------------------------------------- ledger_claims.c */

/* What a command reserves in one pool. */
struct ledger_claim {
	const char *volume; /* NULL: nothing. @bytes can be 0 even so, because usage reports lag */
	uint64_t bytes;
};

struct ledger_claim ledger_claim(struct mdm_service *svc, const Pb__Command *cmd,
				 const Pb__Pool *pool);
/* The claims that were admitted, but are not in the map yet. */
uint64_t ledger_pending_cuts(struct mdm_service *svc, const Pb__Pool *pool);
uint64_t ledger_pending_transfers(struct mdm_service *svc, const Pb__Pool *pool);

/* ---------------------------------------------------------------- ledger_admit.c */

/**
 * ledger_admit() - decide whether a command that passed mdm_check() fits.
 *
 * Only the leader knows what is in use, so the decision precedes the proposal and is not repeated
 * when the command is applied.
 * Return: ASH_E_CAPACITY; ASH_E_STATE if a retry may succeed; code 0 also if it takes no space.
 */
struct ash_error ledger_admit(struct mdm_service *svc, const Pb__Command *cmd);
/* The same, as if the purgeable volumes had given way. It purges nothing. */
struct ash_error ledger_admit_purged(struct mdm_service *svc, const Pb__Command *cmd);
/* That verdict for one pool. */
struct ash_error ledger_admit_purged_in(struct mdm_service *svc, const Pb__Command *cmd,
					const Pb__Pool *pool);
/* Whether the data fits after all of @removals, a NULL-ended list of drains that each fit alone. */
struct ash_error ledger_admit_together(struct mdm_service *svc, const Pb__Command *const *removals);
/* Whether @pool would admit @cmd if it held @unseen more than its reports show. */
bool ledger_fits(struct mdm_service *svc, const Pb__Command *cmd, const Pb__Pool *pool,
		 uint64_t unseen);
/* Whether @cmd is a snapshot for which @pool is too full now, but would not be with @capacity. */
bool ledger_snapshot_needs(struct mdm_service *svc, const Pb__Command *cmd, const Pb__Pool *pool,
			   uint64_t capacity);
/* Fails while a pool of the replication target is too full to receive. */
struct ash_error ledger_admit_receiving(struct mdm_service *svc, const Pb__ReplicationGroup *g);
/* What the target may still allocate in @pool before that; UINT64_MAX if no limit applies. */
uint64_t ledger_receiving_room(struct mdm_service *svc, const Pb__ReplicationGroup *g,
			       uint64_t pool);
/* Whether the pool's other devices can hold everything if the spare is used. */
bool ledger_fits_without(struct mdm_service *svc, const Pb__Pool *pool, int kind, uint64_t id);
/* Sets spend_spare in a command that removes devices. */
void ledger_stamp_removal(struct mdm_service *svc, Pb__Command *cmd);

/* ---------------------------------------------------------------- ledger_shares.c */

/* Brings the pools' shares up to date. */
void ledger_update(struct mdm_service *svc);
void ledger_tick(struct mdm_service *svc, uint64_t now);
/* What a device with @pgs of the pool's PGs leaves free beyond its average share of thick space. */
uint64_t ledger_margin(struct mdm_service *svc, const Pb__Pool *pool, uint32_t pgs, uint64_t claim);
/* Its replicas that came into sync after its last heartbeat. */
uint32_t ledger_unreported_pgs(const struct svc_dev *d);
/*
 * A migrating thin volume may have outgrown its target since the last reports. Between two of its
 * reports, a device therefore takes only what its space for moves would hold if the volume were
 * full.
 */
bool ledger_admits_move(struct mdm_service *svc, const Pb__Pool *table, const struct svc_dev *to);
void ledger_note_move(struct mdm_service *svc, const Pb__Pool *table, struct svc_dev *to);
/* The caller frees the arrays @reply->incoming and @reply->shares. */
void ledger_tell_sds(struct mdm_service *svc, const Pb__Sds *sds, const Pb__Heartbeat *beat,
		     Pb__HeartbeatReply *reply);

/* ---------------------------------------------------------------- ledger_loan.c */

/* Return: whether writes without room are to wait. @pg_bytes: the pool's limit per replica. */
bool ledger_follow_loan(struct mdm_service *svc, const Pb__Pool *pool, uint64_t pg_bytes);
bool ledger_has_loan(struct mdm_service *svc, const Pb__Pool *pool);

/* ---------------------------------------------------------------- ledger_barrier.c */

/**
 * ledger_confirm() - decide whether ledger_admit() has passed a command on current reports.
 * @owner: identifies the command when it asks again; not 0.
 *
 * On success the caller must propose it at once.
 * Return: ASH_E_STATE if that is not certain yet; call both functions again.
 */
struct ash_error ledger_confirm(struct mdm_service *svc, const Pb__Command *cmd, uint64_t owner);
void ledger_take_barrier(struct mdm_service *svc, const Pb__Device *dev,
			 const Pb__DeviceStats *from);
/*
 * Lifts the barrier once its command has been applied or abandoned. In a pool with purgeable
 * volumes, a standing one takes its place.
 */
void ledger_review_barrier(struct mdm_service *svc, const Pb__Pool *pool, uint64_t now);
/* Brings confirmed_serial and confirmed_version up to date. */
void ledger_note_confirmation(struct mdm_service *svc, const Pb__Pool *pool);
/* Asks a standing barrier for new reports. Return: the confirmed_serial that shows them. */
uint64_t ledger_renew_barrier(struct mdm_service *svc, const Pb__Pool *pool);
/* Thick volumes have written since, so the devices report less room than they have. */
static inline bool ledger_withholds_too_much(const struct ledger_pool *p, uint64_t unwritten)
{
	return p->withheld > unwritten + p->capacity / 100;
}

/* PoolShare.claim. */
uint64_t ledger_barrier_claim(struct mdm_service *svc, const Pb__Pool *pool);

/* ---------------------------------------------------------------- ledger_give_way.c */

/**
 * ledger_admit_purging() - ledger_admit(), for a command to which purgeable volumes give way.
 * @ret_wait: set while the space is being freed, with the result ASH_E_STATE; call again.
 *
 * Nothing is purged for a command that would not fit even then.
 */
struct ash_error ledger_admit_purging(struct mdm_service *svc, const Pb__Command *cmd,
				      bool *ret_wait);
/* Writes that find no room are retried, since a purge will make some. */
static inline bool ledger_defers_writes(const struct ledger_purge *p)
{
	return p->volumes || p->freeing;
}
/* Proposes to purge @volumes, unless a purge is in flight. @why ends the event. */
void ledger_purge(struct mdm_service *svc, const struct mdm_objects *volumes, const char *why);

/* ---------------------------------------------------------------- ledger_cancel.c */

/* Fails, with advice, if the migrating volume no longer fits into its source. */
struct ash_error ledger_check_cancellation(struct mdm_service *svc, const Pb__Volume *vol);
/* Begins a waiting cancellation that now fits. */
void ledger_follow_cancellations(struct mdm_service *svc);

/* ---------------------------------------------------------------- ledger_spare.c */

/* The percentage with which the pool, when full, survives the loss of any one fault unit. */
uint32_t ledger_advised_spare(struct mdm_service *svc, const Pb__Pool *pool,
			      const struct ledger_limits *l);
/* Whether a failure, a maintenance or a drain keeps the leader from changing the spare. */
bool ledger_spare_is_frozen(struct mdm_service *svc, const Pb__Pool *pool);
/* What must be freed before the leader gives the pool a whole spare of @spare_pct. */
uint64_t ledger_spare_lacks(struct mdm_service *svc, const Pb__Pool *pool,
			    const struct ledger_account *a, uint32_t spare_pct);
/* Adjusts automatic spares, and restores those that replace removed devices. */
void ledger_follow_spares(struct mdm_service *svc);
/*
 * The incompressible data that @pool holds once all is sealed. It may be a modified copy.
 * @ret_spare_pct: if not NULL, the spare is raised to the advice, and returned there.
 */
uint64_t ledger_data_that_fits(struct mdm_service *svc, const Pb__Pool *pool,
			       uint32_t *ret_spare_pct);

/* ---------------------------------------------------------------- ledger_report.c */

/* @s: has the counts of the pool's PGs. */
Pb__CapacityUse ledger_capacity_use(struct mdm_service *svc, const Pb__Pool *pool,
				    const Pb__PoolStatus *s);
/* Fills @s->capacity and adds the pool's capacity warnings. */
void ledger_report(struct mdm_service *svc, const Pb__Pool *pool, Pb__QueryReply *q,
		   Pb__PoolStatus *s);
/* Adds a health reason if a full pool makes SDSs refuse writes to the migrating @volume. */
void ledger_warn_growth(struct mdm_service *svc, Pb__QueryReply *q, const Pb__Pool *source,
			const Pb__Migration *m, const char *volume);
/* Raises the events about the fill level and the spare. */
void ledger_watch(struct mdm_service *svc, const Pb__Pool *pool);
/* What an operator can do about PGs that no device can take, as the end of a message. */
const char *ledger_rebuild_advice(struct mdm_service *svc, const Pb__Pool *pool);

#endif
