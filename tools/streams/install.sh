#!/bin/sh
# Installs what the tests in this directory need, beside them. Arguments go to npm: --include=dev adds the reference server.
set -eu
cd "$(dirname "$0")"
npm ci --omit=dev --no-audit --no-fund --loglevel=error "$@"
python3 -m pip install --quiet --disable-pip-version-check --upgrade --target site-packages -r requirements.txt
