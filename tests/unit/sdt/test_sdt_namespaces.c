// SPDX-License-Identifier: MIT
/* An NVMe host group, whose namespaces come, go, stall and are suspended while controllers stay. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>

#include <cmocka.h>

#include "tests/unit/sdt/nvme_host.h"

#define COMMAND(...) ((struct host_command){__VA_ARGS__})

enum { OPTIMIZED = 1, INACCESSIBLE = 3 };

static struct node_rig *rig;
static struct host_queue admin, io;

static int write_to(uint32_t nsid, uint8_t value)
{
	const uint8_t sector[512] = {value};

	return host_execute(&io, COMMAND(.opcode = NVME_WRITE, .nsid = nsid, .bytes = 512,
					 .capsule_data = sector));
}

static uint8_t stored(unsigned member)
{
	return rig->members[member].lu->data.mem[0];
}

static void hold(unsigned member, bool held)
{
	rig->members[member].lu->data.hold = held;
	node_rig_run(rig);
}

static const uint8_t *read_log(uint8_t id)
{
	assert_int_equal(host_execute(&admin, COMMAND(.opcode = NVME_GET_LOG_PAGE,
						      .dwords = {1023 << 16 | id}, .bytes = 4096)),
			 NVME_OK);
	return admin.data;
}

static const uint8_t *identify(uint8_t structure, uint32_t nsid)
{
	assert_int_equal(host_execute(&admin, COMMAND(.opcode = NVME_IDENTIFY, .nsid = nsid,
						      .dwords = {structure}, .bytes = 4096)),
			 NVME_OK);
	return admin.data;
}

/* Return: a bit per identifier in a list that ends with 0. */
static unsigned bits_of(const uint8_t *list)
{
	unsigned bits = 0;

	for (; nvme_get32(list); list += 4)
		bits |= 1u << nvme_get32(list);
	return bits;
}

static unsigned attached(void)
{
	return bits_of(identify(2, 0));
}

/* Takes the event, which must be pending. */
static unsigned changed(void)
{
	assert_int_equal(host_execute(&admin, COMMAND(.opcode = NVME_ASYNC_EVENT)), NVME_OK);
	assert_int_equal(admin.result >> 16, NVME_LOG_CHANGED_NAMESPACES);
	return bits_of(read_log(NVME_LOG_CHANGED_NAMESPACES));
}

static int ana_state(uint32_t nsid)
{
	const uint8_t *log = read_log(NVME_LOG_ANA), *group = log + 16;

	for (unsigned i = 0; i < nvme_get16(log + 8); i++, group += 36)
		if (nvme_get32(group) == nsid && nvme_get32(group + 32) == nsid)
			return group[16];
	return 0;
}

static void reconnect(unsigned host)
{
	node_rig_hang_up(&io.peer);
	node_rig_hang_up(&admin.peer);
	host_attach(rig, host, 0, &admin, &io);
	host_execute(&admin,
		     COMMAND(.opcode = NVME_SET_FEATURES, .dwords = {0x0b, NVME_NOTICE_NAMESPACE}));
}

static int set_up(void **state)
{
	rig = host_rig_new(4 << 20);
	node_rig_group(rig);
	node_rig_publish(rig, 0, 1, false);
	node_rig_publish(rig, 1, 2, false);
	reconnect(0);
	return write_to(1, 0) | write_to(2, 0);
}

static int tear_down(void **state)
{
	node_rig_hang_up(&io.peer);
	node_rig_hang_up(&admin.peer);
	node_rig_free(rig);
	return 0;
}

static void a_new_namespace_is_announced(void **state)
{
	assert_int_equal(nvme_get64(identify(0, 5)), 0);
	assert_int_equal(write_to(5, 1), NVME_INVALID_NAMESPACE);
	node_rig_publish(rig, 2, 5, false);
	assert_int_equal(changed(), 1 << 5);
	assert_int_equal(attached(), 1 << 1 | 1 << 2 | 1 << 5);
	assert_int_equal(identify(0, 5)[104], 'c');
	assert_int_equal(ana_state(5), OPTIMIZED);
	assert_int_equal(write_to(1, 1) | write_to(2, 2) | write_to(5, 3), NVME_OK);
	assert_int_equal(stored(0) << 8 | stored(1) << 4 | stored(2), 0x123);
	assert_int_equal(write_to(1025, 1), NVME_INVALID_NAMESPACE);
}

static void a_reused_identifier_is_first_seen_as_detached(void **state)
{
	static const uint8_t sector[512] = {1};

	host_submit(&io, COMMAND(.opcode = NVME_WRITE, .id = 9, .nsid = 2, .bytes = 512));
	assert_int_equal(host_reap(&io), HOST_NO_REPLY);
	node_rig_unpublish(rig, 1);
	node_rig_publish(rig, 2, 2, false);
	node_rig_advance(rig, 3000);
	assert_int_equal(changed(), 1 << 2);
	assert_int_equal(attached(), 1 << 1);
	node_rig_advance(rig, 3000);
	assert_int_equal(changed(), 1 << 2);
	assert_int_equal(attached(), 1 << 1 | 1 << 2);
	host_send_data(&io, 9, io.tag, 0, sector, 512);
	assert_int_equal(host_reap(&io), NVME_NAMESPACE_NOT_READY);
	assert_int_equal(stored(2), 0);
	assert_int_equal(write_to(2, 2), NVME_OK);
}

static void a_host_that_missed_a_reuse_cannot_write(void **state)
{
	node_rig_unpublish(rig, 1);
	node_rig_publish(rig, 2, 2, true);
	reconnect(0);
	assert_int_equal(write_to(2, 1), NVME_INVALID_NAMESPACE);
	assert_int_equal(attached(), 1 << 1);
	node_rig_advance(rig, 3000);
	assert_int_equal(write_to(2, 1), NVME_INVALID_NAMESPACE);
	identify(3, 2);
	assert_int_equal(write_to(2, 2), NVME_OK);

	node_rig_serve_member(rig, 2, true); /* as on the next owner */
	reconnect(0);
	assert_int_equal(write_to(2, 3), NVME_OK);
	node_rig_serve_member(rig, 2, false);
	reconnect(1);
	node_rig_serve_member(rig, 2, true);
	assert_int_equal(write_to(2, 4), NVME_INVALID_NAMESPACE);
	assert_int_equal(stored(2), 3);
}

static void another_driver_of_the_same_host_is_refused_after_a_reuse(void **state)
{
	node_rig_unpublish(rig, 1);
	node_rig_publish(rig, 2, 2, true);
	attached();
	node_rig_advance(rig, 3000);
	identify(3, 2);
	assert_int_equal(write_to(2, 1), NVME_OK);
	node_rig_serve_member(rig, 2, true);
	admin.driver = io.driver = 1;
	reconnect(0);
	admin.driver = io.driver = 0;
	assert_int_equal(write_to(2, 2), NVME_INVALID_NAMESPACE);
	assert_int_equal(stored(2), 1);
}

static void a_lost_namespace_leaves_the_others_connected(void **state)
{
	hold(1, true);
	assert_int_equal(write_to(2, 1), HOST_NO_REPLY);
	node_rig_serve_member(rig, 1, false);
	assert_int_equal(host_reap(&io), NVME_ANA_INACCESSIBLE);
	assert_int_equal(ana_state(2), INACCESSIBLE);
	assert_int_equal(write_to(1, 1), NVME_OK);
	node_rig_serve_member(rig, 1, true);
	assert_int_equal(host_reap(&io), HOST_NO_REPLY);
	assert_int_equal(write_to(2, 2), NVME_OK);
}

static void commands_of_a_stalled_namespace_are_returned_and_not_overtaken(void **state)
{
	hold(1, true);
	assert_int_equal(write_to(2, 1), HOST_NO_REPLY);
	sdt_unit_stall(node_rig_member_unit(rig, 1), true);
	node_rig_run(rig);
	assert_int_equal(host_reap(&io), NVME_ANA_INACCESSIBLE);
	assert_int_equal(write_to(2, 1), NVME_ANA_INACCESSIBLE);
	assert_int_equal(write_to(1, 1), NVME_OK);

	sdt_unit_stall(node_rig_member_unit(rig, 1), false);
	assert_int_equal(ana_state(2), OPTIMIZED);
	assert_int_equal(write_to(2, 2), HOST_NO_REPLY);
	assert_int_equal(rig->members[1].lu->pending_count, 1);
	hold(1, false);
	assert_int_equal(host_reap(&io), NVME_OK);
	assert_int_equal(host_reap(&io), HOST_NO_REPLY);
	assert_int_equal(stored(1), 2);
}

static void a_copy_from_a_stalled_namespace_is_returned(void **state)
{
	static const uint8_t behavior[512] = {[4] = 4}, range[32] = {2};
	const struct host_command copy = {.opcode = NVME_COPY,
					  .nsid = 1,
					  .dwords = {0, 0, 2 << 8},
					  .bytes = 32,
					  .capsule_data = range};

	assert_int_equal(host_execute(&admin, COMMAND(.opcode = NVME_SET_FEATURES, .dwords = {0x16},
						      .bytes = 512, .capsule_data = behavior)),
			 NVME_OK);
	hold(1, true);
	assert_int_equal(host_execute(&io, copy), HOST_NO_REPLY);
	sdt_unit_stall(node_rig_member_unit(rig, 1), true);
	node_rig_run(rig);
	assert_int_equal(host_reap(&io), NVME_ANA_INACCESSIBLE);
	assert_int_equal(host_execute(&io, copy), NVME_NAMESPACE_NOT_READY);
	assert_int_equal(write_to(1, 2), NVME_OK);
	hold(1, false);
	node_rig_run(rig);
	assert_int_equal(stored(0), 2);
}

static void a_slow_namespace_leaves_buffers_for_the_others(void **state)
{
	hold(1, true);
	for (uint16_t id = 0; id < 20; id++)
		host_submit(&io, COMMAND(.opcode = NVME_READ, .id = id, .nsid = 2,
					 .dwords = {0, 0, 2047}, .bytes = 1 << 20));
	assert_int_equal(rig->members[1].lu->pending_count, NVME_NAMESPACE_BUFFER_BYTES >> 20);
	hold(0, true);
	host_submit(&io, COMMAND(.opcode = NVME_READ, .id = 20, .nsid = 1, .dwords = {0, 0, 2047},
				 .bytes = 1 << 20));
	assert_int_equal(rig->members[0].lu->pending_count, 1);
}

static void a_suspended_namespace_fails_its_commands(void **state)
{
	rig->members[1].pub.suspended = true;
	node_rig_update(rig);
	node_rig_serve_member(rig, 1, false);
	assert_int_equal(ana_state(2), OPTIMIZED);
	assert_int_equal(write_to(2, 1), NVME_NAMESPACE_NOT_READY);
	assert_int_equal(write_to(1, 1), NVME_OK);
	rig->members[1].pub.suspended = false;
	node_rig_update(rig);
	assert_int_equal(write_to(2, 1), NVME_ANA_INACCESSIBLE);
	node_rig_serve_member(rig, 1, true);
	assert_int_equal(changed(), 1 << 2);
	assert_int_equal(write_to(2, 1), NVME_OK);
}

static void only_the_chosen_portals_connect(void **state)
{
	node_rig_hang_up(&io.peer);
	rig->group.nodes = &rig->nodes[1].sdc;
	rig->group.n_nodes = 1;
	node_rig_update(rig);
	host_open(rig, &io, 0);
	assert_int_equal(host_connect(&io, HOST_SUBSYSTEM, host_names[0], 0, 0xffff),
			 NVME_CONNECT_INVALID_HOST);
}

/* The timeout is 5 s, and each namespace adds 200 ms. */
static void only_the_first_keep_alive_may_be_late(void **state)
{
	node_rig_advance(rig, 5400);
	assert_int_equal(host_execute(&admin, COMMAND(.opcode = NVME_KEEP_ALIVE)), NVME_OK);
	node_rig_advance(rig, 5400);
	assert_null(admin.peer.conn);
	reconnect(0);
	node_rig_advance(rig, 5700);
	assert_null(admin.peer.conn);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_new_namespace_is_announced),
		TEST(a_reused_identifier_is_first_seen_as_detached),
		TEST(a_host_that_missed_a_reuse_cannot_write),
		TEST(another_driver_of_the_same_host_is_refused_after_a_reuse),
		TEST(a_lost_namespace_leaves_the_others_connected),
		TEST(commands_of_a_stalled_namespace_are_returned_and_not_overtaken),
		TEST(a_copy_from_a_stalled_namespace_is_returned),
		TEST(a_slow_namespace_leaves_buffers_for_the_others),
		TEST(a_suspended_namespace_fails_its_commands),
		TEST(only_the_first_keep_alive_may_be_late),
		TEST(only_the_chosen_portals_connect),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
