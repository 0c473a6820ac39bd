#!/bin/sh
# Installs what the tests in this directory need, beside them.
set -eu
cd "$(dirname "$0")"
npm ci --no-audit --no-fund --loglevel=error
python3 -m pip install --quiet --disable-pip-version-check --upgrade --target site-packages -r requirements.txt
