# SPDX-License-Identifier: Apache-2.0
"""doc/guide/production.md sets up three members."""

from walkthrough import set_up, stored, voters


def test_three_members_serve_with_tls_and_users(page, machines):
    production = page("production.md")
    set_up(production, page("security.md"), machines)
    assert '"health":"true"' in production.run(machines)
    assert voters(machines) == ["a", "b", "c"]
    assert stored(machines, "/app/limit") == "10"
