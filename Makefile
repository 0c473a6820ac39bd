# How this tree is built and checked. Everything here is a short form of commands that also work by
# hand: plain "go build ./..." and "go test ./..." need no flag, no tag and no other program. What is
# released is built with giouring, which does not link without -checklinkname=0 (internal/uring says why).

GO        ?= go
FUZZTIME  ?= 10s
TEST_MAX  ?= 30m # for one package, in its long form or under the race detector
TESTFLAGS ?= # of go test: make test TESTFLAGS='-short -v'
PACKAGES  ?= ./...
EXCEPT    ?= # import paths that make race leaves out
CLUSTER   ?= # flags of tools/cluster: make cluster CLUSTER='-ports 7000,8000,9000,10000,11000'
SOAK      ?= -duration 1h # and other flags of tools/soak: make soak SOAK='-duration 5m -backend evio'
SIM       ?= # flags of tools/simulate: make simulate SIM='-run Random -seeds 17'
VM        ?= # flags of tools/vm: make arm64-vm VM='-suite trixie -package linux-image-arm64-16k'
VERSION   ?= $(shell sed -n 's/^[[:space:]]*version *= "\(.*\)"/\1/p' cmd/ayder/main.go)
REVISION  ?= $(shell git describe --always --abbrev=40 --dirty --exclude='*' 2>/dev/null)

# giouring exists on Linux only.
RING_TAGS := $(if $(filter linux,$(shell $(GO) env GOOS)),giouring)
LDFLAGS   := -checklinkname=0 -s -w -X main.version=$(VERSION) -X main.revision=$(REVISION)
LINT_TOOL := $(GO) tool -modfile=tools/lint.mod

# The race detector is for code that shares memory. The packages that are left out only compute, or mostly wait for
# other programs.
NOT_RACED := ^ayder/(bench|docs|tools|api/(page|internal/console)|test/(e2e|manual|compat|clients)|internal/(fileformat|jsonscan)|query/schema)
# The longest package starts first, so that the others run beside it.
RACED     ?= ayder/test/integration $(shell $(GO) list ./... | grep -Ev '$(NOT_RACED)')

# The packages that have files with the build tag sim.
SIMULATED := ./netpoll ./test/testkit ./test/testkit/sim ./test/simulation

# What of the tests for arm64 is quick enough for CI; arm64-all is the whole.
ARM64_ENV      := CGO_ENABLED=0 GOOS=linux GOARCH=arm64 AYDER_TEST_EXEC=qemu-aarch64-static
ARM64_ALL      ?= ./...
ARM64_PACKAGES := ./httpparse ./internal/record ./netpoll/internal/mailbox ./internal/timing ./test/testkit/proc ./aof ./aof/internal/... ./engine/... ./internal/codec

.DEFAULT_GOAL := help
.PHONY: help build test race lint lint-rest cross fuzz bench cluster simulate soak release sqlite kafka giouring arm64 arm64-all arm64-vm openapi-lint clean

help: ## list the targets
	@sed -n 's/^\([a-z0-9-]*\):.*## /\1|/p' $(MAKEFILE_LIST) | while IFS='|' read -r name text; do \
		printf '  make %-10s %s\n' "$$name" "$$text"; done

build: ## build bin/ayder, static, with giouring
	CGO_ENABLED=0 $(GO) build -trimpath -tags '$(RING_TAGS)' -ldflags='$(LDFLAGS)' -o bin/ayder ./cmd/ayder

test: ## run the tests of PACKAGES, the slow ones too; with AYDER_TEST_LONG=1 in their long form
	AYDER_TEST_ALL=1 $(GO) test -timeout $(TEST_MAX) $(TESTFLAGS) $(PACKAGES)

race: ## the short tests of RACED under the race detector, with invariants and four loops; needs a C compiler
race: export AYDER_BUILD_FLAGS = -race -tags invariants
race: export AYDER_TEST_LOOPS = 4
# Without this every program that a test starts sleeps for a second when it ends.
race: export GORACE = atexit_sleep_ms=0
race:
	$(GO) test -timeout $(TEST_MAX) -short $(AYDER_BUILD_FLAGS) $(TESTFLAGS) $(filter-out $(EXCEPT),$(RACED))

lint: ## vet, format, staticcheck, and that go.mod is tidy
	$(GO) vet ./...
	@unformatted=$$($(LINT_TOOL) gofumpt -l .) || exit 1; if [ -n "$$unformatted" ]; then \
		echo "gofumpt would change:"; echo "$$unformatted"; exit 1; fi
	$(LINT_TOOL) staticcheck ./...
	$(GO) mod tidy -diff

lint-rest: ## vet what other tags and systems compile, and the nested modules
	$(GO) vet -tags giouring,invariants ./...
	$(GO) vet -tags sim $(SIMULATED)
	$(LINT_TOOL) staticcheck -tags sim $(SIMULATED)
	GOOS=darwin GOARCH=arm64 $(GO) vet ./...
	GOOS=linux GOARCH=arm64 $(GO) build ./...
	$(GO) -C tools/kafka vet ./...
	$(GO) -C bench/goclients vet ./...
	$(GO) -C query/differential vet ./...

cross: ## type-check the server for ARM64 and for macOS
	$(GO) run ./tools/typecheck linux/arm64 ./cmd/ayder
	$(GO) run ./tools/typecheck darwin/arm64 ./cmd/ayder

fuzz: ## run every fuzz target for FUZZTIME (10s) each
	@grep -rEo --include='*_test.go' '^func Fuzz[A-Za-z0-9_]+' . | sort | while IFS=: read -r file fn; do \
		name=$${fn#func }; package=$$(dirname "$$file"); echo "$$package $$name"; \
		$(GO) test -run '^$$' -fuzz "^$$name\$$" -fuzztime $(FUZZTIME) -fuzzminimizetime 20x "$$package" || exit 1; done

bench: build ## run the standard set of benchmarks against servers that it starts itself
	bench/run.sh

cluster: build ## start a cluster of three on this machine; ^C stops it
	$(GO) build -o bin/cluster ./tools/cluster
	@exec bin/cluster -bin bin/ayder $(CLUSTER)

simulate: ## run clusters, clients and faults in virtual time, from seeds; needs Go 1.27.x
	@$(GO) run ./tools/simulate $(SIM)

soak: ## use a server in every way at once, for an hour, and check every answer
	$(GO) run ./tools/soak $(SOAK)

release: ## archives, packages and checksums of all targets, in dist
	$(GO) run ./tools/release -version "$(VERSION)" -revision "$(REVISION)" -out dist

sqlite: ## compare queries, joins and SQL with SQLite's
	$(GO) test -C query/differential -vet=off -timeout $(TEST_MAX) $(TESTFLAGS) .

kafka: ## Kafka's clients and tools against the server, and the server against Kafka; after tools/kafka/install.sh
	$(GO) test -C tools/kafka -count=1 -timeout $(TEST_MAX) -parallel 16 .

giouring: ## run the quick tests of everything that touches a ring, over giouring
	$(GO) test -tags giouring -ldflags=-checklinkname=0 $(TESTFLAGS) ./internal/uring ./netpoll ./aof

arm64: ## run the portable packages' tests for arm64 under qemu-user
	@command -v qemu-aarch64-static >/dev/null || { echo "skipped: there is no qemu-aarch64-static"; exit 0; }; \
		$(ARM64_ENV) $(GO) test -vet=off -timeout $(TEST_MAX) -short -exec qemu-aarch64-static $(ARM64_PACKAGES)

arm64-all: ## run every package's quick tests for arm64 under qemu-user, one after the other; an hour
	@command -v qemu-aarch64-static >/dev/null || { echo "skipped: there is no qemu-aarch64-static"; exit 0; }; \
		status=0; for package in $$($(GO) list $(ARM64_ALL)); do \
		$(ARM64_ENV) $(GO) test -vet=off -timeout 3600s -exec qemu-aarch64-static $$package || status=1; done; exit $$status

arm64-vm: ## boot Debian's ARM64 kernel in qemu: the server on io_uring there is killed, the machine is killed, nothing is lost
	$(GO) run ./tools/vm $(VM)

openapi-lint: ## lint docs/openapi.yaml by redocly, which npm fetches into a temporary directory
	@command -v npm >/dev/null || { echo "skipped: there is no npm"; exit 0; }; \
		dir=$$(mktemp -d) && trap 'rm -rf "$$dir"' EXIT && cp tools/openapi/package*.json "$$dir" && \
		npm --prefix "$$dir" ci --silent --no-audit --no-fund && \
		REDOCLY_TELEMETRY=off "$$dir/node_modules/.bin/redocly" lint --config tools/openapi/redocly.yaml docs/openapi.yaml

clean: ## remove what was built
	rm -rf bin
