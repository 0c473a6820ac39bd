#!/bin/sh
# Checks the format, style and types of the clients, their tests, the examples and benchmarks. Run install.sh first.
set -eu
cd "$(dirname "$0")/.."
PATH=$PWD/bin/clients/bin:$PWD/clients/typescript/node_modules/.bin:$PATH
ruff format --no-cache --config clients/ruff.toml --diff clients/python examples bench/cloud bench/patterns bench/queries
ruff check --no-cache --config clients/ruff.toml clients/python examples bench/cloud bench/patterns bench/queries
mypy --strict --cache-dir bin/clients/mypy clients/python examples bench/cloud bench/patterns
tsc --project clients/typescript/tsconfig.check.json
biome check --error-on-warnings --indent-style=space --line-width=120 clients/typescript/src clients/typescript/test examples
