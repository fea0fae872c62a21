// SPDX-License-Identifier: MIT
/* Reads at secondaries: the primary's permit and delays, and what a secondary refuses. */
#include <errno.h>
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>

#include "proto/mgmt/replication.pb-c.h"
#include "tests/unit/rule_switch.h"
#include "tests/unit/sds/side.h"

#define LEASE_MS 600
#define NO_REPLY (-1)
#define OTHER_SDS 2
#define THIRD_SDS 3

struct rig {
	struct side *x;
	struct wire client, other;
	struct ash_msg read, write;
	uint64_t epoch, mapping_version;
	struct ash_hdr reply;
};

/* A new map, in which the client's mapping has changed. */
static void remap(struct rig *r, bool shared, bool reopened)
{
	Pb__Mapping mapping = PB__MAPPING__INIT, *mappings = &mapping;
	Pb__System system = PB__SYSTEM__INIT;
	Pb__Map pb = PB__MAP__INIT;

	pb.base_version = ash_map_version(r->x->s.map);
	pb.version = system.version = mapping.version = r->mapping_version = pb.base_version + 1;
	system.lease_ms = LEASE_MS;
	system.op_deadline_ms = 5000;
	system.replica_reads = true;
	mapping.id = 1;
	mapping.volume = mapping.node = NODE;
	mapping.sdc = r->client.sender.id;
	mapping.epoch = r->epoch = reopened ? pb.version : r->epoch;
	mapping.shared = shared;
	pb.system = &system;
	pb.mappings = &mappings;
	pb.n_mappings = 1;
	assert_int_equal(ash_map_apply(r->x->s.map, &pb, NULL), 0);
}

static void hold_lease_of(struct rig *r, uint64_t sds)
{
	lease_granted(&peer_get(&r->x->s, sds, 0)->lease, sds_now(&r->x->s),
		      ash_real_at(sds_now(&r->x->s) + 100 * SEC), 0, 0);
}

static void grant_lease_to(struct rig *r, uint64_t sds, uint64_t its_version)
{
	struct sds_lease *lease = &peer_get(&r->x->s, sds, 0)->lease;

	lease_book(lease, sds, 77, sds_now(&r->x->s), LEASE_MS * MS);
	lease->holder_version = its_version;
}

/* @primary: 0 is this SDS. */
static void start(struct rig *r, uint8_t primary)
{
	*r = (struct rig){.x = side_new(primary), .epoch = EPOCH};
	client_init(&r->client, r->x);
	r->other = r->client;
	r->other.sender.kind = ASH_SENDER_SDS;
	r->other.ses.conn = &r->other.conn;
	r->other.ses.sender = &r->other.sender;
	r->x->s.cfg.read_confirm = SDS_CONFIRM_NONE;
	new_row(r->x, EPOCH);
	if (!primary)
		end_startup(r->x);
	remap(r, false, false);
	hold_lease_of(r, OTHER_SDS);
}

static void pass(struct rig *r, unsigned ms)
{
	struct side *x = r->x;

	for (unsigned i = 0; i < ms; i++) {
		x->w.port.turn_ns = x->w.now_ns += MS;
		while (op_store_busy(&x->pg, &x->dev))
			assert_true(simworld_step(&x->w));
		op_tick(&x->s, x->w.now_ns);
		op_turn(&x->s);
	}
}

static int take_reply(struct rig *r, struct wire *at)
{
	struct ash_msg *answer = at->answer;

	if (!answer)
		return NO_REPLY;
	at->answer = NULL;
	r->reply = answer->h;
	answer->sent(answer);
	return r->reply.status;
}

/* Of another chunk than the one that is written. @permit: 0 asks for one. */
static int read_with(struct rig *r, uint64_t permit)
{
	r->read = (struct ash_msg){.h = {.op = ASH_OP_READ,
					 .flags = ASH_F_REPLICA,
					 .node = NODE,
					 .mark = r->epoch,
					 .gen = r->x->pg.row.gen,
					 .place_version = permit,
					 .length = ASH_BLOCK_BYTES}};
	session_message(&r->client.ses, &r->read);
	pass(r, 1);
	return take_reply(r, &r->client);
}

static bool gets_permit(struct rig *r)
{
	assert_int_equal(read_with(r, 0), ASH_ST_OK);
	return (r->reply.flags & ASH_F_REPLICA) && r->reply.mark == r->mapping_version;
}

static void send_write(struct rig *r, struct wire *from, struct ash_hdr h)
{
	fill(r->x, 7);
	h.node = NODE;
	h.gen = r->x->pg.row.gen;
	h.offset = CHUNK * (uint64_t)ASH_CHUNK_BYTES;
	h.length = ASH_BLOCK_BYTES;
	r->write = (struct ash_msg){.h = h,
				    .data = r->x->data,
				    .data_bytes = ASH_BLOCK_BYTES,
				    .crc = r->x->crc,
				    .crcs = 1};
	session_message(&from->ses, &r->write);
	pass(r, 1);
}

/* The secondary does not acknowledge it. */
static void begin_write(struct rig *r)
{
	send_write(r, &r->client, (struct ash_hdr){.op = ASH_OP_WRITE, .mark = r->epoch});
	assert_int_equal(take_reply(r, &r->client), NO_REPLY);
}

/* ------------------------------------------------------------ the primary */

static void a_shared_mapping_gets_no_permit(void **state)
{
	struct rig r;

	start(&r, 0);
	assert_true(gets_permit(&r));
	remap(&r, true, false);
	assert_false(gets_permit(&r));
	side_free(r.x);
}

static void a_permit_waits_for_the_writes_of_an_earlier_open(void **state)
{
	struct rig r;

	start(&r, 0);
	begin_write(&r);
	assert_true(gets_permit(&r));
	remap(&r, false, true);
	assert_false(gets_permit(&r));
	other_leaves(r.x, r.epoch);
	pass(&r, 1); /* for the stamp */
	assert_int_equal(take_reply(&r, &r.client), ASH_ST_OK);
	assert_true(gets_permit(&r));
	side_free(r.x);
}

/* The dropped secondary may still serve the earlier open, which sees no reply to this write. */
static void a_new_open_waits_for_the_lease_of_a_dropped_secondary(void **state)
{
	struct rig r;

	start(&r, 0);
	grant_lease_to(&r, OTHER_SDS, r.mapping_version);
	remap(&r, false, true);
	begin_write(&r);
	other_leaves(r.x, r.epoch);
	pass(&r, LEASE_MS);
	assert_int_equal(take_reply(&r, &r.client), NO_REPLY);
	pass(&r, LEASE_MS);
	assert_int_equal(take_reply(&r, &r.client), ASH_ST_OK);
	side_free(r.x);
}

static void an_open_that_the_secondary_knew_does_not_wait(void **state)
{
	struct rig r;

	start(&r, 0);
	grant_lease_to(&r, OTHER_SDS, r.epoch);
	begin_write(&r);
	other_leaves(r.x, r.mapping_version);
	assert_int_equal(take_reply(&r, &r.client), NO_REPLY); /* before the stamp is durable */
	pass(&r, 1);
	assert_int_equal(take_reply(&r, &r.client), ASH_ST_OK);
	side_free(r.x);
}

/* It would go on serving without the new replica's lease. */
static void a_join_waits_for_a_secondary_with_an_older_row(void **state)
{
	struct sds_sync *sync;
	struct rig r;

	start(&r, 0);
	sync_init(&r.x->s);
	grant_lease_to(&r, OTHER_SDS, r.mapping_version - 1);
	third_copy(r.x, ASH_REPLICA_BUILDING, r.mapping_version);
	assert_true(sync_start(&r.x->s, &r.x->pg, &r.x->pg.row.replica[2]));
	sync = r.x->pg.sync;
	preq_cancel(&sync->preq);
	sync->stage = SYNC_PROMISE;
	sync->kick = true;
	sync_turn(&r.x->s);
	assert_int_equal(sync->stage, SYNC_PROMISE);
	grant_lease_to(&r, OTHER_SDS, r.mapping_version);
	sync_tick(&r.x->s, sds_now(&r.x->s));
	sync_turn(&r.x->s);
	assert_int_equal(sync->stage, SYNC_END);
	sync_free_all(&r.x->s);
	side_free(r.x);
}

/* ------------------------------------------------------------ a secondary */

/* The volume may have been shared in between, with a write still in flight. */
static void a_permit_for_an_earlier_mapping_is_refused(void **state)
{
	struct rig r;
	uint64_t permit;

	start(&r, 1);
	permit = r.mapping_version;
	assert_int_equal(read_with(&r, permit), ASH_ST_OK);
	assert_false(r.reply.flags & ASH_F_REPLICA);
	remap(&r, false, false);
	assert_int_equal(read_with(&r, permit), ASH_ST_RETRY);
	assert_int_equal(read_with(&r, r.mapping_version), ASH_ST_OK);
	side_free(r.x);
}

static void a_secondary_needs_the_map_of_its_writers(void **state)
{
	struct rig r;

	start(&r, 1);
	send_write(
		&r, &r.other,
		(struct ash_hdr){.op = ASH_OP_REPL_WRITE, .place_version = r.mapping_version + 1});
	assert_int_equal(take_reply(&r, &r.other), ASH_ST_OK);
	assert_int_equal(read_with(&r, r.mapping_version), ASH_ST_BEHIND);
	remap(&r, false, false);
	assert_int_equal(read_with(&r, r.mapping_version), ASH_ST_OK);
	side_free(r.x);
}

/* That replica may have joined, and lead by now. */
static void a_secondary_needs_the_lease_of_a_replica_being_built(void **state)
{
	struct rig r;

	start(&r, 1);
	third_copy(r.x, ASH_REPLICA_BUILDING, r.mapping_version);
	assert_int_equal(read_with(&r, r.mapping_version), NO_REPLY);
	pass(&r, 300);
	assert_int_equal(take_reply(&r, &r.client), ASH_ST_RETRY);
	hold_lease_of(&r, THIRD_SDS);
	assert_int_equal(read_with(&r, r.mapping_version), ASH_ST_OK);
	side_free(r.x);
}

static void a_damaged_block_is_left_to_the_primary(void **state)
{
	struct rig r;

	start(&r, 1);
	send_write(&r, &r.other, (struct ash_hdr){.op = ASH_OP_REPL_WRITE});
	assert_int_equal(take_reply(&r, &r.other), ASH_ST_OK);
	r.x->bad = r.x->at;
	r.x->error = -EIO;
	r.x->dead = true;
	r.read.h = (struct ash_hdr){.op = ASH_OP_READ,
				    .flags = ASH_F_REPLICA,
				    .node = NODE,
				    .mark = r.epoch,
				    .gen = r.x->pg.row.gen,
				    .place_version = r.mapping_version,
				    .offset = r.write.h.offset,
				    .length = ASH_BLOCK_BYTES};
	session_message(&r.client.ses, &r.read);
	pass(&r, 1);
	assert_int_equal(take_reply(&r, &r.client), ASH_ST_RETRY);
	assert_true(r.x->dev.damage.referral.active);
	assert_false(r.x->pg.worn);
	side_free(r.x);
}

static void replicate(struct rig *r, Pb__ReplicationRole role)
{
	Pb__ReplicationMember member = PB__REPLICATION_MEMBER__INIT, *members = &member;
	Pb__ReplicationGroup record = PB__REPLICATION_GROUP__INIT;
	Pb__Volume vol = PB__VOLUME__INIT, *vols = &vol;
	Pb__Map pb = PB__MAP__INIT;
	uint8_t packed[64];

	record.role = role;
	record.members = &members;
	record.n_members = 1;
	vol.id = vol.node = NODE;
	vol.pool = POOL;
	vol.size = 1ull << 30;
	vol.replication_record.len = pb__replication_group__pack(&record, packed);
	vol.replication_record.data = packed;
	pb.base_version = ash_map_version(r->x->s.map);
	pb.version = vol.version = pb.base_version + 1;
	pb.volumes = &vols;
	pb.n_volumes = 1;
	assert_int_equal(ash_map_apply(r->x->s.map, &pb, NULL), 0);
}

static void a_replication_target_is_read_at_the_primary(void **state)
{
	struct rig r;

	start(&r, 0);
	replicate(&r, PB__REPLICATION_ROLE__REPLICATION_SOURCE);
	assert_true(gets_permit(&r));
	replicate(&r, PB__REPLICATION_ROLE__REPLICATION_TARGET);
	assert_false(gets_permit(&r));
	side_free(r.x);

	start(&r, 1);
	replicate(&r, PB__REPLICATION_ROLE__REPLICATION_SOURCE);
	assert_int_equal(read_with(&r, r.mapping_version), ASH_ST_OK);
	replicate(&r, PB__REPLICATION_ROLE__REPLICATION_TARGET);
	assert_int_equal(read_with(&r, r.mapping_version), ASH_ST_RETRY);
	side_free(r.x);
}

int main(int argc, char **argv)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(a_shared_mapping_gets_no_permit),
		cmocka_unit_test(a_permit_waits_for_the_writes_of_an_earlier_open),
		cmocka_unit_test(a_new_open_waits_for_the_lease_of_a_dropped_secondary),
		cmocka_unit_test(an_open_that_the_secondary_knew_does_not_wait),
		cmocka_unit_test(a_join_waits_for_a_secondary_with_an_older_row),
		cmocka_unit_test(a_permit_for_an_earlier_mapping_is_refused),
		cmocka_unit_test(a_secondary_needs_the_map_of_its_writers),
		cmocka_unit_test(a_secondary_needs_the_lease_of_a_replica_being_built),
		cmocka_unit_test(a_damaged_block_is_left_to_the_primary),
		cmocka_unit_test(a_replication_target_is_read_at_the_primary),
	};

	if (argc > 1 && !disable_rule(argv[1]))
		return 2;
	return cmocka_run_group_tests(tests, NULL, NULL);
}
