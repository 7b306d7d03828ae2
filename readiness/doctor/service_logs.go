package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"haven/agents"
)

// maxServiceLogs keeps a report within the time and the size that a diagnosis may take.
const maxServiceLogs = 30

// collectServiceLogs adds the logs of the resources that may run on this node to the files of a report.
func collectServiceLogs(ctx context.Context, m *Machine, files map[string]string) {
	if m.Cluster == nil || m.registry == nil {
		return
	}
	var omitted []string
	collected := 0
	for _, call := range m.logOwners() {
		found, err := m.registry.Find(call.Resource.Agent)
		source, hasLogs := found.Agent.(agents.LogSource)
		if err != nil || !hasLogs {
			continue
		}
		// A name may contain slashes, which would make directories in the archive.
		name := strings.ReplaceAll(strings.TrimPrefix(call.Group+"+"+call.Resource.Name, "+"), "/", "_")
		if collected == maxServiceLogs {
			omitted = append(omitted, name)
			continue
		}
		collected++
		logs := source.Logs(ctx, call)
		files["services/"+name+".log"] = endOfLog(logs.Text)
		files["services/"+name+".journal.log"] = endOfLog(journalOf(ctx, m, logs.Units))
	}
	if len(omitted) > 0 {
		files["services/omitted.txt"] = fmt.Sprintf("A report has the logs of %d resources. These are left out:\n%s\n",
			maxServiceLogs, strings.Join(omitted, "\n"))
	}
}

// UseAgents lets a diagnosis ask the agents for the logs of their resources. LookUpAgents does that too.
func (m *Machine) UseAgents(registry *agents.Registry) { m.registry = registry }

// logOwners returns a call for each resource that may run on this node, and for each service that runs on all nodes.
func (m *Machine) logOwners() (calls []*agents.Call) {
	for _, check := range m.Cluster.ChecksOn(m.Node) {
		if check.Everywhere != "" {
			calls = append(calls, &agents.Call{Resource: check.Resource()})
		}
	}
	for k := range m.Cluster.Groups {
		g := &m.Cluster.Groups[k]
		if !slices.Contains(g.Nodes, m.Node) {
			continue
		}
		for i := range g.Resources {
			calls = append(calls, agents.NewReview(m.Cluster, g, i))
		}
	}
	return calls
}

// journalOf returns the newest lines that units have logged within a day.
func journalOf(ctx context.Context, m *Machine, units []string) string {
	if len(units) == 0 {
		return ""
	}
	// Without --reverse, the journalctl of Debian 12 takes the first lines since that time.
	args := []string{"--since=-24h", "--lines=300", "--reverse", "--output=short-iso", "--no-pager", "--quiet"}
	for _, unit := range units {
		args = append(args, "--unit="+unit)
	}
	text, _ := m.Run(ctx, "journalctl", args...)
	lines := strings.Split(strings.TrimSpace(text), "\n")
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}

// endOfLog returns the last lines of a log that fit into agents.MaxLogSize. It drops a line that may be incomplete,
// because a password is recognized by the words before it.
func endOfLog(text string) string {
	if len(text) >= agents.MaxLogSize {
		_, text, _ = strings.Cut(text[len(text)-agents.MaxLogSize:], "\n")
	}
	if text = strings.TrimSpace(text); text == "" {
		return ""
	}
	return text + "\n"
}
