// SPDX-License-Identifier: MIT
/* The leader's merges and expiry: what waits costs nothing, and is not forgotten. */
#include "common/map/replication/replication.h"
#include "desk.h"
#include "mdm/core/control/ledger/node_use.h"
#include "mdm/core/control/snapshots/snapshots.h"

#define COUNT(d, kind) ((d)->c.st->table[PB__KIND__KIND_##kind].count)
#define RUNS_MAX 100
#define SERVERS 3

static uint64_t take_snapshot(struct desk *d, uint64_t volume, uint64_t secure_s)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	COMMAND(cmd, body, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);
	COMMAND(next, step, CutStep, CUT_STEP, CMD_CUT_STEP, cut_step);

	def.volume = volume;
	body.defs = &defs;
	body.n_defs = 1;
	body.secure_s = secure_s;
	cmd.unix_ms = next.unix_ms = svc_unix_ms(d->svc);
	must(&d->c, &cmd);
	for (const Pb__Cut *cut; (cut = mdm_cut_of(d->c.st, volume));) {
		step.cut = cut->id;
		step.phase = cut->phase + 1;
		must(&d->c, &next);
	}
	return mdm_obj_id(d->c.st->table[PB__KIND__KIND_VOLUME].obj[COUNT(d, VOLUME) - 1]);
}

/* Return: the snapshot of a new, mapped volume. */
static uint64_t add_snapshot(struct desk *d, uint64_t secure_s)
{
	uint64_t sdc = mdm_obj_id(d->c.st->table[PB__KIND__KIND_SDC].obj[0]), volume;
	char name[24];

	snprintf(name, sizeof(name), "m%zu", (size_t)d->c.st->next_id);
	assert_int_equal(add_volume(&d->c, name, d->c.pool, 1 << 20, true), 0);
	volume = d->c.res.id;
	assert_int_equal(map_volume(&d->c, volume, sdc, false), 0);
	return take_snapshot(d, volume, secure_s);
}

static void delete_snapshot(struct desk *d, uint64_t id)
{
	assert_int_equal(remove_object(&d->c, PB__KIND__KIND_VOLUME, id, false), 0);
}

static size_t count_runs(const struct desk *d)
{
	size_t runs = 0;

	MDM_EACH(d->c.st, PB__KIND__KIND_LAYER, Pb__Layer, layer)
		runs += layer->merge_since != 0;
	return runs;
}

static bool is_wanted(const Pb__HeartbeatReply *last, uint64_t layer)
{
	for (size_t i = 0; last && i < last->n_merges_wanted; i++)
		if (last->merges_wanted[i] == layer)
			return true;
	return !last || !last->merges_wait;
}

/* The SDS reports the runs that the last reply has asked for, newest first. */
static void report_merges(struct desk *d, struct desk_server *s, bool done)
{
	const Pb__Reply *last = s->c->reply;
	Pb__MergeReport reports[RUNS_MAX + 1], *list[RUNS_MAX + 1];
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	uint8_t process[16];

	for (size_t i = COUNT(d, LAYER); i-- > 0;) {
		const Pb__Layer *layer = d->c.st->table[PB__KIND__KIND_LAYER].obj[i];
		Pb__MergeReport *r = &reports[hb.n_merges];

		if (!layer->merge_since ||
		    !is_wanted(last->r_case == PB__REPLY__R_HEARTBEAT ? last->heartbeat : NULL,
			       layer->id))
			continue;
		pb__merge_report__init(r);
		r->layer = layer->id;
		r->done_as_of = done ? d->c.st->version : 0;
		list[hb.n_merges++] = r;
	}
	uuid_of(s->process, process);
	hb.sds = s->id;
	hb.session = (ProtobufCBinaryData){sizeof(process), process};
	hb.map_version = d->c.st->version;
	hb.merges = list;
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	s->next_ns = UINT64_MAX; /* in place of the desk's heartbeats */
	assert_int_equal(desk_ask(s->c, &req), 0);
}

/* @busy: bit by server, which has not finished its merges. */
static void pass(struct desk *d, unsigned ms, unsigned busy)
{
	for (unsigned t = 0; t < ms; t += 200) {
		for (unsigned i = 0; i < SERVERS; i++)
			if (desk_servers[i].alive)
				report_merges(d, &desk_servers[i], !(busy >> i & 1));
		desk_pass(d, 200);
	}
}

static void open_desk(struct desk *d)
{
	desk_cluster(d, SERVERS);
	desk_volume(d, NULL);
	mdm_pool(d->c.st, d->c.pool)->rebuild_grace_ms = 3600 * 1000;
}

/* The last server is down, and has missed the merges of @runs deleted snapshots. */
static void open_waiting(struct desk *d, size_t runs)
{
	uint64_t snapshots[RUNS_MAX];

	open_desk(d);
	for (size_t i = 0; i < runs; i++)
		snapshots[i] = add_snapshot(d, 0);
	desk_servers[SERVERS - 1].alive = false;
	pass(d, 4000, 0);
	assert_false(mdm_sds(d->c.st, d->c.sds[SERVERS - 1])->up);
	for (size_t i = 0; i < runs; i++)
		delete_snapshot(d, snapshots[i]);
	pass(d, 1000, 0);
	assert_int_equal(count_runs(d), runs);
}

static void waiting_runs_are_not_examined_or_reported(void **state)
{
	const struct svc_snapshots *s;
	uint64_t steps, passes;
	struct desk d;

	open_waiting(&d, RUNS_MAX);
	s = snapshots_of(d.svc);
	steps = s->merges.steps;
	passes = s->agenda.passes;
	pass(&d, 5000, 0);
	assert_int_equal(s->merges.steps, steps);
	assert_int_equal(s->agenda.passes, passes);
	assert_true(desk_servers[0].c->reply->heartbeat->merges_wait);
	assert_int_equal(desk_servers[0].c->reply->heartbeat->n_merges_wanted, 0);
	assert_int_equal(snapshots_report(d.svc, d.c.sds[0])->merge_count, 0);
	assert_int_equal(d.of_case[PB__COMMAND__C_LAYER_RETIRE], 0);
	desk_close(&d);
}

static void a_newer_run_passes_those_that_wait(void **state)
{
	struct desk d;

	open_waiting(&d, 10);
	delete_snapshot(&d, add_snapshot(&d, 0));
	assert_int_equal(count_runs(&d), 11);
	pass(&d, 1000, 0);
	assert_int_equal(count_runs(&d), 10);
	desk_close(&d);
}

static void waiting_runs_end_with_the_stale_replicas(void **state)
{
	for (int new_leader = 0; new_leader < 2; new_leader++) {
		struct desk d;

		open_waiting(&d, RUNS_MAX);
		if (new_leader) {
			mdm_service_role(d.svc, false, "");
			mdm_service_role(d.svc, true, "127.0.0.1:6611");
		}
		assert_int_equal(
			remove_object(&d.c, PB__KIND__KIND_DEVICE, d.c.dev[SERVERS - 1], true), 0);
		pass(&d, 3000, 0);
		assert_int_equal(count_runs(&d), 0);
		assert_false(desk_servers[0].c->reply->heartbeat->merges_wait);
		desk_close(&d);
	}
}

static void an_unfinished_run_costs_one_report_per_tick(void **state)
{
	const struct svc_merges *m;
	uint64_t steps;
	struct desk d;

	open_desk(&d);
	for (size_t i = 0; i < 10; i++)
		delete_snapshot(&d, add_snapshot(&d, 0));
	for (unsigned busy = SERVERS; busy-- > 0;) {
		pass(&d, 400, busy == SERVERS - 1 ? ~0U : 3U << busy);
		pass(&d, 400, 1U << busy);
		m = &snapshots_of(d.svc)->merges;
		steps = m->steps;
		pass(&d, 1000, 1U << busy);
		assert_in_range(m->steps - steps, 1, 10 * (1000 / SVC_TICK_MS + 1));
		assert_int_equal(count_runs(&d), 10);
	}
	pass(&d, 400, 0);
	assert_int_equal(count_runs(&d), 0);
	desk_close(&d);
}

static void a_map_change_examines_no_settled_layer(void **state)
{
	uint64_t steps;
	struct desk d;

	open_desk(&d);
	for (size_t i = 0; i < 50; i++)
		add_snapshot(&d, 0);
	pass(&d, 400, 0);
	steps = snapshots_of(d.svc)->merges.steps;
	add_snapshot(&d, 0);
	pass(&d, 400, 0);
	assert_int_equal(snapshots_of(d.svc)->merges.steps - steps, 2);
	desk_close(&d);
}

static void a_deadline_passes_without_any_command(void **state)
{
	uint64_t snapshot, passes;
	struct desk d;

	open_desk(&d);
	snapshot = add_snapshot(&d, 10);
	pass(&d, 2000, 0);
	passes = snapshots_of(d.svc)->agenda.passes;
	pass(&d, 7000, 0);
	assert_int_equal(snapshots_of(d.svc)->agenda.passes, passes);
	assert_int_not_equal(mdm_volume(d.c.st, snapshot)->secure_until_unix_s, 0);
	pass(&d, 3000, 0);
	assert_int_equal(mdm_volume(d.c.st, snapshot)->secure_until_unix_s, 0);
	desk_close(&d);
}

/* Each device lists @upper extents for the head, and @lower for its parent. */
static void list_extents(struct desk *d, const Pb__Layer *head, uint64_t upper, uint64_t lower)
{
	Pb__NodeUse use[2] = {PB__NODE_USE__INIT, PB__NODE_USE__INIT}, *list[2] = {use, use + 1};
	Pb__DeviceStats stats = PB__DEVICE_STATS__INIT;

	use[0].node = head->id;
	use[0].extents = upper;
	use[1].node = head->parent;
	use[1].extents = lower;
	stats.nodes = list;
	stats.n_nodes = 2;
	for (unsigned i = 0; i < SERVERS; i++)
		node_use_take(d->svc, svc_dev(d->svc, d->c.dev[i]), &stats);
}

static uint64_t allocated(struct desk *d, uint64_t volume)
{
	struct desk_client *cli = desk_client(d, "cli", 99, 99);
	const Pb__VolumeUse *use;
	uint64_t bytes;

	desk_ask_status(cli);
	use = ASH_PB_FIND(cli->reply->query, volumes, volume, volume);
	bytes = use ? use->allocated : 0;
	desk_hang_up(cli);
	return bytes;
}

static void a_volume_keeps_its_size_while_its_head_merges(void **state)
{
	const Pb__Volume *vol;
	uint64_t snapshot;
	Pb__Volume large;
	struct desk d;

	open_desk(&d);
	snapshot = add_snapshot(&d, 0);
	vol = mdm_volume(d.c.st, mdm_volume(d.c.st, snapshot)->parent);
	delete_snapshot(&d, snapshot);
	large = *vol;
	large.size = 64 << 20;
	for (uint64_t moved = 0; moved <= 4; moved++) {
		list_extents(&d, mdm_layer(d.c.st, vol->layer), 4 - moved, moved);
		assert_int_equal(allocated(&d, vol->id), 6 << 20);
		assert_int_equal(node_use_head_bytes(d.svc, &large, 0), 6 << 20);
		assert_int_equal(node_use_head_bytes(d.svc, vol, 0), vol->size);
	}
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(waiting_runs_are_not_examined_or_reported),
		cmocka_unit_test(a_newer_run_passes_those_that_wait),
		cmocka_unit_test(waiting_runs_end_with_the_stale_replicas),
		cmocka_unit_test(an_unfinished_run_costs_one_report_per_tick),
		cmocka_unit_test(a_map_change_examines_no_settled_layer),
		cmocka_unit_test(a_deadline_passes_without_any_command),
		cmocka_unit_test(a_volume_keeps_its_size_while_its_head_merges),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
