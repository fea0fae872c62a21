/* SPDX-License-Identifier: MIT */
/* The replicated part of cluster time; leader/clock.h has the rules. */
#ifndef ASHLAR_MDM_CORE_STATE_CLOCK_H
#define ASHLAR_MDM_CORE_STATE_CLOCK_H

#include "common/base/units.h"
#include "mdm/core/state/state.h"

/* Clocks that differ by no more than this agree. */
#define MDM_CLOCK_TOLERANCE_MS 300000ll
#define MDM_CLOCK_TOLERANCE_S (MDM_CLOCK_TOLERANCE_MS / 1000)

/* Never NULL. */
const Pb__Clock *mdm_clock(const struct mdm_state *st);
/* The time of @cmd, corrected for a jump that was accepted after it was proposed. */
uint64_t mdm_command_unix_ms(const struct mdm_state *st, const Pb__Command *cmd);

static inline bool mdm_clocks_agree(int64_t offset_ms)
{
	return offset_ms >= -MDM_CLOCK_TOLERANCE_MS && offset_ms <= MDM_CLOCK_TOLERANCE_MS;
}

/* Whether @c makes cluster time follow a forward step that is within the tolerance. */
bool mdm_clock_is_step(const struct mdm_state *st, const Pb__CmdClock *c);

/* The magnitude of an offset, to the nearest minute. Returns @buf. */
const char *mdm_clock_offset_text(int64_t offset_ms, char buf[ASH_QUANTITY_TEXT]);

#endif
