// SPDX-License-Identifier: MIT
/*
 * The MDMs' addresses on redundant networks: listeners for this MDM's own, Raft paths to all.
 *
 * The addresses are replicated state, but a restarted MDM applies its log only after it has reached
 * a quorum, possibly over those very addresses. So they are cached in the file "addresses": one
 * line "OWN-ID MAP-VERSION", then "ID CLIENT-ADDRESS RAFT-ADDRESS" for every address of each member
 * that has several. The cache holds until the replay reaches its map version.
 */
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clean.h"
#include "common/base/log.h"
#include "common/io/host/endpoint.h"
#include "common/io/host/sock.h"
#include "common/io/host/state_file.h"
#include "mdm/shell/shell_int.h"

#define CACHE_FILE "addresses"
#define ADDRESS_BYTES 64
#define TABLE_BYTES ((size_t)MDM_RAFT_PATHS_MAX * (2 * ADDRESS_BYTES + 24))
#define CACHE_BYTES (TABLE_BYTES + 48)

struct listener {
	char address[ADDRESS_BYTES]; /* empty: unused */
	struct ash_ctl_server *server;
	bool failed;
};

struct shell_addresses {
	unsigned life;		 /* of the log that uses @table */
	uint64_t version;	 /* of the map that @table reflects */
	char table[TABLE_BYTES]; /* the cache without its first line */
	struct listener listener[MDM_ADDRESSES_MAX - 1];
};

bool shell_is_wildcard(const struct ash_endpoint *ep)
{
	char text[ADDRESS_BYTES];

	ash_endpoint_text(ep, text, sizeof(text));
	return !strncmp(text, "0.0.0.0:", 8) || !strncmp(text, "[::]:", 5);
}

static bool main_listener_covers(const struct mdm_shell *sh, const struct ash_endpoint *at)
{
	return shell_is_wildcard(&sh->opts.listen) && sh->opts.listen.port == at->port;
}

/* ------------------------------------------------------------ listeners */

static void open_listener(struct mdm_shell *sh, struct listener *l)
{
	struct ash_endpoint at;
	struct ash_error err;

	if (ash_endpoint_parse_numeric(l->address, 0, &at, &err) || main_listener_covers(sh, &at))
		return;
	l->server = shell_listen(sh, &at, &err);
	if (!l->server && !l->failed)
		ash_log(ASH_LOG_WARN, "event=listen_failed address=%s why=\"%s\"", l->address,
			err.message);
	l->failed = !l->server;
}

void shell_addresses_listen(struct mdm_shell *sh)
{
	if (!sh->addresses || !sh->raft)
		return;
	for (size_t i = 0; i < MDM_ADDRESSES_MAX - 1; i++) {
		struct listener *l = &sh->addresses->listener[i];

		if (*l->address && !l->server)
			open_listener(sh, l);
	}
	mdm_raft_listen(sh->raft);
}

static struct listener *find_listener(struct shell_addresses *a, const char *address)
{
	for (size_t i = 0; i < MDM_ADDRESSES_MAX - 1; i++)
		if (!strcmp(a->listener[i].address, address))
			return &a->listener[i];
	return NULL;
}

/* Sessions on addresses that stay are not disturbed. */
static void set_listeners(struct shell_addresses *a, const char *const *own, size_t count)
{
	for (size_t i = 0; i < MDM_ADDRESSES_MAX - 1; i++) {
		struct listener *l = &a->listener[i];
		bool stays = false;

		for (size_t k = 0; k < count; k++)
			stays |= !strcmp(l->address, own[k]);
		if (stays)
			continue;
		if (l->server)
			ash_ctl_server_free(l->server);
		memset(l, 0, sizeof(*l));
	}
	for (size_t k = 0; k < count; k++) {
		struct listener *unused = find_listener(a, "");

		if (unused && !find_listener(a, own[k]))
			snprintf(unused->address, sizeof(unused->address), "%s", own[k]);
	}
}

void shell_addresses_free(struct mdm_shell *sh)
{
	if (sh->addresses)
		set_listeners(sh->addresses, NULL, 0);
	free(sh->addresses);
	sh->addresses = NULL;
}

/* ------------------------------------------------------------ the table */

static void use_table(struct mdm_shell *sh)
{
	struct mdm_raft_member paths[MDM_RAFT_PATHS_MAX];
	const char *own[MDM_RAFT_PATHS_MAX];
	char copy[TABLE_BYTES], *save = NULL;
	size_t count = 0, owned = 0;

	memcpy(copy, sh->addresses->table, sizeof(copy));
	for (const char *id = strtok_r(copy, " \n", &save); id && count < MDM_RAFT_PATHS_MAX;
	     id = strtok_r(NULL, " \n", &save)) {
		const char *client = strtok_r(NULL, " \n", &save);
		const char *raft = strtok_r(NULL, " \n", &save);
		struct ash_endpoint at;
		struct ash_error err;

		if (!client || !raft || ash_endpoint_parse_numeric(raft, 0, &at, &err))
			break;
		paths[count] = (struct mdm_raft_member){strtoull(id, NULL, 10), raft};
		if (paths[count++].id == sh->who.id && strcmp(raft, sh->raft_text) != 0)
			own[owned++] = client;
	}
	set_listeners(sh->addresses, own, owned);
	mdm_raft_set_paths(sh->raft, paths, count);
	shell_addresses_listen(sh);
}

static void add_line(char *table, uint64_t id, const char *client, const char *raft)
{
	size_t at = strlen(table);

	snprintf(table + at, TABLE_BYTES - at, "%" PRIu64 " %s %s\n", id, client, raft);
}

static void make_table(const struct mdm_state *st, char *ret_table)
{
	ret_table[0] = '\0';
	MDM_EACH(st, PB__KIND__KIND_MDM, Pb__MdmMember, m) {
		if (mdm_extra_addresses(m))
			add_line(ret_table, m->id, m->client_address, m->raft_address);
		for (size_t i = 0; i < mdm_extra_addresses(m); i++)
			add_line(ret_table, m->id, m->extra_client_addresses[i],
				 m->extra_raft_addresses[i]);
	}
}

static struct ash_state_dir state_dir(const struct mdm_shell *sh)
{
	return (struct ash_state_dir){.path = sh->state_dir, .flag = "--state-dir"};
}

static void load_cache(struct mdm_shell *sh)
{
	const struct ash_state_dir dir = state_dir(sh);
	struct shell_addresses *a = sh->addresses;
	char text[CACHE_BYTES], *rest;
	struct ash_error err = ash_state_read(&dir, CACHE_FILE, text, sizeof(text));

	a->life = sh->life;
	a->version = 0;
	a->table[0] = '\0';
	if (!ash_failed(&err) && sh->who.has_log && strtoull(text, &rest, 10) == sh->who.id) {
		a->version = strtoull(rest, &rest, 10);
		snprintf(a->table, sizeof(a->table), "%s", rest + (*rest == '\n'));
	}
	use_table(sh);
}

static bool is_local(const char *address)
{
	struct ash_endpoint at;
	struct ash_error err;

	return !ash_endpoint_parse_numeric(address, 0, &at, &err) && !ash_sock_check_local(&at);
}

/* Only an address that the cache confirms may be missing: any other is a mistake in the options. */
void shell_addresses_allow_absent(const struct mdm_shell *sh)
{
	const struct ash_state_dir dir = state_dir(sh);
	char text[CACHE_BYTES], listen[ADDRESS_BYTES], *save = NULL;
	struct ash_error err = ash_state_read(&dir, CACHE_FILE, text, sizeof(text));
	bool knows_listen = false, knows_raft = false, reachable = false;

	if (ash_failed(&err) || !sh->who.has_log || strtoull(text, NULL, 10) != sh->who.id)
		return;
	ash_endpoint_text(&sh->opts.listen, listen, sizeof(listen));
	strtok_r(text, "\n", &save);
	for (const char *id; (id = strtok_r(NULL, " \n", &save));) {
		const char *client = strtok_r(NULL, " \n", &save);
		const char *raft = strtok_r(NULL, " \n", &save);

		if (!client || !raft || strtoull(id, NULL, 10) != sh->who.id)
			continue;
		knows_listen |= !strcmp(client, listen);
		knows_raft |= !strcmp(raft, sh->raft_text);
		reachable |= is_local(client) && is_local(raft);
	}
	if (reachable && knows_listen)
		ash_sock_allow_absent(&sh->opts.listen);
	if (reachable && knows_raft)
		ash_sock_allow_absent(&sh->opts.raft);
}

static void save_cache(const struct mdm_shell *sh)
{
	const struct ash_state_dir dir = state_dir(sh);
	char text[CACHE_BYTES];
	struct ash_error err;

	snprintf(text, sizeof(text), "%" PRIu64 " %" PRIu64 "\n%s", sh->who.id,
		 sh->addresses->version, sh->addresses->table);
	err = ash_state_write(&dir, CACHE_FILE, text);
	if (ash_failed(&err))
		ash_log(ASH_LOG_WARN, "event=addresses_not_saved why=\"%s\"", err.message);
}

static void set_dscp(struct mdm_shell *sh, uint8_t dscp)
{
	mdm_raft_set_dscp(sh->raft, dscp);
	if (sh->srv)
		ash_ctl_server_set_dscp(sh->srv, dscp);
	for (size_t i = 0; i < MDM_ADDRESSES_MAX - 1; i++)
		if (sh->addresses->listener[i].server)
			ash_ctl_server_set_dscp(sh->addresses->listener[i].server, dscp);
}

void shell_addresses_update(struct mdm_shell *sh)
{
	char table[TABLE_BYTES];

	if (!sh->raft || sh->recovery)
		return;
	if (!sh->addresses) {
		sh->addresses = ash_xcalloc(1, sizeof(*sh->addresses));
		load_cache(sh);
	} else if (sh->addresses->life != sh->life) {
		load_cache(sh);
	}
	if (sh->st->system)
		set_dscp(sh, (uint8_t)sh->st->system->tcp_dscp);
	if (sh->st->version <= sh->addresses->version)
		return;
	sh->addresses->version = sh->st->version;
	make_table(sh->st, table);
	if (!strcmp(table, sh->addresses->table))
		return;
	memcpy(sh->addresses->table, table, strlen(table) + 1);
	use_table(sh);
	save_cache(sh);
}

/* ------------------------------------------------------------ checking a new address */

static struct ash_error check_local(const struct mdm_shell *sh, const char *address, bool raft)
{
	struct ash_error err = ash_error_ok();
	char text[ADDRESS_BYTES];
	struct ash_endpoint at;
	int fd;

	if (ash_endpoint_parse_numeric(address, 0, &at, &err))
		return err;
	if (strcmp(ash_endpoint_text(&at, text, sizeof(text)), address) != 0)
		return ash_error_make(ASH_E_INVALID, "write %.80s as %s", address, text);
	if (shell_is_wildcard(&at))
		return ash_error_make(ASH_E_INVALID, "%s is a wildcard; give one of its addresses",
				      text);
	if (!raft && main_listener_covers(sh, &at))
		at.port = 0;
	fd = ash_sock_listen(&at, NULL, &err);
	if (fd >= 0)
		close(fd);
	return err;
}

bool shell_answer_address_check(struct mdm_shell *sh, struct shell_peer *p, const Pb__Request *req)
{
	const Pb__MdmChange *c = req->r_case == PB__REQUEST__R_MDM_CHANGE ? req->mdm_change : NULL;
	struct ash_error err;

	if (!c || !c->member || strcmp(c->op, "check-address") != 0)
		return false;
	err = ash_error_in("client_address", check_local(sh, c->member->client_address, false));
	if (!ash_failed(&err))
		err = ash_error_in("raft_address", check_local(sh, c->member->raft_address, true));
	if (ash_failed(&err))
		ash_error_wrap(&err, "MDM \"%s\": ", sh->name);
	shell_reply_error(p, req->id, &err); /* code 0 is success */
	return true;
}
