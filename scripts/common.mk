# What the Makefile and test/Makefile share. TOP is the top of the repository, as seen from the file that includes this one.

ifneq ($(shell uname -s),Linux)
$(info To try Haven in a container, run:)
$(info docker run --rm -it --init -v "$$PWD":/haven -w /haven golang:1.27 make demo)
$(error Haven builds and runs on Linux only)
endif

MODULE := $(shell sed -n 's/^module //p' $(TOP)/go.mod)
VERSION := $(shell $(TOP)/scripts/version)
# Large packages compile faster, and many tests run faster, if garbage is collected less often. This is not exported,
# because it would change what the benchmarks measure.
FEWER_COLLECTIONS := GOGC=$(or $(GOGC),400)
GOBUILD := $(FEWER_COLLECTIONS) go build -trimpath -buildvcs=false -ldflags "-s -w -X $(MODULE)/internal/version.number=$(VERSION)"
export CGO_ENABLED := 0
# The programs, the tests and the tools are built with the same flags, or every package would be compiled twice. None of
# them keeps its debug information, and the compiler is faster if it writes none.
SHARED_FLAGS := -trimpath -gcflags=all=-dwarf=false
export GOFLAGS := $(SHARED_FLAGS) $(filter-out $(SHARED_FLAGS),$(GOFLAGS))
# On 32-bit ARM, Haven is built for ARMv6, which every Raspberry Pi runs.
export GOARM := 6
# The architectures of `make dist`.
export ARCHES ?= amd64 arm64 arm
# An ordinary user's PATH lacks the programs that tests run in their namespaces, and sudo's PATH lacks Go.
export PATH := $(PATH):/usr/sbin:/sbin:/usr/local/go/bin
MAKEFLAGS += --no-print-directory

.DEFAULT_GOAL := help
.PHONY: help
help:
	@awk -F ':.*## ' '/^##@ / { print "\n" substr($$0, 5) } /^[a-z0-9-]+:.*## / { printf "  %-$(HELP_WIDTH)s %s\n", $$1, $$2 }' Makefile
