// SPDX-License-Identifier: MIT
#include "tests/sim/admin/encryption.h"

#include <sys/param.h>

#include "common/base/list.h"
#include "mdm/core/apply/apply.h"
#include "mdm/core/state/security/encryption.h"
#include "sds/core/layers_int.h"

/* ---------------------------------------------------------------- the check */

static const struct ash_keyring *keyring_of(const struct sim_cluster *c, const struct sim_proc *p)
{
	for (unsigned i = 0; i < sim_sdcs(c); i++)
		if (c->sdc[i].p == p)
			return sdc_keyring(c->sdc[i].core);
	for (unsigned i = 0; i < c->shape.sdss; i++)
		if (c->sds[i].reactor[p->reactor].p == p)
			return &c->sds[i].reactor[p->reactor].core->network->auth.keyring;
	return NULL;
}

/* The client at one end of the connection, or 0. */
static uint64_t client_of(const struct sim_cluster *c, const struct sim_host *a,
			  const struct sim_host *b)
{
	for (unsigned i = 0; i < sim_sdcs(c); i++)
		if (&c->sdc[i].host == a || &c->sdc[i].host == b)
			return c->sdc[i].id;
	return 0;
}

/* A process whose keys are as new as the last change is held to the MDM's state, not to its keys.
 */
static bool forbids_plaintext(const struct sim_cluster *c, const struct ash_keyring *ring,
			      uint64_t sdc, bool rdma)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__DataKeys *keys = ring->keys;

	if (st && keys->version >= st->system->encryption_version && keys->version <= st->version &&
	    !mdm_is_foreign(st, keys->version))
		return st->system->encryption == MDM_ENCRYPTION(REQUIRED) &&
		       !(rdma && st->system->trust_rdma) &&
		       !(sdc && mdm_sdc(st, sdc)->plaintext_allowed);
	return keys->encryption == MDM_ENCRYPTION(REQUIRED) && !(rdma && keys->trust_rdma) &&
	       !ash_keyring_allows_plaintext(ring, sdc);
}

/* The SDS has not confirmed its new policy yet, and waits for a moment for its senders to
 * reconnect. */
static bool is_replacing(const struct ash_keyring *ring)
{
	return ash_container_of(ring, struct sds_auth, keyring)->encryption.replace_until_ns;
}

static void on_plaintext(void *arg, const struct sim_proc *p, const struct sim_host *other,
			 uint8_t transport, const struct ash_hdr *h)
{
	struct sim_cluster *c = arg;
	const struct ash_keyring *ring = keyring_of(c, p);

	if (ring && ring->keys && (client_of(c, p->host, NULL) || !is_replacing(ring)) &&
	    forbids_plaintext(c, ring, client_of(c, p->host, other),
			      transport == ASH_TRANSPORT_RDMA))
		sim_fail(c->w, "plaintext",
			 "%s must encrypt, but exchanges op %u with %s in plaintext", p->name,
			 h->op, other->name);
}

/* ---------------------------------------------------------------- the operator */

static void propose(struct sim_encryption *e, Pb__EncryptionPolicy policy, bool trust_rdma,
		    bool excepted)
{
	Pb__CmdEncryption change = PB__CMD_ENCRYPTION__INIT;
	Pb__Command cmd = PB__COMMAND__INIT;
	struct sim_cluster *c = e->c;
	uint64_t released = c->shape.released_sdc ? c->sdc[c->shape.released_sdc].id : 0;

	change.has_policy = true;
	change.policy = policy;
	change.trust_rdma = trust_rdma ? PB__TOGGLE__TOGGLE_ON : PB__TOGGLE__TOGGLE_OFF;
	change.add_exceptions = change.remove_exceptions = &released;
	change.n_add_exceptions = released && excepted;
	change.n_remove_exceptions = released && !excepted;
	cmd.c_case = PB__COMMAND__C_ENCRYPTION;
	cmd.encryption = &change;
	sim_trace(c->w, "event=encryption policy=%s trust_rdma=%d excepted=%d",
		  ash_encryption_name(policy), trust_rdma, excepted);
	sim_mdm_propose(c->mdm, &cmd);
}

static bool is_enforced(struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);

	return st && mdm_security_mode(st) == PB__SECURITY_MODE__SECURITY_ENFORCED;
}

static void step(struct sim_event *event)
{
	struct sim_encryption *e = ash_container_of(event, struct sim_encryption, step);
	struct sim_world *w = e->c->w;
	unsigned policy = (unsigned)MIN(sim_below(w, 4), MDM_ENCRYPTION(REQUIRED));
	bool trust_rdma = sim_chance(w, 250);

	if (sim_chance(w, 500))
		sim_net_damage(&e->c->fabric);
	if (is_enforced(e->c)) {
		e->released_is_cut_off = !e->released_is_cut_off && sim_chance(w, 300);
		propose(e, (Pb__EncryptionPolicy)policy, trust_rdma, !e->released_is_cut_off);
	}
	sim_in(w, event, sim_below(w, e->released_is_cut_off ? SIM_S / 2 : 3 * SIM_S));
}

void encryption_start(struct sim_encryption *e, struct sim_cluster *c)
{
	*e = (struct sim_encryption){.c = c, .step.fn = step};
	c->fabric.on_plaintext = on_plaintext;
	c->fabric.plaintext_arg = c;
	sim_in(c->w, &e->step, 0);
}

static bool is_required_everywhere(struct sim_cluster *c)
{
	const struct mdm_state *st = sim_mdm_state(c->mdm);
	const Pb__Sdc *released = st ? mdm_sdc(st, c->sdc[c->shape.released_sdc].id) : NULL;

	if (!st || st->system->encryption != MDM_ENCRYPTION(REQUIRED) || st->system->trust_rdma ||
	    (c->shape.released_sdc && !released->plaintext_allowed))
		return false;
	for (unsigned i = 0; i < c->shape.sdss; i++) {
		const Pb__Sds *sds = mdm_sds(st, c->sds[i].id);

		for (unsigned k = 0; sds && sds->up && c->sds[i].p && k < c->sds[i].reactors; k++) {
			const Pb__DataKeys *keys = keyring_of(c, c->sds[i].reactor[k].p)->keys;

			if (!keys || keys->version < st->system->encryption_version)
				return false;
		}
	}
	return true;
}

static bool never(struct sim_cluster *c)
{
	return false;
}

void encryption_finish(struct sim_encryption *e)
{
	struct sim_cluster *c = e->c;

	if (!c || c->w->failed)
		return;
	sim_cancel(c->w, &e->step);
	/* A proposal can be lost with a leader, or follow one that was delayed. */
	for (unsigned i = 0; i < 60 && !c->w->failed; i++) {
		if (is_enforced(c))
			propose(e, MDM_ENCRYPTION(REQUIRED), false, true);
		sim_run_until(c, never, 2 * SIM_S);
		if (is_required_everywhere(c))
			return;
	}
	if (!c->w->failed)
		sim_fail(c->w, "liveness", "encryption is not required everywhere after 120 s");
}
