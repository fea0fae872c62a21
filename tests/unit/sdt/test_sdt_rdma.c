// SPDX-License-Identifier: MIT
/* NVMe over RDMA, where the test controls the adapter. The commands are those of NVMe/TCP. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdlib.h>

#include <cmocka.h>

#include "sdt/core/nvme/identify.h"
#include "sdt/core/nvme/logs.h"
#include "tests/unit/sdt/rdma_host.h"

#define SIZE (4u << 20)
#define MIB (1u << 20)
#define COMMAND(...) ((struct host_command){__VA_ARGS__})
#define TRANSFER(op, offset, length, ...)                                                          \
	COMMAND(.opcode = (op), .nsid = 1, .dwords = {(offset) / 512, 0, (length) / 512 - 1},      \
		.bytes = (length), __VA_ARGS__)
#define FLUSH COMMAND(.opcode = NVME_FLUSH, .nsid = 1)
#define TLS_KEY "NVMeTLSkey-1:01:VRLbtnN9AQb2WXW3c9+wEf/DRLz0QuLdbYvEhwtdWwNf9LrZ:"
#define IO_QUEUE_BYTES (792u << 10) /* as docs/internals/targets.md says */
#define ADMIN_QUEUE_BYTES (148u << 10)

static struct node_rig *rig;
static Pb__TargetCounters *counters;
static struct rdma_queue admin, io, admin2, io2;
static struct host_queue tcp_admin, tcp_io;
static uint16_t controller;
static const uint8_t zeros[MIB];

static int setup(void **state)
{
	rig = rdma_rig_new(SIZE);
	counters = &rig->node.counters[sdt_nvme.id];
	controller = rdma_attach(rig, 0, &admin, &io);
	return 0;
}

static int teardown(void **state)
{
	rdma_hang_up(&io);
	rdma_hang_up(&io2);
	rdma_hang_up(&admin);
	rdma_hang_up(&admin2);
	node_rig_hang_up(&tcp_io.peer);
	node_rig_hang_up(&tcp_admin.peer);
	assert_int_equal(counters->rdma_sessions, 0);
	assert_int_equal(counters->rdma_pinned_bytes, 0);
	assert_int_equal(counters->rdma_regions, 0);
	node_rig_free(rig);
	return 0;
}

static void scramble(uint8_t *at, size_t bytes)
{
	static uint32_t value;

	while (bytes--)
		*at++ = (value = value * 1664525 + 1013904223) >> 24;
}

static void identify_offers_keyed_descriptors_and_small_capsules(void **state)
{
	const struct nvme_id_controller *id = (void *)admin.memory;

	assert_int_equal(rdma_execute(&admin, COMMAND(.opcode = NVME_IDENTIFY, .dwords = {1},
						      .bytes = 4096)),
			 NVME_OK);
	assert_int_equal(le32toh(id->sgls), 1 | 1 << 2 | 1 << 20);
	assert_int_equal(le32toh(id->ioccsz) * 16, 64 + 4096);
	assert_int_equal(rdma_execute(&admin, COMMAND(.opcode = NVME_GET_FEATURES, .dwords = {7})),
			 NVME_OK);
	assert_int_equal(admin.last.result, 0x30003);
}

static void transfers_of_every_size_arrive_and_invalidate_their_key(void **state)
{
	static const uint32_t sizes[] = {512, 4096, 4608, 65536, 66048, 261632, MIB};

	for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
		scramble(io.memory, sizes[i]);
		assert_int_equal(rdma_execute(&io, TRANSFER(NVME_WRITE, 512, sizes[i])), NVME_OK);
		assert_int_equal(io.last.invalidated, RDMA_HOST_KEY);
		assert_memory_equal(rig->lu->data.mem + 512, io.memory, sizes[i]);
		rdma_submit(&io, TRANSFER(NVME_READ, 512, sizes[i]), MIB);
		assert_int_equal(rdma_reap(&io), NVME_OK);
		assert_memory_equal(io.memory + MIB, io.memory, sizes[i]);
	}
	scramble(io.memory, 4096);
	assert_int_equal(
		rdma_execute(&io, TRANSFER(NVME_WRITE, 0, 4096, .capsule_data = io.memory)),
		NVME_OK);
	assert_int_equal(io.last.invalidated, 0);
	assert_memory_equal(rig->lu->data.mem, io.memory, 4096);
}

/* Small transfers fill the send queue first, and large ones the ring. */
static void a_full_queue_of_commands_waits_for_the_send_queue(void **state)
{
	for (uint32_t bytes = 512; bytes <= 16384; bytes *= 32) {
		scramble(rig->lu->data.mem, RDMA_HOST_BYTES);
		scramble(io.memory, RDMA_HOST_BYTES);
		io.stalled = true;
		for (uint16_t i = 0; i < NVME_QUEUE_ENTRIES; i++)
			rdma_submit(
				&io,
				TRANSFER(i % 4 ? NVME_READ : NVME_WRITE, i * bytes, bytes, .id = i),
				i * bytes);
		assert_int_equal(rdma_reap(&io), HOST_NO_REPLY);
		assert_true(bytes > 512 || io.sends_posted - io.sends_done == io.max_sends);
		io.stalled = false;
		for (uint16_t i = 0; i < NVME_QUEUE_ENTRIES; i++)
			assert_int_equal(rdma_reap(&io), NVME_OK);
		assert_memory_equal(io.memory, rig->lu->data.mem,
				    (size_t)NVME_QUEUE_ENTRIES * bytes);
	}
}

static void a_response_frees_its_entry_before_it_is_acknowledged(void **state)
{
	rdma_open(rig, &io2, 2, 2);
	assert_int_equal(rdma_connect(&io2, HOST_SUBSYSTEM, host_names[0], 2, controller), NVME_OK);
	io2.stalled = true;
	for (unsigned i = 0; i < 10; i++)
		rdma_submit(&io2, FLUSH, 0);
	io2.stalled = false;
	for (unsigned i = 0; i < 10; i++)
		assert_int_equal(rdma_reap(&io2), NVME_OK);
}

static void bad_descriptors_fail_only_their_command(void **state)
{
	uint8_t capsule[NVME_SQE_BYTES + 512];

	rdma_capsule(capsule, TRANSFER(NVME_WRITE, 0, 512, .capsule_data = zeros), 0);
	rdma_send(&io, capsule, sizeof(capsule) - 1);
	assert_int_equal(rdma_reap(&io), NVME_SGL_LENGTH_INVALID);
	capsule[NVME_SQE_SGL_TYPE] = NVME_SGL_TRANSPORT;
	rdma_send(&io, capsule, NVME_SQE_BYTES);
	assert_int_equal(rdma_reap(&io), NVME_SGL_TYPE_INVALID);
	assert_int_equal(rdma_execute(&io, TRANSFER(NVME_READ, 0, MIB + 512)), NVME_INVALID_FIELD);
	assert_int_equal(rdma_execute(&io, FLUSH), NVME_OK);
}

static void an_admin_queue_takes_data_in_every_capsule(void **state)
{
	admin.stalled = true;
	for (unsigned i = 0; i < 31; i++)
		rdma_submit(&admin,
			    COMMAND(.opcode = NVME_SET_FEATURES, .dwords = {0x16}, .bytes = 512,
				    .capsule_data = zeros),
			    0);
	admin.stalled = false;
	for (unsigned i = 0; i < 31; i++)
		assert_int_equal(rdma_reap(&admin), NVME_OK);
	assert_int_equal(counters->rdma_pinned_bytes, ADMIN_QUEUE_BYTES + IO_QUEUE_BYTES);
}

static void assert_only_io_has_ended(uint64_t errors)
{
	assert_false(io.open);
	assert_int_equal(counters->protocol_errors, errors);
	assert_memory_equal(rig->lu->data.mem, zeros, 4096);
	assert_int_equal(rdma_execute(&io2, FLUSH), NVME_OK);
	rdma_open(rig, &io, 1, NVME_QUEUE_ENTRIES);
	assert_int_equal(rdma_connect(&io, HOST_SUBSYSTEM, host_names[0], 1, controller), NVME_OK);
}

static void a_malformed_capsule_or_wrong_key_ends_only_that_connection(void **state)
{
	uint8_t capsule[NVME_SQE_BYTES];

	rdma_attach(rig, 1, &admin2, &io2);
	rdma_send(&io, zeros, NVME_SQE_BYTES - 1);
	assert_only_io_has_ended(1);
	rdma_send(&io, zeros, NVME_SQE_BYTES + NVME_RDMA_CAPSULE_DATA_BYTES + 1);
	assert_only_io_has_ended(2);
	for (unsigned i = 0; i < 2; i++) {
		rdma_capsule(capsule, TRANSFER(i ? NVME_READ : NVME_WRITE, 0, 4096), 0);
		capsule[NVME_SQE_SGL_KEY] ^= 1;
		rdma_send(&io, capsule, sizeof(capsule));
		assert_int_equal(rdma_reap(&io), HOST_NO_REPLY);
		assert_only_io_has_ended(3 + i);
	}
	/* The key covers only the first pieces. */
	scramble(io.memory, RDMA_HOST_BYTES);
	rdma_submit(&io, TRANSFER(NVME_WRITE, 0, MIB), MIB + 512);
	assert_only_io_has_ended(5);

	rig->lu->data.hold = true;
	for (unsigned i = 0; i <= NVME_QUEUE_ENTRIES; i++)
		rdma_submit(&io, TRANSFER(NVME_READ, 0, 512), 0);
	rig->lu->data.hold = false;
	assert_only_io_has_ended(6);
}

static void invalid_connection_requests_are_rejected(void **state)
{
	static const struct {
		uint8_t data[32];
		size_t bytes;
		unsigned reads, pins, rejection;
	} cases[] = {
		{{0, 0, 0, 0, 32, 0, 31}, 31, 1, 1, NVME_RDMA_INVALID_LENGTH},
		{{1, 0, 0, 0, 32, 0, 31}, 32, 1, 1, NVME_RDMA_INVALID_FORMAT},
		{{0, 0, 5, 0, 32, 0, 31}, 32, 1, 1, NVME_RDMA_INVALID_QUEUE},
		{{0, 0, 1, 0, 32, 0, 0}, 32, 1, 1, NVME_RDMA_INVALID_SEND_SIZE},
		{{0, 0, 1, 0, 0, 0, 31}, 32, 1, 1, NVME_RDMA_INVALID_RECEIVE_SIZE},
		{{0, 0, 1, 0, 32, 0, 31}, 32, 0, 1, NVME_RDMA_INVALID_READ_DEPTH},
		{{0, 0, 1, 0, 32, 0, 31}, 32, 1, 0, NVME_RDMA_NO_RESOURCES},
	};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		rdma_request(
			rig, &io2,
			&(struct ash_qp_request){cases[i].data, cases[i].bytes, cases[i].reads},
			cases[i].pins);
		assert_false(io2.open);
		assert_int_equal(io2.rejection, cases[i].rejection);
		assert_int_equal(counters->rdma_rejected, i + 1);
	}
}

static void a_larger_queue_is_lowered(void **state)
{
	static const uint16_t sizes[] = {NVME_QUEUE_ENTRIES, 1023, UINT16_MAX};
	uint8_t data[32] = {0, 0, 2, 0, 0xff, 0xff};

	for (size_t i = 0; i < sizeof(sizes) / sizeof(*sizes); i++) {
		nvme_put16(data + 6, sizes[i]);
		rdma_request(rig, &io2, &(struct ash_qp_request){data, sizeof(data), 1},
			     ASH_QP_REGIONS);
		assert_int_equal(io2.granted_entries, NVME_QUEUE_ENTRIES);
		assert_int_equal(rdma_connect(&io2, HOST_SUBSYSTEM, host_names[0], 2, controller),
				 NVME_OK);
		assert_int_equal(rdma_execute(&io2, FLUSH), NVME_OK);
	}
}

/* The refusal must be acknowledged before the queue pair goes. */
static void connect_must_match_the_request_and_the_controller(void **state)
{
	rdma_open(rig, &io2, 3, 16);
	io2.stalled = true;
	assert_int_equal(rdma_connect(&io2, HOST_SUBSYSTEM, host_names[0], 2, controller),
			 HOST_NO_REPLY);
	io2.stalled = false;
	assert_int_equal(rdma_reap(&io2), NVME_CONNECT_INVALID_PARAMETER);
	assert_false(io2.open);

	rdma_open(rig, &io2, 2, 16);
	io2.granted_entries++;
	assert_int_equal(rdma_connect(&io2, HOST_SUBSYSTEM, host_names[0], 2, controller),
			 NVME_CONNECT_INVALID_PARAMETER);
	host_open(rig, &tcp_io, 0);
	assert_int_equal(host_connect(&tcp_io, HOST_SUBSYSTEM, host_names[0], 2, controller),
			 NVME_CONNECT_INVALID_PARAMETER & ~NVME_DNR);
}

static void teardown_with_work_in_flight_returns_the_pinned_memory_at_once(void **state)
{
	uint64_t before = counters->rdma_pinned_bytes;

	scramble(io.memory, MIB);
	rig->lu->data.hold = true;
	rdma_submit(&io, TRANSFER(NVME_WRITE, 2 * MIB, MIB), 0); /* at the volume */
	io.stalled = true;
	rdma_submit(&io, TRANSFER(NVME_WRITE, 0, MIB), 0); /* partly fetched */
	rdma_step(&io);
	rdma_submit(&io, TRANSFER(NVME_READ, SIZE, 512), 0); /* its response waits */
	for (unsigned i = 0; i < 10; i++)		     /* the last ones wait for a buffer */
		rdma_submit(&io, TRANSFER(NVME_READ, 3 * MIB, MIB), MIB);
	rdma_hang_up(&io);
	assert_int_equal(before - counters->rdma_pinned_bytes, IO_QUEUE_BYTES);
	rig->lu->data.hold = false;
	node_rig_run(rig);
	assert_memory_equal(rig->lu->data.mem, zeros, MIB);
}

static void start_write(void)
{
	scramble(io.memory, 8192);
	io.stalled = true;
	rdma_submit(&io, TRANSFER(NVME_WRITE, 0, 8192), 0);
	io.stalled = false;
}

static void ownership_is_checked_after_the_data_has_arrived(void **state)
{
	start_write();
	node_rig_serve(rig, false);
	assert_int_equal(rdma_reap(&io), NVME_ANA_INACCESSIBLE);
	assert_memory_equal(rig->lu->data.mem, zeros, 8192);
}

static void a_reservation_over_tcp_stops_a_write_that_is_being_fetched(void **state)
{
	const uint8_t registration[16] = {[8] = 7}, acquisition[16] = {7};

	host_attach(rig, 1, 0, &tcp_admin, &tcp_io);
	start_write();
	assert_int_equal(
		host_execute(&tcp_io, COMMAND(.opcode = NVME_RESERVATION_REGISTER, .nsid = 1,
					      .bytes = 16, .capsule_data = registration)),
		NVME_OK);
	assert_int_equal(host_execute(&tcp_io, COMMAND(.opcode = NVME_RESERVATION_ACQUIRE,
						       .nsid = 1, .dwords = {1 << 8}, .bytes = 16,
						       .capsule_data = acquisition)),
			 NVME_OK);
	assert_int_equal(rdma_reap(&io), NVME_RESERVATION_CONFLICT);
	assert_memory_equal(rig->lu->data.mem, zeros, 8192);
}

static int reserve(struct rdma_queue *q, uint8_t opcode, uint32_t action, uint8_t key,
		   uint8_t other)
{
	const uint8_t keys[16] = {[0] = key, [8] = other};

	return rdma_execute(q, COMMAND(.opcode = opcode, .nsid = 1, .dwords = {action}, .bytes = 16,
				       .capsule_data = keys));
}

static void a_preemption_spares_responses_that_wait_for_the_send_queue(void **state)
{
	uint8_t data[512];

	scramble(data, sizeof(data));
	rdma_attach(rig, 1, &admin2, &io2);
	assert_int_equal(reserve(&io, NVME_RESERVATION_REGISTER, 0, 0, 1), NVME_OK);
	assert_int_equal(reserve(&io2, NVME_RESERVATION_REGISTER, 0, 0, 2), NVME_OK);
	io.stalled = true;
	rdma_submit(&io, TRANSFER(NVME_READ, MIB, MIB), 0); /* fills the ring */
	rdma_submit(&io, TRANSFER(NVME_WRITE, 0, 512, .capsule_data = data), 0);
	assert_memory_equal(rig->lu->data.mem, data, sizeof(data));
	assert_int_equal(reserve(&io2, NVME_RESERVATION_ACQUIRE, 0x102, 2, 1),
			 NVME_OK); /* and abort */
	io.stalled = false;
	for (unsigned i = 0; i < 2; i++)
		assert_int_equal(rdma_reap(&io), NVME_OK);
}

static void a_planned_move_holds_capsules_and_fetched_writes(void **state)
{
	start_write();
	sdt_target_hold(node_rig_target(rig), true);
	for (unsigned i = 1; i < NVME_QUEUE_ENTRIES; i++)
		rdma_submit(&io, FLUSH, 0);
	assert_int_equal(rdma_reap(&io), HOST_NO_REPLY);
	assert_memory_equal(rig->lu->data.mem, zeros, 8192);
	sdt_target_hold(node_rig_target(rig), false);
	for (unsigned i = 0; i < NVME_QUEUE_ENTRIES; i++)
		assert_int_equal(rdma_reap(&io), NVME_OK);
	assert_memory_equal(rig->lu->data.mem, io.memory, 8192);
}

static void a_host_group_answers_for_a_namespace_that_it_loses(void **state)
{
	rdma_hang_up(&admin);
	node_rig_group(rig);
	node_rig_publish(rig, 0, 1, false);
	node_rig_publish(rig, 1, 2, false);
	rdma_attach(rig, 0, &admin, &io);
	rig->members[0].lu->data.hold = true;
	assert_int_equal(rdma_execute(&io, TRANSFER(NVME_READ, 0, 8192, .id = 9)), HOST_NO_REPLY);
	node_rig_serve_member(rig, 0, false);
	assert_int_equal(rdma_reap(&io), NVME_ANA_INACCESSIBLE);
	assert_int_equal(io.last.id, 9);
	assert_int_equal(rdma_execute(&io, COMMAND(.opcode = NVME_READ, .nsid = 2, .bytes = 512)),
			 NVME_OK);

	rig->group.networks = (char *[]){(char *)"198.51.100.0/24"};
	rig->group.n_networks = 1;
	node_rig_update(rig);
	rdma_open(rig, &admin2, 0, 32);
	assert_int_equal(rdma_connect(&admin2, HOST_SUBSYSTEM, host_names[0], 0, UINT16_MAX),
			 NVME_CONNECT_INVALID_HOST);
}

static void pinned_memory_is_bounded_per_host_and_node(void **state)
{
	rig->node.pinned_host_bytes_max = counters->rdma_pinned_bytes + IO_QUEUE_BYTES - 1;
	rdma_open(rig, &io2, 2, NVME_QUEUE_ENTRIES);
	assert_int_equal(rdma_connect(&io2, HOST_SUBSYSTEM, host_names[0], 2, controller),
			 NVME_CONNECT_BUSY);
	assert_non_null(strstr(rig->last_log, "--rdma-host-memory"));
	assert_int_equal(counters->login_failures, 1);
	controller = rdma_attach(rig, 1, &admin2, &io2);

	rig->node.pinned_bytes_max = counters->rdma_pinned_bytes - 1;
	rdma_open(rig, &io2, 1, NVME_QUEUE_ENTRIES);
	assert_int_equal(rdma_connect(&io2, HOST_SUBSYSTEM, host_names[1], 1, controller),
			 NVME_CONNECT_BUSY);
	assert_non_null(strstr(rig->last_log, "--rdma-memory"));

	rig->node.pinned_bytes_max++;
	rdma_open(rig, &io2, 1, NVME_QUEUE_ENTRIES);
	io2.pins_left = 0;
	assert_int_equal(rdma_connect(&io2, HOST_SUBSYSTEM, host_names[1], 1, controller),
			 NVME_CONNECT_BUSY);
	assert_non_null(strstr(rig->last_log, "LimitMEMLOCK"));
}

static void pinned_memory_is_bounded_before_login(void **state)
{
	static struct rdma_queue strangers[SDT_ANONYMOUS_MAX + 10];
	uint64_t before = counters->rdma_pinned_bytes;

	rdma_open(rig, &admin2, 0, 32);
	assert_int_equal(
		rdma_connect(&admin2, HOST_SUBSYSTEM, host_names[HOST_WITH_SECRET], 0, UINT16_MAX),
		NVME_OK);
	assert_int_equal(rdma_enable(&admin2), NVME_AUTHENTICATION_REQUIRED);
	for (size_t i = 0; i < sizeof(strangers) / sizeof(*strangers); i++)
		rdma_open(rig, &strangers[i], 1, NVME_QUEUE_ENTRIES);
	assert_int_equal(counters->rdma_pinned_bytes - before, 8 * MIB);
	node_rig_advance(rig, SDT_LOGIN_MS);
	assert_int_equal(counters->rdma_pinned_bytes, before);
	for (size_t i = 0; i < sizeof(strangers) / sizeof(*strangers); i++)
		rdma_hang_up(&strangers[i]);
}

/* Return: how many entries of the discovery log are for RDMA. */
static unsigned discover(unsigned host, uint64_t total)
{
	const struct nvme_discovery_entry *entries;
	unsigned count = 0;

	rdma_open(rig, &admin2, 0, 32);
	entries = (void *)(admin2.memory + NVME_DISCOVERY_RECORD_BYTES);
	assert_int_equal(rdma_connect(&admin2, NVME_DISCOVERY_NQN, host_names[host], 0, UINT16_MAX),
			 NVME_OK);
	assert_int_equal(rdma_enable(&admin2), NVME_OK);
	assert_int_equal(rdma_execute(&admin2, COMMAND(.opcode = NVME_GET_LOG_PAGE,
						       .dwords = {8191 << 16 | NVME_LOG_DISCOVERY},
						       .bytes = 32768)),
			 NVME_OK);
	assert_int_equal(nvme_get64(admin2.memory + 8), total);
	for (uint64_t i = 0; i < total; i++) {
		assert_true(!i || entries[i].portid != entries[i - 1].portid);
		if (entries[i].trtype != 1)
			continue;
		assert_memory_equal(&entries[i].rdma_qptype, "\1\1\1", 3);
		count++;
	}
	return count;
}

static void discovery_lists_the_portals_that_listen(void **state)
{
	Pb__Portal down = rig->portals[1];

	assert_int_equal(discover(0, 4), 2);
	down.problem = (char *)"no adapter";
	rig->nodes[1].rdma_portals = (Pb__Portal *[]){&down};
	node_rig_update(rig);
	assert_int_equal(discover(0, 3), 1);
}

static void a_host_with_a_tls_key_is_neither_offered_nor_served_rdma(void **state)
{
	rig->nodes[0].tls_portals = rig->portal_list;
	rig->nodes[0].n_tls_portals = 1;
	rig->initiators[0].secret = (ProtobufCBinaryData){strlen(TLS_KEY), (uint8_t *)TLS_KEY};
	node_rig_update(rig);
	assert_false(admin.open || io.open);
	assert_int_equal(discover(0, 1), 0);
	rdma_open(rig, &admin, 0, 32);
	assert_int_equal(rdma_connect(&admin, HOST_SUBSYSTEM, host_names[0], 0, UINT16_MAX),
			 NVME_CONNECT_INVALID_HOST);
}

static void a_dead_host_without_a_keep_alive_timeout_is_found(void **state)
{
	for (unsigned i = 0; i < 60; i++) {
		node_rig_advance(rig, 1000);
		rdma_run(&admin);
	}
	assert_true(admin.open && io.open);
	assert_in_range(admin.probes, 4, 6);
	node_rig_advance(rig, 41000);
	assert_false(admin.open || io.open);
}

/* Otherwise the MDM reports the host as stranded. */
static void the_census_keeps_a_host_while_the_clock_advances(void **state)
{
	Pb__HostCensus *census;

	node_rig_advance(rig, 2000);
	rig->drift_ms = 1;
	census = sdt_census_take(&rig->node);
	assert_int_equal(census->n_arrived, 1);
	pb__host_census__free_unpacked(census, NULL);
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, setup, teardown)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(identify_offers_keyed_descriptors_and_small_capsules),
		TEST(transfers_of_every_size_arrive_and_invalidate_their_key),
		TEST(a_full_queue_of_commands_waits_for_the_send_queue),
		TEST(a_response_frees_its_entry_before_it_is_acknowledged),
		TEST(bad_descriptors_fail_only_their_command),
		TEST(an_admin_queue_takes_data_in_every_capsule),
		TEST(a_malformed_capsule_or_wrong_key_ends_only_that_connection),
		TEST(invalid_connection_requests_are_rejected),
		TEST(a_larger_queue_is_lowered),
		TEST(connect_must_match_the_request_and_the_controller),
		TEST(teardown_with_work_in_flight_returns_the_pinned_memory_at_once),
		TEST(ownership_is_checked_after_the_data_has_arrived),
		TEST(a_reservation_over_tcp_stops_a_write_that_is_being_fetched),
		TEST(a_preemption_spares_responses_that_wait_for_the_send_queue),
		TEST(a_planned_move_holds_capsules_and_fetched_writes),
		TEST(a_host_group_answers_for_a_namespace_that_it_loses),
		TEST(pinned_memory_is_bounded_per_host_and_node),
		TEST(pinned_memory_is_bounded_before_login),
		TEST(discovery_lists_the_portals_that_listen),
		TEST(a_host_with_a_tls_key_is_neither_offered_nor_served_rdma),
		TEST(a_dead_host_without_a_keep_alive_timeout_is_found),
		TEST(the_census_keeps_a_host_while_the_clock_advances),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
