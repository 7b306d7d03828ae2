// Command chaos injects random faults into clusters of real daemons in network
// namespaces, and checks Haven's guarantees from outside.
//
//	chaos -havend FILE -haven FILE [-for 30m] [-seed N] [-steps N] [-faults REGEXP] [-out DIR]
//
// A seed determines a cluster (shape, timing, groups) and its steps:
// partitions, pauses, kills, power cuts, stops, changed interfaces, lost
// netlink events, orders and reloads, alone or together.
// Without -steps, consecutive seeds run until the time is up; with
// it, one seed runs for that many steps. Real processes do not repeat their
// timing exactly, so replay a failed seed a few times.
//
// The audits ask the nodes' kernels, the services themselves (each holds a lock
// that is exclusive across all nodes, and a connection that ends with it), and
// the network by ARP. The daemons are asked only what they alone can know:
// whether they agree, and which orders they have stored.
package main

import (
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"haven/test/lab"
	"haven/test/lab/testcluster"
)

func main() {
	if len(os.Args) > 2 && os.Args[1] == serviceCommand {
		os.Exit(serviceMain(os.Args[2:]))
	}
	lab.Program("chaos", run)
}

// maxFailures is the number of failed clusters that ends a run.
const maxFailures = 3

// defaultSteps is the number of steps per cluster without -steps.
const defaultSteps = 6

func run() error {
	havend := flag.String("havend", "bin/havend", "the daemon")
	haven := flag.String("haven", "bin/haven", "the command line")
	length := flag.Duration("for", 30*time.Minute, "how long")
	seed := flag.Uint64("seed", 0, "the first seed; 0: random")
	steps := flag.Int("steps", 0, "run this many steps of one seed, however long they take")
	only := flag.String("only", "", "only shapes whose name contains this")
	var faults *regexp.Regexp
	flag.Func("faults", "only faults whose kind matches this regular expression", func(text string) (err error) {
		faults, err = regexp.Compile(text)
		return err
	})
	out := flag.String("out", os.TempDir(), "where a directory is made for each failed cluster")
	keep := flag.Bool("keep", false, "also save the logs of clusters that pass")
	flag.Parse()

	if err := lab.Available(); err != nil {
		return err
	}
	programs, err := testcluster.Find(*havend, *haven)
	if err != nil {
		return err
	}
	if *seed == 0 {
		*seed = rand.Uint64N(1e6) + 1
	}
	from := slices.DeleteFunc(slices.Clone(shapes), func(s shape) bool { return !strings.Contains(s.name, *only) })
	if len(from) == 0 {
		return fmt.Errorf("no shape is called %q", *only)
	}

	t := newStatistics()
	begin := time.Now()
	var failed []string
	fmt.Printf("%d cores, %s, root of the machine: %v; first seed %d\n",
		runtime.NumCPU(), runtime.Version(), os.Getuid() == 0, *seed)
	for next := *seed; ; next++ {
		n := defaultSteps
		end := begin.Add(*length)
		if *steps > 0 {
			n = *steps
			end = begin.Add(24 * time.Hour)
		}
		c := generateCluster(next, from)
		c.faults = faults
		if err := playCluster(c, n, end, programs, t, *out, *keep); err != nil {
			failed = append(failed, fmt.Sprintf("seed %d: %v", next, err))
		}
		if *steps > 0 || time.Now().After(end) || len(failed) == maxFailures {
			break
		}
	}

	t.print(os.Stdout)
	fmt.Printf("\n%.0f s\n", time.Since(begin).Seconds())
	if len(failed) > 0 {
		return fmt.Errorf("%d clusters failed an audit:\n  %s", len(failed), strings.Join(failed, "\n  "))
	}
	fmt.Println("every audit passed")
	return nil
}

// playCluster plays the steps of one cluster.
func playCluster(c clusterSpec, steps int, end time.Time, p testcluster.Programs, t *statistics, out string, keep bool) (err error) {
	l := &log{out: os.Stdout}
	l.printf("seed %d: %v", c.seed, c)
	r, err := newHarness(c, p, l)
	if err != nil {
		return err
	}
	defer r.close()
	defer func() { t.addCluster(r) }()

	done := 0
	defer func() {
		if err != nil {
			l.printf("FAILED: %v", err)
		} else if !keep {
			return
		}
		dir := filepath.Join(out, fmt.Sprintf("haven-chaos-%d", c.seed))
		if saveErr := r.save(dir); saveErr != nil {
			l.printf("the logs could not be kept: %v", saveErr)
		}
		l.printf("everything is in %s; again: make chaos SEED=%d STEPS=%d", dir, c.seed, done)
	}()

	if _, violations, err := r.awaitConvergence(l.printf); err != nil || len(violations) > 0 {
		return errors.Join(err, joinViolations(violations))
	}
	for n := 1; n <= steps && time.Now().Before(end); n++ {
		done = n
		if err := r.play(generateStep(c, n), t); err != nil {
			return err
		}
	}
	return nil
}

// play runs the actions of one step, waits for convergence, and audits the result.
func (r *harness) play(s step, t *statistics) error {
	o, err := r.observe()
	if err != nil {
		return err
	}
	defer o.stop()
	logf := func(format string, args ...any) { r.log.printf("%3d  "+format, append([]any{s.number}, args...)...) }
	owned := map[string]bool{}
	for _, g := range r.groups {
		owned[g.name] = r.ownerOf(g) != ""
	}

	var acts sync.WaitGroup
	results := make([]error, len(s.actions))
	for i, a := range s.actions {
		acts.Go(func() {
			time.Sleep(a.at)
			results[i] = a.play(r, logf)
		})
	}
	acts.Wait()

	repairErr := r.repair(s.repair)
	if err := errors.Join(append(results, repairErr)...); err != nil {
		return err
	}
	if err := r.runDeferred(logf); err != nil {
		return err
	}

	took, violations, err := r.awaitConvergence(logf)
	o.stop()
	violations = append(violations, r.serviceLog.takeViolations()...)
	violations = append(violations, r.auditOwners(o, s.kinds(), t)...)
	violations = append(violations, r.auditFencing(s, o)...)
	if err == nil {
		violations = append(violations, r.auditHeal(s, o, t)...)
		violations = append(violations, r.auditDaemons(t)...)
	}

	var outages []time.Duration
	var shown []string
	for _, g := range r.groups {
		outage := o.probes[g.name].Outage(o.begin)
		shown = append(shown, fmt.Sprintf("%s %s on %s", g.name, seconds(outage), r.ownerOf(g)))
		if owned[g.name] && r.ownerOf(g) != "" { // otherwise an order has stopped it
			outages = append(outages, outage)
		}
	}
	t.addStep(s.kinds(), outages, took)
	if err != nil || len(violations) > 0 {
		return errors.Join(err, joinViolations(violations))
	}
	logf("converged after %s; outages: %s", seconds(took), strings.Join(shown, ", "))
	return r.auditInterfaces(logf)
}

// joinViolations combines violations into one error. It returns nil if there are none.
func joinViolations(violations []string) error {
	if len(violations) == 0 {
		return nil
	}
	return errors.New(strings.Join(violations, "\n      "))
}
