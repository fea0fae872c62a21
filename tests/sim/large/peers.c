// SPDX-License-Identifier: MIT
/* What SDSs and hosts ask of the MDM. */
#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/snapshots/vtree.h"
#include "tests/sim/large/model.h"

#define BEAT_MS 200
#define RETRY_MS 200
#define WORK_MS 100 /* a copy or a handover takes at most this long */
#define USED_BYTES (LARGE_DISK_BYTES / 3 >> 20 << 20)
/* As in sds/core/control/mdm_link.c. */
#define LIST_MIN_MS 2000ull
#define LIST_MAX_MS 60000ull
#define LIST_ENTRIES_PER_MS 10

#define BYTES(array) ((ProtobufCBinaryData){sizeof(array), array})

void large_peer_boot(struct large *l, struct large_peer *p)
{
	p->alive = true;
	p->process = l->random += 2;
	p->incarnation++;
	p->version = p->seen_version = 0;
	p->opened = false;
}

void large_peer_reply(struct large *l, struct large_peer *p, const Pb__Reply *reply)
{
	bool failed = reply->error && reply->error->code;

	if (reply->id == PB__REQUEST__R_HEARTBEAT) {
		assert_false(failed);
		p->beating = false;
		p->registered &= reply->heartbeat->registered;
		p->round = reply->heartbeat->round;
		if (reply->heartbeat->list_nodes)
			p->list_ns = 0;
		return;
	}
	p->pending--;
	if (reply->id == PB__REQUEST__R_SDS_REGISTER || reply->id == PB__REQUEST__R_SDC_REGISTER)
		p->registered = !failed;
	if (!failed)
		return;
	if (p->role == LARGE_CLI)
		fail_msg("refused: %s", reply->error->message);
	/* The others ask again. A full log queue refuses them, for example. */
	if (reply->id == PB__REQUEST__R_CONFIRM)
		p->seen_version = 0;
	if (reply->id == PB__REQUEST__R_DEVICE_OPENED || reply->id == PB__REQUEST__R_OPEN_VOLUME)
		p->opened = false;
}

void large_peer_push(struct large *l, struct large_peer *p, const Pb__Push *push)
{
	if (push->p_case == PB__PUSH__P_HEARTBEAT_NOW)
		p->beat_ns = 0;
}

void large_admin(struct large *l, Pb__Command *cmd)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Admin admin = PB__ADMIN__INIT;

	if (!l->cli.session)
		large_connect(l, &l->cli);
	admin.command = cmd;
	req.r_case = PB__REQUEST__R_ADMIN;
	req.admin = &admin;
	large_send(l, &l->cli, &req);
}

/* ---------------------------------------------------------------- servers */

static void register_server(struct large *l, struct large_peer *p)
{
	size_t number = (size_t)(p - l->server);
	uint8_t ip[16] = {[10] = 0xff, 0xff, 10, 1, (uint8_t)(number >> 8), (uint8_t)number};
	Pb__Endpoint endpoint = PB__ENDPOINT__INIT, *list = &endpoint;
	Pb__SdsRegister reg = PB__SDS_REGISTER__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t uuid[16], process[16];

	uuid_of(p->uuid, uuid);
	uuid_of(p->process, process);
	endpoint.ip = BYTES(ip);
	endpoint.port = 7072;
	endpoint.transport = 1;
	reg.uuid = BYTES(uuid);
	reg.session = BYTES(process);
	reg.n_endpoints = 1;
	reg.endpoints = &list;
	reg.map_version = p->version;
	req.r_case = PB__REQUEST__R_SDS_REGISTER;
	req.sds_register = &reg;
	large_send(l, p, &req);
	p->beat_ns = l->now + number * BEAT_MS * LARGE_MS / l->size.servers;
	p->list_ns = 0;
}

static void open_disk(struct large *l, struct large_peer *p, const Pb__Device *dev)
{
	Pb__DeviceOpened opened = PB__DEVICE_OPENED__INIT;
	Pb__FoundDevice found = PB__FOUND_DEVICE__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t nonce[16];

	uuid_of(p->process, nonce);
	found.device = dev->id;
	found.uuid = dev->uuid;
	found.incarnation = p->incarnation;
	found.nonce = BYTES(nonce);
	found.prev_incarnation = dev->incarnation;
	found.prev_nonce = dev->nonce;
	found.size = found.capacity = LARGE_DISK_BYTES;
	found.open = true;
	opened.device = &found;
	req.r_case = PB__REQUEST__R_DEVICE_OPENED;
	req.device_opened = &opened;
	large_send(l, p, &req);
}

/* Every disk has an equal share of the oldest layers. Free the list; its entries follow it. */
static Pb__NodeUse **list_layers(const struct large *l, size_t count)
{
	const struct mdm_table *layers = &l->c.st->table[PB__KIND__KIND_LAYER];
	Pb__NodeUse **list = ash_xcalloc(count + 1, sizeof(void *) + sizeof(Pb__NodeUse));
	Pb__NodeUse *use = (void *)(list + count);

	for (size_t i = 0; i < count; i++) {
		pb__node_use__init(list[i] = &use[i]);
		use[i].node = mdm_obj_id(layers->obj[i]);
		use[i].extents = USED_BYTES / ASH_CHUNK_BYTES / count;
	}
	return list;
}

/* Return: the number of layers that each disk lists in this heartbeat. */
static size_t layers_due(struct large *l, struct large_peer *p, size_t layers)
{
	uint64_t pause_ms = layers * l->size.disks / LIST_ENTRIES_PER_MS;

	if (l->now < p->list_ns)
		return 0;
	p->list_ns = l->now + MIN(MAX(pause_ms, LIST_MIN_MS), LIST_MAX_MS) * LARGE_MS;
	return layers;
}

static void beat(struct large *l, struct large_peer *p)
{
	const struct mdm_state *st = l->c.st;
	size_t layers = MIN(l->size.listed, st->table[PB__KIND__KIND_LAYER].count);
	size_t listed = layers_due(l, p, layers);
	ash_auto_free Pb__NodeUse **nodes = list_layers(l, listed);
	ash_auto_free Pb__DeviceStats *stats = ash_xcalloc(l->size.disks, sizeof(*stats));
	ash_auto_free Pb__DeviceStats **devices = ash_xcalloc(l->size.disks, sizeof(void *));
	Pb__CutReport report = PB__CUT_REPORT__INIT, *reports = &report;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t process[16];

	for (unsigned i = 0; p->opened && i < l->size.disks; i++) {
		pb__device_stats__init(devices[hb.n_devices++] = &stats[i]);
		stats[i].device = p->device[i];
		stats[i].incarnation = p->incarnation;
		stats[i].used = layers ? USED_BYTES : 0;
		stats[i].free = LARGE_DISK_BYTES - stats[i].used;
		stats[i].listed_round = MAX(p->round, 1);
		stats[i].n_nodes = listed;
		stats[i].nodes = nodes;
	}
	MDM_EACH(st, PB__KIND__KIND_CUT, const Pb__Cut, cut) {
		report.cut = cut->id;
		report.phase = cut->phase;
		hb.n_cuts = cut->version <= p->version;
	}
	uuid_of(p->process, process);
	hb.sds = p->id;
	hb.session = BYTES(process);
	hb.map_version = p->version;
	hb.devices = devices;
	hb.cuts = &reports;
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	large_send(l, p, &req);
	p->beating = true;
	p->beat_ns = l->now + BEAT_MS * LARGE_MS;
}

static bool is_new(const struct large_peer *p, uint64_t version)
{
	return version > p->seen_version && version <= p->version;
}

static void follow_map(struct large *l, struct large_peer *p)
{
	MDM_EACH(l->c.st, PB__KIND__KIND_CUT, const Pb__Cut, cut)
		if (is_new(p, cut->version))
			p->beat_ns = 0;
	MDM_EACH(l->c.st, PB__KIND__KIND_TOMBSTONE, const Pb__Tombstone, stone) {
		Pb__Confirm confirm = PB__CONFIRM__INIT;
		Pb__Request req = PB__REQUEST__INIT;

		confirm.node = stone->node;
		confirm.devices = p->device;
		confirm.n_devices = l->size.disks;
		req.r_case = PB__REQUEST__R_CONFIRM;
		req.confirm = &confirm;
		if (is_new(p, stone->gen))
			large_send(l, p, &req);
	}
	p->seen_version = p->version;
}

static void server_step(struct large *l, struct large_peer *p)
{
	if (p->version && !p->opened && !p->pending) {
		for (unsigned i = 0; i < l->size.disks; i++)
			open_disk(l, p, mdm_device(l->c.st, p->device[i]));
		p->opened = true;
	}
	if (p->seen_version < p->version)
		follow_map(l, p);
	if (!p->beating && l->now >= p->beat_ns)
		beat(l, p);
}

/* The replica that the row's primary has to build, or to hand over to; NULL if there is none. */
static const struct mdm_replica *next_task(const struct mdm_row *row)
{
	if (row->handover)
		return &row->replica[row->handover - 1];
	for (unsigned i = 0; row->primary && i < row->replicas; i++)
		if (row->replica[i].state == ASH_REPLICA_BUILDING)
			return &row->replica[i];
	return NULL;
}

static void add_change(const struct mdm_rows *rows, uint32_t pg, Pb__PgReport *report)
{
	const struct mdm_row *row = &rows->row[pg];
	Pb__PgChange *c = ash_xcalloc(1, sizeof(*c));

	pb__pg_change__init(c);
	c->action = row->handover ? PB__PG_ACTION__PG_HANDED : PB__PG_ACTION__PG_JOIN;
	c->pool = rows->pool;
	c->pg = pg;
	c->expect_gen = row->gen;
	c->device = next_task(row)->device;
	c->incarnation = next_task(row)->incarnation;
	c->proposer_incarnation = row->replica[row->primary - 1].incarnation;
	report->changes = mdm_list_grow(report->changes, report->n_changes);
	report->changes[report->n_changes++] = c;
}

static void primaries_work(struct large *l)
{
	const struct mdm_rows *rows = mdm_rows(l->c.st, l->c.pool);
	struct ash_htab reports = {0}, servers = {0};
	Pb__PgReport *report;
	uint64_t sds;

	for (unsigned i = 0; i < l->size.servers; i++)
		assert_int_equal(ash_htab_put(&servers, l->server[i].id, &l->server[i]), 0);
	for (uint32_t pg = 0; pg < rows->pg_count; pg++) {
		const struct mdm_row *row = &rows->row[pg];
		const struct large_peer *p;

		if (!next_task(row))
			continue;
		sds = mdm_device(l->c.st, row->replica[row->primary - 1].device)->sds;
		p = ash_htab_get(&servers, sds);
		if (!p->registered || p->pending || p->version < row->gen)
			continue;
		report = ash_htab_get(&reports, sds)
				 ?: ash_pb_clone(&(Pb__PgReport)PB__PG_REPORT__INIT);
		assert_int_equal(ash_htab_put(&reports, sds, report), 0);
		add_change(rows, pg, report);
	}
	for (size_t at = 0; (report = ash_htab_next(&reports, &at, &sds));) {
		Pb__Request req = PB__REQUEST__INIT;

		req.r_case = PB__REQUEST__R_PG_REPORT;
		req.pg_report = report;
		large_send(l, ash_htab_get(&servers, sds), &req);
		ash_pb_free(report);
	}
	ash_htab_done(&reports);
	ash_htab_done(&servers);
}

/* ---------------------------------------------------------------- hosts */

static void register_host(struct large *l, struct large_peer *p)
{
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t guid[16];

	uuid_of(p->uuid, guid);
	reg.guid = BYTES(guid);
	reg.map_version = p->version;
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	large_send(l, p, &req);
}

static void host_step(struct large *l, struct large_peer *p)
{
	if (!p->version || p->opened || p->pending)
		return;
	MDM_EACH_BY(l->c.st, MDM_MAPPINGS_BY_SDC, p->id, const Pb__Mapping, m) {
		Pb__OpenVolume open = PB__OPEN_VOLUME__INIT;
		Pb__Request req = PB__REQUEST__INIT;

		open.volume = mdm_volume(l->c.st, m->volume)->name;
		req.r_case = PB__REQUEST__R_OPEN_VOLUME;
		req.open_volume = &open;
		large_send(l, p, &req);
	}
	p->opened = true;
}

/* ---------------------------------------------------------------- all */

static void peer_step(struct large *l, struct large_peer *p)
{
	if (!p->alive)
		return;
	if (!p->session)
		large_connect(l, p);
	if (p->registered) {
		(p->role == LARGE_SERVER ? server_step : host_step)(l, p);
	} else if (!p->pending && l->now >= p->register_ns) {
		p->register_ns = l->now + RETRY_MS * LARGE_MS;
		(p->role == LARGE_SERVER ? register_server : register_host)(l, p);
	}
}

void large_peers_step(struct large *l)
{
	for (unsigned i = 0; i < l->size.servers; i++)
		peer_step(l, &l->server[i]);
	for (unsigned i = 0; i < l->size.hosts; i++)
		peer_step(l, &l->host[i]);
	if (l->now < l->work_ns)
		return;
	l->work_ns = l->now + WORK_MS * LARGE_MS;
	primaries_work(l);
}
