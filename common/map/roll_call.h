/* SPDX-License-Identifier: MIT */
/* The caller's side of a roll call. See docs/internals/roll-calls.md. */
#ifndef ASHLAR_COMMON_MAP_ROLL_CALL_H
#define ASHLAR_COMMON_MAP_ROLL_CALL_H

#include "common/map/pages.h"

/**
 * ash_roll_call() - wait until the leader has a new report of every live daemon.
 * @left_ms: gives the time until the caller's deadline.
 * @number: 0 begins a roll call, and receives its number. Pass that again after reading from the
 *          leader: if it changes, the leader or the live daemons have, and the read must be
 * repeated. Return: ASH_E_UNREACHABLE at the deadline, with the daemons that have not reported;
 * ASH_E_UNSUPPORTED if the leader is too old, or ASH_E_STATE if an SDS is; or the error of @ask.
 */
struct ash_error ash_roll_call(ash_ask_fn *ask, uint32_t (*left_ms)(void *arg), void *arg,
			       uint64_t *number);

#endif
