/* SPDX-License-Identifier: MIT */
/* Which installed kernels have the kernel client's module. Reads /lib/modules, and so blocks. */
#ifndef ASHLAR_COMMON_IO_HOST_KERNELS_H
#define ASHLAR_COMMON_IO_HOST_KERNELS_H

#include <stdbool.h>
#include <stddef.h>

/* Would modprobe find ashlar_sdc, of any release, under the kernel named @kernel? */
bool ash_kernel_has_module(const char *kernel);

/*
 * Counts the installed kernels that are newer than the running one and lack the module.
 * @ret_names gets as many names as fit in @room (at least 1), newest first and comma-separated.
 */
size_t ash_kernels_without_module(char *ret_names, size_t room);

#endif
