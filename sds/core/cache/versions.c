// SPDX-License-Identifier: MIT
/*
 * Versions of the table's sectors. A sector's checksum cannot reveal that it is outdated. Such a
 * sector drops newer lines, and revives entries whose lines now hold other blocks.
 *
 * Each write of a table block has a number. The header has the newest number, and the sum of all
 * sectors' numbers at that point. A sector that is written afterwards carries the number that it
 * had then, so that recovery can recompute the sum. No commit overlaps a change of the header's
 * number.
 */
#include <sys/param.h>

#include "sds/core/cache/cache_int.h"

static struct sds_sector_version *versions_of(const struct dc_tier *t, uint32_t index)
{
	return t->versions.sector + (size_t)index * SDS_SHARE_TABLE_SECTORS;
}

const struct sds_sector_version *dc_versions_advance(struct dc_tier *t, uint32_t index)
{
	struct sds_sector_version *v = versions_of(t, index);

	if (!t->versions.newest && !t->cache->numbers_sectors)
		return v;
	t->versions.newest++;
	for (unsigned i = 0; i < SDS_SHARE_TABLE_SECTORS; i++) {
		if (v[i].number <= t->header.table_number)
			v[i].at_header = v[i].number;
		t->versions.sum += t->versions.newest - v[i].number;
		v[i].number = t->versions.newest;
	}
	return v;
}

bool dc_versions_are_in_header(const struct dc_tier *t)
{
	return t->header.table_number == t->versions.newest &&
	       t->header.table_sum == t->versions.sum;
}

void dc_versions_put_in_header(struct dc_tier *t)
{
	t->header.table_number = t->versions.newest;
	t->header.table_sum = t->versions.sum;
}

void dc_versions_load(struct dc_tier *t, uint32_t index,
		      const struct sds_sector_version found[SDS_SHARE_TABLE_SECTORS])
{
	for (unsigned i = 0; i < SDS_SHARE_TABLE_SECTORS; i++) {
		const struct sds_sector_version *v = &found[i];

		versions_of(t, index)[i] = *v;
		t->versions.newest =
			MAX(t->versions.newest, MAX(v->number, t->header.table_number));
		t->versions.sum += v->number;
		t->versions.sum_at_header +=
			v->number > t->header.table_number ? v->at_header : v->number;
	}
}

bool dc_versions_match_header(const struct dc_tier *t)
{
	return t->versions.sum_at_header == t->header.table_sum || !ASH_RULE(CACHE_VERSIONS);
}
