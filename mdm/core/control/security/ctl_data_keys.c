// SPDX-License-Identifier: MIT
/*
 * Gives each protection domain a secret and rotates it. The old secret is retired once every
 * running SDS of the domain has the new one and reports no connection that uses the old one.
 */
#include <stdio.h>

#include "mdm/core/access/access.h"
#include "mdm/core/control/security/data_keys.h"
#include "mdm/core/state/reasons.h"
#include "proto/wire/auth.h"

#define STEP_MS 1000 /* for new keys to reach idle clients, which no SDS reports */
#define NAMES_MAX 6

struct svc_data_keys {
	uint64_t step_ns; /* of the last step of a rotation */
};

CONTROLLER_STATE(data_keys, svc_data_keys)

/* The nodes that something waits for. */
struct laggards {
	uint64_t id[NAMES_MAX];
	unsigned count;
	char names[NAMES_MAX * 72];
};

static void add_laggard(struct laggards *list, const struct mdm_state *st, uint64_t id)
{
	int kind = mdm_sds(st, id) ? PB__KIND__KIND_SDS : PB__KIND__KIND_SDC;
	size_t used = strlen(list->names);

	for (unsigned i = 0; i < list->count; i++)
		if (list->id[i] == id)
			return;
	if (list->count == NAMES_MAX || !mdm_find(st, kind, id) || mdm_data_is_revoked(st, id))
		return;
	list->id[list->count++] = id;
	snprintf(list->names + used, sizeof(list->names) - used, "%s%s \"%s\"", used ? ", " : "",
		 mdm_kind_info(kind)->noun, mdm_name(st, kind, id));
}

void data_keys_heartbeat(struct svc_sds *known, const Pb__DataAuthReport *report)
{
	if (known->data_auth)
		ash_pb_free(known->data_auth);
	known->data_auth = report ? ash_pb_clone(report) : NULL;
}

static const Pb__DataAuthReport *report_of(const struct mdm_service *svc, const Pb__Sds *sds)
{
	static const Pb__DataAuthReport none = PB__DATA_AUTH_REPORT__INIT;
	const struct svc_sds *known = ash_htab_get(&svc->sdss, sds->id);

	return known && known->data_auth ? known->data_auth : &none;
}

/* An SDS that is down gets the current secrets when it registers. */
static struct laggards rotation_laggards(const struct mdm_service *svc, const Pb__DomainKeys *ring)
{
	struct laggards list = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const Pb__DataAuthReport *report = report_of(svc, sds);

		if (!sds->up || sds->domain != ring->domain)
			continue;
		if (report->version < ring->keys[0]->generation)
			add_laggard(&list, svc->st, sds->id);
		for (size_t i = 0; i < report->n_outdated; i++)
			add_laggard(&list, svc->st, report->outdated[i]);
	}
	return list;
}

/* An SDS that is down counts here: it may be cut off from the MDM only, and still relay. */
static struct laggards revocation_laggards(const struct mdm_service *svc, uint64_t generation)
{
	struct laggards list = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->session.len && report_of(svc, sds)->version < generation)
			add_laggard(&list, svc->st, sds->id);
	return list;
}

static void on_step(struct mdm_service *svc, void *arg, int result, const struct mdm_result *res)
{
	data_keys_of(svc)->step_ns = svc_now(svc);
}

static bool next_step(struct mdm_service *svc, uint64_t now, Pb__CmdDataSecret *step)
{
	const Pb__DataSecrets *data = mdm_data_secrets(svc->st);

	for (size_t i = 0; i < data->n_loans; i++) {
		if (mdm_sdc(svc->st, data->loans[i]->sdc) &&
		    access_loan_is_valid(svc, data->loans[i]))
			continue;
		step->recall = data->loans[i];
		return true;
	}
	MDM_EACH(svc->st, PB__KIND__KIND_DOMAIN, Pb__Domain, domain) {
		const Pb__DomainKeys *ring = mdm_data_domain(svc->st, domain->id);

		if (!ring || (ring->n_keys == 1 && ring->rotation_due))
			step->add.len = ASH_AUTH_KEY_BYTES;
		else if (ring->n_keys == 2 &&
			 now >= data_keys_of(svc)->step_ns + STEP_MS * SVC_MS &&
			 (ring->forced || !rotation_laggards(svc, ring).count))
			step->retire = ring->keys[1]->generation;
		else
			continue;
		step->domain = domain->id;
		return true;
	}
	for (size_t i = 0; i < data->n_credentials && !step->confirm; i++) {
		const Pb__DataCredential *c = data->credentials[i];

		if (!c->confirmed && !revocation_laggards(svc, c->generation).count)
			step->confirm = c->generation;
	}
	return step->confirm != 0;
}

static void ctl_data_keys(struct mdm_service *svc, uint64_t now)
{
	Pb__CmdDataSecret step = PB__CMD_DATA_SECRET__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	uint8_t secret[ASH_AUTH_KEY_BYTES];

	if (mdm_security_mode(svc->st) == PB__SECURITY_MODE__SECURITY_OPEN ||
	    proposer_in_flight(svc, PROPOSER_DATA_KEYS) || !svc->port->random_bytes ||
	    !next_step(svc, now, &step))
		return;
	if (step.add.len)
		svc->port->random_bytes(svc->port, secret, sizeof(secret));
	step.add.data = secret;
	cmd.c_case = PB__COMMAND__C_DATA_SECRET;
	cmd.data_secret = &step;
	proposer_submit(svc, PROPOSER_DATA_KEYS, &cmd, on_step, NULL);
}

/* ---------------------------------------------------------------- status */

static void note_rotation(struct mdm_service *svc, const Pb__DomainKeys *ring,
			  Pb__SecurityStatus *status)
{
	struct laggards list = rotation_laggards(svc, ring);

	if (ring->n_keys == 2 || ring->rotation_due)
		mdm_security_note(&status->pending, &status->n_pending,
				  "rotation of the data secret of protection domain \"%s\" %s%s",
				  mdm_name(svc->st, PB__KIND__KIND_DOMAIN, ring->domain),
				  list.count ? "waits for " : "is in progress", list.names);
}

static void note_revocation(struct mdm_service *svc, const Pb__DataCredential *c,
			    Pb__SecurityStatus *status)
{
	int kind = mdm_sds(svc->st, c->node) ? PB__KIND__KIND_SDS : PB__KIND__KIND_SDC;
	struct laggards list = revocation_laggards(svc, c->generation);

	if (list.count && mdm_find(svc->st, kind, c->node))
		mdm_security_note(&status->pending, &status->n_pending,
				  "revocation of %s \"%s\" waits for %s", mdm_kind_info(kind)->noun,
				  mdm_name(svc->st, kind, c->node), list.names);
}

static void note_unauthenticated(struct mdm_service *svc, Pb__SecurityStatus *status)
{
	struct laggards list = {0};

	MDM_EACH(svc->st, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		const Pb__DataAuthReport *report = report_of(svc, sds);

		if (sds->up && !report->version)
			add_laggard(&list, svc->st, sds->id);
		for (size_t i = 0; sds->up && i < report->n_anonymous; i++)
			add_laggard(&list, svc->st, report->anonymous[i]);
	}
	if (list.count)
		mdm_security_note(&status->blockers, &status->n_blockers,
				  "data connections are not authenticated yet: %s; enrol these "
				  "nodes, restart old clients and reload old kernel modules",
				  list.names);
}

void data_keys_status(struct mdm_service *svc, Pb__SecurityStatus *status)
{
	const Pb__DataSecrets *data = mdm_data_secrets(svc->st);

	for (size_t i = 0; i < data->n_domains; i++)
		note_rotation(svc, data->domains[i], status);
	for (size_t i = 0; i < data->n_credentials; i++)
		if (!data->credentials[i]->confirmed)
			note_revocation(svc, data->credentials[i], status);
	if (mdm_security_mode(svc->st) == PB__SECURITY_MODE__SECURITY_PERMISSIVE)
		note_unauthenticated(svc, status);
}

static void data_keys_health(struct mdm_service *svc, Pb__QueryReply *reply)
{
	Pb__SecurityStatus *status = ash_pb_clone(&(Pb__SecurityStatus)PB__SECURITY_STATUS__INIT);

	if (svc_serves(svc))
		data_keys_status(svc, status);
	for (size_t i = 0; i < status->n_pending; i++)
		mdm_reason_add(reply, MDM_WARNING, "DATA_KEYS_PENDING", NULL, NULL, "%s",
			       status->pending[i]);
	ash_pb_free(status);
}

const struct controller data_keys_controller = {
	.state_bytes = sizeof(struct svc_data_keys),
	.tick = ctl_data_keys,
	.report = data_keys_health,
};
