package replication

import (
	"strings"

	"haven/problem"
)

// EmptiedPart begins the Subject.Part of the finding VolatileTables if any stop of the primary empties the tables.
const EmptiedPart = "emptied"

// NamesEmptiedTables reports whether the Output of a finding names tables that a restart or a move can empty.
func NamesEmptiedTables(f problem.Problem) bool {
	return f.Code == MemoryTables || f.Code == VolatileTables && strings.HasPrefix(f.Part, EmptiedPart)
}
