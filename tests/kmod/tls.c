// SPDX-License-Identifier: MIT
/*
 * The scenario "encrypted": a changing policy, and a stand-in for TLS. Each of the three flights of
 * its handshake is the key plus the flight's number; afterwards the client's bytes are inverted.
 */
#include "tests/kmod/module.h"

#define FLIGHT_BYTES ASH_TLS_KEY_BYTES
#define LOOK_NS (2 * SIM_MS)
#define LATE_NS (10 * SIM_S)

enum flight { CLIENT_HELLO = 1, SERVER_FINISHED, CLIENT_FINISHED };

static struct session {
	bool open;
	u8 psk[ASH_TLS_KEY_BYTES], reply[FLIGHT_BYTES];
	u32 have;
} sessions[ASH_CTL_TLS_SLOTS];

static struct ash_auth_keys policy;
static uint64_t policy_since;
static struct sim_event looks;
static struct ash_ctl_tls step;
static bool frozen;

static void make_flight(const u8 *psk, enum flight flight, u8 *to)
{
	for (u32 i = 0; i < FLIGHT_BYTES; i++)
		to[i] = psk[i] + flight;
}

static bool is_flight(const u8 *psk, enum flight flight, const u8 *data)
{
	u8 expected[FLIGHT_BYTES];

	make_flight(psk, flight, expected);
	return !memcmp(data, expected, FLIGHT_BYTES);
}

void km_tls_scramble(uint8_t *data, size_t bytes)
{
	while (bytes--)
		data[bytes] = (u8)~data[bytes];
}

/* ------------------------------------------------------------ the policy */

uint32_t km_tls_key_flags(void)
{
	static const u32 flags[] = {0, ASH_CTL_KEYS_ENCRYPTION_PREFERRED,
				    ASH_CTL_KEYS_ENCRYPTION_REQUIRED};

	if (!km_plan.encrypted)
		return 0;
	return ASH_CTL_KEYS_TLS | flags[policy.encryption] |
	       (policy.trust_rdma ? ASH_CTL_KEYS_TRUST_RDMA : 0);
}

void km_tls_draw_policy(void)
{
	if (!km_plan.encrypted)
		return;
	policy.encryption = km_chance(200) ? ASH_ENCRYPTION_OFF : 1 + (u8)km_below(2);
	policy.trust_rdma = km_chance(300);
	policy_since = km_world.now;
	ask_rekey_mib = km_chance(500) ? 1 : 0;
	ask_key_limit_mib = (unsigned int)km_below(3);
}

void km_tls_check_request(const struct km_end *end)
{
	u8 transport = end->route % 2 ? ASH_TRANSPORT_RDMA : ASH_TRANSPORT_TCP;

	km_count.encrypted_requests += end->tls == KM_TLS_UP;
	if (end->tls != KM_TLS_UP && end->opened_at > policy_since &&
	    ash_auth_encryption(&policy, transport) != ASH_ENCRYPTION_OFF)
		sim_fail(&km_world, "plaintext", "a request came unencrypted on route %u",
			 end->route);
}

/* ------------------------------------------------------------ the server */

bool km_tls_hear(struct km_link *l)
{
	struct km_end *end = km_link_end(l);
	u8 reply[FLIGHT_BYTES];

	while (end->tls && end->tls != KM_TLS_UP) {
		bool first = end->tls == KM_TLS_AGREED;

		if (end->have < FLIGHT_BYTES)
			return false;
		if (!is_flight(end->psk, first ? CLIENT_HELLO : CLIENT_FINISHED, end->in))
			sim_fail(&km_world, "protocol", "the TLS handshake is garbled");
		end->have -= FLIGHT_BYTES;
		memmove(end->in, end->in + FLIGHT_BYTES, end->have);
		end->tls = first ? KM_TLS_ANSWERED : KM_TLS_UP;
		make_flight(end->psk, SERVER_FINISHED, reply);
		if (first)
			km_link_answer(l, reply, sizeof(reply));
		else
			km_tls_scramble(end->in, end->have);
	}
	return true;
}

/* ------------------------------------------------------------ the agent */

static void take_input(struct session *s)
{
	if (!s->open || step.bytes > FLIGHT_BYTES - s->have) {
		sim_fail(&km_world, "agent", "slot %u gets input that is not its own", step.slot);
		return;
	}
	memcpy(s->reply + s->have, step.data, step.bytes);
	s->have += step.bytes;
	step.step = ASH_CTL_TLS_CONTINUE;
	step.bytes = 0;
	if (s->have < FLIGHT_BYTES)
		return;
	if (!is_flight(s->psk, SERVER_FINISHED, s->reply))
		sim_fail(&km_world, "agent", "slot %u gets a garbled reply", step.slot);
	s->open = false;
	step.step = km_plan.fault_ms && km_chance(20) ? ASH_CTL_TLS_FAILED : ASH_CTL_TLS_DONE;
	step.bytes = FLIGHT_BYTES;
	make_flight(s->psk, CLIENT_FINISHED, step.data);
	memcpy(step.send.key, s->psk, sizeof(step.send.key));
}

/* Return: @step has become an answer. */
static bool compute(void)
{
	struct session *s = &sessions[step.slot];

	if (step.step == ASH_CTL_TLS_CANCEL) {
		s->open = false;
		km_count.tls_cancelled++;
		return false;
	}
	if (step.step == ASH_CTL_TLS_INPUT) {
		take_input(s);
		return true;
	}
	if (s->open)
		sim_fail(&km_world, "agent", "the session in slot %u was never ended", step.slot);
	*s = (struct session){.open = true};
	memcpy(s->psk, step.psk, sizeof(s->psk));
	step.step = ASH_CTL_TLS_CONTINUE;
	step.bytes = FLIGHT_BYTES;
	make_flight(s->psk, CLIENT_HELLO, step.data);
	return true;
}

/* An answer comes one look after its step, so that the link may close in between. */
static void look(struct sim_event *event)
{
	bool late;

	if (!frozen && step.id && ask_tls_agent_answer(&step) == -EINVAL)
		sim_fail(&km_world, "agent", "the module refuses an answer");
	if (!frozen && !(ask_tls_agent_take(&step) && compute()))
		step.id = 0;
	late = !frozen && step.id && km_plan.fault_ms && km_chance(30);
	sim_in(&km_world, event, km_below(late ? LATE_NS : 2 * LOOK_NS));
}

void km_tls_agent_leave(void)
{
	if (!km_plan.encrypted)
		return;
	frozen = true;
	if (km_chance(500))
		return;
	ask_tls_agent_detach();
	memset(sessions, 0, sizeof(sessions));
	step.id = 0;
	km_count.tls_agent_ended++;
}

void km_tls_agent_return(void)
{
	if (!km_plan.encrypted)
		return;
	frozen = false;
	ask_tls_agent_attach();
	looks.fn = look;
	sim_in(&km_world, &looks, LOOK_NS);
}

void km_tls_agent_free(void)
{
	sim_cancel(&km_world, &looks);
	for (u32 i = 0; i < ask_worker_count(); i++) {
		km_count.tls_handshakes += ask_worker(i)->tls.handshakes;
		km_count.tls_renewals += ask_worker(i)->tls.renewals;
	}
}
