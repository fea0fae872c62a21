// SPDX-License-Identifier: MIT
/* Admin commands, apart from Identify and Get Log Page. */
#include <sys/param.h>

#include "sdt/core/nvme/nvme_int.h"

enum feature {
	ARBITRATION = 0x01,
	POWER_MANAGEMENT = 0x02,
	TEMPERATURE_THRESHOLD = 0x04,
	ERROR_RECOVERY = 0x05,
	NUMBER_OF_QUEUES = 0x07,
	WRITE_ATOMICITY = 0x0a,
	EVENT_CONFIGURATION = 0x0b,
	KEEP_ALIVE_TIMER = 0x0f,
	HOST_BEHAVIOR = 0x16,
	HOST_IDENTIFIER = 0x81,
	RESERVATION_MASK = 0x82,
	RESERVATION_PERSISTENCE = 0x83,
};

#define SAVE_FEATURE (1u << 31)
#define NO_BURST_LIMIT 7
#define NOT_ABORTED 1

/* Identifier 0 also means all namespaces, since nvme-cli sends it by default. */
static int access_reservation_mask(struct nvme_request *req, const struct nvme_controller *ctrl,
				   bool set)
{
	bool all = nvme_nsid(req) == NVME_NSID_ALL || !nvme_nsid(req);
	struct nvme_namespace *ns =
		all ? nvme_namespace_next(ctrl, 0) : nvme_namespace_find(ctrl, nvme_nsid(req));

	if (!ns)
		return all ? NVME_OK : NVME_INVALID_NAMESPACE;
	if (!set)
		req->result = ns->reservation_mask;
	for (; set && ns; ns = all ? nvme_namespace_next(ctrl, ns->id) : NULL)
		ns->reservation_mask = nvme_dword(req, 11) & 0xe;
	return NVME_OK;
}

static int get_feature(struct nvme_request *req, const struct nvme_controller *ctrl, uint8_t id)
{
	switch (id) {
	case ARBITRATION:
		req->result = NO_BURST_LIMIT;
		return NVME_OK;
	case POWER_MANAGEMENT:
	case TEMPERATURE_THRESHOLD:
	case ERROR_RECOVERY:
	case WRITE_ATOMICITY:
		return NVME_OK;
	case HOST_BEHAVIOR:
		return nvme_host_behavior(req, false);
	case NUMBER_OF_QUEUES:
		req->result = (ctrl->io_queues - 1u) * 0x10001u;
		return NVME_OK;
	case EVENT_CONFIGURATION:
		req->result = ctrl->notices_enabled;
		return NVME_OK;
	case KEEP_ALIVE_TIMER:
		req->result = ctrl->keep_alive_ms;
		return NVME_OK;
	case RESERVATION_MASK:
		return access_reservation_mask(req, ctrl, false);
	case RESERVATION_PERSISTENCE:
		req->result = 1;
		return NVME_OK;
	default:
		return NVME_INVALID_FIELD;
	}
}

static int get_host_identifier(struct nvme_request *req, const struct nvme_controller *ctrl)
{
	if (!(nvme_dword(req, 11) & 1)) /* the 64-bit form */
		return NVME_INVALID_FIELD;
	if (req->bytes < sizeof(ctrl->host_id))
		return NVME_SGL_LENGTH_INVALID;
	memcpy(req->data, ctrl->host_id, sizeof(ctrl->host_id));
	return NVME_OK;
}

static int set_queue_count(struct nvme_request *req, struct nvme_controller *ctrl, uint32_t value)
{
	uint32_t submission = value & UINT16_MAX, completion = value >> 16;

	if (submission == UINT16_MAX || completion == UINT16_MAX)
		return NVME_INVALID_FIELD;
	for (uint16_t id = 1; id <= ctrl->io_queues; id++)
		if (nvme_controller_has_queue(ctrl, id))
			return NVME_SEQUENCE_ERROR;
	ctrl->io_queues = MIN(MIN(submission, completion) + 1, req->queue->transport->io_queues);
	return get_feature(req, ctrl, NUMBER_OF_QUEUES);
}

static int set_feature(struct nvme_request *req, struct nvme_controller *ctrl, uint8_t id)
{
	uint32_t value = nvme_dword(req, 11);
	int status;

	if (nvme_dword(req, 10) & SAVE_FEATURE)
		return NVME_FEATURE_NOT_SAVEABLE;
	switch (id) {
	case NUMBER_OF_QUEUES:
		return set_queue_count(req, ctrl, value);
	case EVENT_CONFIGURATION:
		ctrl->notices_enabled = value;
		nvme_events_deliver(ctrl);
		return NVME_OK;
	case KEEP_ALIVE_TIMER:
		ctrl->keep_alive_ms = value;
		return NVME_OK;
	case RESERVATION_MASK:
		return access_reservation_mask(req, ctrl, true);
	case HOST_BEHAVIOR:
		return nvme_host_behavior(req, true);
	case HOST_IDENTIFIER: /* Connect has set it */
		return NVME_SEQUENCE_ERROR;
	default:
		status = get_feature(req, ctrl, id);
		return status == NVME_OK && req->result != value ? NVME_FEATURE_NOT_CHANGEABLE
								 : status;
	}
}

static int await_event(struct nvme_request *req, struct nvme_controller *ctrl)
{
	if (ctrl->event_request_count == NVME_EVENT_REQUESTS)
		return NVME_EVENT_LIMIT_EXCEEDED;
	ctrl->event_requests[ctrl->event_request_count++] = req;
	nvme_events_deliver(ctrl);
	return NVME_DEFERRED;
}

int nvme_admin_execute(struct nvme_request *req)
{
	struct nvme_controller *ctrl = req->queue->controller;
	uint8_t feature = nvme_dword(req, 10);

	switch (nvme_opcode(req)) {
	case NVME_GET_LOG_PAGE:
		return nvme_get_log_page(req);
	case NVME_IDENTIFY:
		return nvme_identify(req);
	case NVME_ABORT: /* I/O cannot be cancelled, and the command is best effort */
		req->result = NOT_ABORTED;
		return NVME_OK;
	case NVME_SET_FEATURES:
		return set_feature(req, ctrl, feature);
	case NVME_GET_FEATURES:
		return feature == HOST_IDENTIFIER ? get_host_identifier(req, ctrl)
						  : get_feature(req, ctrl, feature);
	case NVME_ASYNC_EVENT:
		ctrl->started = true;
		return await_event(req, ctrl);
	case NVME_KEEP_ALIVE:
		ctrl->started = true;
		return NVME_OK;
	default:
		return NVME_INVALID_OPCODE;
	}
}
