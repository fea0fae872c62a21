// SPDX-License-Identifier: MIT
/* The PSK identity of NVMe/TCP, which a peer sends before it has authenticated, and its lookup. */
#include "sdt/core/nvme/nvme_int.h"
#include "sdt/core/nvme/psk.h"
#include "tests/fuzz/fuzz.h"

#define NAME_8 "nnnnnnnn"
#define NAME_72 NAME_8 NAME_8 NAME_8 NAME_8 NAME_8 NAME_8 NAME_8 NAME_8 NAME_8
#define LONGEST_NAME "nqn.max" NAME_72 NAME_72 NAME_72
#define GRANTS (sizeof(grants) / sizeof(*grants))

_Static_assert(sizeof(LONGEST_NAME) == SDT_NAME_MAX + 1, "the longest NQN");

static const struct grant {
	const char *host, *subsystem, *key;
} grants[] = {
	{"nqn.psk-test-host", "nqn.psk-test-subsys",
	 "NVMeTLSkey-1:01:VRLbtnN9AQb2WXW3c9+wEf/DRLz0QuLdbYvEhwtdWwNf9LrZ:"},
	{"nqn.psk-test-host", "nqn.second",
	 "NVMeTLSkey-1:00:AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAACtVQoZ:"},
	{LONGEST_NAME, LONGEST_NAME,
	 "NVMeTLSkey-1:01:MDAxMTIyMzM0NDU1NjY3Nzg4OTlhYWJiY2NkZGVlZmZwJEiQ:"},
};

struct subsystem {
	struct sdt_target target;
	Pb__Publication pub;
	Pb__Initiator host, *hosts[1];
};

static void publish(struct sdt_node *node, struct subsystem *s, const struct grant *grant)
{
	*s = (struct subsystem){.target.pub = &s->pub,
				.pub = PB__PUBLICATION__INIT,
				.host = PB__INITIATOR__INIT,
				.hosts = {&s->host}};
	s->host.name = (char *)grant->host;
	s->host.secret = (ProtobufCBinaryData){ASH_TLS_KEY_TEXT_BYTES, (uint8_t *)grant->key};
	s->pub.protocol = PB__TARGET_PROTOCOL__TARGET_NVME_TCP;
	s->pub.target_name = (char *)grant->subsystem;
	s->pub.initiators = s->hosts;
	s->pub.n_initiators = 1;
	ash_list_push_back(&node->targets, &s->target.link);
}

static bool is_granted(const struct sdt_tls_peer *peer)
{
	for (const struct grant *g = grants; g < grants + GRANTS; g++)
		if (!strcmp(peer->host, g->host) && !memcmp(peer->key, g->key, sizeof(peer->key)) &&
		    (!strcmp(peer->subsystem, g->subsystem) ||
		     !strcmp(peer->subsystem, NVME_DISCOVERY_NQN)))
			return true;
	return false;
}

/* No two texts stand for the same identity. */
static void check_round_trip(const struct nvme_psk_identity *id, const uint8_t *data, size_t size)
{
	char text[sizeof(*id) + 16];
	bool digest = *id->digest;
	int bytes = snprintf(text, sizeof(text), "NVMe%dR01 %s %s%s%s", digest, id->host,
			     id->subsystem, digest ? " " : "", id->digest);

	FUZZ_CHECK(*id->host && *id->subsystem);
	FUZZ_CHECK((size_t)bytes == size && !memcmp(text, data, size));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct subsystem subsystems[GRANTS];
	struct nvme_psk_identity id;
	uint8_t psk[NVME_PSK_BYTES];
	struct sdt_tls_peer peer;
	struct sdt_node node;

	if (nvme_psk_identity_parse(data, size, &id))
		return 0;
	check_round_trip(&id, data, size);
	ash_list_init(&node.targets);
	for (size_t i = 0; i < GRANTS; i++)
		publish(&node, &subsystems[i], &grants[i]);
	for (unsigned attempt = 0; !nvme_psk_find(&node, &id, attempt, &peer, psk); attempt++) {
		FUZZ_CHECK(attempt < 2 * GRANTS && is_granted(&peer));
		FUZZ_CHECK(!strcmp(peer.host, id.host) && !strcmp(peer.subsystem, id.subsystem));
	}
	return 0;
}
