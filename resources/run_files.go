package resources

import (
	"errors"
	"os"
	"path/filepath"

	"haven/internal/nodefile"
)

// runFile returns a record below the run directory, for the next daemon of this boot.
func runFile(path string) nodefile.File { return nodefile.Volatile(path).WithDir(0o700) }

// readRunFiles returns the records in a directory, which need not exist. The error names the records that are damaged
// or cannot be read; the others are still returned.
func readRunFiles[T any](dir string) ([]T, error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	var records []T
	for _, e := range entries {
		if filepath.Ext(e.Name()) != ".json" {
			continue // a killed daemon has not finished this write
		}
		r, readErr := runFile(filepath.Join(dir, e.Name())).ReadJSON[T]()
		if readErr == nil {
			records = append(records, r)
		}
		err = errors.Join(err, readErr)
	}
	return records, err
}
