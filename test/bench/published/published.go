// Package published keeps a benchmark's results in a JSON file, and its tables on a page. Paths are relative to the top
// of the repository. Only one program may update a page at a time.
package published

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"
)

// Page is the benchmarks' page, which shows the detailed results.
const Page = "test/bench/README.md"

// NotMeasured is the text of a cell without a result.
const NotMeasured = "not measured"

// Tables has the generated parts of a page in Markdown, by the command that measures them. On the page, two comments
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
			return "", fmt.Errorf("the page lacks the lines that enclose a table: %q and %q", begin, end)
		}
		page = before + begin + "\n" + table + "\n" + end + after
	}
	return page, nil
}

// Update puts the tables into the file of a page.
func (t Tables) Update(file string) error {
	page, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	updated, err := t.Insert(string(page))
	if err != nil {
		return fmt.Errorf("update %s: %w", file, err)
	}
	return os.WriteFile(file, []byte(updated), 0o644)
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

// Write replaces a file of results, and puts their tables on [Page].
func Write(file string, results any, tables Tables) error {
	encoded, err := json.MarshalIndent(results, "", "\t")
	if err != nil {
		return err
	}
	return errors.Join(os.WriteFile(file, append(encoded, '\n'), 0o644), tables.Update(Page))
}
