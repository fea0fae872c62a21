// SPDX-License-Identifier: MIT
/* The RDMA wire format and its credit rules. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>

#include <cmocka.h>

#include "common/base/prng.h"
#include "common/shared/rdma_codec.h"

static const struct ash_rdma_offer offer = {
	.fragment_bytes = 0x4100, .features = ASH_RDMA_PACKED, .credits = 8, .keys = 2};
static const char *why;

static void test_offer(void **state)
{
	static const uint8_t expected[32] = {'A', 's',	'h', 'R', 1, 1, 1, 0,
					     0,	  0x41, 0,   0,	  8, 0, 2};
	static const struct {
		uint8_t at, value;
		int result;
	} changes[] = {
		{0, 'a', -EBADMSG}, {4, 2, -EPROTONOSUPPORT}, {5, 9, 0},	 {7, 0x80, 0},
		{9, 7, -EBADMSG},   {10, 16, -EBADMSG},	      {12, 3, -EBADMSG}, {13, 4, -EBADMSG},
		{15, 4, -EBADMSG},  {31, 1, -EBADMSG},
	};
	struct ash_wire_rdma_offer wire;
	struct ash_rdma_offer decoded;

	ash_rdma_offer_encode(&offer, &wire);
	assert_memory_equal(&wire, expected, sizeof(expected));
	assert_int_equal(ash_rdma_offer_decode(&wire, 31, &decoded, &why), -EBADMSG);
	assert_int_equal(ash_rdma_offer_decode(NULL, 56, &decoded, &why), -EBADMSG);
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
		uint8_t padded[56] = {0};

		memcpy(padded, expected, sizeof(expected));
		padded[changes[i].at] = changes[i].value;
		assert_int_equal(ash_rdma_offer_decode(padded, sizeof(padded), &decoded, &why),
				 changes[i].result);
	}
}

static void test_envelope(void **state)
{
	static const uint8_t expected[24] = {2, 0,    0,    0,	  64,	0,    0,    0,
					     0, 0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff,
					     7, 0,    0,    0,	  0,	2,    0,    0};
	static const struct {
		uint8_t at, value;
		const char *why;
	} changes[] = {
		{0, 0, "plain"},	{0, 3, "direction"},	 {0, 4, "unknown"},
		{1, 1, "reserved"},	{2, 1, "more credits"},	 {4, 65, "length"},
		{8, 1, "out of range"}, {21, 0, "out of range"},
	};
	struct ash_rdma_envelope env = {.kind = ASH_RDMA_SINK,
					.length = 64,
					.address = -512ull,
					.key = 7,
					.keyed_bytes = 512};
	struct ash_hdr h = {.op = ASH_OP_READ, .length = 512};
	struct ash_rdma_flow initiator, target;
	struct ash_wire_rdma_envelope wire;

	assert_false(ash_rdma_flow_init(&initiator, &offer, &offer, false, &why));
	assert_false(ash_rdma_flow_init(&target, &offer, &offer, true, &why));
	ash_rdma_flow_send(&initiator, &env, &wire);
	assert_memory_equal(&wire, expected, sizeof(expected));
	for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) {
		uint8_t bytes[88];

		memcpy(bytes, expected, sizeof(expected));
		bytes[changes[i].at] = changes[i].value;
		assert_int_equal(ash_rdma_flow_receive(&target, bytes, 88, &env, &why), -EBADMSG);
		assert_non_null(strstr(why, changes[i].why));
	}
	assert_false(ash_rdma_flow_receive(&target, expected, 88, &env, &why));
	assert_int_equal(target.peer_credits, 7);
	assert_false(ash_rdma_keyed_check(&env, &h, &why));
	h.flags = ASH_F_RELAY;
	assert_int_equal(ash_rdma_keyed_check(&env, &h, &why), -EBADMSG);
	h = (struct ash_hdr){.op = ASH_OP_WRITE, .length = 512};
	assert_int_equal(ash_rdma_keyed_check(&env, &h, &why), -EBADMSG);
}

struct side {
	struct ash_rdma_flow flow;
	struct ash_wire_rdma_envelope arrived[64];
	unsigned head, tail, held, to_send;
};

/* Return: false if the chosen action is not possible now. */
static bool act(struct side *self, struct side *other, uint64_t action)
{
	struct ash_rdma_envelope env = {.length = self->to_send && self->flow.credits};

	if (action == 0 && (env.length || ash_rdma_flow_update_due(&self->flow))) {
		assert_true(other->tail - other->head + other->held <
			    other->flow.local.credits + ASH_RDMA_UPDATE_BUFFERS);
		ash_rdma_flow_send(&self->flow, &env, &other->arrived[other->tail++ % 64]);
		self->to_send -= env.length;
	} else if (action == 1 && self->head != self->tail) {
		const struct ash_wire_rdma_envelope *wire = &self->arrived[self->head++ % 64];

		assert_false(ash_rdma_flow_receive(
			&self->flow, wire, sizeof(*wire) + ash_get32(wire->length), &env, &why));
		self->held += env.length;
	} else if (action == 2 && self->held) {
		self->held--;
		ash_rdma_flow_reposted(&self->flow);
	} else {
		return false;
	}
	return true;
}

/* Under random schedules every SEND finds a buffer, all data arrives, and updates stop. */
static void test_credits_neither_overrun_nor_deadlock(void **state)
{
	struct ash_prng rng;

	ash_prng_seed(&rng, 1);
	for (unsigned run = 0; run < 2000; run++) {
		struct side side[2] = {{.to_send = 200}, {.to_send = ash_prng_below(&rng, 200)}};
		struct ash_rdma_offer a = offer, b = offer;

		a.credits = 4 + ash_prng_below(&rng, 30);
		b.credits = 4 + ash_prng_below(&rng, 30);
		assert_false(ash_rdma_flow_init(&side[0].flow, &a, &b, false, &why));
		assert_false(ash_rdma_flow_init(&side[1].flow, &b, &a, true, &why));
		for (unsigned impossible = 0; impossible != 0x3f;) {
			uint64_t pick = ash_prng_below(&rng, 6),
				 burst = 1 + ash_prng_below(&rng, 12);

			impossible |= 1u << pick;
			while (burst-- && act(&side[pick % 2], &side[1 - pick % 2], pick / 2))
				impossible = 0;
		}
		assert_int_equal(side[0].to_send + side[1].to_send, 0);
		assert_int_equal(side[0].flow.credits + side[1].flow.owed, b.credits);
	}
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(test_offer),
		cmocka_unit_test(test_envelope),
		cmocka_unit_test(test_credits_neither_overrun_nor_deadlock),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
