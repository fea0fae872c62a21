/* SPDX-License-Identifier: MIT */
/* The serial number that a guest reads from a vhost-user disk. */
#ifndef ASHLAR_COMMON_BASE_SERIAL_H
#define ASHLAR_COMMON_BASE_SERIAL_H

#include <stdio.h>
#include <string.h>

#include "common/base/crc.h"

#define ASH_SERIAL_MAX 20 /* the limit of virtio-blk */

/* A longer name ends in its hash. Guests of every release depend on this result. */
static inline void ash_serial_of_name(const char *name, char ret_serial[ASH_SERIAL_MAX + 1])
{
	size_t length = strlen(name);

	if (length <= ASH_SERIAL_MAX)
		memcpy(ret_serial, name, length + 1);
	else
		snprintf(ret_serial, ASH_SERIAL_MAX + 1, "%.11s-%08x", name,
			 ash_crc32c(name, length));
}

#endif
