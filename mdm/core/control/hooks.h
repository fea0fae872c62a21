/* SPDX-License-Identifier: MIT */
/* All that the storage core may use of this layer's features. */
#ifndef ASHLAR_MDM_CORE_CONTROL_HOOKS_H
#define ASHLAR_MDM_CORE_CONTROL_HOOKS_H

#include "mdm/core/control/control.h"

/* ---------------------------------------------------------------- agents */

/* The answer to the query "agents". */
void agents_list(struct mdm_service *svc, Pb__QueryReply *q);
/* Sets s->why of an unreachable member, if its agent knows more. */
void server_health_explain_mdm(struct mdm_service *svc, Pb__MdmStatus *s);
/* A copy of a process's report with bounded, printable texts. NULL for NULL. */
Pb__Machine *census_clean_report(const Pb__Machine *report);
/* Sets q->servers. */
void servers_report(struct mdm_service *svc, Pb__QueryReply *q);

/* ---------------------------------------------------------------- backups */

void backups_tick(struct mdm_service *svc, uint64_t unix_s);
/*
 * Why the next round of its policy goes without @vol; code 0 if it does not. @pools starts empty,
 * and caches results for the round's other volumes.
 */
struct ash_error backups_omit(struct mdm_service *svc, const Pb__Volume *vol, bool is_retry,
			      struct ash_htab *pools);
/* The snapshots for a requested backup could not be taken. */
void backups_missed(struct mdm_service *svc, uint64_t policy, const char *error);
/* Adds the targets and jobs to @q. */
void backups_list(struct mdm_service *svc, Pb__QueryReply *q);
void backups_list_restores(struct mdm_service *svc, Pb__QueryReply *q);
/* Of @target, or with 0 of all. Has the daemon list those that are outdated. */
struct ash_error backups_list_catalogs(struct mdm_service *svc, uint64_t target, Pb__QueryReply *q);

/* ---------------------------------------------------------------- caches */

/* The end of the reason for a device that needs a cache which was removed by force. */
void media_health_former_cache(const struct mdm_state *st, const Pb__Device *dev, char *text,
			       size_t room);
/* After @from was copied to the device's record: keeps its cache counters and proposes any news. */
void media_reports_take(struct mdm_service *svc, const Pb__Device *dev,
			const Pb__DeviceStats *from);

/* ---------------------------------------------------------------- classes */

/* @report may be NULL. */
void service_levels_take(struct mdm_service *svc, const Pb__IoReport *report);
/* Call periodically. Raises events, and divides minimums among the active mappings. */
void service_levels_watch(struct mdm_service *svc);

/* ---------------------------------------------------------------- drills */

/* Fails if the targets may hold more shards of a chunk than it can lose, also of a future one. */
struct ash_error drill_check_shard_layout(struct mdm_service *svc, const Pb__Drill *d);
/* Fails if the rebuild would not fit, or if writes could get ENOSPC. Needs room_known(). */
struct ash_error drill_check_room(struct mdm_service *svc, const Pb__Drill *d);
/* Whether a drill has taken devices of @pool, and gives them back if writes need them. */
bool drill_has_borrowed(struct mdm_service *svc, const Pb__Pool *pool);
/* The replicated record of the pools for which ledger_has_loan() holds. */
void drill_record_loans(struct mdm_service *svc);
bool drill_loan_is_recorded(const struct mdm_state *st, uint64_t pool);
/* Reports. They do nothing while no drill runs. */
void drill_take_io(struct mdm_service *svc, const Pb__IoReport *report);
void drill_take_stats(struct mdm_service *svc, const Pb__DeviceStats *old,
		      const Pb__DeviceStats *now);
/**
 * drill_give_way() - end the running drill's fault if @cmd needs the space that it takes.
 * @cmd: has passed mdm_check(), and is about to be admitted by the ledger.
 *
 * Return: ASH_E_STATE while @cmd has to wait for the targets.
 */
struct ash_error drill_give_way(struct mdm_service *svc, const Pb__Command *cmd);
/* The queries "drills", and "drill" with @id. */
void drill_history(struct mdm_service *svc, Pb__QueryReply *q);
struct ash_error drill_report(struct mdm_service *svc, uint64_t id, Pb__QueryReply *q);

/* ---------------------------------------------------------------- estimates */

void space_parts_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from);
void estimate_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from);
/* Call it before svc_dev.stats is replaced by @from. */
void calibration_take(struct mdm_service *svc, const Pb__Device *dev, const Pb__DeviceStats *from);
/* The orders are valid until the next call of this module. */
void estimate_tell_sds(struct mdm_service *svc, const Pb__Sds *sds, Pb__HeartbeatReply *reply);

/* ---------------------------------------------------------------- replication */

/* The last report of a running daemon, or NULL. @at: below ASH_PEER_ADDRESSES_MAX. */
const Pb__SdrReport *replication_daemon(struct mdm_service *svc, size_t at);
/* The active daemon's client while a new leader has not heard it and its lease may last. */
const Pb__Sdc *replication_awaited(struct mdm_service *svc, const char **ret_name);
/* How to free space in a pool in which a source keeps recovery points; otherwise NULL. */
const char *group_health_room_advice(const struct mdm_state *st, uint64_t pool);
/* Sets q->replication and adds warnings. @detailed: with the snapshots of every point. */
void replication_report(struct mdm_service *svc, Pb__QueryReply *q, bool detailed);

/* ---------------------------------------------------------------- security */

/* @report: borrowed; may be NULL. */
void data_keys_heartbeat(struct svc_sds *known, const Pb__DataAuthReport *report);
/* A new session must get its keys before its first map: an SDS without keys admits everybody. */
void data_keys_push(struct mdm_session *s);
void data_keys_push_changes(struct mdm_service *svc);
/* Whether the client of @s can encrypt its data connections. */
bool encryption_is_supported(const struct mdm_session *s);
/* Refuses the open of a client whose I/O every SDS would refuse. */
struct ash_error encryption_check_open(const struct mdm_session *s);
/* Whether @sds has lost its peers because encryption is required. */
bool encryption_refuses_sds(const struct mdm_service *svc, uint64_t sds);

#endif
