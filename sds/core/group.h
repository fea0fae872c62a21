/* SPDX-License-Identifier: MIT */
/*
 * Makes several reactors one SDS to the MDM. Each core gets a control channel to a hub on reactor
 * 0, which owns the real one. The hub gives all cores the same maps in the same order, and sends
 * registrations, heartbeats and fence confirmations only when it has one from every core.
 *
 * Reactors share only messages and immutable maps. See docs/internals/reactors.md.
 */
#ifndef ASHLAR_SDS_CORE_GROUP_H
#define ASHLAR_SDS_CORE_GROUP_H

#include "sds/core/sds.h"

struct sds_group;

/* Any thread: runs @task in a turn of @reactor, in order with the caller's earlier ones. */
typedef void sds_group_send_fn(void *shell, unsigned reactor, struct ash_task *task);

/* @port: of reactor 0. Takes over the events of @mdm. */
struct sds_group *sds_group_new(struct ash_port *port, struct ash_ctl *mdm, unsigned reactors,
				sds_group_send_fn *send, void *shell);
/* For sds_new(). Set its events and owner before any reactor runs. */
struct ash_ctl *sds_group_ctl(struct sds_group *group, unsigned reactor);
/* Frees a task that will never run. */
void sds_group_drop(struct ash_task *task);
/* After all cores are freed. Unanswered calls are forgotten. Accepts NULL. */
void sds_group_free(struct sds_group *group);

#endif
