// SPDX-License-Identifier: MIT
#include "mdm/shell/roster.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "common/base/log.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/state_file.h"
#include "mdm/core/leader/leader.h"
#include "mdm/shell/shell_int.h"

#define ROSTER_FILE "members"
#define ROSTER_BYTES (MDM_RAFT_PATHS_MAX * 288)

const struct roster_entry *roster_find(const struct mdm_roster *roster, uint64_t id)
{
	for (size_t i = 0; i < roster->count; i++)
		if (roster->entry[i].id == id)
			return &roster->entry[i];
	return NULL;
}

/* One line "OWNER VERSION", then "ID STATE FROM NAME CLIENT-ADDRESS RAFT-ADDRESS" per member. */
void roster_load(struct mdm_roster *roster, const char *state_dir, uint64_t owner)
{
	const struct ash_state_dir dir = {.path = state_dir, .flag = "--state-dir"};
	char text[ROSTER_BYTES], *at;
	struct ash_error err = ash_state_read(&dir, ROSTER_FILE, text, sizeof(text));

	*roster = (struct mdm_roster){.owner = owner};
	if (ash_failed(&err) || strtoull(text, &at, 10) != owner)
		return;
	roster->version = strtoull(at, &at, 10);
	for (int used = 0; roster->count < MDM_RAFT_PATHS_MAX; at += used) {
		struct roster_entry *e = &roster->entry[roster->count];

		e->id = strtoull(at, &at, 10);
		e->state = strtoull(at, &at, 10);
		e->from = strtoull(at, &at, 10);
		if (!e->id ||
		    sscanf(at, "%63s %63s %63s%n", e->name, e->client, e->raft, &used) != 3)
			return;
		roster->count++;
	}
}

static struct ash_error save(const struct mdm_roster *roster, const char *state_dir)
{
	const struct ash_state_dir dir = {.path = state_dir, .flag = "--state-dir"};
	char text[ROSTER_BYTES];

	snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 "\n", roster->owner, roster->version);
	for (const struct roster_entry *e = roster->entry; e < roster->entry + roster->count; e++)
		snprintf(text + strlen(text), sizeof(text) - strlen(text),
			 "%" PRIu64 " %" PRIu64 " %" PRIu64 " %s %s %s\n", e->id, e->state, e->from,
			 e->name, e->client, e->raft);
	return ash_state_write(&dir, ROSTER_FILE, text);
}

/* ------------------------------------------------------------ following the state */

static uint64_t hash_addresses(const char *client, const char *raft)
{
	return 3 * ash_hash64(client, strlen(client)) + ash_hash64(raft, strlen(raft));
}

/* The first leader's list counts. A differing one must not take effect at a later failover. */
static bool is_pending(const struct roster_entry *e, const Pb__MdmMember *m)
{
	return e && e->state == ROSTER_PENDING &&
	       e->from == hash_addresses(m->client_address, m->raft_address) &&
	       (strcmp(e->client, m->client_address) != 0 || strcmp(e->raft, m->raft_address) != 0);
}

/* Return: the entries have changed. */
static bool follow(struct mdm_roster *roster, const struct mdm_state *st)
{
	const struct mdm_roster old = *roster;

	memset(roster->entry, 0, sizeof(roster->entry));
	roster->count = 0;
	roster->version = st->version;
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		const struct roster_entry *before = roster_find(&old, m->id);
		struct roster_entry *e = &roster->entry[roster->count++];
		bool pending = is_pending(before, m);

		e->id = m->id;
		e->state = pending ? ROSTER_PENDING : ROSTER_CURRENT;
		e->from = pending ? before->from : 0;
		snprintf(e->name, sizeof(e->name), "%s", m->name);
		snprintf(e->client, sizeof(e->client), "%s",
			 pending ? before->client : m->client_address);
		snprintf(e->raft, sizeof(e->raft), "%s", pending ? before->raft : m->raft_address);
	}
	for (size_t i = 0; i < old.count && roster->count < MDM_RAFT_PATHS_MAX; i++) {
		if (roster_find(roster, old.entry[i].id))
			continue;
		roster->entry[roster->count] = old.entry[i];
		roster->entry[roster->count++].state = ROSTER_LEFT;
	}
	return memcmp(old.entry, roster->entry, sizeof(old.entry)) != 0;
}

static void propose_pending(struct mdm_shell *sh)
{
	Pb__MdmMember members[MDM_FIRST_MEMBERS], *list[MDM_FIRST_MEMBERS];
	uint64_t ids[MDM_FIRST_MEMBERS];
	Pb__CmdMdmSet set = PB__CMD_MDM_SET__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	bool pending = false;

	MDM_EACH(sh->st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		const struct roster_entry *e = roster_find(&sh->roster, m->id);
		size_t i = set.n_members++;

		members[i] = *m;
		list[i] = &members[i];
		ids[i] = m->id;
		if (!is_pending(e, m))
			continue;
		pending = true;
		members[i].client_address = (char *)e->client;
		members[i].raft_address = (char *)e->raft;
	}
	set.members = list;
	set.before = ids;
	set.n_before = set.n_members;
	cmd.c_case = PB__COMMAND__C_MDM_SET;
	cmd.mdm_set = &set;
	if (!pending || mdm_check(sh->st, &cmd).code)
		return;
	proposer_submit(sh->svc, PROPOSER_SERVERS, &cmd, NULL, NULL);
}

void shell_roster_update(struct mdm_shell *sh)
{
	if (!sh->raft || sh->recovery)
		return;
	if (sh->roster.owner != sh->who.id)
		sh->roster = (struct mdm_roster){.owner = sh->who.id};
	if (sh->st->version > sh->roster.version && follow(&sh->roster, sh->st)) {
		struct ash_error err = save(&sh->roster, sh->state_dir);

		if (ash_failed(&err))
			ash_log(ASH_LOG_WARN, "event=addresses_not_saved why=\"%s\"", err.message);
	}
	if (sh->leads && !proposer_in_flight(sh->svc, PROPOSER_SERVERS))
		propose_pending(sh);
}

/* ------------------------------------------------------------ --readdress */

static struct ash_error parse_address(const char *text, uint16_t port, char ret_address[64])
{
	struct ash_error err = ash_error_ok();
	struct ash_endpoint at;

	if (ash_endpoint_parse_numeric(text, port, &at, &err))
		return err;
	if (!at.port || shell_is_wildcard(&at))
		return ash_error_make(ASH_E_INVALID, "other hosts cannot connect to %s", text);
	ash_endpoint_text(&at, ret_address, 64);
	return err;
}

/* Raft messages do not name their recipient, so no address may pass from one member to another. */
static struct ash_error check_unused(const struct mdm_roster *roster,
				     const struct roster_entry *moved)
{
	for (const struct roster_entry *e = roster->entry; e < roster->entry + roster->count; e++)
		if (e->id != moved->id && e->state != ROSTER_LEFT &&
		    (!strcmp(e->raft, moved->raft) || !strcmp(e->client, moved->client)))
			return ash_error_make(ASH_E_EXISTS,
					      "MDM \"%s\" cannot take an address of MDM \"%s\"",
					      moved->name, e->name);
	return ash_error_ok();
}

static struct ash_error move_member(struct mdm_roster *roster, const struct mdm_roster *old,
				    char *text)
{
	const char *name = strsep(&text, "="), *client = strsep(&text, "/");
	struct roster_entry *e = roster->entry, *end = e + roster->count;
	struct ash_error err;

	if (!text)
		return ash_error_make(ASH_E_USAGE,
				      "--readdress takes NAME=IP:PORT/IP:RAFTPORT,...");
	while (e < end && (e->state == ROSTER_LEFT || strcmp(e->name, name) != 0))
		e++;
	if (e == end)
		return ash_error_make(ASH_E_NOT_FOUND, "there is no MDM \"%.63s\"", name);
	if (e->state != ROSTER_PENDING)
		e->from = hash_addresses(e->client, e->raft);
	e->state = ROSTER_PENDING;
	err = parse_address(client, 6611, e->client);
	if (!ash_failed(&err))
		err = parse_address(text, 9011, e->raft);
	if (!ash_failed(&err) && !strcmp(e->client, e->raft))
		err = ash_error_make(ASH_E_INVALID, "the client and Raft addresses are both %s",
				     e->raft);
	if (!ash_failed(&err))
		err = check_unused(old, e);
	return ash_failed(&err) ? err : check_unused(roster, e);
}

static struct ash_error readdress(struct mdm_identity *who, const char *state_dir, char *members)
{
	struct mdm_first_member *self = mdm_identity_self(who);
	struct ash_error err = ash_error_ok();
	struct mdm_roster roster, old;
	const struct roster_entry *own;

	roster_load(&roster, state_dir, who->id);
	old = roster;
	own = roster_find(&roster, who->id);
	if (!own || !self)
		return ash_error_make(
			ASH_E_STATE,
			"%s has no member list: this MDM has not been part of a quorum under this release",
			state_dir);
	while (members && !ash_failed(&err))
		err = move_member(&roster, &old, strsep(&members, ","));
	memcpy(self->client, own->client, sizeof(self->client));
	memcpy(self->raft, own->raft, sizeof(self->raft));
	if (!ash_failed(&err))
		err = save(&roster, state_dir);
	if (!ash_failed(&err))
		err = mdm_identity_save(who, state_dir);
	if (!ash_failed(&err))
		snprintf(
			err.message, sizeof(err.message),
			"addresses saved; repeat this on every MDM, and start this one with --listen %s --raft %s",
			own->client, own->raft);
	return err;
}

struct ash_error mdm_readdress(const char *state_dir, const char *members)
{
	struct mdm_identity who = {.lock_fd = -1};
	struct ash_error err = mdm_become_owner(state_dir);
	char *copy = ash_xstrdup(members);

	if (!ash_failed(&err))
		err = mdm_identity_open(&who, state_dir);
	if (!ash_failed(&err))
		err = readdress(&who, state_dir, copy);
	if (who.lock_fd >= 0)
		close(who.lock_fd);
	free(copy);
	return err;
}
