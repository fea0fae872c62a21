// SPDX-License-Identifier: MIT
#include "mdm/core/control/loss_health.h"

#include "common/base/size.h"
#include "common/map/loss.h"
#include "mdm/core/control/ledger/ledger.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/reasons.h"
#include "mdm/core/state/sites.h"

#define SHARE_TABLE(map, field, st, kind)                                                          \
	((map)->field = (void *)(st)->table[kind].obj, (map)->n_##field = (st)->table[kind].count)

static bool is_fault_set(struct ash_loss unit)
{
	return unit.kind == PB__FAILURE_KIND__FAILURE_FAULT_SET;
}

/* During a failure, a maintenance or a drill, other reasons describe the pool. */
static bool is_settled(const struct mdm_state *st, const Pb__PoolStatus *s)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == s->pool && mdm_is_maintained(st, dev->id))
			return false;
	return !s->capacity->untold && !s->degraded_pgs && !s->failed_pgs && !mdm_drill_running(st);
}

static const char *noun_of(struct ash_loss unit)
{
	return is_fault_set(unit) ? "fault set" : "SDS";
}

/* One unit may be irreplaceable while another is too large, and the remedies differ. */
static void warn_pool(struct mdm_service *svc, const struct ash_losses *losses, Pb__QueryReply *q,
		      Pb__PoolStatus *s)
{
	const Pb__Pool *pool = mdm_pool(svc->st, s->pool);
	size_t first = q->n_reasons;
	uint64_t missing = 0;
	struct ash_loss unit;
	char size[24];

	if (!s->capacity->used || !is_settled(svc->st, s))
		return;
	unit = ash_losses_worst_unit(losses, pool, s->capacity,
				     PB__FAILURE_OUTCOME__OUTCOME_TOO_FEW_UNITS, &missing);
	if (unit.kind)
		mdm_reason_add_pool(q, MDM_WARNING, "POOL_CANNOT_REBUILD", s,
				    "if %s \"%s\" fails, its data stays degraded until it returns; "
				    "add devices in a further fault unit%s",
				    noun_of(unit), ash_loss_name(losses, unit),
				    mdm_pool_is_stretched(pool) ? " at each site" : "");
	unit = ash_losses_worst_unit(losses, pool, s->capacity,
				     PB__FAILURE_OUTCOME__OUTCOME_OUT_OF_SPACE, &missing);
	if (unit.kind)
		mdm_reason_add_pool(
			q, MDM_WARNING, "POOL_CANNOT_REBUILD", s,
			"if %s \"%s\" fails, the others lack %s to restore its data; add "
			"devices to them or free space, and see `ashlar rebuild what-if`",
			noun_of(unit), ash_loss_name(losses, unit),
			ash_size_format(missing, size, sizeof(size)));
	mdm_reasons_qualify_pool(svc->st, q, first, pool);
}

static void warn_quorum(const struct ash_losses *losses, size_t mdms, Pb__QueryReply *q)
{
	for (size_t i = 0; i < mdms; i++) {
		struct ash_loss unit = ash_losses_unit_of_mdm(losses, i);
		size_t first = mdms, lost = 0;

		for (size_t k = mdms; k-- > 0;)
			if (ash_loss_hits_mdm(losses, unit, k)) {
				first = k;
				lost++;
			}
		if (first != i || ash_loss_keeps_quorum(losses, unit, NULL))
			continue;
		mdm_reason_add(
			q, MDM_WARNING, "MDM_QUORUM_AT_RISK",
			is_fault_set(unit) ? "fault-set" : "sds", ash_loss_name(losses, unit),
			"if %s \"%s\" fails, it takes %zu of %zu MDMs with it, and no leader "
			"can fail its I/O over; run at least three MDMs in separate fault units",
			noun_of(unit), ash_loss_name(losses, unit), lost, mdms);
	}
}

Pb__Map loss_health_map(const struct mdm_state *st)
{
	Pb__Map map = PB__MAP__INIT;

	map.system = st->system;
	SHARE_TABLE(&map, fault_sets, st, PB__KIND__KIND_FAULT_SET);
	SHARE_TABLE(&map, sdss, st, PB__KIND__KIND_SDS);
	SHARE_TABLE(&map, devices, st, PB__KIND__KIND_DEVICE);
	SHARE_TABLE(&map, pools, st, PB__KIND__KIND_POOL);
	SHARE_TABLE(&map, mdms, st, PB__KIND__KIND_MDM);
	return map;
}

/* An outlook counts these as lost, although they return, or take replicas as a last resort. */
static bool has_device_in_transit(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (dev->pool == pool->id &&
		    (mdm_device_usable(st, dev) ? dev->leaving : mdm_is_away(st, dev->id)))
			return true;
	return false;
}

uint64_t loss_health_shortfall(struct mdm_service *svc, const Pb__Pool *pool,
			       const Pb__PoolStatus *s)
{
	Pb__Map map = loss_health_map(svc->st);
	struct ash_losses *losses;
	struct ash_outlook outlook;
	Pb__CapacityUse use;

	if (pool->table || has_device_in_transit(svc->st, pool))
		return 0;
	use = ledger_capacity_use(svc, pool, s);
	if (use.untold)
		return 0;
	map.n_mdms = 0; /* finding their hosts is costly */
	losses = ash_losses_new(&map);
	outlook = ash_loss_outlook(losses, (struct ash_loss){0}, pool, &use);
	ash_losses_free(losses);
	return outlook.missing_bytes;
}

/* Warns of a fault unit whose loss the cluster could not bear. @q has the pools' capacities. */
static void loss_health(struct mdm_service *svc, Pb__QueryReply *q)
{
	Pb__Map map = loss_health_map(svc->st);
	struct ash_losses *losses;

	if (!svc_serves(svc))
		return;
	losses = ash_losses_new(&map);
	for (size_t i = 0; i < q->n_pools; i++)
		warn_pool(svc, losses, q, q->pools[i]);
	if (map.n_sdss > 1)
		warn_quorum(losses, map.n_mdms, q);
	ash_losses_free(losses);
}

const struct controller loss_controller = {
	.report = loss_health,
	.part = REPORT_DATA,
};
