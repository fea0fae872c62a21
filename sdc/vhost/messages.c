// SPDX-License-Identifier: MIT
/* The hypervisor's messages. A handler returns NULL, or the reason for closing the connection. */
#include <fcntl.h>
#include <stddef.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "sdc/vhost/device_int.h"

#define PROTOCOL_FEATURES                                                                          \
	(VHOST_BIT(VHOST_PF_MQ) | VHOST_BIT(VHOST_PF_LOG_SHMFD) | VHOST_BIT(VHOST_PF_REPLY_ACK) |  \
	 VHOST_BIT(VHOST_PF_BACKEND_REQ) | VHOST_BIT(VHOST_PF_CONFIG) |                            \
	 VHOST_BIT(VHOST_PF_INFLIGHT_SHMFD) | VHOST_BIT(VHOST_PF_CONFIGURE_MEM_SLOTS))
#define JOURNAL_STRIDE roundup(sizeof(struct vhost_journal), 64)
#define REMAP_TICKS 4
#define CONFIG_HEADER_BYTES offsetof(union vhost_payload, config.data)

_Static_assert(sizeof(struct vhost_journal) + sizeof(struct vhost_journal_owner) <= JOURNAL_STRIDE,
	       "the journal must keep the size that 0.3.0 gave it");

static const char no_queue[] = "the queue number is too high";
static const char queue_started[] = "a started queue cannot be reconfigured";

void vhost_message_close_fds(struct vhost_message *msg)
{
	while (msg->fd_count)
		ash_clean_close(&msg->fd[--msg->fd_count]);
}

/* Return: the message's descriptor, made non-blocking; -1 if it has none. */
static int take_fd(struct vhost_message *msg)
{
	int fd = msg->fd_count ? msg->fd[0] : -1;

	msg->fd[0] = -1;
	if (fd >= 0)
		fcntl(fd, F_SETFL, fcntl(fd, F_GETFL) | O_NONBLOCK);
	return fd;
}

static void replace_fd(int *slot, struct vhost_message *msg)
{
	ash_clean_close(slot);
	*slot = take_fd(msg);
}

static const char *reply(struct vhost_message *msg, size_t bytes)
{
	vhost_message_close_fds(msg);
	msg->header.flags = VHOST_VERSION | VHOST_FLAG_REPLY;
	msg->header.size = (uint32_t)bytes;
	return NULL;
}

static const char *reply_u64(struct vhost_message *msg, uint64_t value)
{
	msg->payload.u64 = value;
	return reply(msg, sizeof(value));
}

static bool all_stopped(const struct vhost_device *dev)
{
	for (unsigned i = 0; i < dev->queue_end; i++)
		if (dev->queue[i] && dev->queue[i]->state != VHOST_QUEUE_STOPPED)
			return false;
	return true;
}

/* ------------------------------------------------------------ features and configuration */

static const char *ignore(struct vhost_device *dev, struct vhost_message *msg)
{
	return NULL;
}

static uint64_t offered_features(const struct vhost_device *dev)
{
	return vhost_blk_features(dev->exp) | VHOST_BIT(VHOST_F_LOG_ALL) |
	       VHOST_BIT(VHOST_F_PROTOCOL_FEATURES);
}

static const char *get_features(struct vhost_device *dev, struct vhost_message *msg)
{
	return reply_u64(msg, offered_features(dev));
}

static const char *set_features(struct vhost_device *dev, struct vhost_message *msg)
{
	/* An earlier process may have offered the read-only bit. */
	if (msg->payload.u64 & ~(offered_features(dev) | VHOST_BIT(VIRTIO_BLK_F_RO)))
		return "a virtio feature was not offered";
	dev->features = msg->payload.u64;
	if (dev->mem.logging && !vhost_device_has(dev, VHOST_F_LOG_ALL))
		vhost_unmap(&dev->mem.log);
	dev->mem.logging = vhost_device_has(dev, VHOST_F_LOG_ALL);
	return NULL;
}

static const char *get_protocol_features(struct vhost_device *dev, struct vhost_message *msg)
{
	return reply_u64(msg, PROTOCOL_FEATURES);
}

static const char *set_protocol_features(struct vhost_device *dev, struct vhost_message *msg)
{
	if (msg->payload.u64 & ~PROTOCOL_FEATURES)
		return "a protocol feature was not offered";
	dev->protocol_features = msg->payload.u64;
	return NULL;
}

static const char *get_queue_num(struct vhost_device *dev, struct vhost_message *msg)
{
	return reply_u64(msg, VHOST_QUEUES_MAX);
}

static const char *set_backend_fd(struct vhost_device *dev, struct vhost_message *msg)
{
	replace_fd(&dev->backend_fd, msg);
	return NULL;
}

static const char *get_config(struct vhost_device *dev, struct vhost_message *msg)
{
	uint32_t offset = msg->payload.config.offset, size = msg->payload.config.size;
	union {
		uint8_t bytes[VHOST_CONFIG_BYTES];
		struct virtio_blk_config config;
	} space = {0};

	if (offset > sizeof(space) || size > sizeof(space) - offset)
		return reply(msg, 0); /* the protocol's error reply */
	vhost_blk_config(dev->exp, &space.config);
	memcpy(msg->payload.config.data, space.bytes + offset, size);
	if (!offset)
		dev->known_size_bytes = dev->exp->size_bytes;
	return reply(msg, CONFIG_HEADER_BYTES + size);
}

static bool wants_ack(const struct vhost_device *dev, const struct vhost_message *msg)
{
	return msg->header.flags & VHOST_FLAG_NEED_REPLY &&
	       dev->protocol_features & VHOST_BIT(VHOST_PF_REPLY_ACK);
}

/* No field is writable: the cache mode is fixed. */
static const char *set_config(struct vhost_device *dev, struct vhost_message *msg)
{
	return wants_ack(dev, msg) ? reply_u64(msg, 1) : NULL;
}

/* ------------------------------------------------------------ memory */

static const char *get_max_mem_slots(struct vhost_device *dev, struct vhost_message *msg)
{
	return reply_u64(msg, VHOST_REGIONS_MAX);
}

static const char *add_region(struct vhost_device *dev, const struct vhost_region_desc *desc,
			      int fd)
{
	return vhost_memory_add(&dev->mem, desc, fd) ? "a memory region cannot be mapped" : NULL;
}

/* vhost_device_resume() maps the rings again. */
static void forget_rings(struct vhost_device *dev)
{
	for (unsigned i = 0; i < dev->queue_end; i++)
		if (dev->queue[i])
			dev->queue[i]->ring.desc = NULL;
}

static const char *set_mem_table(struct vhost_device *dev, struct vhost_message *msg)
{
	uint32_t count = msg->payload.table.count;
	const char *why = NULL;

	if (count != msg->fd_count)
		return "each memory region needs a descriptor";
	forget_rings(dev);
	vhost_memory_clear(&dev->mem);
	for (uint32_t i = 0; i < count && !why; i++)
		why = add_region(dev, &msg->payload.table.region[i], msg->fd[i]);
	return why;
}

static const char *add_mem_reg(struct vhost_device *dev, struct vhost_message *msg)
{
	return add_region(dev, &msg->payload.slot.region, msg->fd[0]);
}

static const char *rem_mem_reg(struct vhost_device *dev, struct vhost_message *msg)
{
	forget_rings(dev);
	dev->remap_ticks = REMAP_TICKS;
	dev->ops->want_tick(dev);
	if (vhost_memory_remove(&dev->mem, &msg->payload.slot.region))
		return "the memory region to remove is unknown";
	return NULL;
}

static const char *set_log_base(struct vhost_device *dev, struct vhost_message *msg)
{
	if (vhost_map(&dev->mem.log, msg->fd[0], msg->payload.log.file_offset,
		      msg->payload.log.size))
		return "the dirty log cannot be mapped";
	return reply_u64(msg, 0);
}

/* ------------------------------------------------------------ the journal */

/* The hypervisor asks for a new journal after each reset of the device, and at no other time. */
static const char *get_inflight_fd(struct vhost_device *dev, struct vhost_message *msg)
{
	uint64_t size = msg->payload.inflight.queues * JOURNAL_STRIDE;
	int fd;

	if (!size || msg->payload.inflight.queues > VHOST_QUEUES_MAX)
		return no_queue;
	fd = memfd_create("ashlar-vhost-inflight", MFD_CLOEXEC | MFD_ALLOW_SEALING);
	if (fd < 0 || ftruncate(fd, (off_t)size) ||
	    fcntl(fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL)) {
		ash_clean_close(&fd);
		return "the journal of requests in flight cannot be created";
	}
	vhost_device_rejoin(dev);
	msg->payload.inflight.size = size;
	msg->payload.inflight.file_offset = 0;
	reply(msg, sizeof(msg->payload.inflight));
	msg->fd[msg->fd_count++] = fd;
	return NULL;
}

static const char *set_inflight_fd(struct vhost_device *dev, struct vhost_message *msg)
{
	uint64_t size = msg->payload.inflight.size, offset = msg->payload.inflight.file_offset;

	if (!all_stopped(dev))
		return queue_started;
	if (size != msg->payload.inflight.queues * JOURNAL_STRIDE || offset % 64)
		return "another program wrote the journal of requests in flight; restart the guest";
	if (vhost_map(&dev->journals, msg->fd[0], offset, size))
		return "the journal of requests in flight cannot be mapped";
	dev->owner = NULL;
	if (!vhost_device_own_journal(dev))
		return "the guest was using a different volume; serve that one on this socket, or "
		       "restart the hypervisor";
	return NULL;
}

/* ------------------------------------------------------------ queues */

static const char *find_stopped(struct vhost_device *dev, uint32_t index,
				struct vhost_ring **ret_ring)
{
	struct vhost_queue *q = vhost_device_queue(dev, index);

	if (!q)
		return no_queue;
	*ret_ring = &q->ring;
	return q->state == VHOST_QUEUE_STOPPED ? NULL : queue_started;
}

/* The guest chooses the size and the addresses, so they are checked when the queue starts. */
static const char *set_vring_num(struct vhost_device *dev, struct vhost_message *msg)
{
	struct vhost_ring *ring;
	const char *why = find_stopped(dev, msg->payload.state.index, &ring);

	if (!why)
		ring->size = msg->payload.state.value;
	return why;
}

static const char *set_vring_base(struct vhost_device *dev, struct vhost_message *msg)
{
	struct vhost_ring *ring;
	const char *why = find_stopped(dev, msg->payload.state.index, &ring);

	if (!why)
		ring->next_avail = (uint16_t)msg->payload.state.value;
	return why;
}

/* Repeated for a running queue when a migration begins. Logging follows VHOST_F_LOG_ALL alone. */
static const char *set_vring_addr(struct vhost_device *dev, struct vhost_message *msg)
{
	struct vhost_queue *q = vhost_device_queue(dev, msg->payload.address.index);
	struct vhost_ring *ring;

	if (!q)
		return no_queue;
	ring = &q->ring;
	if (q->state == VHOST_QUEUE_RUNNING && (ring->desc_address != msg->payload.address.desc ||
						ring->avail_address != msg->payload.address.avail ||
						ring->used_address != msg->payload.address.used))
		return queue_started;
	ring->desc_address = msg->payload.address.desc;
	ring->avail_address = msg->payload.address.avail;
	ring->used_address = msg->payload.address.used;
	return NULL;
}

static const char *get_vring_base(struct vhost_device *dev, struct vhost_message *msg)
{
	struct vhost_queue *q = vhost_device_queue(dev, msg->payload.state.index);

	if (!q)
		return no_queue;
	vhost_device_stop_queue(q);
	msg->payload.state.value = q->ring.next_avail;
	return reply(msg, sizeof(msg->payload.state));
}

static const char *reset_owner(struct vhost_device *dev, struct vhost_message *msg)
{
	for (unsigned i = 0; i < dev->queue_end; i++)
		if (dev->queue[i])
			vhost_device_stop_queue(dev->queue[i]);
	return NULL;
}

static struct vhost_queue *eventfd_queue(struct vhost_device *dev, const struct vhost_message *msg)
{
	return vhost_device_queue(dev, msg->payload.u64 & VHOST_VRING_INDEX_MASK);
}

static const char *set_vring_kick(struct vhost_device *dev, struct vhost_message *msg)
{
	struct vhost_queue *q = eventfd_queue(dev, msg);
	uint64_t journal_at = q->index * JOURNAL_STRIDE;

	if (msg->fd_count != (msg->payload.u64 & VHOST_VRING_NO_FD ? 0u : 1u))
		return "the message needs either one file descriptor or the flag for polling";
	if (dev->journals.data && journal_at >= dev->journals.size)
		return no_queue;
	if (q->kick)
		dev->ops->unwatch_kick(dev, q->kick);
	q->kick = dev->ops->watch_kick(dev, q, take_fd(msg));
	if (q->state != VHOST_QUEUE_STOPPED)
		return NULL;
	q->state = VHOST_QUEUE_STARTING;
	q->enabled |= !vhost_device_has(dev, VHOST_F_PROTOCOL_FEATURES);
	q->ring.event_index = vhost_device_has(dev, VIRTIO_RING_F_EVENT_IDX);
	if (dev->journals.data)
		q->ring.journal = (void *)(dev->journals.data + journal_at);
	return NULL;
}

static const char *set_vring_call(struct vhost_device *dev, struct vhost_message *msg)
{
	struct vhost_queue *q = eventfd_queue(dev, msg);

	replace_fd(&q->call_fd, msg);
	if (q->state == VHOST_QUEUE_RUNNING) /* an interrupt may have gone to the old one */
		vhost_queue_signal(q->call_fd);
	return NULL;
}

static const char *set_vring_err(struct vhost_device *dev, struct vhost_message *msg)
{
	replace_fd(&eventfd_queue(dev, msg)->error_fd, msg);
	return NULL;
}

static const char *set_vring_enable(struct vhost_device *dev, struct vhost_message *msg)
{
	struct vhost_queue *q = vhost_device_queue(dev, msg->payload.state.index);

	if (!q)
		return no_queue;
	q->enabled = msg->payload.state.value;
	return NULL;
}

/* ------------------------------------------------------------ dispatch */

static const struct handler {
	const char *(*fn)(struct vhost_device *dev, struct vhost_message *msg);
	uint32_t min_bytes;
	bool needs_fd;
	enum vhost_drain drain; /* what must be finished first */
} handlers[VHOST_REQUESTS] = {
	[VHOST_GET_FEATURES] = {.fn = get_features},
	[VHOST_SET_FEATURES] = {.fn = set_features, .min_bytes = 8},
	[VHOST_SET_OWNER] = {.fn = ignore},
	[VHOST_RESET_OWNER] = {.fn = reset_owner, .drain = VHOST_DRAIN_STOP},
	[VHOST_SET_MEM_TABLE] = {.fn = set_mem_table, .min_bytes = 8, .drain = VHOST_DRAIN_MEMORY},
	[VHOST_SET_LOG_BASE] = {.fn = set_log_base, .min_bytes = 16, .needs_fd = true},
	[VHOST_SET_LOG_FD] = {.fn = ignore},
	[VHOST_SET_VRING_NUM] = {.fn = set_vring_num, .min_bytes = 8},
	[VHOST_SET_VRING_ADDR] = {.fn = set_vring_addr, .min_bytes = 40},
	[VHOST_SET_VRING_BASE] = {.fn = set_vring_base, .min_bytes = 8},
	[VHOST_GET_VRING_BASE] = {.fn = get_vring_base, .min_bytes = 8, .drain = VHOST_DRAIN_STOP},
	[VHOST_SET_VRING_KICK] = {.fn = set_vring_kick, .min_bytes = 8},
	[VHOST_SET_VRING_CALL] = {.fn = set_vring_call, .min_bytes = 8},
	[VHOST_SET_VRING_ERR] = {.fn = set_vring_err, .min_bytes = 8},
	[VHOST_GET_PROTOCOL_FEATURES] = {.fn = get_protocol_features},
	[VHOST_SET_PROTOCOL_FEATURES] = {.fn = set_protocol_features, .min_bytes = 8},
	[VHOST_GET_QUEUE_NUM] = {.fn = get_queue_num},
	[VHOST_SET_VRING_ENABLE] = {.fn = set_vring_enable, .min_bytes = 8},
	[VHOST_SET_BACKEND_REQ_FD] = {.fn = set_backend_fd, .needs_fd = true},
	[VHOST_GET_CONFIG] = {.fn = get_config, .min_bytes = CONFIG_HEADER_BYTES},
	[VHOST_SET_CONFIG] = {.fn = set_config, .min_bytes = CONFIG_HEADER_BYTES},
	[VHOST_GET_INFLIGHT_FD] = {.fn = get_inflight_fd,
				   .min_bytes = 20,
				   .drain = VHOST_DRAIN_MEMORY},
	[VHOST_SET_INFLIGHT_FD] = {.fn = set_inflight_fd, .min_bytes = 20, .needs_fd = true},
	[VHOST_GET_MAX_MEM_SLOTS] = {.fn = get_max_mem_slots},
	[VHOST_ADD_MEM_REG] = {.fn = add_mem_reg, .min_bytes = 40, .needs_fd = true},
	[VHOST_REM_MEM_REG] = {.fn = rem_mem_reg, .min_bytes = 40, .drain = VHOST_DRAIN_MEMORY},
};

static const char *check(const struct vhost_message *msg)
{
	const struct vhost_header *h = &msg->header;

	if ((h->flags & (VHOST_VERSION_MASK | VHOST_FLAG_REPLY)) != VHOST_VERSION)
		return "the client does not speak vhost-user version 1";
	if (h->request >= VHOST_REQUESTS || !handlers[h->request].fn)
		return "the request is not supported";
	if (h->size < handlers[h->request].min_bytes)
		return "the message is too short";
	if (handlers[h->request].needs_fd && msg->fd_count != 1)
		return "the message needs one file descriptor";
	return NULL;
}

enum vhost_outcome vhost_device_handle(struct vhost_device *dev, struct vhost_message *msg,
				       const char **ret_why)
{
	const struct handler *handler;

	*ret_why = check(msg);
	if (*ret_why)
		return VHOST_REFUSED;
	handler = &handlers[msg->header.request];
	if (handler->drain && !vhost_device_drain(dev, handler->drain))
		return VHOST_WAIT;
	*ret_why = handler->fn(dev, msg);
	if (*ret_why)
		return VHOST_REFUSED;
	vhost_device_resume(dev);
	if (wants_ack(dev, msg)) /* not if the handler has replied */
		reply_u64(msg, 0);
	return msg->header.flags & VHOST_FLAG_REPLY ? VHOST_REPLY : VHOST_HANDLED;
}
