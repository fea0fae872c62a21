/* SPDX-License-Identifier: MIT */
/* All that the storage core may use of this layer's features. */
#ifndef ASHLAR_MDM_CORE_STATE_HOOKS_H
#define ASHLAR_MDM_CORE_STATE_HOOKS_H

#include "common/base/identity.h"
#include "mdm/core/state/state.h"

/* ---------------------------------------------------------------- agents */

Pb__Agent *mdm_agent_named(const struct mdm_state *st, const char *name);
/* Never NULL. */
const Pb__Operations *mdm_operations(const struct mdm_state *st);
Pb__Operation *mdm_operation(const struct mdm_state *st, uint64_t id);
/* The unfinished operation that works on that SDS or device, or NULL. */
const Pb__Operation *mdm_operation_claiming(const struct mdm_state *st, uint64_t id);
/* The unfinished restart or upgrade, of which there is at most one; or NULL. */
const Pb__Operation *mdm_operation_rolling(const struct mdm_state *st);
#define MDM_DAEMON(kind) PB__DAEMON_KIND__DAEMON_##kind
#define MDM_SERVER_OP(op) PB__SERVER_OP__SERVER_##op
/* Never NULL. */
const Pb__ServerRecords *mdm_server_records(const struct mdm_state *st);
Pb__Daemon *mdm_daemon_record(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id);
bool mdm_hold_covers(const Pb__Hold *hold, Pb__DaemonKind kind, uint64_t id);
/* The hold that covers that SDS, MDM or target node, or NULL. */
Pb__Hold *mdm_hold_covering(const struct mdm_state *st, Pb__DaemonKind kind, uint64_t id);
/* The hold that was taken under that id, or NULL. */
Pb__Hold *mdm_hold(const struct mdm_state *st, uint64_t server);
/* ASH_E_IN_USE, with the advice to wait for @hold or release it. */
struct ash_error mdm_hold_refusal(const Pb__Hold *hold);

/* ---------------------------------------------------------------- classes */

/* Of a new snapshot or clone. */
static inline uint64_t mdm_inherited_class(const struct mdm_state *st, const Pb__Volume *source)
{
	return source->class_id ?: mdm_pool(st, source->pool)->default_class;
}

/* Field by field. Either may be NULL. */
Pb__Limits mdm_lower_limits(const Pb__Limits *a, const Pb__Limits *b);
/* Folds the volumes that the running command has changed, or whose mappings it has changed. */
void mdm_classes_settle(struct mdm_state *st);
/* Whether mdm_class_fold() would change nothing. */
bool mdm_class_is_folded(const struct mdm_state *st, const Pb__Volume *vol);

/* ---------------------------------------------------------------- drills */

#define MDM_DRILL_STATE(name) PB__DRILL_STATE__DRILL_##name
/* NULL if there is none. */
Pb__Drill *mdm_drill_running(const struct mdm_state *st);
/* For a restored state. */
bool mdm_drills_valid(const struct mdm_state *st);
bool mdm_drill_hits(const Pb__Drill *d, const Pb__Device *dev);
/* The running drill, if it is a rehearsal that is copying or dropping its copies; else NULL. */
const Pb__Drill *mdm_rehearsal_running(const struct mdm_state *st);
/* See pb.Device.rehearsed. */
bool mdm_is_rehearsed(const struct mdm_state *st, uint64_t device);
/* The grace period of its pool, unless it is the target of a tuning's fault. */
uint32_t mdm_device_grace_ms(const struct mdm_state *st, const Pb__Device *dev);

/* ---------------------------------------------------------------- replication */

/* Never NULL: empty until a daemon has been activated. */
const Pb__Replication *mdm_replication(const struct mdm_state *st);
/* These return NULL if there is none. */
Pb__ReplicationGroup *mdm_group(const struct mdm_state *st, uint64_t id);
Pb__ReplicationGroup *mdm_group_of_member(const struct mdm_state *st, uint64_t volume);
Pb__ReplicationGroup *mdm_group_of_snapshot(const struct mdm_state *st, uint64_t volume);

/* ---------------------------------------------------------------- security */

#define MDM_IP_TEXT 48
/* Never NULL. */
const Pb__Access *mdm_access(const struct mdm_state *st);
/* For apply only. */
void mdm_user_end_sessions(Pb__User *user);
/* For apply only. Copies @record. */
void mdm_audit_append(struct mdm_state *st, const Pb__AuditRecord *record);
bool mdm_data_secrets_valid(const struct mdm_state *st);
/* Requests a new secret for @domain, or for all if it is 0. @force: do not wait for stragglers. */
void mdm_data_rotate(struct mdm_state *st, uint64_t domain, bool force);
/* The holder has enrolled again. Its earlier keys stay invalid. */
void mdm_data_readmit(struct mdm_state *st, const Pb__Credential *credential);
/* @obj is being removed. */
void mdm_data_forget(struct mdm_state *st, int kind, const void *obj);

static inline Pb__SecurityMode mdm_security_mode(const struct mdm_state *st)
{
	return st->system ? st->system->security_mode : PB__SECURITY_MODE__SECURITY_OPEN;
}

/* Never NULL: empty until `ashlar security enable`. */
const Pb__Security *mdm_security(const struct mdm_state *st);
/* The valid credential of an SDS or SDC, else a revoked one, else NULL. */
Pb__Credential *mdm_credential_of(const struct mdm_state *st, enum ash_identity_kind kind,
				  const uint8_t uuid[16]);
/* The same by name. An SDS or SDC in the map goes by its name there. */
Pb__Credential *mdm_credential_named(const struct mdm_state *st, enum ash_identity_kind kind,
				     const char *name);

/* ---------------------------------------------------------------- targets */

/* Never NULL. */
const Pb__Targets *mdm_targets(const struct mdm_state *st);
Pb__Publication *mdm_publication(const struct mdm_state *st, uint64_t volume);
/* The same, but @volume may also be the publication's reservation volume. */
Pb__Publication *mdm_publication_using(const struct mdm_state *st, uint64_t volume);

/* ---------------------------------------------------------------- tenants */

/* False if @object is NULL. The operator sees everything. */
bool mdm_tenant_sees(const struct mdm_state *st, uint64_t tenant, int kind, const void *object);
/* mdm_find_name() among the objects that @tenant sees. */
void *mdm_tenant_find_name(const struct mdm_state *st, uint64_t tenant, int kind, const char *name,
			   uint64_t domain, bool *ret_many);
/* Whether writable snapshots count in the quotas of @tenant from their creation. */
bool mdm_charges_snapshots(const struct mdm_state *st, uint64_t tenant);

#endif
