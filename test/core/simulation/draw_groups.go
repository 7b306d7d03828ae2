package simulation

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// adoptions lets another manager run some groups before the cluster is formed, or before they are added.
func (d *generator) adoptions(seed uint64) {
	d.random = newRandom(seed, 27)
	if d.chance(0.7) {
		return
	}
	booted := map[string]time.Duration{}
	last := time.Duration(0)
	for _, a := range d.script.Actions[:len(d.nodes)] {
		booted[strings.TrimPrefix(a.Line, "boot ")] = a.At
		last = max(last, a.At)
	}
	for _, name := range d.names {
		d.set++
		if d.chance(0.7) {
			d.foreign(name, func(n string) time.Duration { return booted[n] }, last)
		}
	}
	d.set++
	if d.chance(0.3) { // one daemon comes later
		n := pick(d, d.nodes...)
		d.add(booted[n], "kill %s", n)
		d.add(booted[n]+d.faultDuration(), "restart %s", n)
	}
	d.set++
	if d.chance(0.5) {
		at := d.upTo(d.script.Length)
		d.add(at, "%s", d.group("old", 7))
		d.foreign("old", func(string) time.Duration { return at }, at)
		d.add(at, "apply %s", pick(d, d.nodes...))
	}
}

// foreign draws what runs of a group: all of it, a part, or that and more on another node. Often something
// happens to a node soon after the probes.
func (d *generator) foreign(name string, at func(node string) time.Duration, probed time.Duration) {
	var members []string
	for _, key := range d.keys {
		if member, ok := strings.CutPrefix(key, name+"/"); ok {
			members = append(members, member)
		}
	}
	n := pick(d, d.workers...)
	other := pick(d, d.workers...)
	if g := d.dataGroupNamed(name); g != nil && g.volume != "" {
		n = pick(d, g.nodes...)
		other = n // DRBD refuses a second Primary
	}
	d.add(at(n), "foreign %s %s %s", n, name, pick(d, "", "", "", pick(d, members...)))
	if other != n && d.chance(0.4) {
		d.add(at(other), "foreign %s %s %s", other, name, pick(d, "", pick(d, members...)))
	}
	if d.chance(0.5) {
		return
	}
	if d.chance(0.5) { // each entry takes longer, so the fault falls between two of them
		d.add(probed, "slowdisk %s %s", other, d.keepalive/4)
		d.add(probed+2*d.deadtime, "slowdisk %s 0s", other)
	}
	when := probed + d.upTo(pick(d, 100*time.Millisecond, d.keepalive, 3*d.keepalive))
	fault := pick(d, [2]string{"kill", "restart"}, [2]string{"leave", "restart"},
		[2]string{"crash", "boot"}, [2]string{"cut", "heal"})
	who := pick(d, n, n, pick(d, d.nodes...))
	d.add(when, "%s %s", fault[0], who)
	d.add(when+d.faultDuration(), "%s %s", fault[1], who)
}

// prerequisites gives some groups prerequisites, and draws planned stops of those, during the faults and after them.
func (d *generator) prerequisites(seed uint64) {
	d.random = newRandom(seed, 70)
	var names []string
	for _, line := range d.script.Setup {
		if words := strings.Fields(line); words[0] == "group" {
			names = append(names, words[1])
		}
	}
	if len(names) < 2 || d.chance(0.6) {
		return
	}
	if d.chance(0.4) && !d.keptApart {
		slices.Reverse(names) // with apart, a prerequisite must be listed first
	}
	d.dropWeightedApart(names[:min(len(names), 3)])
	d.addOption(names[1], " after="+names[0])
	if len(names) > 2 {
		d.addOption(names[2], " after="+pick(d, names[0], names[1], names[1], names[0]+","+names[1]))
	}
	for range d.random.IntN(4) {
		d.set++
		d.plannedStop(d.upTo(d.script.Length), names)
	}
	if d.ended() || d.chance(0.5) {
		return
	}
	at := d.afterFaults()
	for range 1 + d.random.IntN(3) {
		d.set++
		d.plannedStop(at, names)
		at += pick(d, 50*time.Millisecond, time.Second, 20*time.Second)
	}
}

// dropWeightedApart removes the anti-affinities with a weight from the definitions of the groups, because a file is
// invalid if after connects the same groups.
func (d *generator) dropWeightedApart(groups []string) {
	edited := func(line string) string {
		words := strings.Split(line, " ")
		i := slices.IndexFunc(words, func(word string) bool { return strings.HasPrefix(word, "apart=") })
		if words[0] != "group" || i < 0 || !slices.Contains(groups, words[1]) {
			return line
		}
		entries := strings.Split(strings.TrimPrefix(words[i], "apart="), ",")
		entries = slices.DeleteFunc(entries, func(entry string) bool { return strings.Contains(entry, ":") })
		words[i] = "apart=" + strings.Join(entries, ",")
		if len(entries) == 0 {
			words = slices.Delete(words, i, i+1)
		}
		return strings.Join(words, " ")
	}
	for i, line := range d.script.Setup {
		d.script.Setup[i] = edited(line)
	}
	for i, a := range d.script.Actions {
		d.script.Actions[i].Line = edited(a.Line)
	}
}

// addOption adds an option to each definition of a group.
func (d *generator) addOption(group, option string) {
	for i, line := range d.script.Setup {
		if strings.HasPrefix(line, "group "+group+" ") {
			d.script.Setup[i] += option
		}
	}
	for i, a := range d.script.Actions {
		if strings.HasPrefix(a.Line, "group "+group+" ") {
			d.script.Actions[i].Line += option
		}
	}
}

func (d *generator) plannedStop(at time.Duration, names []string) {
	n := pick(d, d.workers...)
	other := pick(d, d.workers...)
	first := pick(d, names[:len(names)-1]...)
	switch d.random.IntN(6) {
	case 0:
		d.add(at, "order %s stop %s", n, first)
		if d.chance(0.8) {
			d.add(at+d.faultDuration(), "order %s start %s", n, first)
		}
	case 1:
		d.add(at, "order %s restart %s", n, first)
	case 2:
		d.add(at, "order %s move %s %s", n, first, other)
	case 3:
		d.add(at, "order %s standby %s", n, other)
		d.add(at+d.faultDuration(), "order %s online %s", n, other)
	case 4:
		d.add(at, "leave %s", n)
		d.add(at+d.faultDuration(), "rejoin %s", n)
	default:
		d.add(at, "die %s %s", n, pick(d, d.keys...))
	}
}

// antiAffinities keeps some groups apart, from the beginning or by a later configuration, and makes some needs strict.
func (d *generator) antiAffinities(seed uint64) {
	d.random = newRandom(seed, 71)
	some := d.chance(0.5)
	strict := d.chance(0.3)
	var earlier []string
	hard := 0
	for i, line := range d.script.Setup {
		if !strings.HasPrefix(line, "group ") {
			continue
		}
		if strict && d.chance(0.7) {
			d.script.Setup[i] = strings.Replace(line, "needs=proxy", "needs=proxy:strict", 1)
		}
		var from []string
		for _, other := range earlier {
			switch {
			case !some || d.chance(0.2):
			case d.chance(0.3) || hard == 2 && (len(d.workers) == 2 || len(d.volumes) > 0):
				// A third mandatory one would not fit on two nodes, and the file would be rejected.
				from = append(from, other+pick(d, ":3", ":10"))
			default:
				from = append(from, other)
				hard++
			}
		}
		name := strings.Fields(line)[1]
		earlier = append(earlier, name)
		if len(from) > 0 {
			d.keptApart = true
			d.addToMost(i, name, " apart="+strings.Join(from, ","))
		}
	}
}

// addToMost adds an option to most definitions of a group: that in a line of the setup, and the later ones.
func (d *generator) addToMost(line int, group, option string) {
	if d.chance(0.85) {
		d.script.Setup[line] += option
	}
	for i, a := range d.script.Actions {
		if strings.HasPrefix(a.Line, "group "+group+" ") && d.chance(0.8) {
			d.script.Actions[i].Line += option
		}
	}
}

// needs makes some groups depend on checks, and lets their services fail.
func (d *generator) needs(seed uint64) {
	d.random = newRandom(seed, 9)
	if d.chance(0.65) {
		return
	}
	all := []string{"proxy", "replica"}
	some := false
	for i, line := range d.script.Setup {
		if strings.HasPrefix(line, "group ") && d.chance(0.7) {
			d.script.Setup[i] += " needs=" + pick(d, "proxy", "proxy", "proxy,replica:5", "proxy,replica", "replica:1")
			some = true
		}
	}
	if !some {
		return
	}
	d.script.Setup = slices.Insert(d.script.Setup, 1, "check proxy", "check replica")
	for range 1 + d.random.IntN(12) {
		d.set++
		at := d.upTo(d.script.Length)
		n := pick(d, d.workers...)
		check := pick(d, all...)
		if d.chance(0.2) {
			n = strings.Join(d.workers, " ")
		}
		d.add(at, "service %s %s fails", n, check)
		if d.chance(0.9) {
			d.add(at+pick(d, d.faultDuration(), d.deadtime/4, time.Duration(1+d.random.IntN(60))*time.Second),
				"service %s %s works", n, check)
		}
	}
}

// resourceChecks gives the resources of a group a check, and lets services hang or fail it, on one node or on all.
func (d *generator) resourceChecks(seed uint64) {
	d.random = newRandom(seed, 143)
	key := pick(d, d.keys...)
	group, _, _ := strings.Cut(key, "/")
	line := slices.IndexFunc(d.script.Setup, func(line string) bool { return strings.HasPrefix(line, "group "+group+" ") })
	isRedefined := slices.ContainsFunc(d.script.Actions, func(a Action) bool { return strings.HasPrefix(a.Line, "group ") })
	if line < 0 || isRedefined || d.chance(0.6) {
		return
	}
	d.script.Setup[line] += " check=tcp"
	for range 1 + d.random.IntN(4) {
		d.set++
		at := d.upTo(d.script.Length)
		end := at + pick(d, d.faultDuration(), time.Duration(1+d.random.IntN(180))*time.Second)
		how := pick(d, "check", "check", "hung")
		nodes := pick(d, d.workers, []string{pick(d, d.workers...)})
		for _, n := range nodes {
			d.add(at, "fail %s %s %s", n, key, how)
			d.add(min(end, d.script.Length), "repair %s %s", n, key)
		}
	}
}

// weights lets some groups that have needs follow the weights of their nodes.
func (d *generator) weights(seed uint64) {
	d.random = newRandom(seed, 72)
	for i, line := range d.script.Setup {
		if strings.HasPrefix(line, "group ") && strings.Contains(line, " needs=") {
			d.script.Setup[i] += pick(d, "", "", " move_by_weight", " move_by_weight", " preference=3",
				" preference=3 move_by_weight",
				" preference=10 move_by_weight")
		}
	}
}

// edits changes running groups one resource at a time, during the faults and after the cluster has settled.
func (d *generator) edits(seed uint64) {
	d.random = newRandom(seed, 40)
	lines := slices.DeleteFunc(slices.Clone(d.script.Setup), func(line string) bool {
		return !strings.HasPrefix(line, "group ")
	})
	at := 5*time.Second + d.upTo(d.script.Length-5*time.Second)
	for range pick(d, 0, 0, 0, 1, 2, 4) {
		d.set++
		n := pick(d, d.workers...)
		d.edit(at, lines)
		d.add(at, "apply %s", pick(d, d.nodes...))
		soon := at + d.upTo(pick(d, 20*time.Millisecond, time.Second))
		switch d.random.IntN(6) {
		case 0:
			d.isolateAround(at)
		case 1:
			d.add(soon, "cut %s", n)
			d.add(soon+d.faultDuration(), "heal %s", n)
		case 2:
			d.add(soon, "kill %s", n)
			d.add(soon+pick(d, 10*time.Millisecond, d.faultDuration()), "restart %s", n)
		}
		at = min(pick(d, soon, at+d.faultDuration()), d.script.Length)
	}
	if d.chance(0.7) || d.ended() {
		return
	}
	at = slices.MaxFunc(d.script.Actions, func(a, b Action) int { return cmp.Compare(a.At, b.At) }).At
	at = max(at, d.script.Length) + time.Millisecond
	d.set++
	d.add(at, "settle")
	for range 1 + d.random.IntN(4) {
		d.edit(at, lines)
		d.add(at, "change %s", pick(d, d.nodes...))
	}
}

// edit changes one of the lines, which are group commands, and puts it into the operator's file.
func (d *generator) edit(at time.Duration, lines []string) {
	k := d.random.IntN(len(lines))
	parts := strings.SplitN(lines[k], "\"", 3)
	node, rest, _ := strings.Cut(parts[1], " ")
	words := strings.Fields(rest)
	i := d.random.IntN(len(words))
	j := d.random.IntN(len(words) + 1)
	number := len(d.script.Actions)
	address := fmt.Sprintf("10.9.%d.%d", number/250, number%250+1)
	service := fmt.Sprintf("service%d", number)
	switch d.random.IntN(8) {
	case 0, 1:
		words = slices.Insert(words, j, address)
	case 2:
		words = slices.Insert(words, j, service)
	case 3:
		words[i] = pick(d, address, service)
	case 4:
		if len(words) > 1 {
			words = slices.Delete(words, i, i+1)
		}
	case 5:
		j = max(i-1, 0)
		words[i], words[j] = words[j], words[i]
	case 6:
		// Haven refuses a second argument of drbddisk, but the simulator does not run the agents' validation.
		fixedArguments := strings.HasPrefix(words[i], "ipvs") || strings.HasPrefix(words[i], "drbddisk")
		if !strings.Contains(words[i], ".") && !fixedArguments {
			words[i] += "::more"
		}
	default:
		node = pick(d, d.workers...)
		parts[2] += pick(d, " start=6s", " monitor=7s", " limit=4")
	}
	lines[k] = fmt.Sprintf("%s\"%s %s\"%s", parts[0], node, strings.Join(words, " "), parts[2])
	d.redefine(at, lines[k])
}
