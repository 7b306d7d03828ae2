package layout

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
)

// root is the top of the repository.
const root = "../../.."

// layers lists the top folders of the product from the bottom. Each imports only those before it.
var layers = []string{
	"internal", "problem", "config", "cluster", "checks", "agents", "fencing", "membership", "resources", "control",
	"readiness", "convert", "cmd",
}

// sourceFile is a Go file of the product that is no test.
type sourceFile struct {
	path string // from root
	text []byte
	tree *ast.File
}

func (f sourceFile) imports() []string {
	var paths []string
	for _, spec := range f.tree.Imports {
		paths = append(paths, strings.Trim(spec.Path.Value, `"`))
	}
	return paths
}

// productFiles returns the parsed files, which all tests share and must not modify.
func productFiles(t *testing.T) []sourceFile {
	t.Helper()
	files, err := parseProductOnce()
	if err != nil || len(files) == 0 {
		t.Fatalf("found %d files: %v", len(files), err)
	}
	return files
}

var parseProductOnce = sync.OnceValues(parseProduct)

func parseProduct() ([]sourceFile, error) {
	var files []sourceFile
	err := fs.WalkDir(os.DirFS(root), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		if entry.IsDir() && !isProductDir(name) {
			return fs.SkipDir
		}
		if !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return nil
		}
		text, err := os.ReadFile(path.Join(root, name))
		if err != nil {
			return err
		}
		tree, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		files = append(files, sourceFile{path: name, text: text, tree: tree})
		return err
	})
	return files, err
}

// isProductDir is false for test support, such as test and controltest, and for hidden folders.
func isProductDir(dir string) bool {
	name := path.Base(dir)
	hidden := dir != "." && strings.HasPrefix(name, ".")
	forTests := name == "testdata" || strings.HasSuffix(name, "test")
	return !hidden && !forTests && dir != "scripts" && dir != "agents/examples"
}

// within reports whether name is dir, or below it.
func within(name, dir string) bool { return strings.HasPrefix(name+"/", dir+"/") }

func layerOf(name string) int {
	return slices.IndexFunc(layers, func(layer string) bool { return within(name, layer) })
}

func TestImportsPointOneWay(t *testing.T) {
	for _, f := range productFiles(t) {
		if layerOf(f.path) < 0 {
			t.Errorf("%s: its top folder is missing from layers", f.path)
		}
		for _, imported := range f.imports() {
			dir, own := strings.CutPrefix(imported, "haven/")
			if own && (layerOf(dir) < 0 || layerOf(dir) > layerOf(f.path)) {
				t.Errorf("%s imports %s, which is not below it", f.path, imported)
			}
		}
	}
}

// eventLoop is the package that holds the core.
const eventLoop = "cmd/havend/internal/eventloop"

// trusted lists the folders that take part in a failover.
var trusted = []string{
	eventLoop, "cmd/havend/internal/configfile", "cmd/havend/internal/sdnotify", "cmd/havend/internal/logging",
	"cmd/havend/internal/units",
	"resources", "membership", "fencing", "agents", "checks", "cluster", "config", "problem", "internal",
}

func isTrusted(name string) bool {
	return slices.ContainsFunc(trusted, func(dir string) bool { return within(name, dir) })
}

func TestFailoverImportsNoAdvice(t *testing.T) {
	for _, f := range productFiles(t) {
		for _, imported := range f.imports() {
			if dir, own := strings.CutPrefix(imported, "haven/"); own && isTrusted(f.path) && !isTrusted(dir) {
				t.Errorf("%s is part of a failover, and imports %s, which is not", f.path, imported)
			}
		}
	}
}

// The core is not safe for concurrent use.
func TestOnlyTheEventLoopHoldsTheCore(t *testing.T) {
	for _, f := range productFiles(t) {
		if slices.Contains(f.imports(), "haven/cluster") && !within(f.path, eventLoop) {
			t.Errorf("%s imports the core: use cluster/api, cluster/protocol or %s", f.path, eventLoop)
		}
	}
}

// architectureSection returns the text below a heading of ARCHITECTURE.md.
func architectureSection(t *testing.T, heading string) string {
	t.Helper()
	text, err := os.ReadFile(path.Join(root, "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	_, section, found := strings.Cut(string(text), "\n## "+heading+"\n")
	if !found {
		t.Fatalf("ARCHITECTURE.md has no section %q", heading)
	}
	section, _, _ = strings.Cut(section, "\n## ")
	return section
}

func TestDocsNameTheTrustedFolders(t *testing.T) {
	section := architectureSection(t, "The folders that take part in a failover")
	var named []string
	for _, row := range regexp.MustCompile("(?m)^\\| `([^`]+)` \\|").FindAllStringSubmatch(section, -1) {
		named = append(named, row[1])
	}
	if !slices.Equal(slices.Sorted(slices.Values(named)), slices.Sorted(slices.Values(trusted))) {
		t.Errorf("ARCHITECTURE.md names %q, and the test of imports %q", named, trusted)
	}
}

func TestDocsNamePackagesToRead(t *testing.T) {
	section := architectureSection(t, "What you must read to trust a failover")
	names := regexp.MustCompile("`([^`]+)`").FindAllStringSubmatch(section, -1)
	if len(names) == 0 {
		t.Fatal("ARCHITECTURE.md names no package to read")
	}
	for _, name := range names {
		isInPackage := func(f sourceFile) bool { return path.Dir(f.path) == name[1] }
		if !slices.ContainsFunc(productFiles(t), isInPackage) {
			t.Errorf("ARCHITECTURE.md names %s, which is no package of the product", name[1])
		}
	}
}

func TestTopFoldersHaveAPackageComment(t *testing.T) {
	args := []string{"list", "-f", "{{.Name}}: {{.Doc}}"}
	for _, dir := range slices.Concat(layers, []string{"scripts", "test"}) {
		args = append(args, path.Join(root, dir))
	}
	list, err := exec.CommandContext(t.Context(), "go", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, list)
	}
	for line := range strings.Lines(string(list)) {
		if name, doc, _ := strings.Cut(line, ": "); !strings.HasPrefix(doc, "Package "+name+" ") {
			t.Errorf("%s has no package comment", name)
		}
	}
}

// A package that no other top folder imports is internal, so that no other module comes to depend on it.
func TestPackagesAreInternal(t *testing.T) {
	const format = `{{.ImportPath}} {{.Name}} {{join .Imports " "}} {{join .TestImports " "}} {{join .XTestImports " "}}`
	list, err := exec.CommandContext(t.Context(), "go", "list", "-f", format, root+"/...").Output()
	if err != nil {
		t.Fatal(err)
	}
	var libraries []string
	shared := map[string]bool{}
	for line := range strings.Lines(string(list)) {
		fields := strings.Fields(line)
		dir, name, imports := strings.TrimPrefix(fields[0], "haven/"), fields[1], fields[2:]
		if name != "main" {
			libraries = append(libraries, dir)
		}
		for _, imported := range imports {
			if other, own := strings.CutPrefix(imported, "haven/"); own && layerOf(other) != layerOf(dir) {
				shared[other] = true
			}
		}
	}
	// The built-in agents stay side by side, whoever imports them.
	isAgent := regexp.MustCompile(`^agents/(database/)?[a-z]+$`).MatchString
	for _, dir := range libraries {
		isInternal := slices.Contains(strings.Split(dir, "/"), "internal")
		isTop := slices.Contains(layers, dir)
		if layerOf(dir) >= 0 && !isTop && !isInternal && !shared[dir] && !isAgent(dir) {
			t.Errorf("%s is imported only within its top folder: move it into a folder named internal", dir)
		}
	}
}

// impure lists the standard packages that do I/O or are not deterministic.
var impure = []string{
	"net", "net/http", "os", "os/exec", "os/signal", "path/filepath", "syscall", "crypto/rand", "math/rand",
	"math/rand/v2", "log", "log/slog",
}

var clockCall = regexp.MustCompile(`\btime\.(Now|Since|Until|Sleep|After|AfterFunc|Tick|NewTimer|NewTicker)\(`)

func TestCoreIsPure(t *testing.T) {
	for _, f := range productFiles(t) {
		if !within(f.path, "cluster") {
			continue
		}
		if call := clockCall.Find(f.text); call != nil {
			t.Errorf("%s calls %s): the core gets the time from Step", f.path, call)
		}
		for _, imported := range f.imports() {
			if !coreMayImport(f.path, imported) {
				t.Errorf("%s imports %s: the core must be deterministic and do no I/O", f.path, imported)
			}
		}
	}
}

func coreMayImport(file, imported string) bool {
	host, _, _ := strings.Cut(imported, "/")
	switch {
	case within(imported, "haven/cluster"):
		return true
	case strings.HasPrefix(imported, "haven/"):
		pure := []string{"config", "problem", "internal/clock", "internal/diag", "internal/phrase"}
		return slices.Contains(pure, strings.TrimPrefix(imported, "haven/"))
	case strings.Contains(host, "."):
		isRaft := within(imported, "go.etcd.io/raft/v3") || within(imported, "google.golang.org/protobuf")
		return isRaft && within(file, "cluster/internal/consensus")
	}
	return !slices.Contains(impure, imported)
}

// rawSocket matches the ways to get a netlink socket, or to use one, other than through a netlink.Handle. The package
// functions of netlink are among them: each opens a socket, which fails when the process has no free descriptor.
var rawSocket = regexp.MustCompile(`AF_NETLINK|NetlinkRIB|\bnl\.(GetNetlinkSocketAt|Subscribe\w*|SocketHandle)\b|` +
	`\.Execute(Iter)?\(unix\.NETLINK_|\bnetlink\.(Addr|Link|Neigh|Route)(Add|Del|Get|By|List|Set|Replace|Subscribe)\w*\(`)

func TestOneNetlinkSocketWrapper(t *testing.T) {
	for _, f := range productFiles(t) {
		if use := rawSocket.Find(f.text); use != nil && !within(f.path, "internal/rawnetlink") {
			t.Errorf("%s has %q: use a netlink.Handle, or internal/rawnetlink for what that lacks", f.path, use)
		}
	}
}

func TestUnwantedDependencies(t *testing.T) {
	unwanted := map[string][]string{
		// havend runs as root, and locks its code in memory.
		"cmd/havend": {"haven/cmd/haven", "mvdan.cc/sh"},
		// Agents act on the machine, and decide nothing. Package standard links all of them.
		"agents/standard":   {"haven/cluster/api", "haven/cluster/protocol"},
		"agents/executable": {"haven/cluster"},
		// A client of the API needs neither its server nor the reader of the configuration.
		"control": {"haven/control/server", "haven/config/haventoml"},
	}
	for pattern, dirs := range unwanted {
		linked, err := exec.CommandContext(t.Context(), "go", "list", "-deps", root+"/"+pattern).Output()
		if err != nil {
			t.Fatal(err)
		}
		for name := range strings.FieldsSeq(string(linked)) {
			if slices.ContainsFunc(dirs, func(dir string) bool { return within(name, dir) }) {
				t.Errorf("%s links %s", pattern, name)
			}
		}
	}
}
