// SPDX-License-Identifier: MIT
/*
 * Both ends of the data-path handshake, and the keys from the MDM. The input is a sequence of
 * messages: op, status, length, payload. Without the key, none may complete a handshake.
 */
#include "tests/fuzz/fuzz.h"
#include "tests/unit/sds/auth_rig.h"

#define PREFIX_BYTES 3

static void fuzz_keyring(const uint8_t *data, size_t size)
{
	Pb__DataKeys *pushed = pb__data_keys__unpack(NULL, size, data);
	struct ash_keyring ring = {0};
	struct ash_auth_keys keys;

	if (pushed && !ash_keyring_update(&ring, pushed) && pushed->n_domains) {
		ash_keyring_get(&ring, pushed->domains[0]->domain, &keys);
		FUZZ_CHECK(keys.offer.generation[0] > keys.offer.generation[1]);
	}
	ash_keyring_done(&ring);
	pb__data_keys__free_unpacked(pushed, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static const struct ash_auth_offer offer = {.generation = {6, 5}};
	static struct auth_rig rig;
	struct rig_caller caller;

	if (!rig.s) {
		rig_init(&rig);
		rig_set_keys(&rig, (struct rig_keys){.offer = offer});
	}
	fuzz_keyring(data, size);
	rig_connect(&rig, &caller, rig_keys_of(RIG_SDC, offer), 1);
	caller.handshake.keys.required = true;
	while (size >= PREFIX_BYTES && size - PREFIX_BYTES >= data[2]) {
		struct ash_hdr h = {.op = data[0], .status = data[1], .length = data[2]};
		const uint8_t *payload = data + PREFIX_BYTES;

		rig_send(&caller, h, payload);
		FUZZ_CHECK(caller.conn.unverified && !rig.s->map_wanted);
		h.flags = ASH_F_REPLY;
		FUZZ_CHECK(ash_handshake_check(&caller.handshake, &h, payload, h.length) !=
			   ASH_HANDSHAKE_OK);
		data = payload + h.length;
		size -= PREFIX_BYTES + h.length;
	}
	caller.conn.events->on_down(&caller.conn, 0);
	FUZZ_CHECK(!rig.s->network->unverified_count && !rig.s->senders_idle_count &&
		   !ash_bufs_in_use(rig.port.bufs));
	return 0;
}
