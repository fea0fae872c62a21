// SPDX-License-Identifier: MIT
#include "mdm/core/apply/serials.h"

#include <inttypes.h>

#include "common/base/name.h"
#include "common/base/serial.h"
#include "mdm/core/state/gate.h"

static bool is_taken(const struct mdm_state *st, const char *serial)
{
	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		if (!strcmp(vol->serial, serial))
			return true;
	return false;
}

struct ash_error mdm_serial_check(const struct mdm_state *st, const char *serial)
{
	if (strlen(serial) > ASH_SERIAL_MAX || ash_name_check("", serial).code)
		return ash_error_invalid(
			"serial",
			"a serial number has 1 to %d characters of A-Z a-z 0-9 . _ -, "
			"and begins with a letter or digit",
			ASH_SERIAL_MAX);
	return mdm_gate_require(st, ASH_GATE_SERIALS, "setting a serial number");
}

void mdm_serial_assign(struct mdm_state *st, Pb__Volume *vol)
{
	char serial[ASH_SERIAL_MAX + 1];

	if (*vol->serial)
		return;
	ash_serial_of_name(vol->name, serial);
	for (uint32_t suffix = (uint32_t)vol->id; is_taken(st, serial); suffix++)
		snprintf(serial, sizeof(serial), "%.11s-%08" PRIx32, vol->name, suffix);
	mdm_set_string(&vol->serial, serial);
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

void mdm_serial_yield(const struct mdm_state *st, Pb__Volume *vol)
{
	if (*vol->serial && is_taken(st, vol->serial))
		mdm_set_string(&vol->serial, "");
}

void mdm_serials_enable(struct mdm_state *st)
{
	char serial[ASH_SERIAL_MAX + 1];

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol) {
		if (vol->owner || ash_name_check("", vol->name).code) /* hidden */
			continue;
		ash_serial_of_name(vol->name, serial);
		mdm_set_string(&vol->serial, serial);
		mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	}
}
