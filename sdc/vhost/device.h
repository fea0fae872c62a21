/* SPDX-License-Identifier: MIT */
/*
 * One vhost-user-blk device: the state of one connection from a hypervisor. It has no socket, timer
 * or event loop; connection.c and the fuzzer drive it. All queues run on one reactor, so the data
 * client orders overlapping writes across them.
 */
#ifndef ASHLAR_SDC_VHOST_DEVICE_H
#define ASHLAR_SDC_VHOST_DEVICE_H

#include "sdc/vhost/blk.h"

#define VHOST_TICK_S 0.5

struct vhost_device;
struct vhost_queue;

/* The queues of all devices of a reactor that need attention. */
struct vhost_poll_set {
	struct ash_list polled;	   /* their guests do not notify */
	struct ash_list completed; /* they have completions to publish */
};

struct vhost_device_ops {
	/*
	 * Calls vhost_queue_kick() whenever the eventfd is written, or periodically if @fd is -1.
	 * Takes @fd. Return: a handle.
	 */
	void *(*watch_kick)(struct vhost_device *dev, struct vhost_queue *q, int fd);
	void (*unwatch_kick)(struct vhost_device *dev, void *handle);
	/* Asks for vhost_device_tick() in at most VHOST_TICK_S. */
	void (*want_tick)(struct vhost_device *dev);
	/* The operation that returned VHOST_WAIT should be repeated, outside this callback. */
	void (*drained)(struct vhost_device *dev);
	/* Something for the log. A guest can repeat it at will. */
	void (*report)(struct vhost_device *dev, int level, const char *event, const char *details);
};

struct vhost_io {
	struct sdc_request request;
	struct vhost_queue *queue;
	struct ash_list link;	 /* dev->no_space, or another's waiters */
	struct ash_list change;	 /* queue->changes */
	struct ash_list waiters; /* later changes that overlap this one and have already ended */
	uint16_t head;
	uint8_t status;
	bool busy; /* from taking until publishing */
	struct vhost_blk_command cmd;
};

enum vhost_queue_state {
	VHOST_QUEUE_STOPPED,
	VHOST_QUEUE_STARTING, /* has its kick; waits to be enabled, or for memory or the log */
	VHOST_QUEUE_RUNNING,
};

struct vhost_queue {
	struct vhost_device *dev;
	unsigned index;
	enum vhost_queue_state state;
	bool enabled;
	void *kick;
	int call_fd, error_fd;
	struct ash_list polled, completed;
	struct ash_list changes; /* not yet completed, oldest first */
	struct vhost_io *io;	 /* by head, while running */
	struct iovec *long_iovs; /* for each of @io; pages are touched only by long chains */
	struct vhost_ring ring;
};

enum vhost_drain {
	VHOST_DRAIN_NONE,
	VHOST_DRAIN_MEMORY, /* until nothing refers to guest memory */
	VHOST_DRAIN_STOP,   /* also flushes: the guest may go on elsewhere */
	VHOST_DRAIN_EXIT,   /* also flushes, but leaves held writes to the next process */
};

/*
 * What a device's next process must know. It lies in the padding after the first queue's journal,
 * which 0.3.0 leaves zero. Every later release must read it.
 */
struct vhost_journal_owner {
	struct sdc_volume_identity identity;
	char serial[VIRTIO_BLK_ID_BYTES];
	uint8_t flush_failed;
};

struct vhost_device_stats {
	uint64_t requests, errors, replayed, kicks, interrupts;
};

struct vhost_device {
	const struct vhost_device_ops *ops;
	struct vhost_poll_set *set;
	struct sdc_export *exp;
	struct sdc_session session; /* inactive after a withdrawal: every request fails */
	bool wait_for_space;	    /* hold changes while the pool is full */

	uint64_t features, protocol_features;
	struct vhost_memory mem;
	struct vhost_mapping journals;
	struct vhost_journal_owner *owner; /* in @journals, or NULL */
	char serial[VIRTIO_BLK_ID_BYTES];  /* unchanged until the guest resets the device */
	struct vhost_queue *queue[VHOST_QUEUES_MAX]; /* allocated on first mention */
	unsigned queue_end;
	int backend_fd;
	/* The size that the hypervisor last read, and the one that it was last told to read. */
	uint64_t known_size_bytes, announced_size_bytes;

	bool broken;   /* by the guest; until its queues have stopped */
	bool detached; /* the hypervisor is gone, so completions are dropped */
	enum vhost_drain drain;
	unsigned remap_ticks; /* while not 0, memory may be about to reappear */
	struct ash_list no_space;
	struct sdc_request flush; /* at a stop */
	bool unflushed, flush_failed;
	struct vhost_device_stats stats;
};

void vhost_poll_set_init(struct vhost_poll_set *set);
/* Submits what the polled queues hold. Return: the number of requests. */
unsigned vhost_poll_set_poll(struct vhost_poll_set *set);
bool vhost_poll_set_has_work(const struct vhost_poll_set *set);
/* Before a sleep: goes back to notifications. Return: false if requests arrived meanwhile. */
bool vhost_poll_set_arm(struct vhost_poll_set *set);
/* Once per turn: shows the guests their completions, with at most one interrupt per queue. */
void vhost_poll_set_publish(struct vhost_poll_set *set);

void vhost_queue_kick(struct vhost_queue *q);

/* If @exp is withdrawn, the device starts fenced. */
void vhost_device_init(struct vhost_device *dev, struct sdc_export *exp, struct vhost_poll_set *set,
		       const struct vhost_device_ops *ops);
void vhost_device_tick(struct vhost_device *dev);
/* The connection was lost. Requests in flight stay in the journal for the next one. */
void vhost_device_detach(struct vhost_device *dev);
/* Takes no more requests. Return: true once idle; otherwise call it again after ops->drained. */
bool vhost_device_drain(struct vhost_device *dev, enum vhost_drain how);
/* After a completed drain. */
void vhost_device_done(struct vhost_device *dev);

enum vhost_outcome {
	VHOST_HANDLED,
	VHOST_REPLY,   /* @msg now holds the reply */
	VHOST_WAIT,    /* pass the same message again after ops->drained */
	VHOST_REFUSED, /* close the connection; *ret_why is static text */
};

/* The caller closes the descriptors that remain in @msg, after sending them if it is a reply. */
enum vhost_outcome vhost_device_handle(struct vhost_device *dev, struct vhost_message *msg,
				       const char **ret_why);
void vhost_message_close_fds(struct vhost_message *msg);

#endif
