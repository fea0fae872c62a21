// SPDX-License-Identifier: MIT
#include "sdr/core/offer.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "common/map/local_labels.h"

#define BASES_MAX 4
#define VOLUMES_MAX 1024
#define BLOCK_BYTES 4096

/* protobuf-c accepts an overlong field number 0, and then packs what it cannot unpack. */
void *sdr_pb_unpack(const ProtobufCMessageDescriptor *type, const uint8_t *data, size_t bytes)
{
	void *message = protobuf_c_message_unpack(type, NULL, bytes, data);
	void *copy = message ? ash_pb_try_clone(message) : NULL;

	ash_pb_free(message);
	return copy;
}

/* These copy field by field, so that neither other state nor unknown fields cross the link. */

static Pb__ReplicationGroup *copy_settings(const Pb__ReplicationGroup *g, uint64_t peer)
{
	Pb__ReplicationGroup s = PB__REPLICATION_GROUP__INIT;

	s.name = g->name;
	s.uid = g->uid;
	s.peer = peer;
	s.epoch = g->epoch;
	s.rpo_s = g->rpo_s;
	s.keep = g->keep;
	s.verify_interval_s = g->verify_interval_s;
	s.remote_pool = g->remote_pool;
	s.version = g->version;
	s.domain = g->domain;
	s.remote_domain = g->remote_domain;
	return ash_pb_clone(&s);
}

/* Also filters what is received, because a source of release 0.4.0 sends every label. */
static void copy_labels(Pb__ReplicationMember *to, const Pb__ReplicationMember *from)
{
	to->labels = ash_xcalloc(from->n_labels + 1, sizeof(*to->labels));
	for (size_t i = 0; i < from->n_labels; i++) {
		Pb__VolumeLabel label = PB__VOLUME_LABEL__INIT;

		if (ash_label_is_local(from->labels[i]->key))
			continue;
		label.key = from->labels[i]->key;
		label.value = from->labels[i]->value;
		to->labels[to->n_labels++] = ash_pb_clone(&label);
	}
}

static Pb__ReplicationGroup *copy_with_members(const Pb__ReplicationGroup *g, uint64_t peer)
{
	Pb__ReplicationGroup *s = copy_settings(g, peer);

	s->members = ash_xcalloc(g->n_members + 1, sizeof(*s->members));
	for (size_t i = 0; i < g->n_members; i++) {
		Pb__ReplicationMember m = PB__REPLICATION_MEMBER__INIT;

		m.key = g->members[i]->key;
		m.volume = g->members[i]->volume;
		m.existing = g->members[i]->existing;
		m.remote_volume = m.existing ? g->members[i]->remote_volume : 0;
		m.label = g->members[i]->label;
		m.name = g->members[i]->name;
		m.remote_name = *m.name ? g->members[i]->remote_name : m.remote_name;
		m.serial = g->members[i]->serial;
		m.has_labels = g->members[i]->has_labels;
		s->members[s->n_members] = ash_pb_clone(&m);
		copy_labels(s->members[s->n_members++], g->members[i]);
	}
	return s;
}

static Pb__ReplicationTransfer *new_transfer(const Pb__RecoveryPoint *of, uint64_t base_point,
					     size_t room)
{
	Pb__ReplicationTransfer *t =
		ash_pb_clone(&(Pb__ReplicationTransfer)PB__REPLICATION_TRANSFER__INIT);
	Pb__RecoveryPoint point = PB__RECOVERY_POINT__INIT;

	point.id = of->id;
	point.number = of->number;
	t->point = ash_pb_clone(&point);
	t->base_point = base_point;
	t->volumes = ash_xcalloc(room + 1, sizeof(*t->volumes));
	return t;
}

static Pb__TransferVolume *add_volume(Pb__ReplicationTransfer *t, uint64_t key, uint64_t size,
				      const char *name)
{
	Pb__TransferVolume v = PB__TRANSFER_VOLUME__INIT;

	v.key = key;
	v.size = size;
	v.name = (char *)name;
	return t->volumes[t->n_volumes++] = ash_pb_clone(&v);
}

static bool base_has(const Pb__OfferBase *base, uint64_t key)
{
	for (size_t i = 0; base && i < base->n_keys; i++)
		if (base->keys[i] == key)
			return true;
	return false;
}

/* ---------------------------------------------------------------- the source */

Pb__Announcement *sdr_announcement_make(const Pb__ReplicationGroup *g)
{
	Pb__Announcement *a = ash_pb_clone(&(Pb__Announcement)PB__ANNOUNCEMENT__INIT);

	a->settings = copy_with_members(g, 0);
	a->create = !g->common;
	return a;
}

static Pb__OfferBase *describe_base(const Pb__RecoveryPoint *point)
{
	Pb__OfferBase *base = ash_pb_clone(&(Pb__OfferBase)PB__OFFER_BASE__INIT);

	base->point = point->id;
	base->keys = ash_xcalloc(point->n_volumes + 1, sizeof(*base->keys));
	for (size_t i = 0; i < point->n_volumes; i++)
		if (ash_point_volume_is_base(point->volumes[i]))
			base->keys[base->n_keys++] = point->volumes[i]->key;
	return base;
}

Pb__Offer *sdr_offer_make(const Pb__ReplicationGroup *g, uint64_t unix_ms)
{
	Pb__Offer *offer = ash_pb_clone(&(Pb__Offer)PB__OFFER__INIT);
	const Pb__RecoveryPoint *point = ash_group_pending(g);

	offer->settings = copy_settings(g, 0);
	offer->after_loss = g->after_loss;
	offer->age_ms = unix_ms - MIN(unix_ms, point->unix_ms);
	offer->transfer = new_transfer(point, 0, point->n_volumes);
	for (size_t i = 0; i < point->n_volumes; i++) {
		const Pb__PointVolume *v = point->volumes[i];
		const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, v->key);
		const Pb__PointVolume *base =
			ash_point_volume(ash_group_point(g, g->common), v->key);
		Pb__TransferVolume *offered =
			add_volume(offer->transfer, v->key, v->size, m ? m->remote_name : "");

		offered->remote_volume = m ? m->volume : 0;
		offered->repairs = base && base->n_repairs;
	}
	offer->bases = ash_xcalloc(BASES_MAX, sizeof(*offer->bases));
	for (size_t i = g->n_points - 1; i-- > 0 && offer->n_bases < BASES_MAX;)
		offer->bases[offer->n_bases++] = describe_base(g->points[i]);
	return offer;
}

Pb__CmdSdr *sdr_offer_attach(const Pb__ReplicationGroup *g, const Pb__Offer *offer,
			     const Pb__ReplicationTransfer *wanted)
{
	const Pb__ReplicationTransfer *offered = offer->transfer;
	const Pb__OfferBase *base;
	Pb__CmdSdr *c;

	if (!wanted || wanted->n_volumes != offered->n_volumes)
		return NULL;
	base = ASH_PB_FIND(offer, bases, point, wanted->base_point);
	c = ash_pb_clone(&(Pb__CmdSdr)PB__CMD_SDR__INIT);
	c->op = PB__SDR_OP__SDR_ATTACH;
	c->group = g->id;
	c->transfer = new_transfer(offered->point, base ? base->point : 0, offered->n_volumes);
	for (size_t i = 0; i < offered->n_volumes; i++) {
		const Pb__TransferVolume *w = wanted->volumes[i], *o = offered->volumes[i];
		Pb__TransferVolume *v = add_volume(c->transfer, o->key, o->size,
						   strlen(w->name) <= ASH_NAME_MAX ? w->name : "");

		v->incremental = w->incremental;
		v->repairs = o->repairs;
		v->done_bytes = w->done_bytes;
		v->remote_volume = w->remote_volume;
		v->seeding = w->seeding;
		v->seeded_bytes = w->seeded_bytes;
		if (w->key != o->key || MAX(w->done_bytes, w->seeded_bytes) > o->size ||
		    (w->done_bytes | w->seeded_bytes) % BLOCK_BYTES ||
		    (w->incremental && !base_has(base, o->key))) {
			ash_pb_free(c);
			return NULL;
		}
	}
	return c;
}

/* ---------------------------------------------------------------- the target */

Pb__CmdSdr *sdr_announcement_accept(const Pb__Announcement *a, uint64_t peer)
{
	Pb__CmdSdr *c;

	if (!a->settings || !a->settings->uid || a->settings->n_members > VOLUMES_MAX)
		return NULL;
	c = ash_pb_clone(&(Pb__CmdSdr)PB__CMD_SDR__INIT);
	c->op = PB__SDR_OP__SDR_ANNOUNCE;
	c->flag = a->create;
	c->settings = copy_with_members(a->settings, peer);
	return c;
}

Pb__CmdSdr *sdr_order_accept(const Pb__PeerOrder *order, uint64_t peer)
{
	Pb__PeerOrder known = PB__PEER_ORDER__INIT;
	Pb__CmdSdr c = PB__CMD_SDR__INIT;
	Pb__Peer sender = PB__PEER__INIT;

	known.uid = order->uid;
	known.op = order->op;
	known.rpo_s = order->rpo_s;
	known.keys = order->keys;
	known.n_keys = order->n_keys;
	sender.id = peer;
	c.op = PB__SDR_OP__SDR_ORDER;
	c.order = &known;
	c.remote = &sender;
	return ash_pb_clone(&c);
}

bool sdr_offer_is_valid(const Pb__Offer *offer)
{
	for (size_t i = 0; i < offer->n_bases; i++)
		if (offer->bases[i]->n_keys > VOLUMES_MAX)
			return false;
	return offer->settings && offer->settings->uid && offer->transfer &&
	       offer->transfer->point && offer->transfer->point->id && offer->transfer->n_volumes &&
	       offer->transfer->n_volumes <= VOLUMES_MAX && offer->n_bases <= BASES_MAX;
}

bool sdr_offer_is_committed(const Pb__ReplicationGroup *g, const Pb__Offer *offer, uint64_t peer)
{
	return g && g->peer == peer && !ash_group_is_source(g) &&
	       g->common == offer->transfer->point->id;
}

Pb__CmdSdr *sdr_offer_begin(const Pb__ReplicationGroup *g, const Pb__Offer *offer, uint64_t peer)
{
	Pb__CmdSdr *c = ash_pb_clone(&(Pb__CmdSdr)PB__CMD_SDR__INIT);
	const Pb__ReplicationTransfer *offered = offer->transfer;
	const Pb__OfferBase *base = NULL;

	for (size_t i = 0; g && !base && i < offer->n_bases; i++)
		if (ash_group_point(g, offer->bases[i]->point))
			base = offer->bases[i];
	c->op = PB__SDR_OP__SDR_BEGIN;
	c->age_ms = offer->age_ms;
	c->after_loss = offer->after_loss;
	c->settings = copy_settings(offer->settings, peer);
	c->transfer = new_transfer(offered->point, base ? base->point : 0, offered->n_volumes);
	for (size_t i = 0; i < offered->n_volumes; i++) {
		const Pb__TransferVolume *o = offered->volumes[i];
		Pb__TransferVolume *v = add_volume(c->transfer, o->key, o->size, o->name);

		v->remote_volume = o->remote_volume;
		v->repairs = o->repairs;
		/* The MDM withdraws this where its own side of the base is unusable. */
		v->incremental = base_has(base, o->key);
	}
	return c;
}

Pb__ReplicationTransfer *sdr_offer_wanted(const Pb__ReplicationGroup *g, const Pb__Offer *offer)
{
	const Pb__ReplicationTransfer *t = g && !ash_group_is_source(g) ? g->transfer : NULL;
	Pb__ReplicationTransfer *wanted;

	if (!t || t->point->id != offer->transfer->point->id ||
	    t->n_volumes != offer->transfer->n_volumes)
		return NULL;
	wanted = new_transfer(t->point, t->base_point, t->n_volumes);
	for (size_t i = 0; i < t->n_volumes; i++) {
		const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, t->volumes[i]->key);
		Pb__TransferVolume *v = add_volume(wanted, t->volumes[i]->key, 0, m ? m->name : "");

		/* The staging volume of a new member becomes that member. */
		v->remote_volume = m ? m->volume : t->volumes[i]->volume;
		v->incremental = t->volumes[i]->incremental;
		v->done_bytes = t->volumes[i]->done_bytes;
		v->seeding = t->volumes[i]->seeding;
		v->seeded_bytes = t->volumes[i]->seeded_bytes;
	}
	return wanted;
}

uint64_t *sdr_offer_missing(const Pb__ReplicationGroup *g, const Pb__Offer *offer,
			    size_t *ret_count)
{
	const Pb__ReplicationTransfer *t = offer->transfer;
	const Pb__RecoveryPoint *point = g ? ash_group_point(g, t->point->id) : NULL;
	uint64_t *keys = ash_xcalloc(t->n_volumes, sizeof(*keys));

	*ret_count = 0;
	for (size_t i = 0; i < t->n_volumes; i++)
		if (!ash_point_volume(point, t->volumes[i]->key))
			keys[(*ret_count)++] = t->volumes[i]->key;
	return keys;
}
