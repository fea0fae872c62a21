// SPDX-License-Identifier: MIT
/* The scan of the state's invariants finds damage, and an unsound state does not abort the MDM. */
#include "cmd.h"
#include "common/base/check.h"
#include "mdm/core/state/agents/operations.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/invariants.h"

static struct cluster c;
static Pb__Volume *vol;
static Pb__Mapping *mapping;

static int set_up(void **state)
{
	ash_slow_asserts = true;
	make_cluster(&c, 3, 1024);
	assert_int_equal(add_volume(&c, "v", c.pool, 8U << 20, true), 0);
	vol = mdm_volume(c.st, c.res.id);
	for (unsigned i = 1; i <= 2; i++) {
		assert_int_equal(add_sdc(&c, i == 1 ? "a" : "b", i), 0);
		assert_int_equal(map_volume(&c, vol->id, c.res.id, true), 0);
	}
	mapping = mdm_mapping(c.st, c.res.id);
	assert_true(mdm_invariants_apply(c.st));
	return 0;
}

static int tear_down(void **state)
{
	free_cluster(&c);
	return 0;
}

static void assert_broken(const char *part)
{
	const char *broken = mdm_broken_invariant(c.st);

	assert_non_null(broken);
	assert_non_null(strstr(broken, part));
}

#define ASSERT_BREAKS(field, value, part)                                                          \
	do {                                                                                       \
		__typeof__(field) kept = (field);                                                  \
		(field) = (value);                                                                 \
		assert_broken(part);                                                               \
		(field) = kept;                                                                    \
	} while (0)

static void each_kind_of_damage_is_named(void **state)
{
	struct mdm_row *row = row_of(&c, 0);

	ASSERT_BREAKS(vol->pool, vol->id, "mdm_links_verify");
	ASSERT_BREAKS(vol->version, c.st->version + 1, "mdm_obj_version");
	ASSERT_BREAKS(c.st->next_id, mapping->id, "next_id");
	ASSERT_BREAKS(mapping->shared, false, "shared");
	ASSERT_BREAKS(mapping->epoch, mapping->created - 1, "epoch");
	ASSERT_BREAKS(row->replica[1].incarnation, 99, "incarnation");
	ASSERT_BREAKS(row->primary, 0, "mdm_row_is_sound");
	ASSERT_BREAKS(mdm_rows(c.st, c.pool)->newest, MDM_NO_ROW, "unchained");
	assert_null(mdm_broken_invariant(c.st));
}

static void damaged_server_records_are_named(void **state)
{
	Pb__Hold hold[2] = {PB__HOLD__INIT, PB__HOLD__INIT}, *holds[] = {hold, hold + 1};
	Pb__Daemon daemon[2] = {PB__DAEMON__INIT, PB__DAEMON__INIT},
		   *daemons[] = {daemon, daemon + 1};
	Pb__ServerRecords all = PB__SERVER_RECORDS__INIT;

	for (unsigned i = 0; i < 2; i++)
		hold[i].server = daemon[i].id = i + 1;
	all.holds = holds;
	all.daemons = daemons;
	all.n_holds = all.n_daemons = 2;
	c.st->secrets->servers = ash_pb_clone(&all);
	assert_null(mdm_broken_invariant(c.st));
	ASSERT_BREAKS(c.st->secrets->servers->holds[1]->server, 1, "mdm_hold");
	ASSERT_BREAKS(c.st->secrets->servers->daemons[0]->id, 3, "mdm_daemon_record");
}

static void conflicting_operations_are_named(void **state)
{
	Pb__Operation op[2] = {PB__OPERATION__INIT, PB__OPERATION__INIT}, *list[] = {op, op + 1},
		      *second;
	Pb__Operations all = PB__OPERATIONS__INIT;
	uint64_t claims[] = {7, 8};

	for (unsigned i = 0; i < 2; i++) {
		op[i].id = ++all.last_id;
		op[i].kind = i ? ASH_PROCEDURE(DEVICE_REPLACEMENT) : ASH_PROCEDURE(RESTART);
		op[i].state = ASH_PROCEDURE_STATE(RUNNING);
		op[i].claims = &claims[i];
		op[i].n_claims = 1;
	}
	all.operations = list;
	all.n_operations = 2;
	c.st->secrets->operations = ash_pb_clone(&all);
	second = c.st->secrets->operations->operations[1];
	assert_null(mdm_broken_invariant(c.st));
	ASSERT_BREAKS(second->id, 3, "last_id");
	ASSERT_BREAKS(second->kind, ASH_PROCEDURE(UPGRADE), "mdm_operation_rolling");
	ASSERT_BREAKS(second->claims[0], claims[0], "mdm_operation_claiming");
}

static void an_unsound_state_still_applies_commands(void **state)
{
	mapping->shared = false;
	assert_int_equal(add_sdc(&c, "c", 3), 0);
	assert_broken("shared");
}

static void lookups_follow_a_changed_uuid(void **state)
{
	Pb__Sdc *sdc = mdm_sdc(c.st, mapping->sdc);
	Pb__Sds *sds = mdm_sds(c.st, c.sds[0]);
	uint8_t old_sds[16], old_sdc[16], changed[16];
	COMMAND(cmd, claim, SdcClaim, SDC_CLAIM, CMD_SDC_CLAIM, sdc_claim);

	uuid_of(100, old_sds);
	uuid_of(2, old_sdc);
	uuid_of(77, changed);
	claim.guid = (ProtobufCBinaryData){16, changed};
	assert_ptr_equal(mdm_find_sds_uuid(c.st, &(ProtobufCBinaryData){16, old_sds}), sds);
	assert_ptr_equal(mdm_find_sdc_guid(c.st, &(ProtobufCBinaryData){16, old_sdc}), sdc);
	mdm_set_uuid(c.st, PB__KIND__KIND_SDS, sds, &claim.guid);
	sdc->unclaimed = true;
	claim.sdc = sdc->id;
	must(&c, &cmd);
	assert_ptr_equal(mdm_find_sds_uuid(c.st, &claim.guid), sds);
	assert_ptr_equal(mdm_find_sdc_guid(c.st, &claim.guid), sdc);
	assert_null(mdm_find_sds_uuid(c.st, &(ProtobufCBinaryData){16, old_sds}));
	assert_null(mdm_find_sdc_guid(c.st, &(ProtobufCBinaryData){16, old_sdc}));
	sdc->guid.data[0]++;
	assert_broken("mdm_index_is_exact");
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(each_kind_of_damage_is_named),
		TEST(damaged_server_records_are_named),
		TEST(conflicting_operations_are_named),
		TEST(lookups_follow_a_changed_uuid),
		TEST(an_unsound_state_still_applies_commands),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
