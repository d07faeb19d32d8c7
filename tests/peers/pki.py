# SPDX-License-Identifier: Apache-2.0
"""Certificates and revocation lists, written field by field, for the forms that `openssl ca` (certificates.py) cannot produce.

    root = ca("root")
    alice = leaf("alice", root)
    crl = revocation_list(root, alice)      # DER
    path.write_bytes(pem(alice, root))

openssl(1) generates the keys and signs. Times are seconds from now.
"""

import base64
import functools
import ipaddress
import itertools
import subprocess
import tempfile
import time
import typing

from waiting import PATIENCE_SECONDS

DAY = 86400
SERVER_AUTH, CLIENT_AUTH, ANY_USE = "1.3.6.1.5.5.7.3.1", "1.3.6.1.5.5.7.3.2", "2.5.29.37.0"
SIGNATURE, ENCIPHERMENT, CERT_SIGN, CRL_SIGN = 0x80, 0x20, 0x04, 0x02  # bits of the key usage
KEY_COMPROMISE, HOLD, REMOVE_FROM_CRL = 1, 6, 8  # reasons for a revocation
_SIGNATURE_ALGORITHMS = {
    ("EC", "sha1"): "1.2.840.10045.4.1",
    ("EC", "sha256"): "1.2.840.10045.4.3.2",
    ("RSA", "sha256"): "1.2.840.113549.1.1.11",
}
_serials = itertools.count(1000)


def openssl(*words, data=b""):
    return subprocess.run(["openssl", *words], input=data, capture_output=True, timeout=PATIENCE_SECONDS, check=True).stdout


# ---- DER ----


def tlv(tag, *parts):
    content = b"".join(parts)
    size = len(content).to_bytes((len(content).bit_length() + 7) // 8 or 1, "big")
    return bytes([tag]) + (size if len(content) < 128 else bytes([0x80 | len(size)]) + size) + content


def sequence(*parts):
    return tlv(0x30, *parts)


def integer(number, tag=0x02):
    return tlv(tag, number.to_bytes(number.bit_length() // 8 + 1, "big"))


def oid(text):
    first, second, *rest = map(int, text.split("."))
    content = b""
    for number in (first * 40 + second, *rest):
        shifts = range(max(number.bit_length() - 1, 0) // 7 * 7, -1, -7)
        content += bytes(number >> shift & 127 | (128 if shift else 0) for shift in shifts)
    return tlv(0x06, content)


def bits(byte, tag=0x03):
    return tlv(tag, bytes([(byte & -byte).bit_length() - 1, byte]))


def date(seconds):
    return tlv(0x17, time.strftime("%y%m%d%H%M%SZ", time.gmtime(time.time() + seconds)).encode())


def name_of(text):
    """Each part between slashes becomes a common name."""
    return sequence(*(tlv(0x31, sequence(oid("2.5.4.3"), tlv(0x0C, part.encode()))) for part in text.split("/")))


# ---- extensions ----

TRUE = tlv(0x01, b"\xff")


def extension(number, value, critical=False):
    return sequence(oid(number), TRUE if critical else b"", tlv(0x04, value))


def is_ca(path_length=None):
    return extension("2.5.29.19", sequence(TRUE, b"" if path_length is None else integer(path_length)), True)


def key_usage(byte):
    return extension("2.5.29.15", bits(byte), True)


def uses(*numbers):
    return extension("2.5.29.37", sequence(*map(oid, numbers)))


def _general_name(host):
    try:
        return tlv(0x87, ipaddress.ip_address(host).packed)
    except ValueError:
        return tlv(0x82, host.encode())


def hosts(*names):
    return extension("2.5.29.17", sequence(*map(_general_name, names)))


def only_domain(domain):
    return extension("2.5.29.30", sequence(tlv(0xA0, sequence(_general_name(domain)))), True)


def only_subject(name, critical):
    return extension("2.5.29.30", sequence(tlv(0xA0, sequence(tlv(0xA4, name_of(name))))), critical)


def key_id(value):
    return extension("2.5.29.14", tlv(0x04, value))


def issuer_key_id(value):
    return extension("2.5.29.35", sequence(tlv(0x80, value)))


def issuer_serial(issuer):
    return extension("2.5.29.35", sequence(tlv(0xA1, tlv(0xA4, issuer.issuer)), integer(issuer.serial, 0x82)))


def list_number(number):
    return extension("2.5.29.20", integer(number))


def delta_of(number):
    return extension("2.5.29.27", integer(number), True)


def scope(*fields):
    return extension("2.5.29.28", sequence(*fields), True)


def reason(number):
    return extension("2.5.29.21", integer(number, 0x0A))


def issued_by(issuer):
    return extension("2.5.29.29", sequence(tlv(0xA4, issuer.subject)), True)


UNKNOWN_CRITICAL = extension("1.2.3.4", tlv(0x05), True)
# Fields of scope().
ONE_URL = tlv(0xA0, tlv(0xA0, tlv(0x86, b"http://crl.example/1")))
ONLY_CAS = tlv(0x82, b"\xff")
ONLY_KEY_COMPROMISE = bits(0x40, 0x83)
INDIRECT = tlv(0x84, b"\xff")


# ---- keys, certificates and lists ----


class Key(typing.NamedTuple):
    algorithm: str
    pem: bytes
    public: bytes

    def sign(self, write_content, digest="sha256"):
        """Returns a signed structure. write_content gets the identifier of the algorithm, which is signed too."""
        algorithm = sequence(oid(_SIGNATURE_ALGORITHMS[self.algorithm, digest]), tlv(0x05) if self.algorithm == "RSA" else b"")
        content = write_content(algorithm)
        with tempfile.NamedTemporaryFile() as file:
            file.write(self.pem)
            file.flush()
            signature = openssl("dgst", f"-{digest}", "-sign", file.name, data=content)
        return sequence(content, algorithm, tlv(0x03, b"\0", signature))


@functools.cache
def key(name, kind="P-256"):
    """Returns the same key for the same arguments. kind: a curve, ED25519, or the bits of an RSA key."""
    del name
    if kind == "ED25519":
        algorithm, options = kind, ()
    elif isinstance(kind, int):
        algorithm, options = "RSA", ("-pkeyopt", f"rsa_keygen_bits:{kind}")
    else:
        algorithm, options = "EC", ("-pkeyopt", f"ec_paramgen_curve:{kind}")
    private = openssl("genpkey", "-algorithm", algorithm, *options)
    return Key(algorithm, private, openssl("pkey", "-pubout", "-outform", "DER", data=private))


class Certificate(typing.NamedTuple):
    der: bytes
    subject: bytes
    issuer: bytes
    serial: int
    key: Key


def certificate(name, issuer, own_key, *extensions, begin=-DAY, end=30 * DAY, serial=None, digest="sha256"):
    """issuer: None for a self-signed certificate. Without extensions it has version 1."""
    subject, serial = name_of(name), serial or next(_serials)
    issuer_name, signer = (issuer.subject, issuer.key) if issuer else (subject, own_key)
    version, tail = (tlv(0xA0, integer(2)), tlv(0xA3, sequence(*extensions))) if extensions else (b"", b"")
    fields = (issuer_name, sequence(date(begin), date(end)), subject, own_key.public, tail)
    der = signer.sign(lambda algorithm: sequence(version, integer(serial), algorithm, *fields), digest)
    return Certificate(der, subject, issuer_name, serial, own_key)


def ca(name, issuer=None, *extensions, own_key=None, path_length=None, **how):
    return certificate(name, issuer, own_key or key(name), is_ca(path_length), *extensions, **how)


def leaf(name, issuer, *extensions, own_key=None, names=("127.0.0.1", "localhost"), **how):
    return certificate(name, issuer, own_key or key("leaf"), hosts(*names), *extensions, **how)


def revocation_list(issuer, *revoked, extensions=(), entry=(), begin=-DAY, end=30 * DAY):
    """Returns DER. entry: the extensions of each entry."""
    entries = [sequence(integer(one.serial), date(-DAY), sequence(*entry) if entry else b"") for one in revoked]
    tail = (sequence(*entries) if entries else b"") + (tlv(0xA0, sequence(*extensions)) if extensions else b"")
    return issuer.key.sign(lambda algorithm: sequence(integer(1), algorithm, issuer.subject, date(begin), date(end), tail))


def pem(*objects):
    """Takes certificates and revocation lists."""
    text = b""
    for one in objects:
        label, der = (b"CERTIFICATE", one.der) if isinstance(one, Certificate) else (b"X509 CRL", one)
        digits = base64.b64encode(der)
        lines = b"".join(digits[at : at + 64] + b"\n" for at in range(0, len(digits), 64))
        text += b"-----BEGIN %s-----\n%s-----END %s-----\n" % (label, lines, label)
    return text
