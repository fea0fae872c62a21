// SPDX-License-Identifier: MIT
#include "tests/sim/selftest/shard_rig.h"

#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/bitmap.h"
#include "common/base/clean.h"
#include "sds/core/op/admit.h"
#include "sds/core/sds.h"

struct rig *rig;

static uint8_t system_uuid[16] = {3};

/* ------------------------------------------------------------ time */

void rig_step(uint64_t deadline_ns)
{
	assert_true(rig->w.now < deadline_ns);
	assert_true(sim_step(&rig->w));
}

void run_for(uint64_t ns)
{
	uint64_t end_ns = rig->w.now + ns;

	run_until(rig->w.now >= end_ns);
}

static void on_tick(struct ash_timer *timer)
{
	struct node *n = ash_container_of(timer, struct node, tick);
	uint64_t now = sds_now(n->s);

	ash_timer_set(n->p->port.timers, timer, now + TICK_MS * MS);
	shard_tick(n->s, now);
}

static void on_turn(void *owner)
{
	struct sds *s = ((struct node *)owner)->s;

	shard_turn(s);
	admit_turn(s);
}

void cut_off(unsigned node, bool cut)
{
	sim_net_cut(&rig->fabric, &rig->host[0], &rig->host[node], cut);
	sim_net_cut(&rig->fabric, &rig->host[node], &rig->host[0], cut);
}

/* ------------------------------------------------------------ the map */

static void apply(Pb__Map *map)
{
	Pb__Endpoint endpoint[NODES], *endpoints[SERVERS][2];
	struct ash_endpoint at[NODES];

	for (unsigned i = 0; i < NODES; i++) {
		Pb__Sds *sds = &rig->sds[i % SERVERS];

		at[i] = sim_endpoint(&rig->host[i % SERVERS]);
		pb__endpoint__init(&endpoint[i]);
		endpoint[i].ip = (ProtobufCBinaryData){16, at[i].ip};
		endpoint[i].port = at[i].port + i / SERVERS;
		endpoint[i].transport = at[i].transport;
		endpoints[i % SERVERS][i / SERVERS] = &endpoint[i];
		sds->endpoints = endpoints[i % SERVERS];
		sds->n_endpoints = i / SERVERS + 1;
	}
	for (unsigned i = 0; i < NODES; i++)
		assert_int_equal(ash_map_apply(rig->node[i].s->map, map, NULL), 0);
}

void rig_publish(void)
{
	Pb__Volume volume = PB__VOLUME__INIT, *volumes = &volume;
	Pb__Replica replica = PB__REPLICA__INIT, *replicas = &replica;
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map map = PB__MAP__INIT;
	Pb__Pool *pools = &rig->pool;
	Pb__Row *rows = &rig->row;
	Pb__Sds *sdss[SERVERS];
	Pb__FaultSet *sets[SERVERS];
	Pb__Device *devices[NODES];

	map.version = system.version = volume.version = rig->pool.version = ++rig->version;
	map.place_version = rig->row.gen;
	system.uuid = (ProtobufCBinaryData){16, system_uuid};
	map.system = &system;
	for (unsigned i = 0; i < SERVERS; i++) {
		sdss[i] = &rig->sds[i];
		sets[i] = &rig->set[i];
		sdss[i]->version = sets[i]->version = map.version;
	}
	for (unsigned i = 0; i < NODES; i++) {
		rig->device[i].version = map.version;
		if (rig->device[i].number)
			devices[map.n_devices++] = &rig->device[i];
	}
	volume.id = volume.node = LAYER;
	volume.pool = POOL;
	volume.thin = true;
	replica.device = rig->device[0].id;
	replica.state = PB__REPLICA_STATE__REPLICA_IN_SYNC;
	rig->row.replicas = &replicas;
	map.sdss = sdss;
	map.fault_sets = sets;
	map.devices = devices;
	map.pools = &pools;
	map.rows = &rows;
	map.volumes = &volumes;
	map.n_sdss = map.n_fault_sets = SERVERS;
	map.n_pools = map.n_rows = rig->row.n_replicas = 1;
	map.n_volumes = !rig->deleted;
	apply(&map);
}

/* ------------------------------------------------------------ nodes */

static void damaged(struct sds *s, uint64_t layer, uint64_t chunk, uint64_t seal_id,
		    unsigned positions)
{
	assert_true(layer == LAYER && chunk == CHUNK && seal_id == rig->stub.seal);
	rig->damaged |= positions;
}

static enum ash_shard_verdict judge(struct sds *s, const struct shard_claim *claim)
{
	assert_ptr_equal(s, rig->node[0].s);
	rig->claim = *claim;
	rig->claims++;
	return rig->verdict;
}

static void store_opened(void *arg, int result, struct sds_store *store)
{
	struct sds_dev *dev = ((struct node *)arg)->dev;

	assert_int_equal(result, 0);
	dev->store = store;
	dev->label = *sds_store_label(store);
	dev->state = DEV_OPEN;
}

static void formatted(void *arg, int result)
{
	static const uint8_t boot_id[16] = {1};
	struct node *n = arg;

	assert_int_equal(result, 0);
	sds_store_open(&n->p->port, n->dev->disk, boot_id, store_opened, n);
}

static void disk_opened(void *arg, int result, struct ash_disk *disk)
{
	struct node *n = arg;
	const struct sds_label label = {.device = n->dev->id, .pool = POOL};

	n->dev->disk = disk;
	sds_store_format(&n->p->port, disk, &label, formatted, n);
}

static void start_node(unsigned i)
{
	static const struct sds_shard_events events = {.damaged = damaged, .judge = judge};
	const struct sds_cfg cfg = {.session = {(uint8_t)(i + 1)}, .reactor = i / SERVERS};
	struct sim_host *host = &rig->host[i % SERVERS];
	struct node *n = &rig->node[i];
	Pb__Device *device = &rig->device[i];

	n->p = sim_proc_new(host, "sds", 16u << 20);
	n->p->reactor = cfg.reactor;
	n->p->on_turn = on_turn;
	n->p->owner = n;
	sim_net_attach(&rig->fabric, n->p);
	n->s = sds_new(&n->p->port, NULL, &cfg, &(struct sds_shell_ops){0});
	n->s->self = rig->sds[i % SERVERS].id;
	n->s->shard_events = &events;
	ash_timer_cancel(n->p->port.timers, &n->s->tick);
	n->tick.fn = on_tick;
	ash_timer_set(n->p->port.timers, &n->tick, 0);
	sim_net_listen(n->p, sds_on_accept, n->s);
	n->disk = sim_disk_new(host, "disk", SDS_DEVICE_MIN_BYTES, false);
	n->dev = dev_new(n->s, "disk");
	n->dev->id = 100 + i;
	sim_disk_open(n->p, n->disk, disk_opened, NULL, n);
	run_until(n->dev->state == DEV_OPEN);

	pb__device__init(device);
	device->id = n->dev->id;
	device->number = i + 1;
	device->sds = n->s->self;
	device->reactor = cfg.reactor;
	device->pool = POOL;
	device->capacity = SDS_DEVICE_MIN_BYTES;
	device->state = PB__DEVICE_STATE__DEVICE_UP;
	device->incarnation = n->dev->label.incarnation;
	device->nonce = (ProtobufCBinaryData){16, n->dev->label.nonce};
}

int rig_setup(void **state)
{
	rig = ash_xcalloc(1, sizeof(*rig));
	sim_world_init(&rig->w, 1);
	sim_fabric_init(&rig->fabric, &rig->w);
	rig->fabric.stall_chance = 0;
	for (unsigned i = 0; i < SERVERS; i++) {
		rig->host[i] = (struct sim_host){.w = &rig->w, .index = i + 1};
		sim_host_boot(&rig->host[i]);
		pb__sds__init(&rig->sds[i]);
		rig->sds[i].id = 10 + i;
		rig->sds[i].up = true;
		pb__fault_set__init(&rig->set[i]);
		rig->set[i].id = 20 + i;
	}
	for (unsigned i = 0; i < NODES; i++)
		start_node(i);
	pb__pool__init(&rig->pool);
	pb__row__init(&rig->row);
	rig->pool.id = rig->row.pool = POOL;
	rig->pool.pg_count = rig->row.primary = 1;
	rig->row.gen = GEN;
	rig->verdict = ASH_SHARD_LIVE;
	rig_publish();
	return 0;
}

static bool is_idle(const struct node *n)
{
	return shard_rests(n->s) && !n->dev->ops;
}

static void assert_no_memory_in_use(const struct node *n)
{
	const struct sds_shards *sh = n->s->shards;

	if (!sh)
		return;
	for (unsigned i = 0; i < SHARD_RANKS * MEM_PURPOSES; i++)
		assert_int_equal(sh->budget[i / MEM_PURPOSES][i % MEM_PURPOSES].used, 0);
	ash_list_each(l, &sh->disks) {
		const struct shard_disk *disk = ash_container_of(l, struct shard_disk, link);

		assert_int_equal(disk->puts, 0);
		for (unsigned rank = 0; rank < SHARD_RANKS; rank++)
			assert_int_equal(disk->budget[rank].used, 0);
	}
}

/* Every test also shows that all its work comes to an end. */
int rig_teardown(void **state)
{
	sim_net_mend(&rig->fabric);
	for (unsigned i = 0; i < NODES; i++) {
		run_until(is_idle(&rig->node[i]));
		assert_no_memory_in_use(&rig->node[i]);
	}
	for (struct node *n = rig->node; n < rig->node + NODES; n++) {
		sim_disks_kill(n->p);
		sim_proc_kill(n->p);
		ash_timer_cancel(n->p->port.timers, &n->tick);
		sds_free(n->s);
		sim_net_kill(n->p, false);
		sim_proc_free(n->p);
	}
	while (sim_step(&rig->w))
		continue;
	for (unsigned i = 0; i < NODES; i++)
		sim_disk_free(rig->node[i].disk);
	sim_world_done(&rig->w);
	free(rig->sample);
	free(rig);
	return 0;
}

/* ------------------------------------------------------------ requests */

void encode(enum sample_kind kind, unsigned k, unsigned m)
{
	free(rig->sample);
	rig->sample = sample_new(kind, rig->stub.seal + 1, k, m);
	assert_int_equal(sample_encode(rig->sample, shard_codec_of(rig->node[0].s)), 0);
	rig->stub = rig->sample->e.stub;
}

static void request_done(struct shard_request *r, int status)
{
	rig->status = status;
}

struct shard_request *request(enum ash_shard_work work)
{
	rig->request = (struct shard_request){
		.layer = LAYER, .chunk = CHUNK, .work = work, .done = request_done};
	rig->status = -EINPROGRESS;
	sim_proc_kick(rig->node[0].p);
	return &rig->request;
}

int wait_done(void)
{
	assert_int_equal(rig->status, -EINPROGRESS); /* never within the call */
	run_until(rig->status != -EINPROGRESS);
	assert_null(rig->request.task);
	return rig->status;
}

int put(unsigned positions)
{
	shard_put(rig->node[0].s, request(ASH_SHARD_SEAL), &rig->stub, positions, rig->row.gen,
		  rig->sample->area);
	return wait_done();
}

void seal(enum sample_kind kind, unsigned k, unsigned m)
{
	encode(kind, k, m);
	assert_int_equal(put(shard_all(&rig->stub)), 0);
}

int read_blocks(unsigned first, unsigned count)
{
	uint64_t blocks[ASH_CHUNK_BLOCKS / 64] = {0};

	ash_bits_assign(blocks, first, count, true);
	memset(rig->data, 0xee, sizeof(rig->data));
	shard_read(rig->node[0].s, request(ASH_SHARD_CLIENT), &rig->stub, blocks, first, rig->data,
		   rig->crc);
	if (!wait_done())
		assert_true(sample_matches(rig->sample, blocks, first, rig->data, rig->crc));
	return rig->status;
}

/* ------------------------------------------------------------ disks */

static const struct node *holder(unsigned position)
{
	return &rig->node[rig->stub.device[position] - 1];
}

bool holds(unsigned position)
{
	const struct sds_shard_key key = {LAYER, CHUNK, rig->stub.seal, (uint8_t)position};

	return sds_store_shard_lookup(holder(position)->dev->store, &key, NULL);
}

unsigned shards_held(void)
{
	uint64_t count = 0;

	for (unsigned i = 0; i < NODES; i++)
		count += sds_store_shards_of_layer(rig->node[i].dev->store, LAYER);
	return (unsigned)count;
}

uint64_t disk_reads(unsigned node)
{
	struct sds_store_stats stats;

	sds_store_stats(rig->node[node].dev->store, &stats);
	return stats.read_bytes;
}

void corrupt(unsigned position, unsigned block)
{
	const uint8_t *wanted = rig->sample->area + shard_offset(&rig->stub, position) +
				(size_t)block * ASH_BLOCK_BYTES;
	uint8_t page[ASH_BLOCK_BYTES];
	unsigned found = 0;

	for (uint64_t at = 0; at < SDS_DEVICE_MIN_BYTES && !found; at += sizeof(page)) {
		sim_disk_peek(holder(position)->disk, at, page);
		if (memcmp(page, wanted, sizeof(page)) != 0)
			continue;
		sim_disk_rot(holder(position)->disk, at);
		found++;
	}
	assert_int_equal(found, 1);
}
