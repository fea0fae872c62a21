/* SPDX-License-Identifier: MIT */
/* virtio-blk: features, configuration space, and the meaning of a descriptor chain. */
#ifndef ASHLAR_SDC_VHOST_BLK_H
#define ASHLAR_SDC_VHOST_BLK_H

#include <linux/virtio_blk.h>

#include "sdc/export/export.h"
#include "sdc/vhost/ring.h"

#define VHOST_QUEUES_MAX 256u

struct vhost_blk_command {
	uint8_t *status; /* in guest memory */
	/* The guest memory that the command fills; part of @chain. */
	const struct iovec *result;
	unsigned result_count;
	uint32_t result_bytes;
	struct vhost_chain chain;
};

uint64_t vhost_blk_features(const struct sdc_export *exp);
void vhost_blk_config(const struct sdc_export *exp, struct virtio_blk_config *ret_config);

/* Finds the status byte of cmd->chain. Return: a fault if the request cannot even be refused. */
const char *vhost_blk_frame(struct vhost_blk_command *cmd);

#define VHOST_BLK_SUBMIT (-1)
/* Decodes a framed command. Return: VHOST_BLK_SUBMIT with @io set, or its VIRTIO_BLK_S_ status. */
int vhost_blk_decode(struct vhost_blk_command *cmd, const struct sdc_export *exp,
		     const char serial[VIRTIO_BLK_ID_BYTES], struct sdc_io *io);
/* Stores @status and logs the dirty pages. Return: the length for the used ring. */
uint32_t vhost_blk_finish(struct vhost_blk_command *cmd, struct vhost_memory *mem, uint8_t status);

#endif
