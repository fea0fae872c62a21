// SPDX-License-Identifier: MIT
/* ashlar target: publications, host groups, nodes, and the commands that connect a host. */
#include <string.h>

#include "cli/core/states.h"
#include "cli/objects/target.h"
#include "common/attr/attr.h"
#include "common/map/floating.h"
#include "common/map/host_group.h"
#include "common/map/nvme_tls.h"
#include "common/map/publication.h"

static const struct cli_col list_cols[] = {
	{"VOLUME", "volume", CLI_COL_TEXT},
	{"PROTOCOL", "protocol", CLI_COL_TEXT},
	{"OWNER", "owner", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"SESSIONS", "sessions", CLI_COL_NUMBER},
	{"TARGET", "target", CLI_COL_TEXT},
	{"HOST-GROUP", "host_group", CLI_COL_TEXT},
	{"LUN", "lun", CLI_COL_NUMBER},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Volume", "volume", CLI_COL_TEXT},
	{"Protocol", "protocol", CLI_COL_TEXT},
	{"Target", "target", CLI_COL_TEXT},
	{"Read-only", "read_only", CLI_COL_FLAG},
	{"Owner", "owner", CLI_COL_TEXT},
	{"Pinned", "pinned", CLI_COL_FLAG},
	{"State", "state", CLI_COL_TEXT},
	{"Sessions", "sessions", CLI_COL_NUMBER},
	{"Portals", "portals", CLI_COL_LIST},
	{"TLS portals", "tls_portals", CLI_COL_LIST},
	{"RDMA portals", "rdma_portals", CLI_COL_LIST},
	{"Host group", "host_group", CLI_COL_TEXT},
	{"LUN", "lun", CLI_COL_NUMBER},
	{"Reservation", "reservation", CLI_COL_TEXT},
	{"Registered keys", "registrations", CLI_COL_NUMBER},
	{0},
};

static const struct cli_col group_list_cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"PROTOCOL", "protocol", CLI_COL_TEXT},
	{"OWNER", "owner", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"HOSTS", "host_count", CLI_COL_NUMBER},
	{"VOLUMES", "volume_count", CLI_COL_NUMBER},
	{"SESSIONS", "sessions", CLI_COL_NUMBER},
	{"TARGET", "target", CLI_COL_TEXT},
	{0},
};

static const struct cli_col group_cols[] = {
	{"Host group", "name", CLI_COL_TEXT},
	{"Protocol", "protocol", CLI_COL_TEXT},
	{"Target", "target", CLI_COL_TEXT},
	{"Owner", "owner", CLI_COL_TEXT},
	{"Pinned", "pinned", CLI_COL_FLAG},
	{"State", "state", CLI_COL_TEXT},
	{"Sessions", "sessions", CLI_COL_NUMBER},
	{"Only on nodes", "nodes", CLI_COL_LIST},
	{"Only in networks", "networks", CLI_COL_LIST},
	{"Portals", "portals", CLI_COL_LIST},
	{"TLS portals", "tls_portals", CLI_COL_LIST},
	{"RDMA portals", "rdma_portals", CLI_COL_LIST},
	{0},
};

static const struct cli_col member_cols[] = {
	{"LUN", "lun", CLI_COL_NUMBER},	      {"VOLUME", "volume", CLI_COL_TEXT},
	{"SIZE", "size_bytes", CLI_COL_SIZE}, {"READ-ONLY", "read_only", CLI_COL_FLAG},
	{"STATE", "state", CLI_COL_TEXT},     {0},
};

static const struct cli_col initiator_cols[] = {
	{"INITIATOR", "name", CLI_COL_TEXT},
	{"AUTHENTICATION", "authentication", CLI_COL_TEXT},
	{0},
};

static const struct cli_col node_cols[] = {
	{"NAME", "name", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"DRAINED", "drained", CLI_COL_FLAG},
	{"VOLUMES", "volumes", CLI_COL_NUMBER},
	{"SESSIONS", "sessions", CLI_COL_NUMBER},
	{"ISCSI", "iscsi_portals", CLI_COL_LIST},
	{"NVME-TCP", "nvme_tcp_portals", CLI_COL_LIST},
	{"NVME-TLS", "nvme_tls_portals", CLI_COL_LIST},
	{"NVME-RDMA", "nvme_rdma_portals", CLI_COL_LIST},
	{"DOWN", "down_portals", CLI_COL_LIST},
	{0},
};

static bool is_iscsi(const Pb__Publication *pub)
{
	return pub->protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI;
}

/* NULL for a volume that is a target of its own. */
static const Pb__HostGroup *group_of(const Pb__Targets *t, const Pb__Publication *pub)
{
	return ash_host_group(t, pub->host_group ? pub->host_group : pub->volume);
}

static json_t *add_portals(json_t *list, const Pb__TargetNode *node, Pb__TargetProtocol protocol,
			   const Pb__HostGroup *group, enum ash_portal_kind kind)
{
	const struct ash_portals portals = ash_node_portals(node, kind);
	char text[ASH_PORTAL_TEXT];

	for (size_t i = 0; i < portals.count; i++)
		if (portals.list[i]->protocol == protocol &&
		    ash_host_group_uses(group, node->sdc, portals.list[i]))
			json_array_append_new(
				list, cli_json_text(ash_portal_format(portals.list[i], text)));
	return list;
}

static const Pb__TargetNode *owner_of(const Pb__Targets *t, const Pb__Publication *pub)
{
	for (size_t i = 0; i < t->n_nodes; i++)
		if (t->nodes[i]->sdc == pub->owner)
			return t->nodes[i];
	return NULL;
}

static const char *chap_user(const Pb__Initiator *initiator)
{
	return *initiator->user ? initiator->user : initiator->name;
}

static const char *target_chap_user(const Pb__Publication *pub, const Pb__Initiator *initiator)
{
	return *initiator->target_user ? initiator->target_user : pub->target_name;
}

static json_t *refusal_of(const Pb__RefusedLogin *login)
{
	if (!login)
		return json_null();
	return json_pack("{s:o, s:o, s:o, s:o, s:o}", "initiator", cli_json_text(login->initiator),
			 "address", cli_json_text(login->address), "node",
			 cli_json_text(login->node), "reason", cli_json_text(login->reason),
			 "age_s", cli_json_number(login->age_ms / 1000));
}

static json_t *initiators_of(const Pb__Publication *pub)
{
	json_t *list = json_array();

	for (size_t i = 0; i < pub->n_initiators; i++) {
		const Pb__Initiator *c = pub->initiators[i];
		json_t *row =
			json_pack("{s:o, s:s}", "name", cli_json_text(c->name), "authentication",
				  c->tls		 ? "tls"
				  : c->has_target_secret ? "mutual"
				  : c->has_secret	 ? "one-way"
							 : "none");

		if (is_iscsi(pub) && c->has_secret)
			json_object_set_new(row, "chap_user", cli_json_text(chap_user(c)));
		if (is_iscsi(pub) && c->has_target_secret)
			json_object_set_new(row, "target_chap_user",
					    cli_json_text(target_chap_user(pub, c)));
		json_array_append_new(list, row);
	}
	return list;
}

/* The owner's come first. */
static json_t *portals_of(const Pb__Targets *t, const Pb__Publication *pub,
			  enum ash_portal_kind kind)
{
	const Pb__TargetNode *owner = owner_of(t, pub);
	json_t *list = json_array();

	if (kind == ASH_PORTAL_RDMA && ash_target_requires_tls(ash_publication_target(t, pub)))
		return list;
	if (owner)
		add_portals(list, owner, pub->protocol, group_of(t, pub), kind);
	for (size_t i = 0; i < t->n_nodes; i++)
		if (t->nodes[i] != owner)
			add_portals(list, t->nodes[i], pub->protocol, group_of(t, pub), kind);
	return list;
}

static json_t *floating_portals_of(const Pb__Targets *t, const Pb__Publication *pub)
{
	json_t *list = json_array();
	char text[ASH_PORTAL_TEXT];

	for (size_t i = 0; i < t->n_floating; i++) {
		const Pb__Portal portal = ash_floating_portal(t->floating[i], pub->protocol);

		if (ash_floating_serves(t, t->floating[i], pub))
			json_array_append_new(list,
					      cli_json_text(ash_portal_format(&portal, text)));
	}
	return list;
}

/* What volumes and host groups have in common. */
static json_t *target_row(const struct ash_states *states, const Pb__Targets *t,
			  const Pb__Publication *pub)
{
	const Pb__TargetNode *owner = owner_of(t, pub);

	return json_pack("{s:o, s:o, s:s, s:o, s:o, s:b, s:s, s:o, s:o, s:o, s:o, s:o, s:o}", "id",
			 cli_json_number(pub->volume), pub->reservations ? "volume" : "name",
			 cli_json_text(pub->volume_name), "protocol",
			 is_iscsi(pub) ? "iscsi" : "nvme-tcp", "target",
			 cli_json_text(pub->target_name), "owner",
			 cli_json_text(owner ? owner->name : ""), "pinned", pub->pinned, "state",
			 ash_publication_state(states, pub, owner), "sessions",
			 cli_json_number(pub->sessions), "initiators",
			 initiators_of(ash_publication_target(t, pub)), "portals",
			 portals_of(t, pub, ASH_PORTAL_PLAIN), "tls_portals",
			 portals_of(t, pub, ASH_PORTAL_TLS), "rdma_portals",
			 portals_of(t, pub, ASH_PORTAL_RDMA), "floating_portals",
			 floating_portals_of(t, pub));
}

const char *cli_reservation_type(const Pb__ReservationState *state, char buf[64])
{
	size_t length = 0;
	const char *name = ash_choice_at(ASH_RESERVATION_TYPES, state->type, &length);

	snprintf(buf, 64, "%.*s", (int)length, name ? name : "");
	return *state->reserved_by ? "scsi-2" : buf;
}

/* Floating portals come first for iSCSI, whose logins they redirect to the owner. */
static json_t *urls_of(const Pb__Publication *pub, json_t *row)
{
	json_auto_t *portals =
		is_iscsi(pub) ? json_copy(json_object_get(row, "floating_portals")) : json_array();
	json_t *urls = json_array();

	json_array_extend(portals, json_object_get(row, "portals"));
	for (size_t i = 0; i < json_array_size(portals); i++) {
		const char *portal = json_string_value(json_array_get(portals, i));

		json_array_append_new(urls, is_iscsi(pub) ? json_sprintf("iscsi://%s/%s/%u", portal,
									 pub->target_name, pub->lun)
							  : json_sprintf("nvme+tcp://%s/%s", portal,
									 pub->target_name));
	}
	return urls;
}

static json_t *publication_row(const struct ash_states *states, const Pb__Targets *t,
			       const Pb__Publication *pub)
{
	const Pb__ReservationState *state = pub->reservation;
	const Pb__HostGroup *group = group_of(t, pub);
	json_t *row = target_row(states, t, pub);
	char type[64];

	json_object_update_new(
		row,
		json_pack("{s:o, s:b, s:o, s:o, s:I, s:s?, s:o}", "uuid", cli_json_uuid(&pub->uuid),
			  "read_only", pub->read_only, "urls", urls_of(pub, row), "host_group",
			  group ? cli_json_text(group->name) : json_null(), "lun",
			  (json_int_t)(group ? pub->lun : !is_iscsi(pub)), "reservation",
			  state ? cli_reservation_type(state, type) : NULL, "registrations",
			  cli_json_known(state, state ? state->count : 0)));
	return row;
}

/* By LUN. */
static json_t *members_of(const struct ash_states *states, const Pb__Targets *t,
			  const Pb__HostGroup *group)
{
	const Pb__Publication *by_lun[ASH_HOST_GROUP_LUNS + 1] = {0};
	json_t *list = json_array();

	for (size_t i = 0; i < t->n_publications; i++)
		if (t->publications[i]->host_group == group->id &&
		    t->publications[i]->lun <= ASH_HOST_GROUP_LUNS)
			by_lun[t->publications[i]->lun] = t->publications[i];
	for (size_t lun = 0; lun <= ASH_HOST_GROUP_LUNS; lun++) {
		const Pb__Publication *pub = by_lun[lun];

		if (pub)
			json_array_append_new(
				list,
				json_pack("{s:I, s:o, s:o, s:o, s:b, s:s}", "lun", (json_int_t)lun,
					  "volume", cli_json_text(pub->volume_name), "uuid",
					  cli_json_uuid(&pub->uuid), "size_bytes",
					  cli_json_number(pub->size), "read_only", pub->read_only,
					  "state",
					  ash_publication_state(states, pub, owner_of(t, pub))));
	}
	return list;
}

static json_t *group_row(const struct ash_states *states, const Pb__Targets *t,
			 const Pb__HostGroup *group)
{
	json_t *row = target_row(states, t, group->target), *members = members_of(states, t, group);
	json_t *networks = json_array(), *nodes = json_array();

	for (size_t i = 0; i < group->n_networks; i++)
		json_array_append_new(networks, cli_json_text(group->networks[i]));
	for (size_t i = 0; i < group->n_nodes; i++)
		for (size_t n = 0; n < t->n_nodes; n++)
			if (t->nodes[n]->sdc == group->nodes[i])
				json_array_append_new(nodes, cli_json_text(t->nodes[n]->name));
	json_object_update_new(
		row, json_pack("{s:o, s:o, s:o, s:o, s:o}", "networks", networks, "nodes", nodes,
			       "host_count", cli_json_number(group->target->n_initiators),
			       "volume_count", cli_json_number(json_array_size(members)), "volumes",
			       members));
	return row;
}

static json_t *node_row(const Pb__Targets *t, const Pb__TargetNode *node)
{
	json_t *down = json_array();
	char text[ASH_PORTAL_TEXT];
	uint64_t sessions = 0;

	for (size_t i = 0; i < node->n_counters; i++)
		sessions += node->counters[i]->sessions;
	for (size_t i = 0; i < node->n_rdma_portals; i++)
		if (!ash_portal_listens(node->rdma_portals[i]))
			json_array_append_new(down, cli_json_text(ash_portal_format(
							    node->rdma_portals[i], text)));
	return json_pack("{s:o, s:o, s:s, s:b, s:I, s:o, s:o, s:o, s:o, s:o, s:o}", "id",
			 cli_json_number(node->sdc), "name", cli_json_text(node->name), "state",
			 ash_target_node_state(node), "drained", node->drained, "volumes",
			 CLI_COUNT(t, publications, owner, node->sdc), "sessions",
			 cli_json_number(sessions), "iscsi_portals",
			 add_portals(json_array(), node, PB__TARGET_PROTOCOL__TARGET_ISCSI, NULL,
				     ASH_PORTAL_PLAIN),
			 "nvme_tcp_portals",
			 add_portals(json_array(), node, PB__TARGET_PROTOCOL__TARGET_NVME_TCP, NULL,
				     ASH_PORTAL_PLAIN),
			 "nvme_tls_portals",
			 add_portals(json_array(), node, PB__TARGET_PROTOCOL__TARGET_NVME_TCP, NULL,
				     ASH_PORTAL_TLS),
			 "nvme_rdma_portals",
			 add_portals(json_array(), node, PB__TARGET_PROTOCOL__TARGET_NVME_TCP, NULL,
				     ASH_PORTAL_RDMA),
			 "down_portals", down);
}

/* ---------------------------------------------------------------- commands for the host */

static void print_setting(FILE *out, const Pb__Publication *pub, const char *name,
			  const char *value)
{
	fprintf(out, "  iscsiadm -m node -T %s -o update -n %s -v %s\n", pub->target_name, name,
		value);
}

static void print_iscsi(FILE *out, const Pb__Publication *pub, const Pb__Initiator *initiator,
			const json_t *portals)
{
	for (size_t i = 0; i < json_array_size(portals); i++)
		fprintf(out, "  iscsiadm -m node -T %s -p %s,1 -o new\n", pub->target_name,
			json_string_value(json_array_get(portals, i)));
	if (initiator->has_secret) {
		print_setting(out, pub, "node.session.auth.authmethod", "CHAP");
		print_setting(out, pub, "node.session.auth.username", chap_user(initiator));
		print_setting(out, pub, "node.session.auth.password", "SECRET");
	}
	if (initiator->has_target_secret) {
		print_setting(out, pub, "node.session.auth.username_in",
			      target_chap_user(pub, initiator));
		print_setting(out, pub, "node.session.auth.password_in", "TARGET_SECRET");
	}
	print_setting(out, pub, "node.startup", "automatic");
	fprintf(out, "  iscsiadm -m node -T %s --login\n", pub->target_name);
	fputs("Failover needs multipathd, with /usr/share/doc/ashlar/multipath/ashlar.conf from a\n"
	      "cluster node in the host's /etc/multipath/conf.d.\n",
	      out);
}

static void print_paths(FILE *out, const Pb__Targets *t, const Pb__Publication *pub,
			const Pb__Initiator *initiator, enum ash_portal_kind kind)
{
	const char *secret = initiator->tls	     ? " --tls"
			     : initiator->has_secret ? " --dhchap-secret SECRET"
						     : "";

	for (size_t n = 0; n < t->n_nodes; n++) {
		const struct ash_portals portals = ash_node_portals(t->nodes[n], kind);

		for (size_t i = 0; i < portals.count; i++) {
			const Pb__Portal *portal = portals.list[i];

			if (portal->protocol == pub->protocol &&
			    ash_host_group_uses(group_of(t, pub), t->nodes[n]->sdc, portal))
				fprintf(out,
					"  nvme connect -t %s -a %s -s %u -n %s --hostnqn %s "
					"--ctrl-loss-tmo=-1 --reconnect-delay=1 --keep-alive-tmo=5%s%s\n",
					kind == ASH_PORTAL_RDMA ? "rdma" : "tcp", portal->host,
					portal->port, pub->target_name, initiator->name, secret,
					initiator->has_target_secret
						? " --dhchap-ctrl-secret TARGET_SECRET"
						: "");
		}
	}
}

static void print_nvme(FILE *out, const Pb__Targets *t, const Pb__Publication *pub,
		       const Pb__Initiator *initiator, const json_t *row)
{
	if (initiator->tls) {
		/* Only once: with `nvme connect --tls-key`, each path would revoke the last key. */
		fprintf(out,
			"  nvme check-tls-key --insert --identity 1 --hostnqn %s --subsysnqn %s --keydata SECRET\n",
			initiator->name, pub->target_name);
		print_paths(out, t, pub, initiator, ASH_PORTAL_TLS);
		fputs("TLS needs the service tlshd, from the package ktls-utils.\n", out);
		return;
	}
	print_paths(out, t, pub, initiator, ASH_PORTAL_PLAIN);
	if (json_array_size(json_object_get(row, "portals")) &&
	    json_array_size(json_object_get(row, "rdma_portals")))
		fputs("With an RDMA adapter, instead or in addition:\n", out);
	print_paths(out, t, pub, initiator, ASH_PORTAL_RDMA);
}

static const Pb__Initiator *example_initiator(const struct cli_args *a, const Pb__Publication *pub)
{
	for (size_t i = 0; cli_has(a, "initiator") && i < pub->n_initiators; i++)
		if (strcmp(pub->initiators[i]->name, cli_text(a, "initiator")) == 0)
			return pub->initiators[i];
	return pub->initiators[0];
}

/* The only time that they are shown. */
static void add_generated(json_t *initiators, const struct cli_hosts *hosts)
{
	for (size_t i = 0; i < json_array_size(initiators); i++) {
		json_t *row = json_array_get(initiators, i);

		for (size_t h = 0; h < hosts->count; h++) {
			const Pb__Initiator *host = hosts->list[h];

			if (strcmp(host->name, json_string_value(json_object_get(row, "name"))) !=
			    0)
				continue;
			if (hosts->generated)
				json_object_set_new(row, "secret",
						    cli_json_text((char *)host->secret.data));
			if (hosts->target_generated)
				json_object_set_new(
					row, "target_secret",
					cli_json_text((char *)host->target_secret.data));
		}
	}
}

static void print_generated(FILE *out, const json_t *initiators)
{
	for (size_t i = 0; i < json_array_size(initiators); i++) {
		const json_t *row = json_array_get(initiators, i);
		const char *secret = json_string_value(json_object_get(row, "secret"));
		const char *target = json_string_value(json_object_get(row, "target_secret"));

		if (secret || target)
			fprintf(out, "\nGenerated for %s, and not shown again:\n",
				json_string_value(json_object_get(row, "name")));
		if (secret)
			fprintf(out, "  SECRET         %s\n", secret);
		if (target)
			fprintf(out, "  TARGET_SECRET  %s\n", target);
	}
}

static void print_access(const struct cli_args *a, const Pb__Targets *t,
			 const Pb__Publication *target, const json_t *row)
{
	const Pb__RefusedLogin *refused = target->refused;
	const Pb__Initiator *initiator;

	if (!target->n_initiators) {
		fprintf(a->out,
			"\nThe group has no hosts; see `ashlar host-group add-host --help`.\n");
		return;
	}
	fputc('\n', a->out);
	cli_table(a->out, json_object_get(row, "initiators"), initiator_cols);
	if (refused)
		fprintf(a->out, "\nLast refused login: %s from %s at %s, %llu s ago: %s\n",
			refused->initiator, refused->address, refused->node,
			(unsigned long long)refused->age_ms / 1000, refused->reason);
	print_generated(a->out, json_object_get(row, "initiators"));
	initiator = example_initiator(a, target);
	fprintf(a->out, "\nOn the Linux host %s%s:\n", initiator->name,
		target->reservations ? "" : ", once for all volumes of the group");
	if (is_iscsi(target))
		print_iscsi(a->out, target, initiator, json_object_get(row, "portals"));
	else
		print_nvme(a->out, t, target, initiator, row);
	if (is_iscsi(target) && json_array_size(json_object_get(row, "floating_portals")))
		fprintf(a->out,
			"A host without multipath logs in only at the floating portal %s.\n",
			json_string_value(
				json_array_get(json_object_get(row, "floating_portals"), 0)));
	if (is_iscsi(target) && !target->reservations)
		fputs("A host that is logged in finds a new LUN with: iscsiadm -m session --rescan\n",
		      a->out);
}

/* @pub is a publication, or the target of a host group. */
static int print_target(const struct cli_args *a, const Pb__Targets *t, const Pb__Publication *pub,
			const char *note, const struct cli_hosts *hosts)
{
	const Pb__Publication *target = ash_publication_target(t, pub);
	const Pb__HostGroup *group = ash_host_group(t, pub->volume);
	cli_auto_states struct cli_states states = {0};
	struct ash_error err = cli_states_load(a, NULL, false, &states);
	json_t *row;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	row = group ? group_row(states.index, t, group) : publication_row(states.index, t, pub);
	json_object_set_new(row, "last_refused_login", refusal_of(target->refused));
	add_generated(json_object_get(row, "initiators"), hosts);
	if (is_iscsi(pub) && !group) {
		json_object_set_new(row, "physical_block_bytes",
				    cli_json_number(pub->physical_block_bytes
							    ? pub->physical_block_bytes
							    : 512));
		json_object_set_new(row, "naa", cli_json_number(pub->naa ? pub->naa : 6));
	}
	if (a->json) {
		json_object_set_new(row, "note", cli_json_text(note));
		return cli_show_json(a, row);
	}
	cli_fields(a->out, row, group ? group_cols : show_cols);
	if (json_array_size(json_object_get(row, "volumes"))) {
		fputc('\n', a->out);
		cli_table(a->out, json_object_get(row, "volumes"), member_cols);
	}
	print_access(a, t, target, row);
	if (*note)
		cli_line(a->out, "note: ", note);
	json_decref(row);
	return cli_written(a);
}

/* ---------------------------------------------------------------- verbs */

const Pb__Targets *cli_targets_in(const Pb__Reply *reply)
{
	static const Pb__Targets none = PB__TARGETS__INIT;

	return reply->query->targets ? reply->query->targets : &none;
}

struct ash_error cli_find_host_group(const Pb__Targets *t, const char *name,
				     const Pb__HostGroup **ret_group)
{
	for (size_t i = 0; i < t->n_groups; i++)
		if (!strcmp(t->groups[i]->name, name)) {
			*ret_group = t->groups[i];
			return ash_error_ok();
		}
	return ash_error_make(ASH_E_NOT_FOUND,
			      "host group \"%s\" does not exist; see `ashlar host-group list`",
			      name);
}

struct ash_error cli_find_publication(const Pb__Targets *t, const char *name,
				      const Pb__Publication **ret_publication)
{
	for (size_t i = 0; i < t->n_publications; i++)
		if (!strcmp(t->publications[i]->volume_name, name)) {
			*ret_publication = t->publications[i];
			return ash_error_ok();
		}
	return ash_error_make(ASH_E_NOT_FOUND,
			      "volume \"%s\" is not published; see `ashlar target list`", name);
}

int cli_target_show_changed(const struct cli_args *a, const char *note,
			    const struct cli_hosts *hosts)
{
	const Pb__Publication *pub = NULL;
	const Pb__HostGroup *group = NULL;
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "targets", &err);
	const Pb__Targets *t;
	int code;

	if (!reply)
		return cli_fail(a, &err);
	t = cli_targets_in(reply);
	if (cli_has(a, "volume"))
		err = cli_find_publication(t, cli_text(a, "volume"), &pub);
	else
		err = cli_find_host_group(t, cli_text(a, "host-group"), &group);
	if (group)
		pub = group->target;
	code = pub ? print_target(a, t, pub, note, hosts) : cli_fail(a, &err);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

int cli_target_show(const struct cli_args *a)
{
	return cli_target_show_changed(a, "", &(struct cli_hosts){0});
}

enum listing { PUBLICATIONS, NODES, GROUPS };

static json_t *rows_of(const struct ash_states *states, const Pb__Targets *t, enum listing what)
{
	json_t *rows = json_array();

	for (size_t i = 0; what == PUBLICATIONS && i < t->n_publications; i++)
		json_array_append_new(rows, publication_row(states, t, t->publications[i]));
	for (size_t i = 0; what == NODES && i < t->n_nodes; i++)
		json_array_append_new(rows, node_row(t, t->nodes[i]));
	for (size_t i = 0; what == GROUPS && i < t->n_groups; i++)
		json_array_append_new(rows, group_row(states, t, t->groups[i]));
	return rows;
}

static int list(const struct cli_args *a, enum listing what, const char *key,
		const struct cli_col *cols)
{
	cli_auto_states struct cli_states states = {0};
	struct ash_error err =
		what == NODES ? ash_error_ok() : cli_states_load(a, NULL, false, &states);
	Pb__Reply *reply = ash_failed(&err) ? NULL : cli_query(a, "targets", &err);
	json_t *rows;

	if (!reply)
		return cli_fail(a, &err);
	rows = rows_of(states.index, cli_targets_in(reply), what);
	pb__reply__free_unpacked(reply, NULL);
	if (!cli_given(a, "names") || a->json)
		return cli_show_list(a, key, rows, cols);
	for (size_t i = 0; i < json_array_size(rows); i++)
		fprintf(a->out, "%s\n",
			json_string_value(json_object_get(json_array_get(rows, i), cols->key)));
	json_decref(rows);
	return cli_written(a);
}

int cli_target_list(const struct cli_args *a)
{
	return list(a, PUBLICATIONS, "targets", list_cols);
}

int cli_target_list_nodes(const struct cli_args *a)
{
	return list(a, NODES, "nodes", node_cols);
}

int cli_host_group_list(const struct cli_args *a)
{
	return list(a, GROUPS, "host_groups", group_list_cols);
}
