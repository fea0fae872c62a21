// SPDX-License-Identifier: MIT
/* ashlar target: publications, target nodes, and the commands that connect a host. */
#include <string.h>

#include "cli/core/states.h"
#include "cli/objects/target.h"
#include "common/map/publication.h"

static const struct cli_col list_cols[] = {
	{"VOLUME", "volume", CLI_COL_TEXT},
	{"PROTOCOL", "protocol", CLI_COL_TEXT},
	{"OWNER", "owner", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"SESSIONS", "sessions", CLI_COL_NUMBER},
	{"TARGET", "target", CLI_COL_TEXT},
	{0},
};

static const struct cli_col show_cols[] = {
	{"Volume", "volume", CLI_COL_TEXT},   {"Protocol", "protocol", CLI_COL_TEXT},
	{"Target", "target", CLI_COL_TEXT},   {"Read-only", "read_only", CLI_COL_FLAG},
	{"Owner", "owner", CLI_COL_TEXT},     {"Pinned", "pinned", CLI_COL_FLAG},
	{"State", "state", CLI_COL_TEXT},     {"Sessions", "sessions", CLI_COL_NUMBER},
	{"Portals", "portals", CLI_COL_LIST}, {0},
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
	{0},
};

static bool is_iscsi(const Pb__Publication *pub)
{
	return pub->protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI;
}

static json_t *add_portals(json_t *list, const Pb__TargetNode *node, Pb__TargetProtocol protocol)
{
	char text[ASH_PORTAL_TEXT];

	for (size_t i = 0; node && i < node->n_portals; i++)
		if (node->portals[i]->protocol == protocol)
			json_array_append_new(
				list, cli_json_text(ash_portal_format(node->portals[i], text)));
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
				  c->has_target_secret ? "mutual"
				  : c->has_secret      ? "one-way"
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

/* The owner's portals come first. */
static json_t *publication_row(const struct ash_states *states, const Pb__Targets *t,
			       const Pb__Publication *pub)
{
	const Pb__TargetNode *owner = owner_of(t, pub);
	json_t *portals = add_portals(json_array(), owner, pub->protocol), *urls = json_array();

	for (size_t i = 0; i < t->n_nodes; i++)
		if (t->nodes[i] != owner)
			add_portals(portals, t->nodes[i], pub->protocol);
	for (size_t i = 0; i < json_array_size(portals); i++)
		json_array_append_new(
			urls, json_sprintf(is_iscsi(pub) ? "iscsi://%s/%s/0" : "nvme+tcp://%s/%s",
					   json_string_value(json_array_get(portals, i)),
					   pub->target_name));
	return json_pack("{s:o, s:o, s:s, s:o, s:o, s:b, s:o, s:b, s:s, s:o, s:o, s:o, s:o}", "id",
			 cli_json_number(pub->volume), "volume", cli_json_text(pub->volume_name),
			 "protocol", is_iscsi(pub) ? "iscsi" : "nvme-tcp", "target",
			 cli_json_text(pub->target_name), "uuid", cli_json_uuid(&pub->uuid),
			 "read_only", pub->read_only, "owner",
			 cli_json_text(owner ? owner->name : ""), "pinned", pub->pinned, "state",
			 ash_publication_state(states, pub, owner), "sessions",
			 cli_json_number(pub->sessions), "initiators", initiators_of(pub),
			 "portals", portals, "urls", urls);
}

static json_t *node_row(const Pb__Targets *t, const Pb__TargetNode *node)
{
	uint64_t sessions = 0;

	for (size_t i = 0; i < node->n_counters; i++)
		sessions += node->counters[i]->sessions;
	return json_pack("{s:o, s:o, s:s, s:b, s:I, s:o, s:o, s:o}", "id",
			 cli_json_number(node->sdc), "name", cli_json_text(node->name), "state",
			 ash_target_node_state(node), "drained", node->drained, "volumes",
			 CLI_COUNT(t, publications, owner, node->sdc), "sessions",
			 cli_json_number(sessions), "iscsi_portals",
			 add_portals(json_array(), node, PB__TARGET_PROTOCOL__TARGET_ISCSI),
			 "nvme_tcp_portals",
			 add_portals(json_array(), node, PB__TARGET_PROTOCOL__TARGET_NVME_TCP));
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

static void print_nvme(FILE *out, const Pb__Targets *t, const Pb__Publication *pub,
		       const Pb__Initiator *initiator)
{
	for (size_t n = 0; n < t->n_nodes; n++) {
		for (size_t i = 0; i < t->nodes[n]->n_portals; i++) {
			const Pb__Portal *portal = t->nodes[n]->portals[i];

			if (portal->protocol == pub->protocol)
				fprintf(out,
					"  nvme connect -t tcp -a %s -s %u -n %s --hostnqn %s "
					"--ctrl-loss-tmo=-1 --reconnect-delay=1 --keep-alive-tmo=5%s%s\n",
					portal->host, portal->port, pub->target_name,
					initiator->name,
					initiator->has_secret ? " --dhchap-secret SECRET" : "",
					initiator->has_target_secret
						? " --dhchap-ctrl-secret TARGET_SECRET"
						: "");
		}
	}
}

static const Pb__Initiator *example_initiator(const struct cli_args *a, const Pb__Publication *pub)
{
	for (size_t i = 0; cli_has(a, "initiator") && i < pub->n_initiators; i++)
		if (strcmp(pub->initiators[i]->name, cli_text(a, "initiator")) == 0)
			return pub->initiators[i];
	return pub->initiators[0];
}

static int print_publication(const struct cli_args *a, const Pb__Targets *t,
			     const Pb__Publication *pub, const char *note)
{
	cli_auto_states struct cli_states states = {0};
	struct ash_error err = cli_states_load(a, NULL, false, &states);
	json_t *row;

	if (ash_failed(&err))
		return cli_fail(a, &err);
	row = publication_row(states.index, t, pub);
	json_object_set_new(row, "last_refused_login", refusal_of(pub->refused));
	if (is_iscsi(pub)) {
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
	cli_fields(a->out, row, show_cols);
	fputc('\n', a->out);
	cli_table(a->out, json_object_get(row, "initiators"), initiator_cols);
	if (pub->refused)
		fprintf(a->out, "\nLast refused login: %s from %s at %s, %llu s ago: %s\n",
			pub->refused->initiator, pub->refused->address, pub->refused->node,
			(unsigned long long)pub->refused->age_ms / 1000, pub->refused->reason);
	if (pub->n_initiators) {
		const Pb__Initiator *initiator = example_initiator(a, pub);

		fprintf(a->out, "\nOn the Linux host %s:\n", initiator->name);
		if (is_iscsi(pub))
			print_iscsi(a->out, pub, initiator, json_object_get(row, "portals"));
		else
			print_nvme(a->out, t, pub, initiator);
	}
	if (*note)
		cli_line(a->out, "note: ", note);
	json_decref(row);
	return cli_written(a);
}

/* ---------------------------------------------------------------- verbs */

static const Pb__Targets *targets_in(const Pb__Reply *reply)
{
	static const Pb__Targets none = PB__TARGETS__INIT;

	return reply->query->targets ? reply->query->targets : &none;
}

int cli_target_show_published(const struct cli_args *a, const char *note)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "targets", &err);
	const Pb__Targets *t;
	size_t i = 0;
	int code;

	if (!reply)
		return cli_fail(a, &err);
	t = targets_in(reply);
	while (i < t->n_publications &&
	       strcmp(t->publications[i]->volume_name, cli_text(a, "volume")) != 0)
		i++;
	err = ash_error_make(ASH_E_NOT_FOUND,
			     "volume \"%s\" is not published; see `ashlar target list`",
			     cli_text(a, "volume"));
	code = i < t->n_publications ? print_publication(a, t, t->publications[i], note)
				     : cli_fail(a, &err);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}

int cli_target_show(const struct cli_args *a)
{
	return cli_target_show_published(a, "");
}

static int list(const struct cli_args *a, bool nodes)
{
	cli_auto_states struct cli_states states = {0};
	struct ash_error err = nodes ? ash_error_ok() : cli_states_load(a, NULL, false, &states);
	Pb__Reply *reply = ash_failed(&err) ? NULL : cli_query(a, "targets", &err);
	const Pb__Targets *t;
	json_t *rows;

	if (!reply)
		return cli_fail(a, &err);
	t = targets_in(reply);
	rows = json_array();
	for (size_t i = 0; i < (nodes ? t->n_nodes : t->n_publications); i++) {
		if (cli_given(a, "names") && !a->json)
			fprintf(a->out, "%s\n",
				nodes ? t->nodes[i]->name : t->publications[i]->volume_name);
		else
			json_array_append_new(
				rows, nodes ? node_row(t, t->nodes[i])
					    : publication_row(states.index, t, t->publications[i]));
	}
	pb__reply__free_unpacked(reply, NULL);
	if (!cli_given(a, "names") || a->json)
		return cli_show_list(a, nodes ? "nodes" : "targets", rows,
				     nodes ? node_cols : list_cols);
	json_decref(rows);
	return cli_written(a);
}

int cli_target_list(const struct cli_args *a)
{
	return list(a, false);
}

int cli_target_list_nodes(const struct cli_args *a)
{
	return list(a, true);
}
