// SPDX-License-Identifier: MIT
/* Resources that a reactor's connections share on one RDMA device. */
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/ipoib.h"
#include "common/io/rdma/rdma_int.h"

#define CQ_ENTRIES 8191u
#define POLL_MAX 256u /* completions per queue and turn */

/* librdmacm gives all reactors of a process the same device context. */
static struct ash_list process_adapters = {&process_adapters, &process_adapters};
static pthread_mutex_t process_lock = PTHREAD_MUTEX_INITIALIZER;

static const char *name_of(const struct adapter *adapter)
{
	return ash_rdma_lib.ibv_get_device_name(adapter->verbs->device);
}

static void cq_free(struct shared_cq *cq)
{
	ash_rdma_lib.ibv_destroy_cq(cq->cq);
	ash_list_remove(&cq->link);
	free(cq);
}

static struct shared_cq *cq_with_room(struct adapter *adapter, uint32_t needed)
{
	uint32_t entries = MIN(CQ_ENTRIES, adapter->max_cqe);
	int vector = gettid() % (int)adapter->vectors;
	struct shared_cq *cq;

	ash_list_each_safe(it, &adapter->rdma->cqs) {
		cq = ash_container_of(it, struct shared_cq, link);
		if (cq->adapter != adapter)
			continue;
		if (cq->failed && !cq->users)
			cq_free(cq);
		else if (!cq->failed && cq->users < CQ_SLOTS && cq->free_entries >= needed)
			return cq;
	}
	cq = ash_xcalloc(1, sizeof(*cq));
	cq->cq = ash_rdma_lib.ibv_create_cq(adapter->verbs, (int)entries, cq, adapter->channel,
					    vector);
	if (!cq->cq) {
		free(cq);
		return NULL;
	}
	cq->adapter = adapter;
	cq->free_entries = entries;
	ash_list_push_back(&adapter->rdma->cqs, &cq->link);
	return cq;
}

int cq_attach(struct adapter *adapter, struct cq_user *user, uint32_t entries)
{
	struct shared_cq *cq = cq_with_room(adapter, entries);

	if (!cq)
		return verbs_error();
	user->work_id = (union work_id){.serial = ++adapter->rdma->serial};
	while (cq->slot[user->work_id.slot])
		user->work_id.slot++;
	cq->slot[user->work_id.slot] = user;
	cq->users++;
	cq->free_entries -= entries;
	user->entries = entries;
	user->cq = cq;
	return 0;
}

void cq_detach(struct cq_user *user)
{
	user->cq->slot[user->work_id.slot] = NULL;
	user->cq->users--;
	user->cq->stale_entries += user->entries;
}

static void fail_users(struct shared_cq *cq, int reason, const char *why)
{
	for (unsigned i = 0; i < CQ_SLOTS; i++)
		if (cq->slot[i])
			cq->slot[i]->fail(cq->slot[i], reason, why);
}

void cq_fail(struct shared_cq *cq, const char *why)
{
	cq->failed = true;
	fail_users(cq, -EIO, why);
}

void cq_arm(struct shared_cq *cq)
{
	if (!cq->armed && ibv_req_notify_cq(cq->cq, 0))
		cq_fail(cq, "cannot arm the completion queue");
	cq->armed = true;
}

bool cq_peek(struct shared_cq *cq)
{
	if (cq->failed)
		return false;
	if (cq->polled)
		return true;
	cq->polled = ibv_poll_cq(cq->cq, CQ_BATCH, cq->wc);
	if (cq->polled < 0) {
		cq->polled = 0;
		cq_fail(cq, "cannot poll the completion queue");
	} else if (cq->polled < CQ_BATCH) {
		cq->free_entries += cq->stale_entries;
		cq->stale_entries = 0;
	}
	return cq->polled;
}

unsigned cq_poll(struct shared_cq *cq)
{
	unsigned total = 0;

	while (total < POLL_MAX && cq_peek(cq)) {
		for (int i = 0; i < cq->polled; i++) {
			union work_id id = {.raw = cq->wc[i].wr_id};
			struct cq_user *user = cq->slot[id.slot % CQ_SLOTS];

			/* Some bnxt_re versions accept SEND WITH INVALIDATE, and then fail it. */
			if (cq->wc[i].status == IBV_WC_LOC_QP_OP_ERR && !id.receive &&
			    cq->adapter->can_invalidate)
				adapter_cannot_invalidate(cq->adapter);
			if (user && user->work_id.serial == id.serial)
				user->complete(user, &cq->wc[i]);
		}
		total += (unsigned)cq->polled;
		cq->polled = 0;
	}
	return total;
}

static void mark_removed(struct adapter *adapter)
{
	struct ash_rdma *rdma = adapter->rdma;

	if (adapter->removed)
		return;
	ash_log(ASH_LOG_WARN, "event=rdma_adapter_removed adapter=%s", name_of(adapter));
	adapter->removed = rdma->adapter_removed = true;
	ev_io_stop(rdma->r->loop, &adapter->channel_io);
	adapter_events_stop(adapter);
	ash_list_each(it, &rdma->cqs) {
		struct shared_cq *cq = ash_container_of(it, struct shared_cq, link);

		if (cq->adapter == adapter)
			fail_users(cq, -ENODEV, NULL);
	}
}

static void on_anchor_event(struct cm_handler *handler, const struct rdma_cm_event *event)
{
	if (event->event == RDMA_CM_EVENT_DEVICE_REMOVAL)
		mark_removed(ash_container_of(handler, struct adapter, handler));
}

/* Only ends the sleep: every turn polls the queues. */
static void on_completion_event(struct ev_loop *loop, ev_io *io, int events)
{
	struct adapter *adapter = ash_container_of(io, struct adapter, channel_io);
	struct ibv_cq *cq;
	void *context;

	adapter->rdma->r->ev_own++;
	if (ash_rdma_lib.ibv_get_cq_event(adapter->channel, &cq, &context) == 0) {
		ash_rdma_lib.ibv_ack_cq_events(cq, 1);
		((struct shared_cq *)context)->armed = false;
	} else if (errno == EIO) {
		mark_removed(adapter);
	}
}

/* Drivers such as mlx5 give their first completion vectors to the CPUs of the adapter's NUMA node.
 */
static unsigned local_vectors(const struct ibv_context *verbs)
{
	unsigned all = (unsigned)MAX(verbs->num_comp_vectors, 1), cpus = 0;
	char path[PATH_MAX], word[9];
	FILE *mask;

	snprintf(path, sizeof(path), "%s/device/local_cpus", verbs->device->ibdev_path);
	mask = fopen(path, "re");
	if (!mask)
		return all;
	while (fscanf(mask, "%8[0-9a-f],", word) == 1)
		cpus += (unsigned)__builtin_popcountl(strtoul(word, NULL, 16));
	fclose(mask);
	return cpus ? MIN(cpus, all) : all;
}

static int query_limits(struct adapter *adapter)
{
	const struct ash_transport_opts *opts = &adapter->rdma->opts;
	struct ibv_device_attr attr;
	int err = ash_rdma_lib.ibv_query_device(adapter->verbs, &attr);

	if (err)
		return -err;
	adapter->vectors = local_vectors(adapter->verbs);
	adapter->max_cqe = (uint32_t)attr.max_cqe;
	adapter->max_sge = MIN((uint32_t)attr.max_sge, opts->max_sge);
	adapter->device_max_wr = (uint32_t)MIN(attr.max_qp_wr, attr.max_cqe / 2);
	adapter->max_wr = MIN(adapter->device_max_wr, opts->max_wr);
	adapter->max_reads = MIN((uint32_t)attr.max_qp_init_rd_atom, opts->max_reads);
	adapter->can_invalidate = attr.device_cap_flags & IBV_DEVICE_MEM_MGT_EXTENSIONS;
	/* iWARP would need remote write access to the slabs for RDMA READ. */
	if (adapter->verbs->device->transport_type != IBV_TRANSPORT_IB ||
	    adapter->max_wr < ASH_RDMA_CREDITS_MIN + ASH_RDMA_UPDATE_BUFFERS)
		return -EOPNOTSUPP;
	return 0;
}

void adapter_cannot_invalidate(struct adapter *adapter)
{
	adapter->can_invalidate = false;
	ash_log(ASH_LOG_NOTICE,
		"event=rdma_no_remote_invalidation adapter=%s note=\"the driver refuses SEND WITH "
		"INVALIDATE; clients invalidate their own keys\"",
		name_of(adapter));
}

static void deregister_slabs(struct adapter *adapter)
{
	for (unsigned i = 0; i < ASH_BUF_SIZES; i++) {
		if (adapter->slab[i])
			ash_rdma_lib.ibv_dereg_mr(adapter->slab[i]);
		adapter->slab[i] = NULL;
	}
}

/* All or none: under a low limit, locked memory is better spent on connections. */
void adapter_register_slabs(struct adapter *adapter)
{
	size_t bytes;
	void *base;

	if (adapter->slabs_tried)
		return;
	adapter->slabs_tried = true;
	for (unsigned i = 0; ash_bufs_slab(adapter->rdma->r->port.bufs, i, &base, &bytes); i++) {
		adapter->slab[i] =
			ash_rdma_lib.ibv_reg_mr(adapter->pd, base, bytes, IBV_ACCESS_LOCAL_WRITE);
		if (adapter->slab[i])
			continue;
		ash_log(ASH_LOG_WARN,
			"event=rdma_buffers_not_registered adapter=%s why=\"%s\" note=\"data is "
			"copied; " MEMLOCK_HINT "\"",
			name_of(adapter), strerror(errno));
		deregister_slabs(adapter);
		return;
	}
}

const struct ibv_mr *adapter_region(const struct adapter *adapter, const void *at, size_t bytes)
{
	for (unsigned i = 0; i < ASH_BUF_SIZES; i++) {
		const struct ibv_mr *mr = adapter->slab[i];

		if (mr && (uintptr_t)at >= (uintptr_t)mr->addr &&
		    (uintptr_t)at + bytes <= (uintptr_t)mr->addr + mr->length)
			return mr;
	}
	return NULL;
}

static int bind_anchor(struct adapter *adapter, struct rdma_cm_id *id)
{
	struct rdma_addr addr = id->route.addr;

	addr.src_sin.sin_port = 0; /* at the same offset for IPv6 */
	adapter->handler.on_event = on_anchor_event;
	if (ash_rdma_lib.rdma_create_id(id->channel, &adapter->anchor, &adapter->handler,
					RDMA_PS_TCP) ||
	    ash_rdma_lib.rdma_bind_addr(adapter->anchor, &addr.src_addr))
		return verbs_error();
	return adapter->anchor->verbs == adapter->verbs ? 0 : -ENODEV;
}

static void check_host(void)
{
	ash_ipoib_check("");
}

static int adapter_open(struct adapter *adapter, struct rdma_cm_id *id)
{
	static pthread_once_t host_checked = PTHREAD_ONCE_INIT;
	int err = query_limits(adapter);

	if (!err)
		err = bind_anchor(adapter, id);
	if (err)
		return err;
	adapter->pd = ash_rdma_lib.ibv_alloc_pd(adapter->verbs);
	if (!adapter->pd)
		return verbs_error();
	adapter->channel = ash_rdma_lib.ibv_create_comp_channel(adapter->verbs);
	if (!adapter->channel || fcntl(adapter->channel->fd, F_SETFL, O_NONBLOCK))
		return verbs_error();
	ev_io_init(&adapter->channel_io, on_completion_event, adapter->channel->fd, EV_READ);
	ev_io_start(adapter->rdma->r->loop, &adapter->channel_io);
	pthread_once(&host_checked, check_host);
	ash_log(ASH_LOG_INFO,
		"event=rdma_adapter_opened adapter=%s max_sge=%u max_wr=%u max_reads=%u",
		name_of(adapter), adapter->max_sge, adapter->max_wr, adapter->max_reads);
	return 0;
}

/*
 * Drivers without hot-unplug support, such as rxe, finish a removal only when every process has
 * closed the device. librdmacm closes a stale context only after finding another device, so replace
 * its descriptors with ones for /dev/null that it can close later.
 */
static void release_removed_device(const struct ibv_context *verbs)
{
	int null_fd;

	ash_list_each(it, &process_adapters) {
		if (ash_container_of(it, struct adapter, process_link)->verbs == verbs)
			return;
	}
	null_fd = open("/dev/null", O_RDONLY | O_CLOEXEC);
	if (null_fd < 0)
		return;
	(void)dup3(null_fd, verbs->async_fd, O_CLOEXEC);
	(void)dup3(null_fd, verbs->cmd_fd, O_CLOEXEC);
	close(null_fd);
}

static void adapter_free(struct adapter *adapter)
{
	ev_io_stop(adapter->rdma->r->loop, &adapter->channel_io);
	adapter_events_stop(adapter);
	ash_list_each_safe(it, &adapter->rdma->cqs) {
		struct shared_cq *cq = ash_container_of(it, struct shared_cq, link);

		if (cq->adapter == adapter)
			cq_free(cq);
	}
	deregister_slabs(adapter);
	/* After a hot unplug the queues cannot be destroyed, which leaves the channel busy. */
	if (adapter->channel && ash_rdma_lib.ibv_destroy_comp_channel(adapter->channel))
		close(adapter->channel->fd);
	if (adapter->pd)
		ash_rdma_lib.ibv_dealloc_pd(adapter->pd);
	pthread_mutex_lock(&process_lock);
	ash_list_remove(&adapter->process_link);
	if (adapter->removed)
		release_removed_device(adapter->verbs);
	pthread_mutex_unlock(&process_lock);
	if (adapter->anchor)
		ash_rdma_lib.rdma_destroy_id(adapter->anchor);
	ash_list_remove(&adapter->link);
	free(adapter);
}

static struct adapter *adapter_find(struct ash_rdma *rdma, const struct ibv_context *verbs)
{
	ash_list_each(it, &rdma->adapters) {
		struct adapter *adapter = ash_container_of(it, struct adapter, link);

		if (adapter->verbs == verbs)
			return adapter;
	}
	return NULL;
}

int adapter_get(struct ash_rdma *rdma, struct rdma_cm_id *id, struct adapter **ret_adapter)
{
	struct adapter *adapter = adapter_find(rdma, id->verbs);

	if (!id->verbs || (adapter && adapter->removed))
		return -ENODEV;
	if (!adapter) {
		int err;

		ash_rdma_start_polling(rdma);
		adapter = ash_xcalloc(1, sizeof(*adapter));
		adapter->rdma = rdma;
		adapter->verbs = id->verbs;
		ash_list_push_back(&rdma->adapters, &adapter->link);
		pthread_mutex_lock(&process_lock);
		ash_list_push_back(&process_adapters, &adapter->process_link);
		pthread_mutex_unlock(&process_lock);
		err = adapter_open(adapter, id);
		if (err) {
			adapter_free(adapter);
			return err;
		}
	}
	/* An application of libashlar may share the device context, and need the events itself. */
	if (!ash_list_empty(&rdma->listeners))
		adapter_events_start(adapter);
	adapter->users++;
	*ret_adapter = adapter;
	return 0;
}

void adapter_put(struct adapter *adapter)
{
	if (--adapter->users == 0 && adapter->removed)
		adapter->rdma->adapter_removed = true;
}

void adapter_reap(struct ash_rdma *rdma, bool all)
{
	rdma->adapter_removed = false;
	ash_list_each_safe(it, &rdma->adapters) {
		struct adapter *adapter = ash_container_of(it, struct adapter, link);

		if (!adapter->users && (all || adapter->removed))
			adapter_free(adapter);
	}
}
