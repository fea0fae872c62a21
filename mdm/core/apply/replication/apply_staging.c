// SPDX-License-Identifier: MIT
/*
 * The hidden volumes of a replication transfer. The source reads copies of a point and its base;
 * the target writes to staging volumes, so its members always show a complete point.
 */
#include <stdio.h>
#include <sys/param.h>

#include "common/base/name.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/apply/replication/verification.h"
#include "mdm/core/state/index.h"

void mdm_volume_hide_name(struct mdm_state *st, Pb__Volume *vol)
{
	char name[ASH_NAME_MAX + 1];

	snprintf(name, sizeof(name), ASH_REPLICATION_VOLUME_FORMAT, (unsigned long long)vol->id);
	mdm_rename(st, PB__KIND__KIND_VOLUME, vol, name);
}

static Pb__Volume *hidden_volume(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				 uint64_t id)
{
	Pb__Volume *vol = mdm_volume(st, id);

	return vol && vol->owner == g->id ? vol : NULL;
}

/* Deletes the hidden volumes that neither g->transfer nor g->seeds names. */
static void drop_unused(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	const struct mdm_table *volumes = &st->table[PB__KIND__KIND_VOLUME];

	mdm_reader_drop(st, g);
	for (size_t i = volumes->count; i-- > 0;) {
		Pb__Volume *vol = volumes->obj[i];

		if (vol->owner == g->id && !ASH_PB_FIND(g, seeds, volume, vol->id) &&
		    (!g->transfer || !ASH_PB_FIND(g->transfer, volumes, volume, vol->id)))
			mdm_volume_delete(st, vol, true);
	}
}

void mdm_transfer_end(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	if (g->transfer)
		ash_pb_free(g->transfer);
	g->transfer = NULL;
	drop_unused(st, g);
}

void mdm_seeds_drop(Pb__ReplicationGroup *g)
{
	while (g->n_seeds)
		MDM_LIST_DROP(g, seeds, g->seeds[0]);
}

void mdm_transfer_drop(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	mdm_seeds_drop(g);
	mdm_transfer_end(st, g);
}

void mdm_transfer_drop_volume(struct mdm_state *st, Pb__ReplicationGroup *g, uint64_t key)
{
	Pb__TransferVolume *v = g->transfer ? ASH_PB_FIND(g->transfer, volumes, key, key) : NULL;
	Pb__TransferVolume *seed = ASH_PB_FIND(g, seeds, key, key);

	if (seed)
		MDM_LIST_DROP(g, seeds, seed);
	if (v)
		MDM_LIST_DROP(g->transfer, volumes, v);
	if (g->transfer && g->transfer->n_volumes)
		drop_unused(st, g);
	else
		mdm_transfer_end(st, g);
}

static Pb__Volume *add_hidden_copy(struct mdm_state *st, const Pb__ReplicationGroup *g,
				   const Pb__Volume *source, uint64_t size)
{
	Pb__Volume *vol = mdm_volume_derive(st, source, source->layer);

	mdm_volume_hide_name(st, vol);
	vol->owner = g->id;
	vol->size = MAX(size, source->size);
	mdm_add(st, PB__KIND__KIND_VOLUME, vol);
	return vol;
}

static void map_to_daemon(struct mdm_state *st, uint64_t volume, bool read_only)
{
	Pb__CmdMap map = PB__CMD_MAP__INIT;
	struct mdm_result ignored;

	map.volume = volume;
	map.sdc = mdm_replication(st)->active_sdc;
	map.read_only = read_only;
	if (!mdm_find_mapping(st, volume, map.sdc))
		mdm_verb_map.apply(st, &map, &ignored);
}

static const Pb__Volume *snapshot_in(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				     uint64_t point, uint64_t key)
{
	const Pb__PointVolume *entry = ash_point_volume(ash_group_point(g, point), key);

	return entry ? mdm_volume(st, entry->snapshot) : NULL;
}

/* ---------------------------------------------------------------- the source */

/* A daemon of an earlier release ignores the marks. */
static bool is_sound_base(const Pb__ReplicationGroup *g, uint64_t point,
			  const Pb__TransferVolume *v)
{
	const Pb__PointVolume *base = ash_point_volume(ash_group_point(g, point), v->key);

	return ash_point_volume_is_base(base) && (!base->differs || v->repairs);
}

static struct ash_error check_attach(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				     const Pb__ReplicationTransfer *t)
{
	const Pb__RecoveryPoint *pending = ash_group_pending(g);

	if (!pending || pending->id != t->point->id || t->n_volumes != pending->n_volumes)
		return ash_error_make(ASH_E_STALE, "the recovery point has changed");
	for (size_t i = 0; i < t->n_volumes; i++) {
		const Pb__TransferVolume *v = t->volumes[i];

		if (!snapshot_in(st, g, pending->id, v->key) ||
		    (v->incremental && !snapshot_in(st, g, t->base_point, v->key)))
			return ash_error_make(ASH_E_STATE,
					      "a snapshot of the group is missing; run `ashlar "
					      "replication sync %s --restart`",
					      g->name);
		if (v->incremental && !is_sound_base(g, t->base_point, v))
			return ash_error_make(ASH_E_STATE,
					      "the replication daemon has chosen a base that may "
					      "differ at the peer; update ashlar-sdr");
	}
	return ash_error_ok();
}

uint64_t mdm_reader_add(struct mdm_state *st, const Pb__ReplicationGroup *g, uint64_t point,
			uint64_t key)
{
	Pb__Volume *vol = add_hidden_copy(st, g, snapshot_in(st, g, point, key), 0);

	vol->read_only = true;
	map_to_daemon(st, vol->id, true);
	return vol->id;
}

static void attach(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__ReplicationTransfer *t)
{
	mdm_transfer_drop(st, g);
	g->transfer = ash_pb_clone(t);
	for (size_t i = 0; i < t->n_volumes; i++) {
		Pb__TransferVolume *v = g->transfer->volumes[i];
		Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, v->key);

		if (m && v->remote_volume)
			m->remote_volume = v->remote_volume;
		if (m && mdm_groups_have_recovery(st) && !ash_name_check("volume", v->name).code)
			mdm_set_string(&m->peer_name, v->name);
		v->volume = mdm_reader_add(st, g, t->point->id, v->key);
		v->base_volume = v->incremental ? mdm_reader_add(st, g, t->base_point, v->key) : 0;
	}
}

/* ---------------------------------------------------------------- the target */

static const Pb__Volume *member_volume(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				       uint64_t key)
{
	const Pb__ReplicationMember *m = g ? ASH_PB_FIND(g, members, key, key) : NULL;

	return m ? mdm_volume(st, m->volume) : NULL;
}

/* The pool named by the source, else that of another member, else the only one. */
static const Pb__Pool *pool_for_new(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				    const char *name)
{
	const Pb__Pool *found = NULL;
	size_t count = 0;

	for (size_t i = 0; !*name && i < g->n_members; i++)
		if (mdm_volume(st, g->members[i]->volume))
			return mdm_pool(st, mdm_volume(st, g->members[i]->volume)->pool);
	MDM_EACH(st, PB__KIND__KIND_POOL, Pb__Pool, pool) {
		if (pool->table || (*name && strcmp(pool->name, name) != 0))
			continue;
		found = pool;
		count++;
	}
	return count == 1 ? found : NULL;
}

static Pb__CmdVolumeAdd new_member(const Pb__Pool *pool, const Pb__TransferVolume *v, char *name)
{
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;

	add.name = name;
	add.pool = pool->id;
	add.size = v->size;
	add.thin = true;
	return add;
}

struct ash_error mdm_check_receivable(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__ReplicationTransfer *t)
{
	if (g && ash_group_is_source(g))
		return ash_error_make(ASH_E_DENIED,
				      "it is a source of replication group \"%s\" too, and accepts "
				      "nothing before a failback",
				      g->name);
	if (g && g->diverged)
		return ash_error_make(ASH_E_STATE, "the diverged volumes are not snapshotted yet");
	for (size_t i = 0; g && i < g->n_members; i++) {
		const Pb__Volume *vol = mdm_volume(st, g->members[i]->volume);

		if (vol && !g->members[i]->blank &&
		    (!mdm_volume_frozen(st, vol) || vol->secure_until_unix_s))
			return ash_error_make(
				ASH_E_STATE,
				"target volume \"%s\" has changes of its own; to keep them "
				"as a snapshot and continue, run `ashlar replication "
				"failback %s` on that cluster",
				vol->name, g->name);
	}
	for (size_t i = 0; i < t->n_volumes && !mdm_group_may_displace(st, g); i++)
		if (!member_volume(st, g, t->volumes[i]->key) &&
		    mdm_find_name(st, PB__KIND__KIND_VOLUME, t->volumes[i]->name, 0, NULL))
			return ash_error_make(
				ASH_E_EXISTS,
				"a volume \"%s\" already exists; rename or delete it, or "
				"add the source volume again as VOLUME=NAME",
				t->volumes[i]->name);
	return ash_error_ok();
}

/* What a volume without a copy has already provisioned. */
static uint64_t staged_size(const Pb__ReplicationGroup *g, uint64_t key)
{
	const Pb__TransferVolume *v = ASH_PB_FIND(g, seeds, key, key);

	if (!v && g->transfer)
		v = ASH_PB_FIND(g->transfer, volumes, key, key);
	return v ? v->size : 0;
}

static struct ash_error check_offered(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				      const Pb__CmdSdr *c, size_t at, uint64_t *new_bytes)
{
	const Pb__TransferVolume *v = c->transfer->volumes[at];
	const Pb__Volume *member = member_volume(st, g, v->key);
	const Pb__Pool *pool = pool_for_new(st, g, c->settings->remote_pool);
	bool needs_name = !member && !mdm_group_may_displace(st, g);
	char name[ASH_NAME_MAX + 1];
	Pb__CmdVolumeAdd add;
	struct ash_error err;

	if (!v->size || v->size % ASH_CHUNK_BYTES || v->size > MDM_VOLUME_MAX ||
	    strlen(v->name) > ASH_NAME_MAX)
		return ash_error_make(ASH_E_INVALID, "an offered volume is malformed");
	for (size_t i = 0; i < at; i++) {
		const Pb__TransferVolume *other = c->transfer->volumes[i];

		if (other->key == v->key || (needs_name && !strcmp(other->name, v->name) &&
					     !member_volume(st, g, other->key)))
			return ash_error_make(ASH_E_INVALID, "volume \"%s\" is offered twice",
					      v->name);
	}
	if (member && v->size > member->size)
		return mdm_check_room(st, mdm_pool(st, member->pool), member->name, member->thin,
				      v->size - member->size);
	if (member)
		return ash_error_ok();
	if (!pool)
		return ash_error_make(
			ASH_E_NOT_FOUND,
			"there is no single storage pool \"%s\" for new volumes; name one "
			"at the source with `ashlar replication set --pool`. If several protection "
			"domains have that name, use `ashlar pool rename` at the target",
			c->settings->remote_pool);
	add = new_member(pool, v, mdm_group_copy_name(st, g, v, name));
	add.size -= MIN(add.size, staged_size(g, v->key));
	if (!add.size)
		return ash_name_check("volume", v->name);
	err = mdm_verb_volume_add.check(st, &add);
	*new_bytes += add.size;
	return ash_failed(&err) ? err : mdm_check_room(st, pool, v->name, true, *new_bytes);
}

static struct ash_error check_receiver(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				       const Pb__CmdSdr *c)
{
	const Pb__ReplicationGroup *s = c->settings;

	if (!mdm_remote(st, s->peer) || !s->uid || !c->transfer->point->id)
		return ash_error_make(ASH_E_INVALID, "the offer is malformed");
	if (!g)
		return ash_error_make(ASH_E_NOT_FOUND, "the replication group was deleted");
	if (g->peer != s->peer)
		return ash_error_make(ASH_E_DENIED, "the group belongs to another peer");
	if (g->paused)
		return ash_error_make(
			ASH_E_STATE,
			"replication group \"%s\" is paused; resume it on that cluster", g->name);
	if (ash_group_point(g, c->transfer->point->id))
		return ash_error_make(ASH_E_STALE,
				      "it already has that recovery point; run `ashlar replication "
				      "sync %s --restart`",
				      s->name);
	return ash_error_ok();
}

static struct ash_error check_begin(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				    const Pb__CmdSdr *c)
{
	const Pb__ReplicationGroup *s = c->settings;
	struct ash_error err = check_receiver(st, g, c);
	uint64_t new_bytes = 0;

	if (!ash_failed(&err))
		err = mdm_check_group_settings(s->rpo_s, s->keep, s->remote_pool);
	if (!ash_failed(&err))
		err = mdm_check_receivable(st, g, c->transfer);
	for (size_t i = 0; i < c->transfer->n_volumes && !ash_failed(&err); i++)
		err = check_offered(st, g, c, i, &new_bytes);
	return err;
}

/* No client has ever been able to write to it, so this needs no cut. */
static void freeze_blank(struct mdm_state *st, Pb__Volume *vol)
{
	Pb__Layer *layer;

	mdm_cut_abandon_for(st, vol->id, "its first copy began");
	mdm_layer_ensure(st, vol);
	layer = mdm_layer(st, vol->layer);
	layer->frozen = true;
	vol->next_layer = 0;
	mdm_touch(st, PB__KIND__KIND_LAYER, layer);
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

static uint64_t add_staging(struct mdm_state *st, const Pb__ReplicationGroup *g,
			    const Pb__CmdSdr *c, Pb__TransferVolume *v)
{
	const Pb__Volume *member = member_volume(st, g, v->key);
	const Pb__ReplicationMember *entry = ASH_PB_FIND(g, members, key, v->key);
	Pb__CmdVolumeAdd add;
	struct mdm_result res;

	if (member && entry && entry->blank)
		freeze_blank(st, mdm_volume(st, member->id));
	/* The staging volume must be in the member's vtree, even without a common base. */
	v->wipe = member && !v->incremental;
	if (member)
		return add_hidden_copy(
			       st, g,
			       v->wipe ? member
				       : snapshot_in(st, g, c->transfer->base_point, v->key),
			       v->size)
			->id;
	add = new_member(pool_for_new(st, g, c->settings->remote_pool), v, v->name);
	add.owner = g->id;
	mdm_verb_volume_add.apply(st, &add, &res);
	mdm_volume_hide_name(st, mdm_volume(st, res.id));
	return res.id;
}

static bool has_copy(const Pb__ReplicationGroup *g, uint64_t key)
{
	const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, key);

	return m && !m->blank;
}

/* Continues an interrupted transfer of the same point. @has_base: the source has. */
static bool resume(const struct mdm_state *st, const Pb__ReplicationGroup *g,
		   const Pb__ReplicationTransfer *t, Pb__TransferVolume *v, bool has_base)
{
	const Pb__ReplicationTransfer *old = g->transfer;
	const Pb__TransferVolume *part = old ? ASH_PB_FIND(old, volumes, key, v->key) : NULL;

	if (!part || old->point->id != t->point->id || old->base_point != t->base_point ||
	    part->size != v->size || !hidden_volume(st, g, part->volume) ||
	    (part->seeded_bytes ? !has_base : part->incremental != v->incremental))
		return false;
	v->volume = part->volume;
	v->incremental = part->incremental;
	v->seeded_bytes = part->seeded_bytes;
	v->done_bytes = part->partial ? part->partial_bytes : part->done_bytes;
	v->wipe = part->wipe;
	return true;
}

/* Continues from the part that came with the base point. */
static bool use_seed(struct mdm_state *st, const Pb__ReplicationGroup *g,
		     const Pb__ReplicationTransfer *t, Pb__TransferVolume *v)
{
	const Pb__TransferVolume *seed = ASH_PB_FIND(g, seeds, key, v->key);
	Pb__Volume *vol = seed ? hidden_volume(st, g, seed->volume) : NULL;

	if (!vol || t->base_point != g->common || !seed->partial_bytes || seed->size > v->size)
		return false;
	vol->size = MAX(vol->size, v->size);
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
	mdm_vtree_settle(st, vol->vtree);
	v->volume = vol->id;
	v->incremental = v->wipe = true;
	v->seeded_bytes = seed->partial_bytes;
	return true;
}

/* The source does not know of a difference if its daemon died after telling the target. */
static bool is_trusted_base(const Pb__ReplicationGroup *g, uint64_t point,
			    const Pb__TransferVolume *v)
{
	const Pb__PointVolume *base = ash_point_volume(ash_group_point(g, point), v->key);

	return !base->resend && (!base->differs || v->repairs);
}

/* @joins: other volumes of the transfer have a copy. */
static void stage_volume(struct mdm_state *st, const Pb__ReplicationGroup *g, const Pb__CmdSdr *c,
			 Pb__TransferVolume *v, bool joins)
{
	const Pb__Volume *base = snapshot_in(st, g, c->transfer->base_point, v->key);
	bool has_base = v->incremental;

	v->incremental = has_base && base && !base->damaged_version && base->size <= v->size &&
			 member_volume(st, g, v->key) &&
			 is_trusted_base(g, c->transfer->base_point, v);
	v->base_volume = v->done_bytes = v->seeded_bytes = v->partial_bytes = 0;
	v->partial = false;
	if (!resume(st, g, c->transfer, v, has_base) &&
	    !(has_base && use_seed(st, g, c->transfer, v)))
		v->volume = add_staging(st, g, c, v);
	v->seeding = joins && !has_copy(g, v->key);
	/* An earlier attempt may have written beyond the offset at which this one stops. */
	v->wipe |= v->seeding;
	map_to_daemon(st, v->volume, false);
}

static uint64_t begin(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	Pb__ReplicationTransfer *t = ash_pb_clone(c->transfer);
	bool joins = false;

	mdm_group_forget_missing(st, g);
	g->epoch = c->settings->epoch;
	g->handover = 0;
	if (c->after_loss)
		mdm_group_keep_intact_point(st, g);
	t->point->unix_ms = st->unix_ms - MIN(c->age_ms, st->unix_ms);
	for (size_t i = 0; i < t->n_volumes; i++)
		joins |= g->common && has_copy(g, t->volumes[i]->key);
	for (size_t i = 0; i < t->n_volumes; i++)
		stage_volume(st, g, c, t->volumes[i], joins);
	mdm_seeds_drop(g);
	if (g->transfer)
		ash_pb_free(g->transfer);
	g->transfer = t;
	drop_unused(st, g);
	return g->id;
}

static struct ash_error check_progress(const Pb__ReplicationGroup *g, const Pb__CmdSdr *c)
{
	if (ash_group_is_source(g) || !g->transfer || g->transfer->point->id != c->point)
		return ash_error_make(ASH_E_STALE, "the transfer was abandoned");
	for (size_t i = 0; i < c->transfer->n_volumes; i++) {
		const Pb__TransferVolume *now = c->transfer->volumes[i];
		const Pb__TransferVolume *v = ASH_PB_FIND(g->transfer, volumes, key, now->key);

		if (!v || v->volume != now->volume || now->done_bytes > v->size ||
		    (now->partial && (!v->seeding || now->partial_bytes >= v->size)))
			return ash_error_make(ASH_E_STALE, "the transfer was restarted");
	}
	return ash_error_ok();
}

static void note_progress(const Pb__ReplicationGroup *g, const Pb__ReplicationTransfer *t)
{
	for (size_t i = 0; i < t->n_volumes; i++) {
		Pb__TransferVolume *v = ASH_PB_FIND(g->transfer, volumes, key, t->volumes[i]->key);

		v->done_bytes = MAX(v->done_bytes, t->volumes[i]->done_bytes);
		v->partial = t->volumes[i]->partial;
		v->partial_bytes = t->volumes[i]->partial_bytes;
	}
}

/* ---------------------------------------------------------------- dispatch */

struct ash_error mdm_check_staging(const struct mdm_state *st, const Pb__ReplicationGroup *g,
				   const Pb__CmdSdr *c)
{
	const Pb__ReplicationTransfer *t = c->transfer;

	if (!t || !t->n_volumes || t->n_volumes > MDM_GROUP_MAX)
		return ash_error_make(ASH_E_INVALID, "a transfer has 1 to %d volumes",
				      MDM_GROUP_MAX);
	if (c->op == SDR_OP(PROGRESS))
		return check_progress(g, c);
	if (!t->point || t->point->n_volumes || (c->op == SDR_OP(BEGIN) && !c->settings))
		return ash_error_make(ASH_E_INVALID, "the transfer is malformed");
	return c->op == SDR_OP(BEGIN) ? check_begin(st, g, c) : check_attach(st, g, t);
}

void mdm_apply_staging(struct mdm_state *st, Pb__ReplicationGroup *g, const Pb__CmdSdr *c,
		       struct mdm_result *res)
{
	if (c->op == SDR_OP(BEGIN))
		res->id = begin(st, g, c);
	else if (c->op == SDR_OP(ATTACH))
		attach(st, g, c->transfer);
	else
		note_progress(g, c->transfer);
}
