// SPDX-License-Identifier: MIT
/* Filters and pages of queries, from the MDM's replies to the joined map. */
#include "common/map/pages.h"
#include "desk.h"
#include "mdm/core/apply/attachments.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/request/query_select.h"
#include "proto/mgmt/frame.h"

#define VOLUMES 12

struct rig {
	struct desk d;
	struct desk_client *cli;
	uint64_t sdc[2], volume[VOLUMES];
	unsigned asked;
	void (*between)(struct rig *r, Pb__Query *query); /* before each request but the first */
};

static Pb__Reply *ask(void *arg, Pb__Request *req, struct ash_error *ret_err)
{
	struct rig *r = arg;
	Pb__Query query = *req->query;
	Pb__Request copy = *req;
	int code;

	copy.query = &query;
	if (r->asked++ && r->between)
		r->between(r, &query);
	code = desk_ask(r->cli, &copy);
	if (!code)
		return ash_pb_clone(r->cli->reply);
	*ret_err = ash_error_make(code, "%s", desk_error(r->cli));
	return NULL;
}

static Pb__Reply *list(struct rig *r, Pb__Selection *select)
{
	Pb__Query query = PB__QUERY__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	query.what = (char *)"map";
	query.select = select;
	r->asked = 0;
	reply = ash_query_pages(ask, r, &query, &err);
	assert_non_null(reply);
	assert_false(ash_failed(&err));
	return reply;
}

static void take_snapshot(struct rig *r, uint64_t volume, const char *name)
{
	Pb__SnapshotDef def = PB__SNAPSHOT_DEF__INIT, *defs = &def;
	COMMAND(cmd, body, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);
	COMMAND(next, step, CutStep, CUT_STEP, CMD_CUT_STEP, cut_step);

	def.volume = volume;
	def.name = (char *)name;
	body.defs = &defs;
	body.n_defs = 1;
	must(&r->d.c, &cmd);
	for (const Pb__Cut *cut; (cut = mdm_cut_of(r->d.c.st, volume));) {
		step.cut = cut->id;
		step.phase = cut->phase + 1;
		must(&r->d.c, &next);
	}
}

/* vN is mapped to the SDC "even" or "odd" and has the snapshot sN. The last one is deleted. */
static int set_up(void **state)
{
	struct rig *r = calloc(1, sizeof(*r));
	struct cluster *c = &r->d.c;
	char name[16];

	desk_cluster(&r->d, 3);
	mdm_pool(c->st, c->pool)->undelete_s = 3600;
	for (unsigned i = 0; i < 2; i++) {
		assert_int_equal(add_sdc(c, i ? "odd" : "even", 70 + i), 0);
		r->sdc[i] = c->res.id;
	}
	for (unsigned i = 0; i < VOLUMES; i++) {
		snprintf(name, sizeof(name), "v%u", i);
		assert_int_equal(add_volume(c, name, c->pool, 1 << 20, true), 0);
		r->volume[i] = c->res.id;
		assert_int_equal(map_volume(c, r->volume[i], r->sdc[i % 2], false), 0);
		name[0] = 's';
		take_snapshot(r, r->volume[i], name);
	}
	assert_int_equal(remove_object(c, PB__KIND__KIND_VOLUME, r->volume[VOLUMES - 1], true), 0);
	r->cli = desk_client(&r->d, "cli", 55, 56);
	*state = r;
	return 0;
}

static int tear_down(void **state)
{
	struct rig *r = *state;

	desk_close(&r->d);
	free(r);
	return 0;
}

static void assert_packs_alike(const Pb__Map *a, const Pb__Map *b)
{
	size_t bytes = pb__map__get_packed_size(a);
	uint8_t *packed = malloc(2 * bytes);

	assert_int_equal(pb__map__get_packed_size(b), bytes);
	pb__map__pack(a, packed);
	pb__map__pack(b, packed + bytes);
	assert_memory_equal(packed, packed + bytes, bytes);
	free(packed);
}

/* Frees @reply. */
static void assert_is_whole_map(struct rig *r, Pb__Reply *reply)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	Pb__Map whole, joined = *reply->query->map;

	query.what = (char *)"map";
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	assert_int_equal(desk_ask(r->cli, &req), 0);
	whole = *r->cli->reply->query->map;
	whole.n_layers = whole.n_tombstones = joined.n_layers = joined.n_tombstones = 0;
	assert_packs_alike(&joined, &whole);
	ash_pb_free(reply);
}

static Pb__Selection pages_of(uint32_t objects)
{
	Pb__Selection select = PB__SELECTION__INIT;

	select.rows = true;
	select.page_objects = objects;
	return select;
}

static void pages_of_any_size_make_the_map(void **state)
{
	const unsigned objects = 3 * VOLUMES - 1;
	struct rig *r = *state;

	for (uint32_t size = 1; size <= objects + 1; size++) {
		Pb__Selection select = pages_of(size);
		Pb__Reply *reply = list(r, &select);

		assert_int_equal(r->asked, (objects + size - 1) / size);
		assert_is_whole_map(r, reply);
	}
}

static void change_earlier_pages(struct rig *r, Pb__Query *query)
{
	COMMAND(cmd, body, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);
	COMMAND(restore, undelete, Undelete, UNDELETE, CMD_UNDELETE, undelete);
	struct cluster *c = &r->d.c;

	body.volume = r->volume[0];
	body.name = (char *)"renamed";
	undelete.volume = r->volume[1];
	if (r->asked == 3) {
		must(c, &cmd);
		assert_int_equal(remove_object(c, PB__KIND__KIND_VOLUME, r->volume[1], true), 0);
		assert_int_equal(remove_object(c, PB__KIND__KIND_VOLUME, r->volume[2], true), 0);
	} else if (r->asked == 5) {
		must(c, &restore);
		assert_int_equal(add_volume(c, "new", c->pool, 1 << 20, true), 0);
		assert_int_equal(map_volume(c, c->res.id, r->sdc[0], false), 0);
	}
}

static void changes_between_pages_are_included(void **state)
{
	Pb__Selection select = pages_of(5);
	struct rig *r = *state;

	r->between = change_earlier_pages;
	assert_is_whole_map(r, list(r, &select));
	assert_in_range(r->asked, 6, 9);
}

static void forget_removals(struct rig *r, Pb__Query *query)
{
	char name[16];

	snprintf(name, sizeof(name), "n%u", r->asked);
	assert_int_equal(add_volume(&r->d.c, name, r->d.c.pool, 1 << 20, true), 0);
	r->d.c.st->removed_floor = r->d.c.st->version;
}

static void a_list_that_cannot_be_continued_comes_in_one_piece(void **state)
{
	Pb__Selection select = pages_of(5);
	struct rig *r = *state;

	r->between = forget_removals;
	assert_is_whole_map(r, list(r, &select));
	assert_int_equal(r->asked, 3 * 2 + 1);
}

static void ignore_selection(struct rig *r, Pb__Query *query)
{
	query->select = NULL;
}

static void an_older_mdm_may_take_over(void **state)
{
	Pb__Selection select = pages_of(5);
	struct rig *r = *state;

	r->between = ignore_selection;
	assert_is_whole_map(r, list(r, &select));
	assert_int_equal(r->asked, 2);
}

/* The volumes of the reply, then its deleted ones; and as many usage reports as volumes. */
static void expect(struct rig *r, Pb__Selection select, const char *names, size_t mappings)
{
	Pb__Reply *reply = list(r, &select);
	const Pb__Map *map = reply->query->map;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Query query = PB__QUERY__INIT;
	char found[256] = "";
	size_t at = 0;

	for (size_t i = 0; i < map->n_volumes + map->n_deleted_volumes; i++)
		at += (size_t)snprintf(found + at, sizeof(found) - at, "%s%s", at ? " " : "",
				       i < map->n_volumes
					       ? map->volumes[i]->name
					       : map->deleted_volumes[i - map->n_volumes]->name);
	assert_string_equal(found, names);
	assert_int_equal(map->n_mappings, mappings);
	assert_int_equal(map->n_sdcs, 2);
	assert_int_equal(map->n_devices, 3);
	assert_int_equal(map->n_rows + map->n_layers, 0);
	query.select = &select;
	req.r_case = PB__REQUEST__R_QUERY;
	req.query = &query;
	assert_int_equal(desk_ask(r->cli, &req), 0);
	assert_int_equal(r->cli->reply->query->n_volumes, map->n_volumes);
	ash_pb_free(reply);
}

static void filters_select_whole_vtrees(void **state)
{
	char *names[] = {(char *)"s3", (char *)"v4", (char *)"v11", (char *)"absent"};
	Pb__Selection select = PB__SELECTION__INIT;
	struct rig *r = *state;

	select.no_volumes = true;
	expect(r, select, "", 0);
	select.no_volumes = false;
	select.volumes = names;
	select.n_volumes = 4;
	expect(r, select, "v3 s3 v4 s4 s11 v11", 2);
	select.sdc = (char *)"even";
	expect(r, select, "v4 s4", 1);
	select.n_volumes = 0;
	select.sdc = (char *)"odd";
	select.pool = (char *)"pool1";
	select.page_objects = 4;
	expect(r, select, "v1 s1 v3 s3 v5 s5 v7 s7 v9 s9", 5);
	select.pool = (char *)"absent";
	expect(r, select, "", 0);
	select.pool = (char *)"";
	select.sdc = (char *)"absent";
	expect(r, select, "", 0);
}

static void map_the_first_volume(struct rig *r, Pb__Query *query)
{
	if (r->asked == 3)
		assert_int_equal(map_volume(&r->d.c, r->volume[0], r->sdc[1], true), 0);
}

static void a_vtree_that_is_selected_between_pages_is_complete(void **state)
{
	Pb__Selection select = PB__SELECTION__INIT;
	struct rig *r = *state;

	select.sdc = (char *)"odd";
	select.page_objects = 4;
	r->between = map_the_first_volume;
	expect(r, select, "v0 s0 v1 s1 v3 s3 v5 s5 v7 s7 v9 s9", 7);
}

static void rename_the_first_volume(struct rig *r, Pb__Query *query)
{
	COMMAND(cmd, body, VolumeSet, VOLUME_SET, CMD_VOLUME_SET, volume_set);

	body.volume = r->volume[0];
	body.name = (char *)"renamed";
	if (r->asked == 2)
		must(&r->d.c, &cmd);
}

static void a_vtree_that_is_deselected_between_pages_leaves_nothing(void **state)
{
	char *names[] = {(char *)"v0", (char *)"v4"};
	Pb__Selection select = PB__SELECTION__INIT;
	struct rig *r = *state;

	select.volumes = names;
	select.n_volumes = 2;
	select.page_objects = 3;
	r->between = rename_the_first_volume;
	expect(r, select, "v4 s4", 1);
}

static void volumes_are_selected_by_id(void **state)
{
	struct rig *r = *state;
	uint64_t ids[] = {r->volume[2], r->volume[VOLUMES - 1], UINT64_MAX};
	Pb__Selection select = PB__SELECTION__INIT;
	char *name = (char *)"s4";

	select.volume_ids = ids;
	select.n_volume_ids = 3;
	expect(r, select, "v2 s2 s11 v11", 1);
	select.volumes = &name;
	select.n_volumes = 1;
	expect(r, select, "v2 s2 v4 s4 s11 v11", 2);
}

static void transfers_select_their_vtrees(void **state)
{
	Pb__Selection select = PB__SELECTION__INIT;
	struct rig *r = *state;

	select.transfers = true;
	expect(r, select, "", 0);
	mdm_volume(r->d.c.st, r->volume[2])->owner = r->sdc[1];
	expect(r, select, "s2", 0);
}

static void rename_object(struct rig *r, Pb__Kind kind, uint64_t id, const char *name)
{
	COMMAND(cmd, body, Rename, RENAME, CMD_RENAME, rename);

	body.kind = kind;
	body.id = id;
	body.name = (char *)name;
	must(&r->d.c, &cmd);
}

static void swap_the_sdc_names(struct rig *r, Pb__Query *query)
{
	if (r->asked != 2)
		return;
	rename_object(r, PB__KIND__KIND_SDC, r->sdc[1], "former");
	rename_object(r, PB__KIND__KIND_SDC, r->sdc[0], "odd");
}

static void rename_the_pool_and_back(struct rig *r, Pb__Query *query)
{
	if (r->asked == 2)
		rename_object(r, PB__KIND__KIND_POOL, r->d.c.pool, "other");
	if (r->asked == 3)
		rename_object(r, PB__KIND__KIND_POOL, r->d.c.pool, "pool1");
}

static void a_rename_between_pages_restarts_a_filtered_list(void **state)
{
	Pb__Selection select = PB__SELECTION__INIT;
	struct rig *r = *state;

	select.sdc = (char *)"odd";
	select.page_objects = 4;
	r->between = swap_the_sdc_names;
	expect(r, select, "v0 s0 v2 s2 v4 s4 v6 s6 v8 s8 v10 s10", 6);
	select.pool = (char *)"pool1";
	r->between = rename_the_pool_and_back;
	expect(r, select, "v0 s0 v2 s2 v4 s4 v6 s6 v8 s8 v10 s10", 6);
}

static void temporary_objects_stay_hidden(void **state)
{
	Pb__Selection select = pages_of(7);
	struct rig *r = *state;
	Pb__Reply *reply;

	mdm_sdc(r->d.c.st, r->sdc[1])->temporary = true;
	mdm_volume(r->d.c.st, r->volume[0])->owner = r->sdc[1];
	reply = list(r, &select);
	assert_int_equal(reply->query->map->n_sdcs, 1);
	assert_int_equal(reply->query->map->n_mappings, VOLUMES / 2 - 1);
	assert_is_whole_map(r, reply);
}

/* With 16 labels of the greatest length, an origin and a name. */
static void the_largest_page_fits_a_frame(void **state)
{
	const size_t volume_bytes = 7 << 10;

	assert_true(MDM_LABELS_MAX * (MDM_LABEL_KEY_MAX + MDM_LABEL_VALUE_MAX + 12) + 700 <
		    volume_bytes);
	assert_true(QUERY_PAGE_OBJECTS_MAX * volume_bytes < ASH_FRAME_MAX_BYTES);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(pages_of_any_size_make_the_map),
		TEST(changes_between_pages_are_included),
		TEST(a_list_that_cannot_be_continued_comes_in_one_piece),
		TEST(an_older_mdm_may_take_over),
		TEST(filters_select_whole_vtrees),
		TEST(a_vtree_that_is_selected_between_pages_is_complete),
		TEST(a_vtree_that_is_deselected_between_pages_leaves_nothing),
		TEST(volumes_are_selected_by_id),
		TEST(transfers_select_their_vtrees),
		TEST(a_rename_between_pages_restarts_a_filtered_list),
		TEST(temporary_objects_stay_hidden),
		cmocka_unit_test(the_largest_page_fits_a_frame),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
