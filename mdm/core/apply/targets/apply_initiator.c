// SPDX-License-Identifier: MIT
/* The syntax of initiator names and secrets. Messages never quote a secret. */
#include <string.h>
#include <strings.h>

#include "common/map/targets/nvme_tls.h"
#include "mdm/core/apply/targets/targets.h"

#define NAME_MAX_BYTES 223
#define CHAP_MIN_BYTES 12 /* RFC 7143 requires 96 bits */
#define CHAP_MAX_BYTES 255
#define KEY_MAX_BYTES 64

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

static bool is_plain(const char *name)
{
	return strlen(name) <= NAME_MAX_BYTES && !name[strspn(name, ALPHANUMERIC ".:-_@")];
}

/* Controls, spaces, punctuation and invisible characters, which RFC 3722 prohibits or removes. */
static bool is_prohibited(uint32_t code)
{
	return code < 0xc0 || (code >= 0x2000 && code <= 0x206f) ||
	       (code >= 0x3000 && code <= 0x3002) || (code >= 0xd800 && code <= 0xf8ff) ||
	       (code >= 0xfe00 && code <= 0xffff) || code > 0x10ffff;
}

/* As is_plain(), with other letters in UTF-8. */
static bool is_unicode_name(const char *name)
{
	static const uint32_t smallest[] = {0, 0x80, 0x800, 0x10000};
	const char *at = name;

	while (*(at += strspn(at, ALPHANUMERIC ".:-_@"))) {
		uint8_t lead = (uint8_t)*at++;
		unsigned more = lead >= 0xf0 ? 3 : lead >= 0xe0 ? 2 : 1;
		uint32_t code = lead & (0x3f >> more);

		if (lead < 0xc0 || lead > 0xf4)
			return false;
		for (unsigned i = 0; i < more; i++, at++) {
			if ((*at & 0xc0) != 0x80)
				return false;
			code = code << 6 | (*at & 0x3f);
		}
		if (code < smallest[more] || is_prohibited(code))
			return false;
	}
	return at - name <= NAME_MAX_BYTES;
}

bool mdm_initiator_needs_options(const Pb__Initiator *c)
{
	return *c->target_user || !is_plain(c->name);
}

static bool has_prefix(const char *name, const char *prefix)
{
	return strncasecmp(name, prefix, 4) == 0 && name[4];
}

static struct ash_error check_chap(const Pb__Initiator *c, const ProtobufCBinaryData *secret)
{
	if (!secret->len || (secret->len >= CHAP_MIN_BYTES && secret->len <= CHAP_MAX_BYTES))
		return ash_error_ok();
	return ash_error_invalid("initiators",
				 "initiator %s: a CHAP secret has %d to %d characters, not %zu",
				 c->name, CHAP_MIN_BYTES, CHAP_MAX_BYTES, secret->len);
}

static uint32_t crc32_ieee(const uint8_t *data, size_t bytes)
{
	uint32_t crc = UINT32_MAX;

	for (size_t i = 0; i < bytes * 8; i++)
		crc = crc >> 1 ^ ((crc ^ data[i / 8] >> i % 8) & 1 ? 0xedb88320u : 0);
	return ~crc;
}

/* @prefix and "0H:BASE64:", where BASE64 encodes the key and its little-endian CRC-32. */
static bool is_nvme_key(const ProtobufCBinaryData *text, const char *prefix)
{
	static const char digits[] = ALPHANUMERIC "+/";
	uint8_t key[KEY_MAX_BYTES + 4];
	size_t bytes = 0, start = strlen(prefix) + 3, end = text->len - 1;
	unsigned bits = 0, pending = 0, hash;

	if (text->len <= start || memcmp(text->data, prefix, start - 3) != 0 ||
	    text->data[start - 3] != '0' || text->data[start - 1] != ':' ||
	    text->data[end] != ':' || (end - start) % 4)
		return false;
	for (int i = 0; i < 2 && text->data[end - 1] == '='; i++)
		end--;
	for (size_t i = start; i < end; i++) {
		const char *digit = memchr(digits, text->data[i], sizeof(digits) - 1);

		if (!digit || bytes == sizeof(key))
			return false;
		pending = (pending & 0xff) << 6 | (unsigned)(digit - digits);
		bits += 6;
		if (bits >= 8) {
			bits -= 8;
			key[bytes++] = (uint8_t)(pending >> bits);
		}
	}
	hash = text->data[start - 2] - (unsigned)'0';
	if ((bytes != 36 && bytes != 52 && bytes != 68) ||
	    (hash && bytes != 20 + 16 * (size_t)hash))
		return false;
	return crc32_ieee(key, bytes) == 0x2144df1cu; /* the residue of a correct checksum */
}

/* GnuTLS binds external PSKs with SHA-256 only, which rules out keys of 384 bits. */
static struct ash_error check_tls_key(const Pb__Initiator *c)
{
	if (!is_nvme_key(&c->secret, ASH_TLS_KEY_PREFIX) || c->secret.len != ASH_TLS_KEY_TEXT_BYTES)
		return ash_error_invalid(
			"initiators",
			"initiator %s: the secret is not a valid TLS key of 256 bits; create one "
			"with `nvme gen-tls-key`",
			c->name);
	if (c->target_secret.len)
		return ash_error_invalid(
			"initiators",
			"initiator %s: a TLS key authenticates the target too; omit the target secret",
			c->name);
	return ash_error_ok();
}

static struct ash_error check_nvme(const Pb__Initiator *c)
{
	if (!is_plain(c->name) || !has_prefix(c->name, "nqn."))
		return ash_error_invalid(
			"initiators",
			"\"%.223s\" is not a host NQN; see /etc/nvme/hostnqn on the host", c->name);
	if (*c->user || *c->target_user)
		return ash_error_invalid(
			"initiators",
			"NVMe/TCP has no CHAP user; omit --chap-user and --target-chap-user");
	if (ash_host_has_tls_key(c))
		return check_tls_key(c);
	if ((c->secret.len && !is_nvme_key(&c->secret, "DHHC-1:")) ||
	    (c->target_secret.len && !is_nvme_key(&c->target_secret, "DHHC-1:")))
		return ash_error_invalid(
			"initiators",
			"initiator %s: the secret is not a valid DHHC-1 key; create one "
			"with `nvme gen-dhchap-key`",
			c->name);
	return ash_error_ok();
}

static struct ash_error check_iscsi(const Pb__Initiator *c)
{
	struct ash_error err;

	if (!is_unicode_name(c->name) ||
	    !(has_prefix(c->name, "iqn.") || has_prefix(c->name, "eui.") ||
	      has_prefix(c->name, "naa.")))
		return ash_error_invalid(
			"initiators",
			"\"%.223s\" is not an iSCSI name; see "
			"/etc/iscsi/initiatorname.iscsi on Linux, or Get-InitiatorPort on Windows",
			c->name);
	if (!is_plain(c->user) || !is_plain(c->target_user))
		return ash_error_invalid("initiators",
					 "a CHAP user has at most %d letters, digits and .:-_@",
					 NAME_MAX_BYTES);
	err = check_chap(c, &c->secret);
	return ash_failed(&err) ? err : check_chap(c, &c->target_secret);
}

struct ash_error mdm_check_initiator(Pb__TargetProtocol protocol, const Pb__Initiator *c)
{
	struct ash_error err =
		protocol == PB__TARGET_PROTOCOL__TARGET_ISCSI ? check_iscsi(c) : check_nvme(c);

	if (ash_failed(&err))
		return err;
	if (c->tls)
		return ash_error_invalid("initiators", "tls follows from the secret; omit it");
	if (!c->secret.len && (c->target_secret.len || *c->user))
		return ash_error_invalid("initiators",
					 "initiator %s: a target secret or CHAP user also needs "
					 "--secret-file",
					 c->name);
	if (*c->target_user && !c->target_secret.len)
		return ash_error_invalid(
			"initiators",
			"initiator %s: --target-chap-user also needs --target-secret-file",
			c->name);
	if (c->secret.len && mdm_bytes_equal(&c->secret, &c->target_secret))
		return ash_error_invalid(
			"initiators",
			"initiator %s: the initiator's and the target's secrets must differ",
			c->name);
	return err;
}
