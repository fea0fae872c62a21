/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_IO_HOST_KERNEL_TAG_H
#define ASHLAR_COMMON_IO_HOST_KERNEL_TAG_H

#include <stdint.h>

/*
 * A hash of the boot ID, equal in all containers of one kernel (proto/wire/kernel_tag.h).
 * $ASHLAR_KERNEL_ID replaces the boot ID. Return: 0 if the kernel's own boot ID is not visible.
 */
uint32_t ash_kernel_tag(void);

#endif
