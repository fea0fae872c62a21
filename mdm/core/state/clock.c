// SPDX-License-Identifier: MIT
#include "mdm/core/state/clock.h"

#include "mdm/core/state/gate.h"

const Pb__Clock *mdm_clock(const struct mdm_state *st)
{
	static const Pb__Clock none = PB__CLOCK__INIT;

	return st->secrets->clock ? st->secrets->clock : &none;
}

uint64_t mdm_command_unix_ms(const struct mdm_state *st, const Pb__Command *cmd)
{
	return cmd->unix_ms + (uint64_t)mdm_clock(st)->shift_ms - (uint64_t)cmd->clock_shift_ms;
}

bool mdm_clock_is_step(const struct mdm_state *st, const Pb__CmdClock *c)
{
	return c->op == PB__CLOCK_OP__CLOCK_RESUME && c->offset_ms > 0 &&
	       mdm_clocks_agree(c->offset_ms) && mdm_gate_enabled(st, ASH_GATE_CLOCK_STEPS);
}

const char *mdm_clock_offset_text(int64_t offset_ms, char buf[ASH_QUANTITY_TEXT])
{
	uint64_t ms = offset_ms < 0 ? -(uint64_t)offset_ms : (uint64_t)offset_ms;

	return ash_duration_format((ms + 30000) / 60000 * 60, buf);
}
