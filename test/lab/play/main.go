// Command play plays scenarios (package scenario) in a lab: real systemd in
// containers, virtual machines, or network namespaces.
//
//	play [-lab systemd|kernel|namespaces] [-debian N] [-modules DIR] [-keep] [-failures N]
//	     [-havend FILE -haven FILE -unit FILE] [-next DIR] [SCENARIO…]
//
// A SCENARIO is a file, or the name of one in test/scenarios. The default is
// all that the lab can play. They run one after the other, each in a fresh lab.
//
// With -debian 13 they are translated for that release (scenario.Translate), and
// those that name another one are left out.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"haven/test/lab"
	"haven/test/lab/namespaces"
	"haven/test/lab/nspawn"
	"haven/test/lab/scenario"
	"haven/test/lab/vm"
	"haven/test/support/machine"
)

func main() {
	vm.Main()
	// The namespaces lab re-executes the program in new namespaces, where the
	// other labs would have no network.
	if lab.Reexecuted() || slices.Contains(os.Args, "namespaces") || slices.Contains(os.Args, "-lab=namespaces") {
		lab.Main(play)
	}
	os.Exit(play())
}

func play() int {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "play:", err)
		return 1
	}
	return 0
}

var modules = flag.String("modules", "", "a directory of extra modules for the kernel lab, such as those of DRBD 9")

// openers maps the name of each lab to the function that opens it.
var openers = map[string]scenario.Open{
	"systemd": func(ctx context.Context, t scenario.Topology) (scenario.Lab, error) { return nspawn.Open(ctx, t) },
	"kernel": func(ctx context.Context, t scenario.Topology) (scenario.Lab, error) {
		logf := func(format string, args ...any) { fmt.Printf("          "+format+"\n", args...) }
		return vm.Open(ctx, t, vm.Options{Log: logf, Modules: *modules})
	},
	"namespaces": func(ctx context.Context, t scenario.Topology) (scenario.Lab, error) { return namespaces.Open(ctx, t) },
}

func run(ctx context.Context) error {
	name := flag.String("lab", "systemd", "where to play")
	debian := flag.Int("debian", 0, "the Debian release of the hosts; default: the scenario's, or 12")
	keep := flag.Bool("keep", false, "leave the lab running at the end, until interrupted")
	dir := flag.String("dir", "test/scenarios", "where scenarios are found by name")
	havend := flag.String("havend", "bin/havend", "the daemon")
	haven := flag.String("haven", "bin/haven", "the command line")
	unit := flag.String("unit", "etc/systemd/havend.service", "the daemon's unit")
	next := flag.String("next", "", "directory with the havend and haven that upgrade installs; default: the same programs")
	failures := flag.Int("failures", 1, "end a scenario after this many failed steps")
	list := flag.Bool("list", false, "only list what would be played")
	flag.Parse()

	open := openers[*name]
	if open == nil {
		return fmt.Errorf("there is no lab %q", *name)
	}
	scenarios, err := find(*name, *debian, *dir, flag.Args())
	if err != nil {
		return err
	}
	if *list {
		for _, s := range scenarios {
			fmt.Println(s.File)
		}
		return nil
	}
	if *keep && len(scenarios) != 1 {
		return fmt.Errorf("only one scenario can be kept, not %d: name it", len(scenarios))
	}

	programs, err := scenario.ReadPrograms(*havend, *haven, *unit)
	if err != nil {
		return err
	}
	player := &scenario.Player{Programs: programs, Out: os.Stdout, MaxFailures: *failures}
	if *next != "" {
		upgrade, err := scenario.ReadPrograms(filepath.Join(*next, "havend"), filepath.Join(*next, "haven"), *unit)
		if err != nil {
			return err
		}
		player.Next = &upgrade
	}
	return playAll(ctx, *name, scenarios, func(s *scenario.Scenario) error {
		return playOne(ctx, open, player, s, *keep)
	})
}

// playAll plays the scenarios in order, each once, and ends with the counts.
func playAll(ctx context.Context, lab string, scenarios []*scenario.Scenario, play func(*scenario.Scenario) error) error {
	var failed []string
	for _, s := range scenarios {
		begin := time.Now()
		err := play(s)
		if ctx.Err() != nil {
			return errors.New("interrupted")
		}
		name := fmt.Sprintf("%s/%s (%.2fs)", lab, filepath.Base(s.File), time.Since(begin).Seconds())
		if err != nil {
			fmt.Printf("--- FAIL: %s\n%v\n", name, err)
			failed = append(failed, s.File)
		} else {
			fmt.Printf("--- PASS: %s\n", name)
		}
	}
	fmt.Printf("\n%d passed, %d failed, 0 skipped\n", len(scenarios)-len(failed), len(failed))
	if len(failed) > 0 {
		return fmt.Errorf("failed: %s", strings.Join(failed, ", "))
	}
	return nil
}

// find loads the named scenarios, or all that the lab can play. The release is Debian's, or 0.
func find(lab string, release int, dir string, names []string) ([]*scenario.Scenario, error) {
	all := len(names) == 0
	if all {
		var err error
		names, err = filepath.Glob(filepath.Join(dir, "*.txt"))
		if err != nil {
			return nil, err
		}
		slices.Sort(names)
	}

	var list []*scenario.Scenario
	for _, name := range names {
		if !strings.ContainsRune(name, filepath.Separator) && filepath.Ext(name) == "" {
			name = filepath.Join(dir, name+".txt")
		}
		s, err := load(name, release)
		if err != nil {
			return nil, err
		}
		err = checkFit(s, lab, release)
		switch {
		case err == nil:
			list = append(list, s)
		case !all:
			return nil, err
		}
	}
	if len(list) == 0 {
		return nil, fmt.Errorf("there is no scenario for the %s lab in %s", lab, dir)
	}
	return list, nil
}

func load(file string, release int) (*scenario.Scenario, error) {
	if release == 0 {
		return scenario.Load(file)
	}
	return scenario.LoadFor(file, release)
}

// checkFit returns an error if the scenario is written for another lab or release.
func checkFit(s *scenario.Scenario, lab string, release int) error {
	if !s.Supports(lab) {
		return fmt.Errorf("%s is not for the %s lab, but for: %s", s.File, lab, strings.Join(s.Labs, " "))
	}
	if release != 0 && s.Topology.Debian[0] != release {
		return fmt.Errorf("%s is not for Debian %d, but for Debian %d", s.File, release, s.Topology.Debian[0])
	}
	return nil
}

// playOne plays one scenario in a new lab.
func playOne(ctx context.Context, open scenario.Open, player *scenario.Player, s *scenario.Scenario, keep bool) (err error) {
	fmt.Printf("\n=== %s\n", s.File)
	for _, feature := range s.Requires {
		if err := machine.Probe(feature); err != nil {
			return fmt.Errorf("the scenario requires %s (%w): play it as root", feature, err)
		}
	}
	// Build first: the hosts will need the processors.
	if err := player.Build(ctx, s); err != nil {
		return err
	}

	begin := time.Now()
	l, err := open(ctx, s.Topology)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.Close()) }()
	fmt.Printf("%8.2f  %s are up\n", time.Since(begin).Seconds(), strings.Join(s.Topology.Hosts(), ", "))
	err = player.Play(ctx, s, l)
	if machines, ok := l.(*vm.Lab); ok {
		if version := machines.DRBDVersion(ctx); version != "" {
			fmt.Println("          the hosts have loaded DRBD", version)
		}
	}
	if keep && ctx.Err() == nil {
		printShells(s, l)
		<-ctx.Done()
		fmt.Println("\nEverything is gone again.")
	}
	return err
}

// printShells prints how to get a shell on each host.
func printShells(s *scenario.Scenario, l scenario.Lab) {
	fmt.Print("\nThe lab stays up. From another terminal, as root, enter a host:\n\n")
	for _, name := range s.Topology.Hosts() {
		if h, err := l.Host(name); err == nil {
			if e, ok := h.(scenario.Interactive); ok {
				fmt.Printf("   %-8s %s\n", name, e.Shell())
			}
		}
	}
	fmt.Printf("\nand try there, for example: haven status --why; journalctl -u havend\nTo end everything: Ctrl-C here, or kill %d.\n",
		os.Getpid())
}
