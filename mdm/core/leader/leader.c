// SPDX-License-Identifier: MIT
/* Log proposals, their outcomes, backoff and tracing. */
#include <errno.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/clean.h"
#include "mdm/core/leader/leader.h"

void svc_trace(struct mdm_service *svc, int level, const char *fmt, ...)
{
	char line[700];
	va_list ap;

	if (!svc->port->trace)
		return;
	va_start(ap, fmt);
	vsnprintf(line, sizeof(line), fmt, ap);
	va_end(ap);
	svc->port->trace(svc->port, level, line);
}

void svc_outdated(struct mdm_service *svc, const char *why)
{
	if (!svc->outdated)
		svc_trace(svc, ASH_LOG_ERROR,
			  "event=outdated version=%llu why=\"%s\" note=\"this MDM no longer "
			  "serves requests\"",
			  (unsigned long long)svc->st->version, why);
	svc->outdated = true;
}

/* ---------------------------------------------------------------- proposals */

struct proposal {
	struct ash_list node;
	struct mdm_service *svc;
	svc_done done;
	void *arg;
	struct absence absence;
};

static void on_proposed(void *arg, int result, const struct mdm_result *res)
{
	struct proposal *p = arg;

	ash_list_remove(&p->node);
	p->svc->flying--;
	p->done(p->svc, p->arg, result, res);
	free(p);
}

void svc_propose(struct mdm_service *svc, Pb__Command *cmd, svc_done done, void *arg)
{
	struct proposal *p = ash_xcalloc(1, sizeof(*p));
	uint8_t *data;
	size_t bytes;

	cmd->unix_ms = svc_unix_ms(svc);
	cmd->clock_shift_ms = mdm_clock(svc->st)->shift_ms;
	bytes = pb__command__get_packed_size(cmd);
	data = ash_xcalloc(1, bytes + 1);
	pb__command__pack(cmd, data);
	p->svc = svc;
	p->done = done;
	p->arg = arg;
	p->absence = absence_of(svc->st, cmd);
	ash_list_push_back(&svc->proposals, &p->node);
	svc->flying++;
	svc->port->propose(svc->port, data, bytes, on_proposed, p);
	free(data);
}

bool svc_absence_in_flight(const struct mdm_service *svc, const Pb__Device *dev)
{
	ash_list_each(it, &svc->proposals) {
		const struct absence *a = &ash_container_of(it, struct proposal, node)->absence;

		if (a->kind && a->action != ABSENCE_PROTECTED_MAINTENANCE &&
		    (!dev || absence_takes(svc->st, a, dev)))
			return true;
	}
	return false;
}

struct ash_error svc_not_leader(const struct mdm_service *svc)
{
	if (svc->outdated)
		return ash_error_make(
			ASH_E_NOT_LEADER,
			"this MDM is behind the SDSs: it was restored from an older state "
			"or excluded by a recovery; start the current MDMs, or if they are lost see `ashlar mdm restore --help`");
	if (svc->leader && svc->tie_breaker)
		return ash_error_make(ASH_E_NOT_LEADER,
				      "the tie-breaker is leader because no manager is up to "
				      "date and reachable; changes are suspended");
	if (!*svc->leader_address)
		return ash_error_make(ASH_E_NOT_LEADER,
				      "this MDM knows no leader; start the other MDMs to "
				      "restore quorum");
	return ash_error_make(ASH_E_NOT_LEADER, "this MDM is not the leader; ask %s",
			      svc->leader_address);
}

struct ash_error svc_outcome(struct mdm_service *svc, int result, const struct mdm_result *res)
{
	if (!result)
		return res->err;
	if (result == -ENOTSUP)
		return svc_not_leader(svc);
	return ash_error_make(ASH_E_UNREACHABLE,
			      "the outcome of the change is unknown: this MDM lost quorum "
			      "or its log (error %d); check the state before retrying",
			      -result);
}

void svc_backoff_more(struct mdm_service *svc, struct svc_backoff *b)
{
	b->ms = b->ms ? 2 * b->ms : SVC_BACKOFF_MS;
	if (b->ms > SVC_BACKOFF_MAX_MS)
		b->ms = SVC_BACKOFF_MAX_MS;
	b->until_ns = svc_now(svc) + b->ms * SVC_MS;
}

void svc_backoff_clear(struct svc_backoff *b)
{
	b->ms = 0;
	b->until_ns = 0;
}

void svc_cancel_proposals(struct mdm_service *svc)
{
	while (!ash_list_empty(&svc->proposals)) {
		struct proposal *p = ash_list_first(&svc->proposals, struct proposal, node);

		/* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): it unlinks @p before freeing it */
		on_proposed(p, -ECANCELED, NULL);
	}
}
