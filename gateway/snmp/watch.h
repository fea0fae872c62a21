/* SPDX-License-Identifier: MIT */
/* Polls the MDM leader in a thread of its own, so that an outage never delays an SNMP reply. */
#ifndef ASHLAR_GATEWAY_SNMP_WATCH_H
#define ASHLAR_GATEWAY_SNMP_WATCH_H

#include "common/base/list.h"
#include "gateway/snmp/mib.h"

struct snmp_trap {
	struct ash_list node;
	enum mib_notification type;
	struct snmp_values values;
};

struct snmp_watch;

/* Uses @link until it is stopped. NULL if the thread cannot start. */
struct snmp_watch *snmp_watch_start(struct gw_link *link, unsigned interval_s);
/* Waits for a poll in flight. */
void snmp_watch_stop(struct snmp_watch *w);
/* Replaces @values, sorted, if a poll has ended since the last call. */
void snmp_watch_take_values(struct snmp_watch *w, struct snmp_values *values);
/* The oldest unsent trap, or NULL. The newest 1,000 are kept. */
struct snmp_trap *snmp_watch_take_trap(struct snmp_watch *w);
void snmp_trap_free(struct snmp_trap *trap);

#endif
