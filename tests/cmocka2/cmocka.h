/* SPDX-License-Identifier: MIT */
/* Adapts cmocka 2 to tests that must also build with cmocka 1.1. */
#ifndef ASHLAR_TESTS_CMOCKA2_CMOCKA_H
#define ASHLAR_TESTS_CMOCKA2_CMOCKA_H

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#define CMOCKA_DISABLE_DEPRECATION_WARNINGS /* 1.1 lacks the replacements */
#include_next <cmocka.h>

#undef stop /* many tests have a function of this name */

#endif
