package codes

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	_ "haven/cmd/haven/root"
	_ "haven/cmd/havend/daemon"
	"haven/config"
	"haven/problem"
)

var update = flag.Bool("update", false, "rewrite the table of the page")

const (
	page   = "../../docs/reference/problems.md"
	header = "| code | meaning | alert after | endangers a failover |\n|---|---|---|---|\n"
)

func TestPageListsEveryCode(t *testing.T) {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	introduction, listed, _ := strings.Cut(string(text), header)
	var table strings.Builder
	for _, code := range problem.Codes() {
		kind := code.Kind()
		endangers := ""
		if kind.EndangersFailover {
			endangers = "yes"
		}
		fmt.Fprintf(&table, "| `%s` | %s | %s | %s |\n", code, kind.Meaning, delayOf(kind), endangers)
	}

	if *update {
		if err := os.WriteFile(page, []byte(introduction+header+table.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if listed != table.String() {
		t.Errorf("%s is out of date: run go test ./test/codes -update", page)
	}
}

func delayOf(kind problem.Kind) string {
	switch kind.Delay {
	case 0:
		return ""
	case problem.AtOnce:
		return "at once"
	}
	return config.FormatDuration(kind.Delay)
}
