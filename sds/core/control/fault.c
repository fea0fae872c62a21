// SPDX-License-Identifier: MIT
#include "sds/core/control/fault.h"

#include "common/map/drills/drill.h"
#include "proto/mgmt/ashlar.pb-c.h"
#include "sds/core/control/control.h"

#define POLL_TIMEOUT_MS 1000U
#define BLOCKING_ORPHAN_MS                                                                         \
	3000U /* without an MDM, I/O that waits for the target cannot fail over */

static void silence(struct sds *s)
{
	s->silenced = true;
	s->registered = false;
	session_mute_all(s);
	peer_close_all(s);
}

static void resume(struct sds *s)
{
	s->silenced = false;
	session_close_all(s); /* they have lost messages */
	peer_resume_all(s);
	/* The peers seemed silent to us: those reports must lapse before the MDM can get them. */
	s->control->register_ns = sds_now(s) + (ACCUSE_MS + 2 * TICK_MS) * MS;
}

static void hold(struct sds_dev *dev, bool held)
{
	dev->held = held;
	sds_store_hold(dev->store, held);
	dev->s->devs_due = true;
}

static void release_devices(struct sds *s)
{
	ash_list_each(l, &s->devs) {
		struct sds_dev *dev = ash_container_of(l, struct sds_dev, link);

		if (dev->held)
			hold(dev, false);
	}
}

static const char *end_text(Pb__FaultEnd why)
{
	switch (why) {
	case PB__FAULT_END__FAULT_END_ORDERED:
		return "the MDM has ended it";
	case PB__FAULT_END__FAULT_END_DEADLINE:
		return "its deadline has passed";
	case PB__FAULT_END__FAULT_END_NO_MDM:
		return "no MDM leader answers";
	case PB__FAULT_END__FAULT_END_STOPPING:
		return "the SDS is stopping";
	default:
		return "the device is not open";
	}
}

static bool logs(const struct sds *s)
{
	return s->control->fault.device || !s->cfg.reactor;
}

static void end(struct sds *s, Pb__FaultEnd why)
{
	struct sds_fault *f = &s->control->fault;

	f->ended = why;
	f->poll_due = true;
	if (s->silenced)
		resume(s);
	release_devices(s);
	if (logs(s))
		sds_trace(s, ASH_LOG_NOTICE, "event=drill_fault_ended drill=%llu why=\"%s\"",
			  (unsigned long long)f->drill, end_text(why));
}

/* Whether the map still has the target in service. */
static bool may_block_io(const struct sds *s)
{
	const struct ash_map_device *dev = ash_map_device(s->map, s->control->fault.device);
	const struct ash_map_sds *self = ash_map_sds(s->map, s->self);

	return dev ? dev->state == PB__DEVICE_STATE__DEVICE_UP : self && self->up;
}

static Pb__FaultEnd expiry(const struct sds *s, struct ash_real_time now)
{
	uint64_t orphan_ms = may_block_io(s) ? BLOCKING_ORPHAN_MS : ASH_DRILL_ORPHAN_MS;
	const struct sds_fault *f = &s->control->fault;

	if (!ash_real_before(now, f->deadline))
		return PB__FAULT_END__FAULT_END_DEADLINE;
	if (ash_real_elapsed_ns(f->confirmed, now) >= orphan_ms * MS)
		return PB__FAULT_END__FAULT_END_NO_MDM;
	return PB__FAULT_END__FAULT_END_NONE;
}

static void begin(struct sds *s, const Pb__FaultOrder *order)
{
	struct sds_dev *dev = order->device ? dev_by_id(s, order->device) : NULL;
	struct sds_fault *f = &s->control->fault;
	Pb__FaultEnd expired;

	if (order->device && !dev && dev_owner(s, order->device) != s->cfg.reactor)
		return;
	f->token = order->token;
	f->drill = order->drill;
	f->device = order->device;
	f->ended = PB__FAULT_END__FAULT_END_NONE;
	f->confirmed = f->sent;
	f->deadline = ash_real_add(f->sent, order->left_ms * MS);
	f->polls = f->poll_due = true;
	expired = expiry(s, sds_real_now(s));
	if (expired || (order->device && !dev)) {
		end(s, expired ? expired : PB__FAULT_END__FAULT_END_NO_DEVICE);
		return;
	}
	if (logs(s))
		sds_trace(s, ASH_LOG_WARN,
			  "event=drill_fault drill=%llu device=%llu deadline_ms=%u",
			  (unsigned long long)f->drill, (unsigned long long)f->device,
			  order->left_ms);
	if (dev)
		hold(dev, true);
	else
		silence(s);
}

static void take_order(struct sds *s, const Pb__FaultOrder *order)
{
	struct sds_fault *f = &s->control->fault;
	struct ash_real_time deadline = ash_real_add(f->sent, order->left_ms * MS);

	if (order->token && order->token == f->token) {
		f->polls = true;
		f->confirmed = f->sent;
		if (ash_real_before(deadline, f->deadline))
			f->deadline = deadline;
	} else if (sds_fault_is_active(f)) {
		end(s, PB__FAULT_END__FAULT_END_ORDERED);
	} else if (order->token) {
		begin(s, order);
	} else {
		f->polls = false;
	}
}

static void polled(void *arg, int result, const Pb__Reply *reply)
{
	struct sds *s = arg;

	s->control->fault.in_flight = false;
	if (!result && !s->stopping && reply->r_case == PB__REPLY__R_FAULT_ORDER)
		take_order(s, reply->fault_order);
}

static void send_poll(struct sds *s)
{
	struct sds_fault *f = &s->control->fault;
	Pb__FaultPoll poll = PB__FAULT_POLL__INIT;
	Pb__Request req = PB__REQUEST__INIT;

	poll.sds = s->self;
	poll.session = (ProtobufCBinaryData){sizeof(s->cfg.session), s->cfg.session};
	poll.token = f->token;
	poll.ended = f->ended;
	req.r_case = PB__REQUEST__R_FAULT_POLL;
	req.fault_poll = &poll;
	f->poll_due = false;
	f->in_flight = true;
	f->sent = sds_real_now(s);
	s->ctl->ops->call(s->ctl, &req, POLL_TIMEOUT_MS, polled, s);
}

void sds_fault_poll_soon(struct sds *s)
{
	s->control->fault.poll_due = true;
}

void sds_fault_turn(struct sds *s)
{
	const struct sds_fault *f = &s->control->fault;

	if (f->poll_due && !f->in_flight && s->control->ctl_up && s->self)
		send_poll(s);
}

void sds_fault_tick(struct sds *s)
{
	struct ash_real_time now = sds_real_now(s);
	struct sds_fault *f = &s->control->fault;

	if (sds_fault_is_active(f) && expiry(s, now))
		end(s, expiry(s, now));
	if (f->polls && !s->stopping && ash_real_elapsed_ns(f->sent, now) >= ASH_DRILL_POLL_MS * MS)
		f->poll_due = true;
}

void sds_fault_stop(struct sds *s)
{
	if (sds_fault_is_active(&s->control->fault))
		end(s, PB__FAULT_END__FAULT_END_STOPPING);
}
