/* SPDX-License-Identifier: MIT */
/* Makes a last replica's earlier checksums durable. See checksum_barrier.c. */
#ifndef ASHLAR_SDS_CORE_REPAIR_CHECKSUM_BARRIER_H
#define ASHLAR_SDS_CORE_REPAIR_CHECKSUM_BARRIER_H

struct sds_dev;
struct sds_pg;

/* @pg is led here, and its in-sync set has shrunk. */
void checksum_barrier_follow_row(struct sds_pg *pg);
void checksum_barrier_run(struct sds_dev *dev);

#endif
