// SPDX-License-Identifier: MIT
/* What real adapters do and Soft-RoCE does not, with two reactors on one modelled adapter. */
#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cmocka.h>

#include "common/io/host/file.h"
#include "common/io/reactor.h"
#include "tests/unit/io/rdma/model_adapter.h"

#define LIMIT_BYTES (16u << 20)
#define RAISE(type, ...) model_raise((struct ibv_async_event){{__VA_ARGS__}, IBV_EVENT_##type})

static const struct ash_rdma_offer user_offer = {.credits = 32};
static const struct ash_rdma_offer kernel_offer = {.credits = 16, .keys = 32};
static const struct ash_rdma_offer probe_offer = {.credits = ASH_RDMA_CREDITS_MIN};
static struct ash_rdma *first, *second;

/* A loopback address makes it a server without reaching RDMA CM. */
static struct ash_rdma *new_server(uint32_t own_class)
{
	const struct ash_reactor_opts opts = {
		.buffer_bytes = 4u << 20,
		.diskless = true,
		.transport = {.traffic_class = own_class, .accepted_bytes_max = LIMIT_BYTES}};
	struct ash_error err;
	struct ash_reactor *r = ash_reactor_new(&opts, &err);

	assert_non_null(r);
	ash_rdma_listen(ash_reactor_rdma(r), &(struct ash_endpoint){.ip[15] = 1});
	return ash_reactor_rdma(r);
}

static int set_up(void **state)
{
	model_start();
	first = new_server(0);
	second = new_server(42);
	return 0;
}

static int tear_down(void **state)
{
	ash_reactor_free(first->r);
	ash_reactor_free(second->r);
	model_stop();
	return model.cqs || model.pinned_bytes ? -1 : 0;
}

/* A refused connection has its reason set. */
static struct qp *open_qp(struct ash_rdma *rdma, uint8_t port, const struct ash_rdma_offer *peer)
{
	struct qp *qp = qp_new(rdma);

	qp->id = model_request(port);
	(void)qp_setup(qp, peer);
	return qp;
}

static void turn(struct ash_rdma *rdma)
{
	ev_run(rdma->r->loop, EVRUN_NOWAIT);
}

/* The first reactor reads the event. */
static void deliver(void)
{
	turn(first);
	assert_int_equal(model.unacknowledged, 0);
	turn(first);
	turn(second);
}

static void a_dead_port_ends_its_connections_in_every_reactor(void **state)
{
	struct qp *a = open_qp(first, 1, &user_offer), *b = open_qp(second, 1, NULL);
	struct qp *other_port = open_qp(second, 2, &user_offer);

	RAISE(PORT_ERR, .port_num = 1); /* it is already active again */
	deliver();
	assert_false(a->ending || b->ending);
	model.port.state = IBV_PORT_DOWN;
	RAISE(PORT_ERR, .port_num = 1);
	deliver();
	assert_int_equal(a->reason, -ENETDOWN);
	assert_int_equal(b->reason, -ENETDOWN);
	assert_false(other_port->ending);
	RAISE(DEVICE_FATAL, 0);
	deliver();
	assert_int_equal(other_port->reason, -EIO);
}

static void an_overrun_completion_queue_is_replaced(void **state)
{
	struct qp *spared = open_qp(first, 1, &user_offer), *hit = open_qp(second, 1, &user_offer);
	struct qp *next;

	RAISE(CQ_ERR, .cq = hit->user.cq->cq);
	deliver();
	assert_int_equal(hit->reason, -EIO);
	assert_false(spared->ending);
	next = open_qp(second, 1, &user_offer);
	assert_ptr_not_equal(next->user.cq, hit->user.cq);
	qp_destroy(hit);
	assert_ptr_equal(open_qp(second, 1, &user_offer)->user.cq, next->user.cq);
	assert_int_equal(model.cqs, 2);
}

static void queue_pair_events_reach_only_their_connection(void **state)
{
	struct qp *spared = open_qp(first, 1, &user_offer), *hit = open_qp(second, 1, &user_offer);

	RAISE(COMM_EST, .qp = hit->id->qp);
	deliver();
	assert_ptr_equal(model.notified, hit->id);
	assert_false(hit->ending);

	/* Another connection takes its slot while the event is being forwarded. */
	RAISE(QP_FATAL, .qp = hit->id->qp);
	turn(first);
	qp_destroy(hit);
	hit = open_qp(second, 1, &user_offer);
	deliver();
	assert_false(hit->ending);

	RAISE(QP_FATAL, .qp = hit->id->qp);
	deliver();
	assert_int_equal(hit->reason, -EIO);
	assert_false(spared->ending);
}

static void a_client_leaves_the_events_to_its_application(void **state)
{
	ash_rdma_unlisten(first, NULL);
	assert_false(open_qp(first, 1, NULL)->ending);
	RAISE(PORT_ERR, .port_num = 1);
	turn(first);
	assert_int_equal(model.unacknowledged, 1);
}

static void the_largest_inline_size_is_found(void **state)
{
	static const uint32_t cases[][2] = {{828, 128}, {101, 96}, {64, 64}, {48, 32}, {0, 0}};

	for (size_t i = 0; i < sizeof(cases) / sizeof(*cases); i++) {
		struct qp *qp;

		model.inline_max = cases[i][0];
		qp = open_qp(first, 1, &user_offer);
		assert_false(qp->ending);
		assert_int_equal(qp->tx.inline_bytes, cases[i][1]);
	}
}

static unsigned fill(const struct ash_rdma_offer *peer)
{
	unsigned count = 0;

	while (count < 100 && open_qp(first, 1, peer)->reason != -ENOBUFS)
		count++;
	return count;
}

static void pinned_memory_is_bounded_with_a_reserve_for_replication(void **state)
{
	struct qp *oldest = open_qp(first, 1, &kernel_offer);
	size_t slab_bytes = model.pinned_bytes - oldest->memory_bytes;

	assert_int_equal(fill(&kernel_offer), 16);
	assert_int_equal(fill(&probe_offer), 0);
	assert_int_equal(fill(&user_offer), 2);
	assert_in_range(model.pinned_bytes - slab_bytes, LIMIT_BYTES - (1u << 20), LIMIT_BYTES);
	assert_false(open_qp(first, 1, NULL)->ending);
	qp_destroy(oldest);
	assert_int_equal(fill(&user_offer), 1);
}

static void completion_vectors_stay_on_the_adapters_node(void **state)
{
	static const char mask[] = "1,00000000,00000a00\n";
	char top[] = "/tmp/ashlar-adapter-XXXXXX", folder[64], file[96];

	assert_non_null(mkdtemp(top));
	snprintf(model.device.ibdev_path, sizeof(model.device.ibdev_path), "%s", top);
	assert_int_equal(open_qp(first, 1, NULL)->adapter->vectors, 63);
	snprintf(folder, sizeof(folder), "%s/device", top);
	snprintf(file, sizeof(file), "%s/local_cpus", folder);
	assert_int_equal(mkdir(folder, 0700), 0);
	assert_int_equal(ash_file_replace(file, (const uint8_t *)mask, strlen(mask)), 0);
	assert_int_equal(open_qp(second, 1, NULL)->adapter->vectors, 3);
	assert_in_range(model.vector, 0, 2);
	assert_false(unlink(file) || rmdir(folder) || rmdir(top));
}

static void accept_and_close(struct ash_rdma_service *service, struct ash_qp *qp,
			     const struct ash_endpoint *peer, const struct ash_qp_request *request)
{
	assert_int_equal(qp->ops->open(qp, 16, 32), 0);
	assert_int_equal(qp->ops->accept(qp, NULL, 0), 0);
	qp->ops->close(qp);
}

static void a_portal_has_its_hosts_retry_within_a_millisecond(void **state)
{
	struct ash_rdma_service service = {.on_request = accept_and_close};

	service_on_request(first, &service, &(struct rdma_cm_event){.id = model_request(1)});
	assert_in_range(model.rnr_timer, 1, 13); /* 0 is the longest delay */
}

static bool warns(struct ash_rdma *rdma, uint8_t traffic_class)
{
	struct ibv_sa_path_rec path = {.traffic_class = traffic_class};
	struct rdma_cm_id id = {.verbs = &model.verbs,
				.route = {.path_rec = &path, .num_paths = 1}};

	id.route.addr.dst_addr.sa_family = AF_INET;
	return cm_check_class(rdma, &id);
}

static void a_request_with_another_dscp_is_reported_on_roce(void **state)
{
	assert_false(warns(first, 106));
	assert_int_equal(ash_rdma_set_class(first, 106), 106);
	assert_int_equal(ash_rdma_set_class(second, 106), 42);
	assert_false(warns(first, 106) || warns(first, 104));
	assert_true(warns(first, 0) && warns(second, 106));
	assert_false(warns(first, 0)); /* once a minute */
	model.port.link_layer = IBV_LINK_LAYER_INFINIBAND;
	assert_false(warns(second, 0));
}

#define TEST(name) cmocka_unit_test_setup_teardown(name, set_up, tear_down)

int main(void)
{
	const struct CMUnitTest tests[] = {
		TEST(a_dead_port_ends_its_connections_in_every_reactor),
		TEST(an_overrun_completion_queue_is_replaced),
		TEST(queue_pair_events_reach_only_their_connection),
		TEST(a_client_leaves_the_events_to_its_application),
		TEST(the_largest_inline_size_is_found),
		TEST(pinned_memory_is_bounded_with_a_reserve_for_replication),
		TEST(completion_vectors_stay_on_the_adapters_node),
		TEST(a_portal_has_its_hosts_retry_within_a_millisecond),
		TEST(a_request_with_another_dscp_is_reported_on_roce),
	};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
