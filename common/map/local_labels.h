/* SPDX-License-Identifier: MIT */
#ifndef ASHLAR_COMMON_MAP_LOCAL_LABELS_H
#define ASHLAR_COMMON_MAP_LOCAL_LABELS_H

#include <stdbool.h>
#include <string.h>

/* The CSI driver's record of a volume's attachments, which is valid in one cluster only. */
static inline bool ash_label_is_local(const char *key)
{
	return !strcmp(key, "csi/cluster") || !strcmp(key, "csi/fresh") ||
	       !strcmp(key, "csi/attached-as") || !strncmp(key, "csi/node.", strlen("csi/node."));
}

#endif
