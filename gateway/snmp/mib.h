/* SPDX-License-Identifier: MIT */
/* The layout of ASHLAR-MIB.txt, and its objects from the cluster's state. */
#ifndef ASHLAR_GATEWAY_SNMP_MIB_H
#define ASHLAR_GATEWAY_SNMP_MIB_H

#include "gateway/cluster/cache.h"
#include "gateway/snmp/values.h"

enum { MIB_NOTIFICATIONS, MIB_OBJECTS };

enum mib_notification { MIB_ALERT_RAISED = 1, MIB_ALERT_CLEARED, MIB_HEALTH_CHANGED, MIB_EVENT };

enum mib_group {
	MIB_SYSTEM = 1,
	MIB_ALERTS,
	MIB_POOLS,
	MIB_SDSS,
	MIB_DEVICES,
	MIB_MDMS,
	MIB_VOLUMES,
	MIB_IO,
	MIB_EVENT_OBJECTS,
};

/* Pb__Health + 1, or this. */
#define MIB_HEALTH_UNKNOWN 4

struct mib_alert {
	uint32_t index;
	Pb__Health severity;
	char *code, *object, *message;
};

struct mib_cluster {
	const struct gw_view *view;
	const struct gw_sample *sample;
	const struct ash_iostat *totals;
};

/* The first two scalars of the system, which exist without an MDM leader too. */
void mib_put_health(struct snmp_values *values, const char *system, unsigned health);
void mib_put_alert(struct snmp_values *values, const struct mib_alert *alert);
void mib_put_event(struct snmp_values *values, const Pb__Event *event);
/* Everything else. */
void mib_put_cluster(struct snmp_values *values, const struct mib_cluster *cluster);

#endif
