/* SPDX-License-Identifier: MIT */
/*
 * Framing of the control protocol over TCP: a 16-byte little-endian header, then one packed
 * protobuf message.
 *
 * A reply or push above ASH_FRAME_MAX_BYTES is sent as ASH_FRAME_PART frames, followed by a frame
 * of its own type with the rest. Only a client whose Hello.version_max is at least
 * ASH_CTL_VERSION_PARTS gets such messages. That version differs from version 1 in nothing else, so
 * HelloReply.version stays 1.
 */
#ifndef ASHLAR_PROTO_MGMT_FRAME_H
#define ASHLAR_PROTO_MGMT_FRAME_H

#include "proto/wire/types.h"

#define ASH_FRAME_MAGIC 0x4d4c5341u /* "ASLM" */
#define ASH_FRAME_VERSION 1
#define ASH_FRAME_MAX_BYTES (64u * 1024u * 1024u)
#define ASH_FRAME_REQUEST_MAX_BYTES (8u * 1024u * 1024u) /* an MDM takes no larger ones */
#define ASH_MESSAGE_MAX_BYTES 0x7fffffffu		 /* in parts; the limit of protobuf */
#define ASH_CTL_VERSION_PARTS 2

enum ash_frame_type {
	ASH_FRAME_REQUEST = 1, /* pb.Request */
	ASH_FRAME_REPLY = 2,   /* pb.Reply */
	ASH_FRAME_PUSH = 3,    /* pb.Push */
	ASH_FRAME_PART = 4,    /* of the message that the next frame continues */
};

struct ash_frame {
	ash_le32 magic;
	ash_le16 version;
	ash_le16 type;
	ash_le32 bytes; /* of the message that follows, <= ASH_FRAME_MAX_BYTES */
	ash_le32 crc;	/* crc32c of the message */
};
_Static_assert(sizeof(struct ash_frame) == 16, "control frame header is 16 bytes");

#endif
