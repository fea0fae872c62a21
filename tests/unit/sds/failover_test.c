// SPDX-License-Identifier: MIT
/* The two sides of a failover in a PG with three replicas: the old primary and the new one. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "common/base/gate.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/side.h"

static struct side *start(struct wire *client, uint8_t primary)
{
	struct side *x = side_new(primary);
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map pb = PB__MAP__INIT;
	uint8_t uuid[16] = {1};

	client_init(client, x);
	reconcile_init(&x->s);
	system.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	system.features = ASH_GATE_REPLICAS;
	pb.base_version = EPOCH;
	system.version = pb.version = EPOCH + 1;
	pb.system = &system;
	assert_int_equal(ash_map_apply(x->s.map, &pb, NULL), 0);
	third_copy(x, ASH_REPLICA_IN_SYNC, EPOCH);
	return x;
}

/* Runs for @ms of simulated time, without any reply from another SDS. */
static void pass(struct side *x, unsigned ms)
{
	for (unsigned i = 0; i < ms; i++) {
		x->w.now_ns += MS;
		ash_timers_run(x->s.port->timers, x->w.now_ns);
		while (op_store_busy(&x->pg, &x->dev))
			assert_true(simworld_step(&x->w));
		reconcile_turn(&x->s);
		pg_turn(&x->s);
		op_turn(&x->s);
	}
}

static void acknowledge(struct sds_preq *preq)
{
	assert_true(preq_out(preq));
	preq_cancel(preq);
	preq->answered(preq, &(struct ash_msg){.h.status = ASH_ST_OK});
}

/* Completes the reply to @client. Returns its status, or -1 if there is none. */
static int take_status(struct wire *client)
{
	int status;

	if (!client->answer)
		return -1;
	status = client->answer->h.status;
	client->answer->sent(client->answer);
	return status;
}

static void a_new_primary_serves_only_after_reconciliation(void **state)
{
	struct ash_msg read = {.h = {.op = ASH_OP_READ,
				     .node = NODE,
				     .mark = EPOCH,
				     .gen = EPOCH + 1,
				     .offset = CHUNK * (uint64_t)ASH_CHUNK_BYTES,
				     .length = ASH_BLOCK_BYTES}};
	struct wire client;
	struct side *x = start(&client, 1);
	struct sds_preq *rewrite, *changes = &x->s.repair->reconciles.job[0].preq;
	struct sds_change interrupted = {.node = NODE,
					 .chunk = CHUNK,
					 .gen = EPOCH,
					 .device = MINE,
					 .number = 1,
					 .blocks = 1};

	/* The old primary's last change has not reached the third replica. */
	change_log_add(&x->pg.log, &interrupted);
	x->row.primary = 0;
	other_leaves(x, EPOCH + 1);
	lease_granted(&peer_get(&x->s, 3, 0)->lease, sds_now(&x->s),
		      ash_real_at(sds_now(&x->s) + 100 * SEC), 0, 0);
	session_message(&client.ses, &read);
	pass(x, 1000);
	assert_null(client.answer);

	acknowledge(changes); /* an empty log */
	pass(x, 1000);
	assert_null(client.answer);

	rewrite = &x->s.repair->reconciles.job[0].op->change.slot[0].preq;
	acknowledge(rewrite);
	pass(x, 1000);
	assert_int_equal(take_status(&client), ASH_ST_OK);
	reconcile_free_all(&x->s);
	side_free(x);
}

static void on_stored(struct sds_store_op *op, int status)
{
	on_end(op->owner, status);
}

static struct side *start_failover(struct wire *client)
{
	struct side *x = start(client, 1);

	x->row.primary = 0;
	other_leaves(x, EPOCH + 1);
	pass(x, 1000);
	return x;
}

static void a_secondary_whose_log_cannot_be_compared_is_dropped(void **state)
{
	struct wire client;
	struct side *x = start_failover(&client);
	struct sds_preq *changes = &x->s.repair->reconciles.job[0].preq;
	uint8_t fragment = 0;

	preq_cancel(changes);
	changes->answered(changes, &(struct ash_msg){.data = &fragment, .data_bytes = 1});
	pass(x, 1000);
	assert_int_equal(x->pg.phase, PG_RECONCILING);
	assert_int_equal(x->pg.want.action, PB__PG_ACTION__PG_DROP);
	assert_int_equal(x->pg.want.device, THIRD);
	reconcile_free_all(&x->s);
	side_free(x);
}

static void a_new_primary_that_cannot_read_an_interrupted_write_leaves(void **state)
{
	struct wire client;
	struct side *x = start_failover(&client);
	struct sds_store_op write = {.kind = SDS_STORE_WRITE,
				     .node = NODE,
				     .chunk = CHUNK,
				     .blocks = BLOCKS,
				     .data = x->data,
				     .crc = x->crc,
				     .buf_index = -1,
				     .done = on_stored,
				     .owner = x};

	fill(x, 9);
	sds_store_submit(x->dev.store, &write);
	assert_int_equal(wait_for(x), 0);
	simdisk_medium_error(x->disk, x->at);
	change_log_add(&x->pg.log, &(struct sds_change){.node = NODE,
							.chunk = CHUNK,
							.gen = EPOCH,
							.device = MINE,
							.number = 1,
							.blocks = 1});
	acknowledge(&x->s.repair->reconciles.job[0].preq);
	pass(x, 1000);
	expect_to_leave(x);
	reconcile_free_all(&x->s);
	side_free(x);
}

/* Applies the request to a secondary's change log, as it would be sent now. */
static void log_request(struct sds_change_log *log, struct sds_preq *preq)
{
	uint32_t number, lag;

	preq->prepare(preq);
	number = (uint32_t)(preq->msg.h.mark >> 32);
	lag = (uint32_t)preq->msg.h.mark;
	if (lag != ASH_NO_WATERMARK)
		change_log_trim(log, EPOCH, number - lag);
	change_log_add(log, &(struct sds_change){.node = NODE,
						 .chunk = CHUNK,
						 .gen = EPOCH,
						 .device = OTHER,
						 .number = number,
						 .blocks = BLOCKS});
}

static void complete_change(struct side *x, struct sds_op *op)
{
	for (unsigned i = 0; i < 2; i++)
		acknowledge(&op->change.slot[i].preq);
	wait_for(x);
}

/* Only the second replica gets the first write, so its log must show it to the next primary. */
static void a_change_that_the_primary_gave_up_stays_in_the_log(void **state)
{
	struct sds_change_log log = {.term_gen = EPOCH, .active = true};
	struct wire client;
	struct side *x = start(&client, 0);
	struct sds_op *first, *second;

	assert_int_equal(x->pg.phase, PG_SERVING);
	complete_change(x, begin_change(x, 0, 9));
	x->bad = x->at; /* the second write lies beside it */
	x->error = -EIO;
	first = begin_change(x, 0, 10);
	log_request(&log, &first->change.slot[0].preq);
	second = begin_change(x, BLOCKS, 11);
	wait_for(x);
	expect_to_leave(x);
	assert_ptr_equal(ash_list_first(&x->pg.inflight, struct sds_op, begun), second);

	log_request(&log, &second->change.slot[0].preq);
	assert_int_equal(log.count, 2);
	complete_change(x, second);
	change_log_clear(&log);
	side_free(x);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_new_primary_serves_only_after_reconciliation),
		cmocka_unit_test(a_secondary_whose_log_cannot_be_compared_is_dropped),
		cmocka_unit_test(a_new_primary_that_cannot_read_an_interrupted_write_leaves),
		cmocka_unit_test(a_change_that_the_primary_gave_up_stays_in_the_log),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
