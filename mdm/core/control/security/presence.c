// SPDX-License-Identifier: MIT
#include "mdm/core/control/security/presence.h"

#include <stdlib.h>

#include "common/base/failover.h"
#include "mdm/core/state/security/security.h"

/* @departed: the keys of the sessions that have ended before @settled_ns. */
struct svc_presence {
	uint64_t settled_ns;
	struct ash_htab departed;
};

CONTROLLER_STATE(presence, svc_presence)

static uint64_t prefix_of(const uint8_t key[ASH_KEY_BYTES])
{
	uint64_t prefix;

	memcpy(&prefix, key, sizeof(prefix));
	return prefix;
}

bool presence_is_connected(const struct mdm_service *svc, const Pb__Credential *c)
{
	ash_list_each(it, &svc->sessions) {
		struct mdm_session *s = ash_container_of(it, struct mdm_session, node);

		if (mdm_bytes_equal(&c->key,
				    &(ProtobufCBinaryData){ASH_KEY_BYTES, s->identity.key}))
			return true;
	}
	return false;
}

bool presence_may_be_searching(struct mdm_service *svc, const Pb__Credential *c)
{
	const struct svc_presence *p = presence_of(svc);
	const Pb__Sds *sds = c->kind == ASH_ID_SDS ? mdm_credential_object(svc->st, c) : NULL;

	/* Scripts and MDMs keep no session, and the failure detector judges the SDSs. */
	if (svc_now(svc) >= p->settled_ns || c->key.len != ASH_KEY_BYTES ||
	    c->kind == ASH_ID_SCRIPT || c->kind == ASH_ID_MDM || (sds && !sds->up))
		return false;
	return !ash_htab_get(&p->departed, prefix_of(c->key.data)) &&
	       !presence_is_connected(svc, c);
}

void presence_note_departure(const struct mdm_session *s)
{
	struct svc_presence *p = presence_of(s->svc);

	if (s->identity.kind && svc_serves(s->svc) && svc_now(s->svc) < p->settled_ns &&
	    ash_htab_put(&p->departed, prefix_of(s->identity.key), p))
		abort();
}

static void start(struct mdm_service *svc)
{
	presence_of(svc)->settled_ns = svc_now(svc) + ASH_FAILOVER_MS * SVC_MS;
}

static void release(struct mdm_service *svc)
{
	ash_htab_done(&presence_of(svc)->departed);
}

const struct controller presence_controller = {
	.state_bytes = sizeof(struct svc_presence),
	.start = start,
	.release = release,
};
