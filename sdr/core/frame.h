/* SPDX-License-Identifier: MIT */
/* Frames on a replication link: a little-endian header, then the payload. */
#ifndef ASHLAR_SDR_CORE_FRAME_H
#define ASHLAR_SDR_CORE_FRAME_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>
#include <zstd.h>

#define SDR_FRAME_HEADER_BYTES 8
#define SDR_FRAME_MAX_BYTES (256U << 10) /* of a payload, also after decompression */

enum sdr_frame_type {
	SDR_FRAME_MESSAGE = 1, /* a pb.LinkRequest or pb.LinkReply */
	SDR_FRAME_DATA = 2,    /* part of a volume's stream; an empty one is a sign of life */
	SDR_FRAME_ZSTD = 3,    /* the same, compressed */
	SDR_FRAME_END = 4,     /* of that stream */
};

struct sdr_frame {
	uint32_t type, bytes;
};

void sdr_frame_encode(struct sdr_frame frame, uint8_t out[SDR_FRAME_HEADER_BYTES]);
/* Return: 0 or -EBADMSG. */
int sdr_frame_decode(const uint8_t in[SDR_FRAME_HEADER_BYTES], struct sdr_frame *ret_frame);

/* Zero it first. */
struct sdr_codec {
	ZSTD_CCtx *compressor;
	ZSTD_DCtx *decompressor;
	bool incompressible; /* the last frame was */
};

void sdr_codec_done(struct sdr_codec *codec);
/* @out: room for @bytes. Returns the compressed size, or 0 if the data is better sent as it is. */
size_t sdr_compress(struct sdr_codec *codec, const uint8_t *data, size_t bytes, uint8_t *out);
/* @out: room for SDR_FRAME_MAX_BYTES. Returns the size, or -EBADMSG. */
ssize_t sdr_decompress(struct sdr_codec *codec, const uint8_t *data, size_t bytes, uint8_t *out);

#endif
