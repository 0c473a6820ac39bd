#!/bin/sh
# Installs what the tests in this directory need. It needs npm, and root on Debian 12.
set -eu
cd "$(dirname "$0")"
npm ci --no-audit --no-fund --loglevel=error
[ ! -d ../../bin/shippers ] || exit 0

# The shippers are only unpacked, because each would replace the other, and the machine's own log daemon.
packages=$(mktemp -d)
trap 'rm -rf "$packages"' EXIT
apt-get -qq update
(cd "$packages" && apt-get -qq -o APT::Sandbox::User=root download \
	'syslog-ng-core=3.38.*' 'syslog-ng-mod-http=3.38.*' 'rsyslog=8.2302.*' 'rsyslog-kafka=8.2302.*')
libraries=
for package in "$packages"/*.deb; do
	libraries="$libraries $(dpkg-deb --field "$package" Depends | grep -oE '\b(lib|zlib)[^ ,]+')"
	dpkg-deb --extract "$package" "$packages/shippers"
done
# shellcheck disable=SC2086 # one word for each library
DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends --no-upgrade $libraries
mkdir -p ../../bin
mv "$packages/shippers" ../../bin
