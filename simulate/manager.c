/* SPDX-License-Identifier: MIT */
/*
 * The MDM's own code in simulated time: its state machine, failure detector and controllers. What
 * is proposed is committed at once. Time may jump; to the MDM that looks as if it had been stopped
 * itself, and then it holds nobody's silence against them.
 */
#include <assert.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/list.h"
#include "mdm/core/state/state.h"
#include "simulate/simu_int.h"

#define HEARTBEAT_NS (200 * MS)
#define PLACE_S 60 /* simulated; it takes less than one */

struct proposal {
	struct ash_list node;
	void (*done)(void *arg, int result, const struct mdm_result *res);
	void *arg;
	size_t bytes;
	uint8_t data[];
};

struct simu_manager {
	struct mdm_port port;
	struct ash_timers timers;
	struct mdm_state *st;
	struct mdm_service *svc;
	struct mdm_session *session; /* over which all servers send their heartbeats */
	struct ash_list proposals;
	const uint64_t *now;
	uint64_t index, domain, pool, heartbeat_ns;
	struct ash_error err; /* the first refusal of a command of ours */
};

/* ---------------------------------------------------------------- the port */

static struct simu_manager *of(struct mdm_port *port)
{
	return ash_container_of(port, struct simu_manager, port);
}

static uint64_t port_now(struct mdm_port *port)
{
	return *of(port)->now;
}

static uint64_t port_unix_ms(struct mdm_port *port)
{
	return *of(port)->now / MS;
}

static uint64_t port_rand(struct mdm_port *port)
{
	return 4;
}

static void port_propose(struct mdm_port *port, const uint8_t *cmd, size_t bytes,
			 void (*done)(void *arg, int result, const struct mdm_result *res),
			 void *arg)
{
	struct proposal *p = ash_xcalloc(1, sizeof(*p) + bytes);

	p->done = done;
	p->arg = arg;
	p->bytes = bytes;
	memcpy(p->data, cmd, bytes);
	ash_list_push_back(&of(port)->proposals, &p->node);
}

static void port_reply(struct mdm_port *port, struct mdm_session *s, const Pb__Reply *reply)
{
}

static void port_push(struct mdm_port *port, struct mdm_session *s, const Pb__Push *push)
{
}

static void port_close(struct mdm_port *port, struct mdm_session *s)
{
}

static void commit(struct simu_manager *m)
{
	struct ash_list *node;

	while ((node = ash_list_pop(&m->proposals))) {
		struct proposal *p = ash_container_of(node, struct proposal, node);
		Pb__Command *cmd = pb__command__unpack(NULL, p->bytes, p->data);
		struct mdm_result res = {0};

		assert(cmd);
		mdm_apply(m->st, cmd, ++m->index, &res);
		mdm_service_applied(m->svc, cmd, &res);
		p->done(p->arg, 0, &res);
		mdm_result_done(&res);
		pb__command__free_unpacked(cmd, NULL);
		free(p);
	}
}

static void run_timers(struct simu_manager *m)
{
	while (ash_timers_next(&m->timers) <= *m->now) {
		ash_timers_run(&m->timers, *m->now);
		commit(m);
	}
}

/* ---------------------------------------------------------------- commands */

#define COMMAND(body, Type, CASE, INIT, field)                                                     \
	Pb__Command cmd = PB__COMMAND__INIT;                                                       \
	Pb__Cmd##Type body = PB__##INIT##__INIT;                                                   \
	cmd.c_case = PB__COMMAND__C_##CASE;                                                        \
	cmd.field = &body

/* As an entry of the log. Return: the id that it made; 0 when refused, which m->err keeps. */
static uint64_t apply(struct simu_manager *m, const Pb__Command *cmd)
{
	struct mdm_result res = {0};
	uint64_t id;

	mdm_apply(m->st, cmd, ++m->index, &res);
	if (m->svc)
		mdm_service_applied(m->svc, cmd, &res);
	id = ash_failed(&res.err) ? 0 : res.id;
	if (ash_failed(&res.err) && !ash_failed(&m->err))
		m->err = res.err;
	mdm_result_done(&res);
	return id;
}

struct uuid {
	uint8_t bytes[16];
};

/* Different for each thing in the cluster. */
static ProtobufCBinaryData uuid(struct uuid *buf, char what, uint64_t number)
{
	memset(buf, 0, sizeof(*buf));
	buf->bytes[0] = (uint8_t)what;
	memcpy(buf->bytes + 8, &number, sizeof(number));
	return (ProtobufCBinaryData){.len = 16, .data = buf->bytes};
}

static void add_system(struct simu_manager *m)
{
	Pb__MdmMember member = PB__MDM_MEMBER__INIT, *list = &member;
	struct uuid u;
	COMMAND(c, SystemCreate, SYSTEM_CREATE, CMD_SYSTEM_CREATE, system_create);

	member.id = 1;
	member.name = (char *)"mdm1";
	member.client_address = (char *)"192.0.2.1:6611";
	member.raft_address = (char *)"192.0.2.1:9011";
	c.uuid = uuid(&u, 'y', 1);
	c.name = (char *)"simulated";
	c.features = ASH_GATE_REPLICAS;
	c.n_mdms = 1;
	c.mdms = &list;
	apply(m, &cmd);
}

static void add_domain(struct simu_manager *m)
{
	COMMAND(c, DomainAdd, DOMAIN_ADD, CMD_DOMAIN_ADD, domain_add);

	c.name = (char *)"pd1";
	m->domain = apply(m, &cmd);
}

static void add_pool(struct simu_manager *m, const struct simu_world *w)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;
	COMMAND(c, PoolAdd, POOL_ADD, CMD_POOL_ADD, pool_add);

	c.name = (char *)"pool1";
	c.domain = m->domain;
	c.pg_count = w->groups;
	c.spare_pct = (uint32_t)w->s->spare;
	c.zero_padding = true;
	layout.replicas = (uint32_t)w->s->replicas;
	c.layout = &layout;
	m->pool = apply(m, &cmd);
}

static void set_pool(struct simu_manager *m, struct simu_world *w)
{
	COMMAND(c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);

	c.pool = m->pool;
	c.rebuild_grace_ms = (uint32_t)w->s->grace_s * 1000;
	apply(m, &cmd);
}

static uint64_t add_fault_set(struct simu_manager *m, unsigned number)
{
	char name[24];
	COMMAND(c, FaultSetAdd, FAULT_SET_ADD, CMD_FAULT_SET_ADD, fault_set_add);

	snprintf(name, sizeof(name), "fs%u", number);
	c.name = name;
	c.domain = m->domain;
	return apply(m, &cmd);
}

/* Directly, because the commands ask for MDMs at the sites. */
static void set_sites(struct simu_manager *m, const struct simu_world *w)
{
	static const char *const names[] = {"", "site1", "site2", "site3"};
	const struct mdm_table *sets = &m->st->table[PB__KIND__KIND_FAULT_SET];
	Pb__Pool *pool = mdm_pool(m->st, m->pool);

	if (!w->s->sites)
		return;
	for (const struct simu_sds *sds = w->sds; sds < w->sds + w->sdss; sds++)
		mdm_set_string(&((Pb__FaultSet *)sets->obj[sds->fault_set - 1])->site,
			       names[sds->site]);
	pool->sites = ash_xcalloc(w->s->sites, sizeof(*pool->sites));
	for (; pool->n_sites < w->s->sites; pool->n_sites++)
		pool->sites[pool->n_sites] = ash_xstrdup(names[pool->n_sites + 1]);
	mdm_set_string(&pool->preferred_site, names[w->preferred_site]);
}

static void add_volume(struct simu_manager *m)
{
	COMMAND(c, VolumeAdd, VOLUME_ADD, CMD_VOLUME_ADD, volume_add);

	/* Of any size: from here on the pool's groups move by rebuild and rebalance only. */
	c.name = (char *)"data";
	c.pool = m->pool;
	c.size = MIB;
	c.thin = true;
	apply(m, &cmd);
}

/* ---------------------------------------------------------------- servers */

static void register_sds(struct simu_manager *m, uint32_t number)
{
	static uint8_t ip[16] = {0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff, 192, 0, 2, 2};
	Pb__Endpoint endpoint = PB__ENDPOINT__INIT, *list = &endpoint;
	struct uuid u, session;
	COMMAND(c, SdsRegister, SDS_REGISTER, CMD_SDS_REGISTER, sds_register);

	endpoint.ip = (ProtobufCBinaryData){.len = 16, .data = ip};
	endpoint.port = 7072;
	c.uuid = uuid(&u, 's', number);
	c.session = uuid(&session, 'p', number);
	c.n_endpoints = 1;
	c.endpoints = &list;
	apply(m, &cmd);
}

static void open_device(struct simu_manager *m, const struct simu_world *w, uint32_t number)
{
	const struct simu_dev *dev = &w->dev[number];
	struct uuid u, nonce;
	COMMAND(c, DeviceOpened, DEVICE_OPENED, CMD_DEVICE_OPENED, device_opened);

	c.device = dev->id;
	c.uuid = uuid(&u, 'd', number);
	c.nonce = uuid(&nonce, 'n', number);
	c.incarnation = 1;
	c.capacity = dev->kind->size / MIB * MIB;
	c.size = MAX(dev->kind->size, MDM_DEVICE_MIN);
	apply(m, &cmd);
}

static void add_device(struct simu_manager *m, struct simu_world *w, uint32_t number)
{
	struct simu_dev *dev = &w->dev[number];
	char name[32], path[48];
	struct uuid u;
	COMMAND(c, DeviceAdd, DEVICE_ADD, CMD_DEVICE_ADD, device_add);

	snprintf(name, sizeof(name), "sds%u-d%u", dev->sds + 1,
		 number - w->sds[dev->sds].first + 1);
	snprintf(path, sizeof(path), "/dev/%s", name);
	c.name = name;
	c.path = path;
	c.sds = w->sds[dev->sds].id;
	c.pool = m->pool;
	c.uuid = uuid(&u, 'd', number);
	dev->id = apply(m, &cmd);
	open_device(m, w, number);
}

static void add_sds(struct simu_manager *m, struct simu_world *w, uint32_t number,
		    uint64_t fault_set)
{
	struct simu_sds *sds = &w->sds[number];
	char name[24];
	struct uuid u;
	COMMAND(c, SdsAdd, SDS_ADD, CMD_SDS_ADD, sds_add);

	snprintf(name, sizeof(name), "sds%u", number + 1);
	c.name = name;
	c.domain = m->domain;
	c.fault_set = fault_set;
	c.uuid = uuid(&u, 's', number);
	sds->id = apply(m, &cmd);
	register_sds(m, number);
	for (uint32_t i = 0; i < sds->devices && !ash_failed(&m->err); i++)
		add_device(m, w, sds->first + i);
	sds->late = false;
}

/* The number of a fault set is its place in the MDM's table. */
static uint64_t fault_set_id(const struct simu_manager *m, const struct simu_sds *sds)
{
	const struct mdm_table *t = &m->st->table[PB__KIND__KIND_FAULT_SET];

	return sds->fault_set ? mdm_obj_id(t->obj[sds->fault_set - 1]) : 0;
}

struct ash_error simu_manager_add_sds(struct simu_world *w, uint32_t sds)
{
	add_sds(w->mdm, w, sds, fault_set_id(w->mdm, &w->sds[sds]));
	return w->mdm->err;
}

void simu_manager_device_failed(struct simu_world *w, uint32_t dev)
{
	COMMAND(c, DeviceFailed, DEVICE_FAILED, CMD_DEVICE_FAILED, device_failed);

	c.device = w->dev[dev].id;
	c.incarnation = 1;
	c.reason = (char *)"pulled";
	apply(w->mdm, &cmd);
}

/* ---------------------------------------------------------------- heartbeats */

/* With the room on those devices on which it has changed. */
static void beat(struct simu_world *w, uint32_t number)
{
	struct simu_manager *m = w->mdm;
	const struct simu_sds *sds = &w->sds[number];
	Pb__DeviceStats stats[256], *list[256];
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct uuid session;

	for (uint32_t i = 0; i < sds->devices; i++) {
		struct simu_dev *dev = &w->dev[sds->first + i];
		uint64_t capacity =
			(dev->kind->size - MIN(dev->shard_bytes, dev->kind->size)) / MIB * MIB;

		if (!dev->changed || dev->lost)
			continue;
		dev->changed = false;
		pb__device_stats__init(&stats[hb.n_devices]);
		stats[hb.n_devices].device = dev->id;
		stats[hb.n_devices].used = dev->held;
		stats[hb.n_devices].free = dev->held < capacity ? capacity - dev->held : 0;
		list[hb.n_devices] = &stats[hb.n_devices];
		hb.n_devices++;
	}
	hb.devices = list;
	hb.sds = sds->id;
	hb.session = uuid(&session, 'p', number);
	hb.map_version = m->st->version;
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	mdm_service_request(m->svc, m->session, &req);
}

void simu_manager_tick(struct simu_world *w)
{
	struct simu_manager *m = w->mdm;

	if (w->now >= m->heartbeat_ns) {
		m->heartbeat_ns = w->now + HEARTBEAT_NS;
		for (uint32_t i = 0; i < w->sdss; i++)
			if (!w->sds[i].lost && !w->sds[i].late)
				beat(w, i);
	}
	run_timers(m);
}

/* ---------------------------------------------------------------- reports of primaries */

static void fill(const struct simu_manager *m, Pb__PgChange *c, Pb__PgAction action, uint32_t pg,
		 uint64_t device)
{
	const struct mdm_row *row = &simu_manager_rows(m)->row[pg];

	pb__pg_change__init(c);
	c->action = action;
	c->pool = m->pool;
	c->pg = pg;
	c->expect_gen = row->gen;
	c->device = device;
	c->incarnation = c->proposer_incarnation = 1;
}

static void apply_batch(struct simu_manager *m, Pb__PgChange *change, size_t count)
{
	Pb__PgChange **list = ash_xcalloc(count + 1, sizeof(*list));
	COMMAND(c, PgBatch, PG_BATCH, CMD_PG_BATCH, pg_batch);

	for (size_t i = 0; i < count; i++)
		list[i] = &change[i];
	c.n_changes = count;
	c.changes = list;
	if (count)
		apply(m, &cmd);
	free(list);
}

void simu_manager_joined(struct simu_world *w, struct simu_copy *const *copy, size_t count)
{
	Pb__PgChange *change = ash_xcalloc(count + 1, sizeof(*change));

	for (size_t i = 0; i < count; i++)
		fill(w->mdm, &change[i], PB__PG_ACTION__PG_JOIN, copy[i]->pg,
		     w->dev[copy[i]->to].id);
	apply_batch(w->mdm, change, count);
	free(change);
}

void simu_manager_handed(struct simu_world *w, const uint32_t *pgs, size_t count)
{
	Pb__PgChange *change = ash_xcalloc(count + 1, sizeof(*change));

	for (size_t i = 0; i < count; i++) {
		const struct mdm_row *row = &simu_manager_rows(w->mdm)->row[pgs[i]];

		fill(w->mdm, &change[i], PB__PG_ACTION__PG_HANDED, pgs[i],
		     row->handover ? row->replica[row->handover - 1].device : 0);
	}
	apply_batch(w->mdm, change, count);
	free(change);
}

/* ---------------------------------------------------------------- life */

const struct mdm_state *simu_manager_state(const struct simu_manager *m)
{
	return m->st;
}

const struct mdm_rows *simu_manager_rows(const struct simu_manager *m)
{
	return mdm_rows(m->st, m->pool);
}

static void hello(struct simu_manager *m)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Hello h = PB__HELLO__INIT;

	h.version_min = h.version_max = 1;
	h.role = (char *)"sds";
	h.features = ASH_GATE_SUPPORTED;
	h.level = ASH_GATE_SUPPORTED_LEVEL;
	req.r_case = PB__REQUEST__R_HELLO;
	req.hello = &h;
	mdm_service_request(m->svc, m->session, &req);
}

static void serve(struct simu_world *w)
{
	struct simu_manager *m = w->mdm;

	m->port = (struct mdm_port){.timers = &m->timers,
				    .now_ns = port_now,
				    .unix_ms = port_unix_ms,
				    .rand64 = port_rand,
				    .propose = port_propose,
				    .reply = port_reply,
				    .push = port_push,
				    .close = port_close};
	m->svc = mdm_service_new(&m->port, m->st, 1, false);
	mdm_service_role(m->svc, true, "192.0.2.1:6611");
	m->session = mdm_session_new(m->svc, NULL);
	hello(m);
}

static bool placed(const struct simu_manager *m)
{
	const struct mdm_rows *rows = simu_manager_rows(m);

	for (uint32_t pg = 0; pg < rows->pg_count; pg++)
		if (!rows->row[pg].primary)
			return false;
	return true;
}

struct ash_error simu_manager_start(struct simu_world *w)
{
	struct simu_manager *m = w->mdm = ash_xcalloc(1, sizeof(*m));

	m->now = &w->now;
	m->st = mdm_state_new();
	ash_timers_init(&m->timers);
	ash_list_init(&m->proposals);
	add_system(m);
	add_domain(m);
	add_pool(m, w);
	set_pool(m, w);
	for (unsigned i = 0; i < w->fault_sets; i++)
		add_fault_set(m, i + 1);
	if (!ash_failed(&m->err))
		set_sites(m, w);
	for (uint32_t i = 0; i < w->sdss && !ash_failed(&m->err); i++)
		if (!w->sds[i].late)
			add_sds(m, w, i, fault_set_id(m, &w->sds[i]));
	if (ash_failed(&m->err))
		return m->err;
	if (w->s->live) {
		simu_live_place(w, m->st, mdm_rows(m->st, m->pool));
		w->now = SEC;
	}
	serve(w);
	if (w->s->live)
		return m->err;
	while (!placed(m) && w->now < PLACE_S * SEC) {
		w->now += 50 * MS;
		simu_manager_tick(w);
	}
	if (!placed(m))
		return ash_error_make(ASH_E_INTERNAL, "the MDM did not place all PGs");
	add_volume(m);
	return m->err;
}

void simu_manager_free(struct simu_manager *m)
{
	struct ash_list *node;

	if (!m)
		return;
	while ((node = ash_list_pop(&m->proposals)))
		free(ash_container_of(node, struct proposal, node));
	if (m->svc) {
		mdm_session_free(m->session);
		mdm_service_free(m->svc);
	}
	mdm_state_free(m->st);
	ash_timers_done(&m->timers);
	free(m);
}
