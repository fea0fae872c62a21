/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_IO_HOST_KERNEL_TAG_H
#define ASHLAR_COMMON_IO_HOST_KERNEL_TAG_H

#include <stdbool.h>
#include <stdint.h>

/*
 * A hash of the boot ID, equal in all containers of one kernel (proto/wire/kernel_tag.h).
 * $ASHLAR_KERNEL_ID replaces the boot ID. Return: 0 if the kernel's own boot ID is not visible.
 */
uint32_t ash_kernel_tag(void);

/*
 * The tag that a client sends. It is 0 if @may_be_vm, unless $ASHLAR_KERNEL_ID is set: that VM may
 * be nested in an SDS's VM, and be paused with it.
 */
uint32_t ash_client_kernel_tag(bool may_be_vm);

#endif
