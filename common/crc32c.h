/* SPDX-License-Identifier: Apache-2.0 */
/*
 * CRC-32C (Castagnoli, RFC 3720 appendix B.4), by the processor's instruction where it has one.
 * crc32c(0, "123456789", 9) is 0xe3069283. Chain by passing the former result as `crc`.
 */
#ifndef COMMON_CRC32C_H
#define COMMON_CRC32C_H

#include <stddef.h>
#include <stdint.h>

uint32_t crc32c(uint32_t crc, const void *data, size_t len);
/* Returns the CRC of two strings in a row, from that of each and the length of the second, in logarithmic time. */
uint32_t crc32c_combine(uint32_t first, uint32_t second, uint64_t second_len);

#endif
