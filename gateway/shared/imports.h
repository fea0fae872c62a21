/* SPDX-License-Identifier: MIT */
/*
 * Imports of uploaded disk images. Each has a thread that runs the CLI's transfer on a socket,
 * which the requests fill. So the gateway holds only the data in flight, and the volume appears
 * only once it is complete. Thread-safe.
 */
#ifndef ASHLAR_GATEWAY_SHARED_IMPORTS_H
#define ASHLAR_GATEWAY_SHARED_IMPORTS_H

#include "common/tls/credentials.h"
#include "gateway/request.h"

#define GW_IMPORTS_MAX 4

struct gw_imports;

/**
 * struct gw_import_spec - the strings are copied.
 * @file_name: "" if unknown. The name of an incomplete export flags the volume.
 * @verbatim: accept an image that begins like a container or a compressed file.
 * @credentials: of the data client, because the gateway's own give no access to data.
 */
struct gw_import_spec {
	const char *volume, *file_name, *mdms;
	uint64_t pool, size_bytes;
	bool verbatim;
	struct ash_credentials *credentials;
};

struct gw_import_outcome {
	bool complete; /* the volume exists; the others are valid */
	bool has_4k_gpt, lacks_data;
};

struct gw_imports *gw_imports_new(void);
/* Cancels those that run. No other call may be in progress. */
void gw_imports_free(struct gw_imports *all);

/*
 * The import acts as r->user. Takes over the credentials, also on failure.
 * Errors: ASH_E_IN_USE if GW_IMPORTS_MAX are running.
 */
struct ash_error gw_import_begin(const struct gw_request *r, const struct gw_import_spec *spec,
				 uint64_t *ret_id);
/*
 * Parts come in order, and bytes that have arrived before are skipped. The last waits for the
 * volume. Errors: ASH_E_NOT_FOUND: r->user has no such import here; ASH_E_INVALID: the part is
 * refused; ASH_E_UNREACHABLE: repeat it; ASH_E_STATE: the import has failed.
 */
struct ash_error gw_import_feed(const struct gw_request *r, uint64_t id, uint64_t offset,
				const uint8_t *data, size_t bytes,
				struct gw_import_outcome *ret_outcome);

#endif
