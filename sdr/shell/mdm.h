/* SPDX-License-Identifier: MIT */
/* One connection to the MDM leader, on a thread of its own, for blocking calls from any thread. */
#ifndef ASHLAR_SDR_SHELL_MDM_H
#define ASHLAR_SDR_SHELL_MDM_H

#include "common/mgmt/mgmt.h"

struct sdr_mdm;

struct sdr_mdm *sdr_mdm_start(const struct ash_mgmt_opts *opts, struct ash_error *ret_err);
/* No call may be in progress. */
void sdr_mdm_stop(struct sdr_mdm *mdm);
/* NULL and the error, which is ASH_E_UNREACHABLE if the outcome is unknown. */
Pb__Reply *sdr_mdm_call(struct sdr_mdm *mdm, const Pb__Request *request, uint32_t timeout_ms,
			struct ash_error *ret_err);

#endif
