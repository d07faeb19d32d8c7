# SPDX-License-Identifier: Apache-2.0
"""Grants leases, and attaches keys to them."""

import h2c
import kv
from rpcs import GRANT

TTL = 2


def grant(channel, ttl=TTL, lease=0):
    """Grants a lease and returns its ID."""
    return h2c.parse(channel.call(GRANT, h2c.field(1, ttl) + h2c.field(2, lease)))[2][0]


def put(channel, key, value, lease):
    channel.call(kv.PUT, kv.put_message(key, value) + h2c.field(3, lease))
