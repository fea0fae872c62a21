// SPDX-License-Identifier: MIT
/*
 * Floating portals. The MDM chooses each one's holder, which configures the address and announces
 * it every second. A holder without an MDM keeps the address, silently, until it hears another
 * node announce it. Data never depends on this: any node only redirects a host to the owner.
 */
#include <errno.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/reactor/aside.h"
#include "common/map/targets/floating.h"
#include "sdt/shell/daemon.h"
#include "sdt/shell/link.h"

#define RENEW_MS 1000
#define ANNOUNCE_MS 1000
#define CONFIRMED_MS 1000 /* after a heartbeat reply, the view counts as current */
#define SILENT_MS 3000	  /* three announcements were missed */
#define PROBES 5	  /* unanswered, one per tick, before a new address counts as unused */
#define GRUDGE_MS 30000	  /* so long, a rival or a failure is reported */
/* A former holder's kernel may answer for so long. */
#define LEFTOVER_MS (2000 * SDT_ADDRESS_LIFETIME_S)
#define PACKETS_PER_TURN 16
#define TLS_PORTAL SDT_PROTOCOLS /* its index, after those of the protocols */

struct floating {
	struct ash_list link;
	struct sdt_daemon *daemon;
	uint64_t id;
	uint8_t ip[16];
	char address[SDT_HOST_BYTES];
	struct sdt_portal portals[TLS_PORTAL + 1]; /* listening if .daemon is set */

	bool surveyed;
	struct sdt_link interface;
	ev_io neighbors;		       /* active while it has a socket */
	struct ash_error unfit, deaf, failure; /* of the survey, the sockets, and the address */
	uint64_t failure_ms;

	bool wanted, configured, yielded;
	unsigned probes;
	int send_error;
	uint64_t defend_after; /* daemon->answers, plus 1, at a claim that is still unanswered */
	uint64_t began_ms;     /* to listen to the neighbors, or to hold or lack the address */
	uint64_t sent_ms, claim_ms, query_ms, rival_ms;
	char rival[3 * SDT_MAC_BYTES];
	Pb__FloatingReport report;
};

/* The work that may block, for all floating portals. */
struct upkeep {
	struct ash_aside aside;
	struct sdt_daemon *daemon;
	struct ash_endpoint portals[SDT_PORTALS_MAX];
	unsigned portal_count, count;
	struct chore {
		uint64_t id;
		uint8_t ip[16];
		bool proven, wanted, configured;
		struct sdt_link interface;
		struct ash_error unfit;
		int error;
	} chores[];
};

static uint64_t now_ms(const struct floating *f)
{
	return sdt_now_ms(&f->daemon->node);
}

static bool within(const struct floating *f, uint64_t then_ms, uint64_t span_ms)
{
	return then_ms && now_ms(f) - then_ms < span_ms;
}

/* NULL once it has been removed. */
static const Pb__FloatingPortal *entry_of(const struct floating *f)
{
	return ash_floating(f->daemon->node.view, f->id);
}

static bool is_ours(const struct floating *f)
{
	const Pb__FloatingPortal *entry = entry_of(f);

	return entry && f->daemon->node.self && entry->holder == f->daemon->node.self->sdc;
}

static bool is_confirmed(const struct floating *f)
{
	return within(f, f->daemon->answered_ms, CONFIRMED_MS);
}

static struct floating *find(struct sdt_daemon *d, uint64_t id)
{
	ash_list_each(l, &d->floating)
		if (ash_container_of(l, struct floating, link)->id == id)
			return ash_container_of(l, struct floating, link);
	return NULL;
}

/* ---------------------------------------------------------------- neighbors */

static void send_neighbor(struct floating *f, enum sdt_neighbor kind)
{
	f->sent_ms = now_ms(f);
	f->send_error = sdt_link_send(f->neighbors.fd, &f->interface, f->ip, kind);
	if (!f->send_error)
		f->probes += kind == SDT_NEIGHBOR_QUERY && f->probes < PROBES;
}

/* In a planned move the new holder may be heard first, so only the next view can settle a claim. */
static void on_claim(struct floating *f, const uint8_t *mac)
{
	f->claim_ms = now_ms(f);
	f->probes = 0;
	snprintf(f->rival, sizeof(f->rival), "%02x:%02x:%02x:%02x:%02x:%02x", mac[0], mac[1],
		 mac[2], mac[3], mac[4], mac[5]);
	if (!f->wanted)
		return;
	f->yielded = !is_confirmed(f);
	f->defend_after = f->daemon->answers + 1;
	f->daemon->step_wanted = true;
}

static void on_neighbors(struct ev_loop *loop, ev_io *w, int revents)
{
	struct floating *f = ash_container_of(w, struct floating, neighbors);

	for (int i = 0; i < PACKETS_PER_TURN; i++) {
		uint8_t packet[SDT_NEIGHBOR_BYTES], mac[SDT_MAC_BYTES];
		ssize_t bytes = recv(w->fd, packet, sizeof(packet), 0);
		enum sdt_neighbor kind;

		if (bytes < 0)
			return;
		kind = sdt_neighbor_parse(f->ip, packet, (size_t)bytes, mac);
		if (kind == SDT_NEIGHBOR_QUERY)
			f->query_ms = now_ms(f);
		else if (kind == SDT_NEIGHBOR_CLAIM &&
			 memcmp(mac, f->interface.mac, sizeof(mac)) != 0)
			on_claim(f, mac);
	}
}

static void talk(struct floating *f, const Pb__FloatingPortal *entry)
{
	bool defend = f->defend_after && f->daemon->answers > f->defend_after;

	if (!entry->proven && !within(f, f->sent_ms, SDT_TICK_MS / 2))
		send_neighbor(f, SDT_NEIGHBOR_QUERY);
	if (!f->wanted || !f->configured || !is_confirmed(f))
		return;
	if (defend && !within(f, f->began_ms, LEFTOVER_MS))
		f->rival_ms = now_ms(f);
	if (defend)
		f->defend_after = 0;
	if (defend || !within(f, f->sent_ms, ANNOUNCE_MS - SDT_TICK_MS / 2))
		send_neighbor(f, SDT_NEIGHBOR_CLAIM);
}

/* ---------------------------------------------------------------- sockets */

static void close_neighbors(struct floating *f)
{
	if (!ev_is_active(&f->neighbors))
		return;
	ev_io_stop(f->daemon->loop, &f->neighbors);
	close(f->neighbors.fd);
}

/* RDMA portals count too, because their hosts discover them here, over TCP. */
static bool cluster_serves(const Pb__Targets *view, Pb__TargetProtocol protocol)
{
	for (size_t n = 0; n < view->n_nodes; n++) {
		if (protocol == PB__TARGET_PROTOCOL__TARGET_NVME_TCP &&
		    view->nodes[n]->n_rdma_portals)
			return true;
		for (size_t i = 0; i < view->nodes[n]->n_portals; i++)
			if (view->nodes[n]->portals[i]->protocol == protocol)
				return true;
	}
	return false;
}

/* Every node listens all the time, so that a port in use is known before a takeover. */
static struct ash_error open_sockets(struct floating *f, const Pb__FloatingPortal *entry)
{
	struct ash_error err = ash_error_ok();
	int fd;

	for (int p = 1; p < SDT_PROTOCOLS && !ash_failed(&err); p++) {
		const Pb__Portal portal = ash_floating_portal(entry, p);

		if (!f->portals[p].daemon && cluster_serves(f->daemon->node.view, p))
			err = sdt_portal_open_floating(f->daemon, &f->portals[p], &portal, false,
						       f->ip);
	}
	if (!ash_failed(&err) && entry->nvme_tls_port && !f->portals[TLS_PORTAL].daemon) {
		Pb__Portal portal =
			ash_floating_portal(entry, PB__TARGET_PROTOCOL__TARGET_NVME_TCP);

		portal.port = entry->nvme_tls_port;
		err = sdt_portal_open_floating(f->daemon, &f->portals[TLS_PORTAL], &portal, true,
					       f->ip);
	}
	if (ash_failed(&err) || ev_is_active(&f->neighbors))
		return err;
	fd = sdt_link_open(&f->interface, f->ip);
	if (fd < 0)
		return ash_error_make(ASH_E_STATE, "cannot watch its interface %s: %s",
				      f->interface.name, strerror(-fd));
	ev_io_init(&f->neighbors, on_neighbors, fd, EV_READ);
	ev_io_start(f->daemon->loop, &f->neighbors);
	f->began_ms = now_ms(f);
	return err;
}

/* ---------------------------------------------------------------- upkeep */

static void do_chore(const struct upkeep *u, const struct ifaddrs *interfaces, struct chore *c)
{
	struct sdt_link former = c->interface;
	bool wanted;

	c->unfit = sdt_link_find(interfaces, c->ip, c->proven, u->portals, u->portal_count,
				 &c->interface);
	wanted = c->wanted && !ash_failed(&c->unfit);
	if (c->configured && (!wanted || former.index != c->interface.index))
		sdt_link_configure(&former, c->ip, false);
	c->error = wanted ? sdt_link_configure(&c->interface, c->ip, true) : 0;
	c->configured = wanted && !c->error;
}

static void do_upkeep(struct ash_aside *aside)
{
	struct upkeep *u = ash_container_of(aside, struct upkeep, aside);
	struct ifaddrs *interfaces;

	if (getifaddrs(&interfaces)) {
		u->count = 0; /* the next attempt comes before the addresses expire */
		return;
	}
	for (unsigned i = 0; i < u->count; i++)
		do_chore(u, interfaces, &u->chores[i]);
	freeifaddrs(interfaces);
}

static void take_result(struct floating *f, const struct chore *c)
{
	if (f->interface.index != c->interface.index)
		close_neighbors(f);
	if (f->configured != c->configured) {
		ash_log(ASH_LOG_NOTICE, "event=sdt_portal_%s address=%s",
			c->configured ? "held" : "released", f->address);
		f->began_ms = now_ms(f);
		f->sent_ms = f->rival_ms = 0;
		f->daemon->heartbeat_wanted = true;
	}
	f->surveyed = true;
	f->interface = c->interface;
	f->unfit = c->unfit;
	f->configured = c->configured;
	if (c->error) {
		f->failure = ash_error_make(ASH_E_STATE, "cannot add the address to %s: %s",
					    f->interface.name, strerror(-c->error));
		f->failure_ms = now_ms(f);
	}
	if (entry_of(f) && !ash_failed(&f->unfit))
		f->deaf = open_sockets(f, entry_of(f));
}

static void drop_upkeep(struct ash_aside *aside)
{
	free(ash_container_of(aside, struct upkeep, aside));
}

static void on_upkeep_done(struct ash_aside *aside)
{
	struct upkeep *u = ash_container_of(aside, struct upkeep, aside);
	struct sdt_daemon *d = u->daemon;

	for (unsigned i = 0; i < u->count; i++)
		take_result(find(d, u->chores[i].id), &u->chores[i]);
	d->upkeep_running = false;
	d->step_wanted = true;
	free(u);
}

static void start_upkeep(struct sdt_daemon *d, size_t count)
{
	struct upkeep *u = ash_xcalloc(1, sizeof(*u) + count * sizeof(*u->chores));

	u->aside =
		(struct ash_aside){.work = do_upkeep, .done = on_upkeep_done, .drop = drop_upkeep};
	u->daemon = d;
	for (; u->portal_count < d->portal_count; u->portal_count++)
		u->portals[u->portal_count] = d->portals[u->portal_count].local;
	ash_list_each(l, &d->floating) {
		const struct floating *f = ash_container_of(l, struct floating, link);
		struct chore *c = &u->chores[u->count++];

		c->id = f->id;
		memcpy(c->ip, f->ip, sizeof(c->ip));
		c->proven = !entry_of(f) || entry_of(f)->proven;
		c->wanted = f->wanted;
		c->configured = f->configured;
		c->interface = f->interface;
	}
	d->upkeep_due_ms = sdt_now_ms(&d->node) + RENEW_MS - SDT_TICK_MS / 2;
	d->upkeep_running = !ash_aside_start(d->client.reactor, &u->aside);
	if (!d->upkeep_running)
		free(u);
}

/* ---------------------------------------------------------------- states */

static void floating_new(struct sdt_daemon *d, const Pb__FloatingPortal *entry)
{
	struct floating *f = ash_xcalloc(1, sizeof(*f));

	f->daemon = d;
	f->id = entry->id;
	snprintf(f->address, sizeof(f->address), "%s", entry->address);
	if (inet_pton(AF_INET, f->address, f->ip + 12) == 1)
		f->ip[10] = f->ip[11] = 0xff;
	else
		inet_pton(AF_INET6, f->address, f->ip);
	ash_list_push_back(&d->floating, &f->link);
	d->upkeep_due_ms = 0;
}

static void floating_free(struct floating *f)
{
	close_neighbors(f);
	for (int p = 1; p <= TLS_PORTAL; p++)
		if (f->portals[p].daemon && f->portals[p].fd >= 0)
			ash_acceptor_close(&f->portals[p].acceptor);
	ash_list_remove(&f->link);
	free(f);
}

/* While the address is still here, so that the hosts learn of it at once. */
static void close_connections(struct floating *f)
{
	ash_list_each(l, &f->daemon->node.conns) {
		struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, link);

		if (strcmp(conn->local_host, f->address) == 0)
			sdt_conn_close(conn);
	}
	sdt_node_flush(&f->daemon->node, &sdt_sockets);
}

static void step(struct floating *f)
{
	bool wanted;

	/* A reply that follows the claim shows that the MDM still chooses this node. */
	f->yielded &= f->daemon->answers <= f->defend_after;
	wanted = is_ours(f) && !f->yielded && !f->daemon->closing;
	if (f->wanted && !wanted && !f->daemon->closing)
		close_connections(f);
	if (f->wanted != wanted)
		f->daemon->upkeep_due_ms = 0;
	f->wanted = wanted;
	if (entry_of(f) && ev_is_active(&f->neighbors))
		talk(f, entry_of(f));
}

void sdt_floating_step(struct sdt_daemon *d)
{
	const Pb__Targets *view = d->node.view;
	size_t count = 0;

	ash_list_each_safe(l, &d->floating) {
		struct floating *f = ash_container_of(l, struct floating, link);

		step(f);
		if ((!entry_of(f) || d->closing) && !f->configured && !d->upkeep_running)
			floating_free(f);
		else
			count++;
	}
	for (size_t i = 0; i < view->n_floating && !d->closing; i++) {
		if (!find(d, view->floating[i]->id)) {
			floating_new(d, view->floating[i]);
			count++;
		}
	}
	if (count && !d->upkeep_running && sdt_now_ms(&d->node) >= d->upkeep_due_ms)
		start_upkeep(d, count);
}

/* ---------------------------------------------------------------- reports */

static char *problem_of(struct floating *f)
{
	static char none[1];

	if (ash_failed(&f->unfit))
		return f->unfit.message;
	if (ash_failed(&f->deaf))
		return f->deaf.message;
	if (within(f, f->failure_ms, GRUDGE_MS) && !f->configured)
		return f->failure.message;
	if (entry_of(f)->proven || f->probes == PROBES || (!f->claim_ms && !f->send_error))
		return none;
	if (f->send_error)
		f->failure = ash_error_make(ASH_E_STATE, "cannot probe the address on %s: %s",
					    f->interface.name, strerror(-f->send_error));
	else
		f->failure = ash_error_make(ASH_E_IN_USE, "the machine %s already uses the address",
					    f->rival);
	return f->failure.message;
}

static void count_connections(const struct floating *f, Pb__FloatingReport *r)
{
	r->quiet = true;
	ash_list_each(l, &f->daemon->node.conns) {
		const struct sdt_conn *conn = ash_container_of(l, struct sdt_conn, link);

		if (strcmp(conn->local_host, f->address) != 0)
			continue;
		r->connections++;
		r->quiet = r->quiet && !within(f, conn->heard_ms, SDT_QUIET_MS);
	}
}

size_t sdt_floating_report(struct sdt_daemon *d, Pb__FloatingReport *ret_list[ASH_FLOATING_MAX])
{
	size_t count = 0;

	ash_list_each(l, &d->floating) {
		struct floating *f = ash_container_of(l, struct floating, link);
		Pb__FloatingReport *r = &f->report;

		if (!entry_of(f) || !f->surveyed || count == ASH_FLOATING_MAX)
			continue;
		pb__floating_report__init(r);
		r->problem = problem_of(f);
		if (!*r->problem && !entry_of(f)->proven && f->probes < PROBES)
			continue;
		r->portal = f->id;
		r->network = f->interface.network;
		r->held = f->wanted && f->configured && !*r->problem;
		r->hears_holder = within(f, f->claim_ms, SILENT_MS);
		r->sought = !f->wanted && !r->hears_holder && within(f, f->query_ms, SILENT_MS) &&
			    !within(f, f->began_ms, SILENT_MS);
		if (r->held && within(f, f->rival_ms, GRUDGE_MS))
			r->rival = f->rival;
		if (f->wanted)
			count_connections(f, r);
		ret_list[count++] = r;
	}
	return count;
}
