// SPDX-License-Identifier: GPL-2.0-only
/* What the encryption policy means for a connection. The negotiation is in client/hello.h. */
#include "kmod_int.h"

#define REKEY_MIB ((unsigned int)(ASH_TLS_KERNEL_RENEW_BYTES >> 20))
#define KEY_LIMIT_MIB (REKEY_MIB + REKEY_MIB / 4) /* still below ASH_TLS_KERNEL_LIMIT_BYTES */

unsigned int ask_rekey_mib = REKEY_MIB, ask_key_limit_mib = KEY_LIMIT_MIB;

bool ask_encrypt_shuns_rdma(const struct ask_conn *c)
{
	struct ask_policy policy = ask_keys_policy(c->sds, ASH_TRANSPORT_RDMA);

	return policy.tls && policy.encryption != ASH_ENCRYPTION_OFF;
}

static void set_obstacle(struct ask_conn *c, enum ash_path_fault obstacle)
{
	if (obstacle && obstacle != c->obstacle)
		pr_warn_ratelimited("event=connection_waits sds=%llu queue=%u why=\"%s\"\n", c->sds,
				    c->worker->queue, ash_path_fault_text(obstacle));
	c->obstacle = obstacle;
}

/* A missing agent is no reason for plaintext: it would linger after every restart. */
static enum ash_path_fault obstacle_under(struct ask_policy policy)
{
	if (policy.encryption == ASH_ENCRYPTION_OFF)
		return ASH_FAULT_NONE;
	if (policy.tls)
		return ask_tls_agent_attached() ? ASH_FAULT_NONE : ASH_FAULT_NO_AGENT;
	return policy.encryption == ASH_ENCRYPTION_REQUIRED ? ASH_FAULT_NO_KTLS : ASH_FAULT_NONE;
}

enum ash_path_fault ask_encrypt_foresee(const struct ask_conn *c, u8 transport)
{
	return obstacle_under(ask_keys_policy(c->sds, transport));
}

bool ask_encrypt_admits(struct ask_conn *c, u8 transport)
{
	struct ask_policy policy = ask_keys_policy(c->sds, transport);
	enum ash_path_fault obstacle = obstacle_under(policy);

	/* An agent that was late stays to blame until it answers. */
	if (obstacle || !policy.tls || policy.encryption == ASH_ENCRYPTION_OFF)
		set_obstacle(c, obstacle);
	return !obstacle;
}

void ask_encrypt_blame_agent(struct ask_conn *c)
{
	set_obstacle(c, ASH_FAULT_NO_AGENT);
}

enum ash_path_fault ask_encrypt_obstacle(const struct ask_conn *c)
{
	return c->link && c->link->awaits_agent ? ASH_FAULT_NO_AGENT : c->obstacle;
}

bool ask_encrypt_lacks_agent(const struct ask_conn *c)
{
	return c->obstacle == ASH_FAULT_NO_AGENT || c->renew_lacks_agent;
}

/* Without a first reply, a limit below the window would repeat the same requests forever. */
static bool has_carried(const struct ask_conn *c, unsigned int mib, unsigned int most)
{
	u64 used = max(c->link->encrypted_bytes, c->link->decrypted_bytes);

	return used >> 20 >= (mib && mib < most ? mib : most) && !c->failures;
}

bool ask_encrypt_worn(const struct ask_conn *c)
{
	return has_carried(c, READ_ONCE(ask_rekey_mib), REKEY_MIB);
}

bool ask_encrypt_spent(const struct ask_conn *c)
{
	return has_carried(c, READ_ONCE(ask_key_limit_mib), KEY_LIMIT_MIB);
}
