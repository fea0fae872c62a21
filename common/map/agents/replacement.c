// SPDX-License-Identifier: MIT
#include "common/map/agents/replacement.h"

#include <string.h>

#include "common/map/media.h"

struct ash_error ash_replacement_check(const Pb__Device *old, const char *path)
{
	if (ash_device_lacks_cache(old))
		return ash_error_make(
			ASH_E_STATE,
			"the disk of device \"%s\" is sound, but its write-back cache has "
			"failed; see `ashlar status`",
			old->name);
	if (strcmp(old->path, path) != 0)
		return ash_error_ok();
	if (old->state == PB__DEVICE_STATE__DEVICE_UP)
		return ash_error_make(
			ASH_E_STATE,
			"device \"%s\" still works at this path; run `ashlar device remove "
			"%s --wait`, then exchange the disk and add it",
			old->name, old->name);
	if (old->state != PB__DEVICE_STATE__DEVICE_FAILED && !*old->out)
		return ash_error_make(
			ASH_E_STATE,
			"device \"%s\" has not failed, and may hold current data; bring "
			"it or its server back, or remove it first",
			old->name);
	return ash_error_ok();
}

bool ash_replacement_keeps_name(const Pb__Device *old, const char *sds_name)
{
	const char *suffix = strrchr(old->name, '-');

	return !suffix || suffix != old->name + strlen(sds_name) ||
	       strncmp(old->name, sds_name, strlen(sds_name)) != 0 || suffix[1] != 'd' ||
	       !suffix[2] || suffix[2 + strspn(suffix + 2, "0123456789")];
}
