// SPDX-License-Identifier: MIT
/* Publishing volumes to initiators, and withdrawing them. */
#include <inttypes.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

#include "common/base/clean.h"
#include "common/base/hash.h"
#include "common/base/uuid.h"
#include "mdm/core/apply/targets.h"
#include "mdm/core/apply/vtree.h"
#include "mdm/core/state/gate.h"

#define RESERVATIONS_BYTES (1u << 20)
#define DEFAULT_BLOCK_BYTES 512
#define DEFAULT_NAA 6

static const char *volume_name(const struct mdm_state *st, uint64_t id)
{
	return mdm_name(st, PB__KIND__KIND_VOLUME, id);
}

struct ash_error mdm_check_unpublished(const struct mdm_state *st, uint64_t volume)
{
	const Pb__Publication *pub = mdm_publication_using(st, volume);

	if (!pub)
		return ash_error_ok();
	return ash_error_make(
		ASH_E_IN_USE,
		"volume \"%s\" is published over %s; run `ashlar target unpublish %s` "
		"first",
		volume_name(st, pub->volume), mdm_protocol_name(pub->protocol),
		volume_name(st, pub->volume));
}

struct ash_error mdm_not_published(const struct mdm_state *st, uint64_t volume)
{
	if (!mdm_volume(st, volume))
		return mdm_no_such(PB__KIND__KIND_VOLUME, volume);
	return ash_error_make(ASH_E_NOT_FOUND,
			      "volume \"%s\" is not published; see `ashlar target list`",
			      volume_name(st, volume));
}

/* Return: its index, or @pub->n_initiators. */
static size_t find_initiator(const Pb__Publication *pub, const char *name)
{
	int (*compare)(const char *, const char *) =
		pub->protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? strcasecmp : strcmp;
	size_t i = 0;

	while (i < pub->n_initiators && compare(pub->initiators[i]->name, name) != 0)
		i++;
	return i;
}

/* A new secret leaves a known initiator's other settings as they are. The result borrows. */
static Pb__Initiator with_kept_settings(const Pb__Publication *pub, const Pb__CmdPublish *c,
					size_t index)
{
	Pb__Initiator initiator = *c->initiators[index];
	size_t at = pub ? find_initiator(pub, initiator.name) : 0;

	if (!pub || at == pub->n_initiators || !initiator.secret.len || c->insecure)
		return initiator;
	if (!*initiator.user)
		initiator.user = pub->initiators[at]->user;
	if (!*initiator.target_user)
		initiator.target_user = pub->initiators[at]->target_user;
	if (!initiator.target_secret.len)
		initiator.target_secret = pub->initiators[at]->target_secret;
	return initiator;
}

static bool changes_secret(const Pb__Initiator *old, const Pb__Initiator *next)
{
	return next->secret.len &&
	       (old->secret.len != next->secret.len ||
		memcmp(old->secret.data, next->secret.data, old->secret.len) != 0);
}

/* ---------------------------------------------------------------- publish */

static const Pb__TargetNode *first_owner(const struct mdm_state *st, Pb__TargetProtocol protocol)
{
	struct mdm_target_load load;

	mdm_target_load(st, &load);
	return mdm_target_choose(st, &load, protocol, 0, true);
}

/* Thick, so that a full pool does not stop reservations. */
static Pb__CmdVolumeAdd reservations_of(const Pb__Volume *vol, char name[64])
{
	Pb__CmdVolumeAdd add = PB__CMD_VOLUME_ADD__INIT;

	snprintf(name, 64, "ashlar-reservations-%" PRIu64, vol->id);
	add.name = name;
	add.pool = vol->pool;
	add.size = RESERVATIONS_BYTES;
	return add;
}

static struct ash_error check_new(const struct mdm_state *st, const Pb__CmdPublish *c)
{
	const Pb__TargetNode *owner = first_owner(st, c->protocol);
	const Pb__Mapping *m = mdm_volume_mapping(st, c->volume, false);
	const Pb__Volume *vol = mdm_volume(st, c->volume);
	Pb__CmdMap map = PB__CMD_MAP__INIT;
	char name[64];
	Pb__CmdVolumeAdd add = reservations_of(vol, name);
	struct ash_error err;

	if (mdm_targets(st)->n_publications >= MDM_PUBLICATIONS_MAX)
		return ash_error_make(ASH_E_CAPACITY, "at most %d volumes can be published",
				      MDM_PUBLICATIONS_MAX);
	if (m)
		return ash_error_make(ASH_E_IN_USE,
				      "volume \"%s\" is mapped to SDC \"%s\"; run `ashlar volume "
				      "unmap %s %s` first",
				      vol->name, mdm_name(st, PB__KIND__KIND_SDC, m->sdc),
				      vol->name, mdm_name(st, PB__KIND__KIND_SDC, m->sdc));
	if (!owner)
		return ash_error_make(ASH_E_STATE,
				      "no target node with an %s portal is up; see `ashlar target "
				      "list-nodes` and `ashlar target add-node --help`",
				      mdm_protocol_name(c->protocol));
	map.volume = c->volume;
	map.sdc = owner->sdc;
	map.read_only = c->read_only;
	err = mdm_verb_map.check(st, &map);
	return ash_failed(&err) ? err : mdm_verb_volume_add.check(st, &add);
}

static struct ash_error check_initiators(const struct mdm_state *st, const Pb__CmdPublish *c,
					 const Pb__Publication *pub)
{
	size_t count = pub ? pub->n_initiators : 0;

	if (!c->n_initiators)
		return ash_error_invalid("initiators",
					 "name at least one initiator with --initiator");
	for (size_t i = 0; i < c->n_initiators; i++) {
		const Pb__Initiator merged = with_kept_settings(pub, c, i), *initiator = &merged;
		struct ash_error err = mdm_check_initiator(c->protocol, initiator);
		size_t at = pub ? find_initiator(pub, initiator->name) : 0;
		bool known = pub && at < pub->n_initiators;

		if (!ash_failed(&err) && mdm_initiator_needs_options(initiator))
			err = mdm_gate_require(st, ASH_GATE_TARGET_OPTIONS,
					       "a Unicode name or target CHAP name");
		if (ash_failed(&err))
			return err;
		count += !known;
		if (initiator->secret.len || c->insecure)
			continue;
		if (st->system->security_mode == PB__SECURITY_MODE__SECURITY_ENFORCED)
			return ash_error_make(
				ASH_E_DENIED,
				"the cluster enforces security, but any host could claim "
				"to be %s; add --secret-file, or accept the risk with "
				"--insecure",
				initiator->name);
		if (known && pub->initiators[at]->secret.len)
			return ash_error_invalid(
				"initiators",
				"initiator %s has a secret; add --secret-file, or remove "
				"the secret with --insecure",
				initiator->name);
	}
	if (count > MDM_INITIATORS_MAX)
		return ash_error_make(ASH_E_CAPACITY, "a volume can have at most %d initiators",
				      MDM_INITIATORS_MAX);
	if (pb__targets__get_packed_size(mdm_targets(st)) > MDM_TARGETS_BYTES)
		return ash_error_make(ASH_E_CAPACITY,
				      "the initiator lists of all volumes have reached %u MiB",
				      MDM_TARGETS_BYTES >> 20);
	return ash_error_ok();
}

/* A publication stores 0 for the default. */
static uint32_t unless_default(uint32_t value, uint32_t default_value)
{
	return value == default_value ? 0 : value;
}

static struct ash_error check_options(const struct mdm_state *st, const Pb__CmdPublish *c,
				      const Pb__Publication *pub)
{
	uint32_t block = unless_default(c->physical_block_bytes, DEFAULT_BLOCK_BYTES);
	uint32_t naa = unless_default(c->naa, DEFAULT_NAA);

	if (!c->physical_block_bytes && !c->naa)
		return ash_error_ok();
	if (c->protocol != PB__TARGET_PROTOCOL__TARGET_ISCSI)
		return ash_error_invalid("physical_block_bytes|naa",
					 "--physical-block and --naa apply only to iSCSI");
	if ((block && block != 4096) || (naa && naa != 3))
		return ash_error_invalid("physical_block_bytes|naa",
					 "--physical-block is 512 or 4096, and --naa is 6 or 3");
	if (pub && ((c->physical_block_bytes && block != pub->physical_block_bytes) ||
		    (c->naa && naa != pub->naa)))
		return ash_error_make(
			ASH_E_IN_USE,
			"the block size and identifier of volume \"%s\" cannot change "
			"under its hosts; run `ashlar target unpublish %s` first",
			volume_name(st, c->volume), volume_name(st, c->volume));
	return mdm_gate_require(st, ASH_GATE_TARGET_OPTIONS, "a block size or identifier format");
}

static struct ash_error publish_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdPublish *c = body;
	const Pb__Publication *pub = mdm_publication(st, c->volume);
	struct ash_error err;

	if (!mdm_volume(st, c->volume))
		return mdm_no_such(PB__KIND__KIND_VOLUME, c->volume);
	if (c->protocol != PB__TARGET_PROTOCOL__TARGET_ISCSI &&
	    c->protocol != PB__TARGET_PROTOCOL__TARGET_NVME_TCP)
		return ash_error_invalid("protocol", "unknown protocol %d", c->protocol);
	if (pub && pub->protocol != c->protocol)
		return mdm_check_unpublished(st, c->volume);
	if (pub && !pub->read_only != !c->read_only)
		return ash_error_make(ASH_E_IN_USE,
				      "volume \"%s\" is published %s for all its initiators; %s "
				      "--read-only, or unpublish it first",
				      volume_name(st, c->volume),
				      pub->read_only ? "read-only" : "writable",
				      pub->read_only ? "add" : "omit");
	err = check_options(st, c, pub);
	if (!ash_failed(&err))
		err = check_initiators(st, c, pub);
	return ash_failed(&err) || pub ? err : check_new(st, c);
}

/* Hosts recognise a disk by these, so they depend only on the system and the volume's id. */
static void set_identity(const struct mdm_state *st, Pb__Publication *pub)
{
	uint64_t system = ash_hash64(st->system->uuid.data, st->system->uuid.len);
	char text[ASH_UUID_TEXT], name[128];
	uint8_t uuid[16];

	for (int i = 0; i < 8; i++) {
		uuid[i] = (uint8_t)(system >> 8 * i);
		uuid[15 - i] = (uint8_t)(pub->volume >> 8 * i);
	}
	uuid[6] = (uuid[6] & 0x0f) | 0x80; /* version 8 */
	uuid[8] = (uuid[8] & 0x3f) | 0x80;
	mdm_set_bytes(&pub->uuid, uuid, sizeof(uuid));
	ash_uuid_format(uuid, text);
	if (pub->protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI)
		snprintf(name, sizeof(name), "iqn.2026-01.storage.ashlar:%.13s.%" PRIu64, text,
			 pub->volume);
	else
		snprintf(name, sizeof(name), "nqn.2014-08.org.nvmexpress:uuid:%s", text);
	mdm_set_string(&pub->target_name, name);
}

static Pb__Publication *publication_add(struct mdm_state *st, const Pb__CmdPublish *c)
{
	uint64_t owner = first_owner(st, c->protocol)->sdc;
	Pb__Publication *pub = ash_xcalloc(1, sizeof(*pub));
	Pb__Targets *t = mdm_targets_edit(st);
	struct mdm_result added = {0};
	char name[64];
	Pb__CmdVolumeAdd add = reservations_of(mdm_volume(st, c->volume), name);
	size_t at;

	add.owner = c->volume;
	mdm_verb_volume_add.apply(st, &add, &added);
	pb__publication__init(pub);
	pub->volume = c->volume;
	pub->protocol = c->protocol;
	pub->read_only = c->read_only;
	pub->physical_block_bytes = unless_default(c->physical_block_bytes, DEFAULT_BLOCK_BYTES);
	pub->naa = unless_default(c->naa, DEFAULT_NAA);
	pub->reservations = added.id;
	set_identity(st, pub);
	t->publications = mdm_list_grow(t->publications, t->n_publications);
	for (at = t->n_publications++; at && t->publications[at - 1]->volume > c->volume; at--)
		t->publications[at] = t->publications[at - 1];
	t->publications[at] = pub;
	mdm_publication_assign(st, pub, owner);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_PUBLISHED", PB__KIND__KIND_VOLUME,
		  volume_name(st, c->volume), "volume \"%s\" is published over %s as %s",
		  volume_name(st, c->volume), mdm_protocol_name(c->protocol), pub->target_name);
	return pub;
}

static void publish_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdPublish *c = body;
	Pb__Publication *pub = mdm_publication(st, c->volume);

	if (!pub)
		pub = publication_add(st, c);
	mdm_targets_edit(st);
	res->id = c->volume;
	for (size_t i = 0; i < c->n_initiators; i++) {
		Pb__Initiator merged = with_kept_settings(pub, c, i), *copy = ash_pb_clone(&merged);
		size_t at = find_initiator(pub, copy->name);

		if (at < pub->n_initiators && changes_secret(pub->initiators[at], copy))
			pub->revoked = st->making;
		if (at < pub->n_initiators)
			ash_pb_free(pub->initiators[at]);
		else
			pub->initiators = mdm_list_grow(pub->initiators, pub->n_initiators++);
		pub->initiators[at] = copy;
	}
}

const struct mdm_verb mdm_verb_publish = {publish_check, publish_apply};

/* ---------------------------------------------------------------- unpublish */

/* Deletes a reservation volume, and unmaps the volume that it belongs to from the same node. */
static void drop_reservations(struct mdm_state *st, Pb__Volume *reservations)
{
	const Pb__Mapping *held = mdm_volume_mapping(st, reservations->id, false);
	Pb__Mapping *m = held ? mdm_find_mapping(st, reservations->owner, held->sdc) : NULL;

	if (m)
		mdm_apply_unmap(st, m, false);
	mdm_volume_delete(st, reservations, true);
}

static void publication_remove(struct mdm_state *st, Pb__Publication *pub)
{
	Pb__Volume *reservations = mdm_volume(st, pub->reservations);
	Pb__Targets *t = mdm_targets_edit(st);
	size_t kept = 0;

	for (size_t i = 0; i < t->n_publications; i++)
		if (t->publications[i] != pub)
			t->publications[kept++] = t->publications[i];
	t->n_publications = kept;
	if (reservations)
		drop_reservations(st, reservations);
	mdm_event(st, PB__SEVERITY__SEV_INFO, "VOLUME_UNPUBLISHED", PB__KIND__KIND_VOLUME,
		  volume_name(st, pub->volume), "volume \"%s\" is no longer published as %s",
		  volume_name(st, pub->volume), pub->target_name);
	ash_pb_free(pub);
}

static struct ash_error unpublish_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdUnpublish *c = body;
	const Pb__Publication *pub = mdm_publication(st, c->volume);

	if (!pub)
		return mdm_not_published(st, c->volume);
	for (size_t i = 0; i < c->n_initiators; i++)
		if (find_initiator(pub, c->initiators[i]) == pub->n_initiators)
			return ash_error_for(
				"initiators", ASH_E_NOT_FOUND,
				"volume \"%s\" is not published to %.223s; see `ashlar "
				"target show %s`",
				volume_name(st, c->volume), c->initiators[i],
				volume_name(st, c->volume));
	return ash_error_ok();
}

static void unpublish_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdUnpublish *c = body;
	Pb__Publication *pub = mdm_publication(st, c->volume);

	mdm_targets_edit(st);
	res->id = c->volume;
	pub->revoked = st->making;
	for (size_t i = 0; i < c->n_initiators; i++) {
		size_t at = find_initiator(pub, c->initiators[i]);

		if (at == pub->n_initiators) /* named twice */
			continue;
		ash_pb_free(pub->initiators[at]);
		memmove(&pub->initiators[at], &pub->initiators[at + 1],
			(--pub->n_initiators - at) * sizeof(void *));
	}
	if (!c->n_initiators || !pub->n_initiators)
		publication_remove(st, pub);
}

const struct mdm_verb mdm_verb_unpublish = {unpublish_check, unpublish_apply};

void mdm_publications_sweep(struct mdm_state *st)
{
	const struct mdm_table *volumes = &st->table[PB__KIND__KIND_VOLUME];
	const Pb__Targets *t = mdm_targets(st);

	for (size_t i = t->n_publications; i-- > 0;)
		if (mdm_publication_is_stale(st, t->publications[i]))
			publication_remove(st, t->publications[i]);
	for (size_t i = volumes->count; i-- > 0;) {
		Pb__Volume *vol = volumes->obj[i];

		if (!mdm_reservations_are_orphan(st, vol))
			continue;
		mdm_event(st, PB__SEVERITY__SEV_WARNING, "VOLUME_UNPUBLISHED",
			  PB__KIND__KIND_VOLUME, volume_name(st, vol->owner),
			  "volume \"%s\" was published after the restored backup; publish it again",
			  volume_name(st, vol->owner));
		drop_reservations(st, vol);
	}
}
