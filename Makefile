# Haven needs Go 1.27 and make. Run `make` to list the targets.
TOP := .
HELP_WIDTH := 10
DIST ?= dist
include scripts/common.mk
.PHONY: build package install uninstall dist demo check test lint site clean

##@ To install Haven:
build: ## build havend and haven in bin/
	$(GOBUILD) -o bin/ ./cmd/havend ./cmd/haven

package: build ## build a deb and an rpm package for this machine in dist/
	@VERSION=$(VERSION) scripts/local-packages $(DIST)

install: ## build Haven and install it without a package; needs root, or DESTDIR=directory
	@scripts/install install

uninstall: ## stop Haven and remove what `make install` has installed; needs root
	@scripts/install remove

##@ To try Haven and to work on it (the labs, chaos runs and benchmarks: make -C test):
demo: build ## watch a failover between two nodes on this machine; KEEP=1 leaves the nodes running
	@$(GOBUILD) -o bin/demo ./scripts/demo
	@bin/demo -havend bin/havend -haven bin/haven $(if $(KEEP),-keep)

check: ## before a commit: check formatting, pages and lint, and run the short tests that your change can break
	@scripts/check

test: ## run the tests, also with real daemons; SLOW=1 adds the slow cases
	@$(MAKE) -C test suite

lint: ## run the linters
	@$(MAKE) -C test lint

site: ## build the manual as a web site in bin/site; needs MkDocs Material and Node.js 26
	@command -v mkdocs >/dev/null && command -v node >/dev/null || { echo "make site needs MkDocs Material and Node.js 26; on Debian, run as root: make -C test deps" >&2; exit 1; }
	@scripts/site/build bin/site
	@scripts/site/check bin/site
	@scripts/site/search.mjs bin/site
	@echo "The search needs a web server, such as: python3 -m http.server --bind 127.0.0.1 --directory bin/site"

dist: build ## build a release for all architectures in dist/; SIGN=KEY signs it
	$(foreach arch,$(ARCHES),GOARCH=$(arch) $(GOBUILD) -o bin/$(arch)/ ./cmd/havend ./cmd/haven &&) VERSION=$(VERSION) scripts/dist $(DIST)

clean: ## remove bin/ and dist/
	rm -rf bin dist
