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

	"haven/config"
	"haven/config/consistency"
	"haven/config/internal/configtest"
)

// TestKeysAreDocumented compares the tables of the reference with those of keys.go: both
// have the same keys, and writing a documented default changes nothing.
func TestKeysAreDocumented(t *testing.T) {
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

// TestWhatHappens checks the tables under "Failover behavior". Each
// combination of settings appears once, and is refused or warned about as documented.
func TestWhatHappens(t *testing.T) {
	text, err := os.ReadFile("../../docs/reference/configuration.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(text), "\n## Failover behavior\n")
	two, more, found := strings.Cut(section, "\n**Three votes or more")
	more, _, ok := strings.Cut(more, "\n### While a voter is absent")
	if !found || !ok {
		t.Fatal("the section lacks one of its three tables")
	}
	// words returns the backquoted words of a cell. If there are none, it returns all.
	words := func(cell string, all ...string) []string {
		var words []string
		for _, m := range regexp.MustCompile("`(\\w+)`").FindAllStringSubmatch(cell, -1) {
			words = append(words, m[1])
		}
		if words == nil {
			return all
		}
		return words
	}
	rows := func(table string) [][]string {
		var rows [][]string
		for _, line := range regexp.MustCompile("(?m)^\\| `.*$").FindAllString(table, -1)[1:] { // skip the header
			rows = append(rows, strings.Split(strings.Trim(line, "| "), " | "))
		}
		return rows
	}
	seen := map[string]bool{}
	try := func(row []string, name, file string) {
		t.Helper()
		if seen[name] {
			t.Errorf("%s appears twice", name)
		}
		seen[name] = true
		all := strings.Join(row, " | ")
		refused, warned := strings.Contains(all, "| refused"), strings.Contains(all, "warned about")
		l, err := Parse(name, []byte(configtest.CompleteFile(file)))
		var warnings config.Problems
		if err == nil {
			configtest.SetTraits(&l.Cluster)
			var mistakes config.Problems
			mistakes, warnings = consistency.DefaultRequires(&l.Cluster, l.At)
			err = mistakes.Err()
			warnings = append(warnings, l.Warnings...)
		}
		if (err != nil) != refused || !refused && (len(warnings) > 0) != warned {
			t.Errorf("%s\n%s\nerror: %v\nwarnings: %v", strings.Join(row, " | "), file, err, warnings)
		}
	}
	for _, row := range rows(two) {
		if row[2] == "" || row[1] == "" {
			t.Fatalf("%q", row)
		}
		for _, twoNode := range words(row[0]) {
			for _, requires := range words(row[1], "nothing", "quorum", "fencing") {
				for _, noQuorum := range words(row[2], "stop", "freeze", "ignore") {
					file := fmt.Sprintf("[quorum]\ntwo_node = %q\nno_quorum = %q\n[groups]\nweb = { line = \"n1 10.0.0.100\", requires = %q }\n",
						twoNode, noQuorum, requires)
					if twoNode == "fence" || requires == "fencing" {
						file += "[fencing.pdu]\nagent = \"fence_apc\"\ntargets = [\"n1\", \"n2\"]\n"
					}
					try(row, strings.Join([]string{twoNode, requires, noQuorum}, "/"), file)
				}
			}
		}
	}
	if len(seen) != 27 {
		t.Errorf("%d of 27 combinations for two nodes", len(seen))
	}
	clear(seen)
	for _, row := range rows(more) {
		requires := words(row[0])[0]
		for _, noQuorum := range words(row[1]) {
			file := fmt.Sprintf("[quorum]\nno_quorum = %q\n", noQuorum)
			line, kind := "n1 10.0.0.100 drbddisk::r0", row[0]
			switch {
			case requires == "nothing", strings.Contains(kind, "only VIPs"):
				line = "n1 10.0.0.100"
			case strings.Contains(kind, "no required watchdog"):
				line = "n1 10.0.0.100 nginx"
			case strings.Contains(kind, "watchdog"):
				file += "[watchdog]\n"
			}
			if requires == "fencing" {
				agent := "fence_apc"
				if strings.Contains(kind, "`watchdog`") {
					agent = "watchdog"
				}
				file += fmt.Sprintf("[fencing.all]\nagent = %q\ntargets = [\"n1\", \"n2\"]\n", agent)
			}
			file += "[nodes]\nn1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\nw1 = { addresses = [\"10.0.0.13\"], witness = true }\n"
			file += fmt.Sprintf("[groups]\nweb = { line = %q, requires = %q }\n", line, requires)
			if strings.Contains(row[2], "storage: refused") {
				row[2] = "others (warned about)"
			}
			try(row, kind+"/"+noQuorum, file)
		}
	}
	if len(seen) != 14 {
		t.Errorf("%d of 14 combinations for three votes", len(seen))
	}
}

// TestSamples: every TOML file in etc loads without mistakes or warnings.
func TestSamples(t *testing.T) {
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
