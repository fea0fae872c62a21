// SPDX-License-Identifier: MIT
#include "cli/ops/upgrade.h"

#include "common/base/gate.h"
#include "common/map/upgrade.h"

const struct cli_opt cli_upgrade_opts[] = {
	{.name = "dry-run",
	 .type = CLI_FLAG,
	 .help = "list what each daemon and client supports; change nothing"},
	{CLI_FORCE("ignore SDSs that are down; each must be updated before it can rejoin")},
	{0},
};

static const struct cli_col cols[] = {
	{"TYPE", "type", CLI_COL_TEXT},
	{"NAME", "name", CLI_COL_TEXT},
	{"STATE", "state", CLI_COL_TEXT},
	{"BLOCKS UPGRADE", "blocks_upgrade", CLI_COL_FLAG},
	{"MISSING FEATURES", "missing_features", CLI_COL_LIST},
	{0},
};

static int show(const struct cli_args *a, const Pb__UpgradeReply *r, bool ready)
{
	struct ash_gate_list added = ash_upgrade_added(r), pending = ash_upgrade_pending(r);
	char names[ASH_GATE_NAMES_BYTES];

	if (a->json)
		return cli_show_json(a, json_pack("{s:b, s:o, s:o, s:o, s:o}", "ready", ready,
						  "features",
						  ash_json_features(ash_upgrade_enabled(r)),
						  "added", ash_json_features(added), "pending",
						  ash_json_features(pending), "components",
						  ash_json_components(r, ASH_CLI)));
	if (ash_gate_count(added))
		cli_line(a->out, "enabled: ", ash_gate_list_names(added, names));
	else if (ash_gate_count(pending))
		cli_line(a->out, ready ? "ready to enable: " : "not ready to enable: ",
			 ash_gate_list_names(pending, names));
	else
		cli_line(a->out, "", "all features are already enabled");
	if ((added.bits | pending.bits) & ASH_GATE_REACTORS)
		cli_line(a->out, "note: ", ASH_UPGRADE_REACTORS_NOTE);
	if (cli_given(a, "dry-run"))
		return cli_show_list(a, "components", ash_json_components(r, ASH_CLI), cols);
	return cli_written(a);
}

int cli_upgrade(const struct cli_args *a)
{
	Pb__Upgrade upgrade = PB__UPGRADE__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err;
	Pb__Reply *reply;
	int code;

	upgrade.dry_run = cli_given(a, "dry-run");
	upgrade.force = cli_given(a, "force");
	req.r_case = PB__REQUEST__R_UPGRADE;
	req.upgrade = &upgrade;
	reply = cli_ask(a, NULL, &req, false, &err);
	if (!reply && err.code == ASH_E_UNSUPPORTED)
		err = ash_error_make(ASH_E_UNSUPPORTED,
				     "the leading MDM is outdated; update every MDM and SDS first");
	if (!reply)
		return cli_fail(a, &err);
	if (reply->r_case == PB__REPLY__R_UPGRADE) {
		err = ash_upgrade_check(reply->upgrade);
		code = ash_failed(&err) && !upgrade.dry_run
			       ? cli_fail(a, &err)
			       : show(a, reply->upgrade, !ash_failed(&err));
	} else {
		err = ash_error_make(ASH_E_INTERNAL, "the MDM's reply has no upgrade report");
		code = cli_fail(a, &err);
	}
	pb__reply__free_unpacked(reply, NULL);
	return code;
}
