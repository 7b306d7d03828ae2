package standard

import (
	"strings"
	"testing"
)

// Two MySQL servers that replicate from each other need neither storage nor Haven's replication.
func TestDualMaster(t *testing.T) {
	const nodes = "cluster = \"office\"\n[nodes]\nn1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n[groups]\n"
	for groups, isRefused := range map[string]bool{
		`db = "n1 10.0.0.100"`: false,
		`db = "n1 mysql 10.0.0.100"` + "\n[resources.mysql]\neverywhere = true": false,
		`db = { line = "n1 mysql 10.0.0.100", shared_data = true }`:             false,
		`db = "n1 mysql 10.0.0.100"`:                                            true,
	} {
		_, err := Source{File: "haven.toml", Text: nodes + groups, RunDir: t.TempDir()}.Read()
		if (err != nil) != isRefused || isRefused && !strings.Contains(err.Error(), "shared_data = true") {
			t.Errorf("%s: got %v", groups, err)
		}
	}
}
