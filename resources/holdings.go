package resources

import (
	"encoding/json"
	"net/url"
	"os"
	"path/filepath"

	"haven/cluster/protocol"
)

// holdingFile is the file of a protocol.Holding in the run directory.
type holdingFile struct {
	Format int    `json:"format"` // protocol.StoreFormat
	Boot   string `json:"boot"`
	protocol.Holding
}

func holdingPath(runDir, group string) string {
	return filepath.Join(runDir, "holdings", url.PathEscape(group)+"+holding.json")
}

// SaveHolding writes a holding to the run directory, for the next daemon of this boot. If that fails, it removes the
// previous holding, which may say that a running group has stopped.
func SaveHolding(dir, boot string, h protocol.Holding) error {
	path := holdingPath(dir, h.Group)
	b, err := json.Marshal(holdingFile{Format: protocol.StoreFormat, Boot: boot, Holding: h})
	if err == nil {
		err = replaceFile(path, b)
	}
	if err != nil {
		_ = os.Remove(path) // the file may not exist
	}
	return err
}

// LoadHoldings returns the holdings that SaveHolding has written to the run directory in this boot. It leaves out
// what it cannot read: the stored log then decides. It also leaves out the holdings of a newer format.
func LoadHoldings(dir, boot string) []protocol.Holding {
	var holdings []protocol.Holding
	for _, kept := range readJSONFiles[holdingFile](filepath.Join(dir, "holdings")) {
		if kept.Boot == boot && kept.Format <= protocol.StoreFormat {
			holdings = append(holdings, kept.Holding)
		}
	}
	return holdings
}

// ForgetGroup removes a group's holding and role from the run directory. What it cannot remove stays until a reboot.
func ForgetGroup(dir, group string) {
	_ = os.Remove(holdingPath(dir, group))
	_ = os.Remove(rolePath(dir, group))
}

// readJSONFiles returns the contents of those JSON files in a directory that can be read.
func readJSONFiles[T any](dir string) []T {
	var contents []T
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".json" {
			continue
		}
		b, err := os.ReadFile(filepath.Join(dir, e.Name()))
		if err != nil {
			continue
		}
		var content T
		if err := json.Unmarshal(b, &content); err == nil {
			contents = append(contents, content)
		}
	}
	return contents
}
