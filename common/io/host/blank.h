/* SPDX-License-Identifier: MIT */
/* Whether a disk looks unused. Blocking; any thread. */
#ifndef ASHLAR_COMMON_IO_HOST_BLANK_H
#define ASHLAR_COMMON_IO_HOST_BLANK_H

#include <stdint.h>

/**
 * ash_blank_check() - read the first and last 4 MiB of a disk or file, and 64 samples in between.
 * @ret_offset: of a block with data; set only with -EEXIST.
 *
 * Blocks of zeros are blank, and so are blocks of 0xff, which some erased SSDs return.
 * Return: 0 if all of that is blank; -EEXIST; or -errno of a read.
 */
int ash_blank_check(int fd, uint64_t *ret_offset);
/* Durably zeroes what that reads, and the first @head_bytes. Return: 0 or -errno. */
int ash_blank_make(int fd, uint64_t head_bytes);

#endif
