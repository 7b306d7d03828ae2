package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"haven/cluster/api"
	"haven/cluster/placement"
	"haven/cluster/replication"
	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

var (
	noReplica = problem.Declare("database-no-replica", problem.Kind{
		Meaning: "The primary of a database has no replica that is in sync, so the database cannot fail over.",
		Advice: "Run `haven database` to see why each replica is not in sync, and follow the fix that `haven status` shows. See " +
			"[replicated databases](databases.md).",
		Delay:             problem.CritDelay,
		Hold:              shortHold,
		EndangersFailover: true,
	})
	commitsWaiting = problem.Declare(api.ProblemCommitsWaiting, problem.Kind{
		Meaning: "The primary of a database is waiting for a replica to confirm its commits, so clients that write are blocked.",
		Advice: "Run `haven database` to see the state of the replicas, and bring one of them back. See [replicated " +
			"databases](databases.md).",
	})
	serverUnhealthy = problem.Declare("database-server-unhealthy", problem.Kind{
		Meaning: "A database server has an error, is disconnected from its primary, is lagging behind, or is receiving a new copy " +
			"of the data.",
		Advice: "Wait if the server is being copied or is catching up. Otherwise run `haven doctor` on its node, and read the " +
			"server's log.",
	})
	rolesChanged = problem.Declare("database-roles-changed", problem.Kind{
		Meaning: "During maintenance, the primary of a database has stopped accepting writes, or another server was promoted " +
			"manually. Haven does not intervene while the group is in maintenance or unmanaged.",
		Advice: "When your work is finished, end the maintenance with the command that the status shows. Writes to a manually " +
			"promoted server do not reach the cluster's primary, so save them first if you need them.",
	})
)

// lagLimit is the lag at which a synchronous replica is a problem. Such a replica has every write, but must apply them
// all before taking over. An asynchronous replica has a limit of its own, max_lag.
const lagLimit = 10 * time.Second

// serverFault is what is wrong with one server of a database.
type serverFault struct {
	node             string // set by serverFaults
	text, cause, fix string
	offline          bool // the server's node is absent, which is a problem of that node
	transient        bool // the fault should end by itself within seconds, as after a move
	output           api.Output
}

func (f serverFault) String() string { return f.text + detail(oneLine(f.cause)) }

// assessDatabase reports what keeps a running database from having a primary with all replicas in sync.
// A primary without a replica is reported together with the first cause, so that one fault makes one problem.
func (a *assessment) assessDatabase(g api.GroupStatus) {
	a.assessLocalData(g)
	d := g.Database
	if d == nil || g.State != api.GroupRunning || !a.status.Quorum {
		return
	}
	if a.manualRoleChanges(g) {
		return
	}
	faults := serverFaults(a.status, g)
	if level, text := RateExposure(g); level != problem.OK {
		first := serverFault{fix: "haven database " + phrase.Shell(g.Name)}
		if len(faults) > 0 {
			first, faults = faults[0], faults[1:]
		}
		code := noReplica
		if level == problem.Crit {
			code = commitsWaiting
		}
		a.report(problem.Problem{
			Code:     code,
			Level:    level,
			Headline: headline("%s: %s", g.Name, text),
			Cause:    first.String(),
			Output:   first.output,
			Fix:      first.fix,
		})
	}
	for _, f := range faults {
		if !f.offline {
			a.report(problem.Problem{
				Code:     serverUnhealthy,
				Node:     f.node,
				Level:    problem.Warn,
				Headline: headline("%s: %s", g.Name, f.text),
				Cause:    f.cause,
				Output:   f.output,
				Fix:      f.fix,
			})
		}
	}
	a.assessFindings(g)
}

// manualRoleChanges reports unmanaged servers whose roles differ from those in the cluster's log.
// It returns whether there are any; the database's other faults are then only consequences.
func (a *assessment) manualRoleChanges(g api.GroupStatus) (found bool) {
	for _, x := range g.Database.Servers {
		on := g
		on.Owner = x.Node
		reason, undo := a.unmanagedReason(on)
		p := problem.Problem{
			Code:     rolesChanged,
			Node:     x.Node,
			Level:    problem.Crit,
			Headline: headline("%s: the primary on %s is not accepting writes", g.Name, x.Node),
		}
		switch {
		case reason == "":
			continue
		case x.Node != g.Owner && x.Role == replication.RolePrimary:
			p.Headline = headline("%s: the server on %s was promoted manually", g.Name, x.Node)
			p.Impact = fmt.Sprintf("its writes do not reach the cluster's primary on %s", g.Owner)
		case x.Node == g.Owner && x.Role == replication.RoleStopped:
			p.Cause = "the server is stopped"
		case x.Node == g.Owner && (x.Role == replication.RoleDetached || x.Role == replication.RoleReplica):
			p.Cause = "the server is read-only after a restart"
		default:
			continue
		}
		p.Cause = lines(p.Cause, notRecovered(reason))
		p.Fix = undo
		a.report(p)
		found = true
	}
	return found
}

func notRecovered(reason string) string { return "Haven does not intervene, because " + reason }

// faultyServer reports whether a node's replica of a group's database has a fault, which is reported separately.
func (a *assessment) faultyServer(group, node string) bool {
	for _, g := range a.status.Groups {
		runsElsewhere := g.State == api.GroupRunning && g.Owner != node
		if g.Name != group || g.Database == nil || !runsElsewhere {
			continue
		}
		for _, x := range g.Database.Servers {
			if x.Node == node && replicaFault(g, x).text != "" {
				return true
			}
		}
	}
	return false
}

// RateExposure rates the Exposure of a running database.
func RateExposure(g api.GroupStatus) (problem.Level, string) {
	switch d := g.Database; {
	case d.Exposure == api.ExposureWaiting:
		return problem.Crit, fmt.Sprintf("commits on %s are waiting for a replica", g.Owner)
	case d.Exposure == api.ExposureAlone && len(d.Servers) > 1:
		return problem.Warn, fmt.Sprintf("the primary on %s has no replica in sync and cannot fail over", g.Owner)
	case d.Exposure == "":
		return problem.Warn, fmt.Sprintf("the replication state of the primary on %s is not known yet", g.Owner)
	}
	return problem.OK, ""
}

// serverFaults returns the faults of a running database: the primary's first, since the replicas' faults may be
// consequences, and the faults of absent nodes last.
func serverFaults(s api.Status, g api.GroupStatus) []serverFault {
	var primary, replicas, offline []serverFault
	for _, x := range g.Database.Servers {
		n, _ := s.FindNode(x.Node)
		switch {
		case x.Node == g.Owner && x.Error != "":
			primary = append(primary, reportedFault(x, "primary"))
		case x.Node == g.Owner && x.Role != replication.RolePrimary:
			primary = append(primary, serverFault{text: "the primary on " + x.Node + " is not responding", fix: serverLogHint(x), transient: true})
		case x.Node == g.Owner:
		case !n.IsPresent():
			offline = append(offline, serverFault{text: "the replica on " + x.Node + " is offline", offline: true,
				fix: "bring " + x.Node + " back online; its replica then catches up, unless it needs a new copy"})
		default:
			if f := replicaFault(g, x); f.text != "" {
				f.node = x.Node
				replicas = append(replicas, noteUnmanaged(s, g, n, x, f))
			}
		}
	}
	for i := range primary {
		primary[i].node = g.Owner
	}
	return slices.Concat(primary, replicas, offline)
}

// ReplicaFault describes what the status reports about the replica of a node that is present. It returns "" for one that
// is in sync, or that replicates and is not meant to be in sync.
func ReplicaFault(g api.GroupStatus, x api.DatabaseServer) string { return replicaFault(g, x).text }

// replicaFault returns what is wrong with the replica of a node that is present. The text is empty if nothing is.
func replicaFault(g api.GroupStatus, x api.DatabaseServer) serverFault {
	is := "the replica on " + x.Node + " "
	lag := lagOf(x)
	// A replica knows that it has stopped replicating before its primary does.
	inactive := x.Role == replication.RoleStopped || x.Role == replication.RoleStarting || x.Role == replication.RoleDetached
	outOfSync := !x.InSync && !ineligibleAnyway(g, x.Node)

	switch {
	case x.Role == replication.RoleCopying:
		return serverFault{text: is + "is being copied from the primary", cause: x.Progress}
	case x.Role == replication.RoleRewind:
		return serverFault{text: is + "is being rewound", cause: x.Progress}
	case x.Role == replication.RoleStarting && x.Progress != "":
		return serverFault{text: is + "is starting", cause: x.Progress, transient: true}
	case x.Error != "":
		return replicaError(g, x)
	case !x.Connected, inactive:
		return serverFault{text: is + describeDisconnected(x.Role), fix: "if this persists, " + serverLogHint(x),
			transient: true}
	case lag >= lagLimit && g.Database.Replication != config.Asynchronous, lag > 0 && outOfSync:
		return serverFault{text: is + "is " + phrase.Duration(lag) + " behind",
			fix: "if it does not catch up, look for high load, locks or a slow disk on " + x.Node}
	case outOfSync:
		return serverFault{text: is + "is not in sync yet", transient: true}
	}
	return serverFault{}
}

// replicaError returns the fault of a replica that reports an error.
func replicaError(g api.GroupStatus, x api.DatabaseServer) serverFault {
	f := reportedFault(x, "replica")
	// If the primary's settings keep a replica from following, the fix is on the primary.
	needsOperator := slices.ContainsFunc(g.Database.Servers, func(y api.DatabaseServer) bool {
		// An unprepared server has one finding for all its settings, with the worst effect among them.
		misconfigured := slices.ContainsFunc(y.Findings, replication.Endangers)
		return (y.Fix != "" || misconfigured) && (y.Node == x.Node || y.Node == g.Owner)
	})
	f.transient = !needsOperator && (x.InSync || g.Database.Exposure == api.ExposureAlone)
	if x.Fix == "" && x.Role == replication.RoleDetached && primaryIsUnprepared(g) {
		f.fix = lines(runOn(g.Owner, replication.PrepareCommand(g.Name)), f.fix)
	}
	if first := memoryTablesFix(g); first != "" && x.NeedsCopy {
		f.fix = lines(first, f.fix)
	}
	return f
}

func reportedFault(x api.DatabaseServer, role string) serverFault {
	f := serverFault{text: fmt.Sprintf("the %s on %s is unhealthy", role, x.Node), cause: x.Error, output: x.Output,
		fix: "if this persists, " + serverLogHint(x)}
	if x.Fix != "" {
		f.fix = runOn(x.Node, x.Fix)
	} else if cause, blocked := blockingFinding(x); blocked && cause.Fix != "" {
		f.fix = runOn(x.Node, cause.Fix)
	}
	return f
}

// noteUnmanaged adds to a replica's fault that Haven does not repair the replica during maintenance.
func noteUnmanaged(s api.Status, g api.GroupStatus, n api.NodeStatus, x api.DatabaseServer, f serverFault) serverFault {
	g.Owner = n.Name
	a := assessment{status: s}
	reason, undo := a.unmanagedReason(g)
	recoverable := (!x.Connected || !x.InSync) && x.Fix == "" && x.Progress == ""
	if reason != "" && recoverable {
		f.cause = lines(f.cause, notRecovered(reason))
		f.fix = undo
		f.transient = false
	}
	return f
}

// serverLogHint returns where to look when a server has a fault without a known remedy.
func serverLogHint(x api.DatabaseServer) string {
	return lines(runOn(x.Node, "haven doctor"), fmt.Sprintf("read the log of %s on %s", cmp.Or(x.Version, "the server"), x.Node))
}

// describeDisconnected describes a replica that its primary does not see.
func describeDisconnected(r replication.Role) string {
	switch r {
	case replication.RoleUnknown:
		return "is not responding"
	case replication.RoleStopped, replication.RoleStarting:
		return "is " + string(r)
	}
	return "is not connected to the primary"
}

// isDataReason reports whether a reason is against a node because of its copy of the data.
func isDataReason(w api.Reason) bool {
	return w.Code == placement.ReasonOlder || w.Code == placement.ReasonUnfit
}

// ineligibleAnyway reports whether a node could not take over whatever its data, as in standby. Commits then wait for
// another replica, and this node's replica is not in sync by design.
func ineligibleAnyway(g api.GroupStatus, node string) bool {
	excluded := slices.ContainsFunc(g.Why, func(w api.Reason) bool {
		return w.Node == node && w.Excludes() && !isDataReason(w)
	})
	return excluded || slices.ContainsFunc(g.Failures, func(f api.Failure) bool { return f.Node == node && f.Excludes() })
}

// electionFix returns the fix for a database that has no primary, or "" if the data keeps no node from starting it.
// A remedy that keeps all writes comes before the one that gives some up.
func electionFix(s api.Status, g api.GroupStatus) string {
	if g.Database == nil || len(g.Database.Servers) == 0 {
		return ""
	}
	if !slices.ContainsFunc(g.Why, isDataReason) && !exclusionHidesDataReason(s, g) {
		return ""
	}
	return cmp.Or(replacedPrimaryFix(s, g), stalePrimaryFix(s, g), candidateFix(s, g), anyCopyFix(s, g))
}

// exclusionHidesDataReason reports whether the last primary is offline, and an operator has excluded a replica that may
// lack writes. The status has only one reason for each node, so it names the exclusion. But lifting the exclusion would
// not start the database.
func exclusionHidesDataReason(s api.Status, g api.GroupStatus) bool {
	if primary, _ := s.FindNode(g.Database.Primary); primary.IsPresent() {
		return false
	}
	return slices.ContainsFunc(g.Database.Servers, func(x api.DatabaseServer) bool {
		return lacksWrites(g, x.Node) && liftCommand(g, x.Node) != ""
	})
}

// lacksWrites reports whether a node's server may be missing acknowledged writes.
func lacksWrites(g api.GroupStatus, node string) bool {
	if g.Database == nil || g.Database.Primary == "" {
		return false // before the first promotion, any node may have the data
	}
	return !slices.ContainsFunc(g.Database.Servers, func(x api.DatabaseServer) bool {
		return x.Node == node && holdsDatabase(x) && (x.InSync || node == g.Database.Primary)
	})
}

// holdsDatabase reports whether a server may have the group's data.
func holdsDatabase(x api.DatabaseServer) bool { return !x.Empty && !x.OtherDatabase }

// replacedPrimaryFix returns the fix if the last primary now has an empty or another database, or else "". The latter
// is what a major upgrade leaves, or a dump that was loaded into a new server.
func replacedPrimaryFix(s api.Status, g api.GroupStatus) string {
	i := slices.IndexFunc(g.Database.Servers, func(x api.DatabaseServer) bool { return x.Node == g.Database.Primary })
	if i < 0 || !refusedForData(g, g.Database.Primary) {
		return ""
	}
	primary := g.Database.Servers[i]
	hint := lastResort(s, g)
	switch {
	case primary.Empty && hint != "":
		return lines("restore the data on "+primary.Node, hint)
	case primary.Empty || !primary.OtherDatabase:
		return ""
	}
	fix := fmt.Sprintf("if the new database on %[2]s is the right one, as after an upgrade: haven resource move %[1]s %[2]s --force",
		phrase.Shell(g.Name), phrase.Shell(primary.Node))
	return lines(fix, forceBestReplica(s, g, "or, to return to the previous database"))
}

// anyCopyFix returns the fix if nothing is known to be wrong with any one server.
func anyCopyFix(s api.Status, g api.GroupStatus) string {
	if node := unjudgedReplica(s, g); node != "" {
		return "wait for the election, which may still choose " + node
	}
	hint := lastResort(s, g)
	if primary := g.Database.Primary; refusedForData(g, primary) && !lacksWrites(g, primary) {
		hint = forceMoveHint(g, primary)
	}
	switch {
	case hint == "":
		return "bring a node that has the data back online, or restore a backup"
	case onlyALostMachineIsMissing(s, g):
		return lines("if you still have the disks of "+g.Database.Primary+", save the newest writes from them", hint)
	}
	return lines("bring the node with the newest data back online", hint)
}

// onlyALostMachineIsMissing reports whether the last primary's machine was replaced or restored, and all nodes of the
// group are online. No node is left to wait for then.
func onlyALostMachineIsMissing(s api.Status, g api.GroupStatus) bool {
	return g.Database.Primary != "" && !slices.ContainsFunc(g.Database.Servers, func(x api.DatabaseServer) bool {
		n, _ := s.FindNode(x.Node)
		return x.Node == g.Database.Primary || !n.IsPresent()
	})
}

// candidateFix returns the remedy that makes the last primary, or a replica that is in sync, fit for a promotion.
func candidateFix(s api.Status, g api.GroupStatus) string {
	primary := cmp.Or(g.Database.Primary, g.Database.Servers[0].Node) // the initial primary is on the first node
	var offline []string
	var fix string
	for _, x := range g.Database.Servers {
		n, _ := s.FindNode(x.Node)
		refused := refusedForData(g, x.Node)
		switch {
		case x.Node != primary && !x.InSync:
		case !n.IsPresent():
			offline = append(offline, x.Node)
		case x.Node == primary && x.Fix != "":
			return runOn(x.Node, x.Fix)
		case x.Node == primary && refused:
			fix = serverLogHint(x)
		}
	}
	if len(offline) > 0 {
		fix = "bring " + phrase.And(offline) + " back online"
	}
	// Before the first promotion, the configuration decides whose data counts.
	if fix != "" && g.Database.Primary != "" {
		fix = lines(fix, lastResort(s, g))
	}
	return fix
}

// stalePrimaryFix returns the fix if the last primary is healthy but refused, while all other nodes are
// offline: they may have continued without it, as after a loss of quorum. Otherwise it returns "".
func stalePrimaryFix(s api.Status, g api.GroupStatus) string {
	if !refusedForData(g, g.Database.Primary) {
		return ""
	}
	var offline []string
	for _, x := range g.Database.Servers {
		n, _ := s.FindNode(x.Node)
		switch {
		case x.Node == g.Database.Primary && x.Role == replication.RoleDetached && x.Error == "" && holdsDatabase(x):
		case x.Node != g.Database.Primary && !n.IsPresent():
			offline = append(offline, x.Node)
		default:
			return ""
		}
	}
	if len(offline) == 0 {
		return ""
	}
	return lines("bring "+phrase.And(offline)+" back online", forceMoveHint(g, g.Database.Primary))
}

// forceMoveHint returns the last resort after a remedy: to accept the data of node.
func forceMoveHint(g api.GroupStatus, node string) string {
	return lastResortCondition + ": " + forceCommand(g, node)
}

func refusedForData(g api.GroupStatus, node string) bool {
	return slices.ContainsFunc(g.Why, func(w api.Reason) bool { return w.Node == node && isDataReason(w) })
}

// ServerFault describes a fault of a server of g's database, or returns "". It prefers one that ends by itself.
func ServerFault(s api.Status, g api.GroupStatus) (text string, transient bool) {
	faults := serverFaults(s, g)
	if len(faults) == 0 {
		return "", false
	}
	i := max(slices.IndexFunc(faults, func(f serverFault) bool { return f.transient }), 0)
	return faults[i].String(), faults[i].transient
}

// lossyDatabases names the running databases whose failover can lose writes although nothing is wrong.
func lossyDatabases(s api.Status) (names []string) {
	for _, g := range s.Groups {
		if g.Database != nil && g.Database.Exposure == api.ExposureLag {
			names = append(names, g.Name)
		}
	}
	return names
}
