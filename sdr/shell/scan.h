/* SPDX-License-Identifier: MIT */
/* Reads the hidden volume of a verification's slice, and yields the digests of its chunks. */
#ifndef ASHLAR_SDR_SHELL_SCAN_H
#define ASHLAR_SDR_SHELL_SCAN_H

#include "sdr/core/slice.h"
#include "sdr/shell/daemon.h"

/*
 * The volume is known up to @end_bytes. Since the last call it has only zeros, except for @chunk,
 * which ends there, and may be NULL. Return: the scan goes on.
 */
typedef bool sdr_scan_fn(void *arg, const struct sdr_chunk *chunk, uint64_t end_bytes);

/* Submits the slice's SDR_COMPARE, sets slice->reader, and opens that as task->open[0]. */
struct ash_error sdr_scan_open(struct sdr_task *task, Pb__CmdSdr *slice, uint64_t uid);
/* Scans the range of @request. Unless it is stopped or fails, the last call has its end. */
struct ash_error sdr_scan(struct sdr_task *task, const Pb__Comparison *request, sdr_scan_fn *visit,
			  void *arg);
struct ash_error sdr_scan_chunk(struct sdr_task *task, uint64_t number,
				struct sdr_chunk *ret_chunk);
void sdr_scan_digest(const struct sdr_chunk *chunk, uint8_t ret_digest[ASH_DIGEST_BYTES]);

#endif
