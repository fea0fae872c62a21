// SPDX-License-Identifier: MIT
/* Adds, changes and removes the addresses of an SDS. */
#include "common/base/address.h"
#include "common/base/clean.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/addresses.h"

static void remove_extra(Pb__Sds *sds, size_t i)
{
	ash_pb_free(sds->extra_addresses[i]);
	for (sds->n_extra_addresses--; i < sds->n_extra_addresses; i++)
		sds->extra_addresses[i] = sds->extra_addresses[i + 1];
}

void mdm_addresses_registered(Pb__Sds *sds)
{
	for (size_t i = 0; i < sds->n_extra_addresses; i++) {
		const Pb__SdsAddress *extra = sds->extra_addresses[i];

		if (mdm_address_find(sds, &extra->ip, extra->port) == 0) {
			sds->primary_role = extra->role;
			remove_extra(sds, i);
			return;
		}
	}
}

/* The address that a command names. */
struct subject {
	Pb__Sds *sds;
	uint32_t port;
	int index;
	char text[ASH_ADDRESS_TEXT];
};

static struct subject subject_of(const struct mdm_state *st, const Pb__CmdSdsAddress *c)
{
	struct subject s = {.sds = mdm_sds(st, c->sds)};

	s.port = c->address->port ? c->address->port : s.sds->endpoints[0]->port;
	s.index = mdm_address_find(s.sds, &c->address->ip, s.port);
	ash_address_text(c->address->ip.data, s.port, s.text);
	return s;
}

static bool is_unicast(const uint8_t ip[16])
{
	static const uint8_t any[16];

	if (ash_ip_is_v4(ip))
		return ip[12] != 0 && ip[12] < 224;
	return ip[0] != 0xff && memcmp(ip, any, sizeof(any)) != 0;
}

static struct ash_error check_add(const struct mdm_state *st, const Pb__CmdSdsAddress *c,
				  const struct subject *s)
{
	if (!is_unicast(c->address->ip.data))
		return ash_error_invalid(
			"address",
			"%s is not a unicast address; give the address of an interface of SDS \"%s\"",
			s->text, s->sds->name);
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, other)
		if (mdm_address_find(other, &c->address->ip, s->port) >= 0 ||
		    (other != s->sds && strcmp(other->control_address, s->text) == 0))
			return ash_error_for("address", ASH_E_EXISTS,
					     "address %s already belongs to SDS \"%s\"", s->text,
					     other->name);
	if (ash_sds_address_count(s->sds) >= ASH_ADDRESSES_MAX)
		return ash_error_make(
			ASH_E_STATE, "SDS \"%s\" has the maximum of %d addresses; remove one first",
			s->sds->name, ASH_ADDRESSES_MAX);
	return ash_error_ok();
}

/* With @role for the subject, clients and peers must each keep an address that is listening. */
static struct ash_error check_roles(const struct subject *s, unsigned role)
{
	bool served[ASH_ROLE_NONE + 1] = {false};

	for (size_t i = 0; i < ash_sds_address_count(s->sds); i++) {
		Pb__SdsAddress address = ash_sds_address_at(s->sds, i);
		unsigned its_role = (int)i == s->index ? role : (unsigned)address.role;

		if (address.transports && its_role < ASH_ROLE_NONE)
			served[its_role] = true;
	}
	if (served[ASH_ROLE_BOTH] || (served[ASH_ROLE_SDC] && served[ASH_ROLE_SDS]))
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE,
			      "SDS \"%s\" would have no listening address for %s; add one first",
			      s->sds->name, served[ASH_ROLE_SDC] ? "other SDSs" : "SDCs");
}

static struct ash_error address_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdSdsAddress *c = body;
	const Pb__Sds *sds = mdm_sds(st, c->sds);
	struct subject s;

	if (!sds)
		return mdm_no_such(PB__KIND__KIND_SDS, c->sds);
	if (!mdm_address_valid(c->address) ||
	    (unsigned)c->action > PB__ADDRESS_ACTION__ADDRESS_SET_TRANSPORTS)
		return ash_error_make(ASH_E_INVALID, "SDS \"%s\": malformed address change",
				      sds->name);
	if (!sds->n_endpoints)
		return ash_error_make(ASH_E_STATE,
				      "SDS \"%s\" has not registered yet; start ashlar-sds first",
				      sds->name);
	s = subject_of(st, c);
	if (c->action == PB__ADDRESS_ACTION__ADDRESS_ADD)
		return check_add(st, c, &s);
	if (s.index < 0)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "SDS \"%s\" has no address %s; see `ashlar sds-address list`",
				      sds->name, s.text);
	if (c->action == PB__ADDRESS_ACTION__ADDRESS_SET_ROLE)
		return check_roles(&s, c->address->role);
	if (c->action == PB__ADDRESS_ACTION__ADDRESS_SET_TRANSPORTS)
		return ash_error_ok();
	if (s.index == 0)
		return ash_error_make(ASH_E_STATE,
				      "%s is the primary address of SDS \"%s\"; set its role to "
				      "none, or restart the SDS with another --listen",
				      s.text, sds->name);
	return check_roles(&s, ASH_ROLE_NONE);
}

static void add_extra(const struct subject *s, const Pb__SdsAddress *address)
{
	Pb__SdsAddress *extra = ash_pb_clone(address);
	Pb__Sds *sds = s->sds;

	extra->port = s->port;
	extra->transports = 0; /* unused until the SDS reports its listener */
	sds->extra_addresses =
		ash_xrealloc(sds->extra_addresses, (sds->n_extra_addresses + 1) * sizeof(void *));
	sds->extra_addresses[sds->n_extra_addresses++] = extra;
}

static void address_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdSdsAddress *c = body;
	struct subject s = subject_of(st, c);
	Pb__SdsAddress *extra = s.index > 0 ? s.sds->extra_addresses[s.index - 1] : NULL;
	const char *role = ash_address_role_text(c->address->role);
	const char *what;

	res->id = s.sds->id;
	mdm_touch(st, PB__KIND__KIND_SDS, s.sds);
	switch (c->action) {
	case PB__ADDRESS_ACTION__ADDRESS_ADD:
		add_extra(&s, c->address);
		what = "added with role ";
		break;
	case PB__ADDRESS_ACTION__ADDRESS_REMOVE:
		remove_extra(s.sds, (size_t)s.index - 1);
		what = "removed";
		role = "";
		break;
	case PB__ADDRESS_ACTION__ADDRESS_SET_ROLE:
		*(extra ? &extra->role : &s.sds->primary_role) = c->address->role;
		what = "now has role ";
		break;
	default:
		if (extra)
			extra->transports = c->address->transports;
		else
			s.sds->primary_rdma = (c->address->transports & ASH_TRANSPORT_RDMA) != 0;
		return;
	}
	mdm_event(st, PB__SEVERITY__SEV_INFO, "SDS_ADDRESS_CHANGED", PB__KIND__KIND_SDS,
		  s.sds->name, "SDS \"%s\": address %s %s%s", s.sds->name, s.text, what, role);
}

const struct mdm_verb mdm_verb_sds_address = {address_check, address_apply};
