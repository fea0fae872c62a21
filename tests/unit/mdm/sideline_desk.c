// SPDX-License-Identifier: MIT
#include "sideline_desk.h"
#include "proto/mgmt/commands.pb-c.h"
#include "proto/mgmt/session.pb-c.h"

struct desk d;
bool copying;
struct device_load does[8];

Pb__Device *device(unsigned i)
{
	return mdm_device(d.c.st, d.c.dev[i]);
}

unsigned replicas_on(unsigned i, int state)
{
	unsigned count = 0;

	for (uint32_t pg = 0; pg < GROUPS; pg++) {
		int at = mdm_row_find(row(&d, pg), d.c.dev[i]);

		count += at >= 0 && row(&d, pg)->replica[at].state == state;
	}
	return count;
}

unsigned primaries_on(unsigned i)
{
	return copies_on(&d, d.c.dev[i], true);
}

static void report_load(unsigned from)
{
	Pb__PeerLatency latency = PB__PEER_LATENCY__INIT, *list = &latency;
	Pb__DeviceStats *stats = &desk_servers[from].stats;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	uint64_t work = does[from].per_s * STEP_MS / 1000;

	if (replicas_on(from, ASH_REPLICA_IN_SYNC) || replicas_on(from, ASH_REPLICA_BUILDING)) {
		stats->work += work;
		stats->wait_ns += work * does[from].latency_us * 1000;
	}
	hb.n_devices = hb.n_latencies = 1;
	hb.devices = &stats;
	hb.latencies = &list;
	for (unsigned to = 0; to < d.c.sdss && desk_servers[from].alive; to++) {
		latency.sds = desk_servers[to].id;
		latency.mean_us = 200 + 1000 * (does[from].lag_ms + does[to].lag_ms);
		slow_sds_heartbeat(d.svc, desk_servers[from].id, &hb);
	}
}

static void complete_step(uint32_t pg)
{
	const struct mdm_row *r = row(&d, pg);
	struct desk_server *primary =
		r->primary ? &desk_servers[server_of(&d, r->replica[r->primary - 1].device)] : NULL;
	bool applied;

	if (primary && primary->alive && r->handover)
		report(&d, primary, PB__PG_ACTION__PG_HANDED, pg,
		       r->replica[r->handover - 1].device, &applied);
	else if (primary && primary->alive && copying && third(r))
		report(&d, primary, PB__PG_ACTION__PG_JOIN, pg, third(r)->device, &applied);
}

void step(void)
{
	uint64_t first = d.c.pool;

	for (unsigned i = 0; i < d.c.sdss; i++)
		report_load(i);
	desk_pass(&d, STEP_MS);
	for (size_t i = 0; i < d.c.st->rows_count; i++) {
		d.c.pool = d.c.st->rows[i]->pool;
		for (uint32_t pg = 0; mdm_pool(d.c.st, d.c.pool) && pg < GROUPS; pg++)
			complete_step(pg);
	}
	d.c.pool = first;
}

void pass(unsigned seconds)
{
	for (unsigned i = 0; i < seconds * 1000 / STEP_MS; i++)
		step();
	check_state(d.c.st);
}

unsigned pass_until(unsigned server, Pb__SidelineStage stage, unsigned limit_s)
{
	unsigned steps = 0;

	for (; mdm_sideline_stage(device(server)) != stage; steps++) {
		assert_true(steps * STEP_MS < limit_s * 1000);
		step();
	}
	return steps * STEP_MS / 1000;
}

void set_pool(Pb__CmdPoolSet body)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	body.pool = d.c.pool;
	cmd.c_case = PB__COMMAND__C_POOL_SET;
	cmd.pool_set = &body;
	must(&d.c, &cmd);
}

void set_mode(Pb__SidelineMode mode)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	body.has_sideline = true;
	body.sideline = mode;
	set_pool(body);
}

void start_load(unsigned server)
{
	desk_servers[server].stats.device = d.c.dev[server];
	desk_servers[server].stats.free = 1ull << 30;
	does[server].per_s = 2000;
	does[server].latency_us = 200;
	does[server].lag_ms = 0;
}

void use_layout(Pb__PoolLayout layout)
{
	Pb__CmdPoolSet body = PB__CMD_POOL_SET__INIT;

	body.layout = &layout;
	set_pool(body);
	desk_pass(&d, 2000);
	desk_volume(&d, NULL);
	copying = true;
	for (unsigned i = 0; i < d.c.sdss; i++)
		start_load(i);
	pass(10);
}

void open_pool(unsigned servers, unsigned replicas)
{
	Pb__PoolLayout layout = PB__POOL_LAYOUT__INIT;

	desk_cluster(&d, servers);
	layout.replicas = replicas;
	use_layout(layout);
}

int close_pool(void **state)
{
	desk_close(&d);
	return 0;
}

void make_slow(unsigned server)
{
	does[server].per_s = 120;
	does[server].latency_us = 250000;
}

void sideline(unsigned server)
{
	make_slow(server);
	pass_until(server, MDM_SIDELINE(ACTIVE), FOUND_S);
	pass(2);
}

unsigned events(const char *code)
{
	unsigned count = 0;

	for (size_t i = 0; i < d.c.st->events_count; i++)
		count += !strcmp(d.c.st->events[i]->code, code);
	return count;
}

int readmit(unsigned server)
{
	COMMAND(cmd, c, DeviceReadmit, DEVICE_READMIT, CMD_DEVICE_READMIT, device_readmit);

	c.device = d.c.dev[server];
	return run(&d.c, &cmd);
}

void restart(unsigned server)
{
	desk_servers[server].process += 100;
	desk_hang_up(desk_servers[server].c);
	desk_servers[server].c = NULL;
	assert_int_equal(desk_register(&d, &desk_servers[server]), 0);
	assert_int_equal(desk_open_device(&d, &desk_servers[server], d.c.dev[server],
					  device(server)->incarnation + 1),
			 0);
}

void maintain(unsigned server, Pb__Maintenance mode)
{
	COMMAND(cmd, c, Maintain, MAINTAIN, CMD_MAINTAIN, maintain);

	c.kind = PB__KIND__KIND_SDS;
	c.id = d.c.sds[server];
	c.mode = mode;
	must(&d.c, &cmd);
}

void pass_with_at_least(unsigned replicas, unsigned seconds)
{
	for (unsigned i = 0; i < seconds * 1000 / STEP_MS; i++) {
		step();
		for (uint32_t pg = 0; pg < GROUPS; pg++)
			assert_true(mdm_row_in_sync(row(&d, pg)) >= replicas);
	}
}
