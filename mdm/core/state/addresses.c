// SPDX-License-Identifier: MIT
/* Looks up and validates the addresses of an SDS. */
#include <string.h>

#include "common/base/address.h"
#include "mdm/core/state/addresses.h"

int mdm_address_find(const Pb__Sds *sds, const ProtobufCBinaryData *ip, uint32_t port)
{
	for (size_t i = 0; ip->len == 16 && i < ash_sds_address_count(sds); i++) {
		Pb__SdsAddress address = ash_sds_address_at(sds, i);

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
