// SPDX-License-Identifier: MIT
/*
 * Route resolution in a helper thread. rdma_resolve_route() first asks ibacm, if that is installed,
 * and blocks for seconds when the peer does not answer it. The lookup owns the CM ID meanwhile, on
 * a private event channel, so the connection and the reactor may end before it does.
 */
#include <stdlib.h>
#include <string.h>

#include "common/base/clean.h"
#include "common/io/rdma/rdma_int.h"
#include "common/io/reactor/aside.h"

/* @qp: NULL once the connection has ended. */
struct route_lookup {
	struct ash_aside aside;
	struct ash_list link;
	struct qp *qp;
	struct rdma_cm_id *id;
	uint8_t ip[16];
	int error;
};

static void lookup_work(struct ash_aside *aside)
{
	struct route_lookup *lookup = ash_container_of(aside, struct route_lookup, aside);

	if (ash_rdma_lib.rdma_resolve_route(lookup->id, CONNECT_MS))
		lookup->error = verbs_error();
	else if (lookup->id->event->event != RDMA_CM_EVENT_ROUTE_RESOLVED)
		lookup->error = -ENETRESET; /* device removal or bond failover */
}

static void lookup_drop(struct ash_aside *aside)
{
	struct route_lookup *lookup = ash_container_of(aside, struct route_lookup, aside);

	ash_rdma_lib.rdma_destroy_id(lookup->id);
	free(lookup);
}

static void lookup_done(struct ash_aside *aside)
{
	struct route_lookup *lookup = ash_container_of(aside, struct route_lookup, aside);
	struct qp *qp = lookup->qp;
	int err = lookup->error;

	ash_list_remove(&lookup->link);
	if (!qp) {
		lookup_drop(aside);
		return;
	}
	qp->lookup = NULL;
	qp->id = lookup->id;
	free(lookup);
	if (!err && ash_rdma_lib.rdma_migrate_id(qp->id, qp->rdma->channel))
		err = verbs_error();
	if (err)
		qp_end(qp, err);
	else if (!qp->ending)
		cm_route_resolved(qp);
}

/* Lookups are serialized by librdmacm, so those for a dead peer must not accumulate. */
static bool peer_is_overdue(const struct qp *qp)
{
	ash_list_each(it, &qp->rdma->lookups) {
		const struct route_lookup *lookup = ash_container_of(it, struct route_lookup, link);

		if (!lookup->qp && memcmp(lookup->ip, qp->peer.ip, sizeof(lookup->ip)) == 0)
			return true;
	}
	return false;
}

int route_lookup_start(struct qp *qp)
{
	struct route_lookup *lookup;
	int err;

	if (peer_is_overdue(qp))
		return -EHOSTUNREACH;
	if (ash_rdma_lib.rdma_migrate_id(qp->id, NULL))
		return verbs_error();
	lookup = ash_xcalloc(1, sizeof(*lookup));
	lookup->aside =
		(struct ash_aside){.work = lookup_work, .done = lookup_done, .drop = lookup_drop};
	lookup->qp = qp;
	lookup->id = qp->id;
	memcpy(lookup->ip, qp->peer.ip, sizeof(lookup->ip));
	err = ash_aside_start(qp->rdma->r, &lookup->aside);
	if (err) {
		free(lookup);
		return err;
	}
	ash_list_push_back(&qp->rdma->lookups, &lookup->link);
	qp->lookup = lookup;
	qp->id = NULL;
	return 0;
}

void route_lookup_abandon(struct qp *qp)
{
	if (qp->lookup)
		qp->lookup->qp = NULL;
	qp->lookup = NULL;
}
