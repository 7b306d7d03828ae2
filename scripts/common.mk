# What the Makefile and test/Makefile share. TOP is the top of the repository, as seen from the file that includes this one.

ifneq ($(shell uname -s),Linux)
$(info To try Haven in a container, run:)
$(info docker run --rm -it --init -v "$$PWD":/haven -w /haven golang:1.27 make demo)
$(error Haven builds and runs on Linux only)
endif

MODULE := $(shell sed -n 's/^module //p' $(TOP)/go.mod)
VERSION := $(shell $(TOP)/scripts/version)
GOBUILD := go build -trimpath -buildvcs=false -ldflags "-s -w -X $(MODULE)/internal/version.number=$(VERSION)"
export CGO_ENABLED := 0
# The programs are built with -trimpath. Without it, the tests and the tools would compile every package a second time.
export GOFLAGS := $(filter-out -trimpath,$(GOFLAGS)) -trimpath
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
