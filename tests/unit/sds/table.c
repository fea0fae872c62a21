// SPDX-License-Identifier: MIT
#include "tests/unit/sds/table.h"

#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "sds/core/store/store_int.h"

struct sds_store *table_new(uint32_t extents)
{
	static struct ash_port port; /* its clock stands */
	struct sds_store *s = ash_xcalloc(1, sizeof(*s));

	s->port = &port;
	ash_list_init(&s->inflight);
	s->extents = s->marks.base = extents; /* it has no mark tables */
	s->ext = ash_xcalloc(extents, sizeof(*s->ext));
	if (sds_index_init(s) || sds_smalls_init(s))
		abort();
	s->jobs_end = &s->jobs;
	s->in_turn = true; /* of those who use it: nothing is posted */
	s->closing = true; /* there is no label to be written */
	sds_space_cover(s, extents - 1);
	while (s->free_count < extents) {
		s->free[s->free_count] = s->free_count;
		s->free_count++;
	}
	return s;
}

void table_free(struct sds_store *s)
{
	sds_index_done(s);
	sds_smalls_done(s);
	free(s->ext);
	free(s);
}

bool table_put(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	struct sds_store_op op = {.node = node, .chunk = chunk};

	if (sds_index_find(s, node, chunk) != SDS_NONE)
		return false;
	sds_space_take(s, &op);
	return true;
}

void table_drop(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	uint32_t i = sds_index_find(s, node, chunk);

	sds_index_remove(s, i);
	sds_node_gave(s, i);
	s->ext[i].e.flags = 0;
	s->free[s->free_count++] = i;
}

void table_mark(struct sds_store *s, uint64_t node, uint64_t chunk)
{
	s->ext[sds_index_find(s, node, chunk)].e.flags |= SDS_EXT_UNSETTLED;
}

static void stamp(struct sds_store *s, struct sds_job *job)
{
	for (unsigned i = 0; i < job->count; i++)
		s->ext[sds_index_find(s, job->list[i].node, job->list[i].chunk)].e.stamp = job->gen;
	s->jobs = job->next;
	if (!s->jobs)
		s->jobs_end = &s->jobs;
	job->done(job->arg, 0);
	free(job);
}

void table_forget_checksums(struct sds_store *s)
{
	for (uint32_t i = 0; i < s->pages.count; i++)
		memset(s->pages.pages[i].known, 0, sizeof(s->pages.pages[i].known));
}

void table_turn(struct sds_store *s)
{
	s->posted = true; /* we are what would be posted */
	while (s->jobs)
		if (s->jobs->drop)
			sds_jobs_run(s);
		else
			stamp(s, s->jobs);
}
