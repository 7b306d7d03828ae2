package keepalived

import (
	"fmt"
	"math"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"haven/config"
	"haven/internal/phrase"
	"haven/problem"
)

// tracker is something that an instance can track: a vrrp_script, a vrrp_track_process, a
// vrrp_track_file, or an interface.
type tracker struct {
	config.ServiceCheck                     // keepalived's name, the timing, and the test unless there is a program
	program             *program            // of a vrrp_script
	native              config.ServiceCheck // the same test as a native check; without a Type: there is none
	keyword             string
	place               problem.Place
	definition          *statement // nil if the tracker needs no definition
	weight              int
	reverse             bool // the result is inverted
	tracked, unusable   bool
}

// track is an instance's reference to a tracker.
type track struct {
	*tracker
	check  config.ServiceCheck
	place  problem.Place
	weight int // how much the priority is lower while the check fails; 0: the instance is in FAULT then
	bonus  int // how much the priority is raised while the check passes
}

// trackKinds pairs each block that refers to trackers with the block that defines them.
var trackKinds = []struct {
	keyword string
	blocks  []string
}{
	{"track_script", []string{"vrrp_script"}},
	{"track_process", []string{"vrrp_track_process", "track_process"}},
	{"track_file", []string{"vrrp_track_file", "track_file"}},
	{"track_interface", nil},
}

// readTrackers reads the definitions of all trackers, by tracking keyword.
func (r *reader) readTrackers(top *statement) map[string][]*tracker {
	all := map[string][]*tracker{}
	for _, t := range trackKinds {
		for _, s := range top.all(t.blocks...) {
			p := &tracker{ServiceCheck: newLocalCheck(config.CheckExec), place: s.place, definition: s, keyword: s.words[0]}
			p.Name = s.word(1)
			if p.Name == "" {
				r.warn(s.place, fmt.Sprintf("%s has no name, so nothing can track it: it is omitted", s.words[0]),
					"use "+s.words[0]+" haproxy {")
				s.block = nil
				continue
			}
			p.weight = r.readWeight(s.last("weight"), 0)
			p.reverse = s.last("weight").word(2) == "reverse"
			switch t.keyword {
			case "track_script":
				p.unusable = !r.readScript(s, p)
			case "track_process":
				p.unusable = !r.readTrackProcess(s, p)
			case "track_file":
				p.unusable = !r.readTrackFile(s, p)
			}
			if p.unusable {
				s.block = nil
			}
			all[t.keyword] = append(all[t.keyword], p)
		}
	}
	return all
}

// readWeight reads a priority adjustment. It accepts a typographic dash, copied from a web page, as a
// minus.
func (r *reader) readWeight(s *statement, fallback int) int {
	if s == nil {
		return fallback
	}
	word := s.word(1)
	n, err := strconv.Atoi(strings.NewReplacer("–", "-", "—", "-", "−", "-").Replace(word))
	switch {
	case err != nil || n < -254 || n > 254:
		r.warn(s.place, fmt.Sprintf("weight %s is not a number from -254 to 254: %d is used", word, fallback), "")
		return fallback
	case word != strconv.Itoa(n) && !strings.HasPrefix(word, "+"):
		r.warn(s.place, fmt.Sprintf("weight %s has a minus sign that keepalived does not recognize: %d is used", word, n), "")
	}
	return n
}

// readTrackProcess reads a vrrp_track_process.
func (r *reader) readTrackProcess(s *statement, t *tracker) bool {
	command := s.last("process")
	words := strings.Fields(unquote(command.script()))
	if len(words) == 0 {
		r.warn(s.place, fmt.Sprintf("%s %s names no process: it is omitted", s.words[0], s.word(1)), "use process haproxy")
		return false
	}
	if filepath.Base(words[0]) == "keepalived" {
		r.warnTracksKeepalived(t)
		return false
	}
	if len(words) > 1 {
		r.warn(command.place, fmt.Sprintf("in Haven any %s process matches, regardless of its arguments", words[0]),
			`use [checks.NAME] with type = "exec" and command = ["/usr/bin/pgrep", "-f", "…"] if the arguments matter`)
	}

	minCount := r.readInt(s.last("quorum"), 1, 0, 65535)
	maxCount := r.readInt(s.last("quorum_max"), math.MaxInt32, 0, 65535)
	test := fmt.Sprintf("n=$(pidof %s | wc -w); [ $n -ge %d ]", phrase.Shell(words[0]), min(minCount, maxCount))
	if maxCount != math.MaxInt32 {
		test += fmt.Sprintf(" && [ $n -le %d ]", maxCount)
	} else if minCount == 1 {
		t.native = newLocalCheck(config.CheckProcess)
		t.native.Subject = words[0]
	}
	t.Command = inShell(test)
	probes := func(delay *statement) int { return 1 + min(int(math.Ceil(r.readDuration(delay, 0).Seconds())), 999) }
	t.Fall = probes(s.last("delay", "terminate_delay"))
	t.Rise = probes(s.last("delay", "fork_delay"))
	return true
}

// readTrackFile reads a vrrp_track_file. Its test depends on the weight: see setFileTest.
func (r *reader) readTrackFile(s *statement, t *tracker) bool {
	t.Subject = unquote(s.last("file").script())
	if !strings.HasPrefix(t.Subject, "/") {
		r.warn(s.place, fmt.Sprintf("%s %s names no file: it is omitted", s.words[0], s.word(1)),
			"use file /run/keepalived.switch")
		return false
	}
	if s.last("weight") == nil {
		t.weight = 1
	}
	return true
}

// setFileTest completes the track of a file. keepalived adds the file's number times the weight to the
// priority. With weight 0, any number but 0 is a fault. A missing file counts as 0.
func (r *reader) setFileTest(t *track, weight int, reverse bool) {
	path := t.Subject
	test := func(pattern string, mustMatch bool) []string {
		command := phrase.Shell("grep", "-qs", pattern, path)
		if !mustMatch {
			command = "! " + command
		}
		return inShell(command)
	}
	t.check.Subject = ""
	if weight == 0 {
		t.check.Command = test("[1-9]", reverse)
		return
	}
	if reverse {
		weight = -weight
	}

	const positive, negative = "^ *[1-9]", "^ *-"
	t.weight = max(weight, -weight)
	t.bonus = max(weight, 0)
	t.check.Command = test(positive, weight > 0)
	what := "any number above 0 in that file counts as 1, and any other number as 0"
	if t.weight == 1 { // the number itself is the weight
		lowersPriority := negative
		if weight < 0 {
			lowersPriority = positive
		}
		t.weight = 254
		t.bonus = 0
		t.check.Command = test(lowersPriority, false)
		what = "any number that lowers the priority puts the node behind all others, and a number that raises the priority is ignored"
	}
	r.warn(t.place, fmt.Sprintf("keepalived multiplies the weight by the number in %s; in Haven %s", path, what), "")
}

// newLocalCheck returns a check of the node itself, with keepalived's default timing.
func newLocalCheck(kind config.CheckType) config.ServiceCheck {
	c := config.ServiceCheck{HealthCheck: newCheck(kind)}
	c.Interval = time.Second
	if kind == config.CheckExec {
		c.Timeout = time.Second
		c.Convention = config.ConventionPlain
		c.User = "root" // keepalived runs its built-in checks as root
	}
	return c
}

// readTracks reads the track blocks of a vrrp_instance or vrrp_sync_group for an instance. unweighted is
// why keepalived takes no weights from this block, or "".
func (r *reader) readTracks(s *statement, known map[string][]*tracker, i *instance, unweighted string) []track {
	var all []track
	for _, by := range trackKinds {
		for _, line := range s.values(by.keyword) {
			p := r.lookupTracker(line, by.keyword, known, i)
			if p == nil {
				continue
			}
			if next := line.word(1); next != "" && next != "weight" {
				r.warnIgnoredWords(line, line.words[1:])
			}
			weight, reverse := p.weight, p.reverse
			if at := slices.Index(line.words, "weight"); at > 0 {
				weight = r.readWeight(&statement{place: line.place, words: line.words[at:]}, p.weight)
				reverse = slices.Contains(line.words[at:], "reverse")
			}
			switch {
			case weight == 0 || unweighted == "":
			case by.keyword == "track_interface" && i.priority != addressOwner:
				weight = 0
			default:
				r.warn(line.place, fmt.Sprintf("keepalived ignores %s in %s, because it has a weight and %s: it is omitted", p.Name, i.name, unweighted),
					"remove its weight and convert again if it should move the virtual IPs")
				continue
			}
			all = append(all, r.newTrack(p, i, line.place, weight, reverse))
		}
	}
	return all
}

// lookupTracker returns the tracker that a line names, or nil if the line needs no check.
func (r *reader) lookupTracker(line *statement, keyword string, known map[string][]*tracker, i *instance) *tracker {
	name := line.words[0]
	if keyword == "track_interface" {
		return carrierTracker(i.realInterface(name))
	}
	at := slices.IndexFunc(known[keyword], func(p *tracker) bool { return p.Name == name })
	if at < 0 {
		r.warn(line.place, fmt.Sprintf("%s names %s, but there is no vrrp_%s %[2]s: keepalived ignores it",
			keyword, name, strings.Replace(keyword, "track_script", "script", 1)), "")
		return nil
	}
	p := known[keyword][at]
	p.tracked = true
	if p.unusable {
		return nil // reported at its definition
	}
	if !p.definition.precedes(line) {
		r.warn(line.place, fmt.Sprintf("keepalived ignores %s in %s, because it is defined further down: it is omitted", name, i.name),
			fmt.Sprintf("move %s %s above this block and convert again if the check should take effect", p.keyword, name))
		return nil
	}
	return p
}

// newTrack returns the check for a tracker. In reverse, the priority is lowered or raised while the tracker fails.
func (r *reader) newTrack(p *tracker, i *instance, place problem.Place, weight int, reverse bool) track {
	t := track{tracker: p, check: p.ServiceCheck, place: place, weight: max(weight, -weight), bonus: max(weight, 0)}
	// Haven refuses a native check of the group's own address.
	own := slices.ContainsFunc(i.addresses, func(a address) bool { return a.ip == p.native.Address })
	switch {
	case strings.HasSuffix(p.keyword, "track_file"):
		r.setFileTest(&t, weight, reverse)
		return t
	case p.native.Type != "" && !reverse && !own:
		t.check = p.native
		t.check.Name = p.Name
		t.check.Interval = p.Interval
		t.check.Fall = p.Fall
		t.check.Rise = p.Rise
		if t.check.Subject == "" { // only a probe of the network can hang
			t.check.Timeout = p.Timeout
		}
	case p.program != nil:
		r.setExecCheck(p.program, &t.check.HealthCheck)
	}

	if reverse {
		t.bonus = max(-weight, 0)
		t.check.Fall, t.check.Rise = p.Rise, p.Fall
		t.check.Command = append(inShell(`! "$@"`), append([]string{"sh"}, t.check.Command...)...)
	}
	return t
}

// carrierTracker returns the tracker for an interface. When the carrier returns, keepalived waits three advert
// intervals before it takes over. Haven needs such a delay too: otherwise a node that was isolated
// would start the group before it receives the owner's heartbeat.
func carrierTracker(name string) *tracker {
	p := &tracker{
		ServiceCheck: newLocalCheck(config.CheckExec),
		native:       newLocalCheck(config.CheckInterface),
		keyword:      "track_interface",
	}
	p.Name = name
	p.native.Subject = name
	p.Rise = 4
	p.Command = []string{"grep", "-qs", "1", "/sys/class/net/" + name + "/carrier"}
	return p
}

// warnUntracked warns about trackers that no instance tracks.
func (r *reader) warnUntracked(known map[string][]*tracker) {
	for _, t := range trackKinds {
		for _, p := range known[t.keyword] {
			if !p.tracked {
				r.warn(p.place, fmt.Sprintf("no vrrp_instance tracks %s %s, so keepalived never uses it: it is omitted",
					p.keyword, p.Name),
					fmt.Sprintf("add %s { %s } to the vrrp_instance if the check should take effect", t.keyword, p.Name))
			}
		}
	}
}
