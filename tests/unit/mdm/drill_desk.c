// SPDX-License-Identifier: MIT
#include "drill_desk.h"

struct world w;

void end_fault(unsigned i)
{
	struct desk_server *s = &desk_servers[i];
	const Pb__Device *dev = mdm_device(w.d.c.st, w.d.c.dev[i]);

	w.done[i] = w.token[i];
	w.token[i] = 0;
	assert_int_equal(desk_register(&w.d, s), 0);
	if (dev->state != PB__DEVICE_STATE__DEVICE_UP)
		assert_int_equal(desk_open_device(&w.d, s, dev->id, dev->incarnation + 1), 0);
}

const Pb__FaultOrder *poll_as(unsigned i, uint64_t process)
{
	Pb__FaultPoll poll = PB__FAULT_POLL__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t session[16];

	uuid_of(process, session);
	poll.sds = desk_servers[i].id;
	poll.session = (ProtobufCBinaryData){16, session};
	poll.token = w.token[i];
	req.r_case = PB__REQUEST__R_FAULT_POLL;
	req.fault_poll = &poll;
	assert_int_equal(desk_ask(desk_servers[i].c, &req), 0);
	return desk_servers[i].c->reply->fault_order;
}

static void obey(unsigned i)
{
	const Pb__FaultOrder *order = poll_as(i, desk_servers[i].process);

	if (order->token && order->token != w.done[i]) {
		w.token[i] = order->token;
		w.left_ms = order->left_ms;
		desk_servers[i].alive = false;
	} else if (w.token[i]) {
		end_fault(i);
	}
}

static void report_io(void)
{
	uint64_t buckets[7] = {[6] = w.ops}; /* 512 to 1024 us */
	Pb__VolumeIo io = PB__VOLUME_IO__INIT, *list = &io;
	Pb__ClientIo report = PB__CLIENT_IO__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	io.volume = mdm_obj_id(w.d.c.st->table[PB__KIND__KIND_VOLUME].obj[0]);
	io.ops = w.ops;
	io.buckets = buckets;
	io.n_buckets = 7;
	io.longest_ms = w.longest_ms;
	if (w.kernel_client) {
		io.ops = io.n_buckets = io.longest_ms = 0;
		io.only_stalls = true;
	}
	report.volumes = &list;
	report.n_volumes = 1;
	req.r_case = PB__REQUEST__R_CLIENT_IO;
	req.client_io = &report;
	assert_int_equal(desk_ask(w.sdc, &req), 0);
}

/* An SDS counts the I/O too, but sees no stall. */
static void count_io_at_sds(void)
{
	uint64_t buckets[7] = {[6] = w.ops};
	Pb__IoCounter counter = PB__IO_COUNTER__INIT, *list = &counter;
	Pb__IoReport report = PB__IO_REPORT__INIT;

	counter.id = mdm_obj_id(w.d.c.st->table[PB__KIND__KIND_MAPPING].obj[0]);
	counter.ops = w.ops;
	counter.buckets = buckets;
	counter.n_buckets = 7;
	report.counters = &list;
	report.n_counters = 1;
	drill_take_io(w.d.svc, &report);
}

void pass(uint64_t ms)
{
	unsigned built = 0;

	for (uint64_t at = 0; at < ms; at += STEP_MS) {
		desk_pass(&w.d, STEP_MS);
		for (unsigned i = 0; i < SERVERS; i++)
			if (!w.dead[i])
				obey(i);
		if (w.copying)
			primaries_work(&w.d, &built);
		if (!w.old_client)
			report_io();
		count_io_at_sds();
	}
}

const Pb__Drill *newest(void)
{
	const Pb__Drills *all = mdm_drills(w.d.c.st);

	assert_true(all->n_drills);
	return all->drills[all->n_drills - 1];
}

void pass_until(Pb__DrillState state, unsigned limit_s)
{
	for (unsigned i = 0; newest()->state < state; i++) {
		assert_true(i * STEP_MS < limit_s * 1000);
		pass(STEP_MS);
	}
}

int ask_for(Pb__Command cmd)
{
	unsigned replies = w.cli->replies;

	ADMIN(admin, cmd);
	desk_admin(w.cli, &admin);
	while (w.cli->replies == replies)
		pass(STEP_MS);
	return w.cli->reply->error ? w.cli->reply->error->code : 0;
}

int ask(Pb__CmdDrill *c)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	cmd.c_case = PB__COMMAND__C_DRILL;
	cmd.drill = c;
	return ask_for(cmd);
}

Pb__DrillSpec fault_set_spec(void)
{
	Pb__DrillSpec spec = PB__DRILL_SPEC__INIT;

	spec.kind = MDM_DRILL_KIND(FAULT_SET);
	spec.target = w.set[0];
	spec.builtin = true;
	return spec;
}

int start(Pb__DrillSpec spec)
{
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;
	Pb__Drill d = PB__DRILL__INIT;

	d.spec = &spec;
	d.started_by = (char *)"alice";
	c.drill = &d;
	return ask(&c);
}

int tell(Pb__DrillOp op)
{
	Pb__CmdDrill c = PB__CMD_DRILL__INIT;

	c.op = op;
	return ask(&c);
}

void begin_outage(Pb__DrillSpec spec)
{
	assert_int_equal(start(spec), 0);
	pass_until(STATE(OUTAGE), 10);
	pass(3000);
	assert_true(w.token[0] && w.token[3] && !w.token[1]);
}

const Pb__Event *event(const char *code)
{
	for (size_t i = w.d.c.st->events_count; i-- > 0;)
		if (!strcmp(w.d.c.st->events[i]->code, code))
			return w.d.c.st->events[i];
	return NULL;
}

void assert_says(const char *text, const char *part)
{
	if (!strstr(text, part))
		fail_msg("\"%s\" does not say \"%s\"", text, part);
}

void kill_server(unsigned i)
{
	w.dead[i] = true;
	desk_servers[i].alive = false;
}

void restart_server(unsigned i)
{
	const Pb__Device *dev = mdm_device(w.d.c.st, w.d.c.dev[i]);

	w.dead[i] = false;
	desk_servers[i].process += 100;
	desk_hang_up(desk_servers[i].c);
	desk_servers[i].c = NULL;
	assert_int_equal(desk_register(&w.d, &desk_servers[i]), 0);
	assert_int_equal(desk_open_device(&w.d, &desk_servers[i], dev->id, dev->incarnation + 1),
			 0);
}

void change_leader(void)
{
	mdm_service_role(w.d.svc, false, NULL);
	mdm_service_role(w.d.svc, true, "127.0.0.1:6611");
}

bool drill_is_near(void)
{
	char why[100];

	desk_ask_status(w.cli);
	return ash_drill_is_near(w.cli->reply->query, why, sizeof(why));
}

bool is_lent(void)
{
	return svc_pool(w.d.svc, w.d.c.pool)->ledger.share->lent;
}

void abort_after_the_rebuild(void)
{
	Pb__DrillSpec spec = fault_set_spec();

	spec.outage_s = 600;
	begin_outage(spec);
	while (!ash_drill_phase(newest(), PHASE(REBUILT))) {
		assert_int_equal(newest()->state, STATE(OUTAGE));
		pass(1000);
	}
	w.copying = false;
	assert_int_equal(tell(OP(ABORT)), 0);
	pass_until(STATE(PASSED), 10);
	pass(10000);
	assert_true(is_lent());
}

int add_thick_volume(const char *name, uint64_t mib)
{
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;

	add.name = (char *)name;
	add.pool = w.d.c.pool;
	add.size = mib << 20;
	cmd.c_case = PB__COMMAND__C_VOLUME_ADD;
	cmd.volume_add = &add;
	return ask_for(cmd);
}

int setup(void **state)
{
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t guid[16];

	w = (struct world){.copying = true, .ops = 200, .longest_ms = 1};
	desk_fault_sets(&w.d, w.set);
	for (unsigned i = 0; i < SERVERS; i++) {
		desk_servers[i].stats.device = w.d.c.dev[i];
		desk_servers[i].stats.free = 1 << 30;
	}
	w.cli = desk_client(&w.d, "cli", 0, 0);
	w.sdc = desk_client(&w.d, "sdc", 77, 78);
	uuid_of(77, guid);
	reg.guid = (ProtobufCBinaryData){16, guid};
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	assert_int_equal(desk_ask(w.sdc, &req), 0);
	pass(3000);
	return 0;
}

int teardown(void **state)
{
	desk_close(&w.d);
	return 0;
}
