// SPDX-License-Identifier: MIT
/* Service classes: derived fields, admission, and what the leader concludes from I/O reports. */
#include "drill_desk.h"
#include "mdm/core/control/hooks.h"
#include "mdm/core/state/classes/classes.h"

#define ST (w.d.c.st)

static uint64_t gold;
static Pb__Volume *vol;
static Pb__Mapping *first;

static int set_budget(uint64_t iops)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	c.pool = w.d.c.pool;
	c.has_guarantee_iops = true;
	c.guarantee_iops = iops;
	return run(&w.d.c, &cmd);
}

static int set_class(uint64_t class_id)
{
	COMMAND(cmd, c, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);
	c.volume = vol->id;
	c.has_class_id = true;
	c.class_id = class_id;
	return run(&w.d.c, &cmd);
}

static int define_gold(Pb__ClassOp op, uint64_t min_iops, uint64_t limit)
{
	COMMAND(cmd, c, Class, SERVICE_CLASS, CMD_CLASS, service_class);
	c.op = op;
	c.id = gold;
	c.name = (char *)"gold";
	c.has_min_iops = c.has_iops = c.has_weight = true;
	c.min_iops = min_iops;
	c.iops = limit;
	c.weight = 3;
	return run(&w.d.c, &cmd);
}

static void make_gold(void)
{
	first = ST->table[PB__KIND__KIND_MAPPING].obj[0];
	vol = mdm_volume(ST, first->volume);
	assert_int_equal(define_gold(PB__CLASS_OP__CLASS_CREATE, 1000, 4000), 0);
	gold = w.d.c.res.id;
	assert_int_equal(set_class(gold), ASH_E_CAPACITY);
	assert_int_equal(set_budget(1500), 0);
	assert_int_equal(set_class(gold), 0);
}

/* One second's writes, of which a quarter were throttled. */
static void report_writes(const Pb__Mapping *m, uint64_t ops, uint64_t guaranteed, uint64_t missed)
{
	Pb__IoCounter c = PB__IO_COUNTER__INIT, *list = &c;
	Pb__IoReport io = PB__IO_REPORT__INIT;

	c.id = m->id;
	c.op = PB__IO_OP__IO_WRITE;
	c.ops = ops;
	c.throttled_ops = ops / 4;
	c.guaranteed_ops = guaranteed;
	c.missed_seconds = missed;
	io.interval_ms = 1000;
	io.counters = &list;
	io.n_counters = 1;
	service_levels_take(w.d.svc, &io);
	drill_take_io(w.d.svc, &io);
}

static void report_io(const Pb__Mapping *m, uint64_t guaranteed, uint64_t missed)
{
	report_writes(m, 100, guaranteed, missed);
}

static void work(unsigned seconds, uint64_t guaranteed, uint64_t missed)
{
	for (unsigned i = 0; i < seconds; i++) {
		report_io(first, guaranteed, missed);
		pass(1000);
	}
}

static void own_limits_outlast_the_class(void **state)
{
	COMMAND(cmd, c, MapSet, MAP_SET, CMD_MAP_SET, map_set);
	Pb__Limits own = PB__LIMITS__INIT;

	make_gold();
	assert_int_equal(vol->weight, 3);
	c.mapping = first->id;
	c.limits = &own;
	c.has_iops = true;
	own.iops = 600;
	must(&w.d.c, &cmd);
	assert_int_equal(first->limits->iops, 600);
	assert_int_equal(first->service->min_iops, 600);
	own.iops = 9000;
	must(&w.d.c, &cmd);
	assert_int_equal(first->limits->iops, 4000);
	first->limits->iops++;
	assert_false(mdm_class_is_folded(ST, vol));
	first->limits->iops--;
	assert_int_equal(set_class(0), 0);
	assert_int_equal(first->limits->iops, 9000);
	assert_null(first->service);
	assert_int_equal(vol->weight + vol->min_iops + mdm_reserved_iops(ST, vol->pool), 0);
}

static void the_budget_binds_every_change(void **state)
{
	make_gold();
	assert_int_equal(define_gold(PB__CLASS_OP__CLASS_SET, 1501, 0), ASH_E_CAPACITY);
	assert_int_equal(define_gold(PB__CLASS_OP__CLASS_SET, 1500, 1499), ASH_E_INVALID);
	assert_int_equal(define_gold(PB__CLASS_OP__CLASS_SET, 1500, 0), 0);
	assert_int_equal(first->service->min_iops, 1500);
	assert_int_equal(set_class(gold), 0);
	assert_int_equal(set_budget(1499), ASH_E_CAPACITY);
	assert_int_equal(define_gold(PB__CLASS_OP__CLASS_DELETE, 0, 0), ASH_E_IN_USE);
	assert_int_equal(remove_object(&w.d.c, PB__KIND__KIND_VOLUME, vol->id, true), 0);
	assert_int_equal(set_budget(0), 0);
	assert_int_equal(define_gold(PB__CLASS_OP__CLASS_DELETE, 0, 0), 0);
}

static void only_concurrent_hosts_divide_the_minimum(void **state)
{
	const Pb__Mapping *second;

	make_gold();
	assert_int_equal(add_sdc(&w.d.c, "hv2", 4711), 0);
	assert_int_equal(map_volume(&w.d.c, vol->id, w.d.c.res.id, true), 0);
	second = mdm_mapping(ST, w.d.c.res.id);
	work(21, 100, 0);
	for (unsigned i = 0; i < 20; i++) {
		report_io(second, 100, 0);
		pass(1000);
		assert_int_equal(second->service->min_iops, 1000);
	}
	for (unsigned i = 0; i < 20; i++) {
		report_io(second, 100, 0);
		work(1, 100, 0);
	}
	assert_int_equal(first->service->min_iops, 500);
	assert_int_equal(second->service->min_iops, 500);
	assert_int_equal(unmap_volume(&w.d.c, vol->id, second->sdc, true), 0);
	assert_int_equal(first->service->min_iops, 1000);
}

static void warnings_begin_and_end(void **state)
{
	make_gold();
	work(20, 0, 0);
	assert_true(desk_status_says(&w.d, "gets no priority"));
	work(4, 100, 1);
	work(10, 100, 0);
	assert_false(desk_status_says(&w.d, "gets no priority"));
	assert_false(desk_status_says(&w.d, "missed"));
	work(1, 100, 1);
	work(50, 100, 0);
	assert_true(desk_status_says(&w.d, "missed its minimum of 1000 IOPS for 5 s"));
	assert_string_equal(event("GUARANTEE_MISSED")->object, "volume:v1");
	work(20, 100, 0);
	assert_false(desk_status_says(&w.d, "missed"));
}

static void a_drill_sets_the_failover_apart(void **state)
{
	make_gold();
	begin_outage(fault_set_spec());
	w.longest_ms = 2500;
	pass(STEP_MS);
	w.longest_ms = 1;
	work(1, 100, 2);
	work(10, 100, 0);
	work(3, 100, 1);
	work(15, 100, 0);
	change_leader();
	work(5, 100, 0);
	pass_until(STATE(PASSED), 200);
	assert_int_equal(newest()->guarantees->volumes, 1);
	assert_int_equal(newest()->guarantees->failover_seconds, 2);
	assert_int_equal(newest()->guarantees->missed_seconds, 3);
	assert_string_equal(newest()->guarantees->worst_volume, "v1");
}

static void a_quiet_volume_reports_the_failover_late(void **state)
{
	make_gold();
	begin_outage(fault_set_spec());
	w.longest_ms = 2500;
	pass(STEP_MS);
	w.longest_ms = 1;
	for (unsigned i = 0; i < 3; i++) {
		pass(6000);
		report_writes(first, 1, 1, 1);
	}
	pass_until(STATE(PASSED), 200);
	assert_int_equal(newest()->guarantees->failover_seconds, 2);
	assert_int_equal(newest()->guarantees->missed_seconds, 1);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(own_limits_outlast_the_class),
		TEST(the_budget_binds_every_change),
		TEST(only_concurrent_hosts_divide_the_minimum),
		TEST(warnings_begin_and_end),
		TEST(a_drill_sets_the_failover_apart),
		TEST(a_quiet_volume_reports_the_failover_late),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
