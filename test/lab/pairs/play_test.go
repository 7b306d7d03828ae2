package pairs

import (
	"cmp"
	"encoding/binary"
	"flag"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
	"haven/test/support/machine"
)

var (
	nodes    = []string{"n1", "n2"}
	programs testcluster.Programs
	patience = flag.Duration("patience", 2*time.Minute, "how long a fault may take to have its result")
)

// steady is how long a result must last. It is more than a check's interval and three adverts: what is not to move has had time to.
// A busy machine can therefore hide a wrong move, but it cannot fail a right one.
const steady = 6 * time.Second

func TestMain(m *testing.M) { lab.Main(m.Run) }

func TestPairs(t *testing.T) {
	dir := os.Getenv("HAVEN_TEST_PAIRS")
	if dir == "" {
		t.Skip("it takes minutes: make -C test keepalived-pairs")
	}
	machine.Require(t, machine.Root)
	machine.Need(t, "/usr/sbin/keepalived", "killall", "pidof", "service", "flock")
	var err error
	if programs, err = testcluster.Find(filepath.Join(dir, "havend"), filepath.Join(dir, "haven")); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("there is no pair in testdata: %v", err)
	}
	for _, file := range files {
		p, err := load(file)
		if err != nil {
			t.Fatal(err)
		}
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			t.Parallel()
			t.Run("keepalived", func(t *testing.T) {
				s := newSite(t, p)
				s.manager = keepalived{s.lab, map[string]*lab.Process{}}
				s.play(t, func(s step) []string { return s.keepalived })
			})
			t.Run("haven", func(t *testing.T) {
				s := newSite(t, p)
				s.manager = converted(t, s.lab, p)
				s.play(t, func(s step) []string { return s.haven })
			})
		})
	}
}

// site is a pair that runs.
type site struct {
	*pair
	manager
	lab *lab.Lab
	cut map[string]bool // nodes without eth0
}

func newSite(t *testing.T, p *pair) *site {
	t.Helper()
	t.Parallel()
	l, err := lab.New(lab.Topology{Links: lab.Links(3), Nodes: []lab.NodeSpec{{Name: nodes[0], Etc: p.etc(0)}, {Name: nodes[1], Etc: p.etc(1)}}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return &site{pair: p, lab: l, cut: map[string]bool{}}
}

// faults are what can happen to a node.
var faults = map[string]func(*site, *lab.Node) error{
	"boots":       (*site).boot,
	"loses power": func(_ *site, n *lab.Node) error { n.PowerCut(); return nil },
	"is stopped":  (*site).stop,
	"is started":  func(s *site, n *lab.Node) error { return s.Start(n.Name()) },
	"kills webd":  shell("service webd stop"),
	"loses webd":  shell("touch /run/broken; service webd stop"),
	"gets webd":   (*site).repair,
	"sets flag":   shell("echo 1 >/run/flag"),
	"clears flag": shell("echo 0 >/run/flag"),
	"loses eth0":  func(s *site, n *lab.Node) error { s.cut[n.Name()] = true; return n.Cut(0) },
	"gets eth0":   func(s *site, n *lab.Node) error { s.cut[n.Name()] = false; return n.Join(0) },
	"loses eth1":  func(_ *site, n *lab.Node) error { return n.Cut(1) },
	"gets eth1":   func(_ *site, n *lab.Node) error { return n.Join(1) },
	"loses eth2":  func(_ *site, n *lab.Node) error { return n.Cut(2) },
	"gets eth2":   func(_ *site, n *lab.Node) error { return n.Join(2) },
}

func shell(script string) func(*site, *lab.Node) error {
	return func(_ *site, n *lab.Node) error {
		if out, err := n.Run(*patience, "/bin/sh", "-ec", script); err != nil {
			return fmt.Errorf("%s: %w: %s", script, err, out)
		}
		return nil
	}
}

func (s *site) boot(n *lab.Node) error {
	if n.PID() == 0 {
		if err := n.PowerOn(); err != nil {
			return err
		}
	}
	if err := s.repair(n); err != nil {
		return err
	}
	return s.Start(n.Name())
}

func (s *site) repair(n *lab.Node) error {
	if s.atBoot {
		return shell("rm -f /run/broken; service webd start")(s, n)
	}
	return shell("rm -f /run/broken")(s, n)
}

func (s *site) stop(n *lab.Node) error {
	p := s.Daemon(n.Name())
	if err := p.Signal(syscall.SIGTERM); err != nil {
		return err
	}
	return p.Wait(*patience)
}

func (s *site) play(t *testing.T, expected func(step) []string) {
	t.Helper()
	for i, each := range s.steps {
		begin := time.Now()
		err := faults[each.fault](s, s.lab.Node(each.node))
		if err == nil {
			err = s.await(expected(each))
		}
		what := fmt.Sprintf("%s fault %d, %s %s", begin.Format(time.TimeOnly), i+1, each.node, each.fault)
		if err != nil {
			t.Fatalf("%s: %v\n%s", what, err, s.Logs())
		}
		t.Logf("%s: as expected after %.1f s", what, (time.Since(begin) - steady).Seconds())
	}
}

// await waits until all things have been in their places for the time steady, and the manager is ready for the next fault.
func (s *site) await(want []string) error {
	begin := time.Now()
	for since := begin; ; time.Sleep(200 * time.Millisecond) {
		var err error
		if got := s.places(); !slices.Equal(got, want) {
			since, err = time.Now(), fmt.Errorf("%q are on %q, want %q", s.things, got, want)
		} else if time.Since(since) >= steady {
			if err = s.ready(s.connected()); err == nil {
				return nil
			}
			since = time.Now() // a node that joins late may yet take something
		}
		if err != nil && time.Since(begin) > *patience {
			return err
		}
	}
}

func (s *site) connected() []string {
	return slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return s.cut[n] || s.Daemon(n) == nil || !s.Daemon(n).Running() })
}

// places asks the kernels where each thing is.
func (s *site) places() (all []string) {
	for _, thing := range s.things {
		having := slices.DeleteFunc(slices.Clone(nodes), func(n string) bool { return !s.has(s.lab.Node(n), thing) })
		all = append(all, cmp.Or(strings.Join(having, " "), "-"))
	}
	return all
}

func (s *site) has(n *lab.Node, thing string) bool {
	read := func(path string) string {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", n.PID(), path)) // a node that is off has nothing
		return strings.TrimSpace(string(text))
	}
	if thing == "webd" {
		return strings.HasPrefix(read("root/proc/"+read("root/run/webd.pid")+"/cmdline"), "/run/webd")
	}
	if to, ok := strings.CutPrefix(thing, "route "); ok {
		return strings.Contains(read("net/route"), fmt.Sprintf("\t%08X\t", binary.NativeEndian.Uint32(netip.MustParseAddr(to).AsSlice())))
	}
	address := netip.MustParseAddr(thing)
	if s.cut[n.Name()] && s.lab.Prefix(0).Contains(address) {
		return false // nobody can tell
	}
	return n.HasAddress(address)
}
