#!/bin/sh
# SPDX-License-Identifier: Apache-2.0
# The simulator's share of scripts/test: 20 seeds. They follow the 100 that test_sim runs in scripts/test --all, so none runs twice.
exec "${top_builddir:-.}/tests/sim/test_sim" 101 20
