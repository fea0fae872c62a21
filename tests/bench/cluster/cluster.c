// SPDX-License-Identifier: MIT
/* Sets the modelled cluster up with an operator's commands, and fills its volumes. */
#include "tests/bench/cluster/cluster.h"

#include <stdlib.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "mdm/core/state/state.h"

#define LINK_LATENCY_NS (50 * SIM_US)
#define SETUP_STEP_NS (600 * SIM_S)
#define STEADY_NS (15 * SIM_S)

/* ------------------------------------------------------------ state */

static void follow_map(void *arg)
{
	struct sim_cluster *sim = arg;
	Pb__Map *delta =
		mdm_map_for(sim_mdm_state(sim->mdm), MDM_FOR_ADMIN, 0, ash_map_version(sim->map));

	if (delta->version > ash_map_version(sim->map) && ash_map_apply(sim->map, delta, NULL))
		sim_fail(sim->w, "mdm", "a map delta does not apply");
	pb__map__free_unpacked(delta, NULL);
}

const struct ash_row *model_row(const struct model_cluster *c, uint64_t node, uint64_t chunk)
{
	struct ash_map_pool *pool;
	uint32_t pg;

	if (ash_map_locate(c->sim.map, node, chunk, &pool, &pg))
		abort();
	return &pool->rows[pg];
}

struct model_disk *model_disk_of(struct model_cluster *c, uint64_t device)
{
	for (unsigned i = 0; i < c->shape.servers; i++)
		for (unsigned d = 0; d < c->shape.disks; d++)
			if (c->server[i].device[d] == device)
				return &c->server[i].disk[d];
	abort();
}

static void count_pgs(const struct ash_map_pool *pool, struct model_pgs *pgs)
{
	for (const struct ash_row *row = pool->rows; row < pool->rows + pool->pg_count; row++) {
		unsigned in_sync = 0, promotable = 0;

		for (unsigned i = 0; i < row->replicas; i++) {
			promotable += row->replica[i].returned == ASH_RETURN_PROMOTABLE;
			in_sync += row->replica[i].state == ASH_REPLICA_IN_SYNC;
			pgs->building += row->replica[i].state == ASH_REPLICA_BUILDING;
		}
		pgs->degraded += in_sync < pool->replicas;
		pgs->exposed += in_sync + promotable < 2;
		pgs->unserved += row->primary == ASH_NO_PRIMARY || row->handover != ASH_NO_PRIMARY;
	}
}

struct model_pgs model_count_pgs(const struct model_cluster *c)
{
	struct model_pgs pgs = {0};

	count_pgs(ash_map_pool(c->sim.map, c->pool), &pgs);
	if (c->pool2)
		count_pgs(ash_map_pool(c->sim.map, c->pool2), &pgs);
	return pgs;
}

/* ------------------------------------------------------------ waiting */

static void on_deadline(struct sim_event *event)
{
}

void model_run(struct model_cluster *c, uint64_t ns)
{
	struct sim_event deadline = {.fn = on_deadline};

	sim_in(c->sim.w, &deadline, ns);
	while (sim_scheduled(&deadline) && sim_step(c->sim.w))
		;
	sim_cancel(c->sim.w, &deadline);
}

/* Until @holds has been true for @steady_ns. */
static bool wait_until(struct model_cluster *c, bool (*holds)(const struct model_cluster *c),
		       uint64_t steady_ns, const char *what)
{
	struct sim_world *w = c->sim.w;
	uint64_t deadline = w->now + SETUP_STEP_NS, since = w->now;

	while (!w->failed) {
		model_run(c, 100 * SIM_MS);
		if (!holds(c))
			since = w->now;
		else if (w->now >= since + steady_ns)
			return true;
		if (w->now > deadline)
			sim_fail(w, "setup", "timed out waiting until %s", what);
	}
	return false;
}

static bool is_healthy(const struct model_cluster *c)
{
	struct model_pgs pgs = model_count_pgs(c);

	return !pgs.degraded && !pgs.building && !pgs.unserved;
}

static bool is_stopped(const struct model_cluster *c)
{
	for (unsigned i = 0; i < c->shape.servers; i++)
		if (c->server[i].p && !c->server[i].stopped)
			return false;
	return true;
}

static bool is_open(const struct model_cluster *c)
{
	for (unsigned v = 0; v < c->shape.volumes; v++)
		if (!c->volume[v].handle)
			return false;
	return true;
}

/* ------------------------------------------------------------ commands */

static void create_system(struct model_cluster *c)
{
	Pb__CmdSystemCreate create = PB__CMD_SYSTEM_CREATE__INIT;
	Pb__MdmMember member[MODEL_MDMS_MAX], *members[MODEL_MDMS_MAX];
	char text[MODEL_MDMS_MAX][3][32];
	uint8_t uuid[16];

	sim_draw_bytes(c->sim.w, uuid, sizeof(uuid));
	for (unsigned i = 0; i < c->shape.mdms; i++) {
		Pb__MdmMember *m = members[i] = &member[i];

		pb__mdm_member__init(m);
		m->id = i + 1;
		snprintf(m->name = text[i][0], sizeof(text[i][0]), "mdm%u", i + 1);
		snprintf(m->client_address = text[i][1], sizeof(text[i][1]), "10.0.0.%u:6611",
			 i + 1);
		snprintf(m->raft_address = text[i][2], sizeof(text[i][2]), "10.0.0.%u:9011", i + 1);
	}
	create.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	create.name = (char[]){"model"};
	create.features = ASH_GATE_SUPPORTED;
	create.level = (uint32_t)c->shape.level ?: ASH_GATE_SUPPORTED_LEVEL;
	if (c->shape.whole_extents)
		create.features &= ~(uint64_t)ASH_GATE_SMALL_OVERLAYS;
	create.n_mdms = c->shape.mdms;
	create.mdms = members;
	MODEL_ADMIN(c, system_create, SYSTEM_CREATE, &create);
}

static void add_domain_and_pools(struct model_cluster *c)
{
	Pb__CmdDomainAdd domain = PB__CMD_DOMAIN_ADD__INIT;
	Pb__CmdPoolAdd pool = PB__CMD_POOL_ADD__INIT;
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	domain.name = (char[]){"pd1"};
	pool.name = (char[]){"pool1"};
	c->domain = pool.domain = MODEL_ADMIN(c, domain_add, DOMAIN_ADD, &domain);
	pool.pg_count = (uint32_t)c->shape.pgs;
	pool.spare_pct = (uint32_t)c->shape.spare_percent;
	layout.replicas = (uint32_t)c->shape.replicas;
	pool.layout = layout.replicas > 2 ? &layout : NULL;
	c->pool = MODEL_ADMIN(c, pool_add, POOL_ADD, &pool);
	pool.name = (char[]){"pool2"};
	if (c->shape.pool2_disks)
		c->pool2 = MODEL_ADMIN(c, pool_add, POOL_ADD, &pool);
}

static uint64_t add_fault_set(struct model_cluster *c, unsigned index)
{
	Pb__CmdFaultSetAdd add = PB__CMD_FAULT_SET_ADD__INIT;
	char name[16];

	snprintf(name, sizeof(name), "fs%u", index + 1);
	add.name = name;
	add.domain = c->domain;
	return MODEL_ADMIN(c, fault_set_add, FAULT_SET_ADD, &add);
}

static void add_server(struct model_server *s)
{
	Pb__CmdSdsAdd add = PB__CMD_SDS_ADD__INIT;
	char address[32];

	snprintf(address, sizeof(address), "10.0.0.%u:%u", s->host.index, SIM_PORT);
	add.name = s->host.name;
	add.domain = s->cluster->domain;
	add.fault_set = s->fault_set;
	add.control_address = address;
	add.uuid = (ProtobufCBinaryData){sizeof(s->uuid), s->uuid};
	s->id = MODEL_ADMIN(s->cluster, sds_add, SDS_ADD, &add);
	model_server_start(s);
}

static bool is_pool2_disk(const struct model_shape *shape, unsigned disk)
{
	return disk + shape->pool2_disks >= shape->disks;
}

static void add_device(struct model_server *s, unsigned disk)
{
	Pb__CmdDeviceAdd add = PB__CMD_DEVICE_ADD__INIT;
	char name[48], path[16];
	uint8_t uuid[16];

	sim_draw_bytes(s->host.w, uuid, sizeof(uuid));
	snprintf(name, sizeof(name), "%s-d%u", s->host.name, disk + 1);
	snprintf(path, sizeof(path), "/dev/%u", disk);
	add.name = name;
	add.sds = s->id;
	add.pool = is_pool2_disk(&s->cluster->shape, disk) ? s->cluster->pool2 : s->cluster->pool;
	add.path = path;
	add.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	s->device[disk] = MODEL_ADMIN(s->cluster, device_add, DEVICE_ADD, &add);
}

void model_server_add(struct model_server *s)
{
	add_server(s);
	for (unsigned d = 0; d < s->cluster->shape.disks; d++)
		add_device(s, d);
}

static void add_storage(struct model_cluster *c)
{
	const struct model_shape *shape = &c->shape;
	uint64_t servers = shape->servers - shape->late_servers;

	add_domain_and_pools(c);
	for (unsigned i = 0; i < shape->servers; i++)
		c->server[i].fault_set = i < shape->fault_sets
						 ? add_fault_set(c, i)
						 : c->server[i - shape->fault_sets].fault_set;
	for (unsigned i = 0; i < servers; i++)
		add_server(&c->server[i]);
	for (unsigned i = 0; i < servers; i++)
		for (unsigned d = 0; d < shape->disks; d++)
			add_device(&c->server[i], d);
}

static void add_client(struct model_cluster *c, struct model_client *client)
{
	Pb__CmdSdcAdd add = PB__CMD_SDC_ADD__INIT;

	add.name = client->host.name;
	add.guid = (ProtobufCBinaryData){sizeof(client->guid), client->guid};
	client->id = MODEL_ADMIN(c, sdc_add, SDC_ADD, &add);
}

/* Return: 0 if the shape asks for no class. */
static uint64_t add_class(struct model_cluster *c)
{
	const struct model_shape *shape = &c->shape;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	Pb__CmdClass add = PB__CMD_CLASS__INIT;

	if (!shape->min_iops && !shape->weight && !shape->class_iops)
		return 0;
	set.pool = c->pool;
	set.guarantee_iops = shape->min_iops;
	set.has_guarantee_iops = true;
	MODEL_ADMIN(c, pool_set, POOL_SET, &set);
	add.name = "guest";
	add.min_iops = shape->min_iops;
	add.weight = (uint32_t)shape->weight ?: 1;
	add.iops = shape->class_iops;
	add.burst_iops = shape->burst_iops;
	add.burst_seconds = (uint32_t)shape->burst_s;
	add.has_min_iops = add.has_weight = add.has_iops = add.has_burst_iops = true;
	add.has_burst_seconds = shape->burst_s > 0;
	return MODEL_ADMIN(c, service_class, SERVICE_CLASS, &add);
}

static void add_volume(struct model_cluster *c, unsigned index)
{
	struct model_volume *volume = &c->volume[index];
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;
	Pb__Limits limits = PB__LIMITS__INIT;
	Pb__CmdMap map = PB__CMD_MAP__INIT;
	char name[16];

	snprintf(name, sizeof(name), "vol%u", index + 1);
	add.name = name;
	add.pool = index < c->shape.pool2_volumes ? c->pool2 : c->pool;
	add.size = c->shape.volume_bytes;
	add.thin = model_is_thin(&c->shape);
	add.class_id = index + 1 == c->shape.volumes ? add_class(c) : 0;
	volume->client = &c->client[index % c->shape.clients];
	if (c->shape.guest_client != MODEL_GUEST_SHARED && index + 1 == c->shape.volumes)
		volume->client = &c->client[c->shape.clients];
	limits.iops = c->shape.iops_limit;
	limits.bytes_per_s = c->shape.bytes_per_s_limit;
	volume->id = map.volume = MODEL_ADMIN(c, volume_add, VOLUME_ADD, &add);
	map.sdc = volume->client->id;
	map.limits = &limits;
	if (MODEL_ADMIN(c, map, MAP, &map))
		volume->node = ash_map_volume(c->sim.map, map.volume)->node;
}

static void set_policy(struct model_cluster *c)
{
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;

	set.pool = c->pool;
	set.rebuild = &c->shape.policy;
	set.rebuild_grace_ms = (uint32_t)c->shape.grace_s * 1000;
	MODEL_ADMIN(c, pool_set, POOL_SET, &set);
	set.pool = c->pool2;
	if (c->pool2)
		MODEL_ADMIN(c, pool_set, POOL_SET, &set);
}

/* ------------------------------------------------------------ data */

static void on_stopped(void *arg)
{
	((struct model_server *)arg)->stopped = true;
}

static void fill_chunk(struct model_cluster *c, uint64_t node, uint64_t chunk)
{
	const struct ash_row *row = model_row(c, node, chunk);

	for (unsigned i = 0; i < row->replicas; i++)
		if (model_disk_fill(model_disk_of(c, row->replica[i].device), node, chunk))
			sim_fail(c->sim.w, "setup", "the volumes do not fit on the disks");
}

/* Lays the chunks out as writing one volume after the other would, while the SDSs are stopped. */
static bool fill_volumes(struct model_cluster *c)
{
	uint64_t servers = c->shape.servers - c->shape.late_servers;

	/* No PG changes its replicas while the MDM cannot commit. */
	sim_mdm_stall(c->sim.mdm, UINT64_MAX / 2);
	for (unsigned i = 0; i < servers; i++) {
		sds_stop(c->server[i].core, on_stopped, &c->server[i]);
		sim_proc_kick(c->server[i].p);
	}
	if (!wait_until(c, is_stopped, 0, "the SDSs have stopped"))
		return false;
	for (unsigned i = 0; i < servers; i++)
		model_server_kill(&c->server[i], false);
	for (unsigned v = 0; v < c->shape.volumes; v++)
		for (uint64_t chunk = 0; chunk < c->shape.volume_bytes / ASH_CHUNK_BYTES; chunk++)
			fill_chunk(c, c->volume[v].node, chunk);
	sim_mdm_stall(c->sim.mdm, 0);
	for (unsigned i = 0; i < servers; i++)
		model_server_start(&c->server[i]);
	return wait_until(c, is_healthy, STEADY_NS, "the filled pool is healthy");
}

static bool is_sealed(const struct model_cluster *c)
{
	for (unsigned v = 0; v < c->shape.volumes; v++)
		if (ash_map_volume_by_node(c->sim.map, c->volume[v].node)->seal_request)
			return false;
	return true;
}

static void seal_volumes(struct model_cluster *c)
{
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__CmdVolumeSet volume = PB__CMD_VOLUME_SET__INIT;
	Pb__CmdPoolSet set = PB__CMD_POOL_SET__INIT;
	char code[16];

	snprintf(code, sizeof(code), "%u+%u", (unsigned)c->shape.data_shards,
		 (unsigned)c->shape.replicas - 1);
	sealing.has_erasure_code = true;
	sealing.erasure_code = code;
	set.pool = c->pool;
	set.sealing = &sealing;
	MODEL_ADMIN(c, pool_set, POOL_SET, &set);
	volume.seal_now = true;
	for (unsigned v = 0; v < c->shape.volumes; v++) {
		volume.volume = ash_map_volume_by_node(c->sim.map, c->volume[v].node)->id;
		MODEL_ADMIN(c, volume_set, VOLUME_SET, &volume);
		wait_until(c, is_sealed, SIM_S, "a volume is sealed");
	}
}

void model_snapshot(struct model_cluster *c, unsigned number)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	Pb__CmdSnapshot snapshot = PB__CMD_SNAPSHOT__INIT;
	char name[32];

	snapshot.defs = &defs;
	snapshot.n_defs = 1;
	def.name = name;
	for (unsigned v = 0; v < c->shape.volumes; v++) {
		snprintf(name, sizeof(name), "vol%u-%u", v + 1, number);
		def.volume = ash_map_volume_by_node(c->sim.map, c->volume[v].node)->id;
		snapshot.request = sim_rand(c->sim.w) | 1;
		MODEL_ADMIN(c, snapshot, SNAPSHOT, &snapshot);
	}
}

static void on_opened(void *arg, int result, struct sdc_vol *vol, const char *message)
{
	struct model_volume *volume = arg;

	if (result)
		sim_fail(volume->client->host.w, "setup", "cannot open a volume: error %d", result);
	else
		volume->handle = vol;
}

void model_volume_open(struct model_volume *volume, const char *name)
{
	volume->handle = NULL;
	sdc_open(volume->client->core, name, false, 10000, on_opened, volume);
}

static void open_volumes(struct model_cluster *c)
{
	char name[16];

	for (unsigned i = 0; i < c->clients; i++)
		model_client_start(c, &c->client[i]);
	for (unsigned v = 0; v < c->shape.volumes; v++) {
		snprintf(name, sizeof(name), "vol%u", v + 1);
		model_volume_open(&c->volume[v], name);
	}
	wait_until(c, is_open, 0, "the volumes are open");
}

/* ------------------------------------------------------------ life cycle */

/* The MDMs have the first host numbers, and the operator has 30. */
static void make_hosts(struct model_cluster *c)
{
	unsigned first_client = (unsigned)c->shape.mdms + 1,
		 first_server = first_client + c->clients;
	struct sim_world *w = c->sim.w;

	for (unsigned i = 0; i < c->shape.servers; i++) {
		struct model_server *s = &c->server[i];

		s->cluster = c;
		s->host = (struct sim_host){.w = w, .index = first_server + i};
		snprintf(s->host.name, sizeof(s->host.name), "sds%u", i + 1);
		sim_draw_bytes(w, s->uuid, sizeof(s->uuid));
		for (unsigned d = 0; d < c->shape.disks; d++)
			if (model_disk_init(&s->disk[d], &s->host,
					    is_pool2_disk(&c->shape, d) ? c->shape.pool2_disk_type
									: c->shape.disk_type,
					    c->shape.disk_bytes))
				sim_fail(w, "setup", "the disks are too small");
		for (unsigned d = 0; d < c->shape.disks; d++)
			s->disk[d].exact = model_is_thin(&c->shape);
	}
	for (unsigned i = 0; i < c->clients; i++) {
		struct model_client *client = &c->client[i];

		client->host = (struct sim_host){.w = w, .index = first_client + i};
		snprintf(client->host.name, sizeof(client->host.name), "sdc%u", i + 1);
		sim_draw_bytes(w, client->guid, sizeof(client->guid));
		sim_host_boot(&client->host);
	}
	if (c->shape.guest_client == MODEL_GUEST_PROCESS)
		c->client[c->shape.clients].host.index = first_client;
}

static void set_up(struct model_cluster *c)
{
	create_system(c);
	add_storage(c);
	if (!wait_until(c, is_healthy, STEADY_NS, "the PGs are placed"))
		return;
	for (unsigned i = 0; i < c->clients; i++)
		add_client(c, &c->client[i]);
	for (unsigned v = 0; v < c->shape.volumes; v++)
		add_volume(c, v);
	if (!wait_until(c, is_healthy, SIM_S, "the volumes exist") || !fill_volumes(c))
		return;
	set_policy(c);
	if (c->shape.data_shards)
		seal_volumes(c);
	open_volumes(c);
}

struct model_cluster *model_cluster_new(struct sim_world *w, const struct model_shape *shape)
{
	struct model_cluster *c = ash_xcalloc(1, sizeof(*c));
	struct sim_fabric *fabric = &c->sim.fabric;

	c->shape = *shape;
	c->clients = (unsigned)shape->clients + (shape->guest_client != MODEL_GUEST_SHARED);
	c->sim.w = w;
	c->sim.map = ash_map_new();
	sim_fabric_init(fabric, w);
	fabric->latency_ns = LINK_LATENCY_NS;
	fabric->bytes_per_s = shape->link_bytes_per_s;
	fabric->place_chance = 1000;
	fabric->sampled = !model_is_thin(shape);
	if (shape->thin)
		model_read_whole_blocks();
	c->sim.mdm = sim_mdm_new(w, fabric, (unsigned)shape->mdms);
	sim_mdm_watch(c->sim.mdm, follow_map, &c->sim);
	sim_operator_start(&c->sim);
	make_hosts(c);
	if (!w->failed)
		set_up(c);
	return c;
}

void model_cluster_free(struct model_cluster *c)
{
	for (unsigned i = 0; i < c->clients; i++)
		model_client_kill(&c->client[i]);
	for (unsigned i = 0; i < c->shape.servers; i++) {
		model_server_kill(&c->server[i], true);
		for (unsigned d = 0; d < c->shape.disks; d++) {
			model_disk_done(&c->server[i].disk[d]);
			model_disk_done(&c->server[i].ssd_cache[d]);
		}
	}
	sim_proc_kill(c->sim.operator_proc);
	sim_ctl_kill(c->sim.operator_ctl);
	sim_proc_free(c->sim.operator_proc);
	sim_mdm_free(c->sim.mdm);
	ash_map_free(c->sim.map);
	free(c);
}
