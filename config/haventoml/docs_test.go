package haventoml

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"haven/config/configtest"
	"haven/config/consistency"
)

// TestDocsListEveryKey compares the tables of the reference with those of keys.go: both
// have the same keys, and writing a documented default changes nothing.
func TestDocsListEveryKey(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	checks, err := os.ReadFile("../../docs/reference/checks.md")
	if err != nil {
		t.Fatal(err)
	}
	const director = "[ipvs.d]\nvirtual = '10.0.0.100:80'\n"
	// In the order of the pages. %s marks the place for a key in a minimal file.
	sections := []struct {
		keys []string
		file string
	}{
		{clusterKeys.names(), "%s"},
		{nodeKeys.names(), "[nodes]\nn1 = ['10.0.0.11']\n[nodes.n2]\naddresses = ['10.0.0.12']\n%s"},
		{quorumKeys.names(), "[quorum]\n%s"},
		{groupKeys.names(), "[groups]\n[groups.g]\nline = 'n1 r'\n%s"},
		{resourceKeys.names(), "[groups]\ng = 'n1 r'\n[resources.r]\nagent = 'exec'\n%s"},
		{append(serviceCheckKeys.names(), "type"), "[checks.c]\nunit = 'u'\n%s"},
		{directorKeys.names(), director + "servers = ['10.0.0.21']\n%s"},
		{serverKeys.names(), director + "[ipvs.d.fallback]\naddress = '10.0.0.21'\n%s"},
		{deviceKeys.names(), "[fencing.f]\nagent = 'fence_apc'\ntargets = ['n1', 'n2']\n%s"},
		{watchdogKeys.names(), "[watchdog]\n%s"},
		{alertKeys.names(), "[alerts.a]\nemail = 'a@b'\n%s"},
		{checkKeys.names(), director + "servers = ['10.0.0.21']\n[ipvs.d.check]\n%s"},
	}
	table := regexp.MustCompile(`(?m)^\| key \| .*\n.*\n((?:\|.*\n)+)`)
	var tables []string
	for _, m := range table.FindAllStringSubmatch(string(text), -1) {
		tables = append(tables, m[1])
	}
	tables = append(tables, "") // the keys of a check are spread over several tables
	for _, m := range table.FindAllStringSubmatch(string(checks), -1) {
		tables[len(tables)-1] += m[1]
	}
	if len(tables) != len(sections) {
		t.Fatalf("the pages have %d tables of keys, want %d", len(tables), len(sections))
	}
	literal := regexp.MustCompile("^`(\"[^`]*\"|\\d+|true|false|\\{.*\\})`$")
	for i, s := range sections {
		digest := func(line string) string {
			return mustParse(t, configtest.CompleteFile(fmt.Sprintf(s.file+"\n", line))).Digest
		}
		var documented []string
		for line := range strings.Lines(tables[i]) {
			cells := strings.Split(strings.TrimPrefix(line, "| "), " | ")
			someTypesOnly := len(cells) == 4 // key, types, default, meaning
			for key := range strings.SplitSeq(strings.ReplaceAll(cells[0], "`", ""), ", ") {
				documented = append(documented, key)
				if m := literal.FindStringSubmatch(cells[1]); m != nil && !someTypesOnly && digest(key+" = "+m[1]) != digest("") {
					t.Errorf("the default of %s is not the documented %s", key, m[1])
				}
			}
		}
		if !slices.Equal(sortedSet(documented), sortedSet(s.keys)) {
			t.Errorf("the reference has %v\nkeys.go has %v", documented, s.keys)
		}
	}
	// These have a heading, or are described in the row of the key they belong to.
	for _, key := range slices.Concat(sectionNames, hookKeys.names(), groupHookKeys.names(),
		[]string{"interface", "id", "interval", "timeout", "check", "weight"}) {
		if !regexp.MustCompile(`(?m)(^\| .*\b` + key + `\b|^## .*\[` + key + `[\].])`).Match(text) {
			t.Errorf("docs/reference/configuration.md does not mention %s", key)
		}
	}
}

// TestDocsSamplesLoad: every TOML file in etc loads without mistakes or warnings.
func TestDocsSamplesLoad(t *testing.T) {
	n := 0
	err := filepath.WalkDir("../../etc", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(path, ".toml") {
			return err
		}
		n++
		l, err := Load(path)
		if err != nil {
			t.Errorf("%v", err)
			return nil
		}
		configtest.SetTraits(&l.Cluster)
		mistakes, warnings := consistency.DefaultRequires(&l.Cluster, l.At)
		if all := slices.Concat(l.Warnings, mistakes, warnings); len(all) > 0 {
			t.Errorf("%v", all)
		}
		return nil
	})
	if err != nil || n == 0 {
		t.Fatalf("%d samples: %v", n, err)
	}
}
