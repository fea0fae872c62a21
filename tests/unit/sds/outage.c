// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "tests/unit/sds/outage.h"

void set_witness_device(struct pair *p, Pb__DeviceState state, uint64_t cold_incarnation)
{
	Pb__Device device = PB__DEVICE__INIT, *devices = &device;
	Pb__Map pb = PB__MAP__INIT;

	device.id = OTHER;
	device.sds = 2;
	device.incarnation = 1;
	device.cold_incarnation = cold_incarnation;
	device.state = state;
	device.write_back = true;
	device.version = ash_map_version(p->x->s.map) + 1;
	pb.devices = &devices;
	pb.n_devices = 1;
	pair_apply(p, &pb);
}

void next_row(struct pair *p)
{
	uint64_t gen = p->x->row.gen + 1;

	while (ash_map_version(p->x->s.map) < gen)
		pair_apply(p, &(Pb__Map)PB__MAP__INIT);
	new_row(p->x, gen);
	new_row(p->y, gen);
}

/* Each side's row lists its own replica first. */
void outage(struct pair *p, bool primary_is_cold)
{
	struct ash_row *rows[] = {&p->x->row, &p->y->row};
	uint64_t gen = p->x->row.gen + 1;

	for (unsigned i = 0; i < 2; i++) {
		rows[i]->primary = ASH_NO_PRIMARY;
		rows[i]->shrunk_at = rows[i]->replica[0].left_gen = rows[i]->replica[1].left_gen =
			gen;
		rows[i]->replica[0].state = rows[i]->replica[1].state = ASH_REPLICA_ABSENT;
	}
	next_row(p);
	for (unsigned i = 0; i < 2; i++) {
		rows[i]->primary = (uint8_t)i;
		rows[i]->replica[i].state = ASH_REPLICA_IN_SYNC;
		rows[i]->replica[i].left_gen = 0;
		rows[i]->cold_at = primary_is_cold ? gen + 1 : 0;
	}
	next_row(p);
	end_startup(p->x);
}

void set_return(struct pair *p, enum ash_return_state state)
{
	p->x->row.replica[1].returned = p->y->row.replica[0].returned = (uint8_t)state;
	p->x->row.replica[1].state = p->y->row.replica[0].state =
		state == ASH_RETURN_AWAITED ? ASH_REPLICA_ABSENT : ASH_REPLICA_BUILDING;
	next_row(p);
}

void resync(struct pair *p)
{
	pair_set_other(p, ASH_REPLICA_BUILDING);
	assert_true(sync_start(&p->x->s, &p->x->pg, &p->x->pg.row.replica[1]));
	pair_pass(p, RESYNC_TICKS);
	assert_int_equal(p->x->pg.sync->stage, SYNC_JOIN);
	p->x->row.replica[1].returned = p->y->row.replica[0].returned = ASH_RETURN_NONE;
	pair_set_other(p, ASH_REPLICA_IN_SYNC);
	pair_pass(p, 1);
	assert_int_equal(p->x->s.witness_bitmaps, 0);
}

void leave_before_the_primary(struct pair *p)
{
	struct ash_row *x = &p->x->row, *y = &p->y->row;

	x->replica[1].state = y->replica[0].state = ASH_REPLICA_ABSENT;
	x->shrunk_at = y->shrunk_at = x->replica[1].left_gen = y->replica[0].left_gen = x->gen + 1;
	next_row(p);
	end_startup(p->x);
}

void expect_reported(const struct pair *p, unsigned first, unsigned blocks)
{
	const struct sds_differing_range *range = &p->x->dev.differing.range[0];

	assert_int_equal(range->blocks, blocks);
	if (blocks)
		assert_int_equal(range->first_block, CHUNK * ASH_CHUNK_BLOCKS + first);
}

void set_stub(struct side *x, struct sds_stub *stub)
{
	side_store(x, (struct sds_store_op){
			      .kind = SDS_STORE_STUB, .node = sds_twin(NODE), .stub = stub});
}

void strip(struct side *x, struct sds_stub *stub)
{
	side_store(x, (struct sds_store_op){.kind = SDS_STORE_STRIP, .node = NODE, .stub = stub});
}

void discard_sealed(struct side *x, unsigned first, unsigned blocks)
{
	side_store(x, (struct sds_store_op){.kind = SDS_STORE_DISCARD,
					    .node = sds_twin(NODE),
					    .first_block = (uint16_t)first,
					    .blocks = (uint16_t)blocks});
}

int witness_setup(void **state)
{
	struct pair *p;

	pair_setup(state);
	p = *state;
	set_witness_device(p, PB__DEVICE_STATE__DEVICE_UP, 0);
	ash_map_pool(p->x->s.map, p->x->pg.pool->id)->rebuild_grace_ms = WITNESS_GRACE_MS;
	pair_write(p, 0, 3, 'a');
	return 0;
}
