# SPDX-License-Identifier: Apache-2.0
"""delay_line.py TAP TAP SECONDS: copies packets between two tap devices after a delay. Unlike netem, it needs no kernel module."""

import collections
import fcntl
import os
import select
import struct
import sys
import time

TUNSETIFF = 0x400454CA
IFF_TAP_NO_PI = 0x1002
PACKET_BYTES_MAX = 2048


def attach(name):
    fd = os.open("/dev/net/tun", os.O_RDWR)
    fcntl.ioctl(fd, TUNSETIFF, struct.pack("16sH22x", name.encode(), IFF_TAP_NO_PI))
    return fd


def main():
    left, right, seconds = attach(sys.argv[1]), attach(sys.argv[2]), float(sys.argv[3])
    queue = collections.deque()
    print("ready", flush=True)
    while True:
        for fd in select.select([left, right], [], [], max(0, queue[0][0] - time.monotonic()) if queue else None)[0]:
            queue.append((time.monotonic() + seconds, right if fd == left else left, os.read(fd, PACKET_BYTES_MAX)))
        while queue and queue[0][0] <= time.monotonic():
            os.write(*queue.popleft()[1:])


if __name__ == "__main__":
    main()
