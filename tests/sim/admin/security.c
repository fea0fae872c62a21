// SPDX-License-Identifier: MIT
#include "tests/sim/admin/security.h"

#include "common/base/list.h"
#include "mdm/core/state/security/data_keys.h"

#define ROTATIONS 6

static void propose(struct sim_cluster *c, Pb__SecurityOp op, Pb__SecurityChange *change)
{
	Pb__Command cmd = PB__COMMAND__INIT;

	change->op = op;
	cmd.c_case = PB__COMMAND__C_SECURITY;
	cmd.security = change;
	sim_mdm_propose(c->mdm, &cmd);
}

static void enable(struct sim_cluster *c, const struct mdm_state *st)
{
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	uint8_t keys[SIM_MDMS][ASH_KEY_BYTES];
	Pb__Authority ca = PB__AUTHORITY__INIT;
	Pb__Credential pins[SIM_MDMS];

	change.credentials = (Pb__Credential *[]){&pins[0], &pins[1], &pins[2]};
	change.authorities = (Pb__Authority *[]){&ca, &ca, &ca};
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, member) {
		size_t i = change.n_credentials++;

		sim_draw_bytes(c->w, keys[i], ASH_KEY_BYTES);
		pb__credential__init(&pins[i]);
		pins[i].kind = ASH_ID_MDM;
		pins[i].name = member->name;
		pins[i].key = (ProtobufCBinaryData){ASH_KEY_BYTES, keys[i]};
	}
	change.n_authorities = change.n_credentials;
	propose(c, PB__SECURITY_OP__SECURITY_ENABLE, &change);
}

static void advance(struct sim_cluster *c, const Pb__Security *state)
{
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	Pb__Authority ca = PB__AUTHORITY__INIT;

	change.epoch = state->epoch;
	change.authorities = (Pb__Authority *[]){&ca};
	change.n_authorities = state->phase == PB__TRUST_PHASE__TRUST_LINK;
	propose(c, PB__SECURITY_OP__SECURITY_ADVANCE, &change);
}

static void step(struct sim_event *event)
{
	struct sim_security *security = ash_container_of(event, struct sim_security, step);
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	struct sim_cluster *c = security->c;
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	Pb__SecurityMode mode = st ? mdm_security_mode(st) : PB__SECURITY_MODE__SECURITY_OPEN;
	bool enforced = mode == PB__SECURITY_MODE__SECURITY_ENFORCED;

	if (!st) {
		/* No MDM leads. */
	} else if (!mdm_security(st)->epoch) {
		enable(c, st);
	} else if (mode == PB__SECURITY_MODE__SECURITY_OPEN) {
		advance(c, mdm_security(st));
	} else if (enforced) {
		propose(c, PB__SECURITY_OP__SECURITY_ROTATE, &change);
		security->rotations_left--;
	} else if (mdm_data_secrets(st)->n_domains == c->shape.domains) {
		change.mode = PB__SECURITY_MODE__SECURITY_ENFORCED;
		propose(c, PB__SECURITY_OP__SECURITY_SET_MODE, &change);
	}
	if (security->rotations_left)
		sim_in(c->w, event, enforced ? sim_below(c->w, 4 * SIM_S) : 50 * SIM_MS);
}

void security_start(struct sim_security *security, struct sim_cluster *c)
{
	*security = (struct sim_security){.c = c, .step.fn = step, .rotations_left = ROTATIONS};
	sim_in(c->w, &security->step, 0);
}

static bool rotations_done(struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__DataSecrets *data = st ? mdm_data_secrets(st) : NULL;

	for (size_t i = 0; data && i < data->n_domains; i++)
		if (data->domains[i]->n_keys > 1 || data->domains[i]->rotation_due)
			return false;
	return data != NULL;
}

void security_finish(struct sim_security *security)
{
	struct sim_cluster *c = security->c;

	if (!c || c->w->failed)
		return;
	sim_cancel(c->w, &security->step);
	if (!sim_run_until(c, rotations_done, 120 * SIM_S) && !c->w->failed)
		sim_fail(c->w, "liveness", "a data secret is still being rotated after 120 s");
	if (!c->w->failed)
		c->w->n.key_rotations += mdm_security(sim_mdm_state(c->mdm))->rotations;
}
