/* SPDX-License-Identifier: MIT */
/*
 * The connection to ashlar-helper, for the agent and for root. It carries one request: a line of
 * text (server/helper/request.h), then any payload until the end of the stream. The reply is a
 * packed pb.AgentResult, also until the end of the stream. Blocking.
 */
#ifndef ASHLAR_SERVER_LINK_LINK_H
#define ASHLAR_SERVER_LINK_LINK_H

#include <stdbool.h>

#include "common/base/err.h"
#include "proto/mgmt/agent.pb-c.h"

#define SERVER_HELPER_SOCKET "/run/ashlar/helper.sock"
#define SERVER_AGENT_ACCOUNT "ashlar-agent"
#define SERVER_STATE_ROOT "/var/lib/ashlar"
#define SERVER_AGENT_DIR SERVER_STATE_ROOT "/server"
#define SERVER_MEMBERS_FILE "members" /* in that directory: the MDMs that the agent has learned */
#define SERVER_MDM_BACKUP_FILE "mdm-backup" /* likewise */
#define SERVER_GATEWAY_TLS_DIR "/etc/ashlar/gateway"
#define SERVER_GATEWAY_CERTIFICATE SERVER_GATEWAY_TLS_DIR "/cert.pem"
#define SERVER_BUNDLE_MAX_BYTES (256U << 20)

/**
 * server_helper_call() - one request.
 * @payload: descriptors whose remaining contents follow @line; ends with -1. May be NULL.
 * @ret_result: on success, the reply; free it with ash_pb_free(). May be NULL.
 */
struct ash_error server_helper_call(const char *line, const int *payload,
				    Pb__AgentResult **ret_result);
/* @part: "services", "health" or "disks". Never NULL: a failure is in its field error. */
Pb__Inventory *server_helper_inspect(const char *part);

/* Return: 0 or -errno. */
int server_write_all(int fd, const void *data, size_t bytes);

#endif
