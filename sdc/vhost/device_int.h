/* SPDX-License-Identifier: MIT */
/* Between the files of a device: device.c (state), queue.c (data path) and messages.c. */
#ifndef ASHLAR_SDC_VHOST_DEVICE_INT_H
#define ASHLAR_SDC_VHOST_DEVICE_INT_H

#include "sdc/vhost/device.h"

static inline bool vhost_device_has(const struct vhost_device *dev, unsigned feature)
{
	return dev->features & VHOST_BIT(feature);
}

/* While it is set, the guest's flushes fail, also after a restart of this process. */
static inline void vhost_device_set_flush_failed(struct vhost_device *dev, bool failed)
{
	dev->flush_failed = failed;
	if (dev->owner)
		dev->owner->flush_failed = failed;
}

/* device.c */
/* NULL if @index is out of range. */
struct vhost_queue *vhost_device_queue(struct vhost_device *dev, uint32_t index);
/* Ends a drain, and runs the queues that the current configuration allows. */
void vhost_device_resume(struct vhost_device *dev);
/* Stops the device because of a fault in @q. */
void vhost_device_break(struct vhost_queue *q, const char *fault);
/* The guest has reset the device, so it caches nothing from before a withdrawal or a loss. */
void vhost_device_rejoin(struct vhost_device *dev);
/* Binds dev->journals to the volume, or resumes from it. Return: false if it is another's. */
bool vhost_device_own_journal(struct vhost_device *dev);
/* A flush has failed, and any of the guest's users may have lost writes. */
void vhost_device_fail_flushes(struct vhost_device *dev);
/* The device must be drained. */
void vhost_device_stop_queue(struct vhost_queue *q);

/* queue.c */
/* Maps the ring, replays its journal if it is starting, and polls it. Return: NULL or a fault. */
const char *vhost_queue_run(struct vhost_queue *q);
/* Frees what vhost_queue_run() allocated. */
void vhost_queue_free_requests(struct vhost_queue *q);
void vhost_queue_signal(int fd);
/* Submits the changes that wait for space again, or fails them. */
void vhost_device_retry_held(struct vhost_device *dev);
void vhost_device_fail_held(struct vhost_device *dev);

#endif
