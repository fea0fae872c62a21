// SPDX-License-Identifier: MIT
/* The leader's part of roll calls. The test sends every heartbeat itself. */
#include "desk.h"

#define SERVERS 3U

static struct desk desk;
static struct desk_client *cli;

static int set_up(void **state)
{
	desk_cluster(&desk, SERVERS);
	cli = desk_client(&desk, "cli", 900, 901);
	for (unsigned i = 0; i < SERVERS; i++)
		desk_servers[i].alive = false;
	return 0;
}

static int tear_down(void **state)
{
	desk_close(&desk);
	return 0;
}

/* Return: the number that the SDS is to answer. */
static uint64_t beat_as(unsigned server, uint64_t answer, bool knows_roll_calls)
{
	struct desk_server *s = &desk_servers[server];
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Heartbeat hb = PB__HEARTBEAT__INIT;

	hb.sds = s->id;
	hb.session = mdm_sds(desk.c.st, s->id)->session;
	hb.knows_roll_calls = knows_roll_calls;
	hb.roll_call = answer;
	req.r_case = PB__REQUEST__R_HEARTBEAT;
	req.heartbeat = &hb;
	assert_int_equal(desk_ask(s->c, &req), 0);
	return s->c->reply->heartbeat->roll_call;
}

static uint64_t beat(unsigned server, uint64_t answer)
{
	return beat_as(server, answer, true);
}

static void answer(unsigned server)
{
	for (uint64_t asked = beat(server, 0); asked;)
		asked = beat(server, asked);
}

static void answer_all(void)
{
	for (unsigned i = 0; i < SERVERS; i++)
		answer(i);
}

/* NULL after an error. */
static const Pb__RollCallReply *call(uint64_t number)
{
	Pb__RollCall body = PB__ROLL_CALL__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	unsigned replies = cli->replies;

	body.number = number;
	req.r_case = PB__REQUEST__R_ROLL_CALL;
	req.roll_call = &body;
	desk_ask(cli, &req);
	desk_pass(&desk, 60);
	assert_int_equal(cli->replies, replies + 1);
	return cli->reply->r_case == PB__REPLY__R_ROLL_CALL ? cli->reply->roll_call : NULL;
}

static void it_names_those_who_have_not_answered(void **state)
{
	uint64_t number = call(0)->number;

	assert_int_equal(call(number)->n_missing, SERVERS);
	answer(0);
	answer(2);
	assert_int_equal(beat(1, 0), number);
	assert_int_equal(beat(1, number + 1), number);
	assert_int_equal(call(number)->n_missing, 1);
	assert_non_null(strstr(cli->reply->roll_call->missing[0],
			       mdm_sds(desk.c.st, desk_servers[1].id)->name));
	assert_int_equal(beat(1, number), 0);
	assert_true(call(number)->done);
	assert_int_equal(cli->reply->roll_call->number, number);
}

static void an_answer_does_not_count_for_a_later_call(void **state)
{
	uint64_t first = call(0)->number, second;

	for (unsigned i = 0; i < SERVERS; i++)
		assert_int_equal(beat(i, 0), first);
	second = call(0)->number;
	for (unsigned i = 0; i < SERVERS; i++)
		assert_int_equal(beat(i, first), second);
	assert_true(call(first)->done);
	assert_false(call(second)->done);
	answer_all();
	assert_true(call(second)->done);
}

static void the_others_answer_again_after_a_failure(void **state)
{
	uint64_t number = call(0)->number;

	for (unsigned i = 0; i < 50 && mdm_sds(desk.c.st, desk_servers[2].id)->up; i++) {
		answer(0);
		answer(1);
		desk_pass(&desk, 200);
	}
	assert_int_equal(call(number)->n_missing, 2);
	answer(0);
	answer(1);
	assert_true(call(number)->done);
	assert_int_not_equal(cli->reply->roll_call->number, number);
}

static void a_new_leadership_does_not_confirm_an_old_number(void **state)
{
	uint64_t number = call(0)->number;

	answer_all();
	assert_true(call(number)->done);
	mdm_service_role(desk.svc, false, NULL);
	mdm_service_role(desk.svc, true, NULL);
	call(0);
	answer_all();
	assert_false(call(number)->done);
	assert_int_not_equal(cli->reply->roll_call->number, number);
}

static void an_older_sds_is_refused(void **state)
{
	uint64_t number = call(0)->number;

	beat_as(1, 0, false);
	assert_null(call(number));
	assert_int_equal(cli->reply->error->code, ASH_E_STATE);
	SAYS(cli, mdm_sds(desk.c.st, desk_servers[1].id)->name);
}

int main(void)
{
#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)
	const struct CMUnitTest tests[] = {
		TEST(it_names_those_who_have_not_answered),
		TEST(an_answer_does_not_count_for_a_later_call),
		TEST(the_others_answer_again_after_a_failure),
		TEST(a_new_leadership_does_not_confirm_an_old_number),
		TEST(an_older_sds_is_refused),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
