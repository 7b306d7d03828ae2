package resources

import (
	"net/url"
	"path/filepath"

	"haven/cluster/protocol"
	"haven/internal/nodefile"
)

// holdingFile is the file of a protocol.Holding in the run directory.
type holdingFile struct {
	Format int    `json:"format"` // protocol.StoreFormat
	Boot   string `json:"boot"`
	protocol.Holding
}

func holdingRecord(runDir, group string) nodefile.File {
	return runFile(filepath.Join(runDir, "holdings", url.PathEscape(group)+"+holding.json"))
}

// SaveHolding writes a holding to the run directory, for the next daemon of this boot. If that fails, it removes the
// previous holding, which may say that a running group has stopped.
func SaveHolding(dir, boot string, h protocol.Holding) error {
	file := holdingRecord(dir, h.Group)
	err := file.WriteJSON(holdingFile{Format: protocol.StoreFormat, Boot: boot, Holding: h})
	if err != nil {
		_ = file.Remove() // report the original error
	}
	return err
}

// LoadHoldings returns the holdings that SaveHolding has written to the run directory in this boot. It leaves out
// what it cannot read: the stored log then decides. It also leaves out the holdings of a newer format.
func LoadHoldings(dir, boot string) []protocol.Holding {
	var holdings []protocol.Holding
	all, _ := readRunFiles[holdingFile](filepath.Join(dir, "holdings"))
	for _, kept := range all {
		if kept.Boot == boot && kept.Format <= protocol.StoreFormat {
			holdings = append(holdings, kept.Holding)
		}
	}
	return holdings
}

// ForgetGroup removes a group's holding and role from the run directory. What it cannot remove stays until a reboot.
func ForgetGroup(dir, group string) {
	_ = holdingRecord(dir, group).Remove()
	_ = roleRecord(dir, group).Remove()
}
