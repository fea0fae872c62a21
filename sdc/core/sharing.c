// SPDX-License-Identifier: MIT
/*
 * A volume's only client flushes only what it wrote. When the volume becomes shared, the SDSs give
 * the other clients' writes FUA until this one confirms that its flushes cover them.
 */
#include "common/base/gate.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "sdc/core/sdc_int.h"

#define REPEAT_MS 1000u

/* The map shows the outcome. */
static void ignore_reply(void *arg, int result, const Pb__Reply *reply)
{
}

static void confirm(struct sdc_vol *vol)
{
	struct sdc *sdc = vol->sdc;
	Pb__Request req = PB__REQUEST__INIT;
	Pb__OpenVolume open = PB__OPEN_VOLUME__INIT;

	open.volume_id = vol->volume;
	open.sdc = sdc->id;
	open.renews = vol->epoch;
	open.confirms_version = ash_map_version(sdc->map);
	req.r_case = PB__REQUEST__R_OPEN_VOLUME;
	req.open_volume = &open;
	sdc->ctl->ops->call(sdc->ctl, &req, REPEAT_MS, ignore_reply, sdc);
}

void sdc_sharing_tick(struct ash_timer *timer)
{
	struct sdc *sdc = ash_container_of(timer, struct sdc, sharing_timer);

	ash_list_each(l, &sdc->vols) {
		struct sdc_vol *vol = ash_container_of(l, struct sdc_vol, link);
		const struct ash_map_volume *v = ash_map_volume(sdc->map, vol->volume);

		if (vol->dead || vol->sharing_held || !v || v->unaware_sdc != sdc->id)
			continue;
		ash_timer_set(sdc->port->timers, timer, sdc_now(sdc) + REPEAT_MS * MS);
		if (sdc->session_up)
			confirm(vol);
	}
}

/* An unconfirmed sharing that has already ended counts too, or a hold would last for ever. */
uint64_t sdc_exclusive_version(const struct sdc_vol *vol)
{
	const struct sdc *sdc = vol->sdc;
	const struct ash_map_volume *v = ash_map_volume(sdc->map, vol->volume);

	if (vol->shared || !v || v->unaware_sdc == sdc->id ||
	    !(ash_map_features(sdc->map) & ASH_GATE_CONFIRMED_SHARING))
		return 0;
	return vol->mapping_version;
}

void sdc_vol_hold_sharing(struct sdc_vol *vol, bool hold)
{
	vol->sharing_held = hold;
	if (!hold)
		sdc_confirm_sharing(vol->sdc);
}

void sdc_confirm_sharing(struct sdc *sdc)
{
	if (!sdc->stopping && !ash_timer_is_set(&sdc->sharing_timer))
		ash_timer_set(sdc->port->timers, &sdc->sharing_timer, sdc_now(sdc));
}
