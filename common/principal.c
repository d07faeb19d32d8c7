/* SPDX-License-Identifier: Apache-2.0 */
#include "common/principal.h"

#include <arpa/inet.h>
#include <stdio.h>

#include "common/codec.h"
#include "common/crc32c.h"

#define IPV4_BYTES 4u
#define IPV6_BYTES 16u
#define NAME_SHOWN_BYTES 64 /* of a name in a log line */

/* Field types 1 to 3 are the values of enum principal_place. */
enum field {
    FIELD_CERTIFICATE = 4,
    FIELD_USER = 5,
    FIELD_AUTH_REVISION = 6,
    FIELD_ACTS_FOR = 7,
    FIELD_IS_CLIENT = 8,
    FIELD_ROLLBACK_REV = 9,
    FIELD_ROLLBACK_AUTHOR = 10
};

static uint8_t *put_place(uint8_t *end, const struct principal *p)
{
    uint8_t address_len = p->place == PLACE_IPV4 ? IPV4_BYTES : IPV6_BYTES;

    if (p->place == PLACE_UNKNOWN)
        return end;
    end = put_u8(end, (uint8_t)p->place);
    if (p->place == PLACE_UNIX) {
        end = put_le32(put_u8(end, sizeof p->uid), p->uid);
    } else {
        end = put_bytes(put_u8(end, address_len + 2), p->address, address_len);
        end = put_u8(put_u8(end, (uint8_t)(p->port >> 8)), (uint8_t)p->port);
    }
    return end;
}

static uint8_t *put_name(uint8_t *end, enum field field, struct slice name)
{
    size_t len = name.len < PRINCIPAL_NAME_BYTES_MAX ? name.len : PRINCIPAL_NAME_BYTES_MAX;

    return len ? put_bytes(put_varint(put_u8(end, (uint8_t)field), len), name.data, len) : end;
}

size_t principal_encode(const struct principal *p, uint8_t ret_bytes[PRINCIPAL_BYTES_MAX])
{
    uint8_t *end = ret_bytes;

    if (!p)
        return 0;
    end = put_place(end, p);
    end = put_name(end, FIELD_CERTIFICATE, p->certificate);
    end = put_name(end, FIELD_USER, p->user);
    if (p->auth_revision)
        end = put_le64(put_u8(put_u8(end, FIELD_AUTH_REVISION), sizeof p->auth_revision), p->auth_revision);
    end = put_name(end, FIELD_ACTS_FOR, p->acts_for);
    if (p->rollback_rev)
        end = put_le64(put_u8(put_u8(end, FIELD_ROLLBACK_REV), sizeof p->rollback_rev), (uint64_t)p->rollback_rev);
    end = put_name(end, FIELD_ROLLBACK_AUTHOR, p->rollback_author);
    if (end == ret_bytes)
        end = put_u8(put_u8(end, FIELD_IS_CLIENT), 0);
    return (size_t)(end - ret_bytes);
}

static bool decode_address(struct slice value, enum principal_place place, size_t address_len, struct principal *p)
{
    if (value.len != address_len + 2)
        return false;
    p->place = place;
    put_bytes(p->address, value.data, address_len);
    p->port = (uint16_t)(value.data[address_len] << 8 | value.data[address_len + 1]);
    return true;
}

static bool decode_field(uint8_t kind, struct slice value, struct principal *p)
{
    switch (kind) {
    case PLACE_IPV4:
        return decode_address(value, PLACE_IPV4, IPV4_BYTES, p);
    case PLACE_IPV6:
        return decode_address(value, PLACE_IPV6, IPV6_BYTES, p);
    case PLACE_UNIX:
        if (value.len != sizeof p->uid)
            return false;
        p->place = PLACE_UNIX;
        p->uid = get_le32(value.data);
        return true;
    case FIELD_CERTIFICATE:
        p->certificate = value;
        return true;
    case FIELD_USER:
        p->user = value;
        return true;
    case FIELD_AUTH_REVISION:
        if (value.len != sizeof p->auth_revision)
            return false;
        p->auth_revision = get_le64(value.data);
        return true;
    case FIELD_ACTS_FOR:
        p->acts_for = value;
        return true;
    case FIELD_ROLLBACK_REV:
        if (value.len != sizeof p->rollback_rev)
            return false;
        p->rollback_rev = (int64_t)get_le64(value.data);
        return true;
    case FIELD_ROLLBACK_AUTHOR:
        p->rollback_author = value;
        return true;
    default:
        return true;
    }
}

bool principal_decode(struct slice bytes, struct principal *ret_principal)
{
    struct reader in = reader_of(bytes);
    struct principal p = {0};

    while (reader_left(&in)) {
        uint8_t kind = read_u8(&in);
        struct slice value = read_slice(&in, read_varint(&in));
        if (in.bad || !decode_field(kind, value, &p))
            return false;
    }
    *ret_principal = p;
    return true;
}

struct principal_source principal_source_of(const struct principal *p)
{
    struct principal_source source = {{(uint8_t)p->place}};

    if (p->place == PLACE_UNIX)
        put_be32(source.bytes + 1, p->uid);
    else if (p->place != PLACE_UNKNOWN)
        memcpy(source.bytes + 1, p->address, p->place == PLACE_IPV4 ? IPV4_BYTES : IPV6_BYTES / 2);
    return source;
}

uint64_t principal_hash_address(const struct principal *p)
{
    return (uint64_t)p->place << 32 | (p->place == PLACE_UNIX ? p->uid : crc32c(0, p->address, sizeof p->address));
}

/* Writes "NAME@". Replaces with '?' each byte that could end a word or a line of the log. */
static int format_name(struct slice name, char *ret_text)
{
    int len = name.len < NAME_SHOWN_BYTES ? (int)name.len : NAME_SHOWN_BYTES;

    for (int i = 0; i < len; i++)
        ret_text[i] = name.data[i] > ' ' && name.data[i] < 0x7f ? (char)name.data[i] : '?';
    if (len)
        ret_text[len++] = '@';
    return len;
}

void principal_format(const struct principal *p, char ret_text[PRINCIPAL_TEXT_BYTES])
{
    char host[INET6_ADDRSTRLEN] = "";
    int begin = format_name(p->user.len ? p->user : p->certificate, ret_text);
    char *place = ret_text + begin;
    size_t size = PRINCIPAL_TEXT_BYTES - (size_t)begin;

    switch (p->place) {
    case PLACE_UNKNOWN:
        snprintf(place, size, "unknown");
        break;
    case PLACE_IPV4:
        inet_ntop(AF_INET, p->address, host, sizeof host);
        snprintf(place, size, "%s:%u", host, p->port);
        break;
    case PLACE_IPV6:
        inet_ntop(AF_INET6, p->address, host, sizeof host);
        snprintf(place, size, "[%s]:%u", host, p->port);
        break;
    case PLACE_UNIX:
        snprintf(place, size, "unix uid=%lu", (unsigned long)p->uid);
        break;
    }
}
