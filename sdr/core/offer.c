// SPDX-License-Identifier: MIT
#include "sdr/core/offer.h"

#include <string.h>
#include <sys/param.h>

#include "common/base/clean.h"

#define BASES_MAX 4
#define VOLUMES_MAX 1024
#define BLOCK_BYTES 4096

void *sdr_pb_clone(const void *message)
{
	const ProtobufCMessage *m = message;
	ash_auto_free uint8_t *packed = NULL;
	void *copy;

	if (!m)
		return NULL;
	packed = ash_xrealloc(NULL, protobuf_c_message_get_packed_size(m) + 1);
	copy = protobuf_c_message_unpack(m->descriptor, NULL, protobuf_c_message_pack(m, packed),
					 packed);
	if (!copy)
		abort();
	return copy;
}

void sdr_pb_free(void *message)
{
	protobuf_c_message_free_unpacked(message, NULL);
}

/* These copy field by field, so that neither local ids nor unknown fields cross the link. */

static Pb__ReplicationGroup *copy_settings(const Pb__ReplicationGroup *g, uint64_t peer)
{
	Pb__ReplicationGroup s = PB__REPLICATION_GROUP__INIT;

	s.name = g->name;
	s.uid = g->uid;
	s.peer = peer;
	s.epoch = g->epoch;
	s.rpo_s = g->rpo_s;
	s.keep = g->keep;
	s.remote_pool = g->remote_pool;
	return sdr_pb_clone(&s);
}

static Pb__ReplicationTransfer *new_transfer(const Pb__RecoveryPoint *of, uint64_t base_point,
					     size_t room)
{
	Pb__ReplicationTransfer *t =
		sdr_pb_clone(&(Pb__ReplicationTransfer)PB__REPLICATION_TRANSFER__INIT);
	Pb__RecoveryPoint point = PB__RECOVERY_POINT__INIT;

	point.id = of->id;
	point.number = of->number;
	t->point = sdr_pb_clone(&point);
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
	return t->volumes[t->n_volumes++] = sdr_pb_clone(&v);
}

static bool base_has(const Pb__OfferBase *base, uint64_t key)
{
	for (size_t i = 0; base && i < base->n_keys; i++)
		if (base->keys[i] == key)
			return true;
	return false;
}

/* ---------------------------------------------------------------- the source */

static Pb__OfferBase *describe_base(const Pb__RecoveryPoint *point)
{
	Pb__OfferBase *base = sdr_pb_clone(&(Pb__OfferBase)PB__OFFER_BASE__INIT);

	base->point = point->id;
	base->keys = ash_xcalloc(point->n_volumes + 1, sizeof(*base->keys));
	for (size_t i = 0; i < point->n_volumes; i++)
		base->keys[base->n_keys++] = point->volumes[i]->key;
	return base;
}

Pb__Offer *sdr_offer_make(const Pb__ReplicationGroup *g, uint64_t unix_ms)
{
	Pb__Offer *offer = sdr_pb_clone(&(Pb__Offer)PB__OFFER__INIT);
	const Pb__RecoveryPoint *point = ash_group_pending(g);

	offer->settings = copy_settings(g, 0);
	offer->create = !g->common;
	offer->age_ms = unix_ms - MIN(unix_ms, point->unix_ms);
	offer->transfer = new_transfer(point, 0, point->n_volumes);
	for (size_t i = 0; i < point->n_volumes; i++) {
		const Pb__PointVolume *v = point->volumes[i];
		const Pb__ReplicationMember *m = ASH_PB_FIND(g, members, key, v->key);

		add_volume(offer->transfer, v->key, v->size, m ? m->remote_name : "");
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
	c = sdr_pb_clone(&(Pb__CmdSdr)PB__CMD_SDR__INIT);
	c->op = PB__SDR_OP__SDR_ATTACH;
	c->group = g->id;
	c->transfer = new_transfer(offered->point, base ? base->point : 0, offered->n_volumes);
	for (size_t i = 0; i < offered->n_volumes; i++) {
		const Pb__TransferVolume *w = wanted->volumes[i], *o = offered->volumes[i];
		Pb__TransferVolume *v = add_volume(c->transfer, o->key, o->size, "");

		v->incremental = w->incremental;
		v->done_bytes = w->done_bytes;
		if (w->key != o->key || w->done_bytes > o->size || w->done_bytes % BLOCK_BYTES ||
		    (w->incremental && !base_has(base, o->key))) {
			sdr_pb_free(c);
			return NULL;
		}
	}
	return c;
}

/* ---------------------------------------------------------------- the target */

bool sdr_offer_is_valid(const Pb__Offer *offer)
{
	for (size_t i = 0; i < offer->n_bases; i++)
		if (offer->bases[i]->n_keys > VOLUMES_MAX)
			return false;
	return offer->settings && offer->transfer && offer->transfer->point &&
	       offer->transfer->point->id && offer->transfer->n_volumes &&
	       offer->transfer->n_volumes <= VOLUMES_MAX && offer->n_bases <= BASES_MAX;
}

bool sdr_offer_is_committed(const Pb__ReplicationGroup *g, const Pb__Offer *offer, uint64_t peer)
{
	return g && g->peer == peer && !ash_group_is_source(g) &&
	       g->common == offer->transfer->point->id;
}

Pb__CmdSdr *sdr_offer_begin(const Pb__ReplicationGroup *g, const Pb__Offer *offer, uint64_t peer)
{
	Pb__CmdSdr *c = sdr_pb_clone(&(Pb__CmdSdr)PB__CMD_SDR__INIT);
	const Pb__ReplicationTransfer *offered = offer->transfer;
	const Pb__OfferBase *base = NULL;

	for (size_t i = 0; g && !base && i < offer->n_bases; i++)
		if (ash_group_point(g, offer->bases[i]->point))
			base = offer->bases[i];
	c->op = PB__SDR_OP__SDR_BEGIN;
	c->flag = offer->create;
	c->age_ms = offer->age_ms;
	c->settings = copy_settings(offer->settings, peer);
	c->transfer = new_transfer(offered->point, base ? base->point : 0, offered->n_volumes);
	for (size_t i = 0; i < offered->n_volumes; i++) {
		const Pb__TransferVolume *o = offered->volumes[i];

		/* The MDM withdraws this where its own side of the base is unusable. */
		add_volume(c->transfer, o->key, o->size, o->name)->incremental =
			base_has(base, o->key);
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
		Pb__TransferVolume *v = add_volume(wanted, t->volumes[i]->key, 0, "");

		v->incremental = t->volumes[i]->incremental;
		v->done_bytes = t->volumes[i]->done_bytes;
	}
	return wanted;
}
