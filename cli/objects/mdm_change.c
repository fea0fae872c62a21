// SPDX-License-Identifier: MIT
/*
 * Changes of the MDM cluster. The leader writes down who the members shall be, and that is all this
 * command is needed for: the rest happens without it. It only waits to tell when it has.
 */
#include <stdlib.h>
#include <string.h>

#include "cli/core/settings.h"

#define JOIN_MAX 5 /* a cluster has no more members */

/* Who comes and who goes. */
struct change {
	Pb__MdmChange pb;
	struct cli_member member[JOIN_MAX];
	Pb__MdmMember *add[JOIN_MAX];
};

static struct ash_error come(struct change *c, const char *option, Pb__MdmRole role,
			     const char *text)
{
	struct cli_member *m = &c->member[c->pb.n_add];
	struct ash_error err;

	if (c->pb.n_add == JOIN_MAX)
		return ash_error_make(ASH_E_USAGE, "--%s %.200s: a system has at most %d MDMs",
				      option, text, JOIN_MAX);
	err = cli_member_read(m, option, role, text);
	c->add[c->pb.n_add++] = &m->pb;
	return err;
}

static int said(const struct cli_args *a, const char *text)
{
	if (a->json)
		return cli_show_json(a, json_pack("{s:s}", "done", text));
	fprintf(a->out, "%s\n", text);
	return cli_written(a);
}

static struct ash_error ask_leader(const struct cli_args *a, Pb__MdmChange *c)
{
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	req.r_case = PB__REQUEST__R_MDM_CHANGE;
	req.mdm_change = c;
	reply = cli_ask(a, NULL, &req, false, &err);
	if (reply)
		pb__reply__free_unpacked(reply, NULL);
	return err;
}

/* ---------------------------------------------------------------- until it is so */

static struct ash_error not_yet(const struct cli_args *a, const Pb__QueryReply *q)
{
	for (size_t i = 0; i < q->n_mdms; i++)
		if (!strcmp(q->mdms[i]->state, "joining"))
			return ash_error_make(
				ASH_E_UNREACHABLE,
				"MDM \"%s\" has not joined after %u s%s%s; the join "
				"continues in the background; to cancel, run `ashlar mdm remove "
				"--name %s`",
				q->mdms[i]->name, a->timeout_ms / 1000,
				*q->mdms[i]->why ? ": " : "", q->mdms[i]->why, q->mdms[i]->name);
	return ash_error_make(ASH_E_UNREACHABLE,
			      "the old MDMs have not all left after %u s; removal "
			      "continues in the background, see `ashlar mdm list`",
			      a->timeout_ms / 1000);
}

/* The addresses by which the system is found from now on. */
static int show_members(const struct cli_args *a, const Pb__QueryReply *q)
{
	char all[1024] = "";

	for (size_t i = 0; i < q->n_mdms; i++)
		snprintf(all + strlen(all), sizeof(all) - strlen(all), "%s%s", i ? "," : "",
			 q->mdms[i]->client_address);
	if (a->json)
		return cli_show_json(a, json_pack("{s:s, s:i, s:s}", "done", "members changed",
						  "count", (int)q->n_mdms, "mdm", all));
	fprintf(a->out, "done; there %s %zu MDM%s now; set ASHLAR_MDM=%s\n",
		q->n_mdms == 1 ? "is" : "are", q->n_mdms, q->n_mdms == 1 ? "" : "s", all);
	return cli_written(a);
}

static int wait_for_members(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply;
	int code;

	do {
		reply = cli_query(a, "mdm", &err);
		if (!reply)
			return cli_fail(a, &err);
		if (!reply->query->mdms_left) {
			code = show_members(a, reply->query);
			pb__reply__free_unpacked(reply, NULL);
			return code;
		}
		err = not_yet(a, reply->query);
		pb__reply__free_unpacked(reply, NULL);
	} while (cli_pause(a));
	return cli_fail(a, &err);
}

static int carry_out(const struct cli_args *a, struct change *c, struct ash_error err)
{
	c->pb.op = (char *)"switch";
	c->pb.add = c->add;
	c->pb.only_ask = cli_given(a, "dry-run");
	if (!ash_failed(&err))
		err = ask_leader(a, &c->pb);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	return c->pb.only_ask ? said(a, "the change is possible") : wait_for_members(a);
}

/* ---------------------------------------------------------------- verbs */

int cli_mdm_switch(const struct cli_args *a)
{
	const struct cli_value *mdm = cli_value(a, "add-mdm"), *tb = cli_value(a, "add-tb");
	const struct cli_value *gone = cli_value(a, "remove");
	struct change c = {.pb = PB__MDM_CHANGE__INIT};
	struct ash_error err = ash_error_ok();

	for (size_t i = 0; i < mdm->count && !ash_failed(&err); i++)
		err = come(&c, "add-mdm", PB__MDM_ROLE__MDM_MANAGER, mdm->list[i]);
	for (size_t i = 0; i < tb->count && !ash_failed(&err); i++)
		err = come(&c, "add-tb", PB__MDM_ROLE__MDM_TIE_BREAKER, tb->list[i]);
	c.pb.remove = (char **)gone->list;
	c.pb.n_remove = gone->count;
	c.pb.mode = (uint32_t)strtoul(cli_text(a, "to"), NULL, 10);
	return carry_out(a, &c, err);
}

/* The new one does what the old one did. */
static struct ash_error role_of(const struct cli_args *a, const char *name, Pb__MdmRole *ret_role)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query(a, "mdm", &err);

	if (!reply)
		return err;
	for (size_t i = 0; i < reply->query->n_mdms; i++)
		if (!strcmp(reply->query->mdms[i]->name, name))
			*ret_role = reply->query->mdms[i]->role;
	pb__reply__free_unpacked(reply, NULL);
	return ash_error_ok(); /* one that is not there is refused by the leader */
}

int cli_mdm_replace(const struct cli_args *a)
{
	struct change c = {.pb = PB__MDM_CHANGE__INIT};
	Pb__MdmRole role = PB__MDM_ROLE__MDM_MANAGER;
	char *gone = cli_text(a, "name");
	struct ash_error err = role_of(a, gone, &role);

	if (!ash_failed(&err))
		err = come(&c, "with", role, cli_text(a, "with"));
	c.pb.remove = &gone;
	c.pb.n_remove = 1;
	return carry_out(a, &c, err);
}

int cli_mdm_add(const struct cli_args *a)
{
	struct change c = {.pb = PB__MDM_CHANGE__INIT};
	cli_auto_request Pb__Request *owner = NULL;
	struct ash_error err = cli_settings_fill(a, &c.pb, &owner);

	if (ash_failed(&err))
		return cli_fail(a, &err);
	c.add[0] = c.pb.add[0];
	if (cli_given(a, "tie-breaker"))
		c.add[0]->role = PB__MDM_ROLE__MDM_TIE_BREAKER;
	return carry_out(a, &c, err);
}

int cli_mdm_remove(const struct cli_args *a)
{
	struct change c = {.pb = PB__MDM_CHANGE__INIT};
	char *gone = cli_text(a, "name");

	c.pb.remove = &gone;
	c.pb.n_remove = 1;
	return carry_out(a, &c, ash_error_ok());
}

int cli_mdm_address(const struct cli_args *a)
{
	bool adds = cli_has(a, "raft");
	Pb__MdmMember m = PB__MDM_MEMBER__INIT;
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;
	struct ash_error err;

	m.name = cli_text(a, "name");
	m.client_address = cli_text(a, "address");
	if (adds)
		m.raft_address = cli_text(a, "raft");
	c.op = (char *)(adds ? "add-address" : "remove-address");
	c.member = &m;
	err = ask_leader(a, &c);
	if (ash_failed(&err))
		return cli_fail(a, &err);
	return said(a, adds ? "address added; add it to ASHLAR_MDM too" : "address removed");
}

int cli_mdm_rename(const struct cli_args *a)
{
	Pb__MdmMember m = PB__MDM_MEMBER__INIT;
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;
	char *old = cli_text(a, "member");
	struct ash_error err;

	m.name = cli_text(a, "name");
	c.op = (char *)"rename";
	c.member = &m;
	c.remove = &old;
	c.n_remove = 1;
	err = ask_leader(a, &c);
	return ash_failed(&err) ? cli_fail(a, &err) : said(a, "MDM renamed; update its --name too");
}

int cli_mdm_transfer(const struct cli_args *a)
{
	Pb__MdmMember m = PB__MDM_MEMBER__INIT;
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;
	struct ash_error err;

	m.name = cli_text(a, "to");
	c.op = (char *)"transfer";
	c.member = *m.name ? &m : NULL;
	err = ask_leader(a, &c);
	return ash_failed(&err) ? cli_fail(a, &err) : said(a, "leadership transferred");
}

/* Nobody leads: the one that is left is asked itself. */
int cli_mdm_recover(const struct cli_args *a)
{
	const struct cli_value *lost = cli_value(a, "lost-sds"),
			       *disks = cli_value(a, "lost-device");
	Pb__MdmChange c = PB__MDM_CHANGE__INIT;
	Pb__Request req = PB__REQUEST__INIT;
	struct ash_error err;
	Pb__Reply *reply;
	char text[256];
	int code;

	c.op = (char *)"recover";
	c.lost_sds = (char **)lost->list;
	c.n_lost_sds = lost->count;
	c.lost_devices = (char **)disks->list;
	c.n_lost_devices = disks->count;
	req.r_case = PB__REQUEST__R_MDM_CHANGE;
	req.mdm_change = &c;
	reply = cli_ask(a, cli_text(a, "address"), &req, true, &err);
	if (!reply)
		return cli_fail(a, &err);
	snprintf(text, sizeof(text), "done; there is 1 MDM now; set ASHLAR_MDM=%.100s",
		 cli_text(a, "address"));
	code = cli_show_change(a, reply, text);
	pb__reply__free_unpacked(reply, NULL);
	return code;
}
