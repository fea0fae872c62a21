/* SPDX-License-Identifier: MIT */
/* Look-ups in the replicated daemon records and holds. Results are borrowed. */
#ifndef ASHLAR_MDM_CORE_STATE_SERVERS_H
#define ASHLAR_MDM_CORE_STATE_SERVERS_H

#include "mdm/core/state/state.h"

#define MDM_DAEMON(kind) PB__DAEMON_KIND__DAEMON_##kind
#define MDM_SERVER_OP(op) PB__SERVER_OP__SERVER_##op
#define MDM_HOLD_MAX_S (7 * 86400)

/* Never NULL. */
const Pb__ServerRecords *mdm_server_records(const struct mdm_state *st);
/* The index at which that record is, or belongs. */
size_t mdm_daemon_place(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id);
Pb__Daemon *mdm_daemon_record(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id);

bool mdm_hold_covers(const Pb__Hold *hold, Pb__DaemonKind kind, uint64_t id);
/* The hold that covers that SDS, MDM or target node, or NULL. */
Pb__Hold *mdm_hold_covering(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id);
/* The hold that was taken under that id, or NULL. */
Pb__Hold *mdm_hold(const struct mdm_state *st, uint64_t server);
/* Cluster time @unix_ms on the scale of pb.Hold.until_ms. */
int64_t mdm_hold_time(const struct mdm_state *st, uint64_t unix_ms);
/* ASH_E_IN_USE, with the advice to wait for @hold or release it. */
struct ash_error mdm_hold_refusal(const Pb__Hold *hold);
/* The number of the operation that has taken @hold, as text; NULL for an administrator's. */
const char *mdm_hold_operation(const Pb__Hold *hold);

#endif
