/* SPDX-License-Identifier: MIT */
/*
 * Silent corruption under load, and how many faults it is combined with.
 *
 * After an outage of all replicas, a block that fails its checksum may be a write that was in
 * flight. Only a witness can tell, so corruption stays in place as long as the primary has one. It
 * is taken back if a third fault removes the witness, or if the block was being written as well.
 */
#include "tests/sim/checks/history.h"
#include "tests/sim/faults/faults_int.h"

/* The last second before a crash, and the time until the MDM has failed the PG. */
#define LAST_WRITES_NS (6 * SIM_S)
#define BLOCK_SECTORS (SIM_PAGE / SIM_SECTOR)

static uint32_t group_at(struct sim_cluster *c, uint64_t node, uint64_t lba)
{
	struct ash_map_pool *pool;
	uint32_t pg;

	if (ash_map_locate(c->map, node, lba / 2048, &pool, &pg))
		return UINT32_MAX;
	return sim_group(c, pool, pg);
}

/* Snapshots keep the block after its volume has been deleted. */
static uint32_t group_of(struct sim_cluster *c, const struct rot *rot)
{
	const struct ash_map_volume *v = NULL;

	while ((v = ash_map_next_volume(c->map, v ? v->id : 0)))
		if (v->vtree == rot->vtree)
			return group_at(c, v->node, rot->lba);
	return UINT32_MAX;
}

void fault_rot_block(struct faults *f, struct sim_disk *disk, uint64_t offset, unsigned volume,
		     uint64_t lba)
{
	const struct ash_map_volume *v =
		ash_map_volume_by_node(f->c->map, f->c->volume_node[volume]);
	uint32_t group = group_at(f->c, f->c->volume_node[volume], lba);
	struct rot *rot = &f->rot[f->rots];

	if (!v || group == UINT32_MAX || f->rot_pg[group].restarted || f->rots == ROTS_MAX)
		return;
	rot->disk = disk;
	rot->volume = volume;
	rot->history = f->c->volume_history[volume];
	rot->lba = lba;
	rot->vtree = v->vtree;
	medium_flip(sim_disk_medium(disk), offset / SIM_PAGE, &rot->flip);
	f->rots++;
	f->c->w->n.bitrot++;
	fault_rot_damaged(f, volume, lba);
}

static bool was_being_written(struct faults *f, const struct rot_pg *pg, const struct rot *rot)
{
	uint64_t since = pg->outage_ns > LAST_WRITES_NS ? pg->outage_ns - LAST_WRITES_NS : 0;

	return hist_changed_since(f->c->history, rot->history, rot->lba - rot->lba % BLOCK_SECTORS,
				  BLOCK_SECTORS, since);
}

/*
 * The witness is corrupt, and the primary is damaged too. Neither has a checksum of a recent write.
 * Nor does an old checksum help if the primary cannot read the data that would confirm it.
 */
static void take_back_from_witness(struct faults *f, uint32_t group)
{
	for (const struct rot *rot = f->rot + f->rots; rot-- > f->rot;)
		if (group_of(f->c, rot) == group &&
		    load_is_damaged_twice(f->load, rot->volume, rot->lba) &&
		    (was_being_written(f, &f->rot_pg[group], rot) ||
		     load_is_unreadable(f->load, rot->volume, rot->lba)))
			medium_unflip(sim_disk_medium(rot->disk), &rot->flip);
}

void fault_rot_damaged(struct faults *f, unsigned volume, uint64_t lba)
{
	uint32_t group = group_at(f->c, f->c->volume_node[volume], lba);

	if (group != UINT32_MAX && f->rot_pg[group].testifies)
		take_back_from_witness(f, group);
}

static void take_back(struct faults *f, uint32_t group)
{
	const struct rot_pg *pg = &f->rot_pg[group];

	for (unsigned i = f->rots; i-- > 0;) {
		const struct rot *rot = &f->rot[i];

		if (group_of(f->c, rot) != group)
			continue;
		if (!pg->witnessed || was_being_written(f, pg, rot))
			medium_unflip(sim_disk_medium(rot->disk), &rot->flip);
	}
}

void fault_rot_beware(struct faults *f, enum fault_kind kind)
{
	if (kind == FAULT_BITROT)
		return;
	SIM_EACH_GROUP(f->c, group) {
		if (!f->rot_pg[group].witnessed)
			continue;
		f->rot_pg[group].witnessed = false;
		take_back(f, group);
	}
}

void fault_rot_regrouped(struct faults *f, uint32_t to, uint32_t from, bool merged)
{
	bool restarted = f->rot_pg[from].restarted || (merged && f->rot_pg[to].restarted);
	bool testifies = f->rot_pg[from].testifies || (merged && f->rot_pg[to].testifies);

	f->rot_pg[to] = (struct rot_pg){f->rot_pg[from].outage_ns, restarted, false, testifies};
	if (restarted)
		take_back(f, to);
}

/* One that left in the outage, is open again, and has lost no write that the primary has kept. */
static bool has_witness(struct faults *f, const struct ash_row *row, const struct ash_row *old)
{
	for (unsigned i = 0; i < old->replicas; i++) {
		const struct ash_replica *r = &old->replica[i];
		const struct ash_map_device *d = ash_map_device(f->c->map, r->device);
		const struct sim_sds *s = sim_sds_of_device(f->c, r->device, NULL);

		if (r->device != row->replica[row->primary].device &&
		    r->left_gen == old->shrunk_at && s && s->p && d &&
		    d->state == PB__DEVICE_STATE__DEVICE_UP && d->incarnation > r->incarnation &&
		    (d->cold_incarnation <= r->incarnation || row->cold_at >= old->shrunk_at))
			return true;
	}
	return false;
}

/* The primary has not been compared since an outage: it was activated, or promoted after that. */
static bool restarts(const struct ash_row *row, const struct ash_row *old)
{
	for (unsigned i = 0; i < old->replicas; i++)
		if (old->replica[i].device == row->replica[row->primary].device &&
		    old->replica[i].returned)
			return true;
	return old->primary == ASH_NO_PRIMARY;
}

void fault_rot_row(struct faults *f, uint32_t group, const struct ash_row *row,
		   const struct ash_row *old)
{
	struct rot_pg *pg = &f->rot_pg[group];
	unsigned in_sync = 0;

	for (unsigned i = 0; i < row->replicas; i++)
		in_sync += row->replica[i].state == ASH_REPLICA_IN_SYNC;
	if (in_sync > 1)
		pg->restarted = pg->witnessed = pg->testifies = false;
	if (!in_sync && old->primary != ASH_NO_PRIMARY)
		pg->outage_ns = f->c->w->now;
	if (in_sync != 1 || row->primary == ASH_NO_PRIMARY || !restarts(row, old))
		return;
	if (row->replica[row->primary].sds != f->c->sds[f->rot_sds].id) {
		pg->testifies = true;
		take_back_from_witness(f, group);
		return;
	}
	pg->restarted = true;
	pg->witnessed = old->primary == ASH_NO_PRIMARY && has_witness(f, row, old);
	take_back(f, group);
}
