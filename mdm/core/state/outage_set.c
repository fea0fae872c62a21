// SPDX-License-Identifier: MIT
#include "mdm/core/state/outage_set.h"

#include <sys/param.h>

#include "mdm/core/state/gate.h"
#include "mdm/core/state/returned.h"

/* Return: the generation at which those replicas left; 0 = there are none. */
static uint64_t unrecorded_departure(const struct mdm_state *st, const struct mdm_row *row)
{
	const Pb__Device *last = row->last_count == 1 ? mdm_device(st, row->last[0]) : NULL;
	int at = last ? mdm_row_find(row, last->id) : -1;
	uint64_t gen = 0;

	if (at < 0 || last->write_back || last->incarnation == row->replica[at].incarnation ||
	    !mdm_gate_enabled(st, ASH_GATE_LABEL_WITNESSES))
		return 0;
	for (int i = 0; i < row->replicas; i++)
		if (i != at)
			gen = MAX(gen, row->replica[i].left_gen);
	return gen > last->checksummed_version ? gen : 0;
}

struct mdm_outage_set mdm_outage_set(const struct mdm_state *st, const struct mdm_row *row)
{
	uint64_t gen = unrecorded_departure(st, row);
	struct mdm_outage_set set = {0};

	for (unsigned i = 0; i < row->last_count; i++)
		set.device[set.count++] = row->last[i];
	for (const struct mdm_replica *r = row->replica; gen && r < row->replica + row->replicas;
	     r++) {
		const Pb__Device *dev = mdm_device(st, r->device);

		if (r->device != row->last[0] && r->left_gen == gen && dev &&
		    (dev->write_back || mdm_device_cold(dev, r->incarnation)))
			set.device[set.count++] = r->device;
	}
	return set;
}

static bool has_volatile_member(const struct mdm_state *st, const struct mdm_row *row)
{
	struct mdm_outage_set set = mdm_outage_set(st, row);

	for (unsigned i = 0; i < set.count; i++) {
		const Pb__Device *dev = mdm_device(st, set.device[i]);

		if (dev && dev->write_back)
			return true;
	}
	return false;
}

/* @r: NULL if the row lacks the device, as a backup's may. */
static enum mdm_past past_of(const struct mdm_state *st, const struct mdm_row *row,
			     const Pb__Device *dev, const struct mdm_replica *r)
{
	if (!r || mdm_device_cold(dev, r->incarnation))
		return MDM_PAST_COLD;
	if (dev->incarnation == r->incarnation)
		return MDM_PAST_STAYED;
	return !dev->write_back && has_volatile_member(st, row) ? MDM_PAST_MIXED
								: MDM_PAST_RESTARTED;
}

enum mdm_crash mdm_replica_crash(const Pb__Device *dev, const struct mdm_replica *r)
{
	if (dev->power_cut_incarnation > r->incarnation)
		return MDM_CRASH_POWER;
	return dev->crash_incarnation > r->incarnation ? MDM_CRASH_PROCESS : MDM_CRASH_NONE;
}

struct mdm_candidate mdm_outage_candidate(const struct mdm_state *st, const struct mdm_row *row)
{
	struct mdm_candidate best = {0};
	unsigned sound = 0;

	for (unsigned i = 0; i < row->last_count; i++) {
		const Pb__Device *dev = mdm_device(st, row->last[i]);
		int at = mdm_row_find(row, row->last[i]);
		const struct mdm_replica *r = at < 0 ? NULL : &row->replica[at];
		struct mdm_candidate c;

		if (!dev || !mdm_device_usable(st, dev))
			continue;
		c = (struct mdm_candidate){.device = dev->id,
					   .past = past_of(st, row, dev, r),
					   .salvaged = r && mdm_replica_was_salvaged(dev, r),
					   .crash = r ? mdm_replica_crash(dev, r) : MDM_CRASH_NONE};
		sound += !c.salvaged;
		if (!best.device ||
		    (c.salvaged == best.salvaged ? c.past < best.past : best.salvaged))
			best = c;
	}
	best.alone = sound == 1;
	return best;
}

bool mdm_outage_is_delayed(const struct mdm_state *st, const struct mdm_row *row)
{
	struct mdm_candidate c = mdm_outage_candidate(st, row);

	return c.device && !c.salvaged;
}

const struct mdm_replica *mdm_outage_fallback(const struct mdm_row *row, uint64_t device)
{
	int at = row->primary || !row->last_count ? -1 : mdm_row_find(row, device);
	const struct mdm_replica *own = at >= 0 ? &row->replica[at] : NULL;

	if (!own || !own->left_gen || mdm_outage_awaits(row, device))
		return NULL;
	for (const struct mdm_replica *r = row->replica; r < row->replica + row->replicas; r++)
		if (r != own && r->left_gen && !mdm_outage_awaits(row, r->device) &&
		    mdm_replica_stale_since(r) >= mdm_replica_stale_since(own))
			return NULL;
	return own;
}

const Pb__Device *mdm_outage_missing(const struct mdm_state *st, const struct mdm_row *row)
{
	struct mdm_outage_set set = mdm_outage_set(st, row);

	for (unsigned i = 0; i < set.count; i++) {
		const Pb__Device *dev = mdm_device(st, set.device[i]);

		if (dev && !mdm_device_usable(st, dev))
			return dev;
	}
	return NULL;
}
