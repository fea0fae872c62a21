/* SPDX-License-Identifier: MIT */
/*
 * The leader's part of sealing. It stores no shard map: all that it knows comes from the primaries'
 * reports, which count only while nothing that bears on them has changed. See
 * docs/internals/sealing-mdm.md.
 */
#ifndef ASHLAR_MDM_CORE_CONTROL_SEALING_H
#define ASHLAR_MDM_CORE_CONTROL_SEALING_H

#include "mdm/core/control/control.h"
#include "mdm/core/state/sealing/sealing.h"

/* ---------------------------------------------------------------- seal_reports.c */

/* Sums of pb.SealUse. @at_risk: chunks that cannot lose another shard. */
struct seal_counts {
	uint64_t hot_bytes, sealed_bytes, shard_bytes, stubs;
	uint64_t due, requested, to_unseal, foreign, misplaced, growth_bytes;
	uint64_t degraded, at_risk, unavailable, lost;
	uint64_t to_repair, to_move, no_holder, overwrites_delayed;
	uint64_t underprotected, narrowed_bytes;
	uint64_t merge_lacks_room, merge_lacks_shards, hides_lost;
};

/* The worst cases among the chunks that are available. */
struct seal_exposure {
	unsigned margin;	       /* shards that every chunk can lose */
	unsigned per_server, per_unit; /* shards of one chunk in one place */
	bool unavailable;	       /* a chunk waits for a device to return */
};

struct seal_lead {
	uint64_t device, since;
};

/**
 * struct seal_table - what the reports say of a pool or migration table.
 * @since: the map version at which its holders, settings or exempt volumes were last seen to
 * change.
 * @as_of: the oldest of its primaries' reports; 0 unless they cover every PG.
 * @assessed: the @since for which @exposure was complete. Handovers do not invalidate that.
 */
struct seal_table {
	uint64_t id, hash, since, as_of, assessed, rechecked;
	struct seal_lead *lead; /* by PG */
	uint32_t pgs;
	struct ash_htab leaders; /* by device: the version since which it has led all its PGs */
	struct seal_counts sum;
	struct seal_exposure exposure;
	struct ash_survival survival; /* of the shards in @sum */
	bool memory_limited;
	/* ctl_seal.c */
	uint64_t delayed_seen, delayed_ns, behind_ns;
	bool delayed_known, degraded_told, unavailable_told, lost_told;
};

struct svc_seal {
	struct ash_htab tables;	 /* struct seal_table */
	struct ash_htab reports; /* by device; private to seal_reports.c */
	struct ash_htab nodes;	 /* struct seal_counts */
	struct ash_htab named;	 /* by device number: the shards that stubs name there */
	struct ash_htab of_lost; /* by device number: it holds shards of lost chunks */
	uint64_t version;	 /* of the map that @tables follow */
	uint64_t idle_version;	 /* of a map in which no volume has a seal_request */
	uint64_t tally_ns, step_ns, balance_ns;
	bool changed;
	bool active; /* a pool has used sealing, or an SDS has reported on it */
};

CONTROLLER_STATE(seal, svc_seal)

void seal_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from);
void seal_forget(struct mdm_service *svc);
/* Brings the sums up to date. NULL while sealing is not in use. */
struct svc_seal *seal_refresh(struct mdm_service *svc);
/* Valid until the next call here. NULL while sealing is not in use. */
struct seal_table *seal_table(struct mdm_service *svc, uint64_t id);
/* The last report of a device that is open, or NULL. */
const Pb__SealReport *seal_report(struct mdm_service *svc, const Pb__Device *dev);
uint64_t seal_named(struct mdm_service *svc, const Pb__Device *dev);
bool seal_holds_lost(struct mdm_service *svc, const Pb__Device *dev);
void seal_counts_add(struct seal_counts *to, const struct seal_counts *from);
/* Adds the counts of @node, if it has any. */
void seal_counts_add_node(struct mdm_service *svc, struct seal_counts *to, uint64_t node);
/* Adds the counts of the vtree's layers to @sums[1] if they opt out of sealing, else to @sums[0].
 */
void seal_counts_add_vtree(struct mdm_service *svc, struct seal_counts sums[2], uint64_t vtree);
/* The counts of all layers that @vol reads. */
struct seal_counts seal_counts_of(struct mdm_service *svc, const Pb__Volume *vol);

/* The sums hold for the present holders and settings. */
static inline bool seal_is_current(const struct seal_table *t)
{
	return t->as_of && t->as_of >= t->since;
}

/* ---------------------------------------------------------------- seal_guard.c */

/**
 * seal_check_absence() - whether sealed data stays readable without a device, SDS or fault set.
 * @pool: a pool or migration table.
 * @for_good: it will not return, so chunks that are unavailable now must not need it either.
 * @asked_ns: another holder that was not heard after this time may be dead.
 *
 * Return: ASH_E_IN_USE if it does not; ASH_E_STALE if that is not known yet.
 */
struct ash_error seal_check_absence(struct mdm_service *svc, const Pb__Pool *pool, int kind,
				    uint64_t id, bool for_good, uint64_t asked_ns);
/* Fails if a failing device or SDS cannot be evicted. The message is a subordinate clause. */
struct ash_error seal_check_eviction(struct mdm_service *svc, int kind, uint64_t id);
/* The shards that have yet to leave a device; at least 1 while that is not known. */
uint64_t seal_shards_left(struct mdm_service *svc, const Pb__Device *dev);
/*
 * Whether the device drains, and may have nothing left but unreadable shards of @pool's lost
 * chunks. They cannot move, but the errors may pass, so only an administrator gives them up.
 */
bool seal_is_stranded(struct mdm_service *svc, const Pb__Pool *pool, const Pb__Device *dev);
/* The same for the devices of an SDS or fault set that are entering protected maintenance. */
uint64_t seal_shards_to_protect(struct mdm_service *svc, int kind, uint64_t id);
/* The sealed chunks of a migration that are not yet where its goal keeps them, as last reported. */
uint64_t seal_chunks_to_migrate(struct mdm_service *svc, const Pb__Pool *table);
/* Fails while the sealed chunks of a migration are not where its goal keeps them. */
struct ash_error seal_check_arrived(struct mdm_service *svc, const Pb__Pool *table);

/* ---------------------------------------------------------------- ctl_seal.c */

/* ---------------------------------------------------------------- seal_status.c */

/* Why sealing lags, as the end of a message. False if it does not. */
bool seal_is_behind(struct mdm_service *svc, const Pb__Pool *pool, char *text, size_t room);
/* What all data of @pool survives now, which may be less than its settings promise. */
struct ash_survival seal_pool_survival(struct mdm_service *svc, const Pb__Pool *pool);
/* Why merges in @pool with these counts wait, likewise. */
bool seal_merge_waits(struct mdm_service *svc, const Pb__Pool *pool, const struct seal_counts *c,
		      char *text, size_t room);
/* Whether the reports name chunks that are unavailable or lost. */
bool seal_has_unreadable(struct mdm_service *svc);
/* Adds the figures, work and health reasons to a status that has its pools and volumes. */
void seal_status(struct mdm_service *svc, Pb__QueryReply *q);

#endif
