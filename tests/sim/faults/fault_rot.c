/* SPDX-License-Identifier: MIT */
/*
 * Keeps silent corruption under load within the documented limit.
 *
 * When every replica of a PG has gone down, the first one to return serves alone, and cannot verify
 * the chunks that were in its activity log. Corruption there is undetectable until a second replica
 * is in sync. Exactly then it is taken back, and no new corruption is injected.
 */
#include "tests/sim/faults/faults_int.h"

static uint32_t group_at(struct sim_cluster *c, unsigned volume, uint64_t lba)
{
	struct ash_map_pool *pool;
	uint32_t pg;

	if (ash_map_locate(c->map, c->volume_node[volume], lba / 2048, &pool, &pg))
		return UINT32_MAX;
	return sim_group(c, pool, pg);
}

void fault_rot_block(struct faults *f, struct sim_disk *disk, uint64_t offset, unsigned volume,
		     uint64_t lba)
{
	uint32_t group = group_at(f->c, volume, lba);
	struct rot *rot = &f->rot[f->rots];

	if (group == UINT32_MAX || f->revived[group] || f->rots == ROTS_MAX)
		return;
	rot->disk = disk;
	rot->volume = volume;
	rot->lba = lba;
	medium_flip(sim_disk_medium(disk), offset / SIM_PAGE, &rot->flip);
	f->rots++;
	f->c->w->n.bitrot++;
}

void fault_rot_row(struct faults *f, uint32_t group, const struct ash_row *row,
		   const struct ash_row *old)
{
	unsigned in_sync = 0;

	for (unsigned i = 0; i < row->replicas; i++)
		in_sync += row->replica[i].state == ASH_REPLICA_IN_SYNC;
	if (in_sync > 1)
		f->revived[group] = false;
	if (in_sync != 1 || row->primary == ASH_NO_PRIMARY || old->primary != ASH_NO_PRIMARY ||
	    row->replica[row->primary].sds != f->c->sds[f->rot_sds].id)
		return;
	f->revived[group] = true;
	for (unsigned i = f->rots; i-- > 0;)
		if (group_at(f->c, f->rot[i].volume, f->rot[i].lba) == group)
			medium_unflip(sim_disk_medium(f->rot[i].disk), &f->rot[i].flip);
}
