// SPDX-License-Identifier: MIT
/* Peers: tokens, pairing, settings and removal. */
#include <stdarg.h>
#include <stdio.h>

#include "common/base/clean.h"
#include "common/base/name.h"
#include "mdm/core/apply/replication/replication.h"

#define OP(name) PB__PEER_OP__PEER_##name
#define INVITATIONS_MAX 16
#define INVITATION_MS (24 * 3600 * 1000ULL)

void mdm_list_drop(void **list, size_t *count, void *item)
{
	size_t kept = 0;

	for (size_t i = 0; i < *count; i++)
		if (list[i] != item)
			list[kept++] = list[i];
	*count = kept;
	ash_pb_free(item);
}

Pb__Replication *mdm_replication_touch(struct mdm_state *st)
{
	if (!st->secrets->replication)
		st->secrets->replication = ash_pb_clone(mdm_replication(st));
	st->secrets->replication->revision = st->making;
	st->changed = true;
	return st->secrets->replication;
}

void mdm_replication_event(struct mdm_state *st, Pb__Severity severity, const char *code,
			   const char *tag, const char *name, const char *fmt, ...)
{
	char object[128], text[ASH_ERROR_TEXT];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(text, sizeof(text), fmt, ap);
	va_end(ap);
	mdm_event(st, severity, code, PB__KIND__KIND_NONE, name, "%s", text);
	snprintf(object, sizeof(object), "%s:%s", tag, name);
	mdm_set_string(&st->events[st->events_count - 1]->object, object);
}

static void set_addresses(Pb__Peer *peer, char *const *addresses, size_t count)
{
	while (peer->n_addresses)
		free(peer->addresses[--peer->n_addresses]);
	peer->addresses = ash_xrealloc(peer->addresses, (count + 1) * sizeof(*addresses));
	for (size_t i = 0; i < count; i++)
		peer->addresses[peer->n_addresses++] = ash_xstrdup(addresses[i]);
}

/* ---------------------------------------------------------------- new peers */

static struct ash_error check_name(const struct mdm_state *st, const char *name,
				   const Pb__Peer *self)
{
	const Pb__Peer *other = mdm_remote_named(st, name);

	if (other && other != self)
		return ash_error_for("name", ASH_E_EXISTS,
				     "peer \"%s\" already exists; choose another name", name);
	return ash_name_check("peer", name);
}

/* Pairing again replaces a peer's key, so an administrator must have named that peer. */
static struct ash_error check_remote(const struct mdm_state *st, const Pb__Peer *remote,
				     const char *name)
{
	const Pb__Replication *r = mdm_replication(st);
	const Pb__Peer *known = mdm_remote_of_system(st, &remote->system);

	if (!mdm_is_uuid(&remote->system) || remote->key.len != ASH_KEY_BYTES)
		return ash_error_invalid("token", "the peer's identity is malformed");
	if (mdm_bytes_equal(&remote->system, &st->system->uuid))
		return ash_error_invalid(
			"token", "the token is from this cluster; give it to the other one");
	for (size_t i = 0; i < r->n_peers; i++)
		if (r->peers[i] != known && mdm_bytes_equal(&r->peers[i]->key, &remote->key))
			known = r->peers[i];
	if (known &&
	    (strcmp(known->name, name) != 0 || !mdm_bytes_equal(&known->system, &remote->system)))
		return ash_error_for("name", ASH_E_EXISTS,
				     "that cluster is already known as peer \"%s\"; to pair again, "
				     "use this name with `ashlar peer token --name` or `ashlar "
				     "peer add`",
				     known->name);
	if (!known && r->n_peers >= ASH_PEERS_MAX)
		return ash_error_make(ASH_E_CAPACITY, "a cluster has at most %d peers",
				      ASH_PEERS_MAX);
	return check_name(st, name, known);
}

static Pb__Peer *put_remote(struct mdm_state *st, const Pb__Peer *remote, const char *name)
{
	Pb__Replication *r = mdm_replication_touch(st);
	Pb__Peer *peer = mdm_remote_of_system(st, &remote->system);

	if (!peer) {
		peer = MDM_LIST_ADD(r, peers, &(Pb__Peer)PB__PEER__INIT);
		peer->id = mdm_new_id(st);
		mdm_set_string(&peer->name, name);
		mdm_set_bytes(&peer->system, remote->system.data, remote->system.len);
	}
	mdm_set_bytes(&peer->key, remote->key.data, remote->key.len);
	if (!peer->pinned)
		set_addresses(peer, remote->addresses, remote->n_addresses);
	return peer;
}

static void confirm(struct mdm_state *st, Pb__Peer *peer)
{
	free(peer->secret.data);
	peer->secret = (ProtobufCBinaryData){0};
	mdm_replication_event(st, PB__SEVERITY__SEV_INFO, "PEER_PAIRED", "peer", peer->name,
			      "this cluster is paired with peer \"%s\"", peer->name);
}

static Pb__PeerInvitation *find_invitation(const struct mdm_state *st,
					   const ProtobufCBinaryData *secret)
{
	const Pb__Replication *r = mdm_replication(st);

	for (size_t i = 0; i < r->n_invitations && secret->len == ASH_PEER_SECRET_BYTES; i++) {
		Pb__PeerInvitation *invitation = r->invitations[i];
		volatile uint8_t difference = invitation->secret.len != secret->len;

		for (size_t k = 0; k < secret->len && k < invitation->secret.len; k++)
			difference |= invitation->secret.data[k] ^ secret->data[k];
		if (!difference && invitation->expires_unix_ms > st->unix_ms)
			return invitation;
	}
	return NULL;
}

/* Without a name in the token: its system name, unless that is taken or malformed. */
static const char *invited_name(const struct mdm_state *st, const Pb__Peer *remote,
				char buf[ASH_NAME_MAX + 1])
{
	const char *name = find_invitation(st, &remote->secret)->name;

	if (*name)
		return name;
	if (!check_name(st, remote->name, NULL).code)
		return remote->name;
	snprintf(buf, ASH_NAME_MAX + 1, "peer-%llu", (unsigned long long)st->next_id);
	return buf;
}

struct ash_error mdm_check_pairing(const struct mdm_state *st, const Pb__CmdSdr *c)
{
	char name[ASH_NAME_MAX + 1];
	struct ash_error err;

	if (!c->remote)
		return ash_error_make(ASH_E_INVALID, "no peer is named");
	err = mdm_check_peer_addresses(c->remote->addresses, c->remote->n_addresses);
	if (ash_failed(&err))
		return err;
	if (c->op == SDR_OP(PEER_SEEN))
		return mdm_remote(st, c->remote->id)
			       ? err
			       : ash_error_make(ASH_E_NOT_FOUND, "the peer was removed");
	if (!find_invitation(st, &c->remote->secret))
		return ash_error_make(ASH_E_DENIED,
				      "the token is used or expired, or the pairing was removed; "
				      "pair again with `ashlar peer token`");
	return check_remote(st, c->remote, invited_name(st, c->remote, name));
}

void mdm_apply_pairing(struct mdm_state *st, const Pb__CmdSdr *c, struct mdm_result *res)
{
	Pb__Replication *r = mdm_replication_touch(st);
	char name[ASH_NAME_MAX + 1];
	Pb__Peer *peer;

	if (c->op == SDR_OP(PAIR)) {
		peer = put_remote(st, c->remote, invited_name(st, c->remote, name));
		MDM_LIST_DROP(r, invitations, find_invitation(st, &c->remote->secret));
		confirm(st, peer);
	} else {
		peer = mdm_remote(st, c->remote->id);
		if (peer->secret.len)
			confirm(st, peer);
		if (!peer->pinned && c->remote->n_addresses)
			set_addresses(peer, c->remote->addresses, c->remote->n_addresses);
	}
	res->id = peer->id;
}

/* ---------------------------------------------------------------- CmdPeer */

static struct ash_error check_add(const struct mdm_state *st, const Pb__CmdPeer *c)
{
	Pb__Peer *remote = mdm_peer_token_parse(&c->token);
	struct ash_error err;

	if (!remote)
		return ash_error_invalid(
			"token", "that is not a peer token; get one with `ashlar peer token` on "
				 "the other cluster");
	err = check_remote(st, remote, c->name);
	ash_pb_free(remote);
	return err;
}

static struct ash_error peer_check(const struct mdm_state *st, const void *body)
{
	const Pb__CmdPeer *c = body;
	const Pb__Peer *peer = mdm_remote(st, c->peer);
	const Pb__ReplicationGroup *g = ASH_PB_FIND(mdm_replication(st), groups, peer, c->peer);
	struct ash_error err = mdm_check_peer_addresses(c->addresses, c->n_addresses);

	if (ash_failed(&err))
		return err;
	if (c->bytes_per_s && c->bytes_per_s < ASH_PEER_RATE_MIN)
		return ash_error_invalid(
			"bytes_per_s", "the bandwidth limit is below 64 KiB/s; use 0 for no limit");
	if (c->op == OP(TOKEN) && c->token.len != ASH_PEER_SECRET_BYTES)
		return ash_error_make(ASH_E_INVALID, "the token's secret is malformed");
	if (c->op == OP(TOKEN))
		return *c->name ? ash_name_check("peer", c->name) : err;
	if (c->op == OP(ADD))
		return check_add(st, c);
	if (!peer)
		return ash_error_make(ASH_E_NOT_FOUND,
				      "there is no such peer; see `ashlar peer list`");
	if (c->op == OP(SET))
		return *c->name ? check_name(st, c->name, peer) : err;
	if (c->op != OP(REMOVE))
		return ash_error_make(ASH_E_INVALID, "unknown peer operation %d", (int)c->op);
	if (g)
		return ash_error_make(ASH_E_IN_USE,
				      "peer \"%s\" still has replication groups; first run `ashlar "
				      "replication delete %s`",
				      peer->name, g->name);
	return err;
}

/* The leader has put the secret into c->token. */
static void invite(struct mdm_state *st, Pb__Replication *r, const Pb__CmdPeer *c)
{
	Pb__PeerInvitation invitation = PB__PEER_INVITATION__INIT;

	while (r->n_invitations && (r->n_invitations >= INVITATIONS_MAX ||
				    r->invitations[0]->expires_unix_ms <= st->unix_ms))
		MDM_LIST_DROP(r, invitations, r->invitations[0]);
	invitation.secret = c->token;
	invitation.name = c->name;
	invitation.expires_unix_ms = st->unix_ms + INVITATION_MS;
	MDM_LIST_ADD(r, invitations, &invitation);
}

/* The key goes with the last peer, which is the way to replace it. */
static void remove_peer(struct mdm_state *st, Pb__Replication *r, Pb__Peer *peer)
{
	mdm_replication_event(st, PB__SEVERITY__SEV_INFO, "REMOVED", "peer", peer->name,
			      "peer \"%s\" was removed", peer->name);
	MDM_LIST_DROP(r, peers, peer);
	if (r->n_peers)
		return;
	while (r->n_invitations)
		MDM_LIST_DROP(r, invitations, r->invitations[0]);
	if (r->identity)
		ash_pb_free(r->identity);
	r->identity = NULL;
}

static void peer_apply(struct mdm_state *st, const void *body, struct mdm_result *res)
{
	const Pb__CmdPeer *c = body;
	Pb__Replication *r = mdm_replication_touch(st);
	Pb__Peer *peer = mdm_remote(st, c->peer);

	if (c->op == OP(TOKEN)) {
		invite(st, r, c);
		return;
	}
	if (c->op == OP(ADD)) {
		Pb__Peer *remote = mdm_peer_token_parse(&c->token);

		peer = put_remote(st, remote, c->name);
		mdm_set_bytes(&peer->secret, remote->secret.data, remote->secret.len);
		ash_pb_free(remote);
	}
	res->id = peer->id;
	if (c->op == OP(REMOVE)) {
		remove_peer(st, r, peer);
		return;
	}
	if (*c->name)
		mdm_set_string(&peer->name, c->name);
	if (c->has_limit || c->bytes_per_s)
		peer->bytes_per_s = c->bytes_per_s;
	mdm_toggle(&peer->remote_control, c->remote_control);
	if (c->has_addresses)
		peer->pinned = c->n_addresses > 0;
	if (c->has_addresses && peer->pinned)
		set_addresses(peer, c->addresses, c->n_addresses);
}

const struct mdm_verb mdm_verb_peer = {peer_check, peer_apply};
