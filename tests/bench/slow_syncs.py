# SPDX-License-Identifier: Apache-2.0
"""Members whose fsync(2) and fdatasync(2) take a set time. It needs Linux 5.8.

etcd makes its own system calls, so a preloaded library cannot delay them. seccomp_unotify(2) can, and costs the other calls nothing.
"""

import contextlib
import ctypes
import fcntl
import os
import select
import socket
import struct
import threading

import servers

ACT_ALLOW, ACT_NOTIFY = 0x7FFF0000, 0x7FC00000
NOTIF_RECV, NOTIF_SEND = 0xC0502100, 0xC0182101
NOTIF_BYTES = 80
FLAG_CONTINUE = 1

_seccomp = ctypes.CDLL("libseccomp.so.2")
_seccomp.seccomp_init.restype = ctypes.c_void_p


def _trap_syncs() -> int:
    """Returns the descriptor that reports the syncs of this process."""
    rules = ctypes.c_void_p(_seccomp.seccomp_init(ACT_ALLOW))
    for name in b"fsync", b"fdatasync":
        _seccomp.seccomp_rule_add_array(rules, ACT_NOTIFY, _seccomp.seccomp_syscall_resolve_name(name), 0, None)
    if error := _seccomp.seccomp_load(rules):
        raise OSError(-error, "seccomp_load")
    return _seccomp.seccomp_notify_fd(rules)


def _resume(listener: int, call_id: bytes) -> None:
    with contextlib.suppress(OSError):  # the process has ended
        fcntl.ioctl(listener, NOTIF_SEND, call_id + struct.pack("qiI", 0, 0, FLAG_CONTINUE))


class SlowNode(servers.Node):
    sync_seconds = 0.0  # it can be changed at any time

    def start(self, wait: bool = True) -> None:
        ours, self._child_socket = socket.socketpair()
        with ours, self._child_socket:
            super().start(wait=False)
            (listener,) = socket.recv_fds(ours, 1, 1)[1]
        threading.Thread(target=self._delay_syncs, args=[listener], daemon=True).start()
        if wait:
            self.wait_ready()

    def _needs_fork(self) -> bool:
        return True

    def _before_exec(self) -> None:
        super()._before_exec()
        socket.send_fds(self._child_socket, [b"."], [_trap_syncs()])

    def _delay_syncs(self, listener: int) -> None:
        poller = select.poll()
        poller.register(listener, select.POLLIN)
        while not poller.poll()[0][1] & select.POLLHUP:
            with contextlib.suppress(FileNotFoundError):  # a signal has interrupted the call
                call = fcntl.ioctl(listener, NOTIF_RECV, bytes(NOTIF_BYTES))
                threading.Timer(self.sync_seconds, _resume, [listener, call[:8]]).start()
        os.close(listener)
