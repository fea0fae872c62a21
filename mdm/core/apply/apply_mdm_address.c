// SPDX-License-Identifier: MIT
/* Extra addresses of an MDM: one client and one Raft address per additional network. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "mdm/core/apply/apply.h"

static int find(char *const *list, size_t count, const char *address)
{
	for (size_t i = 0; i < count; i++)
		if (!strcmp(list[i], address))
			return (int)i;
	return -1;
}

static struct ash_error check_unused(const struct mdm_state *st, const char *address)
{
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (!strcmp(m->client_address, address) || !strcmp(m->raft_address, address) ||
		    find(m->extra_client_addresses, mdm_extra_addresses(m), address) >= 0 ||
		    find(m->extra_raft_addresses, mdm_extra_addresses(m), address) >= 0)
			return ash_error_for("client_address", ASH_E_EXISTS,
					     "MDM \"%s\" already has the address %s", m->name,
					     address);
	return ash_error_ok();
}

static struct ash_error check_removal(const Pb__MdmMember *m, const char *address)
{
	if (!strcmp(m->client_address, address))
		return ash_error_invalid("client_address",
					 "%s is the primary address of MDM \"%s\"; change it with "
					 "`ashlar mdm replace` or `ashlar-mdm --readdress`",
					 address, m->name);
	if (find(m->extra_client_addresses, mdm_extra_addresses(m), address) < 0)
		return ash_error_for("client_address", ASH_E_NOT_FOUND,
				     "MDM \"%s\" has no address %s; see `ashlar mdm list`", m->name,
				     address);
	return ash_error_ok();
}

static struct ash_error check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdMdmAddress *c = body;
	const Pb__MdmMember *m = mdm_find(st, PB__KIND__KIND_MDM, c->mdm);
	struct ash_error err;

	if (!m)
		return mdm_no_such(PB__KIND__KIND_MDM, c->mdm);
	if (c->remove)
		return check_removal(m, c->client_address);
	if (mdm_extra_addresses(m) + 1 >= MDM_ADDRESSES_MAX)
		return ash_error_make(ASH_E_CAPACITY,
				      "MDM \"%s\" already has the maximum of %d addresses", m->name,
				      MDM_ADDRESSES_MAX);
	if (!strcmp(c->client_address, c->raft_address))
		return ash_error_invalid("raft_address",
					 "the client and Raft addresses are both %s",
					 c->client_address);
	err = check_unused(st, c->client_address);
	return ash_failed(&err) ? err : check_unused(st, c->raft_address);
}

static void append(char ***list, size_t *count, const char *address)
{
	*list = mdm_list_grow(*list, *count);
	(*list)[(*count)++] = ash_xstrdup(address);
}

static void erase(char **list, size_t *count, size_t at)
{
	free(list[at]);
	(*count)--;
	memmove(list + at, list + at + 1, (*count - at) * sizeof(*list));
}

void mdm_add_extra_address(Pb__MdmMember *m, const char *client, const char *raft)
{
	append(&m->extra_client_addresses, &m->n_extra_client_addresses, client);
	append(&m->extra_raft_addresses, &m->n_extra_raft_addresses, raft);
}

static void apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdMdmAddress *c = body;
	Pb__MdmMember *m = mdm_find(st, PB__KIND__KIND_MDM, c->mdm);
	int at = find(m->extra_client_addresses, mdm_extra_addresses(m), c->client_address);

	if (c->remove) {
		erase(m->extra_client_addresses, &m->n_extra_client_addresses, (size_t)at);
		erase(m->extra_raft_addresses, &m->n_extra_raft_addresses, (size_t)at);
	} else {
		mdm_add_extra_address(m, c->client_address, c->raft_address);
	}
	mdm_touch(st, PB__KIND__KIND_MDM, m);
	res->id = m->id;
	mdm_event(st, PB__SEVERITY__SEV_INFO,
		  c->remove ? "MDM_ADDRESS_REMOVED" : "MDM_ADDRESS_ADDED", PB__KIND__KIND_MDM,
		  m->name, "MDM \"%s\": address %s %s", m->name, c->client_address,
		  c->remove ? "removed" : "added");
}

const struct mdm_verb mdm_verb_mdm_address = {check, apply};
