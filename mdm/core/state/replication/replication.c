// SPDX-License-Identifier: MIT
#include "mdm/core/state/replication/replication.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/identity.h"

#define ADDRESS_MAX 100
#define ADDRESS_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.:-_[]"
/* The prefix, then system UUID, key and secret in hex, "@" and the addresses. */
#define TOKEN_PREFIX "ashlarpeer1."
#define TOKEN_BYTES (16 + ASH_KEY_BYTES + ASH_PEER_SECRET_BYTES)

const Pb__Replication *mdm_replication(const struct mdm_state *st)
{
	static const Pb__Replication empty = PB__REPLICATION__INIT;

	return st->secrets->replication ? st->secrets->replication : &empty;
}

Pb__Peer *mdm_remote(const struct mdm_state *st, uint64_t id)
{
	return ASH_PB_FIND(mdm_replication(st), peers, id, id);
}

Pb__Peer *mdm_remote_named(const struct mdm_state *st, const char *name)
{
	const Pb__Replication *r = mdm_replication(st);

	for (size_t i = 0; i < r->n_peers; i++)
		if (!strcmp(r->peers[i]->name, name))
			return r->peers[i];
	return NULL;
}

Pb__Peer *mdm_remote_of_system(const struct mdm_state *st, const ProtobufCBinaryData *system)
{
	const Pb__Replication *r = mdm_replication(st);

	for (size_t i = 0; i < r->n_peers; i++)
		if (mdm_bytes_equal(&r->peers[i]->system, system))
			return r->peers[i];
	return NULL;
}

Pb__ReplicationGroup *mdm_group(const struct mdm_state *st, uint64_t id)
{
	return ASH_PB_FIND(mdm_replication(st), groups, id, id);
}

Pb__ReplicationGroup *mdm_group_named(const struct mdm_state *st, const char *name)
{
	const Pb__Replication *r = mdm_replication(st);

	for (size_t i = 0; i < r->n_groups; i++)
		if (!strcmp(r->groups[i]->name, name))
			return r->groups[i];
	return NULL;
}

Pb__ReplicationGroup *mdm_group_of_member(const struct mdm_state *st, uint64_t volume)
{
	const Pb__Replication *r = mdm_replication(st);

	for (size_t i = 0; i < r->n_groups; i++)
		if (ASH_PB_FIND(r->groups[i], members, volume, volume))
			return r->groups[i];
	return NULL;
}

Pb__ReplicationGroup *mdm_group_of_snapshot(const struct mdm_state *st, uint64_t volume)
{
	const Pb__Replication *r = mdm_replication(st);

	for (size_t i = 0; i < r->n_groups; i++)
		for (size_t k = 0; k < r->groups[i]->n_points; k++)
			if (ASH_PB_FIND(r->groups[i]->points[k], volumes, snapshot, volume))
				return r->groups[i];
	return NULL;
}

const char *mdm_group_peer_name(const struct mdm_state *st, const Pb__ReplicationGroup *g)
{
	const Pb__Peer *peer = mdm_remote(st, g->peer);

	return peer ? peer->name : "?";
}

const Pb__RecoveryPoint *mdm_group_recoverable(const Pb__ReplicationGroup *g)
{
	return ash_group_is_source(g) ? ash_group_point(g, g->common) : ash_group_newest(g);
}

/* ---------------------------------------------------------------- tokens */

/* The port is optional, and a bare IPv6 address has none. */
static bool port_is_valid(const char *address)
{
	const char *colon = strrchr(address, ':');
	unsigned long port;
	char *end;

	if (!colon || (colon != strchr(address, ':') && colon[-1] != ']'))
		return true;
	port = strtoul(colon + 1, &end, 10);
	return colon != address && !*end && port && port <= UINT16_MAX;
}

struct ash_error mdm_check_peer_addresses(char *const *addresses, size_t count)
{
	if (count > ASH_PEER_ADDRESSES_MAX)
		return ash_error_invalid("addresses", "a peer has at most %d addresses",
					 ASH_PEER_ADDRESSES_MAX);
	for (size_t i = 0; i < count; i++) {
		size_t length = strspn(addresses[i], ADDRESS_CHARACTERS);

		if (!length || length > ADDRESS_MAX || addresses[i][length] ||
		    !port_is_valid(addresses[i]))
			return ash_error_invalid(
				"addresses", "address %zu is malformed; expected HOST:PORT", i + 1);
	}
	return ash_error_ok();
}

const char *mdm_peer_token_format(const Pb__Peer *remote, char text[MDM_PEER_TOKEN_TEXT])
{
	const ProtobufCBinaryData parts[] = {remote->system, remote->key, remote->secret};
	size_t at = (size_t)snprintf(text, MDM_PEER_TOKEN_TEXT, TOKEN_PREFIX);

	for (size_t i = 0; i < sizeof(parts) / sizeof(parts[0]); i++)
		for (size_t k = 0; k < parts[i].len; k++)
			at += (size_t)snprintf(text + at, MDM_PEER_TOKEN_TEXT - at, "%02x",
					       parts[i].data[k]);
	for (size_t i = 0; i < remote->n_addresses && i < ASH_PEER_ADDRESSES_MAX; i++)
		at += (size_t)snprintf(text + at, MDM_PEER_TOKEN_TEXT - at, "%c%.*s", i ? ',' : '@',
				       ADDRESS_MAX, remote->addresses[i]);
	return text;
}

static uint8_t hex_digit(char c)
{
	return (uint8_t)(c <= '9' ? c - '0' : c - 'a' + 10);
}

Pb__Peer *mdm_peer_token_parse(const ProtobufCBinaryData *token)
{
	char text[MDM_PEER_TOKEN_TEXT] = "", hex[2 * TOKEN_BYTES + 1], list[900], more;
	char *addresses[ASH_PEER_ADDRESSES_MAX + 1], *rest = list;
	Pb__Peer peer = PB__PEER__INIT;
	uint8_t bytes[TOKEN_BYTES];

	if (!token->len || token->len >= sizeof(text))
		return NULL;
	memcpy(text, token->data, token->len);
	if (sscanf(text, " " TOKEN_PREFIX "%128[0123456789abcdef]@%899s %c", hex, list, &more) !=
		    2 ||
	    strlen(hex) != sizeof(hex) - 1)
		return NULL;
	for (size_t i = 0; i < sizeof(bytes); i++)
		bytes[i] = (uint8_t)(hex_digit(hex[2 * i]) << 4 | hex_digit(hex[2 * i + 1]));
	while (rest && peer.n_addresses <= ASH_PEER_ADDRESSES_MAX)
		addresses[peer.n_addresses++] = strsep(&rest, ",");
	if (mdm_check_peer_addresses(addresses, peer.n_addresses).code)
		return NULL;
	peer.addresses = addresses;
	peer.system = (ProtobufCBinaryData){16, bytes};
	peer.key = (ProtobufCBinaryData){ASH_KEY_BYTES, bytes + 16};
	peer.secret = (ProtobufCBinaryData){ASH_PEER_SECRET_BYTES, bytes + 16 + ASH_KEY_BYTES};
	return ash_pb_clone(&peer);
}
