// SPDX-License-Identifier: MIT
/*
 * Going on alone, the others being lost for good. It is tried on a copy of the log, under a new id:
 * the copy reads everything that is there, and listens to the data servers
 * (mdm/core/request/svc_recover.c). Only when they agree the identity is written anew, and with
 * that one step the copy is the log. Until then, whatever ends this process, it is what it was
 * before; and so it is after a refusal.
 */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "mdm/core/leader/leader.h"
#include "mdm/shell/shell_int.h"

/**
 * struct shell_recovery
 * @old, was_tie_breaker: what this MDM is if nothing comes of it.
 * @asker: who waits for the answer to @request; NULL = hung up.
 * @timer: the outcome may be told from inside the service, which ends with it.
 */
struct shell_recovery {
	struct mdm_shell *sh;
	struct mdm_recovery *core;
	struct mdm_identity old;
	bool was_tie_breaker;
	char old_dir[sizeof(((struct mdm_shell *)0)->log_dir)];
	struct shell_peer *asker;
	uint64_t request;
	Pb__MdmChange *change;
	struct ash_timer timer;
	struct ash_error err;
};

void shell_place_log(struct mdm_shell *sh)
{
	unsigned epoch = (unsigned)(sh->who.id >> MDM_EPOCH_SHIFT);

	if (epoch)
		snprintf(sh->log_dir, sizeof(sh->log_dir), "%s/raft-%u", sh->state_dir, epoch);
	else
		snprintf(sh->log_dir, sizeof(sh->log_dir), "%s/raft", sh->state_dir);
}

/* ------------------------------------------------------------ the copy */

static int copy_file(int from_dir, int to_dir, const char *name)
{
	ash_auto_close int from = openat(from_dir, name, O_RDONLY | O_CLOEXEC);
	ash_auto_close int to = openat(to_dir, name, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
	ash_auto_free char *buf = ash_xcalloc(1, 1u << 20);
	ssize_t n;

	if (from < 0 || to < 0)
		return -errno;
	while ((n = read(from, buf, 1u << 20)) > 0)
		for (ssize_t done = 0, w; done < n; done += w) {
			w = write(to, buf + done, (size_t)(n - done));
			if (w < 0)
				return -errno;
		}
	return n < 0 || fsync(to) ? -errno : 0;
}

static int copy_all(DIR *dir, const char *to)
{
	ash_auto_close int fd = -1;
	struct dirent *d;
	int rv = 0;

	if (mkdir(to, 0700))
		return -errno;
	fd = open(to, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (fd < 0)
		return -errno;
	while (!rv && (d = readdir(dir)))
		if (*d->d_name != '.')
			rv = copy_file(dirfd(dir), fd, d->d_name);
	return rv || !fsync(fd) ? rv : -errno;
}

static struct ash_error copy_log(const char *from, const char *to)
{
	int rv = mdm_log_remove(to); /* of a try that was cut off */
	DIR *dir = rv ? NULL : opendir(from);

	if (!rv)
		rv = dir ? copy_all(dir, to) : -errno;
	if (dir)
		closedir(dir);
	if (!rv)
		return ash_error_ok();
	return ash_error_make(ASH_E_STATE, "the log in %s cannot be copied to %s: %s", from, to,
			      strerror(-rv));
}

/* ------------------------------------------------------------ as what it goes on */

static const struct mdm_first_member *known_as(const struct mdm_identity *who)
{
	for (size_t i = 0; i < who->members; i++)
		if (who->member[i].id == who->id)
			return &who->member[i];
	return &who->self;
}

/* The new id is what the new log is known by: members whose ids are of another epoch are not heard.
 */
static void become_new(struct shell_recovery *r)
{
	struct mdm_identity *who = &r->sh->who;
	struct mdm_first_member self = *known_as(&r->old);
	const struct roster_entry *listed = roster_find(&r->sh->roster, who->id);

	self.id = (((who->id >> MDM_EPOCH_SHIFT) + 1) << MDM_EPOCH_SHIFT) + 1;
	self.tie_breaker = false; /* a system needs one that serves */
	snprintf(self.name, sizeof(self.name), "%s", listed ? listed->name : r->sh->name);
	snprintf(self.raft, sizeof(self.raft), "%s", r->sh->raft_text);
	if (!*self.client)
		snprintf(self.client, sizeof(self.client), "%s", r->sh->listen_text);
	who->id = self.id;
	who->self = self;
	who->members = who->others_count = 0;
	who->removed = false;
	who->has_log = true;
	r->sh->opts.tie_breaker = false;
	shell_place_log(r->sh);
}

static void become_old(struct shell_recovery *r)
{
	r->sh->who = r->old;
	r->sh->opts.tie_breaker = r->was_tie_breaker;
	shell_place_log(r->sh);
}

/* ------------------------------------------------------------ the end */

static void answer(struct shell_recovery *r)
{
	Pb__Reply reply = PB__REPLY__INIT;
	Pb__AdminReply body = PB__ADMIN_REPLY__INIT;

	if (!r->asker || r->asker->closing)
		return;
	if (ash_failed(&r->err)) {
		shell_reply_error(r->asker, r->request, &r->err);
		return;
	}
	reply.id = r->request;
	reply.r_case = PB__REPLY__R_ADMIN;
	reply.admin = &body;
	body.note = r->err.message;
	ash_ctl_peer_reply(r->asker->peer, &reply);
}

static void finish(struct shell_recovery *r)
{
	ash_log(ash_failed(&r->err) ? ASH_LOG_ERROR : ASH_LOG_NOTICE,
		"event=recovery_ended recovered=%d why=\"%s\"", !ash_failed(&r->err),
		r->err.message);
	answer(r);
	r->sh->recovery = NULL;
	mdm_recovery_free(r->core);
	ash_pb_free(r->change);
	free(r);
}

/* Nothing has happened. Whoever speaks to the service that ends here has to begin anew. */
static void go_back(struct shell_recovery *r)
{
	struct mdm_shell *sh = r->sh;
	char tried[sizeof(sh->log_dir)];
	struct ash_error err;

	shell_stop_log(sh);
	shell_close_peers(sh, r->asker);
	snprintf(tried, sizeof(tried), "%s", sh->log_dir);
	become_old(r);
	if (strcmp(tried, sh->log_dir))
		mdm_log_remove(tried);
	err = shell_start_log(sh);
	finish(r);
	if (!ash_failed(&err))
		return;
	ash_log(ASH_LOG_ERROR, "event=log_failed why=\"%s\"", err.message);
	shell_fail(sh);
}

static void on_decided(struct ash_timer *timer)
{
	struct shell_recovery *r = ash_container_of(timer, struct shell_recovery, timer);
	struct mdm_shell *sh = r->sh;
	struct ash_error saved;

	if (!ash_failed(&r->err)) {
		saved = mdm_identity_save(&sh->who, sh->state_dir);
		if (ash_failed(&saved))
			r->err = saved;
	}
	if (ash_failed(&r->err)) {
		go_back(r);
		return;
	}
	mdm_log_remove(r->old_dir);
	mdm_service_recovered(sh->svc);
	finish(r);
}

static void decided(void *arg, const struct ash_error *err)
{
	struct shell_recovery *r = arg;

	r->err = *err;
	r->timer.fn = on_decided;
	ash_timer_set(&r->sh->timers, &r->timer, r->sh->port.now_ns(&r->sh->port));
}

void shell_recovery_free(struct mdm_shell *sh)
{
	struct shell_recovery *r = sh->recovery;

	if (!r)
		return;
	ash_timer_cancel(&sh->timers, &r->timer);
	sh->recovery = NULL;
	mdm_recovery_free(r->core);
	ash_pb_free(r->change);
	free(r);
}

/* ------------------------------------------------------------ the beginning */

static struct ash_error check(const struct mdm_shell *sh, const Pb__MdmChange *change)
{
	if (sh->recovery)
		return ash_error_make(ASH_E_STATE,
				      "quorum recovery is already in progress on MDM \"%s\"",
				      sh->name);
	if (!sh->who.id)
		return ash_error_make(
			ASH_E_STATE,
			"MDM \"%s\" belongs to no system; recover from one that was a "
			"member of it",
			sh->name);
	if (sh->svc && sh->svc->outdated)
		return ash_error_make(ASH_E_STATE, "%s", svc_not_leader(sh->svc).message);
	if (sh->leads || sh->leader)
		return ash_error_make(ASH_E_STATE,
				      "the MDMs have a leader, so no recovery is needed; "
				      "replace a lost member with `ashlar mdm replace`");
	if (sh->who.removed)
		return ash_error_make(
			ASH_E_STATE,
			"MDM \"%s\" was removed from the system; recover from one that "
			"was not",
			sh->name);
	if (sh->who.id >> MDM_EPOCH_SHIFT >= MDM_EPOCH_MAX)
		return ash_error_make(ASH_E_STATE, "no system can be recovered more than %u times",
				      MDM_EPOCH_MAX);
	return ash_error_ok();
}

static struct ash_error begin(struct shell_recovery *r)
{
	struct mdm_shell *sh = r->sh;
	struct ash_error err;

	snprintf(r->old_dir, sizeof(r->old_dir), "%s", sh->log_dir);
	shell_stop_log(sh);
	shell_close_peers(sh, r->asker);
	become_new(r);
	err = copy_log(r->old_dir, sh->log_dir);
	if (!ash_failed(&err))
		err = mdm_raft_leave_alone(sh->loop, sh->log_dir, sh->who.id, sh->raft_text);
	if (!ash_failed(&err))
		err = shell_start_log(sh);
	return err;
}

static void listen_first(struct shell_recovery *r)
{
	const struct mdm_first_member *self = &r->sh->who.self;
	Pb__MdmMember m = PB__MDM_MEMBER__INIT;

	m.id = self->id;
	m.role = PB__MDM_ROLE__MDM_MANAGER;
	m.name = (char *)self->name;
	m.client_address = (char *)self->client;
	m.raft_address = (char *)self->raft;
	mdm_service_recover(r->sh->svc, r->core, &m, r->change, decided, r);
}

bool shell_recover(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req)
{
	const Pb__MdmChange *change =
		req->r_case == PB__REQUEST__R_MDM_CHANGE ? req->mdm_change : NULL;
	struct shell_recovery *r;
	struct ash_error err;

	if (!change || strcmp(change->op, "recover"))
		return false;
	err = check(sh, change);
	if (ash_failed(&err)) {
		shell_reply_error(p, req->id, &err);
		return true;
	}
	r = sh->recovery = ash_xcalloc(1, sizeof(*r));
	r->sh = sh;
	r->core = mdm_recovery_new();
	if (p->session)
		mdm_recovery_set_actor(r->core, p->session);
	r->old = sh->who;
	r->was_tie_breaker = sh->opts.tie_breaker;
	r->asker = p;
	r->request = req->id;
	r->change = ash_pb_clone(change);
	ash_log(ASH_LOG_WARN, "event=recovery_begins id=%llu", (unsigned long long)sh->who.id);
	err = begin(r);
	if (ash_failed(&err))
		decided(r, &err);
	else
		listen_first(r);
	return true;
}

void shell_recovery_hung_up(struct mdm_shell *sh, const struct shell_peer *p)
{
	if (sh->recovery && sh->recovery->asker == p)
		sh->recovery->asker = NULL;
}

void shell_recovery_note(struct mdm_shell *sh, bool snapshot)
{
	if (sh->recovery)
		mdm_recovery_note(sh->recovery->core, sh->st, snapshot);
}
