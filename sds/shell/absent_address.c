// SPDX-License-Identifier: MIT
#include "sds/shell/absent_address.h"

#include <string.h>

#include "common/io/host/sock.h"
#include "sds/shell/saved_map.h"

static bool equals(const ProtobufCBinaryData *bytes, const uint8_t to[16])
{
	return bytes->len == 16 && memcmp(bytes->data, to, 16) == 0;
}

static bool has_extra_address(const Pb__Sds *sds)
{
	for (size_t i = 0; i < sds->n_extra_addresses; i++) {
		struct ash_endpoint at = {0};

		if (sds->extra_addresses[i]->ip.len != sizeof(at.ip))
			continue;
		memcpy(at.ip, sds->extra_addresses[i]->ip.data, sizeof(at.ip));
		if (!ash_sock_check_local(&at))
			return true;
	}
	return false;
}

void sds_allow_absent_address(const char *state_dir, const uint8_t uuid[16],
			      const struct ash_endpoint *listen)
{
	Pb__Map *saved = ash_sock_check_local(listen) ? sds_saved_map_read(state_dir) : NULL;

	for (size_t i = 0; saved && i < saved->n_sdss; i++) {
		const Pb__Sds *sds = saved->sdss[i];

		if (equals(&sds->uuid, uuid) && sds->n_endpoints &&
		    equals(&sds->endpoints[0]->ip, listen->ip) && has_extra_address(sds))
			ash_sock_allow_absent(listen);
	}
	pb__map__free_unpacked(saved, NULL);
}
