// SPDX-License-Identifier: MIT
/* How much each kind of command reserves. A migrating volume claims it in both of its pools. */
#include <stdlib.h>
#include <sys/param.h>

#include "common/map/replication/replication.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/control/ledger/node_use.h"
#include "mdm/core/control/snapshots/snapshots.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/migration/tables.h"

static const struct ledger_claim nothing;

static bool is_thick_in(const struct mdm_state *st, const Pb__Volume *vol, const Pb__Pool *pool)
{
	return vol && !vol->thin && mdm_volume_counts_in(st, vol, pool->id);
}

static struct ledger_claim of_growth(const struct mdm_state *st, const Pb__Volume *vol,
				     uint64_t size, const Pb__Pool *pool)
{
	if (!vol || !is_thick_in(st, vol, pool) || size <= vol->size)
		return nothing;
	return (struct ledger_claim){vol->name, size - vol->size};
}

/* A thick volume reserves its full size again once its head is switched. */
static struct ledger_claim of_snapshot(struct mdm_service *svc, const Pb__CmdSnapshot *c,
				       const Pb__Pool *pool)
{
	struct ledger_claim claim = nothing;

	for (size_t i = 0; i < c->n_defs; i++) {
		const Pb__Volume *vol = mdm_volume(svc->st, c->defs[i]->volume);

		if (!is_thick_in(svc->st, vol, pool) || mdm_volume_frozen(svc->st, vol))
			continue;
		claim.bytes += node_use_head_bytes(svc, vol, 0);
		claim.volume = vol->name;
	}
	return claim;
}

static struct ledger_claim of_revert(struct mdm_service *svc, const Pb__CmdRevert *c,
				     const Pb__Pool *pool)
{
	const Pb__Volume *vol = mdm_volume(svc->st, c->volume);
	const Pb__Volume *source = mdm_revert_source(svc->st, c);
	uint64_t growth, bytes;
	bool retains;

	if (!vol || !source)
		return nothing;
	if (is_thick_in(svc->st, source, pool) && !mdm_volume_frozen(svc->st, source))
		return (struct ledger_claim){source->name, node_use_head_bytes(svc, source, 0)};
	growth = source->size - MIN(vol->size, source->size);
	retains = mdm_pool(svc->st, vol->pool)->undelete_s && !c->purge &&
		  !mdm_volume_frozen(svc->st, vol);
	if (!is_thick_in(svc->st, vol, pool) || (!growth && !retains))
		return nothing;
	bytes = growth + (retains ? node_use_head_bytes(svc, vol, 0) : 0);
	if (c->former) /* the head that returns is part of the reservation again */
		bytes -= MIN(bytes, node_use_head_bytes(svc, source, 0));
	return (struct ledger_claim){vol->name, bytes};
}

static struct ledger_claim of_undelete(struct mdm_service *svc, const Pb__CmdUndelete *c,
				       const Pb__Pool *pool)
{
	const Pb__Volume *vol = mdm_deleted_volume(svc->st, c->volume);
	uint64_t bytes;

	if (c->purge || !is_thick_in(svc->st, vol, pool))
		return nothing;
	bytes = vol->size - node_use_head_bytes(svc, vol, 0);
	return bytes ? (struct ledger_claim){vol->name, bytes} : nothing;
}

/* A start, or the reversal of a cancellation, which had released the target's reservation. */
static struct ledger_claim of_migration(struct mdm_service *svc, const Pb__Command *cmd,
					const Pb__Pool *pool)
{
	const Pb__Volume *vol = ledger_migrated_volume(svc->st, cmd);
	uint64_t bytes = vol ? ledger_command_flow(svc, cmd, pool).growth : 0;

	return vol && (bytes || cmd->migrate->pool == pool->id)
		       ? (struct ledger_claim){vol->name, bytes}
		       : nothing;
}

/* A thick member of a replication target grows with its source when the transfer is committed. */
static struct ledger_claim of_transfer(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				       const Pb__ReplicationTransfer *t, const Pb__Pool *pool)
{
	struct ledger_claim sum = nothing;

	for (size_t i = 0; g && t && !ash_group_is_source(g) && i < t->n_volumes; i++) {
		const Pb__TransferVolume *v = t->volumes[i];
		const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, v->key);
		struct ledger_claim one =
			of_growth(st, m ? mdm_volume(st, m->volume) : NULL, v->size, pool);

		if (one.volume)
			sum = (struct ledger_claim){one.volume, sum.bytes + one.bytes};
	}
	return sum;
}

/* The offer replaces the group's transfer, whose claim is pending already. */
static struct ledger_claim of_offer(const struct mdm_state *st, const Pb__CmdSdr *c,
				    const Pb__Pool *pool)
{
	const Pb__ReplicationGroup *g =
		c->op == SDR_OP(BEGIN) && c->settings
			? ASH_PB_FIND(mdm_replication(st), groups, uid, c->settings->uid)
			: NULL;
	struct ledger_claim claim = of_transfer(st, g, c->transfer, pool);

	claim.bytes -= MIN(claim.bytes, of_transfer(st, g, g ? g->transfer : NULL, pool).bytes);
	return claim.bytes ? claim : nothing;
}

struct ledger_claim ledger_claim(struct mdm_service *svc, const Pb__Command *cmd,
				 const Pb__Pool *pool)
{
	switch (cmd->c_case) {
	case PB__COMMAND__C_VOLUME_ADD:
		if (cmd->volume_add->thin || cmd->volume_add->pool != pool->id)
			return nothing;
		return (struct ledger_claim){cmd->volume_add->name, cmd->volume_add->size};
	case PB__COMMAND__C_VOLUME_SET:
		return of_growth(svc->st, mdm_volume(svc->st, cmd->volume_set->volume),
				 cmd->volume_set->size, pool);
	case PB__COMMAND__C_SNAPSHOT:
		return of_snapshot(svc, cmd->snapshot, pool);
	case PB__COMMAND__C_REVERT:
		return of_revert(svc, cmd->revert, pool);
	case PB__COMMAND__C_UNDELETE:
		return of_undelete(svc, cmd->undelete, pool);
	case PB__COMMAND__C_MIGRATE:
		return of_migration(svc, cmd, pool);
	case PB__COMMAND__C_SDR:
		return of_offer(svc->st, cmd->sdr, pool);
	default:
		return nothing;
	}
}

uint64_t ledger_pending_cuts(struct mdm_service *svc, const Pb__Pool *pool)
{
	uint64_t sum = 0;

	ash_list_each(it, &snapshots_of(svc)->jobs) {
		const struct cut_job *job = ash_container_of(it, struct cut_job, node);

		if (job->in_flight || mdm_cut(svc->st, job->cut))
			sum += ledger_claim(svc, job->cmd, pool).bytes;
	}
	return sum;
}

uint64_t ledger_pending_transfers(struct mdm_service *svc, const Pb__Pool *pool)
{
	const Pb__Replication *replication = mdm_replication(svc->st);
	uint64_t sum = 0;

	for (size_t i = 0; i < replication->n_groups; i++) {
		const Pb__ReplicationGroup *g = replication->groups[i];

		sum += of_transfer(svc->st, g, g->transfer, pool).bytes;
	}
	return sum;
}
