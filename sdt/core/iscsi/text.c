// SPDX-License-Identifier: MIT
/* key=value text, and text requests, which serve discovery. */
#include <ctype.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <strings.h>

#include "common/base/clean.h"
#include "common/map/targets/floating.h"
#include "sdt/core/iscsi/iscsi_int.h"

#define KEY_MAX_BYTES 63
#define CONTINUATION_TAG 1
#define UNREAD_MAX 16 /* PDUs that the initiator has not read */

/* ---------------------------------------------------------------- text */

static void append(struct iscsi_text *text, const void *data, size_t bytes)
{
	if (!bytes)
		return;
	if (text->bytes + bytes > text->room) {
		text->room = 2 * (text->bytes + bytes);
		text->data = ash_xrealloc(text->data, text->room);
	}
	memcpy(text->data + text->bytes, data, bytes);
	text->bytes += bytes;
}

void iscsi_text_add(struct iscsi_text *text, const char *key, const char *fmt, ...)
{
	char value[256];
	va_list ap;

	va_start(ap, fmt);
	vsnprintf(value, sizeof(value), fmt, ap);
	va_end(ap);
	append(text, key, strcspn(key, "="));
	append(text, "=", 1);
	append(text, value, strlen(value) + 1);
}

void iscsi_text_add_address(struct iscsi_text *text, const Pb__Portal *portal)
{
	iscsi_text_add(text, "TargetAddress", strchr(portal->host, ':') ? "[%s]:%u,%u" : "%s:%u,%u",
		       portal->host, portal->port, SCSI_PORT_GROUP);
}

void iscsi_text_clear(struct iscsi_text *text)
{
	free(text->data);
	*text = (struct iscsi_text){0};
}

bool iscsi_text_collect(struct iscsi_conn *c)
{
	if (c->request.bytes + c->data_bytes > ISCSI_TEXT_BYTES)
		return false;
	append(&c->request, c->data, c->data_bytes);
	return true;
}

const char *iscsi_text_next(const struct iscsi_text *text, const char *pair)
{
	size_t at = pair ? (size_t)(pair - text->data) + strlen(pair) : 0;

	while (at < text->bytes && !text->data[at])
		at++;
	return at < text->bytes ? text->data + at : NULL;
}

bool iscsi_text_is_valid(const struct iscsi_text *text)
{
	if (text->bytes && text->data[text->bytes - 1])
		return false;
	for (const char *pair = NULL; (pair = iscsi_text_next(text, pair));) {
		size_t key_bytes = strcspn(pair, "=");

		if (!key_bytes || key_bytes > KEY_MAX_BYTES || !pair[key_bytes])
			return false;
	}
	return true;
}

const char *iscsi_pair_value(const char *pair, const char *key)
{
	size_t bytes = strlen(key);

	return strncmp(pair, key, bytes) == 0 && pair[bytes] == '=' ? pair + bytes + 1 : NULL;
}

const char *iscsi_text_get(const struct iscsi_text *text, const char *key)
{
	const char *pair = NULL, *value = NULL;

	while (!value && (pair = iscsi_text_next(text, pair)))
		value = iscsi_pair_value(pair, key);
	return value;
}

int iscsi_list_choose(const char *offered, const char *const *ours)
{
	while (*offered) {
		size_t bytes = strcspn(offered, ",");

		for (int i = 0; ours[i]; i++)
			if (strlen(ours[i]) == bytes && strncmp(offered, ours[i], bytes) == 0)
				return i;
		offered += bytes + (offered[bytes] != '\0');
	}
	return -1;
}

bool iscsi_number_parse(const char *text, uint32_t *ret_value)
{
	char *end;
	unsigned long long value = strtoull(text, &end, strncasecmp(text, "0x", 2) == 0 ? 16 : 10);

	if (!isdigit((unsigned char)*text) || *end || value > UINT32_MAX)
		return false;
	*ret_value = (uint32_t)value;
	return true;
}

/* ---------------------------------------------------------------- text requests */

/* Through a floating portal, a host learns only those: they are all the paths that it needs. */
static bool add_floating(struct iscsi_conn *c, const struct sdt_target *target)
{
	const Pb__Targets *view = c->conn.node->view;
	bool added = false;

	for (size_t i = 0; i < view->n_floating && ash_floating_at(view, c->conn.local_host); i++) {
		const Pb__Portal portal = ash_floating_portal(view->floating[i], sdt_iscsi.id);

		if (ash_floating_serves(view, view->floating[i], target->pub)) {
			iscsi_text_add_address(&c->reply, &portal);
			added = true;
		}
	}
	return added;
}

/* Nodes that are down are listed too, since hosts keep the list. */
static void add_target(struct iscsi_conn *c, const struct sdt_target *target)
{
	const Pb__Targets *view = c->conn.node->view;

	iscsi_text_add(&c->reply, "TargetName", "%s", target->pub->target_name);
	if (add_floating(c, target))
		return;
	for (size_t n = 0; n < view->n_nodes; n++)
		for (size_t i = 0; i < view->nodes[n]->n_portals; i++)
			if (sdt_target_uses(target, view->nodes[n], view->nodes[n]->portals[i]))
				iscsi_text_add_address(&c->reply, view->nodes[n]->portals[i]);
}

static void send_targets(struct iscsi_conn *c, const char *which)
{
	ash_list_each(l, &c->conn.node->targets) {
		const struct sdt_target *target = ash_container_of(l, struct sdt_target, link);

		if (!sdt_target_initiator(target, c->conn.initiator) ||
		    target->pub->protocol != sdt_iscsi.id)
			continue;
		if (strcmp(which, "All") == 0 || strcasecmp(which, target->pub->target_name) == 0 ||
		    (!*which && target == c->conn.target))
			add_target(c, target);
	}
}

static bool answer(struct iscsi_conn *c)
{
	const char *which;

	if (!iscsi_text_is_valid(&c->request))
		return false;
	which = iscsi_text_get(&c->request, "SendTargets");
	if (which)
		send_targets(c, which);
	for (const char *pair = NULL; (pair = iscsi_text_next(&c->request, pair));)
		if (!iscsi_pair_value(pair, "SendTargets") && !iscsi_negotiate(c, pair))
			return false;
	iscsi_text_clear(&c->request);
	return true;
}

void iscsi_text_request(struct iscsi_conn *c)
{
	bool more = c->header[1] & ISCSI_CONTINUE;
	uint8_t header[ISCSI_HEADER_BYTES];
	size_t bytes;

	if (be_get32(c->header + AT_TRANSFER_TAG) == ISCSI_NO_TAG)
		iscsi_text_clear(&c->request);
	if (be_get32(c->header + AT_TRANSFER_TAG) == ISCSI_NO_TAG ||
	    c->reply_sent == c->reply.bytes) {
		iscsi_text_clear(&c->reply);
		c->reply_sent = 0;
	}
	if (!iscsi_text_collect(c) || (c->data_bytes && c->reply.bytes) || (!more && !answer(c)) ||
	    (c->discovery && c->conn.out_count > UNREAD_MAX)) {
		iscsi_fail(c, REJECT_PROTOCOL_ERROR, "invalid text request");
		return;
	}
	/* libiscsi cannot read a continued reply. Only one large PDU waits for the initiator. */
	bytes = MIN(c->reply.bytes - c->reply_sent, c->params.send_segment_bytes);
	if (c->conn.out_count)
		bytes = MIN(bytes, ISCSI_TEXT_BYTES);
	iscsi_reply_header(c, header, ISCSI_TEXT_RESPONSE);
	if (c->reply_sent + bytes < c->reply.bytes)
		header[1] = ISCSI_CONTINUE;
	else
		header[1] &= c->header[1];
	be_put(header + AT_TRANSFER_TAG, 4,
	       header[1] & ISCSI_FINAL ? ISCSI_NO_TAG : CONTINUATION_TAG);
	iscsi_send(c, header, bytes ? c->reply.data + c->reply_sent : NULL, bytes);
	c->reply_sent += bytes;
}
