// SPDX-License-Identifier: MIT
#include "cli/objects/layout.h"

#include <string.h>

#include "common/base/name.h"

static bool is_none(const char *text)
{
	return !strcmp(text, "none");
}

static struct ash_error read_sites(const char *text, struct cli_layout *l)
{
	char *rest = l->text, *site;

	if (is_none(text))
		return ash_error_ok();
	snprintf(l->text, sizeof(l->text), "%s", text);
	while ((site = strsep(&rest, ","))) {
		struct ash_error err = ash_name_check("site", site);

		if (ash_failed(&err))
			return err;
		if (l->pb.n_sites == ASH_REPLICAS_MAX)
			return ash_error_make(ASH_E_INVALID,
					      "--sites: a pool can span at most three sites");
		l->site[l->pb.n_sites++] = site;
	}
	return ash_error_ok();
}

struct ash_error cli_layout_read(const struct cli_args *a, struct cli_layout *storage,
				 Pb__PoolLayout **ret_layout)
{
	Pb__PoolLayout *pb = &storage->pb;
	struct ash_error err = ash_error_ok();

	pb__pool_layout__init(pb);
	pb->replicas = (uint32_t)cli_number(a, "replicas");
	pb->has_sites = cli_given(a, "sites");
	pb->sites = storage->site;
	pb->has_preferred_site = cli_given(a, "preferred-site");
	if (!is_none(cli_text(a, "preferred-site")))
		pb->preferred_site = cli_text(a, "preferred-site");
	if (pb->has_sites)
		err = read_sites(cli_text(a, "sites"), storage);
	if (!ash_failed(&err))
		*ret_layout = pb->replicas || pb->has_sites || pb->has_preferred_site ? pb : NULL;
	return err;
}

void cli_layout_show(json_t *row, const Pb__Pool *pool)
{
	json_t *sites = json_array();

	for (size_t i = 0; i < pool->n_sites; i++)
		json_array_append_new(sites, cli_json_text(pool->sites[i]));
	json_object_set_new(row, "replicas", json_integer(ash_pool_replicas(pool)));
	json_object_set_new(row, "sites", sites);
	json_object_set_new(row, "preferred_site", cli_json_text(pool->preferred_site));
}

static int set_site(const struct cli_args *a, Pb__Kind kind, uint64_t id, const char *noun,
		    const char *name)
{
	Pb__CmdSite c = PB__CMD_SITE__INIT;

	c.kind = kind;
	c.id = id;
	if (is_none(cli_text(a, "site")))
		return cli_command(a, PB__COMMAND__C_SITE, &c, "%s \"%s\" has no site", noun, name);
	c.site = cli_text(a, "site");
	return cli_command(a, PB__COMMAND__C_SITE, &c, "%s \"%s\" is at site \"%s\"", noun, name,
			   c.site);
}

int cli_fault_set_set_site(const struct cli_args *a)
{
	return set_site(a, PB__KIND__KIND_FAULT_SET, 0, "fault set", cli_text(a, "fault-set"));
}

/* Moving MDMs may have to pass through such a layout, so it is not refused. */
static void warn_about_quorum(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "status", &err);

	for (size_t i = 0; reply && i < reply->query->n_reason_details; i++)
		if (!strcmp(reply->query->reason_details[i]->code, "SITE_QUORUM_AT_RISK"))
			fprintf(stderr, "ashlar: warning: %s\n", reply->query->reasons[i]);
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
}

int cli_mdm_set_site(const struct cli_args *a)
{
	const char *name = cli_text(a, "name");
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "mdm", &err);
	uint64_t id = 0;

	if (!reply)
		return cli_fail(a, &err);
	for (size_t i = 0; i < reply->query->n_mdms; i++)
		if (!strcmp(reply->query->mdms[i]->name, name))
			id = reply->query->mdms[i]->id;
	pb__reply__free_unpacked(reply, NULL);
	if (id) {
		int code = set_site(a, PB__KIND__KIND_MDM, id, "MDM", name);

		if (!code)
			warn_about_quorum(a);
		return code;
	}
	err = ash_error_make(ASH_E_NOT_FOUND, "there is no MDM \"%s\"; see `ashlar mdm list`",
			     name);
	return cli_fail(a, &err);
}
