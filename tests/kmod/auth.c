// SPDX-License-Identifier: MIT
/* Authentication in runs with odd seeds: rotating keys, and the modelled servers' proofs. */
#include "tests/kmod/module.h"

#define FIRST_GENERATION 2

static uint64_t newest; /* 0: the run does not authenticate */

static void key_of(unsigned sds, uint64_t generation, uint8_t ret_key[ASH_AUTH_KEY_BYTES])
{
	memset(ret_key, (int)sds, ASH_AUTH_KEY_BYTES);
	memcpy(ret_key, &generation, sizeof(generation));
}

static void tell_keys(void)
{
	km_tls_draw_policy();
	for (unsigned sds = km_plan.away + KM_SERVERS; newest && sds; sds--) {
		struct ash_ctl_keys in = {.sds = sds,
					  .generation = {newest, newest - 1},
					  .flags = ASH_CTL_KEYS_REQUIRED | km_tls_key_flags()};

		key_of(sds, newest, in.key[0]);
		key_of(sds, newest - 1, in.key[1]);
		if (ask_keys_set(&in))
			sim_fail(&km_world, "agent", "the module refuses keys");
	}
}

void km_auth_start(void)
{
	newest = km_world.seed % 2 || km_plan.encrypted ? FIRST_GENERATION : 0;
	tell_keys();
}

void km_auth_rotate(void)
{
	newest += newest != 0;
	tell_keys();
}

uint32_t km_auth_challenge(struct km_end *end, const uint8_t *request, uint32_t bytes,
			   struct ash_wire_auth_hello *ret_reply)
{
	uint8_t nonce[ASH_AUTH_NONCE_BYTES] = {0};
	struct ash_auth_offer selected = {0};
	struct ash_hello hello = end->hello;
	uint8_t key[ASH_AUTH_KEY_BYTES];
	struct ash_auth_offer offer;

	if (!ash_auth_offer_decode(&hello, request, bytes, &offer) ||
	    !offer.generation[0] != !newest) {
		sim_fail(&km_world, "protocol", "HELLO does not offer the installed keys");
	} else if (newest) {
		selected.generation[0] = offer.generation[km_below(ASH_AUTH_GENERATIONS)];
		get_random_bytes(nonce, sizeof(nonce));
	}
	hello.sender_kind = ASH_SENDER_SDS;
	hello.sender = end->sds;
	if (end->sds == KM_OLDER_SDS)
		hello.features &= ~ASH_FEATURE_LIST_USED;
	bytes = ash_auth_hello_encode(hello, &selected, nonce, ret_reply);
	key_of(end->sds, selected.generation[0], key);
	if (selected.generation[0])
		ash_auth_prove(key, request, ret_reply, &end->proofs);
	if (hello.features & ASH_FEATURE_ENCRYPT) {
		ash_auth_transcript_mac(key, ASH_AUTH_LABEL_TLS, request, ret_reply, end->psk);
		end->tls = KM_TLS_AGREED;
	}
	return bytes;
}
