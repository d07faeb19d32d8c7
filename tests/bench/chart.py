# SPDX-License-Identifier: Apache-2.0
"""Draws rows of small bar charts."""

import dataclasses
import pathlib

try:
    from matplotlib.figure import Figure
except ImportError as error:
    raise SystemExit("matplotlib is missing; install it (Debian: python3-matplotlib)") from error

OWN_COLOR, OTHER_COLOR = "#1f6feb", "#9aa4af"


@dataclasses.dataclass
class Panel:
    title: str
    figures: dict[str, float]  # by system; the first one is highlighted


def draw(rows: dict[str, list[Panel]], path: pathlib.Path) -> None:
    figure = Figure(figsize=(10, 1.8 * len(rows)), layout="constrained")
    for part, (title, panels) in zip(figure.subfigures(len(rows), hspace=0.1), rows.items(), strict=True):
        part.suptitle(title, x=0.005, ha="left", weight="bold")
        for axes, panel in zip(part.subplots(1, len(panels)), panels, strict=True):
            values = list(panel.figures.values())
            bars = axes.barh(list(panel.figures), values, color=[OWN_COLOR] + [OTHER_COLOR] * (len(values) - 1))
            axes.bar_label(bars, [f"{value:,g}" for value in values], padding=3)
            axes.set(xlim=(0, 1.3 * max(values)), xticks=[])
            axes.set_title(panel.title, loc="left", size=10)
            axes.invert_yaxis()
            axes.tick_params(left=False)
            axes.spines[["top", "right", "bottom"]].set_visible(False)
    figure.savefig(path, dpi=110, metadata={"Software": None})
