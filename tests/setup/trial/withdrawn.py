# SPDX-License-Identifier: Apache-2.0
"""Tries every withdrawn key and CA against every running machine: as a client and a peer of its member, and as a server for its clients."""

import functools
import hashlib
import http.client
import os
import socket
import ssl
import subprocess

import raftctl
from waiting import PATIENCE_SECONDS

from .inventory import REPLICA, VOTER
from .lab import OUTSIDER

CLIENT_PORT, PEER_PORT = 2379, 2380
ISSUE = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 30000 -subj /CN=raftd-member"
EXTENSIONS = "-addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1"


def keys_of(lab, removal):
    return lab.safe / f"removed-{removal.name}{removal.serial}"


def note_ca(lab, inventory):
    """Keeps a member's certificate of the current CA, which outlasts the trial. The CAs of earlier calls then count as withdrawn."""
    key = lab.path(inventory.admin(), "/etc/raftd/ca.key")
    if key.with_suffix(".pem").read_text().count("BEGIN") > 1 and inventory.is_rotation_due:
        return
    inventory.ca = f"ca-{hashlib.sha256(key.read_bytes()).hexdigest()[:8]}"
    directory = lab.safe / inventory.ca
    if not directory.exists():
        directory.mkdir()
        files = ["-CA", key.with_suffix(".pem"), "-CAkey", key, "-keyout", "member.key", "-out", "member.pem"]
        subprocess.run([*ISSUE.split(), *EXTENSIONS.split(), *files], cwd=directory, check=True, capture_output=True)


def list_certificates(lab, inventory):
    removed = [key.with_suffix(".pem") for removal in inventory.removals for key in keys_of(lab, removal).glob("*/*.key")]
    return removed + [path for path in lab.safe.glob("ca-*/member.pem") if path.parent.name != inventory.ca]


def make_context(protocol, certificate):
    context = ssl.SSLContext(protocol)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    context.load_cert_chain(certificate, certificate.with_suffix(".key"))
    return context


def is_admitted(lab, name, port, certificate):
    """Returns whether the member accepts a connection with this certificate. Raises an error if no member listens there."""
    context, connection = make_context(ssl.PROTOCOL_TLS_CLIENT, certificate), http.client.HTTPConnection(lab.addresses[name])
    if port == PEER_PORT:  # in this version, the handshake includes the server's verdict
        context.maximum_version = ssl.TLSVersion.TLSv1_2
    with lab.outside_socket() as plain:
        plain.connect((lab.addresses[name], port))
        try:
            with context.wrap_socket(plain) as connection.sock:
                if port == PEER_PORT:
                    return True
                connection.request("GET", "/version")
                return connection.getresponse().status == http.HTTPStatus.OK
        except (ssl.SSLError, ConnectionError):
            return False


def is_trusted_server(lab, name, certificate):
    """Returns whether raftctl, with the machine's CA file, sends anything to a server that has this certificate."""
    with socket.create_server(("127.0.0.1", 0)) as listener:
        listener.settimeout(PATIENCE_SECONDS)
        options = [f"--endpoints=https://127.0.0.1:{listener.getsockname()[1]}", f"--cacert={lab.path(name, '/etc/raftfs/ca.pem')}"]
        variables = lab.clocks.steady.add_to(os.environ | {"ETCDCTL_COMMAND_TIMEOUT": f"{PATIENCE_SECONDS}s"})
        context = make_context(ssl.PROTOCOL_TLS_SERVER, certificate)
        context.set_alpn_protocols(["h2"])
        with subprocess.Popen([raftctl.find(), "get", "/key", *options], env=variables, stderr=subprocess.DEVNULL) as client:
            try:
                with context.wrap_socket(listener.accept()[0], server_side=True) as connection:
                    return bool(connection.recv(1))
            except (ssl.SSLError, ConnectionError):
                return False
            finally:
                client.kill()


def find_working_key(lab, inventory):
    withdrawn = list_certificates(lab, inventory)
    of_members = [path for path in withdrawn if path.stem == "member"]
    attempts = [(f"raftctl on {name}", functools.partial(is_trusted_server, lab, name), of_members) for name in inventory.names(is_on=True)]
    for name in inventory.names(VOTER, REPLICA, is_on=True):
        for port, certificates in (CLIENT_PORT, withdrawn), (PEER_PORT, of_members):
            attempts.append((f"port {port} of {name}", functools.partial(is_admitted, lab, name, port), certificates))
    for where, accepts, certificates in attempts:
        if certificates and not accepts(lab.safe / inventory.ca / "member.pem"):  # a refusal of all keys would prove nothing
            return f"{where} refuses the current CA"
        if accepted := next(filter(accepts, certificates), None):
            return f"{where} accepts {accepted}"
    return ""


def find_renewal(lab, inventory, removal):
    """A timeout proves nothing, so the attempt must end with a refusal."""
    point_at_signer = f"sed -i '/ENDPOINTS=/s|=.*|=https://{lab.addresses[inventory.admin()]}:2379|' /etc/raftfs/raftctl.env"
    lab.run(OUTSIDER, f"rm -rf /etc/raftd /etc/raftfs && cp -a {keys_of(lab, removal)}/* /etc/ && {point_at_signer}")
    result = lab.attempt(OUTSIDER, "hurried raftctl renew --timeout 1ms")
    assert not result, f"the removed machine {removal.name} has new certificates:\n{result.output}"
    return result.output if "cannot reach" in result.output and "TLS:" not in result.output else ""


def check(lab, inventory):
    """After an expiry, no signer renews a removed key either; a voter would need the CA's key, which is erased."""
    note_ca(lab, inventory)
    lab.wait_for(functools.partial(find_working_key, lab, inventory))
    for removal in inventory.removals:
        if lab.wall_ahead and removal.role != VOTER:
            lab.wait_for(functools.partial(find_renewal, lab, inventory, removal))
