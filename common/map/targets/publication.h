/* SPDX-License-Identifier: MIT */
/* The portals and states of target nodes, from the query "targets". */
#ifndef ASHLAR_COMMON_MAP_PUBLICATION_H
#define ASHLAR_COMMON_MAP_PUBLICATION_H

#include <stdio.h>
#include <string.h>

#include "proto/mgmt/target.pb-c.h"

#define ASH_PORTAL_TEXT 64

static inline const char *ash_portal_format(const Pb__Portal *portal, char text[ASH_PORTAL_TEXT])
{
	snprintf(text, ASH_PORTAL_TEXT, strchr(portal->host, ':') ? "[%s]:%u" : "%s:%u",
		 portal->host, portal->port);
	return text;
}

static inline const char *ash_target_node_state(const Pb__TargetNode *node)
{
	if (!node->up)
		return "down";
	if (node->fault)
		return node->fault == PB__TARGET_FAULT__FAULT_HOSTS ? "no-hosts" : "no-storage";
	return "up";
}

#endif
