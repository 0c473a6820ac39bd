#!/bin/sh
# Installs what builds and checks the clients, and keeps the wheels with which tests install the Python one offline.
set -eu
cd "$(dirname "$0")"
npm ci --no-audit --no-fund --loglevel=error --prefix typescript
tools=../bin/clients
cmp -s requirements.txt $tools/requirements.txt && exit
export PIP_QUIET=1 PIP_DISABLE_PIP_VERSION_CHECK=1
python3 -m venv --clear $tools
$tools/bin/pip install -r requirements.txt
$tools/bin/pip download --dest $tools/wheels -c requirements.txt flit_core 'psycopg[binary]'
cp requirements.txt $tools
