// SPDX-License-Identifier: MIT
/*
 * How an MDM comes to belong to a system. `ashlar system create` gives the same list of members to
 * each of them; each writes it down, then opens a log whose first configuration is that list. They
 * elect a leader, and that one proposes the system itself: nobody else has to be alive by then.
 * A repetition with the same list is answered with success, so that an interrupted creation is
 * finished by giving the command again.
 *
 * An MDM that comes later is asked to enter by the leader (greet.c). It gets an id and no list: it
 * opens an empty log and waits for what the leader sends. One that was a member before may enter
 * again: what it kept is worth nothing any more, and is removed.
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/name.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/sock.h"
#include "mdm/core/request/request.h"
#include "mdm/shell/shell_int.h"

void shell_reply_error(struct shell_peer *p, uint64_t id, const struct ash_error *err)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__Error e = mdm_error_pb(err);

	reply.id = id;
	reply.error = &e;
	ash_ctl_peer_reply(p->peer, &reply);
}

static void reply_done(struct shell_peer *p, uint64_t id)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__AdminReply body = PB__ADMIN_REPLY__INIT;

	reply.id = id;
	reply.r_case = PB__REPLY__R_ADMIN;
	reply.admin = &body;
	body.id = p->sh->who.id;
	body.uuid = (ProtobufCBinaryData){16, p->sh->who.system};
	ash_ctl_peer_reply(p->peer, &reply);
}

static void reply_hello(struct mdm_shell *sh, struct shell_peer *p, uint64_t id)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__HelloReply hello = PB__HELLO_REPLY__INIT;

	hello.version = 1;
	hello.features = ASH_GATE_SUPPORTED;
	hello.level = ASH_GATE_SUPPORTED_LEVEL;
	hello.mdm_name = sh->name;
	hello.state =
		(char *)(sh->opts.tie_breaker ? "uninitialised tie-breaker" : "uninitialised");
	reply.id = id;
	reply.r_case = PB__REPLY__R_HELLO;
	reply.hello = &hello;
	ash_ctl_peer_reply(p->peer, &reply);
}

static const Pb__CmdSystemCreate *create_of(const Pb__Request *req)
{
	if (req->r_case != PB__REQUEST__R_ADMIN || !req->admin->command ||
	    req->admin->command->c_case != PB__COMMAND__C_SYSTEM_CREATE)
		return NULL;
	return req->admin->command->system_create;
}

/* ------------------------------------------------------------ checks */

static struct ash_error check_member(const Pb__MdmMember *m)
{
	struct ash_error err = ash_name_check("MDM", m->name);
	struct ash_endpoint ep;
	char text[64];

	if (!ash_failed(&err) && ash_endpoint_parse_numeric(m->client_address, 6611, &ep, &err))
		return ash_error_in("client_address", err);
	if (!ash_failed(&err) && ash_endpoint_parse_numeric(m->raft_address, 9011, &ep, &err))
		return ash_error_in("raft_address", err);
	if (!ash_failed(&err) &&
	    strcmp(ash_endpoint_text(&ep, text, sizeof(text)), m->raft_address))
		err = ash_error_invalid("raft_address",
					"MDM \"%s\": write the Raft address %.60s as %s", m->name,
					m->raft_address, text);
	if (!ash_failed(&err) && strlen(m->client_address) > 63)
		err = ash_error_invalid("client_address", "MDM \"%s\": address too long", m->name);
	return err;
}

static struct ash_error check_self(struct mdm_shell *sh, const Pb__MdmMember *m)
{
	if (strcmp(m->raft_address, sh->raft_text))
		return ash_error_invalid(
			"raft_address",
			"MDM \"%s\" was started with --raft %s, not %s; use the same address here",
			sh->name, sh->raft_text, m->raft_address);
	if ((m->role == PB__MDM_ROLE__MDM_TIE_BREAKER) != sh->opts.tie_breaker)
		return ash_error_invalid(
			"role|client_address",
			"\"%s\" was started %s --tie-breaker; list it as %s, or restart it "
			"in the other role",
			sh->name, sh->opts.tie_breaker ? "with" : "without",
			sh->opts.tie_breaker ? "a tie-breaker (--tb, --add-tb)"
					     : "a manager (--mdm, --add-mdm)");
	return ash_error_ok();
}

static struct ash_error take_list(struct mdm_shell *sh, const Pb__CmdSystemCreate *c,
				  struct mdm_identity *who)
{
	Pb__Command cmd = PB__COMMAND__INIT;
	struct ash_error err;

	/* What apply would refuse later must not become a configuration. */
	cmd.c_case = PB__COMMAND__C_SYSTEM_CREATE;
	cmd.system_create = (Pb__CmdSystemCreate *)c;
	err = mdm_check(sh->st, &cmd);
	for (size_t i = 0; i < c->n_mdms && !ash_failed(&err); i++) {
		const Pb__MdmMember *m = c->mdms[i];
		struct mdm_first_member *f = &who->member[i];

		err = check_member(m);
		if (ash_failed(&err))
			break;
		f->id = m->id;
		f->tie_breaker = m->role == PB__MDM_ROLE__MDM_TIE_BREAKER;
		snprintf(f->name, sizeof(f->name), "%s", m->name);
		snprintf(f->client, sizeof(f->client), "%s", m->client_address);
		snprintf(f->raft, sizeof(f->raft), "%s", m->raft_address);
		if (strcmp(m->name, sh->name))
			continue;
		who->id = m->id;
		err = check_self(sh, m);
	}
	if (!ash_failed(&err) && !who->id)
		err = ash_error_make(
			ASH_E_INVALID,
			"the MDM at %s is called \"%s\", which the list does not name; use "
			"--mdm %s=... or start it with another --name",
			sh->listen_text, sh->name, sh->name);
	who->members = c->n_mdms;
	return err;
}

/* ------------------------------------------------------------ creation */

static void join(struct mdm_shell *sh, struct shell_peer *p, uint64_t id,
		 const struct mdm_identity *who)
{
	struct ash_error err = mdm_identity_save(who, sh->state_dir);

	if (!ash_failed(&err)) {
		sh->who = *who;
		shell_place_log(sh);
		/* Left by a recovery that was cut off: nobody was ever known by it. */
		if (who->id >> MDM_EPOCH_SHIFT)
			mdm_log_remove(sh->log_dir);
		err = shell_start_log(sh);
		if (ash_failed(&err))
			sh->who.id = 0;
	}
	if (ash_failed(&err)) {
		ash_log(ASH_LOG_ERROR, "event=join_failed why=\"%s\"", err.message);
		shell_reply_error(p, id, &err);
		return;
	}
	reply_done(p, id);
	ash_log(ASH_LOG_NOTICE, "event=joined id=%llu system=%s members=%zu",
		(unsigned long long)who->id, who->system_name, who->members);
	shell_close_peers(sh, p);
}

static void create(struct mdm_shell *sh, struct shell_peer *p, uint64_t id,
		   const Pb__CmdSystemCreate *c)
{
	struct mdm_identity who = sh->who;
	struct ash_error err;

	memset(who.member, 0, sizeof(who.member));
	who.members = 0;
	who.id = 0;
	who.lease_ms = c->lease_ms;
	err = take_list(sh, c, &who);
	if (ash_failed(&err)) {
		shell_reply_error(p, id, &err);
		return;
	}
	memcpy(who.system, c->uuid.data, 16);
	snprintf(who.system_name, sizeof(who.system_name), "%s", c->name);
	join(sh, p, id, &who);
}

static struct ash_error check_entry(struct mdm_shell *sh, const Pb__MdmMember *m)
{
	struct ash_error err = check_member(m);

	if (!ash_failed(&err) && strcmp(m->name, sh->name))
		err = ash_error_invalid(
			"name",
			"the MDM at %s was started with --name %s, not %s; the names must match",
			sh->listen_text, sh->name, m->name);
	if (!ash_failed(&err))
		err = check_self(sh, m);
	if (!ash_failed(&err) && !m->id)
		err = ash_error_make(ASH_E_INVALID, "no id given");
	return err;
}

static void enter(struct mdm_shell *sh, struct shell_peer *p, uint64_t id,
		  const Pb__MdmChange *change)
{
	const Pb__MdmMember *m = change->member;
	struct mdm_identity who = {.lock_fd = sh->who.lock_fd};
	struct ash_error err = check_entry(sh, m);

	if (!ash_failed(&err) && mdm_log_is_there(sh->log_dir))
		err = ash_error_make(ASH_E_STATE,
				     "%s holds the log of an unknown system; empty the state "
				     "directory and restart the MDM",
				     sh->log_dir);
	if (ash_failed(&err) || change->only_ask) {
		shell_reply_error(p, id, &err); /* code 0 is an answer too */
		return;
	}
	memcpy(who.uuid, sh->who.uuid, sizeof(who.uuid));
	who.id = who.self.id = m->id;
	who.self.tie_breaker = m->role == PB__MDM_ROLE__MDM_TIE_BREAKER;
	snprintf(who.self.name, sizeof(who.self.name), "%s", m->name);
	snprintf(who.self.client, sizeof(who.self.client), "%s", m->client_address);
	snprintf(who.self.raft, sizeof(who.self.raft), "%s", m->raft_address);
	if (change->system.len == 16)
		memcpy(who.system, change->system.data, 16);
	snprintf(who.system_name, sizeof(who.system_name), "%s", change->system_name);
	join(sh, p, id, &who);
}

/* Its id is in the list of those who ask: it takes part, or is about to. */
static bool is_member(const struct mdm_shell *sh, const Pb__MdmChange *change)
{
	for (size_t i = 0; i < change->n_members; i++)
		if (change->members[i]->id == sh->who.id)
			return true;
	return !change->n_members;
}

static struct ash_error check_again(const struct mdm_shell *sh, const Pb__MdmChange *change)
{
	static const uint8_t none[16];
	const struct mdm_identity *who = &sh->who;
	const void *system = sh->st->system ? sh->st->system->uuid.data : who->system;
	const char *name = sh->st->system ? sh->st->system->name : who->system_name;

	if (memcmp(system, none, 16) &&
	    (change->system.len != 16 || memcmp(system, change->system.data, 16)))
		return ash_error_make(
			ASH_E_EXISTS,
			"MDM \"%s\" at %s belongs to another system, \"%s\"; if it is "
			"not needed there, empty %s and start it again",
			sh->name, sh->listen_text, name, sh->state_dir);
	/* An id below ours: who asks does not know what has happened since. */
	if (is_member(sh, change) || (!change->only_ask && change->member->id < who->id))
		return ash_error_make(ASH_E_EXISTS,
				      "MDM \"%s\" at %s is already a member of the system; see "
				      "`ashlar mdm list`",
				      sh->name, sh->listen_text);
	return ash_error_ok();
}

/* What it was ends before it is somebody new: nobody can count on a half of either. */
static struct ash_error forget(struct mdm_shell *sh)
{
	struct mdm_identity who = {.lock_fd = sh->who.lock_fd};
	struct ash_error err;
	int rv;

	memcpy(who.uuid, sh->who.uuid, sizeof(who.uuid));
	err = mdm_identity_save(&who, sh->state_dir);
	if (ash_failed(&err))
		return err;
	shell_stop_log(sh);
	sh->who = who;
	rv = mdm_log_remove(sh->log_dir);
	if (rv)
		return ash_error_make(ASH_E_STATE,
				      "%s cannot be removed: %s; empty the state directory, and "
				      "start this MDM again",
				      sh->log_dir, strerror(-rv));
	ash_log(ASH_LOG_NOTICE, "event=membership_forgotten note=\"rejoining as a new member\"");
	return ash_error_ok();
}

bool shell_enter_again(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req)
{
	const Pb__MdmChange *change =
		req->r_case == PB__REQUEST__R_MDM_CHANGE ? req->mdm_change : NULL;
	struct ash_error err;

	if (!change || !change->member || strcmp(change->op, "enter"))
		return false;
	err = check_entry(sh, change->member);
	if (!ash_failed(&err) && change->member->id == sh->who.id) {
		reply_done(p, req->id); /* the answer to the first time was lost */
		return true;
	}
	if (!ash_failed(&err))
		err = check_again(sh, change);
	if (!ash_failed(&err) && !change->only_ask)
		err = forget(sh);
	if (ash_failed(&err) || change->only_ask) {
		shell_reply_error(p, req->id, &err);
		return true;
	}
	/* Its session ended with the service. */
	mdm_session_free(p->session);
	p->session = NULL;
	enter(sh, p, req->id, change);
	return true;
}

void shell_unjoined_request(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req)
{
	const Pb__CmdSystemCreate *c = create_of(req);
	struct ash_error err;

	if (req->r_case == PB__REQUEST__R_HELLO) {
		reply_hello(sh, p, req->id);
	} else if (c) {
		create(sh, p, req->id, c);
	} else if (req->r_case == PB__REQUEST__R_MDM_CHANGE && req->mdm_change->member &&
		   !strcmp(req->mdm_change->op, "enter")) {
		enter(sh, p, req->id, req->mdm_change);
	} else {
		err = ash_error_make(
			ASH_E_STATE,
			"MDM \"%s\" belongs to no system yet; create one with `ashlar "
			"system create --name NAME --mdm %s=%s/%s`; if it lost its state, "
			"re-add it with `ashlar mdm replace`; if all MDMs did, see `ashlar mdm restore --help`",
			sh->name, sh->name, sh->listen_text, sh->raft_text);
		shell_reply_error(p, req->id, &err);
	}
}

/* ------------------------------------------------------------ again */

static bool same_list(const struct mdm_identity *who, const Pb__CmdSystemCreate *c)
{
	if (strcmp(who->system_name, c->name) || who->members != c->n_mdms ||
	    who->lease_ms != c->lease_ms)
		return false;
	for (size_t i = 0; i < c->n_mdms; i++)
		if (who->member[i].id != c->mdms[i]->id ||
		    strcmp(who->member[i].name, c->mdms[i]->name) ||
		    strcmp(who->member[i].raft, c->mdms[i]->raft_address))
			return false;
	return true;
}

bool shell_create_again(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req)
{
	const Pb__CmdSystemCreate *c = create_of(req);
	struct ash_error err;

	if (!c)
		return false;
	if (same_list(&sh->who, c)) {
		reply_done(p, req->id);
		return true;
	}
	err = ash_error_make(
		ASH_E_EXISTS,
		"MDM \"%s\" already belongs to system \"%s\"; a second system needs MDMs "
		"with empty state directories",
		sh->name, sh->who.system_name);
	shell_reply_error(p, req->id, &err);
	return true;
}
