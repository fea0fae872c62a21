// SPDX-License-Identifier: MIT
/* Members of the cluster: who they are, how they do, and changes among them. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "mdm/shell/shell_int.h"

#define PEERS_MAX 16
/* How long an MDM that shall lead is waited for; the command's own default is 20 s. */
#define TRANSFER_WAIT_NS 10000000000ull
#define TRANSFER_AGAIN_NS 50000000ull

/* By the state; before the system's first command by what this MDM was told at its creation. */
static bool is_manager(struct mdm_shell *sh, uint64_t id)
{
	const Pb__MdmMember *m = mdm_find(sh->st, PB__KIND__KIND_MDM, id);

	if (m)
		return m->role == PB__MDM_ROLE__MDM_MANAGER;
	for (size_t i = 0; i < sh->who.members; i++)
		if (sh->who.member[i].id == id)
			return !sh->who.member[i].tie_breaker;
	return false;
}

const char *shell_member_address(struct mdm_shell *sh, uint64_t id)
{
	const Pb__MdmMember *m = mdm_find(sh->st, PB__KIND__KIND_MDM, id);
	const struct roster_entry *listed = roster_find(&sh->roster, id);

	if (listed)
		return listed->client;
	if (m)
		return m->client_address;
	for (size_t i = 0; i < sh->who.members; i++)
		if (sh->who.member[i].id == id)
			return sh->who.member[i].client;
	/* One that is about to go on alone leads before its list of members is written. */
	return id == sh->who.self.id ? sh->who.self.client : "";
}

static void better(struct mdm_shell *sh, uint64_t id, uint64_t *best, uint64_t *match)
{
	struct mdm_raft_peer peer;

	if (id == sh->who.id || !is_manager(sh, id) || !mdm_raft_peer(sh->raft, id, &peer) ||
	    !peer.voter || !peer.recent || (*best && peer.match <= *match))
		return;
	*best = id;
	*match = peer.match;
}

uint64_t shell_successor(struct mdm_shell *sh)
{
	uint64_t best = 0, match = 0;

	MDM_EACH(sh->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		better(sh, m->id, &best, &match);
	for (size_t i = 0; i < sh->who.members && !sh->st->system; i++)
		better(sh, sh->who.member[i].id, &best, &match);
	return best;
}

size_t shell_peers(struct mdm_port *port, struct mdm_peer *ret_peers, size_t room)
{
	struct mdm_shell *sh = port->shell;
	uint64_t id[PEERS_MAX];
	size_t n = mdm_raft_peers(sh->raft, id, room < PEERS_MAX ? room : PEERS_MAX);
	struct mdm_raft_peer self = {0};

	mdm_raft_peer(sh->raft, sh->who.id, &self);
	for (size_t i = 0; i < n; i++) {
		struct mdm_raft_peer p = {0};

		mdm_raft_peer(sh->raft, id[i], &p);
		ret_peers[i] =
			(struct mdm_peer){.id = id[i],
					  .behind = self.match > p.match ? self.match - p.match : 0,
					  .part = p.voter     ? MDM_PART_VOTES
						  : p.follows ? MDM_PART_FOLLOWS
							      : MDM_PART_NONE,
					  .recent = p.recent,
					  .address = p.address ? p.address : ""};
	}
	return n;
}

static void add_string(char ***list, size_t *count, const char *text)
{
	*list = mdm_list_grow(*list, *count);
	(*list)[(*count)++] = ash_xstrdup(text);
}

static void add_addresses(struct mdm_shell *sh, Pb__MdmStatus *s)
{
	const Pb__MdmMember *m = mdm_find(sh->st, PB__KIND__KIND_MDM, s->id);

	for (size_t i = 0; i < mdm_extra_addresses(m); i++) {
		add_string(&s->extra_client_addresses, &s->n_extra_client_addresses,
			   m->extra_client_addresses[i]);
		add_string(&s->extra_raft_addresses, &s->n_extra_raft_addresses,
			   m->extra_raft_addresses[i]);
	}
	for (size_t i = 0; sh->leads && i <= mdm_extra_addresses(m); i++) {
		const char *address = i ? m->extra_raft_addresses[i - 1] : m->raft_address;

		if (mdm_raft_path_is_down(sh->raft, address))
			add_string(&s->down_raft_addresses, &s->n_down_raft_addresses, address);
	}
}

void shell_member_status(struct mdm_port *port, Pb__MdmStatus *status)
{
	struct mdm_shell *sh = port->shell;
	const char *state =
		status->role == PB__MDM_ROLE__MDM_TIE_BREAKER ? "tie-breaker" : "follower";
	struct mdm_raft_peer peer = {0};

	if (status->id == sh->leader)
		state = "leader";
	if (status->id == sh->who.id || status->id == sh->leader)
		status->reachable = true;
	if (mdm_raft_peer(sh->raft, status->id, &peer)) {
		status->reachable = peer.recent;
		if (status->id != sh->who.id)
			status->applied = peer.match;
	}
	if (!status->reachable)
		state = sh->leads ? "unreachable" : "unknown";
	if (sh->leads && !peer.voter)
		state = "joining";
	mdm_set_string(&status->state, state);
	add_addresses(sh, status);
}

/* ------------------------------------------------------------ when we are removed */

/* The list of members lacks us, after it had us: for ever, as ids are not used again. Whoever only
 * knows us is told where the others are, also after a restart. */
void shell_note_removal(struct mdm_shell *sh)
{
	struct mdm_identity *who = &sh->who;
	struct ash_error err;

	if (mdm_find(sh->st, PB__KIND__KIND_MDM, who->id)) {
		sh->listed = true;
		return;
	}
	if (!sh->listed || who->removed)
		return;
	who->removed = true;
	who->others_count = 0;
	MDM_EACH(sh->st, PB__KIND__KIND_MDM, Pb__MdmMember, m)
		if (who->others_count < MDM_FIRST_MEMBERS)
			snprintf(who->others[who->others_count++], sizeof(who->others[0]), "%s",
				 m->client_address);
	err = mdm_identity_save(who, sh->state_dir);
	ash_log(ASH_LOG_NOTICE,
		"event=removed others=%zu saved=%d note=\"this MDM can be stopped; until "
		"then it redirects clients\"",
		who->others_count, !ash_failed(&err));
}

/* Also of old others one may be gone: all are named in turn. */
void shell_point_on(struct mdm_shell *sh)
{
	if (sh->who.removed && sh->who.others_count && sh->svc && !sh->leads && !sh->leader)
		mdm_service_role(sh->svc, false,
				 sh->who.others[sh->pointed++ % sh->who.others_count]);
}

/* ------------------------------------------------------------ changes */

/**
 * struct change
 * @timer: answers that are ready at once still come later; and tries are repeated.
 * @life:  of the log. A service that ended with its log hears nothing more.
 * @to, name, match: who shall lead, and how far its log has to be. @until_ns: last try.
 */
struct change {
	struct ash_timer timer;
	struct mdm_shell *sh;
	unsigned life;
	mdm_port_done done;
	void *arg;
	struct ash_error err;
	uint64_t to, match, until_ns;
	char name[64];
};

static struct change *begin(struct mdm_port *port, mdm_port_done done, void *arg)
{
	struct change *c = ash_xcalloc(1, sizeof(*c));

	c->sh = port->shell;
	c->life = c->sh->life;
	c->done = done;
	c->arg = arg;
	return c;
}

static bool is_over(const struct change *c)
{
	return !c->sh->svc || c->life != c->sh->life;
}

static void later(struct ash_timer *timer)
{
	struct change *c = ash_container_of(timer, struct change, timer);

	if (!is_over(c))
		c->done(c->arg, &c->err);
	free(c);
}

static void end(void *arg, const struct ash_error *err)
{
	struct change *c = arg;

	c->err = *err;
	c->timer.fn = later;
	if (is_over(c))
		free(c);
	else
		ash_timer_set(&c->sh->timers, &c->timer, c->sh->port.now_ns(&c->sh->port));
}

/* Whoever is asked for may have been restarted just now: it is waited for. */
static void try_transfer(struct ash_timer *timer);

static void on_transfer(void *arg, const struct ash_error *err)
{
	struct change *c = arg;
	struct mdm_shell *sh = c->sh;
	uint64_t now = sh->port.now_ns(&sh->port);

	if (ash_failed(err) && !is_over(c) && mdm_raft_leads(sh->raft) && now < c->until_ns) {
		c->timer.fn = try_transfer;
		ash_timer_set(&sh->timers, &c->timer, now + TRANSFER_AGAIN_NS);
		return;
	}
	end(c, err);
}

static void try_transfer(struct ash_timer *timer)
{
	struct change *c = ash_container_of(timer, struct change, timer);
	struct mdm_raft_peer peer = {0};
	struct ash_error err;

	if (is_over(c)) {
		free(c);
		return;
	}
	if (mdm_raft_peer(c->sh->raft, c->to, &peer) && peer.fresh && peer.match >= c->match) {
		mdm_raft_transfer(c->sh->raft, c->to, on_transfer, c);
		return;
	}
	err = ash_error_make(ASH_E_STATE,
			     "MDM \"%s\" %s, so it cannot take over; see `ashlar mdm list`",
			     c->name, peer.recent ? "is not up to date" : "is not reachable");
	on_transfer(c, &err);
}

void shell_transfer(struct mdm_port *port, uint64_t to, mdm_port_done done, void *arg)
{
	struct change *c = begin(port, done, arg);
	struct mdm_shell *sh = c->sh;
	struct mdm_raft_peer self;
	struct ash_error err = ash_error_ok();

	c->to = to ? to : shell_successor(sh);
	if (c->to == sh->who.id) {
		end(c, &err);
	} else if (!c->to) {
		err = ash_error_make(
			ASH_E_STATE,
			"no other MDM is reachable, so none can take over; see `ashlar mdm list`");
		end(c, &err);
	} else if (!to && sh->opts.tie_breaker) { /* it retries, perhaps with another successor */
		mdm_raft_transfer(sh->raft, c->to, end, c);
	} else {
		snprintf(c->name, sizeof(c->name), "%s",
			 mdm_name(sh->st, PB__KIND__KIND_MDM, c->to));
		c->until_ns = sh->port.now_ns(&sh->port) + TRANSFER_WAIT_NS;
		if (mdm_raft_peer(sh->raft, sh->who.id, &self))
			c->match = self.match;
		try_transfer(&c->timer);
	}
}

/* It has agreed, and knows its id: now it may be named in the log. */
static void on_joined(void *arg, const struct ash_error *err)
{
	struct change *c = arg;
	const Pb__MdmMember *m = is_over(c) ? NULL : mdm_find(c->sh->st, PB__KIND__KIND_MDM, c->to);

	if (ash_failed(err) || !m)
		end(c, err);
	else
		mdm_raft_add(c->sh->raft, m->id, m->raft_address, end, c);
}

void shell_member_step(struct mdm_port *port, const struct mdm_step *step, mdm_port_done done,
		       void *arg)
{
	struct change *c;

	if (step->kind == MDM_STEP_HAND_ON) {
		shell_transfer(port, step->id, done, arg);
		return;
	}
	c = begin(port, done, arg);
	c->to = step->id;
	if (step->kind == MDM_STEP_ADD)
		shell_greet(port, mdm_find(c->sh->st, PB__KIND__KIND_MDM, step->id), false,
			    on_joined, c);
	else if (step->kind == MDM_STEP_REMOVE)
		mdm_raft_remove(c->sh->raft, step->id, end, c);
	else
		mdm_raft_let(c->sh->raft, step->id, step->kind == MDM_STEP_VOTE, end, c);
}
