# SPDX-License-Identifier: Apache-2.0
"""Adds the Linux calls that a Python lacks if it was built against an old C library, as conda-forge's is.

Python imports this file at its start, because tests/run-pytest puts this directory on its path. So the tests' own programs get the calls too.
The standard library also uses them once they exist, so they keep their documented parameters.
"""

import os

PIDFD_SEND_SIGNAL, PIDFD_OPEN = 424, 434  # on amd64 and arm64; glibc 2.34 has no functions for them
MFD_CLOEXEC = 1


def call(name, *arguments):
    import ctypes  # most programs never need it

    function = getattr(ctypes.CDLL(None, use_errno=True), name)
    result = function(*(ctypes.c_long(argument) if isinstance(argument, int) else argument for argument in arguments))
    if result < 0:
        raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))
    return result


def copy_file_range(src, dst, count, offset_src=None, offset_dst=None):
    import ctypes

    source, target = (None if offset is None else ctypes.byref(ctypes.c_int64(offset)) for offset in (offset_src, offset_dst))
    return call("copy_file_range", src, source, dst, target, count, 0)


if not hasattr(os, "copy_file_range"):
    os.copy_file_range = copy_file_range
if not hasattr(os, "memfd_create"):
    os.memfd_create = lambda name, flags=MFD_CLOEXEC: call("memfd_create", os.fsencode(name), flags)
if not hasattr(os, "pidfd_open"):
    import signal

    os.pidfd_open = lambda pid, flags=0: call("syscall", PIDFD_OPEN, pid, flags)
    signal.pidfd_send_signal = lambda pidfd, sig, siginfo=None, flags=0: call("syscall", PIDFD_SEND_SIGNAL, pidfd, sig, siginfo, flags)
