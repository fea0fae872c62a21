// SPDX-License-Identifier: GPL-2.0-only
/* A function tells reclaim about pages that a shrinker has freed. */
#include <linux/swap.h>

void *probe = mm_account_reclaimed_pages;
