// SPDX-License-Identifier: MIT
/* What an answer means for its request. */
#include <errno.h>
#include <string.h>

#include "common/base/crc.h"
#include "common/base/log.h"
#include "sdc/core/sdc_int.h"

bool sdc_reply_place(struct sdc_req *req, const struct ash_hdr *h, uint8_t **ret_data,
		     uint32_t **ret_crc)
{
	/* After two mismatches into a buffer of our own: then nobody else can have written there.
	 */
	if (req->op != ASH_OP_READ || h->op != ASH_OP_READ || !req->data || req->placed ||
	    req->badsums >= ASH_MISMATCHES_BOUNCE || req->vol->dead || h->length != req->length ||
	    h->offset != req->offset)
		return false;
	req->placed = true;
	*ret_data = req->data;
	*ret_crc = req->crc;
	return true;
}

static void scatter(struct sdc_req *req, const uint8_t *data)
{
	const struct iovec *iov = &req->io->iov[req->iov_at];
	size_t skip = req->iov_skip, at = 0;

	for (; at < req->length; iov++, skip = 0) {
		size_t n = iov->iov_len - skip;

		if (n > req->length - at)
			n = req->length - at;
		if (n)
			memcpy((uint8_t *)iov->iov_base + skip, data + at, n);
		at += n;
	}
}

static int bad_sum(struct sdc_req *req, const char *where)
{
	struct sdc *sdc = req->sdc;

	sdc->stats.checksum_errors++;
	req->badsums++;
	req->prepared = false;
	if (sdc_may_tell(sdc, &sdc->sum_told_ns))
		sdc_trace(sdc, ASH_LOG_WARN,
			  "event=checksum_mismatch in=%s volume=%s offset=%llu length=%u sds=%llu "
			  "times=%u in_all=%llu",
			  where, req->vol->name, (unsigned long long)req->offset, req->length,
			  (unsigned long long)req->peer->sds, req->badsums,
			  (unsigned long long)sdc->stats.checksum_errors);
	return ash_retry_after_mismatch(req->badsums);
}

/* A guest may modify a page while it is being written. That is no fault of the network. */
static int write_rejected(struct sdc_req *req)
{
	if (req->bounce || !req->data ||
	    ash_crc32c_check(req->data, req->offset, req->length, req->crc) < 0)
		return bad_sum(req, "write");
	req->prepared = false;
	return ash_retry_after_mismatch(++req->badsums);
}

static int got_data(struct sdc_req *req, const struct ash_msg *msg)
{
	if (msg->h.length != req->length || msg->h.offset != req->offset ||
	    msg->data_bytes != req->length || msg->crcs != ash_pieces(req->offset, req->length))
		return -EPROTO;
	if (ash_crc32c_check(msg->data, req->offset, req->length, msg->crc) >= 0)
		return bad_sum(req, "read");
	if (msg->data != req->data)
		scatter(req, msg->data);
	return 0;
}

static int succeeded(struct sdc_req *req, const struct ash_msg *msg)
{
	if (req->op == ASH_OP_READ)
		return got_data(req, msg);
	if (req->op == ASH_OP_LIST || req->op == ASH_OP_LIST_USED)
		return sdc_listing_reply(req, msg->data, msg->data_bytes);
	if (req->op == ASH_OP_STATUS || req->op == ASH_OP_DIFF) {
		uint32_t blocks = ash_pieces(req->offset, req->length);

		if (msg->data_bytes != blocks)
			return -EPROTO;
		sdc_status_reply(req, msg->data, blocks);
	}
	return 0;
}

/* The sender's map is old, or so the SDS says: its row decides. */
static int stale(struct sdc_req *req, const struct ash_msg *msg)
{
	struct sdc *sdc = req->sdc;
	struct ash_wire_row row;
	struct ash_row *have;
	int taken;

	sdc->stats.stale++;
	if (msg->data_bytes >= sizeof(row)) {
		memcpy(&row, msg->data, sizeof(row));
		sdc_apply_row(sdc, &row, &taken);
	} else {
		sdc_want_map(sdc);
	}
	have = sdc_route_row(req->vol, req->offset, NULL);
	return ash_retry_after_stale(req->op, req->gen, have ? have->gen : 0);
}

/* "Not mapped" and "fenced" end the open, not only the request. */
static int gone(struct sdc_req *req, uint16_t status)
{
	sdc_vol_die(req->vol, -ESHUTDOWN,
		    status == ASH_ST_FENCED ? "a newer open of this SDC has taken the volume"
					    : "the volume is not mapped to this SDC any more");
	return -ESHUTDOWN;
}

int sdc_reply_handle(struct sdc_req *req, struct ash_msg *msg)
{
	int result;

	if (msg->h.op != req->op)
		return -EPROTO;
	if (req->write_like && msg->h.gen > req->vol->permits.newest_gen)
		req->vol->permits.newest_gen = msg->h.gen;
	if (req->source && !sdc_nearest_reply(req, &msg->h)) {
		if (msg->h.status == ASH_ST_STALE)
			stale(req, msg);
		return REQ_AGAIN;
	}
	if (req->op == ASH_OP_DIFF && sdc_status_base(req->io)->dead)
		return -ESHUTDOWN;
	if (req->op == ASH_OP_LIST && sdc_listing_base_is_dead(req->io))
		return -ESHUTDOWN;
	switch (ash_verdict_of(&msg->h)) {
	case ASH_VERDICT_SUCCESS:
		result = succeeded(req, msg);
		break;
	case ASH_VERDICT_STALE:
		result = stale(req, msg);
		break;
	case ASH_VERDICT_NO_ROUTE:
		sdc_detour_failed(req, msg->h.mark != 0);
		result = REQ_LATER;
		break;
	case ASH_VERDICT_BACK_OFF:
		result = REQ_LATER;
		break;
	case ASH_VERDICT_FENCED:
		return gone(req, msg->h.status);
	case ASH_VERDICT_CHECKSUM:
		result = write_rejected(req);
		break;
	case ASH_VERDICT_FAILURE:
		if (ash_read_only_is_stale(&msg->h, !req->vol->read_only,
					   ash_map_version(req->sdc->map))) {
			result = REQ_LATER;
			break;
		}
		result = ash_status_errno(msg->h.status);
		if (msg->h.status == ASH_ST_INVALID)
			sdc_trace(req->sdc, ASH_LOG_ERROR,
				  "event=request_invalid op=%s volume=%s offset=%llu length=%u",
				  ash_op_text(req->op), req->vol->name,
				  (unsigned long long)req->offset, req->length);
		break;
	default:
		return -EPROTO;
	}
	if (req->op == ASH_OP_FLUSH && result != -EPROTO && result <= 0)
		sdc_flush_reply(req, result, msg->h.place_version);
	return result;
}
