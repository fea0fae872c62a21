/* SPDX-License-Identifier: MIT */
/* Deep copies of protobuf messages of any type. */
#ifndef ASHLAR_COMMON_BASE_PB_H
#define ASHLAR_COMMON_BASE_PB_H

/* NULL for NULL. Ends the process where ash_pb_try_clone() would fail. */
void *ash_pb_clone(const void *message);
/* NULL if memory runs out, or if @message has unknown fields that do not survive packing. */
void *ash_pb_try_clone(const void *message);
/* Frees a copy or an unpacked message. Accepts NULL. */
void ash_pb_free(void *message);

#endif
