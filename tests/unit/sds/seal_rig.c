// SPDX-License-Identifier: MIT
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/crc.h"
#include "common/base/gate.h"
#include "tests/unit/sds/seal_rig.h"

void publish(struct rig *r)
{
	Pb__Device *devices[SERVERS];
	Pb__Volume *volume = &r->volume;
	Pb__Pool *pool = &r->pool;
	Pb__Map map = PB__MAP__INIT;
	Pb__Sds *sdss[SERVERS];

	map.version = r->system.version = pool->version = volume->version = ++r->version;
	map.system = &r->system;
	map.pools = &pool;
	map.volumes = &volume;
	map.n_pools = map.n_volumes = 1;
	map.sdss = sdss;
	map.devices = devices;
	for (unsigned i = 0; i < SERVERS; i++) {
		r->sds[i].version = r->device[i].version = r->version;
		sdss[map.n_sdss++] = &r->sds[i];
		if (r->device[i].id)
			devices[map.n_devices++] = &r->device[i];
	}
	assert_int_equal(ash_map_apply(r->x->s.map, &map, NULL), 0);
}

void run(struct rig *r, unsigned seconds)
{
	struct sds *s = &r->x->s;

	for (unsigned i = 0; i < seconds * 10; i++) {
		s->port->turn_ns = r->x->w.now_ns += 100 * MS;
		ash_timers_run(s->port->timers, r->x->w.now_ns);
		s->ticked = true;
		seal_tick(s, r->x->w.now_ns);
		seal_scan_turn(s, r->x->w.now_ns);
	}
}

const Pb__SealReport *report(struct rig *r)
{
	run(r, 2);
	seal_report_end(&r->x->s, &r->stats);
	seal_report_begin(&r->x->dev, &r->stats, true);
	return r->stats.seal;
}

const Pb__SealUse *use(struct rig *r)
{
	assert_int_equal(report(r)->n_uses, 1);
	return r->stats.seal->uses[0];
}

static void describe_servers(struct rig *r)
{
	for (unsigned i = 0; i < SERVERS; i++) {
		pb__sds__init(&r->sds[i]);
		pb__device__init(&r->device[i]);
		r->sds[i].id = r->device[i].sds = r->device[i].number = i + 1;
		r->sds[i].up = true;
		r->device[i].id = MINE + i;
		r->device[i].pool = POOL;
		r->device[i].incarnation = 1;
		r->device[i].state = PB__DEVICE_STATE__DEVICE_UP;
	}
}

int set_up(void **state)
{
	struct rig *r = *state = test_calloc(1, sizeof(*r));

	r->x = side_new(0);
	r->uuid[0] = 1;
	r->holders = POOL;
	pb__system__init(&r->system);
	pb__pool__init(&r->pool);
	pb__sealing__init(&r->sealing);
	pb__volume__init(&r->volume);
	r->system.uuid = (ProtobufCBinaryData){sizeof(r->uuid), r->uuid};
	r->system.features = ASH_GATE_SEALING;
	r->sealing.erasure_code = "4+2";
	r->sealing.after_s = AFTER_S;
	r->sealing.holders = &r->holders;
	r->sealing.n_holders = r->pool.pg_count = 1;
	r->pool.id = r->volume.pool = POOL;
	r->pool.sealing = &r->sealing;
	r->volume.id = r->volume.node = NODE;
	r->volume.size = 1ULL << 30;
	r->volume.thin = true;
	describe_servers(r);
	r->x->dev.label.extents = sds_store_label(r->x->dev.store)->extents;
	r->version = EPOCH;
	publish(r);
	new_row(r->x, EPOCH);
	run(r, 5);
	assert_int_equal(r->x->pg.phase, PG_SERVING);
	return 0;
}

int tear_down(void **state)
{
	struct rig *r = *state;

	seal_report_end(&r->x->s, &r->stats);
	seal_free_all(&r->x->s);
	shard_free_all(&r->x->s);
	side_free(r->x);
	test_free(r);
	return 0;
}

static void stored(struct sds_store_op *op, int status)
{
	on_end(op->owner, status);
}

void submit(struct rig *r, struct sds_store_op op)
{
	op.buf_index = -1;
	op.done = stored;
	op.owner = r->x;
	sds_store_submit(r->x->dev.store, &op);
	assert_int_equal(wait_for(r->x), 0);
}

void write_chunk(struct rig *r, uint64_t chunk)
{
	fill(r->x, 1);
	submit(r, (struct sds_store_op){.kind = SDS_STORE_WRITE,
					.node = NODE,
					.chunk = chunk,
					.blocks = BLOCKS,
					.data = r->x->data,
					.crc = r->x->crc});
}

/* A full 4+2 chunk on all servers but the one numbered @without. */
void add_stub(struct rig *r, uint64_t chunk, unsigned without)
{
	struct sds_stub stub = {.seal = SEAL, .k = 4, .m = 2};

	memset(stub.visible, 0xff, sizeof(stub.visible));
	memset(stub.frame_sectors, 64, sizeof(stub.frame_sectors));
	for (uint16_t number = 1, at = 0; number <= SERVERS; number++)
		if (number != without)
			stub.device[at++] = number;
	submit(r, (struct sds_store_op){.kind = SDS_STORE_STUB,
					.node = sds_twin(NODE),
					.chunk = chunk,
					.stub = &stub});
}

const struct seal_candidate *next(struct rig *r, enum seal_kind kind)
{
	return seal_queue_head(&r->x->dev.seal->work[kind].queue);
}

struct seal_job *start_seal_job(struct rig *r)
{
	struct seal_candidate candidate = {NODE, CHUNK, 0, SEAL_NO_ENTRY};
	struct seal_job *job =
		seal_job_new(&r->x->dev, SEAL_OVERLAY, seal_node_of(&r->x->dev, NODE), &candidate);

	job->stub = (struct sds_stub){.k = 4, .m = 2, .device = {1, 2, 3, 4, 5, 6}};
	return job;
}
