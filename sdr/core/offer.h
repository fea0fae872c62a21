/* SPDX-License-Identifier: MIT */
/*
 * The source announces a group and offers its points, and the target chooses the base of each.
 * Nothing that the peer sends is trusted. Returned messages are for ash_pb_free().
 */
#ifndef ASHLAR_SDR_CORE_OFFER_H
#define ASHLAR_SDR_CORE_OFFER_H

#include "common/base/err.h"
#include "common/base/pb.h"
#include "common/map/replication/verification.h"
#include "proto/mgmt/sdr_link.pb-c.h"

#define SDR_LINK_VERSION 1

/* NULL if it is malformed, which includes what could not be copied. */
void *sdr_pb_unpack(const ProtobufCMessageDescriptor *type, const uint8_t *data, size_t bytes);

/* ---------------------------------------------------------------- the source */

Pb__Announcement *sdr_announcement_make(const Pb__ReplicationGroup *g);
/* @g must have a pending point. */
Pb__Offer *sdr_offer_make(const Pb__ReplicationGroup *g, uint64_t unix_ms);
/* The SDR_ATTACH for what the target has asked for; NULL if that does not fit @offer. */
Pb__CmdSdr *sdr_offer_attach(const Pb__ReplicationGroup *g, const Pb__Offer *offer,
			     const Pb__ReplicationTransfer *wanted);

/* ---------------------------------------------------------------- the target */

/* The SDR_ANNOUNCE for an announcement of @peer; NULL if that is malformed. */
Pb__CmdSdr *sdr_announcement_accept(const Pb__Announcement *a, uint64_t peer);
bool sdr_offer_is_valid(const Pb__Offer *offer);
/* The following need a valid offer. @g: the group with its uid, or NULL. */
bool sdr_offer_is_committed(const Pb__ReplicationGroup *g, const Pb__Offer *offer, uint64_t peer);
/* The SDR_BEGIN for an offer of @peer. */
Pb__CmdSdr *sdr_offer_begin(const Pb__ReplicationGroup *g, const Pb__Offer *offer, uint64_t peer);
/* LinkReply.wanted after SDR_BEGIN; NULL if @g is no longer receiving that offer. */
Pb__ReplicationTransfer *sdr_offer_wanted(const Pb__ReplicationGroup *g, const Pb__Offer *offer);
/* The keys of the offered volumes that the committed point lacks; free() them. */
uint64_t *sdr_offer_missing(const Pb__ReplicationGroup *g, const Pb__Offer *offer,
			    size_t *ret_count);

/* The command for an order from @peer, for ash_pb_free(). */
Pb__CmdSdr *sdr_order_accept(const Pb__PeerOrder *order, uint64_t peer);

#endif
