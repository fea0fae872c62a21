// SPDX-License-Identifier: MIT
/* Bit rot and write errors in a capacity run. All hit one SDS, so a good replica remains. */
#include <string.h>

#include "tests/sim/capacity/capacity_int.h"

static bool is_client_data(void *arg, const uint8_t page[4096])
{
	return page[0] == CAPACITY_FILL && !memcmp(page, page + 1, 4095);
}

static bool refuses(void *arg, const struct sim_disk *disk, const struct ash_disk_op *op)
{
	struct capacity *k = arg;

	if (!k->refusals || op->iov[0].iov_len < 4096 || !is_client_data(k, op->iov[0].iov_base))
		return false;
	k->refusals--;
	k->w->n.write_error++;
	return true;
}

void media_damage(struct capacity *k)
{
	struct sim_world *w = k->w;
	struct sim_sds *s = &k->c->sds[k->faulty];
	struct sim_disk *disk = s->disk[sim_below(w, k->c->shape.disks)];
	uint64_t at = sim_disk_pick_page(disk, is_client_data, k), choice = sim_below(w, 4);

	if (!s->p || k->lost || at == UINT64_MAX)
		return;
	sim_trace(w, "event=damage disk=%s offset=%llu kind=%u", sim_disk_path(disk),
		  (unsigned long long)at, (unsigned)choice);
	k->damaged = true;
	if (choice < 2) {
		w->n.bitrot++;
		sim_disk_rot(disk, at);
	} else if (choice == 2) {
		w->n.write_error++;
		sim_disk_wear(disk, at);
	} else {
		k->refusals = (unsigned)sim_between(w, 1, 3);
		sim_disk_refuse(disk, w->now + 5 * SIM_S, refuses, k);
	}
}
