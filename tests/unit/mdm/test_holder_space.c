// SPDX-License-Identifier: MIT
/* The free space of holders in heartbeat replies. */
#include "desk.h"
#include "proto/mgmt/session.pb-c.h"

#define MIB (1ull << 20)

/* The numbers and the pool's holders are set directly: the commands have tests of their own. */
static void prepare(struct desk *d)
{
	desk_cluster(d, 3);
	for (unsigned i = 0; i < 3; i++) {
		Pb__DeviceStats *stats = &desk_servers[i].stats;

		((Pb__Device *)mdm_device(d->c.st, d->c.dev[i]))->number = i < 2 ? 7 + i : 0;
		pb__device_stats__init(stats);
		stats->device = d->c.dev[i];
		stats->free = 500 * MIB;
		stats->kept = i ? 600 * MIB : 100 * MIB;
	}
}

/* Return: the replies of ten seconds that had the list. */
static unsigned count_lists(struct desk *d)
{
	const struct desk_client *c = desk_servers[0].c;
	unsigned lists = 0;

	for (unsigned ms = 0; ms < 10000; ms += 10) {
		unsigned replies = c->replies;
		const Pb__HeartbeatReply *hb;

		desk_pass(d, 10);
		hb = c->reply->heartbeat;
		if (c->replies == replies || !hb->n_holder_numbers)
			continue;
		assert_true(hb->n_holder_numbers == 2 && hb->n_holder_free_bytes == 2);
		assert_true(hb->holder_numbers[0] == 7 && hb->holder_free_bytes[0] == 400 * MIB);
		assert_true(hb->holder_numbers[1] == 8 && hb->holder_free_bytes[1] == 0);
		lists++;
	}
	return lists;
}

static void the_list_is_sent_every_two_seconds_while_a_pool_seals(void **state)
{
	Pb__Sealing sealing = PB__SEALING__INIT;
	struct desk d;
	Pb__Pool *pool;

	prepare(&d);
	assert_int_equal(count_lists(&d), 0);
	pool = (Pb__Pool *)mdm_pool(d.c.st, d.c.pool);
	sealing.erasure_code = "1+1";
	sealing.holders = &d.c.pool;
	sealing.n_holders = 1;
	pool->sealing = &sealing;
	assert_in_range(count_lists(&d), 4, 5);
	pool->sealing = NULL;
	desk_close(&d);
}

int main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(the_list_is_sent_every_two_seconds_while_a_pool_seals),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
