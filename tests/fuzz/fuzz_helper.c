// SPDX-License-Identifier: MIT
/* What the root helper parses: requests, manifests and the output of smartctl. */
#include "common/base/pb.h"
#include "server/disks/disks.h"
#include "server/helper/request.h"
#include "server/link/manifest.h"
#include "tests/fuzz/fuzz.h"

static void parse_request(const char *line, size_t bytes)
{
	struct helper_request r;

	if (helper_request_parse(line, bytes, &r).code)
		return;
	FUZZ_CHECK(r.verb <= HELPER_INSTALL && bytes <= HELPER_LINE_MAX_BYTES);
	FUZZ_CHECK(r.verb != HELPER_INSPECT || r.part <= HELPER_DISKS);
	FUZZ_CHECK(r.verb != HELPER_INSTALL ||
		   (r.manifest_bytes && r.manifest_bytes <= MANIFEST_MAX_BYTES));
	FUZZ_CHECK(r.verb != HELPER_RESTART ||
		   (r.role && r.role < ASH_AGENT_ROLES &&
		    strspn(r.instance, "0123456789abcdef") == HELPER_INSTANCE_DIGITS));
	if (r.verb != HELPER_ENABLE)
		return;
	FUZZ_CHECK(ash_agent_token_kind(r.role));
	FUZZ_CHECK(r.token.kind ? r.token.kind == ash_agent_token_kind(r.role)
				: r.role == ASH_AGENT_ROLE(MDM));
	FUZZ_CHECK(!r.listen[strspn(r.listen, "0123456789abcdefABCDEF.:[]")]);
	FUZZ_CHECK(!r.guid[strspn(r.guid, "0123456789abcdef-")]);
	FUZZ_CHECK(!strpbrk(r.token.mdms, " \t\r\n\"'\\$`#;=/%"));
}

static void parse_manifest(const uint8_t *data, size_t size)
{
	struct release_version again;
	struct manifest m;

	if (manifest_parse(data, size, "deb", &m).code)
		return;
	FUZZ_CHECK(m.bytes && m.bytes <= MANIFEST_PACKAGE_MAX_BYTES);
	FUZZ_CHECK(*m.file && !strchr(m.file, '/') && *m.architecture);
	FUZZ_CHECK(!release_version_parse(m.version_text, &again) &&
		   !release_version_compare(&again, &m.version));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Pb__DiskSmart *smart = disks_smart_parse((const char *)data, size);

	FUZZ_CHECK(smart->wear_pct <= 255 && (smart->wear_known || !smart->wear_pct));
	FUZZ_CHECK(smart->health == PB__SMART_HEALTH__SMART_PASSED || *smart->detail);
	ash_pb_free(smart);
	parse_request((const char *)data, size);
	parse_manifest(data, size);
	return 0;
}
