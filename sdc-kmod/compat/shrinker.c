// SPDX-License-Identifier: GPL-2.0-only
/* The shrinker interface, which differs between kernels. */
#include "kmod_int.h"

#include <linux/shrinker.h>
#include <linux/slab.h>
#include <linux/swap.h>

#include "compat/found.h"

#define NAME "ashlar-reserve"

#ifdef ASK_HAS_SHRINKER_ALLOC

struct shrinker *ask_shrinker_new(ask_shrink_fn *count, ask_shrink_fn *scan)
{
	struct shrinker *s = shrinker_alloc(0, NAME);

	if (!s)
		return NULL;
	s->count_objects = count;
	s->scan_objects = scan;
	shrinker_register(s);
	return s;
}

void ask_shrinker_free(struct shrinker *s)
{
	shrinker_free(s);
}

#else

struct shrinker *ask_shrinker_new(ask_shrink_fn *count, ask_shrink_fn *scan)
{
	struct shrinker *s = kzalloc(sizeof(*s), GFP_KERNEL);

	if (!s)
		return NULL;
	s->count_objects = count;
	s->scan_objects = scan;
	s->seeks = DEFAULT_SEEKS;
	if (!register_shrinker(s, NAME))
		return s;
	kfree(s);
	return NULL;
}

void ask_shrinker_free(struct shrinker *s)
{
	unregister_shrinker(s);
	kfree(s);
}

#endif

void ask_account_reclaimed(unsigned long pages)
{
#ifdef ASK_HAS_ACCOUNT_RECLAIMED
	mm_account_reclaimed_pages(pages);
#else
	if (current->reclaim_state)
		current->reclaim_state->reclaimed_slab += pages;
#endif
}
