/* SPDX-License-Identifier: Apache-2.0 */
/* Commands to entries and back. */
#include "raftd/state/commands/command.h"

#include "common/codec.h"

static size_t header_bytes(unsigned level)
{
    return COMMAND_HEADER_BYTES + (level >= COMMAND_BUDGET_LEVEL ? COMMAND_BUDGET_BYTES : 0) +
           (level >= COMMAND_CEILING_LEVEL ? COMMAND_CEILING_BYTES : 0);
}

size_t command_bytes(const struct command *header, size_t payload_len)
{
    return header_bytes(COMMAND_CEILING_LEVEL) + header->principal.len + payload_len;
}

struct raft_entry *command_new(const struct command *header, size_t payload_len)
{
    struct raft_entry *e = raft_entry_new(RAFT_ENTRY_NORMAL, (uint32_t)(header_bytes(header->level) + header->principal.len + payload_len));
    uint8_t *p = e->data;

    p = put_u8(p, COMMAND_FORMAT);
    p = put_u8(p, (uint8_t)header->kind);
    p = put_u8(put_u8(p, (uint8_t)header->level), (uint8_t)header->quota_log2);
    p = put_le32(p, (uint32_t)header->principal.len);
    p = put_le64(p, header->origin);
    p = put_le64(p, header->request);
    p = put_le64(p, (uint64_t)header->time_ns);
    if (header->level >= COMMAND_BUDGET_LEVEL)
        p = put_le32(put_le32(p, header->memory_kib), header->disk_kib);
    if (header->level >= COMMAND_CEILING_LEVEL)
        p = put_le64(put_le64(p, header->ceilings.new_keys), header->ceilings.repairs);
    put_bytes(p, header->principal.data, header->principal.len);
    return e;
}

void command_set_time(struct raft_entry *e, int64_t time_ns)
{
    put_le64(e->data + 24, (uint64_t)time_ns);
}

static uint32_t kib_of(uint64_t bytes)
{
    return bytes >> 10 < UINT32_MAX ? (uint32_t)(bytes >> 10) : UINT32_MAX;
}

void command_set_budget(struct raft_entry *e, uint64_t memory_bytes, uint64_t disk_bytes)
{
    if (e->data[2] >= COMMAND_BUDGET_LEVEL)
        put_le32(put_le32(e->data + COMMAND_HEADER_BYTES, kib_of(memory_bytes)), kib_of(disk_bytes));
}

struct raft_entry *command_with_ceilings(struct raft_entry *e, struct index_bytes ceilings)
{
    struct raft_entry *copy;
    struct command c;

    INVARIANT(command_parse(e, &c));
    c.level = COMMAND_CEILING_LEVEL;
    c.ceilings = ceilings;
    copy = command_new(&c, c.payload.len);
    put_bytes(command_payload_room(copy), c.payload.data, c.payload.len);
    raft_entry_unref(e);
    return copy;
}

uint8_t *command_payload_room(struct raft_entry *e)
{
    return e->data + header_bytes(e->data[2]) + get_le32(e->data + 4);
}

bool command_parse(const struct raft_entry *e, struct command *ret_command)
{
    struct slice principal, rest;

    if (e->type != RAFT_ENTRY_NORMAL || e->len < COMMAND_HEADER_BYTES || e->data[0] != COMMAND_FORMAT || e->len < header_bytes(e->data[2]))
        return false;
    rest = slice_of(e->data + header_bytes(e->data[2]), e->len - header_bytes(e->data[2]));
    principal = slice_of(rest.data, e->data[2] < COMMAND_PRINCIPAL_LEVEL ? 0 : get_le32(e->data + 4));
    if (principal.len > rest.len)
        return false;
    *ret_command = (struct command){
        .kind = (enum command_kind)e->data[1],
        .level = e->data[2],
        .quota_log2 = e->data[3],
        .origin = get_le64(e->data + 8),
        .request = get_le64(e->data + 16),
        .time_ns = (int64_t)get_le64(e->data + 24),
        .principal = principal,
        .payload = slice_of(rest.data + principal.len, rest.len - principal.len),
    };
    if (ret_command->level >= COMMAND_BUDGET_LEVEL) {
        ret_command->memory_kib = get_le32(e->data + COMMAND_HEADER_BYTES);
        ret_command->disk_kib = get_le32(e->data + COMMAND_HEADER_BYTES + 4);
    }
    if (ret_command->level >= COMMAND_CEILING_LEVEL) {
        ret_command->ceilings.new_keys = get_le64(e->data + COMMAND_HEADER_BYTES + COMMAND_BUDGET_BYTES);
        ret_command->ceilings.repairs = get_le64(e->data + COMMAND_HEADER_BYTES + COMMAND_BUDGET_BYTES + 8);
    }
    return true;
}
