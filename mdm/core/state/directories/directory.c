// SPDX-License-Identifier: MIT
#include "mdm/core/state/directories/directory.h"

#include "common/base/ldap.h"
#include "common/map/replication/replication.h"

Pb__Directory *mdm_directory(const struct mdm_state *st, uint64_t id)
{
	return ASH_PB_FIND(mdm_access(st), directories, id, id);
}

Pb__Directory *mdm_directory_find(const struct mdm_state *st, uint64_t id, const char *name)
{
	const Pb__Access *a = mdm_access(st);

	for (size_t i = 0; !id && i < a->n_directories; i++)
		if (!strcasecmp(a->directories[i]->name, name))
			return a->directories[i];
	return mdm_directory(st, id);
}

Pb__Directory *mdm_directory_of(const struct mdm_state *st, const char *user_name)
{
	const char *at = strchr(user_name, '@');

	return at ? mdm_directory_find(st, 0, at + 1) : NULL;
}

Pb__DirectoryGrant *mdm_directory_grant(const struct mdm_state *st, uint64_t id)
{
	return ASH_PB_FIND(mdm_access(st), directory_grants, id, id);
}

Pb__DirectoryGrant *mdm_directory_grant_find(const struct mdm_state *st,
					     const Pb__DirectoryGrant *wanted)
{
	const Pb__Access *a = mdm_access(st);

	for (size_t i = 0; !wanted->id && i < a->n_directory_grants; i++) {
		Pb__DirectoryGrant *g = a->directory_grants[i];

		if (g->directory_id == wanted->directory_id &&
		    ash_ldap_same_dn(g->group_dn, wanted->group_dn))
			return g;
	}
	return mdm_directory_grant(st, wanted->id);
}

size_t mdm_shadow_user_count(const struct mdm_state *st)
{
	const Pb__Access *a = mdm_access(st);
	size_t count = 0;

	for (size_t i = 0; i < a->n_users; i++)
		count += a->users[i]->shadow != NULL;
	return count;
}

struct ash_error mdm_no_such_directory(const char *name)
{
	return ash_error_make(ASH_E_NOT_FOUND,
			      "there is no directory \"%.63s\"; see `ashlar directory list`", name);
}
