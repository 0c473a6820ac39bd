#!/bin/sh
# Installs the clients that the tests in this directory drive, and Kafka itself, into bin/kafka. What cannot be had is
# left out, and its tests skip. kcat comes from the system's packages.
set -u
cd "$(dirname "$0")" || exit
to=$(cd ../.. && pwd)/bin/kafka
mkdir -p "$to"

python() {
	python3 -m pip install -q --disable-pip-version-check --target "$1" -r drivers/requirements.txt
}

node() {
	mkdir "$1" && cp drivers/package.json "$1" && npm install --prefix "$1" --loglevel=error --ignore-scripts --no-audit --no-fund
}

# jars copies an artifact of Kafka's with its dependencies, and compiles the driver against it.
jars() {
	mvn -q -B -f drivers/pom.xml dependency:copy-dependencies -Dartifact="$2" -Dkafka="$3" -DoutputDirectory="$1" &&
		javac -proc:none -nowarn -cp "$1/*" -d "$1" drivers/Driver.java
}

java4() { jars "$1" kafka-tools 4.4.0; }

java3() { jars "$1" kafka-clients 3.9.1; }

broker() {
	mvn -q -B -f ../../bench/peers/kafka/pom.xml dependency:copy-dependencies -DoutputDirectory="$1"
}

for what in python node java4 java3 broker; do
	[ -d "$to/$what" ] && continue
	rm -rf "$to/$what.tmp"
	if "$what" "$to/$what.tmp"; then
		mv "$to/$what.tmp" "$to/$what"
	else
		echo "$what cannot be installed: its tests will skip" >&2
	fi
done
