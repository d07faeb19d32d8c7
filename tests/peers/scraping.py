# SPDX-License-Identifier: Apache-2.0
"""Reads metrics in Prometheus's text format, and the alert rules and the dashboard that use them."""

import contextlib
import http.client
import pathlib
import re

from waiting import PATIENCE_SECONDS

SOURCE = pathlib.Path(__file__).resolve().parents[2]
RULES = SOURCE / "etc/monitoring/alerts.yml"
DASHBOARD = SOURCE / "etc/monitoring/dashboard.json"
SAMPLE = re.compile(r'(\w+)(?:\{((?:\w+="(?:[^"\\]|\\.)*",?)+)\})? (\S+)')
LABEL = re.compile(r'(\w+)="((?:[^"\\]|\\.)*)"')


class Metrics:
    """One scrape. Parsing checks that each family is declared once, that its samples follow it, and that no series is repeated."""

    def __init__(self, text):
        self.text, self.types, self.samples = text, {}, []
        family, seen = None, set()
        for line in text.splitlines():
            if line.startswith("# TYPE "):
                family, kind = line.split()[2:]
                assert family not in self.types, line
                self.types[family] = kind
            elif not line.startswith("# HELP "):
                name, labels, value = SAMPLE.fullmatch(line).groups("")
                assert name in (family, f"{family}_bucket", f"{family}_sum", f"{family}_count") and (name, labels) not in seen, line
                seen.add((name, labels))
                self.samples.append((name, dict(LABEL.findall(labels)), float(value)))

    def all(self, name, /, **labels):
        """Returns the values of the samples that have these labels."""
        return [value for found, has, value in self.samples if found == name and labels.items() <= has.items()]

    def __call__(self, name, /, **labels):
        """Returns the value of the only sample that has these labels."""
        (value,) = self.all(name, **labels)
        return value


def get(port, path, tls=None, method="GET"):
    """Returns the status, the body and the content type of a request to 127.0.0.1."""
    kind, options = (http.client.HTTPSConnection, {"context": tls}) if tls else (http.client.HTTPConnection, {})
    with contextlib.closing(kind("127.0.0.1", port, timeout=PATIENCE_SECONDS, **options)) as connection:
        connection.request(method, path)
        response = connection.getresponse()
        return response.status, response.read().decode(), response.getheader("content-type")


def scrape(port, tls=None):
    status, text, content_type = get(port, "/metrics", tls)
    assert status == 200 and content_type.startswith("text/plain; version=0.0.4")
    return Metrics(text)


def names_in(path, prefixes):
    """Returns the families that a file mentions, of those whose names start with one of the prefixes."""
    found = re.findall(rf"\b((?:{'|'.join(prefixes)})_\w+)\b(?![*=])", path.read_text())
    return {name.removesuffix("_bucket") for name in found} - {"grpc_code", "grpc_method", "grpc_service", "grpc_type"}
