// SPDX-License-Identifier: MIT
#include "sdc/agent/paths.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>

#include "common/base/clean.h"
#include "common/io/endpoint.h"
#include "proto/uapi/ashlar_ctl.h"

_Static_assert(ASH_ADDRESSES_MAX <= ASH_CTL_ADDRESSES_MAX, "the ioctl holds all addresses");

bool paths_supported(int ctl)
{
	struct ash_ctl_paths query = {0};

	return ioctl(ctl, ASH_CTL_PATHS, &query) == 0 || (errno != ENOTTY && errno != EBADF);
}

static void describe(const struct ash_map_sds *sds, struct ash_ctl_addresses *to)
{
	/* The map lists additional addresses for the first reactor only. */
	for (unsigned i = 0; to->reactor == 0 && i < sds->addresses; i++) {
		const struct ash_address *from = &sds->address[i];
		struct ash_ctl_address address = {.port = from->port,
						  .role = from->role,
						  .transports =
							  from->transports & ASH_TRANSPORTS_ALL};

		memcpy(address.ip, from->ip, sizeof(address.ip));
		if (address.port && address.transports && address.role <= ASH_ROLE_NONE)
			to->address[to->count++] = address;
	}
	if (to->count || !sds->endpoint[to->reactor].port)
		return;
	memcpy(to->address[0].ip, sds->endpoint[to->reactor].ip, sizeof(to->address[0].ip));
	to->address[0].port = sds->endpoint[to->reactor].port;
	to->address[0].transports = ASH_TRANSPORT_TCP;
	to->count = 1;
}

int paths_send(int ctl, const struct ash_map *map, enum ash_transport_mode mode)
{
	for (const struct ash_map_sds *sds = ash_map_next_sds(map, 0); sds;
	     sds = ash_map_next_sds(map, sds->id))
		for (unsigned reactor = 0; reactor < sds->endpoints; reactor++) {
			struct ash_ctl_addresses in = {.sds = sds->id,
						       .reactor = (uint16_t)reactor,
						       .mode = (uint8_t)mode};

			describe(sds, &in);
			if (in.count && ioctl(ctl, ASH_CTL_ADDRESSES, &in))
				return -errno;
		}
	return 0;
}

static int compare_paths(const void *left, const void *right)
{
	const struct ash_ctl_path *a = left;
	const struct ash_ctl_path *b = right;
	int by_address = memcmp(a->ip, b->ip, sizeof(a->ip));

	if (a->sds != b->sds)
		return a->sds < b->sds ? -1 : 1;
	if (a->queue != b->queue)
		return a->queue - b->queue;
	return by_address ? by_address : a->transport - b->transport;
}

static void print_path(const struct ash_ctl_path *p)
{
	struct ash_endpoint endpoint = {.port = p->port};
	char address[64];

	memcpy(endpoint.ip, p->ip, sizeof(endpoint.ip));
	printf("%-6llu %-5u %-24s %-9s %-10s %-6s %15llu %15llu %s\n", p->sds, p->queue,
	       ash_endpoint_text(&endpoint, address, sizeof(address)),
	       ash_transport_text(p->transport), ash_path_state_text(p->state),
	       p->active ? "yes" : "no", p->sent_bytes, p->received_bytes,
	       p->fault ? ash_path_fault_text(p->fault) : "-");
}

int paths_print(int ctl)
{
	struct ash_ctl_paths query = {0};
	struct ash_ctl_path *paths = NULL;

	do {
		free(paths);
		query.room = query.count + ASH_PATHS_MAX;
		paths = ash_xcalloc(query.room, sizeof(*paths));
		query.paths = (uintptr_t)paths;
		if (ioctl(ctl, ASH_CTL_PATHS, &query)) {
			int err = -errno;

			free(paths);
			return err;
		}
	} while (query.count > query.room);
	qsort(paths, query.count, sizeof(*paths), compare_paths);
	printf("%-6s %-5s %-24s %-9s %-10s %-6s %15s %15s %s\n", "SDS", "QUEUE", "ADDRESS",
	       "TRANSPORT", "STATE", "ACTIVE", "SENT_BYTES", "RECEIVED_BYTES", "FAULT");
	for (uint32_t i = 0; i < query.count; i++)
		print_path(&paths[i]);
	free(paths);
	return 0;
}
