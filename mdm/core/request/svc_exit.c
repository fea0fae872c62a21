// SPDX-License-Identifier: MIT
/* Exit reports of SDS hosts. The failure detector acts on them. */
#include <string.h>

#include "common/base/switches.h"
#include "mdm/core/request/request.h"
#include "mdm/core/state/gate.h"

void svc_sds_exit(struct mdm_session *s, uint64_t id, const Pb__SdsExit *r)
{
	struct mdm_service *svc = s->svc;
	struct ash_error err = mdm_gate_require(svc->st, ASH_GATE_EXIT_REPORTS, "an exit report");
	const Pb__Sds *sds = mdm_is_uuid(&r->uuid) ? mdm_find_sds_uuid(svc->st, &r->uuid) : NULL;
	struct svc_sds *known;

	if (ash_failed(&err)) {
		svc_reply_error(s, id, &err);
		return;
	}
	svc_reply_ok(s, id);
	/* The SDS may have been failed, restarted or removed meanwhile. */
	if (!sds || !sds->up || !mdm_is_uuid(&sds->session) ||
	    (ASH_RULE(EXIT_SESSION) && !mdm_bytes_equal(&sds->session, &r->session)))
		return;
	known = svc_sds(svc, sds->id);
	memcpy(known->exited, sds->session.data, sizeof(known->exited));
	ctl_detect_note_exit(svc, known);
	svc_trace(svc, ASH_LOG_NOTICE, "event=sds_exited sds=\"%s\"", sds->name);
	/* Their replies show quickly which SDSs did not die with the one that exited. */
	svc_request_heartbeats(svc, sds->domain);
	ctl_detect_exits(svc);
}
