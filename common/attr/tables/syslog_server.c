// SPDX-License-Identifier: MIT
#include "common/attr/tables.h"
#include "proto/mgmt/access.pb-c.h"

#define SYSLOG_PORT 514
#define FACILITY_LOCAL0 16

/* clang-format off */
static const struct ash_attr attrs[] = {
	{"address", ASH_ATTR_TEXT, "Its IP address",
	 .flags = ASH_ATTR_REQUIRED | ASH_ATTR_BY_CODE | ASH_ATTR_FILTER, .min = 2,
	 .max = ASH_IP_TEXT_MAX, .option = "address", .stored = "address"},
	{"port", ASH_ATTR_NUMBER, "Its port", .flags = ASH_ATTR_ALWAYS_SENT, .min = 1,
	 .max = UINT16_MAX, ASH_DEFAULT(SYSLOG_PORT), .option = "address", .stored = "port",
	 .input = "/access.syslog.port"},
	{"protocol", ASH_ATTR_CHOICE, "The transport", .flags = ASH_ATTR_ALWAYS_SENT,
	 .choices = "udp|tcp", ASH_DEFAULT(1), .option = "protocol", .stored = "tcp",
	 .input = "/access.syslog.tcp"},
	{"facility", ASH_ATTR_NUMBER, "The syslog facility; 16 is local0",
	 .flags = ASH_ATTR_ALWAYS_SENT, .min = 1, .max = 23, ASH_DEFAULT(FACILITY_LOCAL0),
	 .option = "facility", .stored = "facility", .input = "/access.syslog.facility"},
	{0},
};

const struct ash_attr_table ash_syslog_server_table = {
	"syslog-server", "syslog-servers",
	"Receives events and audit records. Its id follows from its address and port",
	&pb__syslog_target__descriptor, NULL, attrs};
/* clang-format on */
