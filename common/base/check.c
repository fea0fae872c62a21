// SPDX-License-Identifier: MIT
#include "common/base/check.h"

#if defined(ASHLAR_SANITIZED) || defined(ASHLAR_TEST_SWITCHES)
bool ash_slow_asserts = true;
#else
bool ash_slow_asserts;
#endif

bool ash_guards_kept;

bool ash_rule_any_left_out(void)
{
#ifdef ASHLAR_TEST_SWITCHES
	for (int i = 0; i < ASH_RULE_COUNT; i++)
		if (ash_rule_left_out[i])
			return true;
#endif
	return false;
}
