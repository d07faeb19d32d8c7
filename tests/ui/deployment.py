# SPDX-License-Identifier: Apache-2.0
"""Publishers and syncing hosts, whose work the page shows."""

import base64
import contextlib
import json
import pathlib
import subprocess
import tempfile

import raftctl
import servers
import web
from waiting import wait_until
from web import b64


class Deployment(contextlib.ExitStack):
    def __init__(self, node, directory):
        super().__init__()
        self.node, self.directory = node, directory

    def spawn(self, *words):
        process = self.enter_context(subprocess.Popen(raftctl.command(self.node, *words)))
        self.callback(process.kill)
        return process

    def source(self, files):
        """Returns a new directory with these files."""
        top = pathlib.Path(tempfile.mkdtemp(dir=self.directory))
        top.chmod(0o755)
        for name, content in files.items():
            (top / name).parent.mkdir(exist_ok=True)
            (top / name).write_bytes(content.encode() if isinstance(content, str) else content)
            (top / name).chmod(0o644)
        return top

    def start(self, path, files, *options):
        return self.spawn("publish", self.source(files), path, *options)

    def publish(self, path, files, *options, status=0):
        """Returns the record."""
        assert self.start(path, files, *options).wait(servers.PATIENCE_SECONDS) == status
        return self.history(path)[0]

    def history(self, path):
        return json.loads(raftctl.run(self.node, "rollout", path, "--history", "--json"))

    def report(self, path, name):
        found = web.call(self.node, "kv/range", key=b64(f"rollout:{path}//{name}")).get("kvs")
        return json.loads(base64.b64decode(found[0]["value"])) if found else {}

    def host(self, path, name, *options):
        """Returns when the host has applied the files."""
        process = self.spawn("sync", path, self.directory / name, f"--name={name}", *options)
        wait_until(f"{name} has the files", lambda: self.report(path, name).get("revision"))
        return process

    def simulate_hosts(self, path, names):
        """Writes the report of one real host under each name, with a lease of its own."""
        process = self.host(path, names[0])
        report = json.dumps(self.report(path, names[0]))
        process.kill()
        process.wait()
        for name in names:
            lease = web.call(self.node, "lease/grant", TTL=3600)["ID"]
            web.call(self.node, "kv/put", key=b64(f"rollout:{path}//{name}"), value=b64(report))
            web.call(self.node, "kv/put", key=b64(f"rollout:{path}//{name}/alive"), lease=lease)
