// SPDX-License-Identifier: MIT
/*
 * Hard disks, by mean value analysis: applications are an open class, and rebuild steps a closed
 * one. The positioning time falls with the length of the queue, and steps of one session that are
 * in flight together are adjacent on the disk and share some seeks.
 *
 * The constants are fitted to `tests/bench/model calibrate`, and the cost of cold writes to
 * its reference case.
 */
#include <math.h>

#include "simulate/simu_int.h"

#define HARD_DISK_IOPS 1000
#define REORDERING_GAIN 2.4 /* of a full queue, if the description does not tell */
#define FULL_QUEUE 32.0
#define COPY_QUEUE_MAX 12.0  /* seeks in flight; receivers slow their senders beyond */
#define SATURATED_QUEUE 16.0 /* beyond it, applications wait in the SDS, where steps pass them */
#define IDLE_WINDOW 6.0	     /* steps of a session in flight, on average */
#define BUSY_WINDOW 2.4	     /* the same into a saturated disk */
#define YIELDING_QUEUE 6.0
#define YIELDING_STEPS 1.2
#define SHARED_SEEK_EXPONENT 0.85
#define METADATA_REQUESTS 1.2 /* journal and checksums, for a step that is alone */
#define APP_WRITE_REQUESTS 1.05
#define COLD_WRITE_REQUESTS 0.35 /* more, for a chunk that is not in the activity log */
#define ACTIVITY_LOG_BYTES (65536.0 * MIB)
/* latency-target: the bound in seeks per step, and in response times for one step. */
#define BOUND_SEEKS 4.5
#define BOUND_RESPONSES 9.0
#define BOUND_EXPONENT 3.3

bool simu_is_hard_disk(const struct simu_kind *k)
{
	return k->iops < HARD_DISK_IOPS;
}

static double gain(const struct simu_kind *k)
{
	return k->qd1_iops ? fmax((double)k->iops / (double)k->qd1_iops, 1) : REORDERING_GAIN;
}

/* Seek and rotation, when the disk chooses among @queue requests. */
static double position_ns(const struct simu_kind *k, double queue)
{
	double fill = log(fmin(fmax(queue, 1), FULL_QUEUE)) / log(FULL_QUEUE);

	return SEC / (double)k->iops * pow(gain(k), 1 - fill);
}

static double transfer_ns(const struct simu_kind *k, uint64_t bytes, bool write)
{
	return (double)bytes * SEC / (double)(write ? k->write : k->read);
}

/* A disk that gains nothing from reordering does not seek, so adjacent steps share nothing. */
double simu_disk_batch(const struct simu_kind *k, double steps)
{
	double seeking = fmin((gain(k) - 1) * 2, 1);

	return pow(fmax(steps, 1), SHARED_SEEK_EXPONENT * seeking);
}

double simu_disk_step_ns(const struct simu_kind *k, bool write, double steps, double queue)
{
	double requests = 1 / simu_disk_batch(k, steps);

	if (write)
		requests += METADATA_REQUESTS / fmax(steps, 1);
	return requests * position_ns(k, queue) + transfer_ns(k, SIMU_STEP_BYTES, write);
}

double simu_disk_best_step_ns(const struct simu_kind *k, bool write)
{
	return simu_disk_step_ns(k, write, SYNC_LANES, COPY_QUEUE_MAX);
}

double simu_disk_window(double app_load)
{
	return fmax(IDLE_WINDOW * (1 - 2 * app_load), BUSY_WINDOW);
}

/* Its steps enter a short queue one by one, so they share few seeks. */
double simu_disk_idle_share(const struct simu_world *w, const struct simu_dev *dev)
{
	const struct simu_kind *k = dev->kind;
	double ios = simu_app_demand(w, dev) / (double)w->s->app_io / SEC;

	return (1 - ios * simu_app_io_ns(w, dev, YIELDING_QUEUE)) *
	       (simu_disk_best_step_ns(k, false) + simu_disk_best_step_ns(k, true)) /
	       (simu_disk_step_ns(k, false, YIELDING_STEPS, YIELDING_QUEUE) +
		simu_disk_step_ns(k, true, YIELDING_STEPS, YIELDING_QUEUE));
}

double simu_disk_request_ns(const struct simu_kind *k, uint64_t bytes, bool write, double queue)
{
	return position_ns(k, queue) + transfer_ns(k, bytes, write);
}

double simu_disk_app_ns(const struct simu_dev *dev, uint64_t bytes, bool write, double queue)
{
	double cold = 1 - ACTIVITY_LOG_BYTES / fmax((double)dev->held, ACTIVITY_LOG_BYTES);
	double requests = write ? APP_WRITE_REQUESTS + cold * COLD_WRITE_REQUESTS : 1;

	return requests * position_ns(dev->kind, queue) + transfer_ns(dev->kind, bytes, write);
}

/* The queue that a request finds, itself included, behind @others of the rebuild. */
static double queue_of(const struct simu_world *w, const struct simu_dev *dev, double others)
{
	double ios = simu_app_demand(w, dev) / (double)w->s->app_io / SEC;
	double copies = fmin(1 + others, COPY_QUEUE_MAX), low = copies;
	double high = SATURATED_QUEUE;

	for (int i = 0; i < 12 && ios > 0; i++) {
		double queue = sqrt(low * high), load = ios * simu_app_io_ns(w, dev, queue);

		*(queue * (1 - load) < copies ? &low : &high) = queue;
	}
	return low;
}

struct simu_visit simu_disk_visit(const struct simu_world *w, const struct simu_dev *dev,
				  bool write, double steps, double others)
{
	double queue = queue_of(w, dev, others);
	double ns = simu_disk_step_ns(dev->kind, write, steps, queue);
	double slowdown = queue / fmin(1 + others, COPY_QUEUE_MAX);

	return (struct simu_visit){.service_ns = ns,
				   .residence_ns = simu_disk_batch(dev->kind, steps) * ns *
						   (1 + others) * slowdown};
}

/*
 * The controller backs off for each I/O near the bound, and those are rare only if the bound is
 * many times the applications' own response time. It also limits the time that a step takes.
 */
double simu_disk_target_steps(const struct simu_world *w, const struct simu_dev *dev,
			      uint64_t bound_ns)
{
	double queue = queue_of(w, dev, 0), response_ns = queue * simu_app_io_ns(w, dev, queue);
	double most = fmax((double)bound_ns / (BOUND_SEEKS * position_ns(dev->kind, 1)), 1);

	if (simu_app_demand(w, dev) <= 0)
		return most;
	return fmin(pow((double)bound_ns / response_ns / BOUND_RESPONSES, BOUND_EXPONENT), most);
}
