// SPDX-License-Identifier: MIT
/*
 * Entry numbers by hash. Nothing is ever taken out: a listing skips the numbers that are no longer
 * in use, and a number that is reused is added again. So positions stay valid between turns.
 */
#include "sds/core/store/store_groups.h"

#include <stdlib.h>

#include "common/base/clean.h"
#include "sds/core/store/store_int.h"

#define CHURN_MIN 4096U /* entries that may be added before the index is dropped, */
#define CHURN_DIVISOR 8 /* and this part of those that it was built from */

struct numbers {
	uint32_t *entry;
	uint32_t count, room;
};

struct sds_groups {
	uint64_t cursor; /* of the pass that builds it */
	bool is_built;
	uint32_t churn_left;
	struct numbers added;	/* not yet in a slot */
	struct numbers unknown; /* had no hash when they were last tried */
	uint32_t slots;		/* a power of two */
	struct numbers slot[];
};

static void push(struct numbers *list, uint32_t entry)
{
	if (list->count == list->room) {
		list->room += list->room / 2 + 4;
		list->entry = ash_xrealloc(list->entry, list->room * sizeof(*list->entry));
	}
	list->entry[list->count++] = entry;
}

void sds_groups_drop(struct sds_store *s)
{
	struct sds_groups *g = s->groups;

	if (!g)
		return;
	for (uint32_t i = 0; i < g->slots; i++)
		free(g->slot[i].entry);
	free(g->added.entry);
	free(g->unknown.entry);
	free(g);
	s->groups = NULL;
}

void sds_groups_note(struct sds_store *s, uint32_t entry)
{
	if (s->groups->churn_left--)
		push(&s->groups->added, entry);
	else
		sds_groups_drop(s);
}

static void begin_build(struct sds_store *s, uint32_t slots)
{
	sds_groups_drop(s);
	s->groups = ash_xcalloc(1, sizeof(*s->groups) + slots * sizeof(s->groups->slot[0]));
	s->groups->slots = slots;
	s->groups->churn_left = CHURN_MIN + (s->high + s->marks.high) / CHURN_DIVISOR;
	s->group_builds = s->group_builds % UINT32_MAX + 1;
}

static void file_entry(struct sds_store *s, const struct sds_chunk_group *group, uint32_t entry)
{
	const struct sds_entry *e = &s->ext[entry].e;
	struct sds_groups *g = s->groups;
	uint32_t hash;

	if (!(e->flags & SDS_EXT_USED))
		return;
	if (group->hash(group->arg, e->node, e->chunk, &hash))
		push(&g->slot[hash & (g->slots - 1)], entry);
	else
		push(&g->unknown, entry);
}

/* Return: every entry has been filed. */
static bool catch_up(struct sds_store *s, const struct sds_chunk_group *group, unsigned *look)
{
	struct sds_groups *g = s->groups;

	for (; *look && !g->is_built; --*look) {
		g->cursor = sds_entry_from(s, g->cursor);
		g->is_built = g->cursor >= sds_entries_end(s);
		if (!g->is_built)
			file_entry(s, group, (uint32_t)g->cursor++);
	}
	for (; *look && g->added.count; --*look)
		file_entry(s, group, g->added.entry[--g->added.count]);
	return g->is_built && !g->added.count;
}

static void begin_listing(struct sds_store *s, const struct sds_chunk_group *group,
			  struct sds_group_pos *pos)
{
	struct sds_groups *g = s->groups;

	*pos = (struct sds_group_pos){.build = s->group_builds, .slot = group->number};
	while (g->unknown.count)
		push(&g->added, g->unknown.entry[--g->unknown.count]);
}

bool sds_store_next_in_group(struct sds_store *s, const struct sds_chunk_group *group,
			     struct sds_group_pos *pos, unsigned *look,
			     struct sds_chunk_info *ret_info)
{
	if (!s->groups || s->groups->slots < group->count)
		begin_build(s, group->count);
	if (pos->build != s->group_builds)
		begin_listing(s, group, pos);
	/* A chunk that has moved to another entry is then at the end of its slot. */
	if (!catch_up(s, group, look))
		return false;
	for (; pos->slot < s->groups->slots; pos->slot += group->count, pos->at = 0) {
		const struct numbers *slot = &s->groups->slot[pos->slot];

		while (pos->at < slot->count) {
			const struct sds_entry *e;

			if (!*look)
				return false;
			--*look;
			e = &s->ext[slot->entry[pos->at++]].e;
			if (e->flags & SDS_EXT_USED &&
			    sds_store_lookup(s, e->node, e->chunk, ret_info))
				return true;
		}
	}
	*pos = (struct sds_group_pos){0};
	return false;
}
