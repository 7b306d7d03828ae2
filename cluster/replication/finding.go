package replication

import (
	"slices"
	"time"

	"haven/internal/phrase"
	"haven/problem"
)

// MaxFindings bounds Report.Findings, which travel in heartbeats. The most serious ones are kept.
const MaxFindings = 8

// A finding is a problem in the configuration or state of a server that otherwise works. Findings are only reported,
// and affect no decision of the cluster. The code says what a finding means for a failover.
//
// In a Report, the Headline of a finding is a short clause that can be followed by "on NODE", and may be empty. Cause
// says what is wrong and with which consequence, and has no figure that changes with every write. Part identifies the
// finding. Fix is to be run on the server's node, and does not name that node.
var (
	Advisory = problem.Declare("database-advisory", problem.Kind{
		Meaning: "A database server needs attention, but the fault does not affect a failover.",
		Advice:  "Follow the fix that `haven status` shows for the server.",
	})
	Degrades = problem.Declare("database-degrades", problem.Kind{
		Meaning: "A database works now, but may not work in the same way after a failover or a restart, for example because a " +
			"setting differs between the servers.",
		Advice:            "Follow the fix that `haven status` shows, on the node that it names.",
		EndangersFailover: true,
	})
	BreaksFailover = problem.Declare("database-breaks-failover", problem.Kind{
		Meaning: "A database server has a fault or a setting that would keep it from being promoted, or from working as the " +
			"primary.",
		Advice:            "Follow the fix that `haven status` shows, on the node that it names. See [replicated databases](databases.md).",
		EndangersFailover: true,
	})
	LosesWrites = problem.Declare("database-loses-writes", problem.Kind{
		Meaning: "A database server has a setting or a fault with which a failover can lose writes that were already acknowledged " +
			"to clients.",
		Advice:            "Follow the fix that `haven status` shows, on the node that it names. See [replicated databases](databases.md).",
		EndangersFailover: true,
	})
)

// VolatileTables is a finding about the database, and not about one server. An acknowledgement outlasts a failover,
// during which no primary reports the finding.
var VolatileTables = problem.Declare("database-volatile-tables", problem.Kind{
	Meaning: "A database has tables that a failover empties, such as unlogged tables, or tables without transactions that a " +
		"crash can damage.",
	Advice: "Convert the tables as `haven status` describes. If you can afford to lose their rows, acknowledge the problem.",
	Hold:   time.Hour,
})

// MemoryTables is a finding of the primary. Unlike other volatile tables, MEMORY tables do harm even if the rows are
// expendable.
var MemoryTables = problem.Declare("database-memory-tables", problem.Kind{
	Meaning: "A MariaDB or MySQL database has MEMORY tables. A restart empties these tables on a replica, and their next " +
		"change then stops replication. Haven refuses to copy the database while they exist.",
	Advice: "On the primary, convert each MEMORY table with `ALTER TABLE … ENGINE = InnoDB`.",
})

// ConfigurationError is the Headline of an error in a server's configuration files.
const ConfigurationError = "the server's configuration has an error"

// Endangers reports whether a finding withdraws the promise of a failover without loss.
func Endangers(f problem.Problem) bool { return f.Code.Kind().EndangersFailover }

// SortFindings puts the most serious findings first.
func SortFindings(findings []problem.Problem) {
	ascending := []problem.Code{Degrades, BreaksFailover, LosesWrites}
	slices.SortStableFunc(findings, func(a, b problem.Problem) int {
		return slices.Index(ascending, b.Code) - slices.Index(ascending, a.Code)
	})
}

// completeFinding adds the subject, the level and a headline with the node's name to a finding from a Report. If a
// failover may fail or lose writes, the headline says so instead of naming the cause.
func completeFinding(f problem.Problem, group, node string) problem.Problem {
	f.Subject = problem.Subject{Group: group, Node: node, Part: f.Part}
	f.Level = problem.Warn
	switch {
	case f.Code == VolatileTables:
		f.Node = ""
	case f.Code == LosesWrites:
		f.Headline = "a failover can lose acknowledged writes because of a problem on " + node
	case f.Code == BreaksFailover:
		f.Headline = "a failover may not work because of a problem on " + node
	case f.Headline != "":
		f.Headline += " on " + node
	case f.Code == Degrades:
		f.Headline = "a problem on " + node + " can affect the database after a failover"
	default:
		f.Headline = "the server on " + node + " needs attention"
	}
	return f
}

// CopyCommand returns the Report.Fix for a server that needs a new copy of the data. The command also does the work of
// PrepareCommand.
func CopyCommand(group string) string { return "haven database copy " + phrase.Shell(group) }

// PrepareCommand returns the Fix for the settings that Haven can write itself.
func PrepareCommand(group string) string { return "haven database prepare " + phrase.Shell(group) }
