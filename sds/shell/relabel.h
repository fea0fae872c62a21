/* SPDX-License-Identifier: MIT */
/* Identifies a disk without usable labels, and rebuilds them. Blocking; any thread. */
#ifndef ASHLAR_SDS_SHELL_RELABEL_H
#define ASHLAR_SDS_SHELL_RELABEL_H

#include "sds/core/device/unrecognized.h"

/*
 * Only reads, and takes no lock. @foreign: the message with which sds_lock_ours() has returned
 * -EEXIST, or NULL. A disk that cannot be examined has no traces.
 */
void sds_read_traces(const char *state_dir, const char *path, const char *foreign,
		     struct sds_traces *ret_traces);
/* Whether a disk without labels has an extent table that no record and no journal block explains.
 */
bool sds_has_unclaimed_table(int fd, const struct sds_traces *traces);
/* Whether a device of this SDS was last opened on this hardware. Reads none of its blocks. */
bool sds_is_recorded_medium(const char *state_dir, const char *path);
/*
 * Writes labels with which the next open salvages the disk. Nothing is written unless the layout is
 * certain. Return: 0, or -errno with a message for the operator.
 */
int sds_relabel(const char *state_dir, const char *path, const struct sds_relabel *order,
		char *message, size_t room);

#endif
