/* SPDX-License-Identifier: MIT */
/* The file "identity" in an MDM's state directory, which only the MDM writes. */
#ifndef ASHLAR_COMMON_BASE_MDM_IDENTITY_H
#define ASHLAR_COMMON_BASE_MDM_IDENTITY_H

#include "common/base/conf.h"

static inline struct ash_error ash_mdm_identity_load(struct ash_conf *conf, const char *path)
{
	static const char *const known[] = {"uuid",   "id",	 "system", "system-name",
					    "member", "has-log", "self",   "removed",
					    "other",  "lease",	 NULL};

	return ash_conf_load(conf, path, known);
}

#endif
