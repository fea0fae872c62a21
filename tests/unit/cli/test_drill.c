// SPDX-License-Identifier: MIT
/* What a drill hits, whether that is safe, which commands it runs, and what its records mean. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "cli/bench/load.h"
#include "cli/drill/drill.h"
#include "cli/drill/stored.h"
#include "common/base/clean.h"

#define MS 1000000ull
#define SLICES 200 /* of 100 ms */

/* ---------------------------------------------------------------- a system of four servers */

#define SERVERS 4
#define ROWS 8

static struct {
	Pb__Sds sds[SERVERS];
	Pb__Device dev[SERVERS];
	Pb__FaultSet set[2];
	Pb__Pool pool;
	Pb__Replica copy[ROWS][2];
	Pb__Row row[ROWS];
	Pb__MdmMember mdm[3];
	Pb__MdmStatus mdm_status[3];
	Pb__Sds *sdss[SERVERS];
	Pb__Device *devs[SERVERS];
	Pb__FaultSet *sets[2];
	Pb__Pool *pools[1];
	Pb__Replica *copies[ROWS][2];
	Pb__Row *rows[ROWS];
	Pb__MdmMember *mdms[3];
	Pb__MdmStatus *mdm_statuses[3];
	char text[40][24];
	int texts;
	Pb__Map map;
	Pb__QueryReply status, mdm_reply;
} sys;

static char *name(const char *before, int i, const char *after)
{
	char *text = sys.text[sys.texts++];

	snprintf(text, sizeof(sys.text[0]), "%s%d%s", before, i, after);
	return text;
}

static void add_servers(void)
{
	for (int i = 0; i < SERVERS; i++) {
		pb__sds__init(sys.sdss[i] = &sys.sds[i]);
		sys.sds[i].id = 10 + (uint64_t)i;
		sys.sds[i].name = name("sds", i + 1, "");
		sys.sds[i].control_address = name("10.0.0.", i + 1, ":7072");
		sys.sds[i].fault_set = 1 + (uint64_t)i % 2;
		sys.sds[i].up = true;
		pb__device__init(sys.devs[i] = &sys.dev[i]);
		sys.dev[i].id = 20 + (uint64_t)i;
		sys.dev[i].name = name("sds", i + 1, "-d1");
		sys.dev[i].path = name("/dev/disk", i + 1, "");
		sys.dev[i].sds = sys.sds[i].id;
		sys.dev[i].pool = 5;
		sys.dev[i].capacity = 1ull << 30;
		sys.dev[i].state = PB__DEVICE_STATE__DEVICE_UP;
	}
	for (int i = 0; i < 2; i++) {
		pb__fault_set__init(sys.sets[i] = &sys.set[i]);
		sys.set[i].id = 1 + (uint64_t)i;
		sys.set[i].name = name("fs", i + 1, "");
	}
}

/* Each row on two neighbours, which are in different fault sets. */
static void add_rows(void)
{
	for (int i = 0; i < ROWS; i++) {
		pb__row__init(sys.rows[i] = &sys.row[i]);
		for (int k = 0; k < 2; k++) {
			pb__replica__init(sys.copies[i][k] = &sys.copy[i][k]);
			sys.copy[i][k].device = 20 + (uint64_t)(i + k) % SERVERS;
			sys.copy[i][k].state = PB__REPLICA_STATE__REPLICA_IN_SYNC;
		}
		sys.row[i].replicas = sys.copies[i];
		sys.row[i].n_replicas = 2;
	}
}

static void add_mdms(void)
{
	for (int i = 0; i < 3; i++) {
		pb__mdm_member__init(sys.mdms[i] = &sys.mdm[i]);
		sys.mdm[i].id = 30 + (uint64_t)i;
		sys.mdm[i].name = name("mdm", i + 1, "");
		sys.mdm[i].client_address = name("10.0.0.", i + 1, ":6611");
		pb__mdm_status__init(sys.mdm_statuses[i] = &sys.mdm_status[i]);
		sys.mdm_status[i].name = sys.mdm[i].name;
		sys.mdm_status[i].reachable = true;
	}
}

static int setup(void **state)
{
	memset(&sys, 0, sizeof(sys));
	pb__map__init(&sys.map);
	pb__query_reply__init(&sys.status);
	pb__query_reply__init(&sys.mdm_reply);
	add_servers();
	add_rows();
	add_mdms();
	pb__pool__init(sys.pools[0] = &sys.pool);
	sys.pool.id = 5;
	sys.pool.name = name("pool", 1, "");
	sys.pool.rebuild_grace_ms = 60000;
	sys.map.sdss = sys.sdss;
	sys.map.devices = sys.devs;
	sys.map.n_sdss = sys.map.n_devices = SERVERS;
	sys.map.fault_sets = sys.sets;
	sys.map.n_fault_sets = 2;
	sys.map.pools = sys.pools;
	sys.map.n_pools = 1;
	sys.map.rows = sys.rows;
	sys.map.n_rows = ROWS;
	sys.map.mdms = sys.mdms;
	sys.mdm_reply.mdms = sys.mdm_statuses;
	sys.map.n_mdms = sys.mdm_reply.n_mdms = 3;
	return 0;
}

static struct drill_plan plan(enum drill_kind kind, const char *of)
{
	struct drill_plan p;
	struct ash_error err = drill_plan_make(&sys.map, kind, of, NULL, "", "10.0.0.2:6611", &p);

	assert_false(ash_failed(&err));
	return p;
}

/* What the check says; "" when nothing speaks against it. */
static char *against(enum drill_kind kind, const char *of)
{
	static struct ash_error err;
	struct drill_plan p = plan(kind, of);

	err = drill_plan_check(&p, &sys.map, &sys.status, &sys.mdm_reply);
	drill_plan_done(&p);
	return err.message;
}

/* ---------------------------------------------------------------- plan */

static void a_fault_set_is_all_its_servers(void **state)
{
	struct drill_plan p = plan(DRILL_FAULT_SET, "fs2");

	assert_int_equal(p.targets, 2);
	assert_string_equal(p.target[0].name, "sds2");
	assert_string_equal(p.target[1].name, "sds4");
	assert_int_equal(p.pgs, ROWS); /* each row has one copy in each set */
	assert_int_equal(p.lost_pgs, 0);
	assert_false(p.healable); /* one fault unit remains */
	assert_int_equal(p.grace_s, 60);
	drill_plan_done(&p);
}

static void sealed_data_must_survive_the_drill(void **state)
{
	Pb__SealStatus status = PB__SEAL_STATUS__INIT;
	Pb__Sealing sealing = PB__SEALING__INIT;
	struct drill_plan p;

	sealing.erasure_code = "1+1";
	sealing.holders = &sys.pool.id;
	sealing.n_holders = 1;
	sys.pool.sealing = &sealing;
	sys.pool.had_volume = true;
	sys.status.sealing = &status;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "may still be moving"));
	status.current = true;
	assert_string_equal(against(DRILL_SDS, "sds1"), "");
	status.degraded_chunks = 1;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "already degraded"));
	sealing.erasure_code = "2+2";
	sealing.shards_per_fault_set = 2;
	p = plan(DRILL_SDS, "sds1");
	assert_true(p.shards && !p.loses_chunks && !p.healable && p.narrows);
	drill_plan_done(&p);
}

static void others_are_one(void **state)
{
	struct drill_plan p = plan(DRILL_DEVICE, "sds3-d1");

	assert_int_equal(p.targets, 1);
	assert_string_equal(p.target[0].sds, "sds3");
	assert_string_equal(p.target[0].path, "/dev/disk3");
	assert_int_equal(p.pgs, ROWS / 2);
	assert_int_equal(p.grace_s, 0);
	drill_plan_done(&p);
	p = plan(DRILL_MDM, "");
	assert_string_equal(p.name, "mdm2"); /* which leads */
	assert_true(p.leads);
	assert_int_equal(p.pgs, 0);
	drill_plan_done(&p);
	p = plan(DRILL_MDM, "mdm3");
	assert_false(p.leads);
	drill_plan_done(&p);
	p = plan(DRILL_SDS, "sds1");
	assert_true(p.healable);
	drill_plan_done(&p);
}

/* The load runs in a pool that heals, and waiting for the other one would be in vain. */
static void what_cannot_heal_is_found_in_every_pool(void **state)
{
	Pb__Device dev[2] = {sys.dev[0], sys.dev[1]};
	Pb__Device *devs[SERVERS + 2] = {sys.devs[0], sys.devs[1], sys.devs[2],
					 sys.devs[3], &dev[0],	   &dev[1]};
	Pb__Pool other = sys.pool, *pools[] = {&sys.pool, &other};
	struct drill_plan p;

	other.id = 6;
	other.name = name("pool", 2, "");
	sys.map.pools = pools;
	sys.map.n_pools = 2;
	for (int i = 0; i < 2; i++) {
		dev[i].id += 100;
		dev[i].pool = 6;
	}
	sys.map.devices = devs;
	sys.map.n_devices = SERVERS + 2;
	p = plan(DRILL_SDS, "sds1");
	assert_string_equal(p.pool, "pool1");
	assert_false(p.healable);
	drill_plan_done(&p);
	p = plan(DRILL_SDS, "sds3"); /* which has nothing of that pool */
	assert_true(p.healable);
	drill_plan_done(&p);
}

/* Nothing may be broken that was not meant. */
static void a_fault_set_may_have_a_namesake(void **state)
{
	Pb__Domain domain[2], *domains[] = {&domain[0], &domain[1]};
	struct drill_plan p;
	struct ash_error err;

	for (int i = 0; i < 2; i++) {
		pb__domain__init(&domain[i]);
		domain[i].id = 40 + (uint64_t)i;
		domain[i].name = name("pd", i + 1, "");
		sys.set[i].domain = domain[i].id;
	}
	for (int i = 0; i < SERVERS; i++)
		sys.sds[i].domain = domain[i % 2].id;
	sys.pool.domain = domain[0].id;
	sys.map.domains = domains;
	sys.map.n_domains = 2;
	sys.set[1].name = sys.set[0].name;
	err = drill_plan_make(&sys.map, DRILL_FAULT_SET, "fs1", NULL, "", "", &p);
	assert_int_equal(err.code, ASH_E_INVALID);
	assert_non_null(strstr(err.message, "--protection-domain"));
	drill_plan_done(&p);
	err = drill_plan_make(&sys.map, DRILL_FAULT_SET, "fs1", NULL, "pd1", "", &p);
	assert_false(ash_failed(&err));
	assert_int_equal(p.targets, 2);
	assert_string_equal(p.target[0].name, "sds1");
	assert_string_equal(p.target[1].name, "sds3");
	assert_string_equal(p.domain, "pd1");
	drill_plan_done(&p);
}

static void what_is_not_there_is_refused(void **state)
{
	static const char *const none[] = {
		[DRILL_SDS] = "sds9",	 [DRILL_STUCK] = "fs1", [DRILL_FAULT_SET] = "sds1",
		[DRILL_DEVICE] = "sds1", [DRILL_MDM] = "tb1",	[DRILL_NETWORK] = "",
		[DRILL_SITE] = "east"};

	for (int k = 0; k < DRILL_KINDS; k++) {
		struct drill_plan p;
		struct ash_error err = drill_plan_make(&sys.map, (enum drill_kind)k, none[k], NULL,
						       "", "10.0.0.2:6611", &p);

		assert_int_equal(err.code, ASH_E_NOT_FOUND);
		drill_plan_done(&p);
	}
}

static void an_empty_fault_set_is_there(void **state)
{
	struct drill_plan p;
	struct ash_error err;

	for (int i = 0; i < SERVERS; i++)
		sys.sds[i].fault_set = sys.set[0].id;
	err = drill_plan_make(&sys.map, DRILL_FAULT_SET, "fs2", NULL, "", "", &p);
	assert_int_equal(err.code, ASH_E_INVALID);
	assert_non_null(strstr(err.message, "fault set \"fs2\" has no SDS"));
	drill_plan_done(&p);
}

static void a_healthy_system_may_be_drilled(void **state)
{
	assert_string_equal(against(DRILL_SDS, "sds1"), "");
	assert_string_equal(against(DRILL_FAULT_SET, "fs1"), "");
	assert_string_equal(against(DRILL_MDM, ""), "");
}

static void data_at_risk_is_a_reason_against_it(void **state)
{
	sys.status.degraded_pgs = 3;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "3 PGs"));
	sys.status.degraded_pgs = 0;
	/* A group whose other copy is not current: nobody could serve it. */
	sys.copy[0][1].state = PB__REPLICA_STATE__REPLICA_BUILDING;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "all their replicas"));
	assert_string_equal(against(DRILL_SDS, "sds3"), "");
	sys.copy[0][1].state = PB__REPLICA_STATE__REPLICA_IN_SYNC;
	sys.sds[3].up = false;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "\"sds4\" is already down"));
	sys.sds[3].up = true;
	sys.dev[2].state = PB__DEVICE_STATE__DEVICE_FAILED;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "\"sds3-d1\""));
	sys.dev[2].state = PB__DEVICE_STATE__DEVICE_UP;
	sys.status.health = PB__HEALTH__HEALTH_DEGRADED; /* as when a server is cut off */
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "not healthy"));
}

static Pb__Reply *tell_status(const struct ash_mgmt_opts *opts, Pb__Request *req, bool any,
			      uint32_t timeout_ms, struct ash_error *ret_err)
{
	Pb__Reply reply = PB__REPLY__INIT;
	ash_auto_free uint8_t *bytes = NULL;
	size_t n;

	reply.r_case = PB__REPLY__R_QUERY;
	reply.query = &sys.status;
	n = pb__reply__get_packed_size(&reply);
	bytes = ash_xcalloc(n + 1, 1);
	pb__reply__pack(&reply, bytes);
	return pb__reply__unpack(NULL, n, bytes);
}

/* It may begin between the plan and the fault, which would take the last copy. */
static void a_copy_in_maintenance_is_no_copy(void **state)
{
	Pb__PoolStatus pool = PB__POOL_STATUS__INIT, *pools[] = {&pool};
	struct cli_args a = {.timeout_ms = 1000};
	struct drill_record rec = {0};
	struct drill_watch w = {.a = &a, .rec = &rec};

	pool.maintenance_pgs = 2;
	sys.status.pools = pools;
	sys.status.n_pools = 1;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "2 PGs"));
	cli_call = tell_status;
	assert_int_equal(drill_watch_look(&w)->away, 2);
	cli_call = ash_mgmt_call_sync;
	drill_watch_end(&w);
	free(rec.look);
}

static void of_two_drills_the_first_goes_on(void **state)
{
	Pb__Sdc sdc[3], *sdcs[] = {&sdc[0], &sdc[1], &sdc[2]};
	static const char *const names[] = {"drill-rig" /* a host */, "drill-b", "drill-a"};
	struct ash_error err;

	for (int i = 0; i < 3; i++) {
		pb__sdc__init(&sdc[i]);
		sdc[i].id = 50 + (uint64_t)i;
		sdc[i].name = (char *)names[i];
		sdc[i].address = (char *)(i ? CLI_SCRATCH_ADDRESS : "10.0.0.1");
	}
	sys.map.sdcs = sdcs;
	sys.map.n_sdcs = 3;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "another drill"));
	err = drill_plan_alone(&sys.map, "drill-b");
	assert_false(ash_failed(&err));
	err = drill_plan_alone(&sys.map, "drill-a");
	assert_non_null(strstr(err.message, "drill-b"));
}

static void mdms_must_be_able_to_take_over(void **state)
{
	sys.mdm_status[0].reachable = false;
	assert_non_null(strstr(against(DRILL_SDS, "sds1"), "\"mdm1\""));
	sys.mdm_status[0].reachable = true;
	sys.mdm_reply.n_mdms = 1;
	assert_non_null(strstr(against(DRILL_MDM, ""), "no other MDM"));
	assert_string_equal(against(DRILL_SDS, "sds1"), "");
}

static void a_thing_without_data_shows_nothing(void **state)
{
	sys.map.n_rows = 1; /* on sds1 and sds2 */
	assert_non_null(strstr(against(DRILL_SDS, "sds4"), "no replicas"));
	assert_string_equal(against(DRILL_SDS, "sds2"), "");
}

/* ---------------------------------------------------------------- commands */

static struct ash_error commands(enum drill_kind kind, const char *of, const char *form,
				 char ***ret_commands, struct drill_plan *p)
{
	struct drill_means m = {0};
	struct ash_error err;
	char key[40];

	*p = plan(kind, of);
	snprintf(key, sizeof(key), "%s-stop", drill_kinds[kind].means);
	if (form)
		ash_conf_set_flag(&m.conf, key, form);
	err = drill_means_commands(&m, p, "stop", ret_commands);
	drill_means_done(&m);
	return err;
}

static void words_are_replaced_for_each_server(void **state)
{
	struct drill_plan p;
	char **c;
	struct ash_error err = commands(DRILL_FAULT_SET, "fs1",
					"ssh root@{host} kill {name} {address} {none} 'x'", &c, &p);

	assert_false(ash_failed(&err));
	assert_string_equal(c[0], "ssh root@10.0.0.1 kill sds1 10.0.0.1:7072 {none} 'x'");
	assert_string_equal(c[1], "ssh root@10.0.0.3 kill sds3 10.0.0.3:7072 {none} 'x'");
	drill_commands_free(c, p.targets);
	drill_plan_done(&p);

	err = commands(DRILL_DEVICE, "sds2-d1", "{sds} {name} {path}", &c, &p);
	assert_string_equal(c[0], "sds2 sds2-d1 /dev/disk2");
	drill_commands_free(c, p.targets);
	drill_plan_done(&p);
}

/* As if @text stood in the operator's file. */
static struct ash_error from_file(const char *text, const char *of, char ***ret_commands)
{
	static const char *const keys[] = {"device-stop", "device-sds", "device-hint", NULL};
	struct drill_plan p = plan(DRILL_DEVICE, of);
	struct drill_means m = {.path = "drill.conf"};
	struct ash_error err = ash_conf_parse(&m.conf, text, m.path, keys);

	assert_false(ash_failed(&err));
	err = drill_means_commands(&m, &p, "stop", ret_commands);
	drill_means_done(&m);
	drill_plan_done(&p);
	return err;
}

static void of_several_disks_one_is_broken(void **state)
{
	struct ash_error err;
	char **c;

	err = from_file("device-stop = pull all of {sds}", "sds1-d1", &c);
	assert_false(ash_failed(&err)); /* it has one */
	drill_commands_free(c, 1);
	sys.dev[1].sds = sys.sds[0].id;
	err = from_file("device-stop = pull all of {sds}", "sds1-d1", &c);
	assert_int_equal(err.code, ASH_E_USAGE);
	assert_non_null(strstr(err.message, "{device}"));
	err = from_file("device-stop = pull {device} {path}", "sds1-d1", &c);
	assert_false(ash_failed(&err));
	assert_string_equal(c[0], "pull sds1-d1 /dev/disk1");
	drill_commands_free(c, 1);
}

static void disks_that_cannot_be_broken_are_refused(void **state)
{
	static const char text[] = "device-sds = sds2\ndevice-sds = sds3\ndevice-stop = x {path}";
	struct ash_error err;
	char **c;

	err = from_file("device-hint = start it with `--breakable`", "sds1-d1", &c);
	assert_int_equal(err.code, ASH_E_USAGE);
	assert_non_null(strstr(err.message, "start it with `--breakable`, or"));
	assert_null(strstr(err.message, "drill.conf"));
	err = from_file(text, "sds3-d1", &c);
	assert_false(ash_failed(&err));
	drill_commands_free(c, 1);
	err = from_file(text, "sds1-d1", &c);
	assert_int_equal(err.code, ASH_E_USAGE);
	assert_non_null(strstr(err.message, "\"sds1\" is not listed"));
}

/* Addresses are free text: they must not become commands. */
static void what_a_shell_would_understand_is_refused(void **state)
{
	static const char *const bad[] = {"a;reboot", "$(x)", "a b", "a`b`", "", "a\nb", "a'b"};
	struct drill_plan p;
	struct ash_error err;
	char **c;

	for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
		sys.sds[0].control_address = (char *)bad[i];
		err = commands(DRILL_SDS, "sds1", "ssh {address}", &c, &p);
		assert_int_equal(err.code, ASH_E_INVALID);
		drill_plan_done(&p);
	}
	err = commands(DRILL_SDS, "sds1", NULL, &c, &p);
	assert_int_equal(err.code, ASH_E_USAGE);
	assert_non_null(strstr(err.message, "--stop-command"));
	drill_plan_done(&p);
}

/* ---------------------------------------------------------------- facts */

static struct load_sample samples[SLICES];
static struct load_series series;
static struct drill_look looks[SLICES];
static struct drill_record rec;
static struct drill_plan one;
static struct drill_story story;

/* 1000 I/Os per second of 1 ms each; a fault after 5 s, from which on nothing ends for 1.5 s. */
static int tell_story(void **state)
{
	setup(state);
	memset(&rec, 0, sizeof(rec));
	drill_plan_done(&one);
	one = plan(DRILL_SDS, "sds1");
	for (int i = 0; i < SLICES; i++) {
		bool still = i >= 50 && i < 65;

		samples[i] =
			(struct load_sample){.ops = still ? 0 : 100,
					     .p99 = MS,
					     .max = still ? (uint64_t)(i - 49) * 100 * MS : MS};
		looks[i] = (struct drill_look){.at_ns = 1000 * MS + (uint64_t)i * 100 * MS,
					       .answered = true,
					       .degraded = i >= 60 && i < 160 ? 4 : 0,
					       .copied = i > 150 ? 5 << 20 : 0};
	}
	series = (struct load_series){
		.start_ns = 1000 * MS, .slice_ns = 100 * MS, .sample = samples, .count = SLICES};
	rec.look = looks;
	rec.looks = SLICES;
	rec.pgs = ROWS;
	for (int i = 0; i < MARKS; i++)
		rec.mark[i] = 6000 * MS + (uint64_t)i * 1000 * MS;
	story = (struct drill_story){.plan = &one,
				     .rec = &rec,
				     .series = &series,
				     .workload = "a <load> & more",
				     .system = "sys1",
				     .ios = 18500,
				     .read_back = 1 << 20,
				     .read_back_done = true,
				     .max_stall_ms = 10000};
	return 0;
}

static int end_story(void **state)
{
	drill_plan_done(&one);
	return 0;
}

static void figures_follow_from_the_records(void **state)
{
	struct drill_facts f;

	drill_facts_find(&story, &f);
	assert_true(f.passed);
	assert_true(f.normal_iops > 999 && f.normal_iops < 1001);
	assert_true(f.noise_percent < 0.1);
	assert_true(f.longest_ms > 1499 && f.longest_ms < 1501);
	assert_true(f.longest_at_s > -0.01 && f.longest_at_s < 0.01);
	assert_true(f.silent_ms > 1499 && f.silent_ms < 1501);
	assert_true(f.dip_percent > 99.9);
	assert_true(f.low_s > 1.4 && f.low_s < 2.0);
	assert_true(f.exposed_s > 9.9 && f.exposed_s < 10.1);
	assert_true(f.unserved_s < 0.01);
	assert_int_equal(f.exposed_pgs, 4);
	assert_int_equal(f.copied_bytes, 5 << 20);
}

static void phases_count_io_by_submission(void **state)
{
	struct drill_facts f;

	memset(rec.latency, 0, sizeof(rec.latency));
	for (int i = 0; i < 500; i++)
		drill_phase_observe(&rec, 2000 * MS, MS);
	drill_phase_observe(&rec, 6500 * MS, 3000 * MS); /* completes three phases later */
	rec.mark[MARK_REBUILT] = 17000 * MS;
	rec.mark[MARK_RETURN] = rec.mark[MARK_RESYNC] = 0;
	rec.mark[MARK_IN_SYNC] = 18000 * MS;
	drill_facts_find(&story, &f);
	assert_float_equal(f.phase[0].iops, 100, 0.01);
	assert_float_equal(f.phase[0].p99_ms, 1, 0.01);
	assert_float_equal(f.phase[1 + MARK_FAULT].p99_ms, 3000, 0.01);
	assert_float_equal(f.phase[1 + MARK_REBUILD].seconds, 9, 0.01);
	assert_int_equal(f.phase[1 + MARK_REBUILD].copied_bytes, 5 << 20);
	assert_null(f.phase[1 + MARK_RESYNC].name);
}

static void check_fails(const char *why)
{
	struct drill_facts f;

	drill_facts_find(&story, &f);
	assert_false(f.passed);
	assert_int_equal(f.whys, 1);
	assert_non_null(strstr(f.why[0], why));
	tell_story(NULL);
}

static void each_thing_that_went_wrong_fails_it(void **state)
{
	struct drill_facts f;

	story.wrong = 1;
	check_fails("1 sector failed");
	story.errors = 2;
	check_fails("2 I/Os failed");
	rec.mark[MARK_RETURN] = 0;
	check_fails("start command failed");
	story.max_stall_ms = 1000;
	check_fails("took 1.5 s");
	story.read_back_done = false;
	check_fails("read-back");
	story.ios = 0;
	check_fails("no I/O");
	snprintf(story.trouble, sizeof(story.trouble), "the load ended");
	check_fails("the load ended");
	story.interrupted = true;
	drill_facts_find(&story, &f);
	assert_false(f.passed);
	assert_int_equal(f.whys, 0);
}

/* ---------------------------------------------------------------- reports */

static char *chart(void)
{
	struct drill_facts f;
	char *text = NULL;
	size_t size = 0;
	FILE *out = open_memstream(&text, &size);

	drill_facts_find(&story, &f);
	drill_chart(out, &story, &f);
	fclose(out);
	return text;
}

static size_t count(const char *text, const char *what)
{
	size_t n = 0;

	for (; (text = strstr(text, what)); text += strlen(what))
		n++;
	return n;
}

static void the_chart_has_all_marks_and_curves(void **state)
{
	ash_auto_free char *text = chart();

	assert_int_equal(count(text, "<polyline"), 3);
	assert_int_equal(count(text, "<circle"), 2 * MARKS);
	assert_int_equal(count(text, "<text"), count(text, "</text>"));
	assert_non_null(strstr(text, "PASSED"));
	assert_non_null(strstr(text, "a &lt;load> &amp; more"));
	assert_null(strstr(text, "nan"));
	assert_null(strstr(text, "inf"));
}

/* Interrupted before anything was measured. */
static void there_is_a_chart_of_nothing(void **state)
{
	ash_auto_free char *text = NULL;

	series.count = 0;
	rec.looks = 0;
	rec.pgs = 0;
	text = chart();
	assert_null(strstr(text, "nan"));
	assert_null(strstr(text, "inf"));
}

static void programs_get_the_same_figures(void **state)
{
	struct drill_facts f;
	json_t *all;

	rec.mark[MARK_REBUILD] = 0;
	drill_facts_find(&story, &f);
	all = drill_report_json(&story, &f);
	assert_non_null(all);
	assert_string_equal(json_string_value(json_object_get(all, "verdict")), "PASSED");
	assert_int_equal(json_integer_value(json_object_get(all, "copied_bytes")), 5 << 20);
	assert_true(json_is_null(
		json_object_get(json_object_get(all, "marks"), drill_mark_key[MARK_REBUILD])));
	assert_int_equal(json_array_size(json_object_get(json_object_get(all, "load"), "iops")),
			 SLICES);
	json_decref(all);
}

static void a_sparse_rebuild_is_not_compared_with_the_prediction(void **state)
{
	Pb__DrillPrediction prediction = PB__DRILL_PREDICTION__INIT;
	Pb__DrillPhase fault = PB__DRILL_PHASE__INIT, *phases = &fault;
	Pb__DrillSpec spec = PB__DRILL_SPEC__INIT;
	Pb__DrillIo io = PB__DRILL_IO__INIT;
	Pb__Drill d = PB__DRILL__INIT;

	fault.kind = PB__DRILL_PHASE_KIND__PHASE_FAILOVER;
	fault.apps = &io;
	prediction.rebuild_bytes = 100 << 20;
	prediction.rebuild_ms = 2000;
	d.spec = &spec;
	d.phases = &phases;
	d.n_phases = 1;
	d.prediction = &prediction;
	d.rebuild_ms = 1000;
	for (unsigned sparse = 0; sparse < 2; sparse++) {
		char text[2000] = "";
		FILE *out = fmemopen(text, sizeof(text) - 1, "w");

		d.rebuild_bytes = (sparse ? 33 : 95) << 20;
		drill_stored_figures(out, &d, NULL);
		fclose(out);
		assert_non_null(strstr(text, sparse ? "the data was sparse" : "took 50 % of that"));
	}
}

int main(void)
{
#define S(test) cmocka_unit_test_setup(test, setup)
#define T(test) cmocka_unit_test_setup_teardown(test, tell_story, end_story)
	const struct CMUnitTest tests[] = {
		S(a_fault_set_is_all_its_servers),
		S(others_are_one),
		S(sealed_data_must_survive_the_drill),
		S(what_cannot_heal_is_found_in_every_pool),
		S(a_fault_set_may_have_a_namesake),
		S(what_is_not_there_is_refused),
		S(an_empty_fault_set_is_there),
		S(a_healthy_system_may_be_drilled),
		S(data_at_risk_is_a_reason_against_it),
		S(a_copy_in_maintenance_is_no_copy),
		S(of_two_drills_the_first_goes_on),
		S(mdms_must_be_able_to_take_over),
		S(a_thing_without_data_shows_nothing),
		S(words_are_replaced_for_each_server),
		S(of_several_disks_one_is_broken),
		S(disks_that_cannot_be_broken_are_refused),
		S(what_a_shell_would_understand_is_refused),
		T(figures_follow_from_the_records),
		T(phases_count_io_by_submission),
		T(each_thing_that_went_wrong_fails_it),
		T(the_chart_has_all_marks_and_curves),
		T(there_is_a_chart_of_nothing),
		T(programs_get_the_same_figures),
		cmocka_unit_test(a_sparse_rebuild_is_not_compared_with_the_prediction),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
