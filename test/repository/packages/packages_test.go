// Package packages tests the release artifacts: the packages, the archives and the container image.
package packages

import (
	"debug/buildinfo"
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"testing"

	"haven/test/support/machine"
)

// contents lists the files of every package and archive, except the pages and examples in
// /usr/share/doc.
const contents = `-rw-r--r-- /etc/needrestart/conf.d/haven.conf
-rw-r--r-- /etc/ufw/applications.d/haven
-rwxr-xr-x /usr/bin/haven
-rw-r--r-- /usr/lib/firewalld/services/haven.xml
-rw-r--r-- /usr/lib/systemd/system/havend.service
-rw-r--r-- /usr/lib/systemd/system/havend@.service
-rwxr-xr-x /usr/sbin/havend
-rw-r--r-- /usr/share/bash-completion/completions/haven
-rw-r--r-- /usr/share/doc/haven/LICENSE
-rw-r--r-- /usr/share/doc/haven/THIRD-PARTY-NOTICES
-rw-r--r-- /usr/share/doc/haven/copyright
-rw-r--r-- /usr/share/doc/haven/grafana/haven.json
-rw-r--r-- /usr/share/doc/haven/nagios/icinga2.conf
-rw-r--r-- /usr/share/doc/haven/nagios/nrpe.cfg
-rw-r--r-- /usr/share/doc/haven/prometheus/haven.rules.yml
-rw-r--r-- /usr/share/fish/vendor_completions.d/haven.fish
-rw-r--r-- /usr/share/man/man5/haven.toml.5.gz
-rw-r--r-- /usr/share/man/man8/haven.8.gz
-rw-r--r-- /usr/share/man/man8/havend.8.gz
-rw-r--r-- /usr/share/selinux/packages/haven.cil
-rw-r--r-- /usr/share/zsh/site-functions/_haven
-rw-r--r-- /usr/share/zsh/vendor-completions/_haven
`

// debianOnly matches the lines of the files that only Debian's tools read. TestLintian checks them.
var debianOnly = regexp.MustCompile(`(?m)^\S+ /usr/share/(lintian/overrides/haven|doc/haven/changelog\.gz)\n`)

// TestPackages builds the packages again from the programs that `make dist` has built.
func TestPackages(t *testing.T) {
	before := os.Getenv("HAVEN_TEST_DIST")
	if before == "" {
		t.Skip("needs the output of make dist: run make -C test packages")
	}
	again := t.TempDir()
	shell(t, "VERSION=$(../../../scripts/version) ../../../scripts/dist "+again)

	t.Run("the same source gives the same bytes", func(t *testing.T) {
		sums := "cd %s && find . -type f | sort | xargs sha256sum"
		first, second := shell(t, strings.Replace(sums, "%s", before, 1)), shell(t, strings.Replace(sums, "%s", again, 1))
		if first != second {
			t.Errorf("first\n%sthen\n%s", first, second)
		}
	})
	for _, arch := range []struct {
		name, deb, rpm string
		machine        elf.Machine
	}{{"amd64", "amd64", "x86_64", elf.EM_X86_64}, {"arm64", "arm64", "aarch64", elf.EM_AARCH64}, {"arm", "armhf", "armv6hl", elf.EM_ARM}} {
		if !slices.Contains(strings.Fields(os.Getenv("ARCHES")), arch.name) {
			continue
		}
		// Each command prints one line per regular file: its mode and path.
		for kind, list := range map[string]string{
			"deb":     "dpkg-deb -c apt/pool/*_" + arch.deb + ".deb | awk '/^-/ { print $1, substr($6, 2) }'",
			"rpm":     "rpm -qp --queryformat '[%{FILEMODES:perms} %{FILENAMES}\n]' yum/*." + arch.rpm + ".rpm | grep ^-",
			"archive": "tar tvf *-" + arch.name + `.tar.gz | sed -n 's,^\(-[^ ]*\) .* [^/ ]*/files/,\1 /,p'`,
		} {
			t.Run(kind+" for "+arch.deb, func(t *testing.T) {
				got := shell(t, "cd "+again+" && "+list+" | LC_ALL=C sort -k2")
				pages := regexp.MustCompile(`(?m)^-rw[x-]r-[x-]r-[x-] /usr/share/doc/haven/(.*\.md|.*\.png|.*\.svg|examples/.*|ansible/.*)\n`)
				if n := len(pages.FindAllString(got, -1)); n < 30 {
					t.Errorf("only %d pages and examples", n)
				}
				if strings.Contains(got, "/usr/share/doc/haven/internals/") {
					t.Error("the pages for contributors are installed")
				}
				got = pages.ReplaceAllString(got, "")
				if kind == "deb" {
					got = debianOnly.ReplaceAllString(got, "")
				}
				if got != contents {
					t.Errorf("unexpected contents:\n%s", got)
				}
			})
		}
		t.Run("programs for "+arch.deb, func(t *testing.T) {
			root := t.TempDir()
			shell(t, "dpkg-deb -x "+again+"/apt/pool/*_"+arch.deb+".deb "+root)
			if pages := shell(t, "zcat "+root+"/usr/share/man/*/*.gz"); strings.Contains(pages, "\n.TS\n") {
				t.Error("a manual page has a table, which does not fit a terminal")
			}
			checkLinks(t, root+"/usr/share/doc/haven")
			for _, name := range []string{"usr/bin/haven", "usr/sbin/havend"} {
				f, err := elf.Open(filepath.Join(root, name))
				if err != nil {
					t.Fatal(err)
				}
				defer f.Close()
				if libraries, _ := f.ImportedLibraries(); f.Machine != arch.machine || len(libraries) > 0 {
					t.Errorf("%s is for %s and needs %q", name, f.Machine, libraries)
				}
				checkNotices(t, filepath.Join(root, name), root+"/usr/share/doc/haven/THIRD-PARTY-NOTICES")
			}
		})
	}
}

// TestLocalBuild follows the install page: both commands must give the files of a release. scripts/test-fresh runs
// them with sudo on a system that has only Go and make.
func TestLocalBuild(t *testing.T) {
	release := os.Getenv("HAVEN_TEST_DIST")
	if release == "" {
		t.Skip("needs the output of make dist: run make -C test packages")
	}
	t.Run("make package", func(t *testing.T) {
		dir := t.TempDir()
		shell(t, "touch "+dir+"/haven_0.0.1_amd64.deb; make -C ../../.. package DIST="+dir)
		shell(t, "cmp "+dir+"/*.deb "+release+"/apt/pool/*_$(dpkg --print-architecture).deb >&2")
		shell(t, "cmp "+dir+"/*.rpm "+release+"/yum/*.$(uname -m).rpm >&2")
	})
	t.Run("make install", func(t *testing.T) {
		installed, archive := t.TempDir(), t.TempDir()
		shell(t, "make -C ../../.. install DESTDIR="+installed)
		shell(t, "tar xf "+release+"/*-"+runtime.GOARCH+".tar.gz --strip-components=1 -C "+archive)
		shell(t, "diff -r "+installed+" "+archive+"/files >&2")
	})
}

// checkNotices checks that the notices have a licence for every module that the linker has put into the program.
func checkNotices(t *testing.T, program, file string) {
	notices, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	if len(info.Deps) == 0 {
		t.Errorf("%s names no modules", program)
	}
	for _, module := range info.Deps {
		heading := module.Path + "@" + module.Version
		if !strings.Contains(string(notices), "\n"+heading+"\n"+strings.Repeat("=", len(heading))+"\n\n--- ") {
			t.Errorf("%s contains %s, whose licence is missing from the notices", program, heading)
		}
	}
}

// TestLintian allows one error: the maintainer has no address until whoever publishes the packages sets MAINTAINER.
func TestLintian(t *testing.T) {
	if os.Getenv("HAVEN_TEST_DIST") == "" {
		t.Skip("needs the output of make dist: run make -C test packages")
	}
	machine.Need(t, "lintian")
	report := shell(t, `lintian --allow-root --fail-on none "$HAVEN_TEST_DIST"/apt/pool/*_"$(dpkg --print-architecture)".deb`)
	for line := range strings.Lines(report) {
		if strings.HasPrefix(line, "E: ") && !strings.HasPrefix(line, "E: haven: malformed-contact Maintainer") {
			t.Error(line)
		}
	}
}

// TestPackagesPrograms: the source archive builds the same programs, elsewhere and without git.
func TestPackagesPrograms(t *testing.T) {
	if os.Getenv("HAVEN_TEST_DIST") == "" {
		t.Skip("needs the output of make dist: run make -C test packages")
	}
	if shell(t, "if [ -e ../../../.git ]; then git status --porcelain; fi") != "" {
		t.Skip("the source archive lacks the uncommitted changes")
	}
	elsewhere := t.TempDir()
	shell(t, `tar -xmf "$HAVEN_TEST_DIST/haven-$(../../../scripts/version).tar.gz" --strip-components=1 -C `+elsewhere+"; make -sC "+elsewhere+" build")
	for _, name := range []string{"haven", "havend"} {
		shell(t, "cmp ../../../bin/"+name+" "+elsewhere+"/bin/"+name+" >&2")
	}
}

// checkLinks checks that the installed pages link to files that are installed too, also to the examples.
func checkLinks(t *testing.T, doc string) {
	examples := 0
	for page := range strings.FieldsSeq(shell(t, "find "+doc+" -name '*.md'")) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?:\]\(|src=")([^)#:"]+)[)#"]`).FindAllStringSubmatch(string(text), -1) {
			target := filepath.Join(filepath.Dir(page), m[1])
			if _, err := os.Stat(target); err != nil {
				t.Errorf("%s links to %s: %v", page, m[1], err)
			}
			if strings.HasPrefix(target, doc+"/examples/") {
				examples++
			}
		}
	}
	if examples < 10 {
		t.Errorf("only %d links lead to examples", examples)
	}
}

// TestPackagesInstall installs and removes Haven in each documented way, on an overlay of this
// machine's root. The scenario systemd-package does so under a running cluster.
func TestPackagesInstall(t *testing.T) {
	if os.Getenv("HAVEN_TEST_DIST") == "" {
		t.Skip("needs the output of make dist: run make -C test packages")
	}
	machine.Require(t, machine.Root)
	const overlay = `mount -t tmpfs tmpfs "$1"
cd "$1"
mkdir upper work root
mount -t overlay overlay -o lowerdir=/,upperdir=upper,workdir=work root
mount -t tmpfs tmpfs root/run
mount --rbind /dev root/dev
mount --bind -o ro "$HAVEN_TEST_DIST" root/mnt
chroot root sh -ec "$2"`
	for name, way := range map[string]struct{ install, remove string }{
		"archive": {"tar xf /mnt/*-" + runtime.GOARCH + ".tar.gz -C /run; /run/haven-*/install.sh; /run/haven-*/install.sh", "/run/haven-*/install.sh purge"},
		"apt": {"rm -f /etc/apt/sources.list.d/*; echo 'deb [trusted=yes] file:/mnt/apt stable main' >/etc/apt/sources.list; " +
			"apt-get update; apt-get install -y haven",
			"apt-get purge -y haven"},
		// rpm does not know Debian's packages, so it cannot check dependencies.
		"rpm": {"rpm -i --nodeps /mnt/yum/*.$(uname -m).rpm", "rpm -e --nodeps haven"},
	} {
		t.Run(name, func(t *testing.T) {
			script := besideOldDaemon(way.install) + way.install + "; /usr/bin/haven --version; test -x /usr/sbin/havend; getent group haven haven-read; " +
				way.remove + "; test ! -e /usr/sbin/havend; test ! -e /usr/lib/systemd/system/havend.service"
			if out, err := exec.Command("unshare", "--mount", "sh", "-ec", overlay, "sh", t.TempDir(), script).CombinedOutput(); err != nil {
				t.Errorf("%v\n%s", err, out)
			}
		})
	}
}

// besideOldDaemon returns a script which expects that an installation is refused on a member whose old daemon is stopped,
// and replaces no file. The script leaves the machine without Haven.
func besideOldDaemon(install string) string {
	return `mkdir -p /var/lib/haven; touch /var/lib/haven/haven.db
printf '#!/bin/sh\necho havend 0.5.0\n' | tee /usr/bin/haven >/usr/sbin/havend
chmod +x /usr/bin/haven /usr/sbin/havend
if (` + install + `) >/run/said 2>&1; then echo "the installation was not refused"; exit 1; fi
grep 'haven node maintenance --all' /run/said
grep -c 'echo havend' /usr/bin/haven; grep -c 'echo havend' /usr/sbin/havend; test ! -e /usr/lib/systemd/system/havend.service
rm -r /var/lib/haven /usr/bin/haven /usr/sbin/havend
`
}

func shell(t *testing.T, script string) string {
	t.Helper()
	cmd := exec.Command("bash", "-euo", "pipefail", "-c", script)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}
