package changeover

import (
	"os"
	"path/filepath"
	"testing"
)

// The preflight accepts a node's file only if it is the one that was converted for that node.
func TestFileOfEachNode(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haresources")
	if err := os.WriteFile(path, []byte("# the shop\nn1  10.0.0.100 nginx # web\n\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const same, other = "n1 10.0.0.100 nginx", "n1 10.0.0.100 loopback nginx"
	for name, test := range map[string]struct {
		files   []File
		refused bool // on n2
	}{
		"one file for all":       {[]File{{"", path, same}}, false},
		"a line for the peer":    {[]File{{"", path, same + "\nucast eth0 10.0.0.12"}}, false},
		"n2 was not given":       {[]File{{"", path, other}}, true},
		"its own":                {[]File{{"", path, other}, {"n2", path, same}}, false},
		"swapped":                {[]File{{"n1", path, same}, {"n2", path, other}}, true},
		"only n1 includes it":    {[]File{{"n1", path + ".d", same}}, false},
		"it is at another place": {[]File{{"n2", path + ".d", same}}, true},
	} {
		args := OldManager{Files: test.files}.fileArguments(&pair(nil, nil).Cluster)
		if problems := CheckFile(args[0], "n2"); len(args) != 1 || (len(problems) > 0) != test.refused {
			t.Errorf("%s: %s: %v", name, args, problems)
		}
	}
}
