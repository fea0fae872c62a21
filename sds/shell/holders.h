/* SPDX-License-Identifier: MIT */
/* Finds processes that use a disk without claiming it, which O_EXCL and flock() do not see. */
#ifndef ASHLAR_SDS_SHELL_HOLDERS_H
#define ASHLAR_SDS_SHELL_HOLDERS_H

#include <stddef.h>

/*
 * Waits up to 3 s for other processes to close the disk at @fd. Blocking; any thread.
 * Return: 0, or -EEXIST with a message for the operator.
 */
int sds_check_no_holder(const char *path, int fd, char *message, size_t room);

#endif
