// SPDX-License-Identifier: MIT
/* The data path: from a guest's ring to the export and back. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/eventfd.h>
#include <sys/mman.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "sdc/vhost/device_int.h"

#define queue_of(l, member) ash_container_of(l, struct vhost_queue, member)

/* A full counter wakes the reader anyway. */
void vhost_queue_signal(int fd)
{
	if (fd >= 0)
		eventfd_write(fd, 1);
}

/* ------------------------------------------------------------ completion */

static void stage(struct vhost_io *io)
{
	struct vhost_queue *q = io->queue;
	struct vhost_device *dev = q->dev;

	dev->stats.errors += io->status == VIRTIO_BLK_S_IOERR;
	vhost_ring_complete(&q->ring, io->head, vhost_blk_finish(&io->cmd, &dev->mem, io->status));
	if (ash_list_empty(&q->completed))
		ash_list_push_back(&dev->set->completed, &q->completed);
}

static struct vhost_io *earlier_overlap(const struct vhost_io *io)
{
	const struct sdc_io *own = &io->request.io;

	if (ash_list_empty(&io->change))
		return NULL;
	for (struct ash_list *l = io->change.prev; l != &io->queue->changes; l = l->prev) {
		struct vhost_io *earlier = ash_container_of(l, struct vhost_io, change);
		const struct sdc_io *other = &earlier->request.io;

		if (other->offset < own->offset + own->bytes &&
		    own->offset < other->offset + other->bytes)
			return earlier;
	}
	return NULL;
}

/*
 * The data client orders overlapping changes piece by piece, so a small one can end before an
 * earlier large one. It waits for that here, or a replay of the large one would overwrite it.
 */
static bool stage_in_order(struct vhost_io *io)
{
	struct vhost_io *earlier = earlier_overlap(io);

	if (earlier) {
		ash_list_push_back(&earlier->waiters, &io->link);
		return false;
	}
	ash_list_remove(&io->change);
	stage(io);
	return true;
}

static void complete(struct vhost_io *io, uint8_t status)
{
	struct ash_list *l;

	io->status = status;
	if (io->queue->dev->detached || !stage_in_order(io))
		return;
	while ((l = ash_list_pop(&io->waiters))) {
		struct vhost_io *waiter = ash_container_of(l, struct vhost_io, link);

		if (!stage_in_order(waiter))
			continue;
		while ((l = ash_list_pop(&waiter->waiters)))
			ash_list_push_back(&io->waiters, l);
	}
}

static void publish(struct vhost_queue *q)
{
	struct vhost_ring *ring = &q->ring;

	for (uint16_t at = ring->published; at != ring->next_used; at++)
		q->io[ring->staged[at & (ring->size - 1)]].busy = false;
	if (vhost_ring_publish(ring)) {
		q->dev->stats.interrupts++;
		vhost_queue_signal(q->call_fd);
	}
	if (q->dev->mem.log_overflow)
		vhost_device_break(q,
				   "the migration's dirty log does not cover the guest's memory");
}

void vhost_poll_set_publish(struct vhost_poll_set *set)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&set->completed)))
		publish(queue_of(l, completed));
}

/* vhost-user bypasses the hypervisor's block layer, which would pause the guest on a full pool. */
static void hold(struct vhost_device *dev, struct vhost_io *io)
{
	if (ash_list_empty(&dev->no_space)) {
		dev->ops->report(dev, ASH_LOG_ERROR, "vhost_waits_for_space",
				 "note=\"the pool is full; writes wait until it has room\"");
		dev->ops->want_tick(dev);
	}
	ash_list_push_back(&dev->no_space, &io->link);
}

static void on_done(struct sdc_request *request, int status)
{
	struct vhost_io *io = ash_container_of(request, struct vhost_io, request);
	struct vhost_device *dev = io->queue->dev;

	if (request->io.kind == SDC_FLUSH && (status || dev->flush_failed)) {
		vhost_device_fail_flushes(dev);
		status = -EIO;
	}
	if (status == -ENOSPC && dev->wait_for_space && sdc_kind_is_change(request->io.kind))
		hold(dev, io);
	else
		complete(io, status ? VIRTIO_BLK_S_IOERR : VIRTIO_BLK_S_OK);
	if (dev->drain && !dev->session.in_flight)
		dev->ops->drained(dev);
}

/* ------------------------------------------------------------ submission */

static void submit(struct vhost_device *dev, struct vhost_io *io)
{
	if (!dev->session.active) {
		complete(io, VIRTIO_BLK_S_IOERR);
		return;
	}
	dev->unflushed |= sdc_kind_is_change(io->request.io.kind);
	sdc_session_submit(&dev->session, &io->request);
}

void vhost_device_retry_held(struct vhost_device *dev)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&dev->no_space)))
		submit(dev, ash_container_of(l, struct vhost_io, link));
}

void vhost_device_fail_held(struct vhost_device *dev)
{
	struct ash_list *l;

	while ((l = ash_list_pop(&dev->no_space)))
		complete(ash_container_of(l, struct vhost_io, link), VIRTIO_BLK_S_IOERR);
}

static const char *read_request(struct vhost_queue *q, uint16_t head)
{
	const char *fault;

	if (head >= q->ring.size)
		return "the available ring names a descriptor outside the table";
	if (q->io[head].busy)
		return "the available ring names a request that is in flight";
	q->io[head].cmd.chain.long_iov = q->long_iovs + (size_t)head * VHOST_LONG_CHAIN_IOVS;
	fault = vhost_ring_read_chain(&q->ring, head, &q->io[head].cmd.chain);
	return fault ? fault : vhost_blk_frame(&q->io[head].cmd);
}

static void execute(struct vhost_queue *q, uint16_t head)
{
	struct vhost_device *dev = q->dev;
	struct vhost_io *io = &q->io[head];
	int status = vhost_blk_decode(&io->cmd, dev->exp, dev->serial, &io->request.io);

	dev->stats.requests++;
	io->queue = q;
	io->head = head;
	io->busy = true;
	ash_list_init(&io->change);
	ash_list_init(&io->waiters);
	if (status != VHOST_BLK_SUBMIT) {
		if (io->cmd.chain.too_long)
			dev->ops->report(dev, ASH_LOG_ERROR, "vhost_request_too_long",
					 "note=\"a request of more than 1024 buffers has failed\"");
		complete(io, (uint8_t)status);
		return;
	}
	if (sdc_kind_is_change(io->request.io.kind))
		ash_list_push_back(&q->changes, &io->change);
	/* A driver that cannot flush expects every completed write to be durable. */
	io->request.io.fua = !vhost_device_has(dev, VIRTIO_BLK_F_FLUSH);
	io->request.done = on_done;
	submit(dev, io);
}

/* ------------------------------------------------------------ polling */

static bool may_take(const struct vhost_queue *q)
{
	const struct vhost_device *dev = q->dev;

	return q->state == VHOST_QUEUE_RUNNING && q->enabled && q->ring.desc && !dev->broken &&
	       !dev->drain && !dev->detached;
}

static void start_polling(struct vhost_queue *q)
{
	if (!may_take(q) || !ash_list_empty(&q->polled))
		return;
	vhost_ring_mute(&q->ring);
	ash_list_push_back(&q->dev->set->polled, &q->polled);
}

void vhost_queue_kick(struct vhost_queue *q)
{
	q->dev->stats.kicks++;
	start_polling(q);
}

/* Return: the number of requests. On a fault the entry stays in the ring. */
static unsigned poll_queue(struct vhost_queue *q, const char **ret_fault)
{
	unsigned waiting = vhost_ring_waiting(&q->ring), taken;

	if (waiting > q->ring.size) {
		*ret_fault = "the available index is too far ahead";
		return 0;
	}
	for (taken = 0; taken < waiting; taken++) {
		uint16_t head = vhost_ring_peek(&q->ring);

		*ret_fault = read_request(q, head);
		if (*ret_fault)
			break;
		vhost_ring_take(&q->ring, head);
		execute(q, head);
	}
	return taken;
}

/* A queue that leaves the set without being unmuted returns through vhost_device_resume(). */
unsigned vhost_poll_set_poll(struct vhost_poll_set *set)
{
	unsigned taken = 0;

	ash_list_each_safe(l, &set->polled) {
		struct vhost_queue *q = queue_of(l, polled);
		const char *fault = NULL;

		if (may_take(q))
			taken += poll_queue(q, &fault);
		else
			ash_list_remove(l);
		if (fault) {
			ash_list_remove(l);
			vhost_device_break(q, fault);
		}
	}
	return taken;
}

bool vhost_poll_set_has_work(const struct vhost_poll_set *set)
{
	ash_list_each(l, &set->polled) {
		const struct vhost_queue *q = queue_of(l, polled);

		if (may_take(q) && vhost_ring_waiting(&q->ring))
			return true;
	}
	return !ash_list_empty(&set->completed);
}

bool vhost_poll_set_arm(struct vhost_poll_set *set)
{
	ash_list_each_safe(l, &set->polled) {
		struct vhost_queue *q = queue_of(l, polled);

		if (!may_take(q) || vhost_ring_unmute(&q->ring))
			ash_list_remove(l);
		else
			vhost_ring_mute(&q->ring);
	}
	return ash_list_empty(&set->polled);
}

void vhost_poll_set_init(struct vhost_poll_set *set)
{
	ash_list_init(&set->polled);
	ash_list_init(&set->completed);
}

/* ------------------------------------------------------------ start */

static size_t long_iovs_bytes(const struct vhost_queue *q)
{
	return (size_t)q->ring.size * VHOST_LONG_CHAIN_IOVS * sizeof(*q->long_iovs);
}

/* Not from the heap, which may touch every page. */
static const char *allocate_requests(struct vhost_queue *q)
{
	void *iovs = mmap(NULL, long_iovs_bytes(q), PROT_READ | PROT_WRITE,
			  MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

	if (iovs == MAP_FAILED)
		return "the server has no memory for the queue";
	madvise(iovs, long_iovs_bytes(q), MADV_NOHUGEPAGE);
	q->long_iovs = iovs;
	q->io = ash_xcalloc(q->ring.size, sizeof(*q->io));
	return NULL;
}

void vhost_queue_free_requests(struct vhost_queue *q)
{
	if (q->long_iovs)
		munmap(q->long_iovs, long_iovs_bytes(q));
	free(q->io);
	q->long_iovs = NULL;
	q->io = NULL;
}

/* Opening the volume fenced the earlier process, so its writes cannot land after these. */
static const char *start(struct vhost_queue *q)
{
	struct vhost_device *dev = q->dev;
	uint16_t heads[VHOST_RING_MAX];
	char details[64];
	unsigned count;
	const char *fault;

	if (vhost_ring_take_loss(&q->ring))
		vhost_device_fail_flushes(dev);
	fault = vhost_ring_start(&q->ring, heads, &count);
	if (!fault && !q->io)
		fault = allocate_requests(q);
	for (unsigned i = 0; i < count && !fault; i++)
		fault = read_request(q, heads[i]);
	if (fault)
		return fault;
	q->state = VHOST_QUEUE_RUNNING;
	for (unsigned i = 0; i < count; i++)
		execute(q, heads[i]);
	dev->stats.replayed += count;
	if (count) {
		snprintf(details, sizeof(details), "queue=%u requests=%u", q->index, count);
		dev->ops->report(dev, ASH_LOG_NOTICE, "vhost_replay", details);
	}
	/* The earlier process may have died between a completion and its interrupt. */
	vhost_queue_signal(q->call_fd);
	return NULL;
}

const char *vhost_queue_run(struct vhost_queue *q)
{
	const char *fault = vhost_ring_map(&q->ring);

	if (!fault && q->state == VHOST_QUEUE_STARTING)
		fault = start(q);
	if (!fault)
		start_polling(q);
	return fault;
}
