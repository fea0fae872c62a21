// SPDX-License-Identifier: MIT
/*
 * The numbers of a host group's volumes. A host that has not rescanned takes a volume for the one
 * that last had its number, so numbers are reused late, and Publication.reused tells the nodes.
 */
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/apply/targets/targets.h"

#define PORTABLE_LUNS 255 /* Windows scans no further */

/* By number. */
struct numbers {
	const Pb__Publication *users[ASH_HOST_GROUP_LUNS + 1];
	const Pb__RetiredLun *retired[ASH_HOST_GROUP_LUNS + 1];
	uint32_t first, end;
};

static void survey(const struct mdm_state *st, const Pb__HostGroup *group, struct numbers *ret)
{
	memset(ret, 0, sizeof(*ret));
	ret->first = group->target->protocol == PB__TARGET_PROTOCOL__TARGET_NVME_TCP;
	ret->end = ret->first + ASH_HOST_GROUP_LUNS;
	MDM_EACH_UNIT(st, group->target, unit)
		if (unit->lun < ret->end)
			ret->users[unit->lun] = unit;
	for (size_t i = 0; i < group->n_retired; i++)
		if (group->retired[i]->lun < ret->end)
			ret->retired[group->retired[i]->lun] = group->retired[i];
}

/* Return: the lowest number that was never used, or @n->end. */
static uint32_t find_fresh(const struct numbers *n)
{
	uint32_t lun = n->first;

	while (lun < n->end && (n->users[lun] || n->retired[lun]))
		lun++;
	return lun;
}

/* One is free, since a group has as many numbers as the cluster has publications. */
static uint32_t choose(const Pb__HostGroup *group, const struct numbers *n, uint64_t volume)
{
	const Pb__RetiredLun *own = ASH_PB_FIND(group, retired, volume, volume);
	uint32_t fresh = find_fresh(n), preferred = n->first ? n->end : PORTABLE_LUNS;

	if (own)
		return own->lun;
	for (size_t i = 0; fresh >= preferred && i < group->n_retired; i++)
		if (group->retired[i]->lun < preferred)
			return group->retired[i]->lun;
	return fresh < n->end ? fresh : group->retired[0]->lun;
}

struct ash_error mdm_check_lun(const struct mdm_state *st, const Pb__HostGroup *group,
			       const Pb__CmdPublish *c)
{
	const char *noun = ash_lun_noun(group->target->protocol);
	struct numbers n;

	if (!c->has_lun)
		return c->reuse_lun ? ash_error_invalid("reuse_lun", "--reuse-lun needs --lun")
				    : ash_error_ok();
	survey(st, group, &n);
	if (c->lun < n.first || c->lun >= n.end)
		return ash_error_invalid("lun", "a %s has a number from %u to %u", noun, n.first,
					 n.end - 1);
	if (n.users[c->lun])
		return ash_error_for("lun", ASH_E_EXISTS,
				     "%s %u of host group \"%s\" is volume \"%s\"; choose another "
				     "number, or omit --lun",
				     noun, c->lun, group->name,
				     mdm_target_label(st, n.users[c->lun]));
	if (n.retired[c->lun] && n.retired[c->lun]->volume != c->volume && !c->reuse_lun)
		return ash_error_for(
			"lun", ASH_E_IN_USE,
			"%s %u of host group \"%s\" belonged to another volume; remove "
			"that device on every host and add --reuse-lun, or omit --lun",
			noun, c->lun, group->name);
	return ash_error_ok();
}

/* Then hosts may know any number from a publication that the recovered MDM has lost. */
static bool predates_recovery(const struct mdm_state *st, const Pb__HostGroup *group)
{
	return group->id >> MDM_EPOCH_SHIFT < st->system->dr_epoch;
}

void mdm_lun_assign(const struct mdm_state *st, Pb__HostGroup *group, const Pb__CmdPublish *c,
		    Pb__Publication *pub)
{
	struct numbers n;
	size_t kept = 0;

	survey(st, group, &n);
	pub->lun = c->has_lun ? c->lun : choose(group, &n, pub->volume);
	pub->reused = predates_recovery(st, group) ||
		      (n.retired[pub->lun] && n.retired[pub->lun]->volume != pub->volume);
	pub->host_group = group->id;
	for (size_t i = 0; i < group->n_retired; i++)
		if (group->retired[i]->lun == pub->lun)
			ash_pb_free(group->retired[i]);
		else
			group->retired[kept++] = group->retired[i];
	group->n_retired = kept;
}

static void retire(Pb__HostGroup *group, uint32_t lun, uint64_t volume)
{
	Pb__RetiredLun retired = PB__RETIRED_LUN__INIT;

	retired.lun = lun;
	retired.volume = volume;
	group->retired = mdm_list_grow(group->retired, group->n_retired);
	group->retired[group->n_retired++] = ash_pb_clone(&retired);
}

void mdm_lun_retire(const struct mdm_state *st, const Pb__Publication *pub)
{
	Pb__HostGroup *group = mdm_host_group(st, pub->host_group);

	/* The volume keeps its claim unless its return would then go unguarded. */
	retire(group, pub->lun, pub->reused && !predates_recovery(st, group) ? 0 : pub->volume);
}

void mdm_lun_retire_next(const struct mdm_state *st, Pb__HostGroup *group)
{
	struct numbers n;

	survey(st, group, &n);
	if (find_fresh(&n) < n.end)
		retire(group, find_fresh(&n), 0);
}
