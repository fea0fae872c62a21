/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_BASE_PLURAL_H
#define ASHLAR_COMMON_BASE_PLURAL_H

/* The two arguments for a format such as "%u replica%s". Evaluates @count twice. */
#define ASH_PLURAL(count) (count), ((count) == 1 ? "" : "s")

#endif
