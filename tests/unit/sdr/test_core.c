// SPDX-License-Identifier: MIT
/* Frames, compression, pacing, the schedule, and the checks on what a peer sends. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/prng.h"
#include "sdr/core/frame.h"
#include "sdr/core/offer.h"
#include "sdr/core/plan.h"

#define MIB (1U << 20)
#define SECOND_NS 1000000000ULL

static int decode(uint32_t type, uint32_t bytes)
{
	uint8_t header[SDR_FRAME_HEADER_BYTES];
	struct sdr_frame frame = {0};
	int status;

	sdr_frame_encode((struct sdr_frame){type, bytes}, header);
	assert_int_equal(header[0], type);
	status = sdr_frame_decode(header, &frame);
	assert_true(status || (frame.type == type && frame.bytes == bytes));
	return status;
}

static void frames_have_a_known_type_and_a_bounded_size(void **state)
{
	assert_int_equal(decode(SDR_FRAME_DATA, SDR_FRAME_MAX_BYTES), 0);
	assert_int_equal(decode(SDR_FRAME_END, 0), 0);
	assert_int_equal(decode(SDR_FRAME_DATA, SDR_FRAME_MAX_BYTES + 1), -EBADMSG);
	assert_int_equal(decode(SDR_FRAME_END, 1), -EBADMSG);
	assert_int_equal(decode(0, 0), -EBADMSG);
	assert_int_equal(decode(SDR_FRAME_END + 1, 0), -EBADMSG);
}

static void compression_skips_random_data_and_resumes_after_it(void **state)
{
	static uint8_t data[2 * SDR_FRAME_MAX_BYTES], packed[sizeof(data)], plain[sizeof(data)];
	struct sdr_codec codec = {0};
	struct ash_prng rng;
	size_t bytes;

	ash_prng_seed(&rng, 1);
	for (size_t i = 0; i < SDR_FRAME_MAX_BYTES; i++)
		data[i] = (uint8_t)ash_prng_below(&rng, 256);
	for (int i = 0; i < 2; i++)
		assert_int_equal(sdr_compress(&codec, data, SDR_FRAME_MAX_BYTES, packed), 0);
	memset(data + SDR_FRAME_MAX_BYTES / 2, 7, SDR_FRAME_MAX_BYTES / 2);
	bytes = sdr_compress(&codec, data, SDR_FRAME_MAX_BYTES, packed);
	assert_in_range(bytes, 1, SDR_FRAME_MAX_BYTES * 0.51);
	assert_int_equal(sdr_decompress(&codec, packed, bytes, plain), SDR_FRAME_MAX_BYTES);
	assert_memory_equal(data, plain, SDR_FRAME_MAX_BYTES);
	assert_int_equal(sdr_decompress(&codec, packed, bytes - 1, plain), -EBADMSG);

	bytes = sdr_compress(&codec, data, SDR_FRAME_MAX_BYTES + 1, packed);
	assert_int_equal(sdr_decompress(&codec, packed, bytes, plain), -EBADMSG);
	sdr_codec_done(&codec);
}

static void the_bandwidth_limit_saves_up_only_a_short_burst(void **state)
{
	uint64_t clock_ns = 0, now_ns = 100 * SECOND_NS, last_ns = 0;

	for (int i = 0; i <= 160; i++)
		last_ns = sdr_rate_take(&clock_ns, now_ns, MIB, MIB / 16);
	assert_in_range(last_ns - now_ns, SECOND_NS * 99 / 10, SECOND_NS * 10);
	assert_int_equal(sdr_rate_take(&clock_ns, now_ns, 0, MIB), 0);
	assert_in_range(sdr_rate_take(&clock_ns, now_ns, MIB, MIB), 1, now_ns);
	assert_true(sdr_backoff_ms(0) < sdr_backoff_ms(1));
	assert_int_equal(sdr_backoff_ms(8), sdr_backoff_ms(~0U));
}

/* A source with an RPO of a minute. Point 1 is delivered, and point 2 has a second volume. */
static Pb__ReplicationGroup *make_source(size_t points)
{
	Pb__PointVolume entries[] = {PB__POINT_VOLUME__INIT, PB__POINT_VOLUME__INIT};
	Pb__RecoveryPoint point[] = {PB__RECOVERY_POINT__INIT, PB__RECOVERY_POINT__INIT};
	Pb__ReplicationMember member = PB__REPLICATION_MEMBER__INIT, *members = &member;
	Pb__PointVolume *volumes[] = {&entries[0], &entries[1]};
	Pb__RecoveryPoint *list[] = {&point[0], &point[1]};
	Pb__ReplicationGroup g = PB__REPLICATION_GROUP__INIT;

	for (size_t i = 0; i < 2; i++) {
		entries[i].key = 10 + i;
		entries[i].size = MIB;
		point[i].id = point[i].number = point[i].n_volumes = i + 1;
		point[i].volumes = volumes;
		point[i].unix_ms = 1000000;
	}
	g.uid = g.common = g.n_members = 1;
	g.members = &members;
	g.rpo_s = 60;
	g.points = list;
	g.last_number = g.n_points = points;
	return ash_pb_clone(&g);
}

static void a_point_is_due_every_half_rpo_while_the_peer_can_take_it(void **state)
{
	Pb__ReplicationGroup *g = make_source(1);
	Pb__GroupView target = sdr_group_view(g, ""), *list = &target;
	Pb__PeerView view = PB__PEER_VIEW__INIT;

	target.role = PB__REPLICATION_ROLE__REPLICATION_TARGET;
	view.groups = &list;
	view.n_groups = 1;
	assert_int_equal(sdr_plan(g, &view, 1029999).action, SDR_IDLE);
	assert_int_equal(sdr_plan(g, &view, 1030000).command.op, PB__SDR_OP__SDR_TAKE);
	/* The cluster time was set back. */
	assert_int_equal(sdr_plan(g, &view, 900000).command.op, PB__SDR_OP__SDR_TAKE);
	assert_int_equal(sdr_plan(g, NULL, 1030000).action, SDR_IDLE);
	target.paused = true;
	assert_int_equal(sdr_plan(g, &view, 1030000).action, SDR_IDLE);
	view.n_groups = 0;
	assert_int_equal(sdr_plan(g, &view, 1030000).action, SDR_IDLE);
	ash_pb_free(g);
}

static bool attaches(const Pb__ReplicationGroup *g, const Pb__Offer *offer,
		     const Pb__ReplicationTransfer *wanted)
{
	Pb__CmdSdr *c = sdr_offer_attach(g, offer, wanted);
	bool fits = c != NULL;

	ash_pb_free(c);
	return fits;
}

static void the_target_gets_only_what_was_offered(void **state)
{
	Pb__ReplicationGroup *g = make_source(2);
	Pb__Offer *offer = sdr_offer_make(g, 1000500);
	Pb__CmdSdr *begin = sdr_offer_begin(g, offer, 7);
	Pb__ReplicationTransfer *wanted = begin->transfer;
	Pb__TransferVolume *added = wanted->volumes[1];

	assert_true(sdr_offer_is_valid(offer) && offer->age_ms == 500);
	assert_true(wanted->base_point == 1 && wanted->volumes[0]->incremental);
	assert_true(!added->incremental && attaches(g, offer, wanted));
	assert_false(attaches(g, offer, NULL));
	added->incremental = true;
	assert_false(attaches(g, offer, wanted));
	added->incremental = false;
	added->done_bytes = 512;
	assert_false(attaches(g, offer, wanted));
	added->done_bytes = 2UL * MIB;
	assert_false(attaches(g, offer, wanted));
	added->done_bytes = 0;
	added->key++;
	assert_false(attaches(g, offer, wanted));
	ash_pb_free(begin);
	ash_pb_free(offer);
	ash_pb_free(g);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(frames_have_a_known_type_and_a_bounded_size),
		cmocka_unit_test(compression_skips_random_data_and_resumes_after_it),
		cmocka_unit_test(the_bandwidth_limit_saves_up_only_a_short_burst),
		cmocka_unit_test(a_point_is_due_every_half_rpo_while_the_peer_can_take_it),
		cmocka_unit_test(the_target_gets_only_what_was_offered),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
