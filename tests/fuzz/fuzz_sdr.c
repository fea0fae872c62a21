// SPDX-License-Identifier: MIT
/*
 * What a peer cluster supplies: a token, or a sequence of frames. The messages go through the
 * daemon's core into a real MDM state, in which the peer must not reach a volume of someone else.
 * A frame of the type END is taken as a reply here, so that one input has both directions.
 */
#include "mdm/core/apply/replication/replication.h"
#include "sdr/core/frame.h"
#include "sdr/core/slice.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/pbmutate.h"
#include "tests/unit/sdr/site.h"

static const ProtobufCMessageDescriptor *split(const uint8_t *header, size_t left,
					       size_t *ret_bytes)
{
	size_t bytes = header[4] | (size_t)header[5] << 8;

	*ret_bytes = bytes < left ? bytes : left;
	if (header[0] == SDR_FRAME_END)
		return &pb__link_reply__descriptor;
	return header[0] == SDR_FRAME_MESSAGE ? &pb__link_request__descriptor : NULL;
}

static void join(uint8_t *header, size_t bytes)
{
	sdr_frame_encode((struct sdr_frame){header[0], (uint32_t)bytes}, header);
}

const struct fuzz_format fuzz_format = {
	.header = SDR_FRAME_HEADER_BYTES, .split = split, .join = join};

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
	ash_pb_free(peer);
	ash_pb_free(again);
}

static int submit(struct site *s, Pb__CmdSdr *c)
{
	int code = c ? site_daemon_command(s, c) : ASH_E_INVALID;

	ash_pb_free(c);
	return code;
}

/* With an odd age, the transfer stays incomplete. */
static void try_offer(struct site *s, const Pb__Offer *offer)
{
	const Pb__ReplicationGroup *g =
		ASH_PB_FIND(mdm_replication(s->c.st), groups, uid, offer->settings->uid);
	uint64_t ends[MDM_GROUP_MAX];

	if (sdr_offer_is_committed(g, offer, s->peer) ||
	    submit(s, sdr_offer_begin(g, offer, s->peer)))
		return;
	ash_pb_free(sdr_offer_wanted(g, offer));
	for (size_t i = 0; i < offer->transfer->n_volumes; i++)
		ends[i] = offer->transfer->volumes[i]->partial_bytes;
	if (offer->age_ms % 2 == 0)
		site_commit(s, g, ends);
}

static void try_comparison(struct site *s, const Pb__Comparison *request,
			   const Pb__ComparisonEnd *end)
{
	struct ash_error err;
	Pb__CmdSdr *slice = sdr_slice_accept(site_group(s), request, s->peer, &err);

	if (slice && !site_daemon_command(s, slice)) {
		slice->reader = sdr_slice_reader(slice, site_group(s));
		sdr_slice_accept_end(slice, end);
		site_daemon_command(s, slice);
	}
	ash_pb_free(slice);
}

/* As the end of a slice of the newest point. */
static void try_comparison_end(struct site *s, const Pb__ComparisonEnd *end)
{
	const Pb__RecoveryPoint *point = site_group(s) ? ash_group_newest(site_group(s)) : NULL;
	Pb__Comparison request = PB__COMPARISON__INIT;

	if (!point || !point->n_volumes)
		return;
	request.point = point->id;
	request.key = point->volumes[0]->key;
	request.size = point->volumes[0]->size;
	try_comparison(s, &request, end);
}

static void try_request(struct site *s, const Pb__LinkRequest *request)
{
	if (request->r_case == PB__LINK_REQUEST__R_ANNOUNCEMENT)
		submit(s, sdr_announcement_accept(request->announcement, s->peer));
	if (request->r_case == PB__LINK_REQUEST__R_OFFER && sdr_offer_is_valid(request->offer))
		try_offer(s, request->offer);
	if (request->r_case == PB__LINK_REQUEST__R_ORDER)
		submit(s, sdr_order_accept(request->order, s->peer));
	if (request->r_case == PB__LINK_REQUEST__R_COMPARISON)
		try_comparison(s, request->comparison, NULL);
	if (request->r_case == PB__LINK_REQUEST__R_COMPARISON_END)
		try_comparison_end(s, request->comparison_end);
}

static void follow_plan(struct site *s, const Pb__ReplicationGroup *g, const Pb__LinkReply *reply)
{
	struct sdr_step step = sdr_plan(g, reply->view, s->unix_ms);
	Pb__SdrOp op = step.command.op;

	if (sdr_digests_are_valid(reply->digests, 0, SITE_VOLUME_BYTES))
		FUZZ_CHECK(reply->digests->n_chunks <= 1);
	if (step.action == SDR_SEND) {
		Pb__Offer *offer = sdr_offer_make(g, s->unix_ms);

		submit(s, sdr_offer_attach(g, offer, reply->wanted));
		ash_pb_free(offer);
	} else if (op == PB__SDR_OP__SDR_TAKE || op == PB__SDR_OP__SDR_SAVE) {
		site_cut(s, op, g->id, 0);
	} else if (step.action == SDR_COMMAND) {
		site_daemon_command(s, &step.command);
	}
}

static void try_frame(struct site *s, const uint8_t *header, size_t bytes)
{
	static uint8_t plain[SDR_FRAME_MAX_BYTES];
	static struct sdr_codec codec;
	const uint8_t *payload = header + SDR_FRAME_HEADER_BYTES;
	const ProtobufCMessageDescriptor *type = split(header, bytes, &bytes);
	void *message = type ? sdr_pb_unpack(type, payload, bytes) : NULL;
	struct sdr_frame frame;

	if (!sdr_frame_decode(header, &frame)) {
		FUZZ_CHECK(frame.bytes <= SDR_FRAME_MAX_BYTES);
		if (frame.type == SDR_FRAME_ZSTD)
			FUZZ_CHECK(sdr_decompress(&codec, payload, bytes, plain) <=
				   (ssize_t)sizeof(plain));
	}
	/* The daemon copies a view by packing it. */
	if (message && type == &pb__link_reply__descriptor)
		ash_pb_free(ash_pb_clone(((Pb__LinkReply *)message)->view));
	if (message && type == &pb__link_request__descriptor)
		try_request(s, message);
	else if (message && site_group(s))
		follow_plan(s, site_group(s), message);
	ash_pb_free(message);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	uint64_t bystander, version;
	struct site s;

	try_token(data, size);
	site_init(&s, NULL);
	site_grant_control(&s);
	site_add_volume(&s, "unused");
	bystander = site_add_volume(&s, "bystander");
	FUZZ_CHECK(!site_write(&s, bystander, 0, 1));
	version = mdm_volume(s.c.st, bystander)->version;
	for (size_t bytes; size >= SDR_FRAME_HEADER_BYTES; data += bytes, size -= bytes) {
		split(data, size - SDR_FRAME_HEADER_BYTES, &bytes);
		try_frame(&s, data, bytes);
		bytes += SDR_FRAME_HEADER_BYTES;
	}
	FUZZ_CHECK(mdm_volume(s.c.st, bystander)->version == version);
	FUZZ_CHECK(!mdm_group_of_member(s.c.st, bystander));
	check_state(s.c.st);
	site_done(&s);
	return 0;
}
