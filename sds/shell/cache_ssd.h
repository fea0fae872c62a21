/* SPDX-License-Identifier: MIT */
/* The label of a cache SSD, and formatting one. Blocking; any thread. */
#ifndef ASHLAR_SDS_SHELL_CACHE_SSD_H
#define ASHLAR_SDS_SHELL_CACHE_SSD_H

#include <stddef.h>

#include "sds/core/cache/cache_format.h"

/* Falls back to the backup if the label is damaged. Return: as sds_ssd_label_decode(), or -EIO. */
int sds_ssd_read_label(int fd, struct sds_ssd_label *ret_label);
/*
 * For an SSD whose first block is no label at all, or another cache's. @label has the cache's UUID
 * and its number of shares. Return: it is complete, by the backup or because the header or table of
 * @share has @binding. Another cache's label yields only to the backup and the header.
 */
bool sds_ssd_recover_label(int fd, uint32_t share, uint64_t binding, struct sds_ssd_label *label);
/* Rewrites whichever of the label and its backup differs from @label. Failures are only logged. */
void sds_ssd_mend_label(const char *path, int fd, const struct sds_ssd_label *label);
/* Return: 0; -ENODEV if @fd is not the cache @uuid; -EBADMSG if the share has no valid header. */
int sds_ssd_read_header(int fd, const uint8_t uuid[16], uint32_t share,
			struct sds_share_header *ret_header);
/* Whether it is a cache on which a device may have its only current copy of some blocks. */
bool sds_ssd_is_bound(int fd);
/**
 * sds_ssd_format() - split the locked disk @fd into @label->shares empty shares.
 * @force: also if it has another signature, is a device, or is bound.
 * Return: 0, with @label->share_bytes set; or -errno, with a message for people.
 */
int sds_ssd_format(const char *path, int fd, bool force, struct sds_ssd_label *label, char *message,
		   size_t room);

#endif
