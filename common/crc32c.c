/* SPDX-License-Identifier: Apache-2.0 */
/* CRC-32C: the instructions of SSE 4.2 or ARMv8 if the processor has them, else a table of eight bytes a step. */
#include "common/crc32c.h"

#include <stdbool.h>
#include <string.h>

#define POLYNOMIAL 0x82f63b78u /* reflected */

static uint32_t table[8][256];
static uint32_t (*crc_run)(uint32_t crc, const uint8_t *p, size_t len);

static uint32_t crc_by_table(uint32_t crc, const uint8_t *p, size_t len)
{
    for (; len >= 8; len -= 8, p += 8) {
        uint32_t lo = crc ^ ((uint32_t)p[0] | (uint32_t)p[1] << 8 | (uint32_t)p[2] << 16 |
                             (uint32_t)p[3] << 24);
        crc = table[7][lo & 255] ^ table[6][lo >> 8 & 255] ^ table[5][lo >> 16 & 255] ^
              table[4][lo >> 24] ^ table[3][p[4]] ^ table[2][p[5]] ^ table[1][p[6]] ^
              table[0][p[7]];
    }
    for (; len; len--, p++)
        crc = crc >> 8 ^ table[0][(crc ^ *p) & 255];
    return crc;
}

#if defined __x86_64__
#define CRC_TARGET __attribute__((target("sse4.2")))
#define CRC_WORD __builtin_ia32_crc32di
#define CRC_BYTE __builtin_ia32_crc32qi

static bool has_instructions(void)
{
    __builtin_cpu_init();
    return __builtin_cpu_supports("sse4.2");
}
#elif defined __AARCH64EL__
#include <sys/auxv.h>

#ifdef __clang__
#define CRC_TARGET __attribute__((target("crc")))
#define CRC_WORD __builtin_arm_crc32cd
#define CRC_BYTE __builtin_arm_crc32cb
#else
#define CRC_TARGET __attribute__((target("+crc")))
#define CRC_WORD __builtin_aarch64_crc32cx
#define CRC_BYTE __builtin_aarch64_crc32cb
#endif

/* They are optional in ARMv8.0. */
static bool has_instructions(void)
{
    return getauxval(AT_HWCAP) & HWCAP_CRC32;
}
#endif

#ifdef CRC_TARGET
/* The instruction takes three cycles, and a new one can begin in each: so three lanes that stand one behind the other are summed side by side. */
#define LANE_BYTES 256u

static uint32_t lane_table[4][256]; /* what a lane of zeroes makes of each byte of a sum */

static void fill_lane_table(void)
{
    static const uint8_t zeroes[LANE_BYTES];

    for (unsigned at = 0; at < 4; at++)
        for (uint32_t byte = 0; byte < 256; byte++)
            lane_table[at][byte] = crc_by_table(byte << 8 * at, zeroes, sizeof zeroes);
}

/* The sum behind a lane, from that before it and the lane's own. */
static uint64_t add_lane(uint64_t before, uint64_t lane)
{
    return lane ^ lane_table[0][before & 255] ^ lane_table[1][before >> 8 & 255] ^ lane_table[2][before >> 16 & 255] ^
           lane_table[3][before >> 24 & 255];
}

CRC_TARGET static inline uint64_t add_word(uint64_t crc, const uint8_t *p)
{
    uint64_t word;

    memcpy(&word, p, 8);
    return CRC_WORD(crc, word);
}

CRC_TARGET static uint32_t crc_by_instruction(uint32_t crc, const uint8_t *p, size_t len)
{
    uint64_t wide = crc;

    for (; len >= 3 * LANE_BYTES; len -= 3 * LANE_BYTES, p += 3 * LANE_BYTES) {
        uint64_t second = 0, third = 0;
        for (size_t i = 0; i < LANE_BYTES; i += 8) {
            wide = add_word(wide, p + i);
            second = add_word(second, p + LANE_BYTES + i);
            third = add_word(third, p + 2 * LANE_BYTES + i);
        }
        wide = add_lane(add_lane(wide, second), third);
    }
    for (; len >= 8; len -= 8, p += 8)
        wide = add_word(wide, p);
    crc = (uint32_t)wide;
    for (; len; len--, p++)
        crc = CRC_BYTE(crc, *p);
    return crc;
}
#endif

/* Multiplies two polynomials modulo that of the CRC. The highest bit is the coefficient of x^0. */
static uint32_t multiply(uint32_t a, uint32_t b)
{
    uint32_t product = 0;

    for (; a; a <<= 1, b = b >> 1 ^ (POLYNOMIAL & -(b & 1)))
        product ^= b & -(a >> 31);
    return product;
}

/* Appending n bytes multiplies a CRC by x^(8n). */
uint32_t crc32c_combine(uint32_t first, uint32_t second, uint64_t second_len)
{
    for (uint32_t power = 1u << (31 - 8); second_len; second_len >>= 1, power = multiply(power, power))
        if (second_len & 1)
            first = multiply(first, power);
    return first ^ second;
}

/* Before main, so that no sum has to ask whether it was done. */
__attribute__((constructor)) static void crc_choose(void)
{
    for (uint32_t i = 0; i < 256; i++) {
        uint32_t c = i;
        for (int k = 0; k < 8; k++)
            c = c & 1 ? c >> 1 ^ POLYNOMIAL : c >> 1;
        table[0][i] = c;
    }
    for (int t = 1; t < 8; t++)
        for (int i = 0; i < 256; i++)
            table[t][i] = table[t - 1][i] >> 8 ^ table[0][table[t - 1][i] & 255];
    crc_run = crc_by_table;
#ifdef CRC_TARGET
    fill_lane_table();
    if (has_instructions())
        crc_run = crc_by_instruction;
#endif
}

uint32_t crc32c(uint32_t crc, const void *data, size_t len)
{
    return ~crc_run(~crc, data, len);
}
