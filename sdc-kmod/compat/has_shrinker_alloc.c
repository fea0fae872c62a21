// SPDX-License-Identifier: GPL-2.0-only
/* The kernel allocates shrinkers itself. */
#include <linux/mm.h>
#include <linux/shrinker.h>

void *probe = shrinker_alloc;
