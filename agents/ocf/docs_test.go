package ocf

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"haven/test/support/golden"
)

func TestDocsListWrappersAndRefusedAgents(t *testing.T) {
	golden.Tables(t, "../../docs/reference/agents.md", "./agents/ocf", map[string]string{
		"wrappers":       wrapperTable(),
		"refused agents": refusalTable(),
	})
}

func wrapperTable() string {
	table := "| word | parameters |\n|---|---|\n"
	for _, name := range slices.Sorted(maps.Keys(wrappers)) {
		table += golden.Row("`"+name+wrappers[name].usage+"`", codeList(wrappers[name].names))
	}
	return table
}

func refusalTable() string {
	byReason := map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(unsupportedAgents)) {
		reason := unsupportedAgents[name].reason
		byReason[reason] = append(byReason[reason], strings.TrimPrefix(name, "heartbeat:"))
	}
	table := "| agent | is refused because |\n|---|---|\n"
	for _, reason := range slices.Sorted(maps.Keys(byReason)) {
		table += golden.Row(codeList(byReason[reason]), reason)
	}
	return table
}

func codeList(names []string) string {
	return "`" + strings.Join(names, "`, `") + "`"
}
