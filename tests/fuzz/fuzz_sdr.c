// SPDX-License-Identifier: MIT
/* What a peer cluster supplies: a token, or a frame with compressed data, an offer or an answer. */
#include <string.h>

#include "mdm/core/state/replication.h"
#include "sdr/core/frame.h"
#include "sdr/core/offer.h"
#include "tests/fuzz/fuzz.h"

static void try_token(const uint8_t *data, size_t bytes)
{
	Pb__Peer *peer = mdm_peer_token_parse(&(ProtobufCBinaryData){bytes, (uint8_t *)data}),
		 *again;
	char text[MDM_PEER_TOKEN_TEXT];

	if (!peer)
		return;
	mdm_peer_token_format(peer, text);
	again = mdm_peer_token_parse(&(ProtobufCBinaryData){strlen(text), (uint8_t *)text});
	FUZZ_CHECK(again && mdm_bytes_equal(&peer->key, &again->key));
	sdr_pb_free(peer);
	sdr_pb_free(again);
}

/* The offer's own transfer also serves as the target's answer to it. */
static void try_offer(const Pb__Offer *offer)
{
	Pb__CmdSdr *begin = sdr_offer_begin(offer->settings, offer, 7);

	for (size_t i = 0; i < begin->transfer->n_volumes; i++)
		FUZZ_CHECK(!begin->transfer->volumes[i]->volume); /* a peer names no local volume */
	sdr_pb_free(begin);
	sdr_pb_free(sdr_offer_attach(offer->settings, offer, offer->transfer));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t bytes)
{
	static uint8_t plain[SDR_FRAME_MAX_BYTES];
	static struct sdr_codec codec;
	Pb__LinkRequest *request;
	struct sdr_frame frame;

	try_token(data, bytes);
	if (bytes < SDR_FRAME_HEADER_BYTES || sdr_frame_decode(data, &frame))
		return 0;
	data += SDR_FRAME_HEADER_BYTES;
	bytes -= SDR_FRAME_HEADER_BYTES;
	if (frame.type == SDR_FRAME_ZSTD)
		FUZZ_CHECK(sdr_decompress(&codec, data, bytes, plain) <= (ssize_t)sizeof(plain));
	request = pb__link_request__unpack(NULL, bytes, data);
	if (request && request->r_case == PB__LINK_REQUEST__R_OFFER &&
	    sdr_offer_is_valid(request->offer))
		try_offer(request->offer);
	sdr_pb_free(request);
	return 0;
}
