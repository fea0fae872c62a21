// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/commands.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"name", ASH_ATTR_NAME, "Unique among SDSs", .flags = ASH_ATTR_REQUIRED,
	 .option = "name", .stored = "name", .input = "sds_add.name", .patch = "rename.name"},
	{"protection_domain_id", ASH_ATTR_ID, "Its protection domain", .flags = ASH_ATTR_REQUIRED,
	 .refers = "protection-domain", .stored = "domain", .input = "sds_add.domain"},
	{"fault_set_id", ASH_ATTR_ID,
	 "Null if it is its own fault unit. To join one that mirrors its data, it must be in maintenance",
	 .flags = ASH_ATTR_NULLABLE, .refers = "fault-set", .stored = "fault_set",
	 .input = "sds_add.fault_set", .patch = "sds_fault_set.fault_set"},
	{"address", ASH_ATTR_TEXT, "IP[:PORT] of its --advertise or --listen; without a port, 7072",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_FILTER, .min = 1, .max = 63,
	 .option = "address", .stored = "control_address", .input = "sds_add.control_address"},
	{"ram_cache_bytes", ASH_ATTR_NUMBER, "Size of the SDS's RAM read cache; 0 for none",
	 ASH_UNIT_BYTES, .max = 1ull << 40, ASH_DEFAULT(0), .feature = ASH_GATE_CACHES,
	 .option = "ram", .stored = "ram_cache_bytes", .patch = "cache_set.ram_bytes",
	 .present = "cache_set.has_ram", .label = "RAM cache"},
	{0},
};

const struct ash_attr_table ash_sds_table = {
	"sds", "sdss", "A data server: an ashlar-sds daemon with its devices",
	&pb__sds__descriptor, NULL, attrs};

static const struct ash_attr address_attrs[] = {
	{"sds_id", ASH_ATTR_ID, "The SDS, which must have registered", .flags = ASH_ATTR_REQUIRED,
	 .refers = "sds", .stored = "sds", .input = "sds_address.sds"},
	{"address", ASH_ATTR_TEXT, "IP[:PORT]; without a port, that of the primary address",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_BY_CODE | ASH_ATTR_FILTER, .min = 1, .max = 63,
	 .option = "address"},
	{"role", ASH_ATTR_CHOICE, "Who connects to it", .choices = "both|sdc|sds|none", ASH_DEFAULT(0),
	 .option = "role", .stored = "address.role", .input = "sds_address.address.role",
	 .patch = "sds_address.address.role"},
	{0},
};

const struct ash_attr_table ash_sds_address_table = {
	"sds-address", "sds-addresses",
	"An address of an SDS. One that is removed and added again has the same id",
	&pb__cmd_sds_address__descriptor, NULL, address_attrs};
/* clang-format on */
