package scenario

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"haven/test/lab/image"
	"haven/test/support/machine"
)

// topologyParsers maps each topology keyword to its parser.
var topologyParsers = map[string]func(*reader){
	"lab":      readLab,
	"nodes":    readHosts(func(t *Topology) *[]string { return &t.Nodes }),
	"witness":  readHosts(func(t *Topology) *[]string { return &t.Witnesses }),
	"client":   readHosts(func(t *Topology) *[]string { return &t.Clients }),
	"links":    readLinks,
	"debian":   readDebian,
	"from":     readFrom,
	"packages": readPackages,
	"mysql":    func(r *reader) { r.scenario.Topology.MySQL = true },
	"selinux":  func(r *reader) { r.scenario.Topology.SELinux = r.word("a policy module") },
	"requires": readRequires,
	"programs": readPrograms,
	"disk":     readDisk,
	"san":      readSAN,
	"watchdog": readWatchdog,
}

func readHosts(list func(*Topology) *[]string) func(*reader) {
	return func(r *reader) {
		to := list(&r.scenario.Topology)
		for _, name := range r.rest("a name") {
			switch {
			case r.failed:
			case !hostName.MatchString(name) || name == "all" || name == "nodes":
				r.fail(name, name+" is not a valid host name", "up to 15 of a-z, 0-9, - and _, a letter first")
			case slices.Contains(r.scenario.Topology.Hosts(), name):
				r.fail(name, name+" is already defined", "")
			case len(r.scenario.Topology.Hosts()) == maxHosts:
				r.fail(name, "more than "+strconv.Itoa(maxHosts)+" hosts", "")
			default:
				*to = append(*to, name)
			}
		}
	}
}

func readLab(r *reader) {
	for _, name := range r.rest("the name of a lab") {
		if !slices.Contains(labs, name) {
			r.fail(name, "there is no lab "+name, "one of "+strings.Join(labs, ", "))
		}
		r.scenario.Labs = append(r.scenario.Labs, name)
	}
}

func readLinks(r *reader) {
	word := r.word("a number")
	n, err := strconv.Atoi(word)
	if err != nil || n < 1 || n > maxLinks {
		r.fail(word, "the number of links is 1, 2 or 3", "")
	}
	r.scenario.Topology.Links = n
}

func readDebian(r *reader) {
	t := &r.scenario.Topology
	for _, word := range r.rest("a release") {
		release, _ := strconv.Atoi(word)
		switch {
		case !slices.Contains(image.Releases(), release):
			r.fail(word, "the labs have no Debian "+word, fmt.Sprint("one of ", image.Releases()))
		case len(t.Debian) > 0 && release >= slices.Min(t.Debian):
			r.fail(word, "only older releases can follow the first", "such as: debian 13 12")
		default:
			t.Debian = append(t.Debian, release)
		}
	}
}

func readPackages(r *reader) {
	for _, name := range r.rest("a package") {
		if !debName.MatchString(name) {
			r.fail(name, name+" is not a Debian package name", "")
		}
		r.scenario.Topology.Packages = append(r.scenario.Topology.Packages, name)
	}
}

func readRequires(r *reader) {
	for _, name := range r.rest("a feature") {
		feature := machine.Feature(name)
		if !slices.Contains(machine.Features(), feature) {
			r.fail(name, "there is no feature "+name, fmt.Sprint("one of ", machine.Features()))
		}
		r.scenario.Requires = append(r.scenario.Requires, feature)
	}
}

func readPrograms(r *reader) {
	for _, name := range r.rest("the directory of a Go program") {
		p, ok := parseProgram(name)
		if !ok {
			r.fail(name, name+" is not a directory of this module", "such as test/lab/traffic, or agents/ipvs/director/ipvs.test for the tests of ipvs")
		}
		r.scenario.Programs = append(r.scenario.Programs, p)
	}
}

func readDisk(r *reader) {
	name := r.word("a host")
	word := r.word("a size")
	size, ok := parseSize(word)
	if !ok {
		r.fail(word, word+" is not a size", "such as 64M or 2G")
		return
	}
	r.disks[name] = r.place
	if r.scenario.Topology.Disks == nil {
		r.scenario.Topology.Disks = map[string][]int64{}
	}
	r.scenario.Topology.Disks[name] = append(r.scenario.Topology.Disks[name], size)
}

func readSAN(r *reader) {
	t := &r.scenario.Topology
	name := r.word("a client")
	word := r.word("a size")
	size, ok := parseSize(word)
	switch {
	case !slices.Contains(t.Clients, name):
		r.fail(name, name+" is not a client", "name one from an earlier line")
	case !ok:
		r.fail(word, word+" is not a size", "such as 64M or 2G")
	case t.SharedDisk.Target != "":
		r.fail(name, "there is a shared disk already", "")
	}
	t.SharedDisk = SharedDisk{Target: name, Size: size}
	t.Packages = append(t.Packages, "open-iscsi")
}

func readWatchdog(r *reader) {
	t := &r.scenario.Topology
	name := r.word("a host")
	device := Watchdog(r.word("a device"))
	switch {
	case !slices.Contains(t.Hosts(), name):
		r.fail(name, name+" is not a host", "name one from an earlier line")
	case !slices.Contains(Watchdogs, device):
		r.fail(string(device), "the lab has no watchdog "+string(device), fmt.Sprint("one of ", Watchdogs))
	case t.Watchdogs[name] != "":
		r.fail(name, name+" has a watchdog already", "")
	}
	if t.Watchdogs == nil {
		t.Watchdogs = map[string]Watchdog{}
	}
	t.Watchdogs[name] = device
}

func parseSize(word string) (int64, bool) {
	unit := map[string]int64{"K": 1 << 10, "M": 1 << 20, "G": 1 << 30}
	for suffix, factor := range unit {
		if digits, ok := strings.CutSuffix(word, suffix); ok {
			n, err := strconv.ParseInt(digits, 10, 32)
			size := n * factor
			return size, err == nil && n > 0 && size <= maxDisk
		}
	}
	return 0, false
}
