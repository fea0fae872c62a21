// SPDX-License-Identifier: MIT
/* Keeps the temporary objects of transfers out of the user's way: unseen, and never left behind. */
#include "common/base/clean.h"
#include "mdm/core/control/snapshots/snapshots.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/migration/tables.h"

#define SWEEP_MS 200
#define LEASE_MS 20000 /* without a session; longer than a client needs to find a new leader */
#define PROPOSALS_MAX 32

/* ---------------------------------------------------------------- dead transfers */

static bool has_session(const struct mdm_service *svc, uint64_t sdc)
{
	ash_list_each(l, &svc->sessions) {
		const struct mdm_session *s = ash_container_of(l, struct mdm_session, node);

		if (s->role == SVC_SDC && s->sdc == sdc)
			return true;
	}
	return false;
}

static void remove_sdc(struct mdm_service *svc, uint64_t sdc)
{
	Pb__CmdRemove c = PB__CMD_REMOVE__INIT;

	c.kind = PB__KIND__KIND_SDC;
	c.id = sdc;
	c.force = true;
	if (proposer_in_flight(svc, PROPOSER_SNAPSHOTS) < PROPOSALS_MAX)
		snapshots_propose(svc, PB__COMMAND__C_REMOVE, &c);
}

/* The leases run on this leader's monotonic clock, and start again with the next leader. */
static void expire_leases(struct mdm_service *svc, uint64_t now)
{
	struct ash_htab *unattended = &snapshots_of(svc)->unattended, before = *unattended;
	uint64_t *since;

	*unattended = (struct ash_htab){0};
	MDM_EACH(svc->st, PB__KIND__KIND_SDC, Pb__Sdc, sdc) {
		if (!sdc->temporary || has_session(svc, sdc->id))
			continue;
		since = ash_htab_remove(&before, sdc->id);
		if (!since) {
			since = ash_xcalloc(1, sizeof(*since));
			*since = now;
		}
		if (ash_htab_put(unattended, sdc->id, since))
			abort();
		if (now - *since >= LEASE_MS * SVC_MS)
			remove_sdc(svc, sdc->id);
	}
	for (size_t at = 0; (since = ash_htab_next(&before, &at, NULL));)
		free(since);
	ash_htab_done(&before);
}

/* ---------------------------------------------------------------- their fences */

enum { UNKNOWN, NO, YES };

static bool remember(struct ash_htab *known, uint64_t id, bool answer)
{
	if (ash_htab_put(known, id, (void *)(uintptr_t)(answer ? YES : NO)))
		abort();
	return answer;
}

static bool is_available(const struct mdm_state *st, struct ash_htab *known, uint64_t pool)
{
	uintptr_t answer = (uintptr_t)ash_htab_get(known, pool);

	return answer == UNKNOWN ? remember(known, pool, mdm_pool_available(st, pool))
				 : answer == YES;
}

static bool pools_are_available(const struct mdm_state *st, struct ash_htab *known, uint64_t sds)
{
	uintptr_t answer = (uintptr_t)ash_htab_get(known, sds);

	if (answer != UNKNOWN)
		return answer == YES;
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		if (dev->sds != sds)
			continue;
		MDM_EACH_TABLE(st, dev->pool, rows)
			if (mdm_pool(st, rows->pool)->had_volume &&
			    !is_available(st, known, rows->pool))
				return remember(known, sds, false);
	}
	return remember(known, sds, true);
}

/*
 * A failed SDS may only be partitioned. But once all PGs of the volume have other primaries, its
 * writes reach no replica in sync, and it learns of the unmap before it serves again. The pool of a
 * deleted volume is unknown, so all pools of the SDS count.
 */
bool fence_sds_is_superseded(const struct mdm_state *st, struct ash_htab *known,
			     const Pb__Fence *fence, uint64_t id)
{
	const Pb__Volume *vol = mdm_index_at(st, MDM_VOLUMES_BY_NODE, fence->node, 0);
	const Pb__Sds *sds = mdm_sds(st, id);

	if (!sds || sds->up)
		return false;
	return vol ? is_available(st, known, MDM_PLACED_BY(vol))
		   : pools_are_available(st, known, id);
}

static void release_fences(struct mdm_service *svc)
{
	Pb__CmdFenceDone c = PB__CMD_FENCE_DONE__INIT;
	struct ash_htab known = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_FENCE, Pb__Fence, fence) {
		if (!mdm_fence_is_orphan(svc->st, fence))
			continue;
		c.fence = fence->id;
		for (size_t i = 0; i < fence->n_pending_sds; i++) {
			c.sds = fence->pending_sds[i];
			if (proposer_in_flight(svc, PROPOSER_SNAPSHOTS) < PROPOSALS_MAX &&
			    fence_sds_is_superseded(svc->st, &known, fence, c.sds))
				snapshots_propose(svc, PB__COMMAND__C_FENCE_DONE, &c);
		}
	}
	ash_htab_done(&known);
}

void temporary_sweep(struct mdm_service *svc, uint64_t now)
{
	struct svc_snapshots *s = snapshots_of(svc);

	if (proposer_in_flight(svc, PROPOSER_SNAPSHOTS) || now < s->sweep_ns)
		return;
	s->sweep_ns = now + SWEEP_MS * SVC_MS;
	expire_leases(svc, now);
	release_fences(svc);
}

/* ---------------------------------------------------------------- replies */

/* Ids are unique across kinds. */
static bool is_temporary(const struct mdm_state *st, uint64_t id)
{
	const Pb__Volume *vol = mdm_volume(st, id);

	return vol ? vol->owner != 0 : mdm_sdc_is_temporary(st, id);
}

/* @list: messages that have an object's id at @offset. Returns how many remain. */
static size_t drop_temporary(const struct mdm_state *st, void **list, size_t count, size_t offset)
{
	size_t kept = 0;

	for (size_t i = 0; i < count; i++) {
		if (is_temporary(st, *(const uint64_t *)((const char *)list[i] + offset)))
			ash_pb_free(list[i]);
		else
			list[kept++] = list[i];
	}
	return kept;
}

#define HIDE(st, message, list, field)                                                             \
	((message)->n_##list = drop_temporary(st, (void **)(message)->list, (message)->n_##list,   \
					      offsetof(__typeof__(**(message)->list), field)))

void temporary_hide(const struct mdm_state *st, Pb__QueryReply *q)
{
	HIDE(st, q, volumes, volume);
	HIDE(st, q, sdc_sessions, sdc);
	HIDE(st, q, io, id);
	if (!q->map)
		return;
	HIDE(st, q->map, volumes, id);
	HIDE(st, q->map, sdcs, id);
	HIDE(st, q->map, mappings, sdc);
	HIDE(st, q->map, mappings, volume);
	HIDE(st, q->map, fences, sdc);
}
