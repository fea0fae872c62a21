// SPDX-License-Identifier: MIT
/* The login phase: identification, redirection to the owner, and the start of a session. */
#include <arpa/inet.h>

#include "common/map/targets/floating.h"
#include "sdt/core/iscsi/iscsi_int.h"

#define OWNER_WAIT_MS 5000 /* a login waits so long for a takeover to finish */
#define TRANSIT 0x80
#define SUBNET_BITS_V4 24
#define SUBNET_BITS_V6 64

enum stage { SECURITY = 0, OPERATIONAL = 1, FULL_FEATURE = 3 };

static void reply(struct iscsi_conn *c, enum iscsi_login_status status, uint8_t flags)
{
	uint8_t header[ISCSI_HEADER_BYTES];

	iscsi_reply_header(c, header, ISCSI_LOGIN_RESPONSE);
	header[1] = flags;
	memcpy(header + AT_ISID, c->header + AT_ISID, sizeof(c->login.isid));
	if (c->full_feature)
		be_put(header + AT_TSIH, 2, sdt_conn_counters(&c->conn)->logins % UINT16_MAX + 1);
	be_put(header + AT_LOGIN_STATUS, 2, status);
	iscsi_send(c, header, c->reply.data, c->reply.bytes);
	iscsi_text_clear(&c->reply);
	if (status)
		sdt_conn_finish(&c->conn);
}

/* Returns false. */
static bool refuse(struct iscsi_conn *c, enum iscsi_login_status status, const char *why)
{
	sdt_conn_refused(&c->conn, c->conn.target, c->conn.initiator, why);
	iscsi_text_clear(&c->reply);
	reply(c, status, 0);
	return false;
}

/* For a temporary outage. ESXi may take any status as the permanent loss of the device. */
static bool hang_up(struct iscsi_conn *c, const char *why)
{
	sdt_conn_refused(&c->conn, c->conn.target, c->conn.initiator, why);
	sdt_conn_finish(&c->conn);
	return false;
}

/* ---------------------------------------------------------------- the session */

/* The hosts of a single volume look for its next owner. A host group's other LUNs go on. */
static void on_lost(struct scsi_nexus *nexus)
{
	if (!nexus->session->target->is_group)
		sdt_conn_close(nexus->session->conn);
}

static void on_preempted(struct scsi_nexus *nexus)
{
	iscsi_tasks_doom(iscsi_of(nexus->session->conn), nexus);
}

static void on_released(struct scsi_session *session)
{
	iscsi_settle(iscsi_of(session->conn));
}

static void begin_session(struct iscsi_conn *c)
{
	static const struct scsi_session_ops ops = {on_lost, on_preempted, on_released};

	c->began_ms = sdt_now_ms(c->conn.node);
	scsi_session_begin(&c->scsi, &c->conn, be_get(c->login.isid, 6), &ops);
}

static bool sees_a_target(const struct iscsi_conn *c)
{
	ash_list_each(l, &c->conn.node->targets)
		if (sdt_target_initiator(ash_container_of(l, struct sdt_target, link),
					 c->conn.initiator))
			return true;
	return false;
}

/* A stranger's discovery session stays under the limits that apply before a login. */
static bool enter_full_feature(struct iscsi_conn *c)
{
	if (sees_a_target(c) && !sdt_conn_login(&c->conn))
		return refuse(c, LOGIN_OUT_OF_RESOURCES, "the initiator has too many sessions");
	if (!c->discovery)
		begin_session(c);
	c->full_feature = true;
	return true;
}

/* ---------------------------------------------------------------- finding the target */

static bool identify(struct iscsi_conn *c)
{
	const char *initiator = iscsi_text_get(&c->request, "InitiatorName");
	const char *name = iscsi_text_get(&c->request, "TargetName");
	const char *type = iscsi_text_get(&c->request, "SessionType");
	struct sdt_target *target = NULL;

	c->discovery = type && strcmp(type, "Discovery") == 0;
	if (type && !c->discovery && strcmp(type, "Normal") != 0)
		return refuse(c, LOGIN_UNSUPPORTED_SESSION_TYPE, "unknown session type");
	if (!initiator || !*initiator || strlen(initiator) > SDT_NAME_MAX ||
	    (!name && !c->discovery))
		return refuse(c, LOGIN_MISSING_PARAMETER, "no initiator or target name");
	if (!c->discovery)
		target = sdt_target_find(c->conn.node, sdt_iscsi.id, name, initiator);
	sdt_conn_bind(&c->conn, target, initiator);
	if (!c->conn.node->self)
		return hang_up(c, "the MDM has not admitted this node");
	if (!target && !c->discovery) {
		sdt_conn_refused(&c->conn, sdt_target_named(c->conn.node, sdt_iscsi.id, name),
				 initiator, "no such target is published to this initiator");
		reply(c, LOGIN_NOT_FOUND, 0);
		return false;
	}
	c->login.identified = true;
	return true;
}

/* 0 for different families; otherwise it grows with the common prefix, up to that of a subnet. */
static unsigned closeness(const char *a, const char *b)
{
	bool v6 = strchr(a, ':');
	uint8_t x[16], y[16];
	unsigned bits = 0;

	if (inet_pton(v6 ? AF_INET6 : AF_INET, a, x) != 1 ||
	    inet_pton(v6 ? AF_INET6 : AF_INET, b, y) != 1)
		return 0;
	while (bits < (v6 ? SUBNET_BITS_V6 : SUBNET_BITS_V4) &&
	       !((x[bits / 8] ^ y[bits / 8]) & 0x80 >> bits % 8))
		bits++;
	return 1 + bits;
}

/* The one closest to @conn's portal. Among equals the same index wins, which spreads the paths. */
static const Pb__Portal *portal_of(const Pb__TargetNode *node, const struct sdt_conn *conn)
{
	const Pb__Portal *best = NULL;
	unsigned index = 0, best_score = 0;

	for (size_t i = 0; i < node->n_portals; i++) {
		const Pb__Portal *portal = node->portals[i];
		unsigned score;

		if (portal->protocol != sdt_iscsi.id)
			continue;
		score = 2 * closeness(conn->local_host, portal->host) +
			(index++ == conn->portal_index);
		if (sdt_target_uses(conn->target, node, portal) && (!best || score > best_score)) {
			best = portal;
			best_score = score;
		}
	}
	return best;
}

/*
 * A host that came through a floating portal stays on one, if @owner has one as close as @fixed:
 * when @owner is cut off, the next holder then resets the connection, which would otherwise time
 * out.
 */
static Pb__Portal prefer_floating(const Pb__TargetNode *owner, const Pb__Portal *fixed,
				  const struct sdt_conn *conn)
{
	const Pb__Targets *view = conn->node->view;

	for (size_t i = 0; i < view->n_floating && ash_floating_at(view, conn->local_host); i++) {
		const Pb__Portal portal = ash_floating_portal(view->floating[i], sdt_iscsi.id);

		if (view->floating[i]->holder == owner->sdc &&
		    strcmp(portal.host, conn->local_host) != 0 &&
		    sdt_target_uses(conn->target, owner, &portal) &&
		    closeness(conn->local_host, portal.host) >=
			    closeness(conn->local_host, fixed->host))
			return portal;
	}
	return *fixed;
}

static void redirect(struct iscsi_conn *c, const Pb__TargetNode *owner, const Pb__Portal *fixed)
{
	const Pb__Portal portal = prefer_floating(owner, fixed, &c->conn);

	if (owner != c->conn.node->self)
		sdt_census_note(&c->conn, true);
	iscsi_text_add_address(&c->reply, &portal);
	reply(c, LOGIN_MOVED_TEMPORARILY, 0);
}

static bool serves(const struct iscsi_conn *c)
{
	return sdt_target_admits(c->conn.target) && sdt_conn_portal_is_chosen(&c->conn);
}

static bool is_authenticated(const struct iscsi_conn *c)
{
	return c->login.auth == AUTH_DONE || !iscsi_needs_authentication(c);
}

/* True if the login continues here. Otherwise it redirects, waits or refuses. */
static bool route(struct iscsi_conn *c)
{
	struct sdt_target *target = c->conn.target;
	const Pb__TargetNode *owner = sdt_target_owner(target);
	const Pb__Portal *portal = owner ? portal_of(owner, &c->conn) : NULL;
	uint64_t now = sdt_now_ms(target->node) + 1, since = c->login.waiting_since_ms;

	c->login.waiting_since_ms = 0;
	if (serves(c))
		return true;
	if (portal && owner->up && !target->pub->next_owner &&
	    (owner != target->node->self || !sdt_conn_portal_is_chosen(&c->conn))) {
		if (!is_authenticated(c) && (c->login.auth != AUTH_UNDECIDED ||
					     sdt_target_wants_proof(target, c->conn.peer_host)))
			return true;
		if (owner != target->node->self)
			sdt_target_redirected(target, c->conn.peer_host, is_authenticated(c));
		redirect(c, owner, portal);
	} else if (since && now - since >= OWNER_WAIT_MS) {
		hang_up(c, "no node serves the volume");
	} else {
		c->login.waiting_since_ms = since ? since : now;
	}
	return false;
}

/* ---------------------------------------------------------------- stages */

static bool negotiate(struct iscsi_conn *c)
{
	struct iscsi_login *login = &c->login;

	if (login->stage == SECURITY ? !iscsi_authenticate(c) : !is_authenticated(c))
		return refuse(c, LOGIN_AUTHENTICATION_FAILED, "authentication failed");
	for (const char *pair = NULL; (pair = iscsi_text_next(&c->request, pair));)
		if (!iscsi_negotiate(c, pair) || c->reply.bytes > ISCSI_TEXT_BYTES / 2)
			return refuse(c, LOGIN_INITIATOR_ERROR, "invalid login parameters");
	if (!login->replied && !c->discovery)
		iscsi_text_add(&c->reply, "TargetPortalGroupTag", "%u", SCSI_PORT_GROUP);
	if (!login->declared && login->stage == OPERATIONAL)
		iscsi_text_add(&c->reply, "MaxRecvDataSegmentLength", "%u",
			       c->discovery ? ISCSI_TEXT_BYTES : ISCSI_SEGMENT_BYTES);
	login->replied = true;
	login->declared = login->stage == OPERATIONAL;
	iscsi_text_clear(&c->request);
	return true;
}

static void advance(struct iscsi_conn *c)
{
	struct iscsi_login *login = &c->login;
	uint8_t flags = (uint8_t)(login->stage << 2);

	if ((!c->discovery && !route(c)) || !negotiate(c))
		return;
	/* A node that only authenticates needs another request, which it then redirects. */
	if (c->header[1] & TRANSIT && (login->auth == AUTH_UNDECIDED || login->auth == AUTH_DONE) &&
	    (c->discovery || serves(c) || (c->header[1] & 3) != FULL_FEATURE)) {
		login->stage = c->header[1] & 3;
		flags |= TRANSIT | login->stage;
	}
	if (login->stage == FULL_FEATURE && !enter_full_feature(c))
		return;
	reply(c, LOGIN_OK, flags);
	c->header_digest = c->full_feature && c->params.header_digest;
	c->data_digest = c->full_feature && c->params.data_digest;
}

void iscsi_login_resume(struct iscsi_conn *c)
{
	if (!c->login.waiting_since_ms)
		return;
	advance(c);
	if (!c->login.waiting_since_ms)
		iscsi_next_pdu(c);
}

static bool check_header(struct iscsi_conn *c)
{
	uint8_t flags = c->header[1], current = flags >> 2 & 3, next = flags & 3;
	struct iscsi_login *login = &c->login;

	if (!login->started) {
		login->started = true;
		login->stage = current;
		memcpy(login->isid, c->header + AT_ISID, sizeof(login->isid));
	}
	c->exp_cmd_sn = c->max_cmd_sn = be_get32(c->header + AT_CMD_SN);
	if (c->header[3])
		return refuse(c, LOGIN_UNSUPPORTED_VERSION, "unsupported version");
	if (be_get(c->header + AT_TSIH, 2))
		return refuse(c, LOGIN_NO_SUCH_SESSION, "a session has one connection");
	if (current != login->stage || current > OPERATIONAL ||
	    (flags & TRANSIT && (flags & ISCSI_CONTINUE || next <= current || next == 2)))
		return refuse(c, LOGIN_INITIATOR_ERROR, "invalid login stage");
	return true;
}

void iscsi_login_request(struct iscsi_conn *c)
{
	bool more = c->header[1] & ISCSI_CONTINUE;

	if (!check_header(c))
		return;
	if (!iscsi_text_collect(c) || (!more && !iscsi_text_is_valid(&c->request)))
		refuse(c, LOGIN_INITIATOR_ERROR, "malformed login text");
	else if (more)
		reply(c, LOGIN_OK, (uint8_t)(c->login.stage << 2));
	else if (c->login.identified || identify(c))
		advance(c);
}
