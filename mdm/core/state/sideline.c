// SPDX-License-Identifier: MIT
#include "mdm/core/state/sideline.h"

#include "mdm/core/state/migration/tables.h"
#include "mdm/core/state/redundancy.h"

const Pb__Device *mdm_sideline_first(const struct mdm_state *st, const Pb__Pool *pool)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (mdm_is_sidelined(dev) && mdm_table_spans(pool, dev->pool))
			return dev;
	return NULL;
}

bool mdm_row_lacks_only_sidelined(const struct mdm_state *st, const Pb__Pool *pool,
				  const struct mdm_row *row, uint64_t unit)
{
	if (!mdm_row_is_redundant(row) || mdm_row_in_sync(row) + 1 != mdm_row_required(pool, row))
		return false;
	for (const struct mdm_replica *c = row->replica; c < row->replica + row->replicas; c++)
		if (c->state != ASH_REPLICA_IN_SYNC &&
		    mdm_is_sidelined(mdm_device(st, c->device)) &&
		    (!unit || mdm_unit_of(st, c->device) == unit))
			return true;
	return false;
}

const Pb__Device *mdm_sideline_rival(const struct mdm_state *st, const Pb__Device *dev)
{
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, other)
		if (other->pool == dev->pool && mdm_is_sidelined(other) &&
		    mdm_unit_of(st, other->id) != mdm_unit_of(st, dev->id))
			return other;
	return NULL;
}
