// SPDX-License-Identifier: MIT
#include "mdm/core/state/outage_set.h"

#include <sys/param.h>

#include "mdm/core/state/gate.h"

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
