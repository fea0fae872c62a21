/* SPDX-License-Identifier: MIT */
/*
 * qcow2 version 3 files that are written and read without seeking: the header, the L1 table, the
 * refcounts, all L2 tables, and then the data clusters in ascending order.
 */
#ifndef ASHLAR_SDC_BACKUP_QCOW2_H
#define ASHLAR_SDC_BACKUP_QCOW2_H

#include "sdc/transfer/bitset.h"
#include "sdc/transfer/pump.h"

struct ash_qcow2 {
	uint64_t size_bytes, cluster_bytes;
	const char *backing;	      /* the file's name; NULL for a full image */
	struct ash_bitset data, zero; /* by cluster; @data has precedence */
	struct ash_bitset tables;     /* the L2 tables in use */
};

/* @size_bytes: whole MiB. @backing is borrowed. */
void ash_qcow2_init(struct ash_qcow2 *q, uint64_t size_bytes, const char *backing);
void ash_qcow2_done(struct ash_qcow2 *q);
/* Records a change; the first argument is the image. */
ash_change_fn ash_qcow2_add;
/* Writes everything up to the data, which the caller appends. Returns 0 or -errno. */
int ash_qcow2_write_tables(const struct ash_qcow2 *q, struct ash_stream_io *out);
/* Advances @extent, at first zeroed, to the next run of data within a MiB. False at the end. */
bool ash_qcow2_next_data(const struct ash_qcow2 *q, struct ash_stream_extent *extent);

/*
 * Passes the zero clusters to @sink, then the data. Accepts only this layout and images of up to
 * @size_max_bytes, and ignores the backing file's name.
 */
struct ash_error ash_qcow2_read(struct ash_stream_io *in, uint64_t size_max_bytes,
				ash_sink_fn *sink, void *arg);

#endif
