/* SPDX-License-Identifier: MIT */
/*
 * A real data server on a simulated disk, with a stand-in for the MDM that answers when the test
 * says so: a disk that fails while word of it is on the way must not stay up in the map.
 */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "proto/mgmt/ashlar.pb-c.h"
#include "sds/core/sds.h"
#include "tests/sim/world/disk.h"
#include "tests/sim/world/net.h"

#define SDS_ID 1
#define DEVICE_ID 2
#define CALLS 16

/* One request that is not answered yet; its kind is 0 where there is none. */
struct call {
	Pb__Request__RCase kind;
	void (*done)(void *arg, int result, const Pb__Reply *reply);
	void *arg;
};

static struct sim_world w;
static struct sim_fabric fabric;
static struct sim_host host;
static struct sim_proc *p;
static struct sim_disk *disk;
static struct sds *core;
static struct ash_ctl ctl;
static uint8_t uuid[16] = {1}, session[16] = {2}, system_uuid[16] = {3}, device_uuid[16] = {4};

/* What the MDM has. */
static struct call calls[CALLS];
static uint64_t version, incarnation, failed_incarnation;
static uint8_t nonce[16];
static Pb__DeviceState state;

/* ------------------------------------------------------------ the MDM */

static void take(const Pb__Request *req)
{
	if (req->r_case == PB__REQUEST__R_DEVICE_FAILED) {
		assert_int_equal(req->device_failed->device, DEVICE_ID);
		failed_incarnation = req->device_failed->incarnation;
	} else if (req->r_case == PB__REQUEST__R_DEVICE_OPENED) {
		incarnation = req->device_opened->device->incarnation;
		memcpy(nonce, req->device_opened->device->nonce.data, 16);
	}
}

static void call(struct ash_ctl *c, const Pb__Request *req, uint32_t timeout_ms,
		 void (*done)(void *arg, int result, const Pb__Reply *reply), void *arg)
{
	unsigned i = 0;

	while (i < CALLS && calls[i].kind)
		i++;
	assert_int_not_equal(i, CALLS);
	calls[i] = (struct call){req->r_case, done, arg};
	take(req);
}

static const struct ash_ctl_ops ctl_ops = {.call = call};

/* The whole map, as of now, to whoever takes it. */
static void with_map(void (*to)(Pb__Map *map))
{
	Pb__Map map = PB__MAP__INIT;
	Pb__System sys = PB__SYSTEM__INIT;
	Pb__Sds sds = PB__SDS__INIT, *sdss = &sds;
	Pb__Device dev = PB__DEVICE__INIT, *devs = &dev;

	map.version = sys.version = sds.version = dev.version = ++version;
	sys.uuid = (ProtobufCBinaryData){16, system_uuid};
	sys.lease_ms = 600;
	map.system = &sys;
	sds.id = SDS_ID;
	sds.uuid = (ProtobufCBinaryData){16, uuid};
	sds.session = (ProtobufCBinaryData){16, session};
	map.sdss = &sdss;
	dev.id = DEVICE_ID;
	dev.sds = SDS_ID;
	dev.uuid = (ProtobufCBinaryData){16, device_uuid};
	dev.path = (char *)sim_disk_path(disk);
	dev.state = state;
	if (state != PB__DEVICE_STATE__DEVICE_ADDING) {
		dev.incarnation = incarnation;
		dev.nonce = (ProtobufCBinaryData){16, nonce};
	}
	map.devices = &devs;
	map.n_sdss = map.n_devices = 1;
	to(&map);
}

static void push(Pb__Map *map)
{
	Pb__Push msg = PB__PUSH__INIT;

	msg.p_case = PB__PUSH__P_MAP;
	msg.map = map;
	ctl.events->on_push(ctl.owner, &msg);
	sim_proc_kick(p);
}

static struct call answering;

static void answer_map(Pb__Map *map)
{
	Pb__Reply reply = PB__REPLY__INIT;

	reply.r_case = PB__REPLY__R_MAP;
	reply.map = map;
	answering.done(answering.arg, 0, &reply);
}

static void answer(Pb__Request__RCase kind)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__HeartbeatReply hb = PB__HEARTBEAT_REPLY__INIT;

	for (unsigned i = 0; i < CALLS; i++) {
		if (calls[i].kind != kind)
			continue;
		answering = calls[i];
		calls[i].kind = 0;
		if (kind == PB__REQUEST__R_SDS_REGISTER || kind == PB__REQUEST__R_GET_MAP) {
			with_map(answer_map);
		} else {
			hb.registered = true;
			hb.map_version = version;
			reply.r_case = PB__REPLY__R_HEARTBEAT;
			reply.heartbeat = &hb;
			answering.done(answering.arg, 0, &reply);
		}
		sim_proc_kick(p);
	}
}

static bool waits(Pb__Request__RCase kind)
{
	for (unsigned i = 0; i < CALLS; i++)
		if (calls[i].kind == kind)
			return true;
	return false;
}

/* ------------------------------------------------------------ the server */

struct opening {
	void (*done)(void *arg, int result, struct ash_disk *disk, const char *message);
	void *arg;
} opening;

static void opened(void *arg, int result, struct ash_disk *d)
{
	opening.done(opening.arg, result, d, NULL);
}

static void open_disk(void *shell, const char *path, bool force,
		      void (*done)(void *arg, int result, struct ash_disk *disk,
				   const char *message),
		      void *arg)
{
	opening = (struct opening){done, arg};
	sim_disk_open(p, disk, opened, NULL, NULL);
}

static void on_turn(void *owner)
{
	sds_turn(core);
}

/* Heartbeats are answered all the time. */
static void run_until(bool (*ready)(void))
{
	uint64_t end = w.now + 60 * SIM_S;

	while (!ready()) {
		assert_true(w.now < end);
		assert_true(sim_step(&w));
		answer(PB__REQUEST__R_DEVICE_CHECK);
		answer(PB__REQUEST__R_HEARTBEAT);
	}
}

static bool registers(void)
{
	return waits(PB__REQUEST__R_SDS_REGISTER);
}

static bool asks_for_map(void)
{
	return waits(PB__REQUEST__R_GET_MAP);
}

static bool tells_opening(void)
{
	return waits(PB__REQUEST__R_DEVICE_OPENED);
}

static bool tells_failure(void)
{
	return waits(PB__REQUEST__R_DEVICE_FAILED);
}

static bool has_none(void)
{
	return !sds_device_store(core, DEVICE_ID);
}

static bool rests(void)
{
	struct sds_stats stats;

	sds_stats(core, &stats);
	return stats.resting;
}

static int begin_registering(void **s)
{
	struct sds_cfg cfg = {.heartbeat_ms = 200};
	struct sds_shell_ops shell = {.open_disk = open_disk};

	memset(calls, 0, sizeof(calls));
	version = 1;
	incarnation = failed_incarnation = 0;
	state = PB__DEVICE_STATE__DEVICE_ADDING;
	sim_world_init(&w, 1);
	sim_fabric_init(&fabric, &w);
	host = (struct sim_host){.w = &w, .name = "sds1", .index = 8};
	sim_host_boot(&host);
	disk = sim_disk_new(&host, "/dev/a", 256u << 20, false);
	p = sim_proc_new(&host, "sds1", 4u << 20);
	sim_net_attach(&fabric, p);
	memcpy(cfg.uuid, uuid, 16);
	memcpy(cfg.session, session, 16);
	cfg.endpoint = sim_endpoint(&host);
	ctl = (struct ash_ctl){.ops = &ctl_ops, .events = &sds_ctl_events};
	core = sds_new(&p->port, &ctl, &cfg, &shell);
	ctl.owner = core;
	p->on_turn = on_turn;
	ctl.events->on_session(core, true);
	sim_proc_kick(p);
	run_until(registers);
	return 0;
}

/* Until the server has the disk open and says so. */
static int begin(void **s)
{
	begin_registering(s);
	answer(PB__REQUEST__R_SDS_REGISTER);
	run_until(tells_opening);
	return 0;
}

/* Each call is answered exactly once. */
static void cancel_calls(void)
{
	for (unsigned i = 0; i < CALLS; i++) {
		struct call c = calls[i];

		calls[i].kind = 0;
		if (c.kind)
			c.done(c.arg, -ECANCELED, NULL);
	}
}

static int end(void **s)
{
	ctl.events->on_session(core, false); /* so that no answer leads to another call */
	cancel_calls();
	sim_proc_kill(p);
	sim_disks_kill(p);
	sds_free(core);
	sim_net_kill(p, false);
	sim_proc_free(p);
	sim_disk_free(disk);
	sim_world_done(&w);
	return 0;
}

/* ------------------------------------------------------------ tests */

/* The map has the device as up, the server does not: it says so until the map knows. */
static void expect_correction(void)
{
	run_until(tells_failure);
	assert_int_equal(failed_incarnation, incarnation);
	answer(PB__REQUEST__R_DEVICE_FAILED);
	state = PB__DEVICE_STATE__DEVICE_FAILED;
	with_map(push);
	run_until(rests);
	assert_false(tells_failure());
}

/* The MDM commits that it is open when it has failed already. */
static void test_fails_before_it_is_known(void **s)
{
	sim_disk_pull(disk, true);
	run_until(has_none);
	state = PB__DEVICE_STATE__DEVICE_UP;
	answer(PB__REQUEST__R_DEVICE_OPENED);
	with_map(push);
	expect_correction();
}

/* Down for its server's sake says nothing of the disk. */
static void test_fails_while_down(void **s)
{
	state = PB__DEVICE_STATE__DEVICE_DOWN;
	answer(PB__REQUEST__R_DEVICE_OPENED);
	with_map(push);
	sim_disk_pull(disk, true);
	run_until(has_none);
	answer(PB__REQUEST__R_DEVICE_OPENED);
	expect_correction();
}

/* The server was taken for dead. It registers, with an open disk, which fails before the answer. */
static void test_fails_while_registering(void **s)
{
	state = PB__DEVICE_STATE__DEVICE_UP;
	answer(PB__REQUEST__R_DEVICE_OPENED);
	with_map(push);
	run_until(rests);
	state = PB__DEVICE_STATE__DEVICE_DOWN;
	with_map(push);
	ctl.events->on_session(core, false);
	ctl.events->on_session(core, true);
	run_until(registers);
	sim_disk_pull(disk, true);
	run_until(has_none);
	answer(PB__REQUEST__R_SDS_REGISTER);
	state = PB__DEVICE_STATE__DEVICE_UP;
	with_map(push);
	expect_correction();
}

/* After a power cut all servers need a whole map at once, and most get theirs later, as a push. */
static void test_map_comes_after_the_answer(void **s)
{
	Pb__Reply reply = PB__REPLY__INIT;

	for (unsigned i = 0; i < CALLS; i++) {
		if (calls[i].kind != PB__REQUEST__R_SDS_REGISTER)
			continue;
		calls[i].kind = 0;
		calls[i].done(calls[i].arg, 0, &reply);
	}
	run_until(asks_for_map); /* its heartbeats say that there is one */
	assert_false(tells_opening());
	with_map(push);
	run_until(tells_opening);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test_setup_teardown(test_map_comes_after_the_answer, begin_registering,
						end),
		cmocka_unit_test_setup_teardown(test_fails_before_it_is_known, begin, end),
		cmocka_unit_test_setup_teardown(test_fails_while_down, begin, end),
		cmocka_unit_test_setup_teardown(test_fails_while_registering, begin, end),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
