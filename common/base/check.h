/* SPDX-License-Identifier: MIT */
/*
 * Assertions besides assert(). Like it, they state what only a bug can falsify: never a property
 * of a disk's contents, a message or a clock. Their conditions must have no side effects.
 */
#ifndef ASHLAR_COMMON_BASE_CHECK_H
#define ASHLAR_COMMON_BASE_CHECK_H

#include <assert.h>
#include <stdbool.h>

#include "common/base/switches.h"

/* Set by a test to show that a rule's assertion fails without the rule. Process-wide. */
extern bool ash_guards_kept;

/* With the rule switched off, the tests must notice the consequences without this help. */
#define ASH_ASSERT_RULE(rule, condition) assert((condition) || !(ASH_RULE(rule) || ash_guards_kept))

/* True in sanitizer and switch builds. The simulator and the crash test link the same objects as
 * the servers, and so set it when they start; daemons follow $ASHLAR_SLOW_ASSERTS. Process-wide. */
extern bool ash_slow_asserts;

bool ash_rule_any_left_out(void);

/* For a condition that needs a scan or a look-up. Not evaluated while any rule is switched off. */
#define ASH_ASSERT_SLOW(condition)                                                                 \
	assert(!ash_slow_asserts || (ash_rule_any_left_out() && !ash_guards_kept) || (condition))

#endif
