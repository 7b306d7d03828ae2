// Package phases generates docs/internals/phases.md from the core's tables of transitions, and checks that the page is
// current. After a change of a table, run: go test ./test/core/phases -update
package phases
