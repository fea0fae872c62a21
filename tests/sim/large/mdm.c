// SPDX-License-Identifier: MIT
/* The MDM's shell in the model: an event loop, a log and the accounting of each turn. */
#include <sys/param.h>
#include <time.h>

#include "common/base/clean.h"
#include "common/base/clock.h"
#include "common/base/crc.h"
#include "mdm/core/leader/leader.h"
#include "mdm/core/state/packed_map.h"
#include "tests/sim/large/model.h"

#define STEP_MS 2      /* an entry commits in the next round */
#define LOOK_NS 200000 /* reading the CPU clock takes a system call */
/* As in mdm/shell/raft/open.c. */
#define INFLIGHT_ENTRIES 256
#define SNAPSHOT_ENTRIES 8192

/* A request, or a log entry. */
struct letter {
	struct letter *next;
	struct large_peer *from; /* NULL: it has hung up */
	void (*done)(void *arg, int result, const struct mdm_result *res);
	void *arg;
	size_t bytes;
	uint8_t data[];
};

static void put(struct large_queue *q, struct letter *letter)
{
	*(q->first ? &q->last->next : &q->first) = letter;
	q->last = letter;
	q->count++;
}

/* NULL if the queue is empty. */
static struct letter *take(struct large_queue *q)
{
	struct letter *letter = q->first;

	if (letter) {
		q->first = letter->next;
		q->count--;
	}
	return letter;
}

/* ---------------------------------------------------------------- turns */

static uint64_t cpu_ns(const struct large *l)
{
	struct timespec ts = {0};

	if (l->size.timed)
		clock_gettime(CLOCK_THREAD_CPUTIME_ID, &ts);
	return (uint64_t)ts.tv_sec * 1000 * LARGE_MS + (uint64_t)ts.tv_nsec;
}

static void follow_cpu(struct large *l)
{
	uint64_t cpu = cpu_ns(l);

	l->now += cpu - l->cpu_ns;
	l->cpu_ns = cpu;
}

static void turn_begin(struct large *l)
{
	l->turn_cpu_ns = l->cpu_ns = cpu_ns(l);
	l->look_ns = l->size.timed ? ash_clock_ns() + LOOK_NS : 0;
	if (l->svc)
		l->costs.encoded -= mdm_map_packer_counts(l->svc->packer).encoded;
}

static void turn_end(struct large *l, const char *what)
{
	follow_cpu(l);
	l->look_ns = 0;
	if (l->svc)
		l->costs.encoded += mdm_map_packer_counts(l->svc->packer).encoded;
	l->costs.cpu_ns += l->cpu_ns - l->turn_cpu_ns;
	if (l->cpu_ns - l->turn_cpu_ns < l->costs.longest_ns)
		return;
	l->costs.longest_ns = l->cpu_ns - l->turn_cpu_ns;
	l->costs.longest = what;
}

static const char *case_name(const ProtobufCMessageDescriptor *type, unsigned field)
{
	return protobuf_c_message_descriptor_get_field(type, field)->name;
}

/* ---------------------------------------------------------------- the port */

static struct large *of(struct mdm_port *port)
{
	return ash_container_of(port, struct large, port);
}

static uint64_t port_now(struct mdm_port *port)
{
	struct large *l = of(port);

	if (l->look_ns && ash_clock_ns() >= l->look_ns) {
		follow_cpu(l);
		l->look_ns = ash_clock_ns() + LOOK_NS;
	}
	return ash_running_read(&port->clock, ash_real_at(l->now));
}

static uint64_t port_unix_ms(struct mdm_port *port)
{
	return 1750000000000ull + of(port)->now / LARGE_MS;
}

static uint64_t port_rand(struct mdm_port *port)
{
	return of(port)->random += 0x9e3779b97f4a7c15ull;
}

static void port_propose(struct mdm_port *port, const uint8_t *cmd, size_t bytes,
			 void (*done)(void *arg, int result, const struct mdm_result *res),
			 void *arg)
{
	struct letter *entry = ash_xcalloc(1, sizeof(*entry) + bytes);

	entry->done = done;
	entry->arg = arg;
	entry->bytes = bytes;
	memcpy(entry->data, cmd, bytes);
	put(&of(port)->log, entry);
}

/* What the control stream does with a message, short of writing it to a socket. */
static void transmit(struct large *l, struct large_peer *p, const void *message, const Pb__Map *map)
{
	size_t bytes = protobuf_c_message_get_packed_size(message);

	if (bytes >= l->wire_room) {
		l->wire_room = bytes + 1;
		l->wire = ash_xrealloc(l->wire, l->wire_room);
	}
	l->random ^= ash_crc32c(l->wire, protobuf_c_message_pack(message, l->wire));
	if (!map)
		return;
	assert_true(map->base_version <= p->version);
	p->version = map->version;
	l->costs.sds_maps += p->role == LARGE_SERVER;
	l->costs.host_maps += p->role == LARGE_HOST;
	l->costs.whole_maps += !map->base_version;
	l->costs.map_bytes += bytes;
}

static void port_reply(struct mdm_port *port, struct mdm_session *s, const Pb__Reply *reply)
{
	struct large_peer *p = mdm_session_shell(s);

	transmit(of(port), p, reply, reply->r_case == PB__REPLY__R_MAP ? reply->map : NULL);
	large_peer_reply(of(port), p, reply);
}

static void port_push(struct mdm_port *port, struct mdm_session *s, const Pb__Push *push)
{
	struct large_peer *p = mdm_session_shell(s);

	transmit(of(port), p, push, push->p_case == PB__PUSH__P_MAP ? push->map : NULL);
	large_peer_push(of(port), p, push);
}

/* ---------------------------------------------------------------- sessions */

void large_send(struct large *l, struct large_peer *p, Pb__Request *req)
{
	struct letter *letter;

	req->id = req->r_case;
	letter = ash_xcalloc(1, sizeof(*letter) + pb__request__get_packed_size(req));
	letter->from = p;
	letter->bytes = pb__request__pack(req, letter->data);
	put(&l->inbox, letter);
	p->pending += req->r_case != PB__REQUEST__R_HEARTBEAT;
}

void large_connect(struct large *l, struct large_peer *p)
{
	static const char *const roles[] = {"sds", "sdc", "cli"};
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Hello hello = PB__HELLO__INIT;
	uint8_t uuid[16], process[16];

	p->session = mdm_session_new(l->svc, p);
	uuid_of(p->uuid, uuid);
	uuid_of(p->process, process);
	hello.version_min = hello.version_max = 1;
	hello.features = ASH_GATE_SUPPORTED;
	hello.level = ASH_GATE_SUPPORTED_LEVEL;
	hello.role = (char *)roles[p->role];
	hello.uuid = (ProtobufCBinaryData){sizeof(uuid), uuid};
	hello.session = (ProtobufCBinaryData){sizeof(process), process};
	req.r_case = PB__REQUEST__R_HELLO;
	req.hello = &hello;
	large_send(l, p, &req);
}

void large_disconnect(struct large *l, struct large_peer *p)
{
	mdm_session_free(p->session);
	p->session = NULL;
	p->registered = p->beating = false;
	p->pending = 0;
	p->register_ns = 0;
	for (struct letter *letter = l->inbox.first; letter; letter = letter->next)
		if (letter->from == p)
			letter->from = NULL;
}

/* ---------------------------------------------------------------- the loop */

static void handle(struct large *l, const struct letter *letter)
{
	Pb__Request *req;
	unsigned field;

	turn_begin(l);
	req = pb__request__unpack(NULL, letter->bytes, letter->data);
	field = req->r_case;
	if (mdm_service_authorize(l->svc, letter->from->session, req))
		mdm_service_request(l->svc, letter->from->session, req);
	ash_pb_free(req);
	turn_end(l, case_name(&pb__request__descriptor, field));
}

/* As libraft does, all entries that commit together are applied in one turn. */
static void commit(struct large *l, size_t count)
{
	struct letter *entry;
	unsigned field = 0;

	turn_begin(l);
	l->costs.entries += count;
	while (count-- && (entry = take(&l->log))) {
		Pb__Command *cmd = pb__command__unpack(NULL, entry->bytes, entry->data);

		field = cmd->c_case;
		run(&l->c, cmd);
		mdm_service_applied(l->svc, cmd, &l->c.res);
		entry->done(entry->arg, 0, &l->c.res);
		ash_pb_free(cmd);
		free(entry);
	}
	turn_end(l, case_name(&pb__command__descriptor, field));
}

static void snapshot_log(struct large *l)
{
	size_t bytes;

	l->snapshot_index = l->c.index;
	turn_begin(l);
	free(mdm_snapshot(l->c.st, &bytes));
	turn_end(l, "log_snapshot");
}

void large_step(struct large *l)
{
	size_t committed = MIN(l->log.count, INFLIGHT_ENTRIES);
	struct letter *letter;

	l->now += STEP_MS * LARGE_MS;
	if (!l->svc)
		return;
	ash_running_turn(&l->port.clock, ash_real_at(l->now));
	large_peers_step(l);
	while ((letter = take(&l->inbox))) {
		if (letter->from)
			handle(l, letter);
		free(letter);
	}
	if (committed)
		commit(l, committed);
	if (l->c.index >= l->snapshot_index + SNAPSHOT_ENTRIES)
		snapshot_log(l);
	if (ash_timers_next(&l->timers) > port_now(&l->port))
		return;
	turn_begin(l);
	ash_timers_run(&l->timers, ash_running_turn(&l->port.clock, ash_real_at(l->now)));
	turn_end(l, "timers");
}

/* ---------------------------------------------------------------- life */

void large_mdm_start(struct large *l)
{
	l->port = (struct mdm_port){.timers = &l->timers,
				    .now_ns = port_now,
				    .unix_ms = port_unix_ms,
				    .rand64 = port_rand,
				    .propose = port_propose,
				    .reply = port_reply,
				    .push = port_push};
	l->snapshot_index = l->c.index;
	l->svc = mdm_service_new(&l->port, l->c.st, 1, false);
	mdm_service_role(l->svc, true, "127.0.0.1:6611");
}

void large_mdm_stop(struct large *l)
{
	struct letter *letter;

	for (unsigned i = 0; i < l->size.servers; i++)
		large_disconnect(l, &l->server[i]);
	for (unsigned i = 0; i < l->size.hosts; i++)
		large_disconnect(l, &l->host[i]);
	large_disconnect(l, &l->cli);
	mdm_service_free(l->svc);
	l->svc = NULL;
	while ((letter = take(&l->log) ?: take(&l->inbox)))
		free(letter);
}

void large_mdm_reload(struct large *l)
{
	struct ash_error err;
	size_t bytes;
	uint8_t *data = mdm_snapshot(l->c.st, &bytes);
	uint64_t began = cpu_ns(l);

	mdm_state_free(l->c.st);
	l->c.st = mdm_restore(data, bytes, &err);
	assert_non_null(l->c.st);
	free(data);
	l->now += cpu_ns(l) - began;
	l->costs.cpu_ns += cpu_ns(l) - began;
}
