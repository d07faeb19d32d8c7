# SPDX-License-Identifier: Apache-2.0
"""Watches a directory or a service while a test changes it."""

import concurrent.futures
import contextlib
import threading

from waiting import POLL_SECONDS


@contextlib.contextmanager
def observing(look):
    """Calls look() again and again on a thread during the block, and raises its first failure afterwards."""
    done = threading.Event()

    def run():
        while not done.wait(POLL_SECONDS / 5):
            look()

    with concurrent.futures.ThreadPoolExecutor() as pool:
        observer = pool.submit(run)
        try:
            yield
        finally:
            done.set()
        observer.result()
