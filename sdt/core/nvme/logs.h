/* SPDX-License-Identifier: MIT */
/* The log pages, with the specifications' field names. Integers are little-endian. */
#ifndef ASHLAR_SDT_CORE_NVME_LOGS_H
#define ASHLAR_SDT_CORE_NVME_LOGS_H

#include "sdt/core/nvme/spec.h"

#define NVME_LOG_PAGE_BYTES 4096u
#define NVME_DISCOVERY_RECORD_BYTES 1024u /* the header, and each entry */

/* Zeros fill the rest of its record. */
struct nvme_discovery_header {
	uint64_t genctr;
	uint64_t numrec;
};

NVME_AT(nvme_discovery_header, numrec, 8);

struct nvme_discovery_entry {
	uint8_t trtype;
	uint8_t adrfam;
	uint8_t subtype;
	uint8_t treq;
	uint16_t portid;
	uint16_t cntlid;
	uint16_t asqsz;
	NVME_UNUSED(10, 31);
	uint8_t trsvcid[32];
	NVME_UNUSED(64, 255);
	char subnqn[256];
	uint8_t traddr[256];
	union {
		uint8_t sectype; /* TCP */
		uint8_t rdma_qptype;
	};
	uint8_t rdma_prtype;
	uint8_t rdma_cms;
	NVME_UNUSED(771, 1023);
};

NVME_AT(nvme_discovery_entry, portid, 4);
NVME_AT(nvme_discovery_entry, cntlid, 6);
NVME_AT(nvme_discovery_entry, asqsz, 8);
NVME_AT(nvme_discovery_entry, trsvcid, 32);
NVME_AT(nvme_discovery_entry, subnqn, 256);
NVME_AT(nvme_discovery_entry, traddr, 512);
NVME_AT(nvme_discovery_entry, sectype, 768);
NVME_AT(nvme_discovery_entry, rdma_cms, 770);
_Static_assert(sizeof(struct nvme_discovery_entry) == NVME_DISCOVERY_RECORD_BYTES, "size");

/* The counters have 128 bits, of which the upper 64 stay zero. */
struct nvme_health_log {
	NVME_UNUSED(0, 2);
	uint8_t available_spare;
	NVME_UNUSED(4, 31);
	uint64_t data_units_read;
	NVME_UNUSED(40, 47);
	uint64_t data_units_written;
	NVME_UNUSED(56, 63);
	uint64_t host_read_commands;
	NVME_UNUSED(72, 79);
	uint64_t host_write_commands;
};

NVME_AT(nvme_health_log, available_spare, 3);
NVME_AT(nvme_health_log, data_units_read, 32);
NVME_AT(nvme_health_log, data_units_written, 48);
NVME_AT(nvme_health_log, host_read_commands, 64);
NVME_AT(nvme_health_log, host_write_commands, 80);

struct nvme_firmware_log {
	uint8_t afi;
	NVME_UNUSED(1, 7);
	uint8_t frs1[8];
};

NVME_AT(nvme_firmware_log, frs1, 8);

/* Indexed by opcode. */
struct nvme_effects_log {
	uint32_t acs[256];
	uint32_t iocs[256];
};

NVME_AT(nvme_effects_log, iocs, 1024);

struct nvme_ana_header {
	uint64_t chgcnt;
	uint16_t ngrps;
	NVME_UNUSED(10, 15);
};

/* Its namespace identifiers follow it. */
struct nvme_ana_group {
	uint32_t grpid;
	uint32_t nnsids;
	uint64_t chgcnt;
	uint8_t state;
	NVME_UNUSED(17, 31);
};

NVME_AT(nvme_ana_header, ngrps, 8);
NVME_AT(nvme_ana_group, chgcnt, 8);
NVME_AT(nvme_ana_group, state, 16);
_Static_assert(sizeof(struct nvme_ana_header) == 16 && sizeof(struct nvme_ana_group) == 32, "size");

struct nvme_reservation_log {
	uint64_t lpc;
	uint8_t rnlpt;
	uint8_t nalp;
	NVME_UNUSED(10, 11);
	uint32_t nsid;
};

NVME_AT(nvme_reservation_log, rnlpt, 8);
NVME_AT(nvme_reservation_log, nalp, 9);
NVME_AT(nvme_reservation_log, nsid, 12);

/* A page of an I/O controller. */
union nvme_controller_log {
	uint8_t bytes[NVME_LOG_PAGE_BYTES];
	struct nvme_health_log health;
	struct nvme_firmware_log firmware;
	uint32_t changed_nsids[NVME_LOG_PAGE_BYTES / 4];
	struct nvme_effects_log effects;
	struct nvme_reservation_log reservation;
};

#endif
