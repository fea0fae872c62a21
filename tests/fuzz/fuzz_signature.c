// SPDX-License-Identifier: MIT
/* Headers of disk images: whatever is recognized either has a format or comes with advice. */
#include <string.h>

#include "common/base/clean.h"
#include "sdc/transfer/signature.h"
#include "tests/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct ash_signature s = ash_signature_of(data, size);
	ash_auto_free char *name = ash_xcalloc(1, size + 1);
	const char *format;

	FUZZ_CHECK(!!s.format + !!s.advice == !!s.what);
	FUZZ_CHECK(s.format || (!s.names_files && !s.min_bytes));
	if (size)
		memcpy(name, data, size);
	format = ash_format_of_name(name);
	FUZZ_CHECK(!format || !strcasecmp(name + strlen(name) - strlen(format), format));
	return 0;
}
