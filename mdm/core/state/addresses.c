// SPDX-License-Identifier: MIT
/* Looks up and validates the addresses of an SDS. */
#include <string.h>

#include "common/base/address.h"
#include "mdm/core/state/addresses.h"

size_t mdm_address_count(const Pb__Sds *sds)
{
	return sds->n_endpoints ? 1 + sds->n_extra_addresses : 0;
}

Pb__SdsAddress mdm_address_at(const Pb__Sds *sds, size_t index)
{
	Pb__SdsAddress primary = PB__SDS_ADDRESS__INIT;

	if (index)
		return *sds->extra_addresses[index - 1];
	primary.ip = sds->endpoints[0]->ip;
	primary.port = sds->endpoints[0]->port;
	primary.role = sds->primary_role;
	primary.transports = sds->primary_rdma ? ASH_TRANSPORTS_ALL : ASH_TRANSPORT_TCP;
	return primary;
}

int mdm_address_find(const Pb__Sds *sds, const ProtobufCBinaryData *ip, uint32_t port)
{
	for (size_t i = 0; ip->len == 16 && i < mdm_address_count(sds); i++) {
		Pb__SdsAddress address = mdm_address_at(sds, i);

		if (address.port == port && mdm_bytes_equal(&address.ip, ip))
			return (int)i;
	}
	return -1;
}

const Pb__Sds *mdm_extra_address_owner(const struct mdm_state *st, const char *text)
{
	char own[ASH_ADDRESS_TEXT];

	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		for (size_t i = 0; i < sds->n_extra_addresses; i++) {
			const Pb__SdsAddress *extra = sds->extra_addresses[i];

			if (strcmp(ash_address_text(extra->ip.data, extra->port, own), text) == 0)
				return sds;
		}
	return NULL;
}

bool mdm_address_valid(const Pb__SdsAddress *address)
{
	return address && address->ip.len == 16 && address->port <= UINT16_MAX &&
	       (unsigned)address->role <= ASH_ROLE_NONE &&
	       address->transports <= ASH_TRANSPORTS_ALL;
}

bool mdm_addresses_valid(const Pb__Sds *sds)
{
	for (size_t i = 0; i < sds->n_extra_addresses; i++)
		if (!mdm_address_valid(sds->extra_addresses[i]))
			return false;
	return sds->n_extra_addresses < ASH_ADDRESSES_MAX;
}
