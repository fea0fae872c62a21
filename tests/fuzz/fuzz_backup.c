// SPDX-License-Identifier: MIT
/*
 * MDM backups: a file is refused with a reason, or can be planned and restored to a state that the
 * MDM can start from. The input is tried as a whole file, and as the payload of an intact record.
 */
#include <string.h>

#include "mdm/core/request/restore/restore.h"
#include "tests/fuzz/fuzz.h"
#include "tests/fuzz/mapcheck.h"
#include "tests/fuzz/pbmutate.h"

static const ProtobufCMessageDescriptor *split(const uint8_t *header, size_t left,
					       size_t *ret_bytes)
{
	*ret_bytes = left;
	return &pb__map__descriptor;
}

static void join(uint8_t *header, size_t bytes)
{
}

const struct fuzz_format fuzz_format = {.split = split, .join = join};

static void check_can_start(const struct mdm_state *st)
{
	struct ash_error err;
	size_t bytes;
	uint8_t *data = mdm_snapshot(st, &bytes);
	struct mdm_state *started = mdm_restore(data, bytes, &err);

	FUZZ_CHECK(started && started->table[PB__KIND__KIND_MDM].count == 1);
	FUZZ_CHECK(mdm_is_uuid(&started->system->uuid));
	mdm_state_free(started);
	free(data);
}

/* No SDS reports, so all are declared lost. */
static void restore(const struct mdm_state *backup)
{
	Pb__MdmMember self = PB__MDM_MEMBER__INIT;
	struct mdm_restoration r = {.self = &self};
	Pb__RestorePlan *plan = ash_pb_clone(&(Pb__RestorePlan)PB__RESTORE_PLAN__INIT);
	Pb__Restore asked = PB__RESTORE__INIT;
	struct mdm_state *st = NULL;
	struct ash_error err;

	self.name = (char *)"mdm1";
	self.client_address = (char *)"127.0.0.1:6611";
	self.raft_address = (char *)"127.0.0.1:9011";
	asked.accept_loss = true;
	MDM_EACH(backup, PB__KIND__KIND_SDS, Pb__Sds, sds) {
		asked.lost_sds = mdm_list_grow(asked.lost_sds, asked.n_lost_sds);
		asked.lost_sds[asked.n_lost_sds++] = sds->name;
	}
	err = restore_plan(&r, backup, &asked, UINT64_MAX / 2, 1750000000000, plan, &st);
	FUZZ_CHECK(st || plan->n_blockers || *err.message);
	if (st)
		check_can_start(st);
	mdm_state_free(st);
	ash_pb_free(plan);
	free(asked.lost_sds);
}

static void try_file(const struct ash_map_file *file)
{
	struct ash_error err = ash_error_ok();
	struct mdm_state *st = mdm_backup_read(file, &err);

	FUZZ_CHECK(st || (err.code && *err.message));
	if (!st)
		return;
	restore(st);
	mdm_drop_keys(st); /* --without-keys */
	restore(st);
	mdm_state_free(st);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	Pb__Map *map = pb__map__unpack(NULL, size, data);
	bool skip = map && (fuzz_map_pgs(map) > FUZZ_PGS_MAX || !fuzz_pb_repacks(&map->base));
	struct ash_map_file file = {0};
	struct ash_error err;

	pb__map__free_unpacked(map, NULL);
	if (skip)
		return 0;
	try_file(&(struct ash_map_file){(uint8_t *)data, size});
	ash_map_file_add_packed(&file, data, size);
	try_file(&file);
	file.bytes--;
	FUZZ_CHECK(!mdm_backup_read(&file, &err));
	free(file.data);
	return 0;
}
