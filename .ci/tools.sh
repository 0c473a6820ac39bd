# Installs the outside tools that tests use, where that is allowed (root, apt, npm, pip). A test whose tool is missing
# skips itself. Each function says what it could not install, and then returns 1. .ci/run reads this file.

# debian installs the packages of the commands that are missing. An argument is COMMAND:PACKAGE, or one word for both.
debian() {
	local missing=() pair
	for pair in "$@"; do
		command -v "${pair%%:*}" >/dev/null || missing+=("${pair#*:}")
	done
	if [ ${#missing[@]} -eq 0 ]; then
		return
	fi
	{ [ "$(id -u)" -eq 0 ] && apt-get -qq update &&
		DEBIAN_FRONTEND=noninteractive apt-get -qq install -y --no-install-recommends "${missing[@]}"; } ||
		lacking "${missing[*]}" "root and apt-get"
}

# lacking says that $1 is not there, and what installing it takes.
lacking() {
	echo "could not install $1, which takes $2; what needs it is skipped"
	return 1
}

install_basics() {
	debian make cc:build-essential git ip:iproute2 xfs_io:xfsprogs mkfs.ext4:e2fsprogs promtool:prometheus strace \
		nginx haproxy kcat jq lsof
}

# install_kubernetes gets what checks the manifests against Kubernetes' schemas, which it includes.
install_kubernetes() {
	[ -x bin/kubernetes/bin/kubernetes-validate ] ||
		{ python3 -m venv bin/kubernetes && bin/kubernetes/bin/pip -q install kubernetes-validate==1.37.0; } ||
		{ rm -rf bin/kubernetes && lacking kubernetes-validate pip; }
}

install_duckdb() {
	bin/duckdb/bin/pip -q install duckdb==2.0.1 2>/dev/null ||
		{ python3 -m venv bin/duckdb && bin/duckdb/bin/pip -q install duckdb==2.0.1; } ||
		{ rm -rf bin/duckdb && lacking DuckDB pip; }
}

# install_parquet gets the readers of tiered topics' files.
install_parquet() {
	local packages=(--only-binary :all: duckdb==2.0.1 pyarrow==27.0.0 pandas==3.1.2 fastparquet==2026.11.0)
	bin/parquet/bin/pip -q install "${packages[@]}" 2>/dev/null ||
		{ python3 -m venv bin/parquet && bin/parquet/bin/pip -q install "${packages[@]}"; } ||
		{ rm -rf bin/parquet && lacking "DuckDB, pyarrow and fastparquet" pip; }
}

install_browser() { debian chromium chromium-headless-shell; }

# install_axe gets what judges the console's accessibility, and nothing else of what tools/web names.
install_axe() {
	npm ci --omit=dev --no-audit --no-fund --loglevel=error --prefix tools/web || lacking axe-core npm
}

# client_languages checks that clients/install.sh can get the pinned ruff, mypy, tsc and Biome.
client_languages() {
	{ command -v npm >/dev/null && python3 -c 'import ensurepip, sys; sys.exit(sys.version_info < (3, 15))'; } ||
		lacking "the tools of the client libraries" "npm, and Python 3.15 with venv"
}

# whole_history checks that the releases can be built. The first is an ancestor of the others.
whole_history() { git cat-file -e 2e756b0 || lacking "the old releases" "a clone with the whole history"; }

install_streams() { tools/streams/install.sh || lacking "the Durable Streams test suite" "npm and pip"; }

install_senders() { tools/senders/install.sh || lacking "log shippers and webhook libraries" "npm, and root on Debian 12"; }

# conda_forge DIRECTORY PROGRAM PACKAGE installs a package below bin, unless its program is there.
conda_forge() {
	[ -x "bin/$1/bin/$2" ] || micromamba create -q -y -p "$PWD/bin/$1" --override-channels -c conda-forge "$3" ||
		lacking "$3" micromamba
}

# namespaces checks that tests may make networks of their own.
install_fuse() { [ -d /usr/include/fuse3 ] || debian libfuse3-dev; }

namespaces() { unshare --net true || lacking "a network namespace" root; }

install_kafka() {
	tools/kafka/install.sh
	ls -d bin/kafka/{python,node,issuer,java4,java3,broker} >/dev/null || lacking "Kafka and its clients" "pip, npm and Maven"
}
