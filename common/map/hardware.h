/* SPDX-License-Identifier: MIT */
/* SDSs and devices as administrators see them. */
#ifndef ASHLAR_COMMON_MAP_HARDWARE_H
#define ASHLAR_COMMON_MAP_HARDWARE_H

#include "common/shared/client/path.h"
#include "proto/mgmt/session.pb-c.h"

#define ASH_SDS_DEFAULT_PORT 7072
#define ASH_NETWORK_TEST_MS 250u
#define ASH_NETWORK_PATHS_MAX ((size_t)2 * ASH_ADDRESSES_MAX)

const char *ash_sds_state_name(const Pb__Sds *sds);
const char *ash_sds_maintenance_name(const Pb__Sds *sds);
const char *ash_device_state_name(const Pb__Device *dev);
/* The stage and the cause of a device's sideline. */
const char *ash_sideline_stage_name(const Pb__Sideline *s);
const char *ash_sideline_cause_name(const Pb__Sideline *s);
/* When its next trial is due; 0 unless the stage is active. */
uint64_t ash_sideline_trial_unix_s(const Pb__Sideline *s);
/* In the device's life. */
uint64_t ash_device_errors(const Pb__DeviceStats *stats);

/* 0 until the SDS has registered. */
size_t ash_sds_address_count(const Pb__Sds *sds);
/* Index 0 is the primary address. Its ip points into @sds. */
Pb__SdsAddress ash_sds_address_at(const Pb__Sds *sds, size_t index);
const char *ash_path_status_name(const Pb__PathStatus *path);
/*
 * The paths that a network test takes, and their number. Their ips point into @to.
 * @transport: 0 for TCP, and RDMA where both SDSs offer it.
 */
size_t ash_network_paths(const Pb__Sds *from, const Pb__Sds *to, uint32_t transport,
			 Pb__Endpoint ret_paths[ASH_NETWORK_PATHS_MAX]);

#endif
