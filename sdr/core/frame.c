// SPDX-License-Identifier: MIT
#include "sdr/core/frame.h"

#include <errno.h>
#include <string.h>

#include "proto/wire/types.h"

#define LEVEL 1
#define SAMPLES 4
#define SAMPLE_BYTES 4096UL

void sdr_frame_encode(struct sdr_frame frame, uint8_t out[SDR_FRAME_HEADER_BYTES])
{
	const ash_le32 words[] = {ash_put32(frame.type), ash_put32(frame.bytes)};

	memcpy(out, words, sizeof(words));
}

int sdr_frame_decode(const uint8_t in[SDR_FRAME_HEADER_BYTES], struct sdr_frame *ret_frame)
{
	struct sdr_frame frame;
	ash_le32 words[2];

	memcpy(words, in, sizeof(words));
	frame = (struct sdr_frame){ash_get32(words[0]), ash_get32(words[1])};
	if (frame.type < SDR_FRAME_MESSAGE || frame.type > SDR_FRAME_END ||
	    frame.bytes > (frame.type == SDR_FRAME_END ? 0 : SDR_FRAME_MAX_BYTES))
		return -EBADMSG;
	*ret_frame = frame;
	return 0;
}

void sdr_codec_done(struct sdr_codec *codec)
{
	ZSTD_freeCCtx(codec->compressor);
	ZSTD_freeDCtx(codec->decompressor);
}

/* Less than 3% saved does not pay for the decompression. */
static size_t shrink(struct sdr_codec *codec, const uint8_t *data, size_t bytes, uint8_t *out)
{
	size_t size =
		ZSTD_compressCCtx(codec->compressor, out, bytes - bytes / 32, data, bytes, LEVEL);

	return ZSTD_isError(size) ? 0 : size;
}

static bool samples_shrink(struct sdr_codec *codec, const uint8_t *data, size_t bytes, uint8_t *out)
{
	for (size_t i = 0; i < SAMPLES; i++)
		if (shrink(codec, data + bytes / SAMPLES * i, SAMPLE_BYTES, out))
			return true;
	return false;
}

size_t sdr_compress(struct sdr_codec *codec, const uint8_t *data, size_t bytes, uint8_t *out)
{
	size_t size;

	if (!codec->compressor)
		codec->compressor = ZSTD_createCCtx();
	if (!codec->compressor || !bytes)
		return 0;
	if (codec->incompressible && bytes >= SAMPLE_BYTES * SAMPLES * 4 &&
	    !samples_shrink(codec, data, bytes, out))
		return 0;
	size = shrink(codec, data, bytes, out);
	codec->incompressible = !size;
	return size;
}

ssize_t sdr_decompress(struct sdr_codec *codec, const uint8_t *data, size_t bytes, uint8_t *out)
{
	size_t size;

	if (!codec->decompressor)
		codec->decompressor = ZSTD_createDCtx();
	if (!codec->decompressor)
		return -EBADMSG;
	size = ZSTD_decompressDCtx(codec->decompressor, out, SDR_FRAME_MAX_BYTES, data, bytes);
	return ZSTD_isError(size) ? -EBADMSG : (ssize_t)size;
}
