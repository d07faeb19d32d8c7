# SPDX-License-Identifier: Apache-2.0
"""Records the order of events in a rollout trial (trial.py). A seed does not fix that order, so an alarm may never repeat."""

import datetime

import h2c
import kv

VALUE_BYTES_SHOWN = 1000
ALL_KEYS = h2c.field(1, b"\0") + h2c.field(2, b"\0")


class Journal(list):
    """Gives each entry the time, so that it can be compared with the logs of the hosts."""

    def append(self, text):
        super().append(f"{datetime.datetime.now(datetime.UTC):%H:%M:%S.%f} {text}")


class History:
    """Copies the store's events to a file: the published files, the hosts' reports, and the publisher's plans, tickets and records."""

    def __init__(self, connect, path):
        """connect() returns a channel with all rights."""
        self.connect, self.path = connect, path
        with connect() as channel:
            self.saved_revision = kv.revision(channel)

    def save(self):
        """Call it before a compaction too."""
        with self.connect() as channel, self.path.open("a") as file:
            last = kv.revision(channel)
            channel.open(kv.WATCH, h2c.field(1, ALL_KEYS + h2c.field(3, self.saved_revision + 1)))
            while self.saved_revision < last:
                for event in map(h2c.parse, channel.message().get(11, [])):
                    record = h2c.parse(event[2][0])
                    self.saved_revision = record[3][0]
                    value = "deleted" if event.get(1) else record.get(5, [b""])[0][:VALUE_BYTES_SHOWN]
                    print(self.saved_revision, record[1][0], value, file=file)
