/* SPDX-License-Identifier: MIT */
/* A disk with several paths has a block device for each, and O_EXCL covers only one of them. */
#ifndef ASHLAR_SDS_SHELL_OTHER_PATHS_H
#define ASHLAR_SDS_SHELL_OTHER_PATHS_H

#include <stddef.h>

/*
 * Checks that the disk at @fd is not mounted or claimed through another path. Blocking; any thread.
 * Return: 0, or -EBUSY with a message for the operator.
 */
int sds_check_other_paths(const char *path, int fd, char *message, size_t room);

#endif
