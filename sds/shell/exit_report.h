/* SPDX-License-Identifier: MIT */
/*
 * `ashlar-sds --report-exit`: tells the MDM that this host's SDS process has exited, so that
 * failover waits neither for the heartbeat timeout nor for that process's leases. A false report
 * could allow stale reads, so the reporter checks the exit itself. Blocking.
 */
#ifndef ASHLAR_SDS_SHELL_EXIT_REPORT_H
#define ASHLAR_SDS_SHELL_EXIT_REPORT_H

#include "sds/shell/options.h"

/* Records the calling process in the run directory. Call it with the state directory locked. */
struct ash_error sds_exit_record(const struct sds_options *opts, const uint8_t session[16]);

/* Reports the recorded process. With code 0, the message says what was done. */
struct ash_error sds_exit_report(const struct sds_options *opts);

#endif
