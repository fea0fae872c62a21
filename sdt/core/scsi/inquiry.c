// SPDX-License-Identifier: MIT
/* INQUIRY. Hosts recognise a disk by it, so identifiers must never change. */
#include <stdio.h>

#include "sdt/core/scsi/scsi_int.h"

#define VENDOR "ASHLAR  "
#define PRODUCT "Volume          "
#define REVISION "0001"
#define SERIAL_BYTES 32
#define NO_DEVICE 0x7f
#define GRANULARITY_SECTORS 8 /* a checksummed block */
#define OPTIMAL_SECTORS 2048  /* a chunk */

enum { BINARY = 1, ASCII = 2, UTF8 = 3, ISCSI_PROTOCOL = 0x50 };
enum { T10_VENDOR = 1, NAA = 3, RELATIVE_PORT = 4, NAME_STRING = 8 };
enum { RESOURCE_PROVISIONED = 1, THIN = 2 };
enum { OF_PORT = 0x90, OF_DEVICE = 0xa0 }; /* with the protocol identifier valid */

static size_t standard_data(uint8_t *data)
{
	static const uint16_t versions[] = {0x00a0 /* SAM-5 */, 0x0960 /* iSCSI */,
					    0x0460 /* SPC-4 */, 0x04c0 /* SBC-3 */};
	static const char names[] = VENDOR PRODUCT REVISION;

	data[2] = 6;	/* SPC-4 */
	data[3] = 0x12; /* HISUP, response data format 2 */
	data[4] = 96 - 5;
	data[5] = 0x08; /* 3PC */
	data[7] = 0x02; /* CMDQUE */
	memcpy(data + 8, names, sizeof(names) - 1);
	for (size_t i = 0; i < sizeof(versions) / sizeof(versions[0]); i++)
		be_put(data + 58 + 2 * i, 2, versions[i]);
	return 96;
}

/* ---------------------------------------------------------------- vital product data */

static void get_uuid(const Pb__Publication *pub, uint8_t uuid[16])
{
	memset(uuid, 0, 16);
	if (pub->uuid.len == 16)
		memcpy(uuid, pub->uuid.data, 16);
}

static size_t serial_number(const Pb__Publication *pub, uint8_t *page)
{
	uint8_t uuid[16];

	get_uuid(pub, uuid);
	for (size_t i = 0; i < 16; i++)
		snprintf((char *)page + 4 + 2 * i, 3, "%02x", uuid[i]);
	return 4 + SERIAL_BYTES;
}

static uint8_t *put_designator(uint8_t *at, uint8_t code_set, uint8_t type, size_t bytes)
{
	at[0] = code_set;
	at[1] = type;
	at[3] = (uint8_t)bytes;
	return at + 4 + bytes;
}

static uint8_t *put_name(uint8_t *at, uint8_t owner, const char *name, const char *suffix)
{
	size_t bytes = (size_t)snprintf((char *)at + 4, 252, "%.223s%s", name, suffix);

	return put_designator(at, ISCSI_PROTOCOL | UTF8, owner | NAME_STRING, (bytes + 4) & ~3ul);
}

/* Return: its size. */
static size_t put_naa(const Pb__Publication *pub, uint8_t *naa)
{
	uint8_t uuid[16];

	get_uuid(pub, uuid);
	if (pub->naa == 3) { /* locally assigned; the halves name the system and the volume */
		be_put(naa, 8, be_get(uuid, 8) ^ be_get(uuid + 8, 8));
		naa[0] = 0x30 | (naa[0] & 0x0f);
		return 8;
	}
	memcpy(naa, uuid, sizeof(uuid));
	naa[0] = 0x60; /* with a locally administered company identifier */
	naa[1] = 0x20 | (naa[1] & 0x0f);
	return sizeof(uuid);
}

bool scsi_designates(const Pb__Publication *pub, const uint8_t *designator)
{
	uint8_t naa[16];
	size_t bytes = put_naa(pub, naa);

	return (designator[0] & 0x0f) == BINARY && (designator[1] & 0x3f) == NAA &&
	       designator[3] == bytes && memcmp(designator + 4, naa, bytes) == 0;
}

static size_t identification(const Pb__Publication *pub, uint8_t *page)
{
	static const char vendor[] = VENDOR;
	const size_t vendor_bytes = sizeof(vendor) - 1;
	uint8_t *at = page + 4;

	at = put_designator(at, BINARY, NAA, put_naa(pub, at + 4));
	memcpy(at + 4, vendor, vendor_bytes);
	serial_number(pub, at + vendor_bytes);
	at = put_designator(at, ASCII, T10_VENDOR, vendor_bytes + SERIAL_BYTES);
	at[7] = SCSI_PORT_GROUP;
	at = put_designator(at, ISCSI_PROTOCOL | BINARY, OF_PORT | RELATIVE_PORT, 4);
	at = put_name(at, OF_PORT, pub->target_name, ",t,0x0001");
	return (size_t)(put_name(at, OF_DEVICE, pub->target_name, "") - page);
}

static size_t extended_inquiry(const Pb__Publication *pub, uint8_t *page)
{
	page[5] = 0x07; /* HEADSUP, ORDSUP, SIMPSUP */
	page[7] = 0x01; /* LUICLR */
	return 64;
}

static size_t block_limits(const Pb__Publication *pub, uint8_t *page)
{
	page[4] = 0x01; /* WSNZ */
	page[5] = SDT_ATOMIC_BYTES / SDT_SECTOR_BYTES;
	be_put(page + 6, 2, GRANULARITY_SECTORS);
	be_put(page + 8, 4, SCSI_TRANSFER_MAX_BYTES / SDT_SECTOR_BYTES);
	be_put(page + 12, 4, OPTIMAL_SECTORS);
	be_put(page + 20, 4, SCSI_UNMAP_MAX_SECTORS);
	be_put(page + 24, 4, SCSI_UNMAP_MAX_RANGES);
	be_put(page + 28, 4, OPTIMAL_SECTORS);
	page[32] = 0x80; /* UGAVALID */
	be_put(page + 36, 8, SCSI_WRITE_SAME_MAX_SECTORS);
	return 64;
}

static size_t characteristics(const Pb__Publication *pub, uint8_t *page)
{
	page[5] = 1; /* not rotating */
	return 64;
}

static size_t provisioning(const Pb__Publication *pub, uint8_t *page)
{
	page[4] = pub->thick ? 0 : SCSI_THRESHOLD_EXPONENT;
	page[5] = 0xe4; /* LBPU, LBPWS, LBPWS10, LBPRZ */
	if (pub->thick)
		page[5] |= 0x02; /* ANC_SUP */
	page[6] = pub->thick ? RESOURCE_PROVISIONED : THIN;
	return 8;
}

static const struct {
	uint8_t code;
	size_t (*fill)(const Pb__Publication *pub, uint8_t *page);
} pages[] = {
	{0x80, serial_number},	{0x83, identification}, {0x86, extended_inquiry},
	{0x8f, scsi_copy_page}, {0xb0, block_limits},	{0xb1, characteristics},
	{0xb2, provisioning},
};

#define PAGES (sizeof(pages) / sizeof(pages[0]))

/* Return: 0 if there is no such page. */
static size_t vital_data(const Pb__Publication *pub, uint8_t code, uint8_t *page)
{
	size_t bytes = code ? 0 : 5 + PAGES;

	for (size_t i = 0; i < PAGES; i++) {
		if (!code)
			page[5 + i] = pages[i].code;
		else if (pages[i].code == code)
			bytes = pages[i].fill(pub, page);
	}
	page[1] = code;
	be_put(page + 2, 2, bytes - 4);
	return bytes;
}

void scsi_inquiry(struct scsi_task *task)
{
	bool vital = task->cdb[1] & 1;
	size_t bytes = 0;

	if (vital && !scsi_has_volume(task)) {
		scsi_end(task, SENSE_LUN_NOT_SUPPORTED);
		return;
	}
	if (vital)
		bytes = vital_data(scsi_publication(task), task->cdb[2], task->buffer);
	else if (!task->cdb[2])
		bytes = standard_data(task->buffer);
	task->buffer[0] = scsi_has_volume(task) ? 0 : NO_DEVICE;
	if (bytes && !vital && scsi_has_volume(task))
		scsi_nexus_identified(task->nexus);
	if (bytes)
		scsi_reply(task, bytes);
	else
		scsi_end(task, SENSE_INVALID_FIELD_IN_CDB);
}
