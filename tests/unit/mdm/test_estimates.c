// SPDX-License-Identifier: MIT
/* The leader's part of estimates, with SDSs that report what a test says. */
#include "common/base/gate.h"
#include "mdm/core/control/estimates/planning.h"
#include "seal_desk.h"

#define SERVERS 4U
#define GIB (1ULL << 30)

static struct seal_desk desk;
static Pb__SampleReport reports[SERVERS];

static int set_up(void **state)
{
	seal_open(&desk, SERVERS);
	seal_pass(&desk, 500);
	return 0;
}

static int tear_down(void **state)
{
	desk_close(&desk.d);
	return 0;
}

/* What the first SDS is told; NULL if nothing. */
static const Pb__SampleOrder *order(void)
{
	Pb__HeartbeatReply reply = PB__HEARTBEAT_REPLY__INIT;

	estimate_tell_sds(desk.d.svc, mdm_sds(desk.d.c.st, desk.d.c.sds[0]), &reply);
	assert_in_range(reply.n_sample_orders, 0, 1);
	return reply.n_sample_orders ? reply.sample_orders[0] : NULL;
}

/* Return: the reply, which comes within a second; NULL after an error. */
static const Pb__Estimate *ask(uint32_t level, uint64_t id)
{
	Pb__EstimateRequest r = PB__ESTIMATE_REQUEST__INIT;
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	unsigned replies = desk.cli->replies;

	sealing.has_compression = true;
	sealing.compression = PB__COMPRESSION__COMPRESSION_ZSTD;
	sealing.compression_level = level;
	r.pool_id = seal_pool(&desk)->id;
	r.sealing = &sealing;
	r.id = id;
	req.r_case = PB__REQUEST__R_ESTIMATE;
	req.estimate = &r;
	desk_ask(desk.cli, &req);
	for (unsigned ms = 0; ms < 1200 && desk.cli->replies == replies; ms += 100)
		desk_pass(&desk.d, 100);
	assert_int_equal(desk.cli->replies, replies + 1);
	return desk.cli->reply->r_case == PB__REPLY__R_ESTIMATE ? desk.cli->reply->estimate : NULL;
}

/* The first @servers complete the order. Each leads @pgs of 100, with 1 GiB of shards. */
static void complete(unsigned servers, uint32_t pgs, uint64_t error_bytes)
{
	for (unsigned i = 0; i < servers; i++) {
		pb__sample_report__init(&reports[i]);
		reports[i].id = order()->id;
		reports[i].sampled_chunks = reports[i].samples = order()->samples;
		reports[i].pgs = pgs;
		reports[i].pg_count = 100;
		reports[i].shard_bytes = GIB;
		reports[i].error_bytes = error_bytes;
		desk_servers[i].stats.sample = &reports[i];
	}
}

static void the_sample_doubles_until_its_error_is_small(void **state)
{
	uint64_t id = ask(1, 0)->id;
	const Pb__Estimate *e;

	assert_int_equal(order()->samples, 64);
	complete(SERVERS, 25, GIB / 10);
	assert_false(ask(1, id)->done);
	assert_int_equal(order()->samples, 128);
	complete(SERVERS, 25, GIB / 32);
	e = ask(1, id);
	assert_true(e->done);
	assert_int_equal(e->predicted_bytes, SERVERS * GIB);
	assert_in_range(e->margin_bytes, GIB * 0.122, GIB * 0.123);
	assert_int_equal(e->sampled_chunks, SERVERS * 128);
	assert_null(order());
	assert_true(ask(1, id)->done);
	assert_false(ask(1, 0)->done);
}

static void an_estimate_ends_when_nobody_asks(void **state)
{
	uint64_t id = ask(1, 0)->id;

	desk_pass(&desk.d, 9000);
	assert_non_null(order());
	desk_pass(&desk.d, 2000);
	assert_null(order());
	assert_int_not_equal(ask(1, id)->id, id);
}

static void equal_requests_share_an_estimate_and_others_wait(void **state)
{
	uint64_t first = ask(1, 0)->id, second;

	assert_int_equal(ask(1, 0)->id, first);
	second = ask(9, 0)->id;
	assert_string_equal(desk.cli->reply->estimate->waiting, "another estimate of this pool");
	assert_int_equal(order()->sealing->compression_level, 1);
	ask(9, second);
	assert_string_equal(ask(9, second)->waiting, "");
	assert_int_equal(order()->sealing->compression_level, 9);
}

static void a_stalled_device_is_left_out(void **state)
{
	uint64_t id = ask(1, 0)->id;
	unsigned seconds = 0;

	complete(SERVERS - 1, 25, 0);
	while (!ask(1, id)->done)
		assert_in_range(++seconds, 1, 31);
	assert_in_range(seconds, 25, 31);
	assert_int_equal(desk.cli->reply->estimate->covered_percent, 75);
	assert_int_equal(desk.cli->reply->estimate->predicted_bytes, SERVERS * GIB);
	assert_non_null(strstr(desk.cli->reply->estimate->notes[0], "75%"));
}

static void an_incomplete_count_is_repeated_and_then_refused(void **state)
{
	uint64_t id = ask(1, 0)->id;

	for (unsigned attempt = 1; attempt < 3; attempt++) {
		complete(SERVERS, 10, 0);
		assert_false(ask(1, id)->done);
		assert_int_not_equal(order()->id, reports[0].id);
	}
	complete(SERVERS, 10, 0);
	assert_null(ask(1, id));
	SAYS(desk.cli, "only 40% of its PGs");
	assert_null(order());
}

static void levels_and_estimates_need_the_upgrade(void **state)
{
	COMMAND(cmd, c, PoolSet, POOL_SET, CMD_POOL_SET, pool_set);
	Pb__PoolSealing sealing = PB__POOL_SEALING__INIT;

	assert_null(ask(10, 0));
	SAYS(desk.cli, "outside 1..9");
	desk.d.c.st->system->features &= ~ASH_GATE_COMPRESSION_LEVELS;
	assert_null(ask(1, 0));
	SAYS(desk.cli, "ashlar system upgrade");
	sealing.compression_level = 3;
	c.pool = seal_pool(&desk)->id;
	c.sealing = &sealing;
	assert_int_equal(seal_ask(&desk, &cmd), ASH_E_UNSUPPORTED);
	assert_null(seal_pool(&desk)->sealing);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(the_sample_doubles_until_its_error_is_small),
		TEST(an_estimate_ends_when_nobody_asks),
		TEST(equal_requests_share_an_estimate_and_others_wait),
		TEST(a_stalled_device_is_left_out),
		TEST(an_incomplete_count_is_repeated_and_then_refused),
		TEST(levels_and_estimates_need_the_upgrade),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
