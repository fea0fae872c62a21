/* SPDX-License-Identifier: MIT */
/* I/O statistics of an SDS, sent to the MDM as deltas on a heartbeat about once per second. */
#ifndef ASHLAR_SDS_CORE_IOSTAT_H
#define ASHLAR_SDS_CORE_IOSTAT_H

#include "common/map/iostat/iostat.h"

struct sds;
struct sds_op;

/* Counts a client request when it is answered. Ignores all other operations. */
void sds_iostat_reply(const struct sds_op *op, uint16_t status);
/* Counts a completed read or write of the local device. */
void sds_iostat_stored(const struct sds_op *op, int status);
/* NULL unless a report is due. Call sds_iostat_report_end() once the heartbeat is packed. */
Pb__IoReport *sds_iostat_report_begin(struct sds *s, uint64_t now);
void sds_iostat_report_end(struct sds *s);

#endif
