# SPDX-License-Identifier: Apache-2.0
"""The table of TLS setups, and a member that runs with one. Each row records what etcd 3.7.1 does, and the full tier checks that."""

import dataclasses
import functools
import socket
import ssl
import typing

import h2c
import kv
import pki
import servers
import tiers
from pki import DAY, ca, certificate, key, leaf, pem, revocation_list

BOM = b"\xef\xbb\xbf"


@dataclasses.dataclass
class Setup:
    trusted: list  # the CA file
    good: list  # a chain that is accepted, leaf first; members and clients present it
    bad: list = ()  # a chain that is refused
    lists: bytes = b""  # the revocation file
    report: str = ""  # what raftd logs about the files
    restyle: typing.Callable = bytes  # rewrites the CA file and the certificate file
    restyle_key: typing.Callable = bytes
    etcd_serves_good: bool = True
    etcd_serves_bad: bool = False  # only where etcd overlooks a revocation


@functools.cache
def root():
    return ca("root")


@functools.cache
def middle():
    return ca("middle", root())


@functools.cache
def lower():
    return ca("lower", middle())


@functools.cache
def alice(issuer=root):
    return leaf("alice", issuer())


@functools.cache
def mallory(issuer=root):
    return leaf("mallory", issuer())


@functools.cache
def forged():
    """Returns a leaf whose issuer has the root's name, but another key."""
    return leaf("mallory", ca("root", own_key=key("other")))


def plain(**changes):
    return Setup(**{"trusted": [root()], "good": [alice(middle), middle()], "bad": [forged()]} | changes)


def with_leaf(*extensions, **how):
    return plain(good=[leaf("alice", root(), *extensions, **how)])


def with_ca(authority, name="alice", **changes):
    return plain(trusted=[authority], good=[leaf(name, authority)], **changes)


def refusing(*chain):
    return plain(bad=list(chain))


def refusing_below(authority, **how):
    return refusing(leaf("mallory", authority, **how), authority)


def revoking(lists, **changes):
    return Setup(**{"trusted": [root()], "good": [alice()], "bad": [mallory()], "lists": lists} | changes)


def revoking_in_pem(*lists, **changes):
    """etcd reads one list in DER, and refuses every client otherwise."""
    return revoking(pem(*lists), etcd_serves_good=False, **changes)


def names_mallory(*extensions, **how):
    return revocation_list(root(), mallory(), extensions=extensions, **how)


def names_none(*extensions, **how):
    return revocation_list(root(), extensions=extensions, **how)


def pinned(*extensions, issuer=None):
    own = leaf("alice", issuer, *extensions)
    return Setup([own], [own], [leaf("mallory", own)])


def renewed_ca():
    return plain(trusted=[ca("root")], good=[leaf("alice", root(), pki.issuer_serial(root()))])


def below_constrained_ca():
    narrow = ca("narrow", root(), pki.only_domain("localhost"))
    return plain(good=[leaf("alice.smith", narrow, names=["127.0.0.1"]), narrow], bad=[leaf("mallory", narrow, names=["a.example"]), narrow])


def below_directory_constraints():
    advisory, strict = (ca(name, root(), pki.only_subject("staff", name == "strict")) for name in ("advisory", "strict"))
    return plain(good=[leaf("alice", advisory), advisory], bad=[leaf("mallory", strict), strict])


def hiding(content):
    return revoking(names_mallory() + content, report="may be a revocation list")


def same_serial_at_another_ca():
    other = ca("other")
    good = [leaf("alice", other, serial=mallory().serial)]
    return revoking(names_mallory(), trusted=[root(), other], good=good, etcd_serves_good=False)


def reissued_intermediate():
    good = [alice(middle), ca("middle", root())]
    return revoking(revocation_list(root(), middle()), trusted=[root(), middle()], good=good, bad=[mallory(middle), middle()])


def converted_key(*words):
    return lambda text: pki.openssl(*words, data=text)


def rewrapped(text):
    """Returns each block with its base64 in one line."""
    return text.replace(b"\n", b"").replace(b"-----END", b"\n-----END").replace(b"CERTIFICATE-----", b"CERTIFICATE-----\n")


def commented_out(text):
    return text.replace(b"-----BEGIN", b"#-----BEGIN").replace(b"-----END", b"#-----END")


CHAINS = {
    "a root and an intermediate CA": plain,
    "only the intermediate CA is trusted": lambda: Setup([middle()], [alice(middle)], [mallory()]),
    "only the intermediate CA is trusted, and the whole chain is sent": lambda: Setup([middle()], [alice(middle), middle(), root()], [mallory(), root()]),
    "the leaf is trusted": lambda: pinned(issuer=root()),
    "a self-signed leaf is trusted": lambda: pinned(pki.key_usage(pki.SIGNATURE)),
    "a chain in the wrong order, with strangers and duplicates": lambda: plain(good=[alice(lower), root(), forged(), middle(), lower(), middle()]),
    "an expired copy of the intermediate CA comes first": lambda: plain(good=[alice(middle), ca("middle", root(), end=-60), middle()]),
    "a cross-signature by an unknown root comes first": lambda: plain(good=[alice(middle), ca("middle", ca("other")), middle()]),
    "a cross-signature with SHA-1 comes first": lambda: plain(good=[alice(middle), ca("middle", root(), digest="sha1"), middle()]),
    "an expired copy of the root comes first": lambda: plain(trusted=[ca("root", end=-60), root()]),
    "an expired root above a trusted intermediate CA": lambda: plain(trusted=[ca("root", end=-60), middle()], bad=[mallory()]),
    "two roots with one name": lambda: plain(trusted=[ca("root", own_key=key("second")), root(), ca("root", own_key=key("third"))]),
    "a renewed root, and a leaf that names the old serial number": renewed_ca,
    "key identifiers that do not match": lambda: plain(trusted=[ca("root", None, pki.key_id(b"a"))], good=[leaf("alice", root(), pki.issuer_key_id(b"b"))]),
    "a leaf with the subject of its CA": lambda: with_ca(root(), "root"),
    "a version 1 root": lambda: with_ca(certificate("old", None, key("old"))),
    "a trusted version 1 intermediate CA": lambda: with_ca(certificate("old", root(), key("old"))),
    "a root signed with SHA-1": lambda: with_ca(ca("old", digest="sha1")),
    "a root with RSA 1024": lambda: with_ca(ca("old", own_key=key("old", 1024))),
    "a root for any use": lambda: with_ca(ca("root", None, pki.uses(pki.ANY_USE))),
    "a leaf for any use": lambda: with_leaf(pki.uses(pki.ANY_USE)),
    "a leaf whose key usage is encipherment": lambda: with_leaf(pki.key_usage(pki.ENCIPHERMENT), own_key=key("leaf", 2048)),
    "a leaf whose Netscape type is e-mail": lambda: with_leaf(pki.extension("2.16.840.1.113730.1.1", pki.bits(0x20))),
    "a leaf that is a CA": lambda: with_leaf(pki.is_ca(), pki.key_usage(pki.CERT_SIGN), own_key=key("leaf", 2048)),
    "a leaf with RSA 1024": lambda: with_leaf(own_key=key("old", 1024)),
    "a leaf with P-521": lambda: with_leaf(own_key=key("leaf", "P-521")),
    "a leaf with Ed25519": lambda: with_leaf(own_key=key("leaf", "ED25519")),
    "two common names": lambda: with_ca(root(), "Users/alice"),
    "a control character in the common name": lambda: with_ca(root(), "alice\n"),
    "a common name outside the name constraints": below_constrained_ca,
    "a subject outside the constraints on directory names": below_directory_constraints,
    "refused: an expired leaf": lambda: refusing(leaf("mallory", root(), end=-60)),
    "refused: a leaf that is not valid yet": lambda: refusing(leaf("mallory", root(), begin=DAY)),
    "refused: a leaf for servers": lambda: refusing(leaf("mallory", root(), pki.uses(pki.SERVER_AUTH))),
    "refused: a leaf signed with SHA-1": lambda: refusing(leaf("mallory", root(), digest="sha1")),
    "refused: an unknown critical extension": lambda: refusing(leaf("mallory", root(), pki.UNKNOWN_CRITICAL)),
    "refused: a root of its own": lambda: refusing_below(ca("root", own_key=key("other"))),
    "refused: issued by a leaf": lambda: refusing_below(alice()),
    "refused: issued by a version 1 leaf": lambda: refusing_below(certificate("old", root(), key("old"))),
    "refused: an expired intermediate CA": lambda: refusing_below(ca("middle", root(), end=-60)),
    "refused: an intermediate CA for servers": lambda: refusing_below(ca("middle", root(), pki.uses(pki.SERVER_AUTH))),
    "refused: an intermediate CA that may not sign": lambda: refusing_below(ca("middle", root(), pki.key_usage(pki.SIGNATURE))),
    "refused: a path that is too long": lambda: refusing(mallory(lower), lower(), ca("middle", root(), path_length=0)),
    "refused: CAs that sign each other": lambda: refusing(mallory(lower), lower(), ca("middle", lower())),
}
FILES = {
    "CRLF": lambda: plain(restyle=lambda text: text.replace(b"\n", b"\r\n"), restyle_key=lambda text: text.replace(b"\n", b"\r\n")),
    "blank lines": lambda: plain(restyle=lambda text: text.replace(b"\n", b"\n\n"), restyle_key=lambda text: text.replace(b"\n", b"\n\n")),
    "long lines": lambda: plain(restyle=rewrapped),
    "no final newline": lambda: plain(restyle=bytes.strip, restyle_key=bytes.strip),
    "text around the blocks": lambda: plain(restyle=lambda text: b"Bag Attributes\n    name: \xff\n" + text + b"the end"),
    "a block that is commented out": lambda: plain(restyle=lambda text: text + commented_out(pem(ca("root", own_key=key("other"))))),
    "a block that is cut short": lambda: plain(restyle=lambda text: text + pem(lower())[:200], report="truncated or corrupt block, which is skipped"),
    "a byte order mark before each block": lambda: plain(restyle=lambda text: text.replace(b"-----BEGIN", BOM + b"-----BEGIN"), etcd_serves_good=False),
    "an EC key with parameters": lambda: plain(restyle_key=lambda text: pki.openssl("ecparam", "-name", "P-256") + converted_key("ec")(text)),
    "an RSA key in PKCS 1": lambda: dataclasses.replace(with_leaf(own_key=key("leaf", 2048)), restyle_key=converted_key("rsa", "-traditional")),
    "a PKCS 8 key with the label of another format": lambda: plain(restyle_key=lambda text: text.replace(b" PRIVATE", b" RSA PRIVATE")),
    "a certificate before the key": lambda: plain(restyle_key=lambda text: pem(alice(middle)) + text),
}
LISTS = {
    "a list in DER": lambda: revoking(names_mallory()),
    "a list in PEM": lambda: revoking_in_pem(names_mallory()),
    "a list dated ahead": lambda: revoking(names_mallory(begin=DAY)),
    "an expired list": lambda: revoking(names_mallory(end=-60), report="is past its next update"),
    "two lists, the older one names it": lambda: revoking_in_pem(names_none(begin=-60), names_mallory()),
    "two lists, the newer one names it": lambda: revoking_in_pem(names_none(), names_mallory(begin=-60)),
    "two lists of the same time": lambda: revoking_in_pem(names_none(begin=-60), names_mallory(begin=-60), names_none(begin=-60)),
    "two lists in DER": lambda: revoking(names_none() + names_mallory(), etcd_serves_bad=True),
    "lists in DER and PEM": lambda: revoking(pem(names_none()) + names_mallory() + pem(names_none()), etcd_serves_good=False),
    "lists joined without a newline": lambda: revoking(pem(names_none()).strip() + pem(names_mallory()), etcd_serves_good=False),
    "lists with byte order marks": lambda: revoking(BOM + pem(names_none()) + BOM + pem(names_mallory()), etcd_serves_good=False),
    "a second list whose BEGIN line is damaged": lambda: hiding(pem(names_none())[1:]),
    "a second list in DER after a comment": lambda: hiding(b"# second\n" + names_none()),
    "a second list in UTF-16": lambda: hiding(pem(names_none()).decode().encode("utf-16")),
    "a list in the CA file": lambda: revoking(b"", trusted=[root(), names_mallory()], etcd_serves_good=False),
    "a base list and a delta": lambda: revoking_in_pem(names_none(pki.list_number(1)), names_mallory(pki.list_number(2), pki.delta_of(1))),
    "a delta alone": lambda: revoking(names_mallory(pki.list_number(2), pki.delta_of(1)), report="delta without its base"),
    "a delta that releases a hold": lambda: revoking_in_pem(
        names_mallory(pki.list_number(1), entry=[pki.reason(pki.HOLD)]),
        names_mallory(pki.list_number(2), pki.delta_of(1), entry=[pki.reason(pki.REMOVE_FROM_CRL)]),
        report="stays revoked",
    ),
    "an indirect list": lambda: revoking(revocation_list(ca("other"), mallory(), extensions=[pki.scope(pki.INDIRECT)], entry=[pki.issued_by(root())])),
    "an indirect list whose entries name no issuer": lambda: revoking(revocation_list(ca("other"), mallory(), extensions=[pki.scope(pki.INDIRECT)])),
    "a list limited by reason": lambda: revoking(names_mallory(pki.scope(pki.ONLY_KEY_COMPROMISE), entry=[pki.reason(pki.KEY_COMPROMISE)])),
    "a list limited to CAs": lambda: revoking(names_mallory(pki.scope(pki.ONLY_CAS))),
    "a list limited to a distribution point": lambda: revoking(names_mallory(pki.scope(pki.ONE_URL))),
    "a list with an unknown critical extension": lambda: revoking(names_mallory(pki.UNKNOWN_CRITICAL), report="unknown critical extension"),
    "a list signed by another key": lambda: revoking(revocation_list(ca("root", own_key=key("other")), mallory()), report="is not signed by"),
    "a list of a CA that may not sign lists": lambda: revoking(names_mallory(), trusted=[ca("root", None, pki.key_usage(pki.CERT_SIGN))]),
    "a list of an intermediate CA that clients send": lambda: revoking(
        revocation_list(middle(), mallory(middle)), good=[alice(middle), middle()], bad=[mallory(middle), middle()], report="not issued by a trusted CA"
    ),
    "a revoked serial number at another CA": same_serial_at_another_ca,
    "a revoked leaf that is trusted": lambda: revoking(names_mallory(), trusted=[alice(), mallory()], report="not issued by a trusted CA"),
    "a revoked intermediate CA": lambda: revoking(revocation_list(root(), middle()), bad=[mallory(middle), middle()]),
    "a revoked intermediate CA that is trusted": lambda: revoking(
        revocation_list(root(), middle()), trusted=[root(), middle()], bad=[mallory(middle)], etcd_serves_bad=True
    ),
    "a revoked CA above a trusted one": lambda: revoking(
        revocation_list(root(), middle()), trusted=[lower(), middle(), root()], bad=[mallory(lower)], etcd_serves_bad=True
    ),
    "a revoked intermediate CA that was reissued": reissued_intermediate,
}
SETUPS = CHAINS | FILES | LISTS


def good_setups(*quick):
    """Returns the names of the setups that differ in their good chain, as parameters. All but the quick ones are in the full tier."""
    return tiers.variants((name for name in CHAINS | FILES if not name.startswith("refused")), quick)


def replace(path, content):
    """Replaces a file atomically."""
    new = path.with_suffix(".new")
    new.write_bytes(content)
    new.chmod(0o600)
    new.replace(path)


class Files:
    """The files of a setup, in a directory."""

    def __init__(self, setup, directory):
        self.directory = directory
        self.ca, self.cert, self.key, self.crl = (directory / name for name in ("ca.pem", "cert.pem", "key.pem", "crl.pem"))
        replace(self.ca, setup.restyle(pem(*setup.trusted)))
        replace(self.cert, setup.restyle(pem(*setup.good)))
        replace(self.key, setup.restyle_key(setup.good[0].key.pem))
        files = {"cert-file": self.cert, "key-file": self.key, "trusted-ca-file": self.ca}
        self.flags = [f"--{port}{flag}={path}" for port in ("", "peer-") for flag, path in files.items()]
        self.flags += ["--client-cert-auth", "--peer-client-cert-auth"]
        if setup.lists:
            replace(self.crl, setup.lists)
            self.flags += [f"--client-crl-file={self.crl}", f"--peer-crl-file={self.crl}"]

    def client(self, chain, protocols=("h2",), version=ssl.TLSVersion.TLSv1_3):
        """Returns a context that presents the chain, however weak, and accepts any server."""
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode, context.maximum_version = False, ssl.CERT_NONE, version
        context.set_ciphers("DEFAULT:@SECLEVEL=0")
        context.set_alpn_protocols(list(protocols))
        replace(self.directory / "client.pem", pem(*chain) + chain[0].key.pem)
        context.load_cert_chain(self.directory / "client.pem")
        return context


class Member(servers.Node):
    """Has TLS at its peer port and at tls_port. The test harness uses the plain client port, which works with every setup."""

    @functools.cached_property
    def tls_port(self):
        return servers.free_port()

    @property
    def tls_url(self):
        return f"https://127.0.0.1:{self.tls_port}"

    @property
    def peer_url(self):
        return f"https://127.0.0.1:{self.peer_port}"

    def command(self):
        words = super().command()
        words[words.index("--listen-client-urls") + 1] += f",{self.tls_url}"
        return words

    def log(self):
        return self.log_path.read_text(errors="replace")

    def connect(self, context, port=None, session=None):
        """Returns a socket after the client's part of the handshake."""
        with socket.create_connection(("127.0.0.1", port or self.tls_port), servers.CALL_SECONDS) as sock:
            return context.wrap_socket(sock, session=session)

    def serves(self, context):
        """Returns whether a client with this context can write."""
        try:
            with h2c.Channel("127.0.0.1", self.tls_port, tls=context) as channel:
                return bool(kv.put(channel, b"k", b"v"))
        except (ssl.SSLError, ConnectionError, h2c.CallFailed):
            return False
