// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/access.pb-c.h"

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"address", ASH_ATTR_TEXT, "The IP address from which the caller connects",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_BY_CODE | ASH_ATTR_FILTER, .min = 2,
	 .max = ASH_IP_TEXT_MAX, .option = "address", .stored = "address"},
	{"role", ASH_ATTR_CHOICE, "Admit commands of this role", .flags = ASH_ATTR_NULLABLE,
	 .choices = "|Monitor|FrontendConfig|BackendConfig|Configure", .option = "role",
	 .stored = "role", .input = "/access.exception.role"},
	{"sdc_id", ASH_ATTR_ID, "Admit this client instead", .flags = ASH_ATTR_NULLABLE,
	 .refers = "sdc", .option = "sdc", .stored = "sdc", .input = "/access.exception.sdc"},
	{0},
};

const struct ash_attr_table ash_exception_table = {
	"exception", "exceptions",
	"Admits a caller without credentials. Its id follows from its address and client",
	&pb__access_exception__descriptor, NULL, attrs};
/* clang-format on */
