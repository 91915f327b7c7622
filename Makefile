# Every target is an npm script of the same name (package.json), behind a check of Node's version and an install that runs only when needed.

NPM_RUN := npm run --silent
# Each is written after an install; older than the lock file means out of date. Only checks, tests and benchmarks need the second.
INSTALLED := node_modules/.installed
TOOLING := node_modules/.installed-tooling

# After `make docker-up`, the targets that control nodes act on the containers. Stopped containers count only if there are no local nodes.
COMPOSE := docker compose --profile more
CONTAINERS = $(shell $(COMPOSE) ps --quiet $(if $(wildcard data/*/node.pid),,--all) 2>/dev/null)

.DEFAULT_GOAL := help
.PHONY: help check-node install setup test test-system test-all test-quick nightly fmt fmtcheck lint typecheck up down ps logs smoke demo sim bench \
	compare build docker-up docker-down clean

help: ## this list
	@node scripts/help.mjs

check-node:
	@node bin/check-node.mjs

setup: check-node $(INSTALLED) ## install what running and building need

install: check-node $(TOOLING)

$(INSTALLED): package.json package-lock.json
	@node scripts/install.mjs
	@touch $@

$(TOOLING): package.json package-lock.json tooling/package.json
	@node scripts/install.mjs --tooling
	@touch $(INSTALLED) $@

test: install ## format, lint, types, and the fast tests; needs only Node
	@$(NPM_RUN) test

test-system: install ## all that make test leaves out; as root, installs the programs that it needs
	@$(NPM_RUN) test-system

test-all: install ## both, with one summary
	@$(NPM_RUN) test-all

test-quick: install ## format, types and the store's fast unit tests
	@$(NPM_RUN) test-quick

nightly: install ## the checks that take hours; JOBS="soak clients" selects some
	@$(NPM_RUN) nightly -- $(JOBS)

fmt: install ## format all files
	@$(NPM_RUN) fmt

fmtcheck: install ## say which files are not formatted
	@$(NPM_RUN) fmtcheck

lint: install ## lint, layers and types included
	@$(NPM_RUN) lint

typecheck: install ## check the types
	@$(NPM_RUN) typecheck

up: setup ## start the three nodes of nodes.json and wait until they are ready
	@$(NPM_RUN) up

down: setup ## stop them
	@$(if $(CONTAINERS),$(COMPOSE) down,$(NPM_RUN) down)

ps: setup ## which nodes run
	@$(if $(CONTAINERS),$(COMPOSE) ps --all,$(NPM_RUN) ps)

logs: setup ## what they logged last
	@$(if $(CONTAINERS),$(COMPOSE) logs --tail 20,$(NPM_RUN) logs)

smoke: setup ## a put, a get and a delete against the running nodes
	@$(NPM_RUN) smoke

demo: setup ## seven failure stories on real processes
	@$(NPM_RUN) demo

kill-%: setup ## SIGKILL one node
	@$(if $(CONTAINERS),$(COMPOSE) kill $*,$(NPM_RUN) kill $*)

start-%: setup ## start one node
	@$(if $(CONTAINERS),$(COMPOSE) start $*,$(NPM_RUN) start $*)

sim: setup ## two thousand seeds of simulated faults
	@$(NPM_RUN) sim

bench: install ## measure the store beside Redis, Kvrocks, etcd and NATS, for about 45 minutes
	@node scripts/test/install-test-tools.mjs --bench
	@$(NPM_RUN) bench

compare: install ## measure the store beside a bare node:http server
	@$(NPM_RUN) compare

build: setup ## compile the package to dist/
	@$(NPM_RUN) build

docker-up: ## three containers with docker compose
	@$(NPM_RUN) docker-up

docker-down: ## stop them; their volumes stay
	@$(NPM_RUN) docker-down

clean: ## remove what was built
	@$(NPM_RUN) clean
