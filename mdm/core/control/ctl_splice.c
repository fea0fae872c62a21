// SPDX-License-Identifier: MIT
/*
 * Shortens runs that cannot be retired as a whole, because they keep growing or a stale replica
 * needs their older layers. See docs/internals/snapshots.md.
 */
#include "common/base/clean.h"
#include "common/base/switches.h"
#include "mdm/core/control/snapshots.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/tables.h"

#define SPLICE_MAX 256 /* layers in one command */

/* Return: the oldest map version of the pool's reports; 0 if one is missing. */
static uint64_t collect_reports(struct mdm_service *svc, uint64_t pool, struct ash_htab *occupied)
{
	uint64_t as_of = svc->st->version;
	struct ash_htab seen = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_DEVICE, Pb__Device, dev) {
		const Pb__DrainReport *report;

		if (!mdm_table_spans(mdm_pool(svc->st, pool), dev->pool) ||
		    !mdm_sds(svc->st, dev->sds)->up || mdm_count(&seen, dev->sds) > 1)
			continue;
		report = ash_htab_get(&snapshots_report(svc, dev->sds)->drains, pool);
		if (!report) {
			as_of = 0;
			break;
		}
		if (report->as_of < as_of)
			as_of = report->as_of;
		for (size_t i = 0; i < report->n_occupied && ASH_RULE(SPLICE_EMPTY); i++)
			mdm_count(occupied, report->occupied[i]);
	}
	ash_htab_done(&seen);
	return as_of;
}

static void splice_pool(struct mdm_service *svc, uint64_t pool)
{
	Pb__CmdLayerSplice c = PB__CMD_LAYER_SPLICE__INIT;
	uint64_t layers[SPLICE_MAX], stale_since;
	struct ash_htab occupied = {0};

	c.pool = pool;
	c.layers = layers;
	c.as_of = collect_reports(svc, pool, &occupied);
	if (c.as_of) {
		stale_since = mdm_pool_stale_since(svc->st, pool);
		MDM_EACH(svc->st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
			if (MDM_PLACED_BY(layer) == pool && mdm_layer_is_inner(layer) &&
			    layer->version <= c.as_of && !mdm_layer_pinned(layer, stale_since) &&
			    !ash_htab_get(&occupied, layer->id) && c.n_layers < SPLICE_MAX)
				layers[c.n_layers++] = layer->id;
	}
	if (c.n_layers)
		snapshots_propose(svc, PB__COMMAND__C_LAYER_SPLICE, &c);
	ash_htab_done(&occupied);
}

void splice_drained(struct mdm_service *svc)
{
	if (!snapshots_of(svc)->reports.count || !mdm_gate_enabled(svc->st, ASH_GATE_LAYER_RECLAIM))
		return;
	MDM_EACH(svc->st, PB__KIND__KIND_POOL, Pb__Pool, pool)
		splice_pool(svc, pool->id);
}
