package layout

import (
	"os"
	"path"
	"regexp"
	"testing"
)

// unpinnedReaders says why a folder that decodes JSON needs no samples of its own.
var unpinnedReaders = map[string]string{
	"agents/drbd/volume":            "cmd/havend/daemon pins its calls",
	"agents/filesystem":             "the same executable has written it",
	"cluster/protocol":              "cluster pins it",
	"cmd/haven":                     "control pins it",
	"internal/nodefile":             "each of its callers pins its own records",
	"internal/child":                "the same executable has written it",
	"cmd/havend/internal/incidents": "cmd/havend/daemon pins it",
	"cmd/havend/internal/keys":      "cmd/havend/daemon pins it",
	"config/redact":                 "it has just written it",
	"readiness/internal/sandbox":    "the same executable has written it",
	"readiness/diagnosis":           "control pins a diagnosis, and the facts are a map of strings",
	"control/server":                "control pins it",
	"agents/ipvs/director/ipvs":     "it is a map of strings",
	"internal/disk":                 "the same executable has written it",
	"readiness/rehearsal":           "the same executable has written it",
}

// In a rolling upgrade, another version may have written what a package decodes.
func TestFormatsArePinned(t *testing.T) {
	decodes := regexp.MustCompile(`json\.(Unmarshal|NewDecoder)\(|\.ReadJSON\[`)
	for _, f := range productFiles(t) {
		needsSamples := decodes.Match(f.text)
		for dir := range unpinnedReaders {
			needsSamples = needsSamples && !within(f.path, dir)
		}
		_, err := os.Stat(path.Join(root, path.Dir(f.path), "pinned_test.go"))
		if needsSamples && err != nil {
			t.Errorf("%s decodes JSON: add a pinned_test.go (go doc ./test/repository/pinned), or a reason to unpinnedReaders", f.path)
		}
	}
}
