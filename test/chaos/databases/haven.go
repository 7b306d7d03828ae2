package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/control"
	"haven/internal/phrase"
	"haven/problem"
	"haven/test/chaos/campaign"
	"haven/test/chaos/remedy"
	"haven/test/lab/scenario"
)

// haven manages a site's database, as the group db.
type haven struct {
	*site
	operator remedy.Operator
	remedies []string // that have been run
	// acknowledged is set once the tables that a failover empties are acknowledged. That must last through all faults.
	acknowledged bool
}

// setUp is the scenario that makes the cluster as its user does. Timing is the default.
const setUp = `lab systemd
%[1]s
config
    cluster = "databases"
    [nodes]
%[2]s
    [groups]
    db = "n1 database 10.77.1.100/24"
    [resources.database]
    agent = "primary"
    params = { unit = %[3]q%[4]s }
run nodes: haven database prepare
start all
expect within %[6]v group db runs on n1
run %[5]s within %[6]v: haven database copy
`

// openHaven returns a site whose replicas have their initial copies.
func openHaven(ctx context.Context, o options, log *campaign.Log, e *engine, nodes int) (*haven, error) {
	t := topology(nodes, e.packages...)
	t.MySQL = e == &mySQL
	play, err := scenario.Parse("the set-up", scenario.Translate(setUpText(t, e, o), o.debian))
	if err != nil {
		return nil, err
	}
	s, err := openSite(ctx, o, log, t, e)
	if err != nil {
		return nil, err
	}

	h := &haven{site: s, operator: remedy.Operator{Delay: time.Second}}
	s.manager = h
	player := &scenario.Player{Programs: o.programs, Out: log}
	if err := player.Play(ctx, play, s.Lab); err != nil {
		err = o.Report(ctx, log, s.Logs, err)
		return nil, errors.Join(err, s.Close())
	}
	return h, nil
}

func setUpText(t scenario.Topology, e *engine, o options) string {
	hosts := "nodes " + strings.Join(t.Nodes, " ")
	if len(t.Witnesses) > 0 {
		hosts += "\nwitness " + t.Witnesses[0]
	}
	if o.from != "" {
		hosts += "\nfrom " + o.from
	}
	var members []string
	for _, name := range t.Members() {
		address, _ := t.Address(name, 1)
		members = append(members, fmt.Sprintf(`    %s = { addresses = ["%s"], witness = %t }`,
			name, address, slices.Contains(t.Witnesses, name)))
	}
	params := ""
	if o.replication != "" {
		params = fmt.Sprintf(", replication = %q", o.replication)
	}
	return fmt.Sprintf(setUp, hosts, strings.Join(members, "\n"), e.unit, params, strings.Join(t.Nodes[1:], ","), waitTimeout)
}

// report fetches the status from a host's daemon. Running the haven command for that would cost too much CPU time.
func (h *haven) report(ctx context.Context, host string) (control.Report, error) {
	socket, err := h.Container(host).Path("/run/haven/haven.sock")
	if err != nil {
		return control.Report{}, err
	}
	daemon := control.Dial(socket)
	defer daemon.Close()
	r, err := daemon.Status(ctx)
	if err != nil || len(r.Groups) != 1 {
		return r, fmt.Errorf("the daemon on %s shows no group: %w", host, err)
	}
	return r, nil
}

func (h *haven) healthyPrimary(ctx context.Context) (p primary, err error) {
	for i, host := range h.Members() {
		r, err := h.report(ctx, host)
		if err != nil {
			return p, err
		}
		if r.Health.Level != problem.OK {
			return p, fmt.Errorf("%s says %s: %s", host, r.Health.Level, r.Health.Problems[0])
		}
		g := r.Groups[0]
		seen := primary{g.Owner, g.Grant}
		disagrees := i > 0 && seen != p
		if g.State != api.GroupRunning || disagrees {
			return p, fmt.Errorf("%s says OK, and that db is %s on %q", host, g.State, g.Owner)
		}
		p = seen
	}
	return p, nil
}

// applyFixes follows the first line after each "fix:", even with --force. No fault destroys the last copy of a row, so a
// lossless way always exists, and the audit finds advice that does not put it first. See followLastResort for the last line.
func (h *haven) applyFixes(ctx context.Context) {
	for _, c := range h.operator.Due(h.recommendedFixes(ctx)) {
		h.remedies = append(h.remedies, c.Kind())
		if err := h.run(ctx, c.Node, c.Line); err != nil {
			h.log.Printf("%v", err) // whether it has helped shows in the status
		} else if c.Line == acknowledgeCommand {
			h.acknowledged = true
		}
	}
}

const (
	// readOnlyCommand is recommended by the status, but changes nothing.
	readOnlyCommand = "haven database db"

	// displayStep precedes the advice for a server with surplus transactions, and only prints them.
	displayStep = "to see these transactions"

	volatileTables     = "database-volatile-tables"
	acknowledgeCommand = "haven problem ack " + volatileTables + " db --reason samples"
)

// firstFix returns the commands with which the operator responds to a problem in a node's status.
func (h *haven) firstFix(node string, p problem.Problem) []remedy.Command {
	if p.Code != volatileTables {
		first, rest, _ := strings.Cut(p.Fix, "\n")
		if strings.Contains(first, displayStep) || p.Code == api.ProblemDiscarded { // those first steps are for a person
			first, _, _ = strings.Cut(rest, "\n")
		}
		return remedy.Commands(node, p.OneLine(), first)
	}
	if h.acknowledged {
		return nil
	}
	return []remedy.Command{{Node: node, Line: acknowledgeCommand}}
}

// recommendedFixes returns the recommended commands of the first node that has any.
func (h *haven) recommendedFixes(ctx context.Context) (commands []remedy.Command) {
	for _, node := range h.Nodes {
		r, _ := h.report(ctx, node) // a daemon that does not answer names none
		for _, p := range r.Health.Problems {
			for _, c := range h.firstFix(node, p) {
				if c.Line != readOnlyCommand && !slices.Contains(commands, c) {
					commands = append(commands, c)
				}
			}
		}
		if len(commands) > 0 {
			break
		}
	}
	return commands
}

func (h *haven) removeOldData(ctx context.Context) error {
	r, err := h.report(ctx, h.primary.node)
	if err != nil {
		return err
	}
	for _, server := range r.Groups[0].Database.Servers {
		if len(server.DivergedBackups) == 0 {
			continue
		}
		if err := h.run(ctx, server.Node, "rm -rf "+phrase.Shell(server.DivergedBackups...)); err != nil {
			return err
		}
	}
	return nil
}

func (h *haven) move(ctx context.Context, from, to string) error {
	return h.run(ctx, from, "haven resource move db "+to+" && haven resource clear db")
}

func (h *haven) statusScript() string { return "haven status --why; haven database" }
