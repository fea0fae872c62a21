// SPDX-License-Identifier: MIT
/* The state of a device: starting, draining and stopping its queues, faults, and the export. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/gate.h"
#include "common/base/log.h"
#include "sdc/vhost/device_int.h"

/* ------------------------------------------------------------ the export */

static struct vhost_device *device_of(struct sdc_session *session)
{
	return ash_container_of(session, struct vhost_device, session);
}

static bool any_queue(const struct vhost_device *dev, enum vhost_queue_state state)
{
	for (unsigned i = 0; i < dev->queue_end; i++)
		if (dev->queue[i] && dev->queue[i]->state == state)
			return true;
	return false;
}

/*
 * QEMU ignores this message while the device is stopped, and does not read the configuration when
 * it reconnects. So a pending change is sent when a queue runs.
 */
static void announce_size(struct vhost_device *dev)
{
	static const struct vhost_header change = {VHOST_BACKEND_CONFIG_CHANGE, VHOST_VERSION, 0};
	uint64_t size = dev->exp->size_bytes;

	if (size == dev->known_size_bytes || size == dev->announced_size_bytes ||
	    dev->backend_fd < 0 || !any_queue(dev, VHOST_QUEUE_RUNNING))
		return;
	if (send(dev->backend_fd, &change, sizeof(change), MSG_DONTWAIT | MSG_NOSIGNAL) > 0)
		dev->announced_size_bytes = size;
}

static void on_changed(struct sdc_session *session)
{
	announce_size(device_of(session));
}

/* Another host may write to the volume now, so this guest must not go on with what it cached. */
static void on_withdrawn(struct sdc_session *session)
{
	struct vhost_device *dev = device_of(session);

	dev->ops->report(dev, ASH_LOG_ERROR, "vhost_device_fenced",
			 "note=\"every request fails until the volume is back and the guest has "
			 "restarted\"");
	vhost_device_fail_held(dev);
}

static const struct sdc_session_ops session_ops = {on_withdrawn, on_changed};

void vhost_device_rejoin(struct vhost_device *dev)
{
	if (!dev->session.active && !dev->exp->withdrawn)
		sdc_session_begin(&dev->session, dev->exp, &session_ops);
	sdc_session_reset(&dev->session);
	vhost_device_set_flush_failed(dev, false);
}

void vhost_device_fail_flushes(struct vhost_device *dev)
{
	if (dev->flush_failed)
		return;
	vhost_device_set_flush_failed(dev, true);
	dev->ops->report(dev, ASH_LOG_ERROR, "vhost_flush_failed",
			 "note=\"writes that the guest had not flushed may be lost; its flushes "
			 "fail until it has restarted\"");
}

bool vhost_device_own_journal(struct vhost_device *dev)
{
	struct vhost_journal_owner *owner =
		(void *)(dev->journals.data + sizeof(struct vhost_journal));
	const struct sdc_volume_identity *identity = &dev->exp->identity;

	if (!owner->identity.volume) {
		memcpy(owner->serial, dev->exp->serial, sizeof(owner->serial));
		memcpy(owner->identity.system, identity->system, sizeof(identity->system));
		__atomic_store_n(&owner->identity.volume, identity->volume, __ATOMIC_RELEASE);
	} else if (memcmp(&owner->identity, identity, sizeof(*identity))) {
		return false;
	}
	dev->owner = owner;
	memcpy(dev->serial, owner->serial, sizeof(dev->serial));
	vhost_device_set_flush_failed(dev, dev->flush_failed || owner->flush_failed);
	return true;
}

/* ------------------------------------------------------------ queues */

struct vhost_queue *vhost_device_queue(struct vhost_device *dev, uint32_t index)
{
	struct vhost_queue *q;

	if (index >= VHOST_QUEUES_MAX)
		return NULL;
	if (dev->queue[index])
		return dev->queue[index];
	q = dev->queue[index] = ash_xcalloc(1, sizeof(*q));
	q->dev = dev;
	q->index = index;
	q->call_fd = q->error_fd = -1;
	q->ring.mem = &dev->mem;
	ash_list_init(&q->polled);
	ash_list_init(&q->completed);
	ash_list_init(&q->changes);
	dev->queue_end = MAX(dev->queue_end, index + 1);
	return q;
}

/* A hypervisor that resizes a region removes it and adds it again, while the guest runs. */
void vhost_device_break(struct vhost_queue *q, const char *fault)
{
	struct vhost_device *dev = q->dev;
	char details[256];

	if (dev->broken || (fault == vhost_fault_address && dev->remap_ticks))
		return;
	dev->broken = true;
	snprintf(details, sizeof(details),
		 "queue=%u why=\"%s\" note=\"the device stays stopped until the guest resets it\"",
		 q->index, fault);
	dev->ops->report(dev, ASH_LOG_ERROR, "vhost_device_stopped", details);
	vhost_queue_signal(q->error_fd);
}

void vhost_device_resume(struct vhost_device *dev)
{
	dev->drain = VHOST_DRAIN_NONE;
	if (dev->mem.logging && !dev->mem.log.data)
		return;
	for (unsigned i = 0; i < dev->queue_end && !dev->broken; i++) {
		struct vhost_queue *q = dev->queue[i];
		const char *fault;

		if (!q || q->state == VHOST_QUEUE_STOPPED || !q->enabled)
			continue;
		fault = vhost_queue_run(q);
		if (fault)
			vhost_device_break(q, fault);
	}
	announce_size(dev);
}

void vhost_device_stop_queue(struct vhost_queue *q)
{
	struct vhost_device *dev = q->dev;

	if (q->state == VHOST_QUEUE_RUNNING && q->ring.desc && !dev->detached) {
		vhost_ring_unmute(&q->ring); /* its next server may expect notifications */
		if (dev->flush_failed)
			vhost_ring_mark_loss(&q->ring, !(dev->exp->features & ASH_GATE_SERIALS));
	}
	if (q->kick)
		dev->ops->unwatch_kick(dev, q->kick);
	ash_list_remove(&q->polled);
	ash_list_init(&q->changes);
	vhost_queue_free_requests(q);
	q->kick = NULL;
	q->ring.desc = NULL;
	q->ring.journal = NULL;
	q->state = VHOST_QUEUE_STOPPED;
	dev->announced_size_bytes = 0; /* the announcement may arrive after this stop */
	if (!any_queue(dev, VHOST_QUEUE_RUNNING) && !any_queue(dev, VHOST_QUEUE_STARTING))
		dev->broken = dev->mem.log_overflow = false;
}

/* ------------------------------------------------------------ draining */

static void on_flushed(struct sdc_request *request, int status)
{
	struct vhost_device *dev = ash_container_of(request, struct vhost_device, flush);

	if (status)
		vhost_device_fail_flushes(dev);
	dev->ops->drained(dev);
}

bool vhost_device_drain(struct vhost_device *dev, enum vhost_drain how)
{
	dev->drain = how;
	if (dev->session.in_flight)
		return false;
	/* Only this process would notice a later loss of these writes from the SDSs' caches. */
	if (how != VHOST_DRAIN_MEMORY && dev->unflushed && dev->session.active) {
		dev->unflushed = false;
		dev->flush = (struct sdc_request){.io.kind = SDC_FLUSH, .done = on_flushed};
		sdc_session_submit(&dev->session, &dev->flush);
		return false;
	}
	if (how != VHOST_DRAIN_EXIT || !dev->journals.data)
		vhost_device_fail_held(dev);
	vhost_poll_set_publish(dev->set);
	return true;
}

/* ------------------------------------------------------------ lifecycle */

void vhost_device_init(struct vhost_device *dev, struct sdc_export *exp, struct vhost_poll_set *set,
		       const struct vhost_device_ops *ops)
{
	*dev = (struct vhost_device){.ops = ops, .set = set, .exp = exp, .backend_fd = -1};
	memcpy(dev->serial, exp->serial, sizeof(dev->serial));
	ash_list_init(&dev->no_space);
	dev->session.exp = exp;
	if (exp->withdrawn)
		on_withdrawn(&dev->session);
	else
		sdc_session_begin(&dev->session, exp, &session_ops);
}

void vhost_device_tick(struct vhost_device *dev)
{
	if (dev->detached)
		return;
	if (!dev->drain) {
		vhost_device_retry_held(dev);
		if (dev->remap_ticks && !--dev->remap_ticks)
			vhost_device_resume(dev);
	}
	if (dev->remap_ticks || !ash_list_empty(&dev->no_space))
		dev->ops->want_tick(dev);
}

void vhost_device_detach(struct vhost_device *dev)
{
	vhost_poll_set_publish(dev->set);
	dev->detached = true;
	sdc_session_end(&dev->session);
}

void vhost_device_done(struct vhost_device *dev)
{
	sdc_session_end(&dev->session);
	for (unsigned i = 0; i < dev->queue_end; i++) {
		struct vhost_queue *q = dev->queue[i];

		if (!q)
			continue;
		vhost_device_stop_queue(q);
		ash_clean_close(&q->call_fd);
		ash_clean_close(&q->error_fd);
		dev->queue[i] = NULL;
		free(q);
	}
	ash_clean_close(&dev->backend_fd);
	vhost_memory_clear(&dev->mem);
	vhost_unmap(&dev->mem.log);
	vhost_unmap(&dev->journals);
}
