/* SPDX-License-Identifier: MIT */
/* Arrays of ids in ascending order. */
#ifndef ASHLAR_MDM_CORE_STATE_ID_LIST_H
#define ASHLAR_MDM_CORE_STATE_ID_LIST_H

#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>

static inline int mdm_ids_compare(const void *a, const void *b)
{
	uint64_t x = *(const uint64_t *)a, y = *(const uint64_t *)b;

	return (x > y) - (x < y);
}

static inline bool mdm_ids_have(const uint64_t *ids, size_t count, uint64_t id)
{
	return count && bsearch(&id, ids, count, sizeof(id), mdm_ids_compare);
}

/* Sorts, and drops repetitions. Return: the new count. */
static inline size_t mdm_ids_sort(uint64_t *ids, size_t count)
{
	size_t kept = 1;

	if (!count)
		return 0;
	qsort(ids, count, sizeof(*ids), mdm_ids_compare);
	for (size_t i = 1; i < count; i++)
		if (ids[i] != ids[kept - 1])
			ids[kept++] = ids[i];
	return kept;
}

#endif
