/* SPDX-License-Identifier: MIT */
/* Opens that reach the MDM after a newer one of the same SDC. */
#include "desk.h"
#include "mdm/core/leader/leader.h"

#define GUID 77 /* of desk_volume()'s SDC */
#define ANSWER_MS 500

static struct desk d;
static struct desk_client *first;
static uint64_t sdc, v1;

static int setup(void **state)
{
	desk_cluster(&d, 2);
	desk_volume(&d, &first);
	sdc = first->reply->sdc_register->sdc;
	v1 = mdm_obj_id(d.c.st->table[PB__KIND__KIND_VOLUME].obj[0]);
	return 0;
}

static int teardown(void **state)
{
	desk_close(&d);
	return 0;
}

static struct desk_client *registered(struct desk_client *c, uint64_t guid)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__SdcRegister reg = PB__SDC_REGISTER__INIT;
	uint8_t bytes[16];

	uuid_of(guid, bytes);
	reg.guid = (ProtobufCBinaryData){sizeof(bytes), bytes};
	req.r_case = PB__REQUEST__R_SDC_REGISTER;
	req.sdc_register = &reg;
	assert_int_equal(desk_ask(c, &req), 0);
	return c;
}

static struct desk_client *session_of(uint64_t process)
{
	return registered(desk_client(&d, "sdc", GUID, process), GUID);
}

static uint64_t mapped_volume(const char *name)
{
	uint64_t volume;

	assert_int_equal(add_volume(&d.c, name, d.c.pool, 8 << 20, true), 0);
	volume = d.c.res.id;
	assert_int_equal(map_volume(&d.c, volume, sdc, false), 0);
	return volume;
}

static uint64_t epoch_of(uint64_t volume)
{
	return mdm_find_mapping(d.c.st, volume, sdc)->epoch;
}

static int ask(struct desk_client *c, uint64_t volume, uint64_t renews)
{
	Pb__Request req = PB__REQUEST__INIT;
	Pb__OpenVolume open = PB__OPEN_VOLUME__INIT;

	open.volume_id = volume;
	open.renews = renews;
	req.r_case = PB__REQUEST__R_OPEN_VOLUME;
	req.open_volume = &open;
	return desk_ask(c, &req);
}

static void expect_accepted(struct desk_client *c, uint64_t volume, uint64_t renews)
{
	uint64_t before = epoch_of(volume);

	assert_int_equal(ask(c, volume, renews), -1);
	desk_pass(&d, ANSWER_MS);
	assert_int_equal(c->reply->r_case, PB__REPLY__R_OPEN_VOLUME);
	assert_true(epoch_of(volume) > before);
	assert_false(c->closed);
}

static void expect_overtaken(struct desk_client *c, uint64_t volume, uint64_t renews)
{
	unsigned before = d.of_case[PB__COMMAND__C_OPEN];

	assert_int_equal(ask(c, volume, renews), ASH_E_STALE);
	assert_int_equal(d.of_case[PB__COMMAND__C_OPEN], before);
	assert_true(c->closed);
}

static void no_retry_of_a_dead_process_fences_its_successor(void **state)
{
	expect_accepted(first, v1, 0);
	expect_accepted(session_of(2), v1, 0);
	for (unsigned retry = 0; retry < 3; retry++)
		expect_overtaken(first, v1, 0);
}

static void a_live_process_takes_the_volume_back_on_a_new_session(void **state)
{
	struct desk_client *older = session_of(1), *newer = session_of(2);

	expect_accepted(newer, v1, 0);
	expect_overtaken(older, v1, 0);
	desk_hang_up(older);
	expect_accepted(session_of(1), v1, 0);
}

static void the_successor_may_have_connected_first(void **state)
{
	struct desk_client *dead = session_of(2);

	expect_accepted(first, v1, 0);
	expect_overtaken(dead, v1, 0);
}

static void a_late_registration_does_not_make_a_session_new(void **state)
{
	struct desk_client *dead = desk_client(&d, "sdc", GUID, 1);

	expect_accepted(session_of(2), v1, 0);
	expect_overtaken(registered(dead, GUID), v1, 0);
}

/* The kernel client's devices outlive the session of their agent. */
static void an_open_in_the_log_counts_even_without_its_session(void **state)
{
	struct desk_client *successor = session_of(2);

	d.hold = true;
	assert_int_equal(ask(successor, v1, 0), -1);
	expect_overtaken(first, v1, 0);
	desk_hang_up(successor);
	expect_overtaken(first, v1, 0);
	d.hold = false;
	desk_run(&d);
}

/* Otherwise the successor would reconnect for as long as the log stalls. */
static void an_open_in_the_log_is_older_than_a_later_session(void **state)
{
	struct desk_client *successor;

	d.hold = true;
	assert_int_equal(ask(first, v1, 0), -1);
	successor = session_of(2);
	assert_int_equal(ask(successor, v1, 0), -1);
	d.hold = false;
	desk_pass(&d, ANSWER_MS);
	assert_int_equal(successor->reply->open_volume->epoch, epoch_of(v1));
	assert_false(successor->closed);
}

static void an_open_under_another_leader_counts(void **state)
{
	mdm_service_role(d.svc, false, NULL);
	assert_int_equal(open_volume(&d.c, v1, sdc), 0);
	mdm_service_role(d.svc, true, "127.0.0.1:6611");
	expect_overtaken(first, v1, 0);
}

static void a_late_renewal_does_not_fence_its_repetition(void **state)
{
	uint64_t epoch;

	expect_accepted(first, v1, 0);
	epoch = epoch_of(v1);
	expect_accepted(session_of(78), v1, epoch);
	expect_overtaken(first, v1, epoch);
}

static void the_renewal_of_a_replaced_open_is_refused_for_good(void **state)
{
	uint64_t epoch;

	expect_accepted(first, v1, 0);
	epoch = epoch_of(v1);
	expect_accepted(session_of(2), v1, 0);
	assert_int_equal(ask(first, v1, epoch), ASH_E_DENIED);
	assert_false(first->closed);
}

static void processes_with_different_volumes_are_not_disturbed(void **state)
{
	struct desk_client *second = session_of(2);
	uint64_t v2 = mapped_volume("v2");

	d.hold = true;
	assert_int_equal(ask(first, v1, 0), -1);
	assert_int_equal(ask(first, v1, 0), -1);
	assert_int_equal(ask(second, v2, 0), -1);
	d.hold = false;
	desk_pass(&d, ANSWER_MS);
	for (unsigned round = 0; round < 3; round++) {
		expect_accepted(first, v1, 0);
		expect_accepted(second, v2, 0);
		expect_accepted(first, v1, epoch_of(v1));
	}
}

static void a_session_remembers_only_its_current_opens(void **state)
{
	expect_accepted(first, v1, 0);
	for (unsigned i = 0; i < 20; i++) {
		uint64_t volume = mapped_volume("v2");

		expect_accepted(first, volume, 0);
		expect_accepted(first, volume, 0);
		assert_int_equal(unmap_volume(&d.c, volume, sdc, true), 0);
		assert_int_equal(remove_object(&d.c, PB__KIND__KIND_VOLUME, volume, true), 0);
		assert_in_range(first->s->own_epochs.count, 1, 4);
	}
	expect_accepted(first, v1, 0);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(no_retry_of_a_dead_process_fences_its_successor),
		TEST(a_live_process_takes_the_volume_back_on_a_new_session),
		TEST(the_successor_may_have_connected_first),
		TEST(a_late_registration_does_not_make_a_session_new),
		TEST(an_open_in_the_log_counts_even_without_its_session),
		TEST(an_open_in_the_log_is_older_than_a_later_session),
		TEST(an_open_under_another_leader_counts),
		TEST(a_late_renewal_does_not_fence_its_repetition),
		TEST(the_renewal_of_a_replaced_open_is_refused_for_good),
		TEST(processes_with_different_volumes_are_not_disturbed),
		TEST(a_session_remembers_only_its_current_opens),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
