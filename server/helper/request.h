/* SPDX-License-Identifier: MIT */
/*
 * The requests of ashlar-helper. Their sender is not trusted. None has a flag, a command or a
 * unit name, and the one path is never opened:
 *
 *   inspect services|health|disks
 *   bundle
 *   enable sds|mdm|tie-breaker|gateway [TOKEN]
 *   enable sdc|export-auth|sdt|sdr|snmp TOKEN GUID|- IP|-
 *   restart ROLE INSTANCE
 *   locate PATH                  in hexadecimal
 *   wipe TAG
 *   install MANIFEST_BYTES       followed by the manifest, its signature and the package
 */
#ifndef ASHLAR_SERVER_HELPER_REQUEST_H
#define ASHLAR_SERVER_HELPER_REQUEST_H

#include "common/base/uuid.h"
#include "common/map/agents/agent_roles.h"
#include "common/tls/token.h"
#include "server/link/settings.h"

#define HELPER_LINE_MAX_BYTES 1024
#define HELPER_INSTANCE_DIGITS 32

enum helper_verb {
	HELPER_INSPECT,
	HELPER_BUNDLE,
	HELPER_ENABLE,
	HELPER_RESTART,
	HELPER_LOCATE,
	HELPER_WIPE,
	HELPER_INSTALL
};

/* Each part includes those before it. Only the last one reads the disks. */
enum helper_part { HELPER_SERVICES, HELPER_HEALTH, HELPER_DISKS };

/**
 * struct helper_request
 * @token: of the role's kind; its kind is 0 if there is none.
 * @guid, @listen: of an optional role, or empty. An IPv6 address is in brackets.
 */
struct helper_request {
	enum helper_verb verb;
	enum helper_part part;
	Pb__AgentRole role;
	bool tie_breaker;
	struct ash_token token;
	char guid[ASH_UUID_TEXT], listen[SERVER_HOST_TEXT];
	char instance[HELPER_INSTANCE_DIGITS + 1];
	size_t manifest_bytes;
	char path[HELPER_LINE_MAX_BYTES / 2];
	uint64_t disk_tag;
};

/* @line: any @bytes, without the line feed. Return: ok or ASH_E_INVALID. */
struct ash_error helper_request_parse(const char *line, size_t bytes,
				      struct helper_request *ret_request);

#endif
