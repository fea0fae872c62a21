// SPDX-License-Identifier: MIT
/* Changes to an existing mapping: its holder, its access mode and its sharing. */
#include "mdm/core/apply/attachments.h"
#include "mdm/core/apply/locality.h"
#include "mdm/core/apply/migration/regroup.h"
#include "mdm/core/apply/snapshots/vtree.h"

static const char *sdc_name(const struct mdm_state *st, uint64_t id)
{
	return mdm_name(st, PB__KIND__KIND_SDC, id);
}

static const Pb__Mapping *other_mapping(const struct mdm_state *st, const Pb__Mapping *m)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, other)
		if (other->volume == m->volume && other != m)
			return other;
	return NULL;
}

static struct ash_error check_only_mapping(const struct mdm_state *st, const Pb__Mapping *m)
{
	const Pb__Mapping *other = other_mapping(st, m);

	if (!other)
		return ash_error_ok();
	return ash_error_make(ASH_E_IN_USE,
			      "volume \"%s\" is mapped to both SDC \"%s\" and SDC \"%s\"; unmap "
			      "all but one first",
			      mdm_name(st, PB__KIND__KIND_VOLUME, m->volume), sdc_name(st, m->sdc),
			      sdc_name(st, other->sdc));
}

/* ---------------------------------------------------------------- mode */

struct ash_error mdm_map_mode_check(const struct mdm_state *st, const Pb__Mapping *m,
				    const Pb__CmdMapSet *c)
{
	struct ash_error err = c->exclusive ? check_only_mapping(st, m) : ash_error_ok();

	if ((unsigned)c->read_only > PB__TOGGLE__TOGGLE_ON)
		return ash_error_invalid("read_only", "unknown access mode %d", c->read_only);
	if (!ash_failed(&err) && m->read_only && c->read_only == PB__TOGGLE__TOGGLE_OFF)
		err = mdm_check_writable(st, mdm_volume(st, m->volume));
	return err;
}

/* The epoch stays, so that open clients continue. The SDSs check the mode of every request. */
void mdm_map_mode_apply(struct mdm_state *st, Pb__Mapping *m, const Pb__CmdMapSet *c)
{
	bool was_read_only = m->read_only;

	if (c->exclusive && m->shared) {
		m->shared = false;
		mdm_touch(st, PB__KIND__KIND_MAPPING, m);
	}
	mdm_toggle(&m->read_only, c->read_only);
	if (m->read_only == was_read_only)
		return;
	mdm_touch(st, PB__KIND__KIND_MAPPING, m);
	if (m->read_only)
		mdm_mapping_fence(st, m);
	else
		mdm_volume_make_writable(st, mdm_volume(st, m->volume));
}

/* ---------------------------------------------------------------- move */

static struct ash_error move_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdMapMove *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	const Pb__Mapping *m = mdm_volume_mapping(st, c->volume, false);
	struct ash_error err;

	if (!vol)
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	if (!mdm_sdc(st, c->sdc))
		return mdm_no_such(PB__KIND__KIND_SDC, c->sdc);
	if (!mdm_sdc(st, c->from_sdc))
		return mdm_no_such(PB__KIND__KIND_SDC, c->from_sdc);
	if (c->from_sdc == c->sdc)
		return ash_error_invalid("sdc", "a mapping must move to another SDC than \"%s\"",
					 sdc_name(st, c->sdc));
	if (!m)
		return ash_error_for("volume", ASH_E_NOT_FOUND,
				     "volume \"%s\" is not mapped; run `ashlar volume map %s %s`",
				     vol->name, vol->name, sdc_name(st, c->sdc));
	err = check_only_mapping(st, m);
	if (ash_failed(&err) || m->sdc == c->from_sdc || m->sdc == c->sdc)
		return err;
	return ash_error_make(ASH_E_IN_USE,
			      "volume \"%s\" is mapped to SDC \"%s\", not to SDC \"%s\"; nothing "
			      "was moved",
			      vol->name, sdc_name(st, m->sdc), sdc_name(st, c->from_sdc));
}

static void move_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdMapMove *c = body;
	Pb__Mapping *old = mdm_find_mapping(st, c->volume, c->from_sdc), *m;
	const char *volume = mdm_volume(st, c->volume)->name;

	if (!old) { /* a retry */
		res->id = mdm_find_mapping(st, c->volume, c->sdc)->id;
		return;
	}
	m = ash_pb_clone(old);
	mdm_apply_unmap(st, old, false);
	m->id = res->id = mdm_new_id(st);
	m->sdc = c->sdc;
	m->shared = m->legacy_client = m->fixed_layout = false;
	m->renewed = 0;
	mdm_mapping_locate(m, NULL);
	m->created = m->epoch = st->making;
	mdm_add(st, PB__KIND__KIND_MAPPING, m);
	mdm_mapping_note_pools(st, m);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "MAPPING_MOVED", PB__KIND__KIND_VOLUME, volume,
		  "volume \"%s\" moved from SDC \"%s\" to SDC \"%s\"", volume,
		  sdc_name(st, c->from_sdc), sdc_name(st, c->sdc));
}

const struct mdm_verb mdm_verb_map_move = {move_check, move_apply};
