/* SPDX-License-Identifier: MIT */
/* Whether a client host probes a mapped volume for partitions, file systems, LVM and RAID. */
#ifndef ASHLAR_MDM_CORE_MAPPING_PROBE_H
#define ASHLAR_MDM_CORE_MAPPING_PROBE_H

#include "mdm/core/state/state.h"

/* Validates the probe setting of any command. Call it before proposing (see gate.h). */
struct ash_error mdm_probe_check(const struct mdm_state *st, const Pb__Command *cmd);

/* The setting that a new mapping gets when the operator asked for @asked. */
Pb__MappingProbe mdm_probe_initial(const struct mdm_state *st, Pb__MappingProbe asked);

/* Warns of mappings that are probed only because their cluster predates the setting. */
void mdm_probe_warn(const struct mdm_state *st, Pb__QueryReply *q);

#endif
