# SPDX-License-Identifier: Apache-2.0
"""Runs real services, such as nginx, and sends requests to them."""

import contextlib
import http.client
import os
import shutil
import signal
import socket
import subprocess

import pytest
from waiting import PATIENCE_SECONDS


@contextlib.contextmanager
def service(*command):
    process = subprocess.Popen(command, start_new_session=True)
    try:
        yield process
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()


def find(name):
    return shutil.which(name, path=f"{os.environ['PATH']}:/usr/sbin") or pytest.skip(f"no {name}: run scripts/install-deps --full-tests")


def request(path):
    with socket.socket(socket.AF_UNIX) as connection, contextlib.suppress(OSError, http.client.HTTPException):
        connection.settimeout(PATIENCE_SECONDS)
        connection.connect(str(path))
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        response = http.client.HTTPResponse(connection)
        response.begin()
        return response.status, response.read().decode()
    return None
