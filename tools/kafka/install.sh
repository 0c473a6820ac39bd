#!/bin/sh
# Installs the clients and programs that the tests here drive, and Kafka itself, into bin/kafka. What cannot be had is
# left out, and its tests skip. kcat and PostgreSQL come from the system's packages.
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

issuer() {
	mkdir "$1" && cp drivers/issuer/package.json "$1" && npm install --prefix "$1" --loglevel=error --ignore-scripts --no-audit --no-fund
}

# jars copies an artifact with its dependencies: DIRECTORY ARTIFACT VERSION [GROUP].
jars() {
	mvn -q -B -f drivers/pom.xml dependency:copy-dependencies -DoutputDirectory="$1" \
		-Dartifact="$2" -Drelease="$3" -Dgroup="${4:-org.apache.kafka}"
}

compile() { javac --release 25 -proc:none -nowarn -cp "$1/*" -d "$1" "drivers/$2.java"; }

java4() { jars "$1" kafka-tools 4.4.0 && compile "$1" Driver; }

java3() { jars "$1" kafka-clients 3.9.2 && compile "$1" Driver; }

streams() { jars "$1" kafka-streams 4.4.0 && compile "$1" WordCount && compile "$1" Committer; }

members() { jars "$1" kafka-streams 4.4.0 && compile "$1" Members; }

connect() { jars "$1" connect-runtime 4.4.0 && jars "$1" connect-mirror 4.4.0 && jars "$1" connect-file 4.4.0; }

# Connect wants each plugin in a directory of its own, and has a logger already.
debezium() { jars "$1/postgres" debezium-connector-postgres 3.8.0.Final io.debezium && rm "$1"/postgres/slf4j-*; }

broker() {
	mvn -q -B -f ../../bench/peers/kafka/pom.xml dependency:copy-dependencies -DoutputDirectory="$1"
}

for what in python node issuer java4 java3 streams members connect debezium broker; do
	[ -d "$to/$what" ] && continue
	rm -rf "$to/$what.tmp"
	if "$what" "$to/$what.tmp"; then
		mv "$to/$what.tmp" "$to/$what"
	else
		echo "$what cannot be installed: its tests will skip" >&2
	fi
done
