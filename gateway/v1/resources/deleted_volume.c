// SPDX-License-Identifier: MIT
/* Deleted volumes that a pool retains, and the merges that free the space of deleted snapshots. */
#include "gateway/v1/v1.h"

/* The subject is a vtree. */
static bool poll_merge(struct v1_call *c, uint64_t vtree, uint64_t goal, struct v1_progress *p)
{
	const Pb__QueryReply *status = c->r->sample->status;

	p->state = V1_SUCCEEDED;
	for (size_t i = 0; i < status->n_merges; i++) {
		const Pb__MergeStatus *m = status->merges[i];

		if (m->vtree != vtree)
			continue;
		*p = (struct v1_progress){V1_RUNNING, m->bytes_total - m->bytes_left,
					  m->bytes_total, .unit = "bytes"};
		snprintf(p->detail, sizeof(p->detail), "%s the layers of volume \"%s\"",
			 *m->reason   ? "waiting to merge"
			 : m->waiting ? "waiting for replicas to retire"
				      : "merging",
			 m->volume);
	}
	return true;
}

static bool list_merges(struct v1_call *c)
{
	const Pb__QueryReply *status = c->r->sample->status;

	for (size_t i = 0; i < status->n_merges; i++)
		if (!v1_list_operation(c, &v1_merge, status->merges[i]->vtree, 0))
			return false;
	return true;
}

const struct v1_operation v1_merge = {"merge", "vtree", poll_merge, list_merges};

/* clang-format off */
static const struct v1_action actions[] = {
	{"undelete", "Restore it, without its mappings and its snapshot policy",
	 ASH_ATTRS({"name", ASH_ATTR_NAME, "Restore it under another name", .input = "undelete.name"}),
	 "undelete.volume=$id", .returns = &v1_volume, .id = "undeleteVolume"},
	{0},
};

const struct v1_resource v1_deleted_volume = {
	V1_VIEW(ash_deleted_volume_view),
	.kind = GW_KIND(DELETED_VOLUME),
	.remove = V1_ACTION(.id = "purgeDeletedVolume",
			    .help = "Purge it before its retention ends",
			    .request = "undelete.volume=$id undelete.purge=1"),
	.actions = actions,
};
/* clang-format on */
