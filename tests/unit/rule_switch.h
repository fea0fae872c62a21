/* SPDX-License-Identifier: MIT */
/* Lets a test program disable the rule that tests/sim/switches names. */
#ifndef ASHLAR_TESTS_UNIT_RULE_SWITCH_H
#define ASHLAR_TESTS_UNIT_RULE_SWITCH_H

#include <stdlib.h>

#include "common/base/check.h"
#include "common/base/switches.h"

/* False if the rule is unknown or the build has no switches. */
static inline bool disable_rule(const char *name)
{
#ifdef ASHLAR_TEST_SWITCHES
	int rule = ash_rule_find(name);

	ash_guards_kept = getenv("ASHLAR_KEEP_GUARDS");
	if (rule >= 0)
		ash_rule_left_out[rule] = true;
	return rule >= 0;
#else
	(void)name;
	return false;
#endif
}

#endif
