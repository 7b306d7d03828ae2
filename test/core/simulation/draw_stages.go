package simulation

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// servers has operators drain and enable real servers.
func (d *generator) servers(seed uint64) {
	d.random = newRandom(seed, 5)
	if d.chance(0.7) {
		return
	}
	d.script.Setup = append(d.script.Setup, `director www "10.0.9.1:80 10.0.8.1 10.0.8.2:80"`,
		`director tls "10.0.9.1:443 10.0.8.1 10.0.8.3"`)
	for range 1 + d.random.IntN(8) {
		d.set++
		where := pick(d, "10.0.8.1", "10.0.8.1:80", "10.0.8.1:80 www", "10.0.8.1 tls", "10.0.8.2", "10.0.8.3:443 tls")
		d.add(d.upTo(d.script.Length), "order %s %s %s", pick(d, d.nodes...), pick(d, "drain", "disable", "enable"), where)
	}
}

// directors adds a director to some address-only groups, for their own address
// or a foreign one, and sometimes swaps the two later.
func (d *generator) directors(seed uint64) {
	d.random = newRandom(seed, 6)
	var more []string
	for i, line := range d.script.Setup {
		name, members, ok := strings.Cut(strings.TrimPrefix(line, "group "), " \"")
		members, rest, _ := strings.Cut(members, "\"")
		words := strings.Fields(members)
		if !ok || !strings.HasPrefix(line, "group ") || len(words) < 2 {
			continue
		}
		if d.chance(0.5) || slices.ContainsFunc(words[1:], func(word string) bool { return !isAddress(word) }) {
			continue
		}
		of := []string{words[1], fmt.Sprintf("10.0.7.%d", len(more)+1)}
		if d.chance(0.3) {
			slices.Reverse(of)
		}
		d.set++
		d.script.Setup[i] = fmt.Sprintf("group %s \"%s ipvs::%s\"%s", name, members, name, rest)
		more = append(more, fmt.Sprintf(`director %s "%s:8080 10.0.8.9"`, name, of[0]))
		if d.chance(0.3) {
			at := d.upTo(d.script.Length)
			d.add(at, `director %s "%s:8080 10.0.8.9"`, name, of[1])
			d.add(at, "apply %s", pick(d, d.nodes...))
		}
	}
	d.script.Setup = append(d.script.Setup, more...)
}

func isAddress(word string) bool {
	_, err := netip.ParseAddr(word)
	return err == nil
}

// unusableStatus gives some scripts an unusable status for the whole run. They
// never die, because that could not be detected.
func (d *generator) unusableStatus(seed uint64) {
	d.random = newRandom(seed, 7)
	if d.chance(0.6) {
		return
	}
	for _, key := range d.keys {
		_, name, _ := strings.Cut(key, "/")
		hasData := name == "Filesystem" || name == "drbddisk" || name == "primary"
		if isAddress(name) || hasData || d.chance(0.4) {
			continue
		}
		d.set++
		about := func(a Action, verb string) bool {
			return strings.HasPrefix(a.Line, verb+" ") && slices.Contains(strings.Fields(a.Line), key)
		}
		d.script.Actions = slices.DeleteFunc(d.script.Actions, func(a Action) bool {
			return about(a, "die") || about(a, "fail") && strings.Contains(a.Line, " dies=")
		})
		for _, n := range d.workers {
			d.add(0, "fail %s %s no-status", n, key)
		}
		for _, a := range d.script.Actions {
			if about(a, "repair") {
				d.add(a.At, "fail %s %s no-status", strings.Fields(a.Line)[1], key)
			}
		}
	}
}

// falseStatus gives some nodes, from the start, a script whose status always says "running".
func (d *generator) falseStatus(seed uint64) {
	d.random = newRandom(seed, 13)
	key := pick(d, d.keys...)
	if d.chance(0.9) || strings.Contains(key, ".") || strings.HasSuffix(key, "/primary") { // these have no script
		return
	}
	d.set++
	end := d.upTo(d.script.Length)
	for _, n := range d.workers {
		if d.chance(0.6) {
			d.add(0, "fail %s %s always-running", n, key)
			d.add(end, "repair %s %s", n, key)
		}
	}
}

// missingDependencies takes programs and interfaces away from nodes, often from all at
// once.
func (d *generator) missingDependencies(seed uint64) {
	d.random = newRandom(seed, 10)
	if d.chance(0.6) {
		return
	}
	for range 1 + d.random.IntN(5) {
		d.set++
		begin := d.upTo(d.script.Length)
		if d.chance(0.3) {
			begin = 0 // it was never there
		}
		end := begin + pick(d, time.Second, 3*time.Second, d.faultDuration(), time.Duration(d.random.IntN(300))*time.Second)
		on := []string{pick(d, d.workers...)}
		if d.chance(0.4) {
			on = d.workers
		}
		key := pick(d, d.keys...)
		for _, n := range on {
			d.add(begin, "fail %s %s unable", n, key)
			if d.chance(0.5) {
				d.add(begin+time.Millisecond, "die %s %s", n, key)
			}
			d.add(end, "repair %s %s", n, key)
		}
	}
}

// interfaces draws carrier losses and address conflicts, on one node or on all.
func (d *generator) interfaces(seed uint64) {
	d.random = newRandom(seed, 31)
	addresses := slices.DeleteFunc(slices.Clone(d.keys), func(key string) bool { return !strings.Contains(key, ".") })
	if len(addresses) == 0 || d.chance(0.6) {
		return
	}
	for range 1 + d.random.IntN(5) {
		d.set++
		begin := d.upTo(d.script.Length)
		end := begin + pick(d, 10*time.Millisecond, time.Second, d.faultDuration(),
			time.Duration(d.random.IntN(60))*time.Second)
		key := pick(d, addresses...)
		how := pick(d, "soft", "soft", "address-taken")
		for _, n := range pick(d, d.workers, []string{pick(d, d.workers...)}) {
			d.add(begin, "fail %s %s %s", n, key, how)
			d.add(end, "repair %s %s", n, key)
		}
	}
}

// disks fills the disks of one node, of a majority or of all, for a while.
func (d *generator) disks(seed uint64) {
	d.random = newRandom(seed, 11)
	if d.chance(0.6) {
		return
	}
	for range 1 + d.random.IntN(4) {
		d.set++
		on := slices.Clone(d.nodes)
		d.random.Shuffle(len(on), func(i, j int) { on[i], on[j] = on[j], on[i] })
		on = on[:pick(d, 1, len(on)/2+1, len(on))]
		begin := d.upTo(d.script.Length)
		for _, n := range on {
			d.add(begin, "full %s", n)
			d.add(begin+pick(d, time.Second, d.faultDuration(),
				time.Duration(d.random.IntN(300))*time.Second), "freespace %s", n)
		}
	}
}

// mtu drops long messages for a while, as with an MTU mismatch.
func (d *generator) mtu(seed uint64) {
	d.random = newRandom(seed, 21)
	if d.chance(0.75) {
		return
	}
	for range 1 + d.random.IntN(3) {
		d.set++
		begin := d.upTo(d.script.Length)
		if d.chance(0.3) {
			begin = 0 // from the start
		}
		d.add(begin, "mtu %d", 200+d.random.IntN(1300))
		d.add(begin+pick(d, d.faultDuration(), time.Duration(d.random.IntN(300))*time.Second), "mtu 0")
	}
}

// replays replays packets throughout the run.
func (d *generator) replays(seed uint64) {
	d.random = newRandom(seed, 26)
	if d.chance(0.7) {
		return
	}
	d.set++
	d.add(0, "replay %.2f", d.random.Float64())
}

// backups restores stores to an earlier state.
func (d *generator) backups(seed uint64) {
	d.random = newRandom(seed, 12)
	if d.chance(0.6) {
		return
	}
	for range 1 + d.random.IntN(3) {
		d.set++
		n := pick(d, d.nodes...)
		from := d.upTo(d.script.Length)
		at := from + d.upTo(d.script.Length-from)
		d.add(from, "backup %s", n)
		d.add(at, "crash %s", n)
		d.add(at+time.Millisecond, "restore %s known", n)
		d.add(at+pick(d, 10*time.Millisecond, time.Second, d.faultDuration()), "boot %s", n)
	}
}

// policies changes [quorum], [watchdog] and [fencing] while the cluster runs,
// often together with the groups' requires. Invalid files are not applied.
func (d *generator) policies(seed uint64) {
	d.random = newRandom(seed, 8)
	if d.chance(0.6) && !d.watchdog {
		return
	}
	all := strings.Join(d.workers, ",")
	for range 1 + d.random.IntN(3) {
		d.set++
		at := 5*time.Second + d.upTo(d.script.Length-5*time.Second)
		watchdog := pick(d, "off", "off", "required", "required", "automatic")
		if watchdog != "off" && d.chance(0.6) {
			watchdog += d.watchdogTimes()
		}
		requires := pick(d, "", "", "nothing", "quorum", "fencing")
		switch d.random.IntN(7) {
		case 0, 6: // the watchdogs become fence devices, the only ones or beside others
			d.add(at, "fence dog%d targets=%s agent=watchdog level=%d", d.set, all, 4+d.random.IntN(5))
			watchdog = "required"
		case 1:
			d.add(at, "fence late%d targets=%s level=%d latency=1s", d.set, all, 1+d.random.IntN(3))
		case 2:
			if len(d.devices) > 0 {
				d.add(at, "unfence %s", pick(d, d.devices...))
			}
		case 3:
			d.add(at, "unfence dog")
		case 4:
			if d.voters == 2 {
				d.add(at, "alter two_node=%s", pick(d, "takeover", "fence"))
			}
		}
		if watchdog == "off" || d.chance(0.7) {
			d.add(at, "alter watchdog=%s", watchdog)
		}
		d.require(at, requires)
		d.add(at+time.Millisecond, "apply %s", pick(d, d.nodes...))
		if d.chance(0.7) {
			d.isolateAround(at)
		}
	}
}

// require changes requires of most groups, unless the value is empty.
func (d *generator) require(at time.Duration, requires string) {
	for _, line := range d.script.Setup {
		before, after, ok := strings.Cut(line, " requires=")
		if ok && requires != "" && strings.HasPrefix(line, "group ") && d.chance(0.8) {
			_, after, _ = strings.Cut(after, " ")
			d.redefine(at, fmt.Sprintf("%s requires=%s %s", before, requires, after))
		}
	}
}

// isolateAround cuts a node off around the time of a change, so that it misses the
// change or has only just received it. Often its stops and its fencing fail
// too.
func (d *generator) isolateAround(change time.Duration) {
	n := pick(d, d.workers...)
	if line := pick(d, d.script.Setup...); strings.HasPrefix(line, "group ") { // more often one that runs something
		_, line, _ = strings.Cut(line, "\"")
		n = line[:strings.IndexAny(line, ", ")]
	}
	begin := max(change+time.Duration((d.random.Float64()-0.5)*float64(10*d.deadtime+10*time.Second)), 5*time.Second)
	end := max(begin, change) + d.faultDuration() + time.Duration(d.random.IntN(180))*time.Second
	if d.chance(0.6) {
		for _, key := range d.keys {
			d.add(begin, "fail %s %s %s",
				n, key, pick(d, "hang-stop", "stop", "hang-stop", "stop", "slow-stop=3s", "slow-stop=12s"))
			d.add(end, "repair %s %s", n, key)
		}
	}
	if d.chance(0.5) {
		for _, device := range d.devices {
			d.add(begin, "device %s fails", device)
			d.add(end, "device %s ok", device)
		}
	}
	d.add(begin, "cut %s", n)
	d.add(end, "heal %s", n)
}
