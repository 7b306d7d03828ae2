package main

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/test/core/simulation"
	"haven/test/support/golden"
)

const page = "../../../docs/reference/configuration.md"

// table is a table of the page. It follows the line `<!-- generated: NAME -->`.
type table struct {
	name    string
	has     func(cluster) bool
	keys    []key // rows that differ only in one key are merged
	columns []experiment
}

// key is a setting that chooses a row.
type key struct {
	heading string
	value   func(cluster) string
}

var (
	bootAloneKey = key{"`boot_alone`", func(c cluster) string { return fmt.Sprintf("`%s`", c.bootAlone) }}
	requiresKey  = key{"`requires`", func(c cluster) string { return fmt.Sprintf("`%s`", c.requirement.requires) }}
	// These two also say whether the validation warns about the value.
	warnedRequiresKey = key{"`requires`", func(c cluster) string { return requiresKey.value(c) + warning(c) }}
	requirementKey    = key{"`requires`", func(c cluster) string {
		return strings.Replace(requirementTexts[c.requirement.name]+warning(c), ") (", ", ", 1)
	}}
)

func warning(c cluster) string {
	if c.warned {
		return " (not recommended)"
	}
	return ""
}

var requirementTexts = map[string]string{
	"nothing":          "`nothing`",
	"quorum-vip":       "`quorum` (only virtual IPs)",
	"quorum-service":   "`quorum` (no watchdog)",
	"quorum-watchdog":  "`quorum` (watchdog)",
	"fencing":          "`fencing`",
	"fencing-watchdog": "`fencing` (by the watchdog)",
}

// experiment is a fault whose outcome is measured. In its commands OWNER stands for the node that runs the group,
// STANDBY for the next one, and LAST for the last member.
type experiment struct {
	heading string
	before  []string
	fault   []string
}

var (
	ownerDies     = experiment{heading: "the owner loses power", fault: []string{"crash OWNER"}}
	standbyDies   = experiment{heading: "the standby loses power", fault: []string{"crash STANDBY"}}
	partition     = experiment{heading: "network partition", fault: []string{"cut OWNER"}}
	ownerIsolated = experiment{heading: "the owner is isolated", fault: []string{"cut OWNER"}}
	secondLoss    = experiment{"the standby shuts down, then the third member fails", []string{"leave STANDBY", "run 15s"}, []string{"crash LAST"}}
	bootsAlone    = experiment{"both nodes lose power, and only one boots", []string{"crash all"}, []string{"boot STANDBY"}}
	survivorBoots = experiment{"the survivor of a failover reboots", []string{"crash OWNER", "run 30s", "crash STANDBY"}, []string{"boot STANDBY"}}
)

var tables = []table{
	{
		name:    "pair",
		has:     func(c cluster) bool { return isPlainPair(c) && c.setup.twoNode != config.TwoNodeFence },
		keys:    []key{requiresKey},
		columns: []experiment{ownerDies, standbyDies, partition},
	},
	{
		name:    "pair with fencing",
		has:     func(c cluster) bool { return isPlainPair(c) && c.setup.twoNode == config.TwoNodeFence },
		keys:    []key{warnedRequiresKey},
		columns: []experiment{ownerDies, standbyDies, partition},
	},
	{
		name:    "three votes",
		has:     func(c cluster) bool { return c.setup.twoNode == "" && c.requirement != selfFencing },
		keys:    []key{requirementKey},
		columns: []experiment{ownerDies, ownerIsolated, secondLoss},
	},
	{
		name:    "boot",
		has:     func(c cluster) bool { return c.setup.twoNode != "" },
		keys:    []key{bootAloneKey, requiresKey},
		columns: []experiment{bootsAlone, survivorBoots},
	},
}

// isPlainPair leaves boot_alone to its own table, and the warning about a missing watchdog to that of three votes.
func isPlainPair(c cluster) bool {
	return c.setup.twoNode != "" && c.bootAlone == config.BootWait && c.requirement.name != "quorum-service"
}

// TestDocsFailoverBehavior checks that the page says what the core does. -update writes its tables.
func TestDocsFailoverBehavior(t *testing.T) {
	clusters := validClusters()
	measured := map[string]string{}
	for _, table := range tables {
		measured[table.name] = table.generate(t, clusters)
	}
	golden.Tables(t, page, "./test/core/enumerate", measured)
}

// generate measures the clusters, and returns the table in Markdown.
func (tb table) generate(t *testing.T, clusters []cluster) string {
	var keys [][]string
	outcomes := map[string][][]outcome{} // by keys, then by column
	for _, c := range clusters {
		if !tb.has(c) {
			continue
		}
		var values []string
		for _, k := range tb.keys {
			values = append(values, k.value(c))
		}
		id := fmt.Sprint(values)
		if outcomes[id] == nil {
			keys = append(keys, values)
			outcomes[id] = make([][]outcome, len(tb.columns))
		}
		for i, e := range tb.columns {
			outcomes[id][i] = append(outcomes[id][i], e.measure(t, c, "n1", "n2"), e.measure(t, c, "n2", "n1"))
		}
	}

	var rows [][]string
	for _, row := range keys {
		for _, column := range outcomes[fmt.Sprint(row)] {
			row = append(row, describe(column))
		}
		rows = append(rows, row)
	}
	for column := range slices.Backward(tb.keys) {
		rows = mergeRows(rows, column)
	}

	var headings []string
	for _, k := range tb.keys {
		headings = append(headings, k.heading)
	}
	for _, e := range tb.columns {
		headings = append(headings, e.heading)
	}
	text := "| " + strings.Join(headings, " | ") + " |\n" + strings.Repeat("|---", len(headings)) + "|\n"
	for _, row := range rows {
		text += "| " + strings.Join(row, " | ") + " |\n"
	}
	return text
}

// mergeRows makes one row of those that differ only in that column.
func mergeRows(rows [][]string, column int) (merged [][]string) {
	for _, row := range rows {
		i := slices.IndexFunc(merged, func(other []string) bool {
			return slices.Equal(other[:column], row[:column]) && slices.Equal(other[column+1:], row[column+1:])
		})
		if i < 0 {
			merged = append(merged, row)
			continue
		}
		merged[i][column] += ", " + row[column]
	}
	return merged
}

// outcome is what clients see of a fault. Its text has a %s for each of its times.
type outcome struct {
	text  string
	times []time.Duration
}

// observation says when things first happened after a fault. Zero means never.
type observation struct {
	ran       bool          // the owner ran the group before the fault
	stopped   time.Duration // the owner no longer ran it
	restarted time.Duration // the owner ran it again
	takenOver time.Duration // another node ran it
}

// measure plays the experiment on a cluster at rest. n1 is the coordinator, so the choice of the owner matters.
func (e experiment) measure(t *testing.T, c cluster, owner, standby string) outcome {
	members := c.setup.members()
	names := strings.NewReplacer("OWNER", owner, "STANDBY", standby, "LAST", members[len(members)-1])
	w := play(options, c.configuration())
	for _, command := range slices.Concat([]string{"boot all", "run 1s", "order n1 move web OWNER", "run 4s"}, e.before) {
		do(w, names.Replace(command))
	}
	ran := slices.Contains(w.Serving("web"), owner)
	for _, command := range e.fault {
		do(w, names.Replace(command))
	}
	seen := observe(w, owner)
	seen.ran = ran
	if violation := w.Violation(); violation != nil {
		t.Errorf("%s: %s: %v", c, e.heading, violation)
	}
	return seen.outcome()
}

func observe(w *simulation.World, owner string) (o observation) {
	const interval, length = 100 * time.Millisecond, 35 * time.Second
	for at := interval; at <= length; at += interval {
		w.Run(interval)
		serving := w.Serving("web")
		switch {
		case !slices.Contains(serving, owner):
			o.stopped = cmp.Or(o.stopped, at)
		case o.stopped > 0:
			o.restarted = cmp.Or(o.restarted, at)
		}
		if slices.ContainsFunc(serving, func(node string) bool { return node != owner }) {
			o.takenOver = cmp.Or(o.takenOver, at)
		}
	}
	return o
}

func (o observation) outcome() outcome {
	lostAtOnce := o.stopped > 0 && o.stopped < time.Second
	switch {
	case o.stopped == 0 && o.takenOver == 0:
		return outcome{text: "keeps running"}
	case o.stopped == 0:
		return outcome{text: "**runs twice** until the partition ends"}
	case lostAtOnce && o.takenOver == 0:
		return outcome{text: "stays down"}
	case !o.ran:
		return outcome{"starts after %s", []time.Duration{o.takenOver}}
	case o.takenOver == 0 && o.restarted == 0:
		return outcome{"stops after %s", []time.Duration{o.stopped}}
	case o.takenOver == 0:
		return outcome{"stops after %s, restarts after %s", []time.Duration{o.stopped, o.restarted}}
	case lostAtOnce:
		return outcome{"fails over after %s", []time.Duration{o.takenOver}}
	case o.takenOver < o.stopped:
		return outcome{"fails over after %s, **runs twice** for %s", []time.Duration{o.takenOver, o.stopped - o.takenOver}}
	}
	return outcome{"stops after %s, fails over after %s", []time.Duration{o.stopped, o.takenOver}}
}

// describe returns the different outcomes, with the range of each time.
func describe(outcomes []outcome) string {
	var texts []string
	for _, o := range outcomes {
		var ranges []any
		for i := range o.times {
			var seconds []int
			for _, other := range outcomes {
				if other.text == o.text {
					seconds = append(seconds, int(other.times[i].Round(time.Second).Seconds()))
				}
			}
			ranges = append(ranges, describeRange(slices.Min(seconds), slices.Max(seconds)))
		}
		if text := fmt.Sprintf(o.text, ranges...); !slices.Contains(texts, text) {
			texts = append(texts, text)
		}
	}
	return strings.Join(texts, "; or ")
}

func describeRange(from, to int) string {
	if from == to {
		return fmt.Sprintf("%d s", from)
	}
	return fmt.Sprintf("%d to %d s", from, to)
}
