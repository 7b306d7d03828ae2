// Package published keeps a benchmark's results in a JSON file, and its tables on the benchmarks' page. Paths are
// relative to the top of the repository. Only one program may update the page at a time.
package published

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
)

// Page is the file that shows the results.
const Page = "test/bench/README.md"

// NotMeasured is the text of a cell without a result.
const NotMeasured = "not measured"

// Tables has the generated parts of the page in Markdown, by the command that measures them. On the page, two comments
// with that command enclose each part.
type Tables map[string]string

// Insert returns the text of the page with these tables. It fails if the page has no place for one of them.
func (t Tables) Insert(page string) (string, error) {
	for command, table := range t {
		begin := "<!-- " + command + " writes from here. -->\n"
		end := "<!-- " + command + " writes up to here. -->\n"
		before, rest, begins := strings.Cut(page, begin)
		_, after, ends := strings.Cut(rest, end)
		if !begins || !ends {
			return "", fmt.Errorf("%s lacks the lines that enclose a table: %q and %q", Page, begin, end)
		}
		page = before + begin + "\n" + table + "\n" + end + after
	}
	return page, nil
}

// Read decodes a file of results, which must exist.
func Read[T any](file string) (results T, err error) {
	encoded, err := os.ReadFile(file)
	if err != nil {
		return results, err
	}
	if err := json.Unmarshal(encoded, &results); err != nil {
		return results, fmt.Errorf("read %s: %w", file, err)
	}
	return results, nil
}

// Write replaces a file of results, and puts their tables on the page.
func Write(file string, results any, tables Tables) error {
	encoded, err := json.MarshalIndent(results, "", "\t")
	if err != nil {
		return err
	}
	page, err := os.ReadFile(Page)
	if err != nil {
		return err
	}
	updated, err := tables.Insert(string(page))
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(file, append(encoded, '\n'), 0o644), os.WriteFile(Page, []byte(updated), 0o644))
}
