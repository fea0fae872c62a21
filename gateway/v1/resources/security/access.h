/* SPDX-License-Identifier: MIT */
/* Shared by the resources for users, API keys, sessions, security and the audit log. */
#ifndef ASHLAR_GATEWAY_V1_RESOURCES_ACCESS_H
#define ASHLAR_GATEWAY_V1_RESOURCES_ACCESS_H

#include "gateway/v1/v1.h"

extern const struct v1_resource v1_session, v1_user, v1_api_key, v1_security, v1_credential,
	v1_join_token, v1_exception, v1_audit_record, v1_syslog_server, v1_encryption;
extern const struct v1_resource v1_directory, v1_directory_grant;
extern const struct v1_operation v1_rotation, v1_revocation, v1_encryption_change;

/* The reply has an access list. NULL after setting the error response; else use ash_pb_free(). */
Pb__Reply *v1_access_list(struct v1_call *c, Pb__AccessList list);
Pb__Reply *v1_access_query(struct v1_call *c, Pb__AccessQuery *query);
/* A @prepare hook. The MDM cannot check a gateway-local user, and may be reached without TLS. */
bool v1_require_cluster_user(struct v1_call *c, Pb__Request *req);
/* Sets *@field, which is empty, to the canonical form of the input "address". */
bool v1_set_address(struct v1_call *c, char **field);
/* For objects that an address and a number identify. */
uint64_t v1_address_id(const char *address, uint64_t number);
void v1_set_bytes(ProtobufCBinaryData *field, const void *data, size_t bytes);

#endif
