// SPDX-License-Identifier: MIT
#include "mdm/shell/shell.h"
#include "common/mgmt/machine.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/random.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/base/size.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/sock.h"
#include "mdm/shell/access.h"
#include "mdm/shell/directory.h"
#include "mdm/shell/predict.h"
#include "mdm/shell/restore.h"
#include "mdm/shell/security.h"
#include "mdm/shell/shell_int.h"

#define DISK_S 1.0
#define HAND_ON_S 1.5

/* ------------------------------------------------------------ the port */

static uint64_t clock_ns(clockid_t id)
{
	struct timespec ts;

	clock_gettime(id, &ts);
	return (uint64_t)ts.tv_sec * 1000000000ull + (uint64_t)ts.tv_nsec;
}

static struct ash_real_time real_now(void)
{
	return ash_real_at(clock_ns(CLOCK_BOOTTIME));
}

static uint64_t now_ns(struct mdm_port *port)
{
	return ash_running_read(&port->clock, real_now());
}

static uint64_t unix_ms(struct mdm_port *port)
{
	return clock_ns(CLOCK_REALTIME) / 1000000;
}

static uint64_t rand64(struct mdm_port *port)
{
	return ash_prng_next(&((struct mdm_shell *)port->shell)->rng);
}

static void trace(struct mdm_port *port, int level, const char *line)
{
	ash_log(level, "%s", line);
}

static struct shell_peer *peer_of(struct mdm_session *s)
{
	return mdm_session_shell(s);
}

static void reply(struct mdm_port *port, struct mdm_session *s, const Pb__Reply *r)
{
	shell_reply(peer_of(s), r);
}

static void push(struct mdm_port *port, struct mdm_session *s, const Pb__Push *p)
{
	ash_ctl_peer_push(peer_of(s)->peer, p);
}

static size_t backlog(struct mdm_port *port)
{
	struct mdm_shell *sh = port->shell;
	size_t bytes = 0;

	ash_list_each(it, &sh->peers)
		bytes += ash_ctl_peer_backlog(ash_container_of(it, struct shell_peer, node)->peer);
	return bytes;
}

static const char *from(struct mdm_port *port, struct mdm_session *s)
{
	return ash_ctl_peer_name(peer_of(s)->peer);
}

static void close_session(struct mdm_port *port, struct mdm_session *s)
{
	if (!peer_of(s)->closing)
		ash_ctl_peer_close(peer_of(s)->peer);
	peer_of(s)->closing = true;
}

struct proposed {
	struct mdm_shell *sh;
	void (*done)(void *arg, int result, const struct mdm_result *res);
	void *arg;
};

static void on_proposed(void *arg, int result)
{
	struct proposed *p = arg;

	/* The service is gone: nobody waits any more. */
	if (p->sh->svc)
		p->done(p->arg, result, result ? NULL : &p->sh->last);
	free(p);
}

static void propose(struct mdm_port *port, const uint8_t *cmd, size_t bytes,
		    void (*done)(void *arg, int result, const struct mdm_result *res), void *arg)
{
	struct mdm_shell *sh = port->shell;
	struct proposed *p = ash_xcalloc(1, sizeof(*p));

	p->sh = sh;
	p->done = done;
	p->arg = arg;
	mdm_raft_propose(sh->raft, cmd, bytes, on_proposed, p);
}

/* ------------------------------------------------------------ the log's events */

/* From its first entry on, the log has to be there. */
static void note_log(struct mdm_shell *sh)
{
	struct ash_error err;

	if (sh->who.has_log || !sh->who.id)
		return;
	sh->who.has_log = true;
	err = mdm_identity_save(&sh->who, sh->state_dir);
	if (ash_failed(&err))
		ash_log(ASH_LOG_WARN, "event=identity_not_saved why=\"%s\"", err.message);
}

/* A new member hears from the leader before the log has told it the leader's address. */
static void note_leader_address(struct mdm_shell *sh)
{
	const char *address =
		sh->svc && sh->leader_unnamed ? shell_member_address(sh, sh->leader) : "";

	if (!*address)
		return;
	sh->leader_unnamed = false;
	mdm_service_role(sh->svc, sh->leads, address);
}

static const char *on_apply(void *arg, const uint8_t *data, size_t bytes, uint64_t index)
{
	struct mdm_shell *sh = arg;
	Pb__Command *cmd = bytes ? mdm_pb_unpack(&pb__command__descriptor, data, bytes) : NULL;

	note_log(sh);
	mdm_result_done(&sh->last);
	memset(&sh->last, 0, sizeof(sh->last));
	if (!cmd) {
		/* Every member sees the same bytes and does the same: nothing. */
		sh->last.err = ash_error_make(ASH_E_INTERNAL, "log entry %llu is not a command",
					      (unsigned long long)index);
		ash_log(ASH_LOG_ERROR, "event=bad_entry index=%llu", (unsigned long long)index);
		return NULL;
	}
	if (!mdm_pb_is_known(cmd) || !mdm_gate_can_apply(cmd)) {
		pb__command__free_unpacked(cmd, NULL);
		return "a newer version of ashlar-mdm made it; update this one";
	}
	mdm_apply(sh->st, cmd, index, &sh->last);
	shell_recovery_note(sh, false);
	shell_note_removal(sh);
	note_leader_address(sh);
	if (sh->svc)
		mdm_service_applied(sh->svc, cmd, &sh->last);
	pb__command__free_unpacked(cmd, NULL);
	return NULL;
}

static uint8_t *on_snapshot(void *arg, size_t *ret_bytes)
{
	return mdm_snapshot(((struct mdm_shell *)arg)->st, ret_bytes);
}

static struct ash_error on_restore(void *arg, const uint8_t *data, size_t bytes)
{
	struct mdm_shell *sh = arg;
	struct ash_error err;
	struct mdm_state *st = mdm_restore(data, bytes, &err);

	if (!st) {
		ash_log(ASH_LOG_ERROR, "event=bad_snapshot why=\"%s\"", err.message);
		return err;
	}
	note_log(sh);
	if (sh->svc)
		mdm_service_set_state(sh->svc, st);
	mdm_state_free(sh->st);
	sh->st = st;
	shell_recovery_note(sh, true);
	shell_note_removal(sh);
	note_leader_address(sh);
	return ash_error_ok();
}

static void on_created(void *arg, int result)
{
	struct mdm_shell *sh = arg;

	sh->creating = false;
	ash_log(result ? ASH_LOG_WARN : ASH_LOG_NOTICE, "event=system_created result=%d why=\"%s\"",
		result, result ? "" : sh->last.err.message);
}

/* The first leader of a new system writes down that it exists. */
static void create_system(struct mdm_shell *sh)
{
	Pb__CmdSystemCreate c = PB__CMD_SYSTEM_CREATE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__MdmMember m[MDM_FIRST_MEMBERS], *list[MDM_FIRST_MEMBERS];
	uint8_t *data;
	size_t bytes;

	c.uuid = (ProtobufCBinaryData){16, sh->who.system};
	c.name = sh->who.system_name;
	c.lease_ms = sh->who.lease_ms;
	c.features = ASH_GATE_SUPPORTED;
	c.level = ASH_GATE_SUPPORTED_LEVEL;
	c.n_mdms = sh->who.members;
	c.mdms = list;
	for (size_t i = 0; i < c.n_mdms; i++) {
		struct mdm_first_member *f = &sh->who.member[i];

		pb__mdm_member__init(&m[i]);
		m[i].id = f->id;
		m[i].name = f->name;
		m[i].role =
			f->tie_breaker ? PB__MDM_ROLE__MDM_TIE_BREAKER : PB__MDM_ROLE__MDM_MANAGER;
		m[i].client_address = f->client;
		m[i].raft_address = f->raft;
		list[i] = &m[i];
	}
	cmd.unix_ms = unix_ms(&sh->port);
	cmd.c_case = PB__COMMAND__C_SYSTEM_CREATE;
	cmd.system_create = &c;
	bytes = pb__command__get_packed_size(&cmd);
	data = ash_xcalloc(1, bytes);
	pb__command__pack(&cmd, data);
	sh->creating = true;
	mdm_raft_propose(sh->raft, data, bytes, on_created, sh);
	free(data);
}

static void on_role(void *arg, bool leads, uint64_t leader)
{
	struct mdm_shell *sh = arg;

	if (sh->leads != leads || sh->leader != leader)
		ash_log(ASH_LOG_NOTICE, "event=role leads=%d leader=%llu", leads,
			(unsigned long long)leader);
	sh->leads = leads;
	sh->leader = leader;
	sh->leader_unnamed = leader && !*shell_member_address(sh, leader);
	mdm_service_role(sh->svc, leads, leader ? shell_member_address(sh, leader) : NULL);
	shell_point_on(sh);
	if (leads && !sh->st->system && sh->who.members && !sh->creating && !sh->tie_breaker)
		create_system(sh);
}

void shell_fail(struct mdm_shell *sh)
{
	sh->failed = true;
	ev_break(sh->loop, EVBREAK_ALL);
}

static void on_fatal(void *arg, const char *why)
{
	ash_log(ASH_LOG_ERROR,
		"event=log_failed why=\"%s\" note=\"exiting so that another "
		"MDM can take over\"",
		why);
	shell_fail(arg);
}

static const char *current_address(void *arg, uint64_t id)
{
	const struct roster_entry *e = roster_find(&((struct mdm_shell *)arg)->roster, id);

	return e ? e->raft : NULL;
}

static uint64_t raft_now_ns(void *arg)
{
	return now_ns(&((struct mdm_shell *)arg)->port);
}

static const struct mdm_raft_events raft_events = {.now_ns = raft_now_ns,
						   .address = current_address,
						   .apply = on_apply,
						   .snapshot = on_snapshot,
						   .restore = on_restore,
						   .role = on_role,
						   .fatal = on_fatal};

/* ------------------------------------------------------------ disk */

static void on_disk_timer(struct ev_loop *loop, ev_timer *w, int revents)
{
	struct mdm_shell *sh = w->data;
	uint64_t have = sh->raft ? mdm_disk_free(sh->log_dir) : UINT64_MAX;
	char text[32], need[32];

	shell_point_on(sh);
	shell_tell_former(sh);
	shell_addresses_listen(sh);
	if (have >= MDM_RAFT_LOW_BYTES)
		return;
	ash_log(ASH_LOG_ERROR,
		"event=disk_full dir=%s have=\"%s\" need=\"%s\" note=\"exiting before the "
		"disk fills up; free space, then start it again\"",
		sh->log_dir, ash_size_format(have, text, sizeof(text)),
		ash_size_format(MDM_RAFT_LOW_BYTES, need, sizeof(need)));
	sh->failed = true;
	mdm_shell_stop(sh);
}

/* An empty log where there was one: what was promised to the others would be forgotten, and an MDM
 * alone would begin an empty system of the same name. */
static struct ash_error check_log(struct mdm_shell *sh)
{
	if (!sh->who.has_log || mdm_log_is_there(sh->log_dir))
		return ash_error_ok();
	return ash_error_make(
		ASH_E_STATE,
		"the log in %s is gone; restore it as of this MDM's last shutdown, or "
		"empty the state directory, restart the MDM and re-add it with `ashlar mdm "
		"replace`",
		sh->log_dir);
}

static struct ash_error check_disk(struct mdm_shell *sh)
{
	uint64_t have = mdm_disk_free(sh->log_dir);
	char text[32], need[32];

	if (have >= MDM_RAFT_START_BYTES)
		return ash_error_ok();
	return ash_error_make(ASH_E_CAPACITY,
			      "%s has %s free; the log needs %s to start (three segments "
			      "of 8 MiB and as much for a snapshot); free some, or use "
			      "another --state-dir",
			      sh->log_dir, ash_size_format(have, text, sizeof(text)),
			      ash_size_format(MDM_RAFT_START_BYTES, need, sizeof(need)));
}

/* ------------------------------------------------------------ belonging to a system */

struct ash_error shell_start_log(struct mdm_shell *sh)
{
	struct mdm_raft_member boot[MDM_FIRST_MEMBERS];
	struct ash_error err;

	sh->tie_breaker = sh->opts.tie_breaker;
	err = check_log(sh);
	if (ash_failed(&err))
		return err;
	/* The system's creation was cut off after the log's first term and before its first entry:
	 * with that alone nobody would ever be elected. */
	if (!sh->who.has_log && sh->who.members && !mdm_log_is_there(sh->log_dir))
		mdm_log_remove(sh->log_dir);
	if (mkdir(sh->log_dir, 0700) && errno != EEXIST)
		return ash_error_make(ASH_E_STATE, "cannot create %s: %s", sh->log_dir,
				      strerror(errno));
	chmod(sh->log_dir, 0700); /* it has the CA key, and older releases let the group in */
	err = check_disk(sh);
	if (ash_failed(&err))
		return err;
	for (size_t i = 0; i < sh->who.members; i++) {
		boot[i].id = sh->who.member[i].id;
		boot[i].address = sh->who.member[i].raft;
	}
	sh->port.system = sh->who.has_log ? sh->who.system : NULL;
	sh->svc = mdm_service_new(&sh->port, sh->st, sh->who.id, sh->tie_breaker);
	sh->raft = mdm_raft_new(sh->loop, sh->log_dir, sh->who.system, sh->who.id, sh->raft_text,
				boot, sh->who.members, &raft_events, sh, &err);
	if (!sh->raft) {
		mdm_service_free(sh->svc);
		sh->svc = NULL;
		return err;
	}
	shell_security_set_links(sh);
	return ash_error_ok();
}

void shell_stop_log(struct mdm_shell *sh)
{
	struct mdm_service *svc = sh->svc;

	shell_syslog_flush(sh);
	sh->svc = NULL;
	sh->life++;
	shell_greetings_end(sh);
	mdm_service_free(svc);
	mdm_raft_free(sh->raft);
	sh->raft = NULL;
	mdm_state_free(sh->st);
	sh->st = mdm_state_new();
	sh->leads = sh->listed = false;
	sh->leader = 0;
}

/* ------------------------------------------------------------ clients */

static void *on_open(void *arg, struct ash_ctl_peer *peer)
{
	struct mdm_shell *sh = arg;
	struct shell_peer *p = ash_xcalloc(1, sizeof(*p));

	p->sh = sh;
	p->peer = peer;
	if (sh->svc)
		p->session = mdm_session_new(sh->svc, p);
	ash_list_push_back(&sh->peers, &p->node);
	return p;
}

static void handle(struct mdm_shell *sh, struct ash_ctl_peer *peer, const Pb__Request *req)
{
	struct shell_peer *p = ash_ctl_peer_owner(peer);

	if (p->closing || !shell_authenticate(sh, p, req))
		return;
	if (sh->svc && p->session && !mdm_service_authorize(sh->svc, p->session, req))
		return;
	if (shell_recover(sh, p, req))
		return;
	if (!sh->svc) {
		shell_unjoined_request(sh, p, req);
	} else if (shell_enter_again(sh, p, req) || shell_answer_address_check(sh, p, req)) {
		return;
	} else if (!p->session) {
		p->closing = true;
		ash_ctl_peer_close(peer);
	} else if (!shell_create_again(sh, p, req)) {
		mdm_service_request(sh->svc, p->session, req);
	}
}

/* Hundreds of requests may have come at once, and a map of a large pool takes a tenth of a second.
 */
static void on_request(void *arg, struct ash_ctl_peer *peer, const Pb__Request *req)
{
	struct mdm_shell *sh = arg;

	handle(sh, peer, req);
	if (sh->raft)
		mdm_raft_breathe(sh->raft);
}

static void on_close(void *arg, struct ash_ctl_peer *peer)
{
	struct shell_peer *p = ash_ctl_peer_owner(peer);

	shell_note_closed(p);
	shell_recovery_hung_up(p->sh, p);
	ash_list_remove(&p->node);
	mdm_session_free(p->session);
	free(p);
}

void shell_close_peers(struct mdm_shell *sh, const struct shell_peer *except)
{
	ash_list_each(it, &sh->peers) {
		struct shell_peer *p = ash_container_of(it, struct shell_peer, node);

		mdm_session_free(p->session);
		p->session = NULL;
		if (p == except || p->closing)
			continue;
		p->closing = true;
		ash_ctl_peer_close(p->peer);
	}
}

static const struct ash_ctl_server_events server_events = {on_open, on_request, on_close};

struct ash_ctl_server *shell_listen(struct mdm_shell *sh, const struct ash_endpoint *at,
				    struct ash_error *ret_err)
{
	struct ash_ctl_server *srv = ash_ctl_server_new(sh->loop, at, &server_events, sh, ret_err);

	if (srv)
		ash_ctl_server_offer_tls(srv, sh->security->own);
	return srv;
}

/* ------------------------------------------------------------ timers of the core */

static void run_timers(struct mdm_shell *sh)
{
	ash_timers_run(&sh->timers, ash_running_turn(&sh->port.clock, real_now()));
}

static void on_timer(struct ev_loop *loop, ev_timer *w, int revents)
{
	run_timers(w->data);
}

static void log_stall(struct mdm_shell *sh)
{
	uint64_t stall_ns = sh->port.clock.skipped_ns - sh->skipped_ns;

	sh->skipped_ns = sh->port.clock.skipped_ns;
	if (sh->leads && stall_ns)
		ash_log(ASH_LOG_WARN, "event=own_stall ms=%llu",
			(stall_ns + ASH_TURN_MAX_NS) / 1000000);
}

static void on_prepare(struct ev_loop *loop, ev_prepare *w, int revents)
{
	struct mdm_shell *sh = w->data;
	uint64_t now = now_ns(&sh->port), next = ash_timers_next(&sh->timers);

	shell_roster_update(sh);
	shell_addresses_update(sh);
	shell_security_update(sh);
	log_stall(sh);
	/* A follower may have no timer, but the disk check wakes it. */
	ash_running_sleep(&sh->port.clock, real_now(), MIN(next, now + (uint64_t)(DISK_S * 1e9)));
	ev_timer_stop(loop, &sh->timer);
	if (next == ASH_TIME_NEVER)
		return;
	ev_now_update(loop);
	ev_timer_set(&sh->timer, next > now ? (double)(next - now) / 1e9 : 0., 0.);
	ev_timer_start(loop, &sh->timer);
}

/* ------------------------------------------------------------ life */

static void init(struct mdm_shell *sh, struct ev_loop *loop, const struct mdm_shell_opts *opts)
{
	uint64_t seed = clock_ns(CLOCK_REALTIME);

	if (getrandom(&seed, sizeof(seed), 0) != sizeof(seed))
		ash_log(ASH_LOG_WARN, "event=no_entropy");
	sh->loop = loop;
	sh->opts = *opts;
	snprintf(sh->name, sizeof(sh->name), "%s", opts->name);
	snprintf(sh->state_dir, sizeof(sh->state_dir), "%s", opts->state_dir);
	ash_endpoint_text(&opts->raft, sh->raft_text, sizeof(sh->raft_text));
	ash_endpoint_text(&opts->listen, sh->listen_text, sizeof(sh->listen_text));
	ash_prng_seed(&sh->rng, seed);
	ash_timers_init(&sh->timers);
	ash_list_init(&sh->peers);
	ash_list_init(&sh->greetings);
	sh->who.lock_fd = -1;
	sh->st = mdm_state_new();
	sh->port = (struct mdm_port){.timers = &sh->timers,
				     .shell = sh,
				     .now_ns = now_ns,
				     .unix_ms = unix_ms,
				     .rand64 = rand64,
				     .trace = trace,
				     .propose = propose,
				     .reply = reply,
				     .push = push,
				     .close = close_session,
				     .backlog = backlog,
				     .from = from,
				     .peers = shell_peers,
				     .greet = shell_greet,
				     .check_address = shell_check_address,
				     .member_features = shell_member_features,
				     .member_hello = shell_member_hello,
				     .machine = ash_machine(),
				     .member_step = shell_member_step,
				     .transfer = shell_transfer,
				     .member_status = shell_member_status};
	ev_timer_init(&sh->timer, on_timer, 0., 0.);
	shell_passwords_start(sh);
	shell_directory_start(sh);
	shell_predict_start(sh);
	shell_syslog_start(sh);
	ev_timer_init(&sh->disk, on_disk_timer, DISK_S, DISK_S);
	ev_timer_init(&sh->term, NULL, 0., 0.);
	ev_prepare_init(&sh->prepare, on_prepare);
	/* After the log's, whose callbacks set timers of the core. */
	ev_set_priority(&sh->prepare, EV_MINPRI);
	sh->timer.data = sh->disk.data = sh->prepare.data = sh->term.data = sh;
}

/* The others know it by what it was when it came to them. */
static struct ash_error check_known(struct mdm_shell *sh)
{
	const struct roster_entry *listed = roster_find(&sh->roster, sh->who.id);
	struct mdm_first_member *m = mdm_identity_self(&sh->who);

	if (!m)
		return ash_error_ok();
	if (strcmp(m->raft, sh->raft_text))
		return ash_error_make(ASH_E_INVALID,
				      "this MDM is known to the others as %s; start it with "
				      "--raft %s, not %s, or move it with `ashlar-mdm --readdress`",
				      m->raft, m->raft, sh->raft_text);
	/* After a rename, the old name is accepted until the new one has been used. */
	if (listed && !strcmp(listed->name, sh->name) && strcmp(m->name, sh->name)) {
		memcpy(m->name, listed->name, sizeof(m->name));
		mdm_identity_save(&sh->who, sh->state_dir);
	}
	if (strcmp(m->name, sh->name))
		return ash_error_make(
			ASH_E_INVALID,
			"%s belongs to MDM \"%s\"; start it with --name %s, or give \"%s\" "
			"a directory of its own with --state-dir",
			sh->state_dir, m->name, m->name, sh->name);
	if (sh->who.id >> MDM_EPOCH_SHIFT && !m->tie_breaker && sh->opts.tie_breaker) {
		/* It may not fail to start because nobody has changed its flags yet. */
		ash_log(ASH_LOG_WARN, "event=no_tie_breaker note=\"quorum recovery made this MDM a "
				      "manager; start it without --tie-breaker\"");
		sh->opts.tie_breaker = false;
	}
	if (m->tie_breaker != sh->opts.tie_breaker)
		return ash_error_make(ASH_E_INVALID,
				      "MDM \"%s\" is %s in its system; start it %s --tie-breaker",
				      m->name, m->tie_breaker ? "a tie-breaker" : "a manager",
				      m->tie_breaker ? "with" : "without");
	return ash_error_ok();
}

/* libraft does not say why it cannot, and may not try before this MDM joins a system. */
static bool can_listen(const struct ash_endpoint *at, struct ash_error *ret_err)
{
	int fd = ash_sock_listen(at, NULL, ret_err);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

static struct ash_error start(struct mdm_shell *sh)
{
	struct ash_error err = mdm_identity_open(&sh->who, sh->state_dir);

	if (ash_failed(&err))
		return err;
	shell_place_log(sh);
	if (sh->who.has_log)
		roster_load(&sh->roster, sh->state_dir, sh->who.id);
	err = check_known(sh);
	if (!ash_failed(&err))
		err = shell_security_open(sh);
	if (!ash_failed(&err))
		err = shell_restore_start(sh);
	if (ash_failed(&err))
		return err;
	shell_addresses_allow_absent(sh);
	sh->srv = shell_listen(sh, &sh->opts.listen, &err);
	if (!sh->srv || !can_listen(&sh->opts.raft, &err))
		return err;
	return sh->who.id ? shell_start_log(sh) : ash_error_ok();
}

struct mdm_shell *mdm_shell_new(struct ev_loop *loop, const struct mdm_shell_opts *opts,
				struct ash_error *ret_err)
{
	struct mdm_shell *sh = ash_xcalloc(1, sizeof(*sh));

	init(sh, loop, opts);
	*ret_err = start(sh);
	if (ash_failed(ret_err)) {
		mdm_shell_free(sh);
		return NULL;
	}
	ev_prepare_start(loop, &sh->prepare);
	ev_timer_start(loop, &sh->disk);
	return sh;
}

void mdm_shell_free(struct mdm_shell *sh)
{
	struct mdm_service *svc;

	if (!sh)
		return;
	shell_syslog_stop(sh);
	shell_passwords_stop(sh);
	shell_directory_stop(sh);
	shell_predict_stop(sh);
	svc = sh->svc;
	if (sh->srv)
		ash_ctl_server_free(sh->srv);
	shell_addresses_free(sh);
	sh->svc = NULL;
	shell_greetings_end(sh);
	mdm_service_free(svc);
	mdm_raft_free(sh->raft);
	shell_recovery_free(sh);
	shell_security_close(sh);
	ev_timer_stop(sh->loop, &sh->timer);
	ev_timer_stop(sh->loop, &sh->disk);
	ev_timer_stop(sh->loop, &sh->term);
	ev_prepare_stop(sh->loop, &sh->prepare);
	mdm_result_done(&sh->last);
	mdm_state_free(sh->st);
	ash_timers_done(&sh->timers);
	if (sh->who.lock_fd >= 0)
		close(sh->who.lock_fd);
	free(sh);
}

static void on_handed(void *arg, const struct ash_error *err)
{
	struct mdm_shell *sh = arg;

	ev_break(sh->loop, EVBREAK_ALL);
}

static void on_term(struct ev_loop *loop, ev_timer *w, int revents)
{
	ev_break(loop, EVBREAK_ALL);
}

void mdm_shell_stop(struct mdm_shell *sh)
{
	uint64_t to = sh->leads && !sh->stopping ? shell_successor(sh) : 0;

	sh->stopping = true;
	if (!to) {
		ev_break(sh->loop, EVBREAK_ALL);
		return;
	}
	ev_set_cb(&sh->term, on_term);
	ev_timer_set(&sh->term, HAND_ON_S, 0.);
	ev_timer_start(sh->loop, &sh->term);
	mdm_raft_transfer(sh->raft, to, on_handed, sh);
}

bool mdm_shell_failed(const struct mdm_shell *sh)
{
	return sh->failed;
}
