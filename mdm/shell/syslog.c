// SPDX-License-Identifier: MIT
/*
 * Forwards events and audit records without blocking. The rings in the core are the queue. The
 * leader replicates its position, so a failover or reconnect repeats records instead of losing
 * them.
 */
#include <errno.h>
#include <linux/sockios.h>
#include <stdio.h>
#include <sys/ioctl.h>

#include "common/base/clean.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/sock.h"
#include "mdm/core/access/access.h"
#include "mdm/core/control/outage.h"
#include "mdm/shell/access.h"

#define TICK_S 0.1
#define RETRY_TICKS 10
#define COMMIT_TICKS 50
#define BATCH 100
#define TCP_TIMEOUT_MS 10000

struct cursor {
	uint64_t event_seq, audit_seq, local, notice;
};

struct link {
	Pb__SyslogTarget *target; /* a copy; NULL if the slot is free */
	int fd, error;
	unsigned pause_ticks;
	struct cursor queued, delivered;
	bool wrote;
	char frame[SYSLOG_MESSAGE_BYTES + 8];
	size_t frame_bytes, frame_sent;
};

struct shell_syslog {
	struct mdm_shell *sh;
	ev_timer timer;
	unsigned ticks;
	uint64_t local_seen; /* a new target starts here */
	struct link links[MDM_SYSLOG_MAX];
};

/* ---------------------------------------------------------------- records */

static const Pb__Event *event_after(const struct mdm_state *st, uint64_t seq)
{
	size_t i = st->events_count;

	while (i && st->events[i - 1]->seq > seq)
		i--;
	return i < st->events_count ? st->events[i] : NULL;
}

/* Every MDM sends its own local records; only the leader sends the replicated ones. */
static size_t next_message(struct mdm_shell *sh, struct link *l, char *message)
{
	struct syslog_origin origin = {sh->name, sh->st->system->name, l->target->facility};
	const Pb__AuditRecord *local = audit_next_local(sh->svc, &l->queued.local);
	const Pb__Event *event = event_after(sh->st, l->queued.event_seq);
	size_t next = mdm_audit_after(sh->st, l->queued.audit_seq);
	const Pb__Access *a = mdm_access(sh->st);
	const Pb__Event *notice;

	if (local)
		return syslog_format_audit(&origin, local, message);
	notice = outage_next_notice(sh->svc, &l->queued.notice);
	if (notice)
		return syslog_format_event(&origin, notice, message);
	if (!sh->leads)
		return 0;
	if (next < a->n_audit && (!event || a->audit[next]->unix_ms <= event->unix_ms)) {
		l->queued.audit_seq = a->audit[next]->seq;
		return syslog_format_audit(&origin, a->audit[next], message);
	}
	if (!event)
		return 0;
	l->queued.event_seq = event->seq;
	return syslog_format_event(&origin, event, message);
}

/* TCP uses octet counting (RFC 6587). */
static bool next_frame(struct mdm_shell *sh, struct link *l)
{
	char message[SYSLOG_MESSAGE_BYTES];
	size_t bytes = next_message(sh, l, message), at = 0;

	if (bytes && l->target->tcp)
		at = (size_t)snprintf(l->frame, sizeof(l->frame), "%zu ", bytes);
	memcpy(l->frame + at, message, bytes);
	l->frame_bytes = at + bytes;
	l->frame_sent = 0;
	return bytes;
}

/* ---------------------------------------------------------------- sockets */

static void disconnect(struct link *l)
{
	if (l->fd >= 0)
		close(l->fd);
	l->fd = -1;
	l->frame_bytes = l->frame_sent = 0;
	l->queued = l->delivered;
	l->wrote = false;
}

static int dial(struct link *l)
{
	const Pb__SyslogTarget *t = l->target;
	struct sockaddr_storage address;
	struct ash_endpoint at;
	struct ash_error err;
	socklen_t length;
	char text[80];

	snprintf(text, sizeof(text), strchr(t->address, ':') ? "[%s]:%u" : "%s:%u", t->address,
		 t->port);
	if (ash_endpoint_parse_numeric(text, 0, &at, &err))
		return -EINVAL;
	length = ash_sock_address(&at, &address);
	l->fd = socket(address.ss_family,
		       (t->tcp ? SOCK_STREAM : SOCK_DGRAM) | SOCK_NONBLOCK | SOCK_CLOEXEC, 0);
	if (l->fd < 0)
		return -errno;
	if (t->tcp)
		ash_sock_tune(l->fd, TCP_TIMEOUT_MS);
	return connect(l->fd, (struct sockaddr *)&address, length) && errno != EINPROGRESS ? -errno
											   : 0;
}

/* Syslog has no acknowledgements: a record counts as delivered when it has left without error. */
static int confirm(struct link *l)
{
	char ignored[256];
	ssize_t got = recv(l->fd, ignored, sizeof(ignored), 0);
	int unsent;

	if (got < 0 && errno != EAGAIN)
		return -errno;
	if (!got && l->target->tcp)
		return -ECONNRESET;
	if (l->wrote && l->frame_sent == l->frame_bytes && !ioctl(l->fd, SIOCOUTQ, &unsent) &&
	    !unsent) {
		l->delivered = l->queued;
		l->error = 0;
	}
	return 0;
}

static int transmit(struct mdm_shell *sh, struct link *l)
{
	int err = l->fd < 0 ? 0 : confirm(l);

	for (int i = 0; !err && i < BATCH && (l->frame_sent < l->frame_bytes || next_frame(sh, l));
	     i++) {
		ssize_t sent;

		if (l->fd < 0) {
			err = dial(l);
			continue;
		}
		sent = send(l->fd, l->frame + l->frame_sent, l->frame_bytes - l->frame_sent,
			    MSG_NOSIGNAL);
		if (sent < 0)
			return errno == EAGAIN ? 0 : -errno;
		l->frame_sent += (size_t)sent;
		l->wrote = true;
	}
	return err;
}

static void pump(struct mdm_shell *sh, struct link *l)
{
	int err;

	if (l->pause_ticks && --l->pause_ticks)
		return;
	err = transmit(sh, l);
	if (!err)
		return;
	/* The end of an idle connection is no failure. */
	if (memcmp(&l->queued, &l->delivered, sizeof(l->queued)) != 0)
		l->error = -err;
	l->pause_ticks = RETRY_TICKS;
	disconnect(l);
}

/* ---------------------------------------------------------------- targets */

static void release(struct link *l)
{
	if (!l->target)
		return;
	disconnect(l);
	ash_pb_free(l->target);
	l->target = NULL;
}

static bool serves(const struct link *l, const Pb__SyslogTarget *t)
{
	return l->target && t && !strcmp(l->target->address, t->address) &&
	       l->target->port == t->port && l->target->tcp == t->tcp &&
	       l->target->facility == t->facility;
}

static struct link *link_for(struct shell_syslog *s, const Pb__SyslogTarget *t)
{
	struct link *unused = NULL;

	for (struct link *l = s->links; l < s->links + MDM_SYSLOG_MAX; l++) {
		if (serves(l, t))
			return l;
		if (!l->target)
			unused = l;
	}
	if (unused)
		*unused = (struct link){.target = ash_pb_clone(t),
					.fd = -1,
					.queued.local = s->local_seen,
					.delivered.local = s->local_seen};
	return unused;
}

static void skip_sent(struct link *l, const Pb__SyslogTarget *t)
{
	if (t->event_seq <= l->delivered.event_seq && t->audit_seq <= l->delivered.audit_seq)
		return;
	l->queued.event_seq = l->delivered.event_seq = t->event_seq;
	l->queued.audit_seq = l->delivered.audit_seq = t->audit_seq;
	l->error = 0;
}

static void commit(struct mdm_service *svc, const struct link *l, const Pb__SyslogTarget *t)
{
	Pb__AccessChange change = PB__ACCESS_CHANGE__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	Pb__SyslogTarget sent = *t;

	sent.event_seq = l->delivered.event_seq;
	sent.audit_seq = l->delivered.audit_seq;
	if (sent.event_seq == t->event_seq && sent.audit_seq == t->audit_seq)
		return;
	change.op = PB__ACCESS_OP__ACCESS_SYSLOG_SENT;
	change.syslog = &sent;
	cmd.c_case = PB__COMMAND__C_ACCESS;
	cmd.access = &change;
	proposer_submit(svc, PROPOSER_EVENT, &cmd, NULL, NULL);
}

static void forward(struct shell_syslog *s, bool may_commit)
{
	struct mdm_shell *sh = s->sh;
	const Pb__Access *a = mdm_access(sh->st);

	if (!sh->svc || !sh->st->system)
		return;
	for (struct link *l = s->links; l < s->links + MDM_SYSLOG_MAX; l++)
		if (l->target &&
		    !serves(l, mdm_syslog_target(sh->st, l->target->address, l->target->port))) {
			transmit(sh, l); /* it learns of its own removal */
			release(l);
		}
	for (size_t i = 0; i < a->n_syslog && i < MDM_SYSLOG_MAX; i++) {
		struct link *l = link_for(s, a->syslog[i]);

		if (!l)
			continue;
		skip_sent(l, a->syslog[i]);
		pump(sh, l);
		snprintf(sh->svc->access->syslog_error[i], sizeof(sh->svc->access->syslog_error[i]),
			 "%s", l->error ? strerror(l->error) : "");
		if (may_commit && svc_serves(sh->svc) && !sh->svc->recovery)
			commit(sh->svc, l, a->syslog[i]);
	}
	s->local_seen = sh->svc->access->local_count;
}

static void on_tick(struct ev_loop *loop, ev_timer *timer, int revents)
{
	struct shell_syslog *s = ash_container_of(timer, struct shell_syslog, timer);

	forward(s, ++s->ticks % COMMIT_TICKS == 0);
}

void shell_syslog_start(struct mdm_shell *sh)
{
	sh->syslog = ash_xcalloc(1, sizeof(*sh->syslog));
	sh->syslog->sh = sh;
	ev_timer_init(&sh->syslog->timer, on_tick, TICK_S, TICK_S);
	ev_timer_start(sh->loop, &sh->syslog->timer);
}

void shell_syslog_flush(struct mdm_shell *sh)
{
	forward(sh->syslog, false);
	for (size_t i = 0; i < MDM_SYSLOG_MAX; i++)
		release(&sh->syslog->links[i]);
	sh->syslog->local_seen = 0;
}

void shell_syslog_stop(struct mdm_shell *sh)
{
	shell_syslog_flush(sh);
	ev_timer_stop(sh->loop, &sh->syslog->timer);
	free(sh->syslog);
}
