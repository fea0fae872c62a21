// SPDX-License-Identifier: MIT
#include "tests/unit/sdr/site.h"

#include <sys/param.h>

#include "common/base/clean.h"
#include "mdm/core/apply/replication/replication.h"

#define ROUNDS_MAX 50
#define BLOCK_BYTES (SITE_VOLUME_BYTES / SITE_BLOCKS)

int site_run(struct site *s, Pb__Command *cmd)
{
	cmd->unix_ms = s->unix_ms;
	return run(&s->c, cmd);
}

Pb__ReplicationGroup *site_group(const struct site *s)
{
	const Pb__Replication *r = mdm_replication(s->c.st);

	return r->n_groups ? r->groups[0] : NULL;
}

static uint64_t new_request(struct site *s)
{
	return 2 * ++s->serial + (s < s->other);
}

int site_order(struct site *s, Pb__ReplicationOp op, Pb__CmdReplication *c)
{
	COMMAND(cmd, body, Replication, REPLICATION, CMD_REPLICATION, replication);

	body = c ? *c : body;
	body.op = op;
	body.group = site_group(s) ? site_group(s)->id : 0;
	body.peer = s->peer;
	body.request = new_request(s);
	return site_run(s, &cmd);
}

static bool daemon_is_dead(struct site *s)
{
	s->dead |= s->commands_left && !--s->commands_left;
	return s->dead;
}

int site_daemon_command(struct site *s, Pb__CmdSdr *c)
{
	COMMAND(cmd, body, Sdr, SDR, CMD_SDR, sdr);

	body = *c;
	body.sdc = mdm_replication(s->c.st)->active_sdc;
	return daemon_is_dead(s) ? ASH_E_UNREACHABLE : site_run(s, &cmd);
}

static void activate_daemon(struct site *s)
{
	Pb__ReplicationIdentity identity = PB__REPLICATION_IDENTITY__INIT;
	Pb__CmdSdr c = PB__CMD_SDR__INIT;
	uint8_t guid[16], key[32] = {1};

	uuid_of(1000 + new_request(s), guid);
	identity.key = identity.private_key = (ProtobufCBinaryData){sizeof(key), key};
	c.name = (char *)"sdr";
	c.guid = (ProtobufCBinaryData){sizeof(guid), guid};
	c.identity = &identity;
	s->dead = false;
	s->commands_left = 0;
	assert_int_equal(site_daemon_command(s, &c), 0);
}

static void add_peer(struct site *s)
{
	COMMAND(cmd, body, Peer, PEER, CMD_PEER, peer);
	char token[MDM_PEER_TOKEN_TEXT], *address = (char *)"127.0.0.1:7611";
	Pb__Peer remote = PB__PEER__INIT;
	uint8_t bytes[32] = {2};

	remote.system = remote.secret = (ProtobufCBinaryData){16, bytes};
	remote.key = (ProtobufCBinaryData){32, bytes};
	remote.addresses = &address;
	remote.n_addresses = 1;
	mdm_peer_token_format(&remote, token);
	body.op = PB__PEER_OP__PEER_ADD;
	body.name = (char *)"other";
	body.token = (ProtobufCBinaryData){strlen(token), (uint8_t *)token};
	s->peer = must(&s->c, &cmd);
}

void site_init(struct site *s, struct site *other)
{
	*s = (struct site){.other = other, .unix_ms = 1800000000000};
	make_cluster(&s->c, 2, 1 << 20);
	assert_int_equal(add_sdc(&s->c, "client", 1), 0);
	s->client = s->c.res.id;
	activate_daemon(s);
	add_peer(s);
}

void site_done(struct site *s)
{
	ash_pb_free(s->view);
	ash_htab_done(&s->blocks);
	free_cluster(&s->c);
}

void site_grant_control(struct site *s)
{
	COMMAND(cmd, body, Peer, PEER, CMD_PEER, peer);

	body.op = PB__PEER_OP__PEER_SET;
	body.peer = s->peer;
	body.remote_control = PB__TOGGLE__TOGGLE_ON;
	must(&s->c, &cmd);
}

int site_cut(struct site *s, Pb__SdrOp op, uint64_t group, uint64_t point)
{
	COMMAND(cmd, body, Snapshot, SNAPSHOT, CMD_SNAPSHOT, snapshot);
	COMMAND(next, step, CutStep, CUT_STEP, CMD_CUT_STEP, cut_step);
	Pb__SnapshotDef defs[MDM_GROUP_MAX], *list[MDM_GROUP_MAX];
	Pb__ReplicationCut cut = PB__REPLICATION_CUT__INIT;
	ash_auto_free uint64_t *volumes = NULL;
	int code;

	cut.op = op;
	cut.sdc = mdm_replication(s->c.st)->active_sdc;
	cut.group = group;
	cut.point = point;
	cut.unix_ms = s->unix_ms;
	volumes = mdm_replication_cut_volumes(s->c.st, &cut, &body.n_defs);
	for (size_t i = 0; i < body.n_defs; i++) {
		pb__snapshot_def__init(list[i] = &defs[i]);
		defs[i].volume = volumes[i];
	}
	body.defs = list;
	body.replication = &cut;
	body.request = new_request(s);
	code = daemon_is_dead(s) ? ASH_E_UNREACHABLE : site_run(s, &cmd);
	for (step.cut = s->c.res.id; !code && mdm_cut(s->c.st, step.cut);) {
		step.phase = mdm_cut(s->c.st, step.cut)->phase + 1;
		must(&s->c, &next);
	}
	return code;
}

/* ---------------------------------------------------------------- data */

uint64_t site_add_volume(struct site *s, const char *name)
{
	assert_int_equal(add_volume(&s->c, name, s->c.pool, SITE_VOLUME_BYTES, true), 0);
	return s->c.res.id;
}

static void store(struct site *s, uint64_t volume, size_t block, uint64_t value)
{
	const Pb__Volume *vol = mdm_volume(s->c.st, volume);

	assert_non_null(mdm_volume_mapping(s->c.st, volume, true));
	assert_false(mdm_volume_frozen(s->c.st, vol));
	assert_int_equal(ash_htab_put(&s->blocks,
				      (vol->layer ? vol->layer : vol->node) * SITE_BLOCKS + block,
				      (void *)(uintptr_t)(value + 1)),
			 0);
}

static void confirm_fences(struct site *s)
{
	const struct mdm_table *fences = &s->c.st->table[PB__KIND__KIND_FENCE];
	COMMAND(cmd, body, FenceDone, FENCE_DONE, CMD_FENCE_DONE, fence_done);

	while (fences->count) {
		const Pb__Fence *fence = fences->obj[0];

		body.fence = fence->id;
		body.sds = fence->pending_sds[0];
		must(&s->c, &cmd);
	}
}

int site_write(struct site *s, uint64_t volume, size_t block, uint64_t value)
{
	int code = map_volume(&s->c, volume, s->client, false);

	if (code)
		return code;
	store(s, volume, block, value);
	assert_int_equal(unmap_volume(&s->c, volume, s->client, true), 0);
	confirm_fences(s);
	return 0;
}

struct image site_read(const struct site *s, uint64_t volume)
{
	const Pb__Volume *vol = mdm_volume(s->c.st, volume);
	struct image image = {0};

	assert_non_null(vol);
	for (size_t i = 0; i < SITE_BLOCKS; i++) {
		uintptr_t found = 0;

		for (uint64_t id = vol->layer ? vol->layer : vol->node; id && !found;
		     id = vol->layer ? mdm_layer(s->c.st, id)->parent : 0)
			found = (uintptr_t)ash_htab_get(&s->blocks, id * SITE_BLOCKS + i);
		image.block[i] = found ? found - 1 : 0;
	}
	return image;
}

/* ---------------------------------------------------------------- the daemon */

void site_poll(struct site *s)
{
	const Pb__ReplicationGroup *g = site_group(s->other);
	Pb__GroupView group = PB__GROUP_VIEW__INIT, *list = &group;
	Pb__PeerView view = PB__PEER_VIEW__INIT;

	if (g)
		group = sdr_group_view(g, "");
	view.groups = &list;
	view.n_groups = g != NULL;
	ash_pb_free(s->view);
	s->view = ash_pb_clone(&view);
}

static int announce(struct site *s)
{
	Pb__Announcement *a = sdr_announcement_make(site_group(s));
	Pb__CmdSdr *c = sdr_announcement_accept(a, s->other->peer);
	int code = site_daemon_command(s->other, c);

	ash_pb_free(a);
	ash_pb_free(c);
	if (!code)
		site_poll(s);
	return code;
}

static bool is_repaired(const Pb__ReplicationGroup *g, uint64_t key, size_t block)
{
	const Pb__PointVolume *base =
		ash_point_volume(ash_group_point(g, g->transfer->base_point), key);

	return base && ASH_PB_FIND(base, repairs, offset, block * BLOCK_BYTES);
}

/* A volume that is seeding gains one block per point. Returns the offset at which it ends. */
static uint64_t copy_volume(struct site *s, const Pb__TransferVolume *from,
			    const Pb__TransferVolume *to)
{
	struct image base = from->incremental ? site_read(s, from->base_volume) : (struct image){0};
	struct image point = site_read(s, from->volume), copy;
	size_t based = from->seeded_bytes ? from->seeded_bytes / BLOCK_BYTES : SITE_BLOCKS;
	size_t done = from->done_bytes / BLOCK_BYTES, end = SITE_BLOCKS;

	based = from->incremental ? based : 0;
	if (from->seeding && sdr_seeding_ms(site_group(s), s->unix_ms) != UINT64_MAX)
		end = MIN(MAX(based, done) + 1, SITE_BLOCKS);
	for (size_t i = done; i < end; i++)
		if (i < based ? point.block[i] != base.block[i] ||
					is_repaired(site_group(s), from->key, i)
			      : to->wipe || point.block[i])
			store(s->other, to->volume, i, point.block[i]);
	copy = site_read(s->other, to->volume);
	assert_memory_equal(&copy, &point, end * sizeof(*point.block));
	return end * BLOCK_BYTES;
}

int site_commit(struct site *s, const Pb__ReplicationGroup *g, const uint64_t *ends)
{
	Pb__CmdSdr c = PB__CMD_SDR__INIT;
	int code;

	c.op = SDR_OP(PROGRESS);
	c.group = g->id;
	c.point = g->transfer->point->id;
	c.transfer = ash_pb_clone(g->transfer);
	for (size_t i = 0; i < c.transfer->n_volumes; i++) {
		Pb__TransferVolume *v = c.transfer->volumes[i];

		v->done_bytes = v->size;
		v->partial = v->seeding && ends[i] < v->size;
		v->partial_bytes = v->partial ? ends[i] : 0;
	}
	code = site_daemon_command(s, &c);
	ash_pb_free(c.transfer);
	return code ? code : site_cut(s, SDR_OP(COMMIT), c.group, c.point);
}

static int transfer(struct site *s, const Pb__Offer *offer)
{
	Pb__CmdSdr *c = sdr_offer_begin(site_group(s->other), offer, s->other->peer);
	const Pb__ReplicationGroup *g = site_group(s), *target = site_group(s->other);
	int code = site_daemon_command(s->other, c);
	Pb__ReplicationTransfer *wanted;
	uint64_t ends[MDM_GROUP_MAX];

	ash_pb_free(c);
	if (code)
		return code;
	wanted = sdr_offer_wanted(target, offer);
	c = sdr_offer_attach(g, offer, wanted);
	assert_non_null(c);
	code = site_daemon_command(s, c);
	ash_pb_free(c);
	ash_pb_free(wanted);
	for (size_t i = 0; !code && i < g->transfer->n_volumes; i++)
		ends[i] = copy_volume(s, g->transfer->volumes[i], target->transfer->volumes[i]);
	return code ? code : site_commit(s->other, target, ends);
}

static int send_point(struct site *s, Pb__CmdSdr *c)
{
	Pb__Offer *offer = sdr_offer_make(site_group(s), s->unix_ms);
	bool committed = sdr_offer_is_committed(site_group(s->other), offer, s->other->peer);
	int code = committed ? 0 : transfer(s, offer);
	ash_auto_free uint64_t *keys =
		sdr_offer_missing(site_group(s->other), offer, &c->n_seeding);

	ash_pb_free(offer);
	c->op = SDR_OP(DELIVERED);
	c->seeding = keys;
	return code ? code : site_daemon_command(s, c);
}

static int carry_out(struct site *s, struct sdr_step *step)
{
	Pb__CmdSdr *c = &step->command;

	if (step->action == SDR_ANNOUNCE)
		return announce(s);
	if (step->action == SDR_SEND)
		return send_point(s, c);
	if (c->op == SDR_OP(TAKE) || c->op == SDR_OP(SAVE))
		return site_cut(s, c->op, c->group, 0);
	return site_daemon_command(s, c);
}

bool site_step(struct site *s)
{
	struct sdr_step step = {SDR_IDLE};
	bool done;

	if (site_group(s))
		step = sdr_plan(site_group(s), s->view, s->unix_ms);
	done = step.action != SDR_IDLE && !carry_out(s, &step);
	for (struct site *at = s; at; at = at == s ? s->other : NULL) {
		if (at->dead)
			activate_daemon(at);
		confirm_fences(at);
	}
	return done;
}

void site_settle(struct site *s)
{
	s->commands_left = s->other->commands_left = 0;
	for (unsigned round = 0, idle = 0; idle < 2; round++, s = s->other) {
		assert_in_range(round, 0, 2 * ROUNDS_MAX);
		site_poll(s);
		idle = site_step(s) ? 0 : idle + 1;
	}
}
