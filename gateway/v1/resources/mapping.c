// SPDX-License-Identifier: MIT
/* Clients, their mappings, and the fencing that follows the end of a mapping. */
#include "gateway/v1/v1.h"

ASH_RELATION(volumes_by_node, map, volumes, o->node);
ASH_RELATION(fences_by_node, map, fences, o->node);

/* ---------------------------------------------------------------- fencing */

/* The subject is the volume, and the goal the client that must lose access to it. */
static bool poll_fence(struct v1_call *c, uint64_t id, uint64_t sdc, struct v1_progress *p)
{
	const struct gw_object *volume = gw_view_find(c->r->view, GW_KIND(VOLUME), id);

	p->state = V1_SUCCEEDED;
	if (gw_view_mapping(c->r->view, id, sdc)) {
		p->state = V1_FAILED;
		snprintf(p->detail, sizeof(p->detail), "the volume is mapped to that client again");
		return true;
	}
	if (!volume)
		return true;
	ASH_EACH(Pb__Fence, fence,
		 gw_related(c->r, &fences_by_node, ((Pb__Volume *)volume->pb)->node)) {
		if (fence->sdc != sdc || !fence->n_pending_sds)
			continue;
		p->state = V1_RUNNING;
		if (c->r->user.tenant)
			snprintf(p->detail, sizeof(p->detail), "the fence is not confirmed yet");
		else
			snprintf(p->detail, sizeof(p->detail),
				 "SDS \"%s\" has not confirmed the fence",
				 gw_view_name(c->r->view, GW_KIND(SDS), fence->pending_sds[0]));
	}
	return true;
}

static bool list_fences(struct v1_call *c)
{
	GW_EACH(c->r->view, GW_KIND(FENCE), o) {
		const Pb__Fence *fence = o->pb;

		ASH_EACH(Pb__Volume, volume, gw_related(c->r, &volumes_by_node, fence->node))
			if (!v1_list_operation(c, &v1_fence, volume->id, fence->sdc))
				return false;
	}
	return true;
}

const struct v1_operation v1_fence = {"fence", "volume", poll_fence, list_fences};

/* ---------------------------------------------------------------- mappings */

static bool check_patch(struct v1_call *c, Pb__Request *req)
{
	return !v1_flag(c, "shared") || ((Pb__Mapping *)c->object->pb)->shared ||
	       v1_fail(c, V1_INVALID, "shared", "shared can be turned on only in a new mapping");
}

static bool prepare_unmap(struct v1_call *c, Pb__Request *req)
{
	const Pb__Mapping *m = c->object->pb;

	req->admin->command->unmap->volume = m->volume;
	req->admin->command->unmap->sdc = m->sdc;
	return v1_started(c, &v1_fence, m->volume, m->sdc);
}

static bool name_fence(struct v1_call *c)
{
	const char *client = v1_given(c, "from_sdc_id") ? "from_sdc_id" : "sdc_id";

	return v1_started(c, &v1_fence, v1_id(c, "volume_id"), v1_id(c, client));
}

/* clang-format off */
#define FORCE \
	{"force", ASH_ATTR_BOOL, "Do not wait for unreachable SDSs; only if they are known to be dead", \
	 ASH_DEFAULT(false), .input = "unmap.force"}
#define REFERENCE(name, table, path, help) \
	{name, ASH_ATTR_ID, help, .flags = ASH_ATTR_REQUIRED, .refers = (table), .input = (path)}

static const struct v1_action mapping_actions[] = {
	{"move", "Atomically move a volume's only mapping to another client, and fence the old one",
	 ASH_ATTRS(REFERENCE("volume_id", "volume", "map_move.volume", "The volume"),
		   REFERENCE("from_sdc_id", "sdc", "map_move.from_sdc", "The client that holds it"),
		   REFERENCE("sdc_id", "sdc", "map_move.sdc", "The client that gets it")),
	 "map_move", ASH_GATE_ATTACHMENTS, .collection = true, .finish = name_fence,
	 .returns = &v1_mapping, .id = "moveMapping"},
	{"unmap", "Unmap by volume and client; with force, also give up a pending fence",
	 ASH_ATTRS(REFERENCE("volume_id", "volume", "unmap.volume", "The volume"),
		   REFERENCE("sdc_id", "sdc", "unmap.sdc", "The client"), FORCE),
	 "unmap", .collection = true, .finish = name_fence, .id = "unmapVolume"},
	{0},
};

const struct v1_resource v1_mapping = {
	V1_VIEW(ash_mapping_view),
	.kind = GW_KIND(MAPPING),
	.keeps_sample = true,
	.create = V1_ACTION(.help = "Map a volume to a client; given no limit, it inherits those of the other mappings",
			    .request = "map"),
	.patch = V1_ACTION(.help = "Change a mapping; limits take effect at once",
			   .request = "map_set.mapping=$id map_set.limits", .prepare = check_patch),
	.remove = V1_ACTION(.help = "Unmap. The client is fenced once the operation has succeeded",
			    .params = ASH_ATTRS(FORCE), .request = "unmap", .prepare = prepare_unmap),
	.actions = mapping_actions,
};
/* clang-format on */

/* ---------------------------------------------------------------- clients */

static const struct ash_attr remove_params[] = {
	{"force", ASH_ATTR_BOOL, "Unmap its volumes first", ASH_DEFAULT(false),
	 .input = "remove.force"},
	{0},
};

const struct v1_resource v1_sdc = {
	V1_VIEW(ash_sdc_view),
	.kind = GW_KIND(SDC),
	.create = V1_ACTION(.help = "Register a client", .request = "sdc_add"),
	.patch = V1_ACTION(.help = "Change a client",
			   .request = "rename.kind=KIND_SDC rename.id=$id "
				      "site.kind=KIND_SDC site.id=$id sdc_common.sdc=$id"),
	.remove = V1_ACTION(.help = "Remove a client", .params = remove_params,
			    .request = "remove.kind=KIND_SDC remove.id=$id"),
};
