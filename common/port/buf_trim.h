/* SPDX-License-Identifier: MIT */
/* For the owner of a pool that lends buffers; see ash_buf_lend(). */
#ifndef ASHLAR_COMMON_PORT_BUF_TRIM_H
#define ASHLAR_COMMON_PORT_BUF_TRIM_H

struct ash_bufs;

/* Frees the replacements that are not in use. */
void ash_bufs_trim(struct ash_bufs *bufs);

#endif
