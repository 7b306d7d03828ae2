// Command promises judges simulated clusters by Haven's six promises. It sees only the machines, the writes of
// clients, and what commands print, and it exempts nothing. docs/internals/simulator.md describes the families of seeds.
//
// A seed that breaks a promise is printed with its shortest script. The flag -script replays such a script, and
// `go test` replays those in testdata.
package main

import (
	"flag"
	"fmt"
	"io"
	"os"
	"regexp"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"haven/test/core/promises/draw"
)

func main() {
	c := campaign{out: os.Stdout}
	flag.Uint64Var(&c.seeds, "seeds", 50, "how many seeds of each family to run")
	flag.Uint64Var(&c.from, "from", 1, "the first seed")
	flag.IntVar(&c.stop, "stop", 5, "give up a family after so many failing seeds; 0: never")
	flag.BoolVar(&c.shrink, "shrink", true, "print the shortest script of a failing seed, instead of the whole one")
	flag.IntVar(&c.breaks, "breaks", 0, "a seed fails only if it breaks the promise with this number; for test/core/mutants")
	only := flag.String("only", "", "only the families whose names match this expression")
	file := flag.String("script", "", "instead of seeds, play this script, and print everything that happens")
	flag.Parse()
	debug.SetGCPercent(-1) // worlds are small; memory is cheaper than time
	debug.SetMemoryLimit(128 << 20)

	var err error
	if *file != "" {
		err = replay(*file, os.Stdout)
	} else {
		err = c.run(*only)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "promises:", err)
		os.Exit(1)
	}
}

// replay plays the script in a file, and returns an error if it breaks a promise. trace may be nil.
func replay(file string, trace io.Writer) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	if b := play(parseScript(string(text)), trace).breach; b != nil {
		return fmt.Errorf("%s: %s", file, b)
	}
	return nil
}

// campaign plays consecutive seeds on all processors.
type campaign struct {
	from, seeds uint64
	stop        int
	breaks      int // the only promise that counts; 0: all
	shrink      bool
	out         io.Writer
}

// summary is the result of a family's seeds.
type summary struct {
	passed, failed int
	judged         tally
	startsByHand   int
	simulated      time.Duration
}

// run plays the families whose names match an expression, and returns an error if a seed fails.
func (c *campaign) run(only string) error {
	pattern, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	passed, failed := 0, 0
	for _, f := range draw.Families {
		if !pattern.MatchString(f.Name) {
			continue
		}
		begun := time.Now()
		s := c.runFamily(f)
		fmt.Fprintf(c.out, "%s: %d seeds, %d failed; cases of promises 1 to 6: %v; %d starts by hand; %.1f simulated hours in %s\n",
			f.Name, s.passed+s.failed, s.failed, s.judged[neverTwice:], s.startsByHand, s.simulated.Hours(), time.Since(begun).Round(time.Second))
		passed += s.passed
		failed += s.failed
	}
	fmt.Fprintf(c.out, "%d passed, %d failed, 0 skipped\n", passed, failed)
	switch {
	case failed > 0:
		return fmt.Errorf("%d seeds have failed; to replay a script, run: go run ./test/core/promises -script FILE", failed)
	case passed == 0:
		return fmt.Errorf("no seed was played: no family matches %q, or the number of seeds is 0", only)
	}
	return nil
}

func (c *campaign) runFamily(f draw.Family) (s summary) {
	var (
		taken   atomic.Uint64
		gaveUp  atomic.Bool
		mutex   sync.Mutex // guards s and c.out
		workers sync.WaitGroup
	)
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for n := taken.Add(1); n <= c.seeds && !gaveUp.Load(); n = taken.Add(1) {
				p, report := c.runSeed(f, c.from+n-1)
				mutex.Lock()
				s.add(p)
				fmt.Fprint(c.out, report)
				gaveUp.Store(c.stop > 0 && s.failed >= c.stop)
				mutex.Unlock()
			}
		})
	}
	workers.Wait()
	return s
}

// runSeed plays a seed. The report is empty if the seed passes, and otherwise a script that can be saved as it is.
func (c *campaign) runSeed(f draw.Family, seed uint64) (p *player, report string) {
	s := script(f.Script(seed))
	p = play(s, nil)
	b := p.breach
	if b == nil || c.breaks != 0 && b.promise != c.breaks {
		p.breach = nil
		return p, ""
	}
	if c.shrink {
		s = shrink(s, b.promise)
		b = play(s, nil).breach
	}
	return p, fmt.Sprintf("# %s, seed %d: %s\n%s\n", f.Name, seed, b, s)
}

func (s *summary) add(p *player) {
	if p.breach == nil {
		s.passed++
	} else {
		s.failed++
	}
	for promise, count := range p.judged {
		s.judged[promise] += count
	}
	s.startsByHand += p.startsByHand
	s.simulated += p.world.Now()
}
