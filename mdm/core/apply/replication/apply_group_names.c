// SPDX-License-Identifier: MIT
/* The names, labels and serial numbers of replicated volumes, and the names of their points. */
#include <inttypes.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "common/map/local_labels.h"
#include "mdm/core/apply/attachments.h"
#include "mdm/core/apply/replication/group_recovery.h"
#include "mdm/core/apply/snapshots/derived_name.h"
#include "mdm/core/state/index.h"

#define ANNOUNCEMENT_BYTES (250U << 10) /* it must fit into one frame of the link */
#define MEMBER_BYTES 48			/* in an announcement, without its strings */
#define SHORT_LABEL_BYTES 13
#define HASH_DIGITS 6

static bool is_taken(const struct mdm_state *st, const char *name)
{
	return mdm_find_name(st, PB__KIND__KIND_VOLUME, name, 0, NULL);
}

char *mdm_hashed_volume_name(const struct mdm_state *st, const char *stem, const char *suffix,
			     char buf[ASH_NAME_MAX + 1])
{
	int room = ASH_NAME_MAX - 1 - HASH_DIGITS - (int)strlen(suffix);
	uint64_t hash = ash_hash64(stem, strlen(stem));

	do {
		char tail[ASH_NAME_MAX + 1];

		snprintf(tail, sizeof(tail), "-%0*" PRIx64 "%s", HASH_DIGITS,
			 hash++ & ((1U << 4 * HASH_DIGITS) - 1), suffix);
		if (!mdm_name_derive(st, stem, NULL, tail, buf))
			memcpy(mempcpy(buf, stem, strnlen(stem, (size_t)room)), tail,
			       strlen(tail) + 1);
	} while (is_taken(st, buf));
	return buf;
}

char *mdm_point_snapshot_name(const struct mdm_state *st, const char *volume, const char *label,
			      uint64_t number, char buf[ASH_NAME_MAX + 1])
{
	char suffix[SHORT_LABEL_BYTES + 24];

	snprintf(suffix, sizeof(suffix), "-%" PRIu64, number);
	if ((mdm_name_derive(st, volume, label, suffix, buf) ||
	     snprintf(buf, ASH_NAME_MAX + 1, "%s-%s%s", volume, label, suffix) <= ASH_NAME_MAX) &&
	    !is_taken(st, buf))
		return buf;
	snprintf(suffix, sizeof(suffix), "-%.*s-%" PRIu64, SHORT_LABEL_BYTES, label, number);
	return mdm_hashed_volume_name(st, volume, suffix, buf);
}

bool mdm_group_may_displace(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	return g && mdm_groups_have_recovery(st) && mdm_group_has_contents(g);
}

char *mdm_group_copy_name(const struct mdm_state *st, const Pb__ReplicationGroup *g,
			  const Pb__TransferVolume *v, char buf[ASH_NAME_MAX + 1])
{
	if (!mdm_group_may_displace(st, g) || ash_name_check("volume", v->name).code ||
	    !is_taken(st, v->name))
		return v->name;
	return mdm_hashed_volume_name(st, v->name, "", buf);
}

void mdm_group_note_displaced(struct mdm_state *st, const Pb__ReplicationGroup *g,
			      const Pb__ReplicationMember *m)
{
	MDM_GROUP_EVENT(st, WARNING, "REPLICATION_NAME_TAKEN", g,
			"volume \"%s\" of replication group \"%s\" should be named \"%s\", but "
			"another volume has that name",
			mdm_name(st, PB__KIND__KIND_VOLUME, m->volume), g->name, m->remote_name);
}

/* ---------------------------------------------------------------- labels */

static bool has_these_labels(const Pb__ReplicationMember *m, Pb__VolumeLabel *const *labels,
			     size_t count)
{
	for (size_t i = 0; i < count && m->n_labels == count; i++)
		if (strcmp(m->labels[i]->key, labels[i]->key) != 0 ||
		    strcmp(m->labels[i]->value, labels[i]->value) != 0)
			return false;
	return m->n_labels == count;
}

static void record_labels(Pb__ReplicationMember *m, Pb__VolumeLabel *const *labels, size_t count)
{
	while (m->n_labels)
		MDM_LIST_DROP(m, labels, m->labels[0]);
	for (size_t i = 0; i < count; i++)
		MDM_LIST_ADD(m, labels, labels[i]);
}

/* A member that recorded a local label as the source would remove it once it is the target. */
static size_t labels_to_announce(const struct mdm_state *st, const Pb__Volume *vol,
				 Pb__VolumeLabel *ret[MDM_LABELS_MAX])
{
	bool filters = mdm_gate_enabled(st, ASH_GATE_CONDITIONAL_CHANGES);
	size_t count = 0;

	for (size_t i = 0; i < vol->n_labels && i < MDM_LABELS_MAX; i++)
		if (!filters || !ash_label_is_local(vol->labels[i]->key))
			ret[count++] = vol->labels[i];
	return count;
}

/* Return: the next announcement differs from the last. */
static bool collect_labels(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	size_t bytes = 0;
	bool changed = false;

	for (size_t i = 0; i < g->n_members; i++)
		bytes += MEMBER_BYTES + strlen(g->members[i]->label) + strlen(g->members[i]->name) +
			 strlen(g->members[i]->remote_name) + strlen(g->members[i]->serial);
	for (size_t i = 0; i < g->n_members; i++) {
		Pb__ReplicationMember *m = g->members[i];
		Pb__VolumeLabel *labels[MDM_LABELS_MAX];
		size_t wanted = labels_to_announce(st, mdm_volume(st, m->volume), labels);
		size_t more = mdm_labels_bytes(labels, wanted);
		bool fits = bytes + more <= ANNOUNCEMENT_BYTES;
		size_t count = fits ? wanted : 0;

		bytes += fits ? more : 0;
		if (!m->has_labels == !fits && has_these_labels(m, labels, count))
			continue;
		record_labels(m, labels, count);
		m->has_labels = fits;
		changed = true;
	}
	return changed;
}

static bool cluster_has_room(const struct mdm_state *st, const Pb__ReplicationMember *theirs)
{
	size_t bytes = mdm_labels_bytes(theirs->labels, theirs->n_labels);

	MDM_EACH(st, PB__KIND__KIND_VOLUME, Pb__Volume, vol)
		bytes += mdm_labels_bytes(vol->labels, vol->n_labels);
	return bytes <= MDM_LABELS_TOTAL_BYTES;
}

static bool has_key(const Pb__ReplicationMember *m, const char *key)
{
	for (size_t i = 0; i < m->n_labels; i++)
		if (!strcmp(m->labels[i]->key, key))
			return true;
	return false;
}

/* Labels that were set in this cluster stay, unless the source has the same key. */
static void follow_labels(struct mdm_state *st, Pb__ReplicationMember *m,
			  const Pb__ReplicationMember *theirs)
{
	Pb__CmdVolumeLabel c = PB__CMD_VOLUME_LABEL__INIT;
	char *removed[MDM_LABELS_MAX];
	struct mdm_result ignored;

	m->has_labels = has_these_labels(m, theirs->labels, theirs->n_labels);
	if (m->has_labels)
		return;
	c.volume = m->volume;
	c.set = theirs->labels;
	c.n_set = theirs->n_labels;
	c.remove = removed;
	for (size_t i = 0; i < m->n_labels && i < MDM_LABELS_MAX; i++)
		if (!has_key(theirs, m->labels[i]->key))
			removed[c.n_remove++] = m->labels[i]->key;
	m->has_labels = !mdm_verb_volume_label.check(st, &c).code && cluster_has_room(st, theirs);
	if (!m->has_labels)
		return;
	mdm_verb_volume_label.apply(st, &c, &ignored);
	record_labels(m, theirs->labels, theirs->n_labels);
}

/* ---------------------------------------------------------------- renames */

/* Return: an administrator has renamed the volume, or the member is new. */
static bool note_rename(const struct mdm_state *st, const Pb__ReplicationGroup *g,
			Pb__ReplicationMember *m)
{
	const char *name = mdm_name(st, PB__KIND__KIND_VOLUME, m->volume);

	if (!strcmp(m->name, name))
		return false;
	if (*m->name)
		m->displaced = false;
	if (*m->name && ash_group_is_source(g) && !strcmp(m->name, m->remote_name)) {
		if (!strcmp(m->peer_name, m->name))
			mdm_set_string(&m->peer_name, ""); /* until the next transfer */
		mdm_set_string(&m->remote_name, name);
	}
	mdm_set_string(&m->name, name);
	return true;
}

/* A name that an administrator has chosen here stays. Return: the volume is to be renamed. */
static bool follow_name(Pb__ReplicationMember *m, const Pb__ReplicationMember *theirs)
{
	bool follows = m->displaced || !strcmp(m->name, m->remote_name);

	if (strcmp(m->peer_name, theirs->name) != 0)
		mdm_set_string(&m->peer_name, theirs->name);
	if (!*theirs->remote_name || !strcmp(m->remote_name, theirs->remote_name))
		return false;
	mdm_set_string(&m->remote_name, theirs->remote_name);
	m->displaced = follows && strcmp(m->name, m->remote_name) != 0;
	return m->displaced;
}

static bool is_blocked(const struct mdm_state *st, const Pb__ReplicationGroup *g, const bool *moves,
		       size_t at)
{
	const char *name = g->members[at]->remote_name;
	const Pb__Volume *holder = mdm_find_name(st, PB__KIND__KIND_VOLUME, name, 0, NULL);
	bool vacated = !holder;

	for (size_t i = 0; i < g->n_members; i++) {
		if (!moves[i])
			continue;
		if (i < at && !strcmp(g->members[i]->remote_name, name))
			return true;
		vacated |= holder && g->members[i]->volume == holder->id;
	}
	return !vacated;
}

/* All at once, because members may have exchanged their names. Return: one was renamed. */
static bool rename_displaced(struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	ash_auto_free bool *moves = ash_xcalloc(g->n_members + 1, sizeof(*moves));
	bool renamed = false;

	for (size_t i = 0; i < g->n_members; i++)
		moves[i] = g->members[i]->displaced;
	for (bool again = true; again;) {
		again = false;
		for (size_t i = 0; i < g->n_members; i++)
			if (moves[i] && is_blocked(st, g, moves, i)) {
				moves[i] = false;
				again = true;
			}
	}
	for (size_t i = 0; i < g->n_members; i++) {
		Pb__ReplicationMember *m = g->members[i];
		Pb__Volume *vol = moves[i] ? mdm_volume(st, m->volume) : NULL;

		if (!vol)
			continue;
		MDM_GROUP_EVENT(st, INFO, "REPLICATION_VOLUME_RENAMED", g,
				"volume \"%s\" of replication group \"%s\" is now named \"%s\"",
				vol->name, g->name, m->remote_name);
		mdm_rename(st, PB__KIND__KIND_VOLUME, vol, m->remote_name);
		mdm_set_string(&m->name, m->remote_name);
		mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
		m->displaced = false;
		renamed = true;
	}
	return renamed;
}

/* ---------------------------------------------------------------- serial numbers */

/* Return: the next announcement differs from the last. */
static bool collect_serials(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	bool changed = false;

	for (size_t i = 0; i < g->n_members; i++) {
		const char *serial = mdm_volume(st, g->members[i]->volume)->serial;

		if (!strcmp(g->members[i]->serial, serial))
			continue;
		mdm_set_string(&g->members[i]->serial, serial);
		changed = true;
	}
	return changed;
}

/* A number that a guest may have read in this cluster stays. */
static void follow_serial(struct mdm_state *st, const Pb__ReplicationMember *m,
			  const Pb__ReplicationMember *theirs)
{
	Pb__Volume *vol = mdm_volume(st, m->volume);

	if (!vol || *vol->serial || !*theirs->serial)
		return;
	mdm_set_string(&vol->serial, theirs->serial);
	mdm_touch(st, PB__KIND__KIND_VOLUME, vol);
}

/* ---------------------------------------------------------------- both roles */

static void sync_source(struct mdm_state *st, Pb__ReplicationGroup *g, bool renamed)
{
	while (g->n_announced)
		MDM_LIST_DROP(g, announced, g->announced[g->n_announced - 1]);
	renamed |= rename_displaced(st, g);
	renamed |= collect_serials(st, g);
	if (collect_labels(st, g) || renamed)
		mdm_group_changed(st, g);
}

static void sync_target(struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	ash_auto_free bool *renamed = ash_xcalloc(g->n_members + 1, sizeof(*renamed));

	for (size_t i = 0; i < g->n_members; i++) {
		Pb__ReplicationMember *m = g->members[i];
		const Pb__ReplicationMember *theirs = ASH_PB_FIND(g, announced, key, m->key);

		renamed[i] = theirs && follow_name(m, theirs);
		if (theirs && theirs->has_labels)
			follow_labels(st, m, theirs);
		if (theirs)
			follow_serial(st, m, theirs);
	}
	rename_displaced(st, g);
	for (size_t i = 0; i < g->n_members; i++)
		if (renamed[i] && g->members[i]->displaced)
			mdm_group_note_displaced(st, g, g->members[i]);
}

void mdm_group_sync_names(struct mdm_state *st, Pb__ReplicationGroup *g)
{
	bool renamed = false;

	for (size_t i = 0; i < g->n_members; i++)
		renamed |= note_rename(st, g, g->members[i]);
	if (ash_group_is_source(g))
		sync_source(st, g, renamed);
	else
		sync_target(st, g);
}
