// SPDX-License-Identifier: MIT
/* ashlar security enable: collects the MDMs' self-signed certificates and has them pinned. */
#include <strings.h>

#include "cli/security/security.h"
#include "common/base/clean.h"
#include "common/tls/credentials.h"

#define PINS_MAX (ASH_AUTHORITIES_MAX - 1)
#define MEMBER_MS 5000

struct pin {
	struct ash_der certificate;
	struct ash_identity identity;
	Pb__Credential credential;
	Pb__Authority authority;
};

static struct ash_error fetch_pin(const struct cli_args *a, const Pb__MdmMember *m, struct pin *pin)
{
	struct cli_args step = cli_within(a, MEMBER_MS);
	Pb__Request req = PB__REQUEST__INIT;
	Pb__Hello hello = PB__HELLO__INIT;
	struct ash_error err;
	Pb__Reply *reply;

	hello.version_min = hello.version_max = 1;
	hello.role = (char *)"cli";
	req.r_case = PB__REQUEST__R_HELLO;
	req.hello = &hello;
	reply = cli_ask(&step, m->client_address, &req, true, &err);
	if (!reply) {
		ash_error_wrap(&err, "MDM \"%s\" must be running: ", m->name);
		return err;
	}
	if (reply->r_case != PB__REPLY__R_HELLO ||
	    ash_der_set(&pin->certificate, reply->hello->certificate.data,
			reply->hello->certificate.len) ||
	    ash_cert_identity(&pin->certificate, &pin->identity))
		err = ash_error_make(
			ASH_E_UNSUPPORTED,
			"MDM \"%s\" offers no certificate; update it, then run `ashlar "
			"system upgrade`",
			m->name);
	pb__reply__free_unpacked(reply, NULL);
	pb__credential__init(&pin->credential);
	pin->credential.kind = ASH_ID_MDM;
	pin->credential.name = m->name;
	pin->credential.key = (ProtobufCBinaryData){ASH_KEY_BYTES, pin->identity.key};
	pin->credential.uuid = (ProtobufCBinaryData){16, pin->identity.uuid};
	pin->credential.attached = true;
	pb__authority__init(&pin->authority);
	pin->authority.certificate =
		(ProtobufCBinaryData){pin->certificate.bytes, pin->certificate.data};
	return err;
}

static struct ash_error check_pin(const struct cli_args *a, const struct pin *pin)
{
	const struct cli_value *expected =
		cli_has(a, "fingerprint") ? cli_value(a, "fingerprint") : NULL;
	char text[ASH_FINGERPRINT_TEXT];

	if (!expected || !expected->count)
		return ash_error_ok();
	ash_cert_fingerprint(pin->certificate.data, pin->certificate.bytes, text);
	for (size_t i = 0; i < expected->count; i++)
		if (!strcasecmp(expected->list[i], text))
			return ash_error_ok();
	return ash_error_make(ASH_E_DENIED,
			      "MDM \"%s\" presented %s, which no --fingerprint matches; compare "
			      "the last event=security_open in its log",
			      pin->credential.name, text);
}

/* While a new system is open, anybody can add a member, which would then get the CA key. */
static struct ash_error check_founders(const struct cli_args *a, const Pb__Map *map)
{
	for (size_t i = 0; i < map->n_mdms; i++) {
		const char *address = map->mdms[i]->client_address;
		ash_auto_free char *list = ash_xstrdup(a->mdms);
		char *rest = list, *given;

		while ((given = strsep(&rest, ",")) && strcmp(given, address) != 0)
			;
		if (!given)
			return ash_error_make(
				ASH_E_DENIED,
				"the member \"%s\" at %s was added by another client; "
				"empty the state directories, and start again",
				map->mdms[i]->name, address);
	}
	return ash_error_ok();
}

static struct ash_error pin_members(const struct cli_args *a, const Pb__Map *map)
{
	Pb__SecurityChange change = PB__SECURITY_CHANGE__INIT;
	Pb__Credential *credentials[PINS_MAX];
	Pb__Authority *authorities[PINS_MAX];
	struct pin pins[PINS_MAX] = {0};
	struct ash_error err;

	if (map->n_mdms > PINS_MAX)
		return ash_error_make(ASH_E_STATE, "at most %d MDMs are supported", PINS_MAX);
	for (size_t i = 0; i < map->n_mdms; i++) {
		err = fetch_pin(a, map->mdms[i], &pins[i]);
		if (!ash_failed(&err))
			err = check_pin(a, &pins[i]);
		if (ash_failed(&err))
			return err;
		credentials[i] = &pins[i].credential;
		authorities[i] = &pins[i].authority;
	}
	change.op = PB__SECURITY_OP__SECURITY_ENABLE;
	change.credentials = credentials;
	change.authorities = authorities;
	change.n_credentials = change.n_authorities = map->n_mdms;
	err = cli_security_change(a, &change);
	return err.code == ASH_E_EXISTS ? ash_error_ok() : err;
}

struct ash_error cli_security_enable(const struct cli_args *a)
{
	struct ash_error err;
	Pb__Reply *reply = cli_query_layout(a, "map", &err);
	bool is_open;

	if (!reply)
		return err;
	is_open = !reply->query->map->system || !reply->query->map->system->security_mode;
	if (is_open && cli_has(a, "secure") && !reply->query->map->n_sdss)
		err = check_founders(a, reply->query->map);
	if (is_open && !ash_failed(&err))
		err = pin_members(a, reply->query->map);
	pb__reply__free_unpacked(reply, NULL);
	return is_open && !ash_failed(&err)
		       ? cli_security_wait(a, CLI_PENDING_REVOCATION | CLI_PENDING_OTHER)
		       : err;
}
