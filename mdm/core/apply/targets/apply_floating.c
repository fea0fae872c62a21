// SPDX-License-Identifier: MIT
/* Floating portals, and which target node holds each. */
#include "common/base/address.h"
#include "common/base/clean.h"
#include "common/base/pb.h"
#include "common/map/targets/floating.h"
#include "common/map/targets/nvme_tls.h"
#include "mdm/core/apply/targets/targets.h"
#include "mdm/core/state/gate.h"

/* Writes the form in which addresses are stored and compared. False: it is no unicast address. */
static bool normalize(const char *address, char text[INET6_ADDRSTRLEN])
{
	uint8_t ip[16];

	if (inet_pton(AF_INET, address, ip) == 1)
		return ip[0] && ip[0] != 127 && ip[0] < 224 &&
		       inet_ntop(AF_INET, ip, text, INET6_ADDRSTRLEN);
	/* The first octet is 0 in ::, ::1 and mapped addresses, and 0xfe in link-local ones. */
	return inet_pton(AF_INET6, address, ip) == 1 && ip[0] && ip[0] < 0xfe &&
	       inet_ntop(AF_INET6, ip, text, INET6_ADDRSTRLEN);
}

static Pb__FloatingPortal *find(const struct mdm_state *st, const Pb__CmdFloatingPortal *c)
{
	char text[INET6_ADDRSTRLEN];

	if (c->remove && c->id)
		return ash_floating(mdm_targets(st), c->id);
	return normalize(c->address, text) ? ash_floating_at(mdm_targets(st), text) : NULL;
}

static uint32_t iscsi_port(const Pb__CmdFloatingPortal *c)
{
	return c->iscsi_port ? c->iscsi_port : ASH_ISCSI_PORT;
}

static uint32_t nvme_port(const Pb__CmdFloatingPortal *c)
{
	return c->nvme_port ? c->nvme_port : ASH_NVME_TCP_PORT;
}

static bool has_address(const Pb__TargetNode *node, const char *address)
{
	for (int kind = 0; kind < ASH_PORTAL_KINDS; kind++) {
		const struct ash_portals portals = ash_node_portals(node, kind);

		for (size_t i = 0; i < portals.count; i++)
			if (strcmp(portals.list[i]->host, address) == 0)
				return true;
	}
	return false;
}

static struct ash_error check_unused(const struct mdm_state *st, const char *address)
{
	const Pb__Targets *t = mdm_targets(st);

	for (size_t n = 0; n < t->n_nodes; n++)
		if (has_address(t->nodes[n], address))
			return ash_error_for(
				"address", ASH_E_IN_USE,
				"%s belongs to target node \"%s\"; choose an unused address "
				"in the same network",
				address, mdm_name(st, PB__KIND__KIND_SDC, t->nodes[n]->sdc));
	return ash_error_ok();
}

static struct ash_error portal_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdFloatingPortal *c = body;
	char text[INET6_ADDRSTRLEN];

	if (c->nvme_tls_port && !mdm_gate_enabled(st, ASH_GATE_ENCRYPTION))
		return mdm_gate_require(st, ASH_GATE_ENCRYPTION, "a TLS portal");
	if (c->remove && !find(st, c))
		return ash_error_make(ASH_E_NOT_FOUND, "there is no such floating portal");
	if (c->remove)
		return ash_error_ok();
	if (!normalize(c->address, text))
		return ash_error_invalid(
			"address",
			"a floating portal is a numeric IPv4 or IPv6 address without a port or prefix; "
			"it cannot be a loopback, link-local or multicast address");
	if (iscsi_port(c) > UINT16_MAX || nvme_port(c) > UINT16_MAX ||
	    iscsi_port(c) == nvme_port(c))
		return ash_error_invalid("nvme_tcp_port",
					 "the two ports must differ, and be at most 65535");
	if (c->nvme_tls_port > UINT16_MAX || c->nvme_tls_port == iscsi_port(c) ||
	    c->nvme_tls_port == nvme_port(c))
		return ash_error_invalid(
			"nvme_tls_port",
			"the TLS port must differ from the other two, and be at most 65535");
	if (find(st, c))
		return ash_error_for("address", ASH_E_EXISTS, "floating portal %s exists already",
				     text);
	if (mdm_targets(st)->n_floating >= ASH_FLOATING_MAX)
		return ash_error_make(ASH_E_CAPACITY, "a system has at most %d floating portals",
				      ASH_FLOATING_MAX);
	return check_unused(st, text);
}

static void portal_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdFloatingPortal *c = body;
	Pb__Targets *t = mdm_targets_edit(st);
	Pb__FloatingPortal *f = find(st, c);
	char text[INET6_ADDRSTRLEN];
	size_t kept = 0;

	if (c->remove) {
		for (size_t i = 0; i < t->n_floating; i++)
			if (t->floating[i] != f)
				t->floating[kept++] = t->floating[i];
		t->n_floating = kept;
		res->id = f->id;
		ash_pb_free(f);
		return;
	}
	f = ash_xcalloc(1, sizeof(*f));
	pb__floating_portal__init(f);
	normalize(c->address, text);
	mdm_set_string(&f->address, text);
	res->id = f->id = mdm_new_id(st);
	f->iscsi_port = iscsi_port(c);
	f->nvme_port = nvme_port(c);
	f->nvme_tls_port = c->nvme_tls_port;
	t->floating = mdm_list_grow(t->floating, t->n_floating);
	t->floating[t->n_floating++] = f;
}

const struct mdm_verb mdm_verb_floating_portal = {portal_check, portal_apply};

static const char *cause_text(Pb__FloatingCause cause)
{
	if (cause == PB__FLOATING_CAUSE__FLOATING_NODE_DOWN)
		return "is down";
	return cause == PB__FLOATING_CAUSE__FLOATING_UNFIT ? "cannot hold it"
							   : "hosts do not reach";
}

static void state_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdFloatingState *c = body;
	Pb__FloatingPortal *f = ash_floating(mdm_targets(st), c->portal);
	const char *name = mdm_name(st, PB__KIND__KIND_SDC, c->holder);

	if (!f || f->holder == c->holder || (c->holder && !mdm_target_node(st, c->holder)))
		return;
	mdm_targets_edit(st);
	if (c->holder && c->cause && mdm_target_node(st, f->holder))
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "TARGET_PORTAL_TAKEOVER",
			  PB__KIND__KIND_SDC, name,
			  "target node \"%s\" took over floating portal %s from \"%s\", which %s",
			  name, f->address, mdm_name(st, PB__KIND__KIND_SDC, f->holder),
			  cause_text(c->cause));
	else if (c->holder)
		mdm_event(st, PB__SEVERITY__SEV_INFO, "TARGET_PORTAL_MOVED", PB__KIND__KIND_SDC,
			  name, "target node \"%s\" now holds floating portal %s", name,
			  f->address);
	f->holder = c->holder;
	f->proven = true;
}

const struct mdm_verb mdm_verb_floating_state = {NULL, state_apply};
