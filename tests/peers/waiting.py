# SPDX-License-Identifier: Apache-2.0
"""Waiting for a condition. The deadline only ends a test that has already failed; it is no limit on speed."""

import time

PATIENCE_SECONDS = 120
POLL_SECONDS = 0.01


def wait_until(what, claim, seconds=PATIENCE_SECONDS):
    """Returns the first true result of claim(). An OSError counts as false. `what` is a text, or a function that returns one."""
    deadline = time.monotonic() + seconds
    while True:
        error = ""
        try:
            if result := claim():
                return result
        except OSError as raised:
            error = f" ({raised})"
        assert time.monotonic() < deadline, f"not after {seconds} s: {what() if callable(what) else what}{error}"
        time.sleep(POLL_SECONDS)
