/* SPDX-License-Identifier: MIT */
/* SDCs, mappings, opens, and the fences that an unmap leaves behind. */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/base/htab.h"
#include "common/base/size.h"
#include "common/base/switches.h"
#include "common/base/uuid.h"
#include "common/map/classes.h"
#include "common/shared/limiter.h"
#include "mdm/core/apply/attachments.h"
#include "mdm/core/apply/hooks.h"
#include "mdm/core/apply/locality.h"
#include "mdm/core/apply/migration/regroup.h"
#include "mdm/core/apply/serials.h"
#include "mdm/core/apply/snapshots/vtree.h"
#include "mdm/core/state/gate.h"
#include "mdm/core/state/hooks.h"
#include "mdm/core/state/index.h"
#include "mdm/core/state/mapping_probe.h"

#define VOLUME_NAME(st, id) mdm_name(st, PB__KIND__KIND_VOLUME, id)
#define SDC_NAME(st, id) mdm_name(st, PB__KIND__KIND_SDC, id)

/* ---------------------------------------------------------------- SDCs */

static struct ash_error sdc_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdSdcAdd *c = body;
	const Pb__Sdc *other;

	if (!mdm_is_uuid(&c->guid))
		return ash_error_invalid("guid",
					 "SDC \"%s\": the GUID has %zu bytes, not 16; use --guid "
					 "as the SDC prints it",
					 c->name, c->guid.len);
	if (ash_uuid_is_zero(c->guid.data))
		return ash_error_invalid(
			"guid",
			"SDC \"%s\": an all-zero GUID is invalid; use the --guid that the "
			"SDC prints",
			c->name);
	if (strlen(c->address) > 255)
		return ash_error_invalid(
			"address", "SDC \"%s\": the address has %zu characters; the limit is 255",
			c->name, strlen(c->address));
	if (c->temporary && !mdm_gate_enabled(st, ASH_GATE_TRANSFERS))
		return mdm_gate_require(st, ASH_GATE_TRANSFERS, "a temporary SDC");
	if (c->unclaimed && !mdm_gate_enabled(st, ASH_GATE_SETTINGS))
		return mdm_gate_require(st, ASH_GATE_SETTINGS, "adding an SDC by its address");
	other = mdm_find_sdc_guid(st, &c->guid);
	if (other)
		return ash_error_for(
			"guid", ASH_E_EXISTS,
			"SDC \"%s\": its GUID belongs to SDC \"%s\"; use that, or remove it first",
			c->name, other->name);
	return mdm_check_name(st, PB__KIND__KIND_SDC, c->name, 0, 0);
}

static void sdc_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdSdcAdd *c = body;
	Pb__Sdc *sdc = ash_xcalloc(1, sizeof(*sdc));

	pb__sdc__init(sdc);
	sdc->id = res->id = mdm_new_id(st);
	sdc->approved = true;
	sdc->temporary = c->temporary;
	sdc->unclaimed = c->unclaimed;
	sdc->tenant_id = c->tenant_id;
	sdc->common = c->common;
	mdm_set_string(&sdc->name, c->name);
	mdm_set_string(&sdc->address, c->address);
	mdm_set_bytes(&sdc->guid, c->guid.data, c->guid.len);
	memcpy(res->uuid, c->guid.data, 16);
	mdm_add(st, PB__KIND__KIND_SDC, sdc);
}

const struct mdm_verb mdm_verb_sdc_add = {sdc_check, sdc_apply};

/* ---------------------------------------------------------------- limits */

static struct ash_error check_iops(const char *volume, const char *what, uint64_t value,
				   uint64_t min)
{
	if (!value || (value >= min && value <= ASH_LIMIT_MAX))
		return ash_error_ok();
	return ash_error_make(ASH_E_INVALID,
			      "volume \"%s\": a limit of %llu IOPS%s is outside %llu to "
			      "%llu; use 0 for no limit",
			      volume, (unsigned long long)value, what, (unsigned long long)min,
			      ASH_LIMIT_MAX);
}

static struct ash_error check_bytes(const char *volume, const char *what, uint64_t value,
				    uint64_t min)
{
	char given[24], least[24], most[24];

	if (!value || (value >= min && value <= ASH_LIMIT_MAX))
		return ash_error_ok();
	return ash_error_make(ASH_E_INVALID,
			      "volume \"%s\": a limit of %s/s%s is outside %s to %s; use 0 "
			      "for no limit",
			      volume, ash_size_exact(value, given, sizeof(given)), what,
			      ash_size_exact(min, least, sizeof(least)),
			      ash_size_exact(ASH_LIMIT_MAX, most, sizeof(most)));
}

static struct ash_error check_limits(const char *volume, const Pb__Limits *l)
{
	struct ash_error err;

	if (!l)
		return ash_error_ok();
	err = check_iops(volume, "", l->iops, ASH_LIMIT_IOPS_MIN);
	if (!ash_failed(&err))
		err = check_bytes(volume, "", l->bytes_per_s, ASH_LIMIT_BYTES_MIN);
	if (!ash_failed(&err))
		err = check_iops(volume, " per GiB", l->iops_per_gib, 1);
	if (!ash_failed(&err))
		err = check_bytes(volume, " per GiB", l->bytes_per_s_per_gib, 1024);
	return err;
}

/* Return: it is another one than before. */
static bool set_limits(Pb__Limits **field, const Pb__Limits *l)
{
	static const Pb__Limits none = PB__LIMITS__INIT;
	const Pb__Limits *was = *field ? *field : &none;
	Pb__Limits *old = *field;

	if (l->iops == was->iops && l->bytes_per_s == was->bytes_per_s &&
	    l->iops_per_gib == was->iops_per_gib &&
	    l->bytes_per_s_per_gib == was->bytes_per_s_per_gib)
		return false;
	*field = ash_pb_clone(l);
	if (old)
		ash_pb_free(old);
	return true;
}

/* ---------------------------------------------------------------- map */

static struct ash_error map_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdMap *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	struct ash_error err;

	if (!vol)
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	if (!mdm_sdc(st, c->sdc))
		return mdm_no_such(PB__KIND__KIND_SDC, c->sdc);
	if (vol->owner != (mdm_sdc_is_temporary(st, c->sdc) ? c->sdc : 0))
		return ash_error_invalid(
			"volume",
			"volume \"%s\" cannot be mapped to SDC \"%s\": the temporary "
			"objects of a transfer work only with each other",
			vol->name, SDC_NAME(st, c->sdc));
	if (mdm_find_mapping(st, c->volume, c->sdc))
		return ash_error_for("sdc", ASH_E_EXISTS,
				     "volume \"%s\" is already mapped to SDC \"%s\"; to change "
				     "the mapping, see `ashlar mapping set --help`",
				     vol->name, SDC_NAME(st, c->sdc));
	MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, c->volume, Pb__Mapping, m)
		if (!c->shared)
			return ash_error_make(
				ASH_E_IN_USE,
				"volume \"%s\" is mapped to SDC \"%s\"; a second mapping "
				"needs --shared and software that coordinates access (live "
				"migration, a cluster file system)",
				vol->name, SDC_NAME(st, m->sdc));
	err = check_limits(vol->name, c->limits);
	return ash_failed(&err) || c->read_only ? err : mdm_check_writable(st, vol);
}

static void set_unaware(struct mdm_state *st, uint64_t volume, uint64_t sdc)
{
	Pb__Volume *vol = mdm_volume(st, volume);

	vol->unaware_sdc = sdc;
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

static void clear_unaware(struct mdm_state *st, const Pb__Mapping *m)
{
	const Pb__Volume *vol = mdm_volume(st, m->volume);

	if (vol && vol->unaware_sdc == m->sdc)
		set_unaware(st, m->volume, 0);
}

/*
 * Whoever had the volume alone has it no more, and has to know: it may not take its own writes for
 * all that a flush has to make durable. Until it confirms that, the SDSs make the other clients'
 * writes durable at once.
 */
static void share_others(struct mdm_state *st, uint64_t volume)
{
	MDM_EACH_BY(st, MDM_MAPPINGS_BY_VOLUME, volume, Pb__Mapping, m) {
		if (m->shared || !ASH_RULE(SHARE_TOLD))
			continue;
		m->shared = true;
		mdm_touch(st, PB__KIND__KIND_MAPPING, m);
		if (m->epoch > m->created && mdm_gate_enabled(st, ASH_GATE_CONFIRMED_SHARING))
			set_unaware(st, volume, m->sdc);
	}
}

static void map_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdMap *c = body;
	Pb__Mapping *m = ash_xcalloc(1, sizeof(*m));

	pb__mapping__init(m);
	m->id = res->id = mdm_new_id(st);
	m->volume = c->volume;
	m->sdc = c->sdc;
	m->node = mdm_volume(st, c->volume)->node;
	m->read_only = c->read_only;
	m->shared = c->shared;
	m->probe = mdm_probe_initial(st, c->probe);
	m->created = st->making;
	if (c->limits)
		set_limits(&m->limits, c->limits);
	if (c->shared)
		share_others(st, c->volume);
	/* Above every epoch that an open from before an earlier unmap can have. */
	m->epoch = st->making;
	mdm_add(st, PB__KIND__KIND_MAPPING, m);
	mdm_mapping_note_pools(st, m);
	if (!c->read_only)
		mdm_volume_make_writable(st, mdm_volume(st, c->volume));
}

const struct mdm_verb mdm_verb_map = {map_check, map_apply};

static struct ash_error map_set_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdMapSet *c = body;
	const Pb__Mapping *m = mdm_mapping(st, c->mapping);
	struct ash_error err;

	if (!m)
		return mdm_no_such(PB__KIND__KIND_MAPPING, c->mapping);
	err = check_limits(VOLUME_NAME(st, m->volume), c->limits);
	return ash_failed(&err) ? err : mdm_map_mode_check(st, m, c);
}

static void map_set_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdMapSet *c = body;
	Pb__Mapping *m = mdm_mapping(st, c->mapping);
	Pb__Limits none = PB__LIMITS__INIT, now = ash_limits_or_none(ash_own_limits(m));
	const Pb__Limits *l = c->limits ? c->limits : &none;

	res->id = m->id;
	if (c->has_iops)
		now.iops = l->iops;
	if (c->has_bytes_per_s)
		now.bytes_per_s = l->bytes_per_s;
	if (c->has_iops_per_gib)
		now.iops_per_gib = l->iops_per_gib;
	if (c->has_bytes_per_s_per_gib)
		now.bytes_per_s_per_gib = l->bytes_per_s_per_gib;
	if (c->probe && c->probe != m->probe) {
		m->probe = c->probe;
		mdm_touch(st, PB__KIND__KIND_MAPPING, m);
	}
	if (set_limits(m->service ? &m->service->own_limits : &m->limits, &now))
		mdm_touch(st, PB__KIND__KIND_MAPPING, m);
	mdm_map_mode_apply(st, m, c);
}

const struct mdm_verb mdm_verb_map_set = {map_set_check, map_set_apply};

/* ---------------------------------------------------------------- open */

/* An open that only goes on may not take the volume back from a newer one, which another process of
 * that SDC has: what it knows of the volume is out of date. The answer to its first try may have
 * been lost. */
static bool was_replaced(const Pb__Mapping *m, const Pb__CmdOpen *c)
{
	return c->renews && c->renews != m->epoch && c->renews != m->renewed;
}

static struct ash_error open_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdOpen *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	const Pb__Mapping *m = mdm_find_mapping(st, c->volume, c->sdc);

	if (!vol)
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	if (!mdm_sdc(st, c->sdc))
		return mdm_no_such(PB__KIND__KIND_SDC, c->sdc);
	if (!m)
		return ash_error_make(
			ASH_E_DENIED,
			"volume \"%s\" is not mapped to SDC \"%s\"; run `ashlar volume "
			"map --volume %s --sdc %s`",
			vol->name, SDC_NAME(st, c->sdc), vol->name, SDC_NAME(st, c->sdc));
	if (was_replaced(m, c))
		return ash_error_make(ASH_E_DENIED,
				      "a newer open of SDC \"%s\" has taken volume \"%s\"",
				      SDC_NAME(st, c->sdc), vol->name);
	if (!c->confirms_version)
		return mdm_check_open_layout(st, c);
	if (vol->unaware_sdc != c->sdc || c->renews != m->epoch || c->confirms_version < m->version)
		return ash_error_make(
			ASH_E_STALE,
			"the mapping of volume \"%s\" has changed since map version %llu",
			vol->name, (unsigned long long)c->confirms_version);
	return ash_error_ok();
}

static bool is_published(const struct mdm_state *st, const Pb__Mapping *m)
{
	return mdm_gate_enabled(st, ASH_GATE_PLANNED_STOPS) && mdm_publication_using(st, m->volume);
}

void mdm_mappings_note_published(struct mdm_state *st)
{
	MDM_EACH(st, PB__KIND__KIND_MAPPING, Pb__Mapping, m)
		if (is_published(st, m)) {
			m->published = true;
			mdm_touch(st, PB__KIND__KIND_MAPPING, m);
		}
}

static void open_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdOpen *c = body;
	Pb__Mapping *m = mdm_find_mapping(st, c->volume, c->sdc);

	res->id = m->id;
	if (c->confirms_version) {
		clear_unaware(st, m);
		return;
	}
	/* A restarted target node has lost its range locks, so its earlier I/O must drain too. */
	if (!c->renews && mdm_publication_using(st, c->volume)) {
		mdm_mapping_fence(st, m);
		mdm_publication_withdraw_clear(st, mdm_publication_using(st, c->volume));
	}
	res->epoch = m->epoch = st->making;
	m->renewed = c->renews;
	m->legacy_client = c->legacy_client;
	m->fixed_layout = c->fixed_layout;
	m->can_encrypt = c->can_encrypt;
	m->published = is_published(st, m);
	mdm_mapping_locate(m, c->location);
	mdm_touch(st, PB__KIND__KIND_MAPPING, m);
	if (c->assign_serial)
		mdm_serial_assign(st, mdm_volume(st, c->volume));
}

const struct mdm_verb mdm_verb_open = {open_check, open_apply};

/* ---------------------------------------------------------------- unmap and its fence */

/* SDSs that may still do I/O for the mapping: each that runs a process of the volume's pool. One
 * declared failed is among them, for it may only be cut off from us. */
static void add_fence(struct mdm_state *st, const Pb__Mapping *m)
{
	const Pb__Volume *vol = mdm_volume(st, m->volume);
	struct ash_htab holders = {0};
	Pb__Fence *f = ash_xcalloc(1, sizeof(*f));

	pb__fence__init(f);
	f->id = mdm_new_id(st);
	f->node = m->node;
	f->sdc = m->sdc;
	f->pending_sds = ash_xcalloc(st->table[PB__KIND__KIND_SDS].count + 1, sizeof(uint64_t));
	MDM_EACH(st, PB__KIND__KIND_DEVICE, Pb__Device, dev)
		if (MDM_STORED_IN(st, vol, dev->pool) && dev->incarnation &&
		    ash_htab_put(&holders, dev->sds, dev))
			abort();
	MDM_EACH(st, PB__KIND__KIND_SDS, Pb__Sds, sds)
		if (sds->session.len && ash_htab_get(&holders, sds->id))
			f->pending_sds[f->n_pending_sds++] = sds->id;
	ash_htab_done(&holders);
	if (f->n_pending_sds)
		mdm_add(st, PB__KIND__KIND_FENCE, f);
	else
		ash_pb_free(f);
}

void mdm_mapping_fence(struct mdm_state *st, const Pb__Mapping *m)
{
	if (m->epoch > m->created) /* was opened: I/O may be on its way */
		add_fence(st, m);
}

void mdm_apply_unmap(struct mdm_state *st, Pb__Mapping *m, bool force)
{
	Pb__Volume *vol = mdm_volume(st, m->volume);

	if (vol && vol->active_mappings) /* its minimum is redistributed */
		mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	if (force)
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "UNMAP_FORCED", PB__KIND__KIND_VOLUME,
			  VOLUME_NAME(st, m->volume),
			  "volume \"%s\" was force-unmapped from SDC \"%s\" without "
			  "confirmed fencing",
			  VOLUME_NAME(st, m->volume), SDC_NAME(st, m->sdc));
	else
		mdm_mapping_fence(st, m);
	clear_unaware(st, m);
	mdm_remove(st, PB__KIND__KIND_MAPPING, m->id);
}

static Pb__Fence *fence_of(const struct mdm_state *st, uint64_t node, uint64_t sdc)
{
	MDM_EACH(st, PB__KIND__KIND_FENCE, Pb__Fence, f)
		if (f->node == node && f->sdc == sdc)
			return f;
	return NULL;
}

static struct ash_error unmap_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdUnmap *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);

	if (!vol)
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	if (!mdm_sdc(st, c->sdc))
		return mdm_no_such(PB__KIND__KIND_SDC, c->sdc);
	if (!mdm_find_mapping(st, c->volume, c->sdc) &&
	    !(c->force && fence_of(st, vol->node, c->sdc)))
		return ash_error_make(ASH_E_NOT_FOUND, "volume \"%s\" is not mapped to SDC \"%s\"",
				      vol->name, SDC_NAME(st, c->sdc));
	return ash_error_ok();
}

static void unmap_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdUnmap *c = body;
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	Pb__Mapping *m = mdm_find_mapping(st, c->volume, c->sdc);
	Pb__Fence *f;

	if (m) {
		res->id = m->id;
		mdm_apply_unmap(st, m, c->force);
	}
	while (c->force && (f = fence_of(st, vol->node, c->sdc)))
		mdm_remove(st, PB__KIND__KIND_FENCE, f->id);
}

const struct mdm_verb mdm_verb_unmap = {unmap_check, unmap_apply};

void mdm_fence_drop_sds(struct mdm_state *st, Pb__Fence *f, uint64_t sds)
{
	size_t kept = 0;

	for (size_t i = 0; i < f->n_pending_sds; i++)
		if (f->pending_sds[i] != sds)
			f->pending_sds[kept++] = f->pending_sds[i];
	if (kept == f->n_pending_sds)
		return;
	f->n_pending_sds = kept;
	if (kept)
		mdm_touch(st, PB__KIND__KIND_FENCE, f);
	else
		mdm_remove(st, PB__KIND__KIND_FENCE, f->id);
}

void mdm_fences_forget_sds(struct mdm_state *st, uint64_t sds)
{
	struct mdm_table *t = &st->table[PB__KIND__KIND_FENCE];

	for (size_t i = t->count; i-- > 0;)
		mdm_fence_drop_sds(st, t->obj[i], sds);
}

static struct ash_error fence_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdFenceDone *c = body;

	if (!mdm_fence(st, c->fence))
		return ash_error_make(ASH_E_STALE, "fence %llu no longer exists",
				      (unsigned long long)c->fence);
	return ash_error_ok();
}

static void fence_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdFenceDone *c = body;

	res->id = c->fence;
	mdm_fence_drop_sds(st, mdm_fence(st, c->fence), c->sds);
}

const struct mdm_verb mdm_verb_fence_done = {fence_check, fence_apply};
