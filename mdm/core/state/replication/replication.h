/* SPDX-License-Identifier: MIT */
/* Lookups in the replicated state of peers and replication groups, and peer tokens. */
#ifndef ASHLAR_MDM_CORE_STATE_REPLICATION_H
#define ASHLAR_MDM_CORE_STATE_REPLICATION_H

#include "common/map/replication/replication.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/state.h"

#define MDM_PEER_TOKEN_TEXT 1024

/* These return NULL if there is none. */
Pb__Peer *mdm_remote(const struct mdm_state *st, uint64_t id);
Pb__Peer *mdm_remote_named(const struct mdm_state *st, const char *name);
Pb__Peer *mdm_remote_of_system(const struct mdm_state *st, const ProtobufCBinaryData *system);
Pb__ReplicationGroup *mdm_group_named(const struct mdm_state *st, const char *name);

const char *mdm_group_peer_name(const struct mdm_state *st, const Pb__ReplicationGroup *g);
/* The newest point of the target, as far as this cluster knows. */
const Pb__RecoveryPoint *mdm_group_recoverable(const Pb__ReplicationGroup *g);

struct ash_error mdm_check_peer_addresses(char *const *addresses, size_t count);
/* @remote: system, key, secret and addresses. Returns @text. */
const char *mdm_peer_token_format(const Pb__Peer *remote, char text[MDM_PEER_TOKEN_TEXT]);
/* The same fields, for ash_pb_free(); NULL if @token is malformed. */
Pb__Peer *mdm_peer_token_parse(const ProtobufCBinaryData *token);

#endif
