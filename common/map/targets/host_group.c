// SPDX-License-Identifier: MIT
#include "common/map/targets/host_group.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

struct network {
	int family;
	uint8_t address[16];
	unsigned long bits;
};

static int compare_id(const void *key, const void *element)
{
	uint64_t a = *(const uint64_t *)key, b = (*(Pb__HostGroup *const *)element)->id;

	return (a > b) - (a < b);
}

Pb__HostGroup *ash_host_group(const Pb__Targets *t, uint64_t id)
{
	Pb__HostGroup **found;

	if (!t->n_groups)
		return NULL;
	found = bsearch(&id, t->groups, t->n_groups, sizeof(void *), compare_id);
	return found ? *found : NULL;
}

Pb__Publication *ash_publication_target(const Pb__Targets *t, const Pb__Publication *pub)
{
	const Pb__HostGroup *group = ash_host_group(t, pub->host_group);

	return group ? group->target : (Pb__Publication *)pub;
}

static bool parse_network(const char *text, struct network *ret_network)
{
	const char *slash = strchr(text, '/');
	size_t digits = slash ? strspn(slash + 1, "0123456789") : 0;
	char host[INET6_ADDRSTRLEN];

	if (!digits || digits > 3 || slash[1 + digits] || slash - text >= INET6_ADDRSTRLEN)
		return false;
	snprintf(host, sizeof(host), "%.*s", (int)(slash - text), text);
	ret_network->family = strchr(host, ':') ? AF_INET6 : AF_INET;
	ret_network->bits = strtoul(slash + 1, NULL, 10);
	return inet_pton(ret_network->family, host, ret_network->address) == 1 &&
	       ret_network->bits <= (ret_network->family == AF_INET ? 32 : 128);
}

bool ash_network_is_valid(const char *network)
{
	struct network parsed;

	return parse_network(network, &parsed);
}

static bool network_contains(const char *text, const char *host)
{
	uint8_t address[16];
	struct network n;

	if (!parse_network(text, &n) || inet_pton(n.family, host, address) != 1)
		return false;
	for (unsigned long bit = 0; bit < n.bits; bit++)
		if ((address[bit / 8] ^ n.address[bit / 8]) & 0x80 >> bit % 8)
			return false;
	return true;
}

bool ash_host_group_uses(const Pb__HostGroup *group, uint64_t sdc, const Pb__Portal *portal)
{
	bool on_node, in_network;

	if (!group)
		return true;
	on_node = !group->n_nodes;
	in_network = !group->n_networks;
	for (size_t i = 0; !on_node && i < group->n_nodes; i++)
		on_node = group->nodes[i] == sdc;
	for (size_t i = 0; !in_network && i < group->n_networks; i++)
		in_network = network_contains(group->networks[i], portal->host);
	return on_node && in_network && portal->protocol == group->target->protocol;
}
