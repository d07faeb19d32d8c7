# SPDX-License-Identifier: Apache-2.0
"""Enables authentication, and logs in."""

import h2c
from h2c import field
from rpcs import AUTH

PASSWORD, OTHER_PASSWORD = "a-secret-nobody-keeps", "another-one-of-these"
TTL_SECONDS = 1000
FLAGS = ["--bcrypt-cost=4", f"--auth-token-ttl={TTL_SECONDS}"]


def log_in(node, password=PASSWORD, user="root"):
    return h2c.parse(node.call(AUTH + "Authenticate", field(1, user) + field(2, password)))[2][0].decode()


def enable_auth(node):
    """Adds root with PASSWORD, and enables authentication."""
    node.call(AUTH + "UserAdd", field(1, "root") + field(2, PASSWORD))
    node.call(AUTH + "UserGrantRole", field(1, "root") + field(2, "root"))
    node.call(AUTH + "AuthEnable")
