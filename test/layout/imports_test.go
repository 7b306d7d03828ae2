package layout

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// root is the top of the repository.
const root = "../.."

// mayImport lists the parts of Haven that each part may import. A part is a directory,
// including its subdirectories that have no entry of their own. Imports within a part are
// always allowed. Imports point one way: in particular, cluster and agents do not import
// each other.
var mayImport = map[string][]string{
	"config":                {"process", "network"},
	"cluster":               {"config", "cluster/placement", "cluster/replication"},
	"cluster/placement":     {"config"},
	"cluster/replication":   {"config"},
	"process":               {},
	"network":               {},
	"internal/version":      {},
	"internal/instance":     {},
	"membership":            {"config", "cluster", "process", "internal/echo", "network"},
	"agents":                {"config", "cluster/replication", "process", "network", "director/ipvs", "director/realserver"},
	"resources":             {"config", "cluster", "agents", "checks", "network", "process"},
	"fencing":               {"config", "cluster", "process"},
	"checks/needs":          {"config", "cluster", "cluster/replication", "process", "checks", "network"},
	"director":              {"config", "cluster", "process", "checks", "director/ipvs", "director/status", "network"},
	"control":               {"process", "config", "cluster", "director/status", "control/health"},
	"control/health":        {"config", "cluster", "cluster/placement", "cluster/replication", "director/status"},
	"membership/invitation": {"config", "process"},
	"control/alerts":        {"config", "cluster", "process", "director"},
	"control/metrics":       {"cluster", "control/health", "control/alerts", "checks", "director/status"},
	"control/page":          {"config", "cluster", "cluster/placement", "cluster/replication", "control", "control/health", "director/status"},
	"cmd/haven/drill":       {"config", "cluster", "control", "control/health"},
	"cmd/haven/drbdhandler": {"config", "cluster", "agents", "process", "control", "control/health"},
	"cmd/haven/supervisor":  {"cluster", "internal/instance", "control", "process"},
	"membership/rotation":   {"config"},
	"membership/rpc":        {},
	"control/doctor":        {"config", "process", "control", "control/health", "network"},
	// The director's subpackages import neither each other nor cluster.
	"checks":              {"config", "process", "internal/echo", "network"},
	"director/ipvs":       {"config", "network"},
	"director/realserver": {"process", "network"},
	// The CLI shows server health without linking the database and LDAP clients of
	// checks.
	"director/status": {"config"},
	// checks also uses the ping sockets, so they must not depend on cluster.
	"internal/echo": {},
	// Only haven has these converters; see TestDaemonHasNoConverters.
	"convert/keepalived": {"config", "process", "network"},
	"convert/pacemaker":  {"config", "process", "agents"},
	"cmd/haven": {"config", "convert/keepalived", "convert/pacemaker", "cluster", "cluster/placement", "cluster/replication",
		"agents", "process", "resources", "fencing",
		"director/realserver", "control", "control/health", "director/status", "control/doctor",
		"membership/invitation", "internal/version", "internal/instance", "cmd/haven/drill", "cmd/haven/drbdhandler", "cmd/haven/supervisor", "network"},
}

// unruled lists the directories that may import any part: havend wires the parts together,
// and the others test and show them.
var unruled = []string{"cmd/havend", "scripts", "test"}

// part returns the part that dir belongs to: its longest prefix in mayImport, or else its
// first element.
func part(dir string) string {
	for at := dir; at != "."; at = path.Dir(at) {
		if _, ok := mayImport[at]; ok {
			return at
		}
	}
	first, _, _ := strings.Cut(dir, "/")
	return first
}

// pure lists the external modules that the core may import.
var pure = []string{"go.etcd.io/raft/v3", "google.golang.org/protobuf"}

// impure lists the standard packages that the core must not import, because they do I/O or
// are not deterministic.
var impure = []string{
	"net", "net/http", "os", "os/exec", "os/signal", "path/filepath", "syscall", "crypto/rand", "math/rand",
	"math/rand/v2", "log", "log/slog",
}

var clock = regexp.MustCompile(`\btime\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker)\(`)

func TestImportsPointOneWay(t *testing.T) {
	checked := map[string]int{}
	err := filepath.WalkDir(root, func(file string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() {
			if name := entry.Name(); file != root && strings.HasPrefix(name, ".") || name == "testdata" {
				return filepath.SkipDir
			}
			return nil
		}
		relative, err := filepath.Rel(root, file)
		if err != nil {
			return err
		}
		dir := path.Dir(filepath.ToSlash(relative))
		from := part(dir)
		if !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return nil
		}
		allowed, ruled := mayImport[from]
		if !ruled {
			if !slices.ContainsFunc(unruled, func(d string) bool { return strings.HasPrefix(dir+"/", d+"/") }) {
				t.Errorf("%s: mayImport has no entry for %s", relative, dir)
			}
			return nil
		}
		checked[from]++
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		core := dir == "cluster" || dir == "cluster/placement"
		if text, _ := os.ReadFile(file); core && clock.Match(text) {
			t.Errorf("%s calls %s): the core gets the time from Step", relative, clock.Find(text))
		}
		for _, spec := range parsed.Imports {
			name, err := strconv.Unquote(spec.Path.Value)
			if err != nil {
				return err
			}
			module, own := strings.CutPrefix(name, "haven/")
			first, _, _ := strings.Cut(name, "/")
			switch {
			case own:
				if to := part(module); to != from && !slices.Contains(allowed, to) {
					t.Errorf("%s imports %s; %s may import only %v", relative, name, from, allowed)
				}
			case core && strings.Contains(first, ".") && !strings.HasPrefix(relative, "cluster/raft") && relative != "cluster/seal.go":
				t.Errorf("%s imports %s; only raft*.go and seal.go may import external modules", relative, name)
			case core && strings.Contains(first, "."):
				if !slices.ContainsFunc(pure, func(m string) bool { return name == m || strings.HasPrefix(name, m+"/") }) {
					t.Errorf("%s imports %s; the core may import only %v and the standard library", relative, name, pure)
				}
			case core && slices.Contains(impure, name):
				t.Errorf("%s imports %s: the core must be deterministic and do no I/O", relative, name)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for each := range mayImport {
		if checked[each] == 0 {
			t.Errorf("no file of %s was checked", each)
		}
	}
}

// TestDaemonHasNoConverters: havend runs as root, and keeps its code in memory. It reads only Heartbeat's files in place.
func TestDaemonHasNoConverters(t *testing.T) {
	linked, err := exec.CommandContext(t.Context(), "go", "list", "-deps", root+"/cmd/havend").Output()
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"haven/convert/keepalived", "haven/convert/pacemaker", "mvdan.cc/sh"} {
		if strings.Contains(string(linked), name) {
			t.Errorf("havend links %s", name)
		}
	}
}

// TestPicture: the package diagram in docs/internals/code.md shows every part above the parts that
// it may import.
func TestPicture(t *testing.T) {
	text, err := os.ReadFile(root + "/docs/internals/code.md")
	if err != nil {
		t.Fatal(err)
	}
	_, picture, _ := strings.Cut(string(text), "\n## The packages\n")
	picture, _, _ = strings.Cut(picture, "└")
	layers, layer := map[string]int{}, 0
	for line := range strings.Lines(picture) {
		if strings.HasPrefix(line, "├") {
			layer++
		} else if strings.HasPrefix(line, "│") {
			layers[strings.Fields(line)[1]] = layer
		}
	}
	for from, parts := range mayImport {
		if _, there := layers[from]; !there {
			t.Errorf("%s is missing from the diagram", from)
		}
		for _, to := range parts {
			if layers[to] <= layers[from] {
				t.Errorf("%s may import %s, which is not below it", from, to)
			}
		}
	}
	for each := range layers {
		if _, ruled := mayImport[each]; !ruled && !slices.Contains(unruled, each) {
			t.Errorf("the diagram shows an unknown part %s", each)
		}
	}
}
