package campaign

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"slices"
	"strconv"
	"time"

	"haven/internal/phrase"
)

// Options are the flags that all programs have.
type Options struct {
	Bin      string         // the directory with havend and haven
	Seed     uint64         // of the first cluster
	Length   time.Duration  // no step begins after this time, unless Steps is set
	Steps    int            // if positive, the run is this many steps of one cluster
	Skip     int            // the steps before the first one that is played
	Clusters int            // how many run side by side
	Only     *regexp.Regexp // matches the kinds of faults to play
	Logs     string         // each cluster's logs go to a directory below it; empty: they are neither saved nor printed
	Keep     bool           // also save the logs of a cluster that passes
	Tail     int            // how many lines of each log a failure prints
	Verbose  bool           // print the whole log as it is written

	command []string // the program and its flags, without those that a replay replaces
}

// ParseFlags defines the shared flags, and parses the command line. The program defines its own flags before.
// The fields of defaults that are not zero replace the usual defaults.
func ParseFlags(defaults Options) (Options, error) {
	return parseFlags(flag.CommandLine, os.Args, defaults)
}

func parseFlags(flags *flag.FlagSet, args []string, o Options) (Options, error) {
	flags.StringVar(&o.Bin, "bin", "bin", "the directory with havend and haven")
	flags.Uint64Var(&o.Seed, "seed", 0, "the first seed; 0: random")
	flags.DurationVar(&o.Length, "for", o.Length, "how long to run, with -steps 0")
	flags.IntVar(&o.Steps, "steps", o.Steps, "play this many steps of one seed, however long they take")
	flags.IntVar(&o.Skip, "skip", 0, "leave out this many steps at the beginning")
	flags.IntVar(&o.Clusters, "clusters", cmp.Or(o.Clusters, 1), "how many clusters run side by side, with -steps 0")
	only := flags.String("only", "", "a regular expression for whole names: only these kinds of faults")
	flags.StringVar(&o.Logs, "logs", cmp.Or(o.Logs, os.TempDir()), "where the logs of a failed cluster are saved")
	flags.BoolVar(&o.Keep, "keep", o.Keep, "also save the logs of clusters that pass")
	flags.IntVar(&o.Tail, "tail", cmp.Or(o.Tail, 40), "how many lines of each log a failure prints")
	flags.BoolVar(&o.Verbose, "v", o.Verbose, "print every line of the log")
	err := flags.Parse(args[1:])
	if err != nil {
		return o, err
	}

	if o.Steps <= 0 && o.Length <= 0 {
		return o, errors.New("-steps or -for must be positive")
	}
	if min(o.Steps, o.Skip, o.Tail) < 0 {
		return o, errors.New("-steps, -skip and -tail must not be negative")
	}
	o.Only, err = Matching(*only)
	if err != nil {
		return o, fmt.Errorf("invalid -only: %w", err)
	}
	if o.Seed == 0 {
		o.Seed = 1 + rand.Uint64N(1_000_000)
	}

	o.command = []string{args[0]}
	flags.Visit(func(f *flag.Flag) {
		replaced := slices.Contains([]string{"seed", "for", "steps", "skip", "clusters"}, f.Name)
		if !replaced && f.Value.String() != f.DefValue {
			o.command = append(o.command, "-"+f.Name+"="+f.Value.String())
		}
	})
	return o, nil
}

// Matching compiles a value for Options.Only. The pattern must match a whole name; the empty one matches all.
func Matching(pattern string) (*regexp.Regexp, error) {
	return regexp.Compile("^(" + cmp.Or(pattern, ".*") + ")$")
}

// replayCommand returns the command that plays the steps of one cluster again.
func (o Options) replayCommand(seed uint64, steps int, extra []string) string {
	words := slices.Concat(o.command, extra, []string{"-seed", strconv.FormatUint(seed, 10), "-steps", strconv.Itoa(steps)})
	if o.Skip > 0 {
		words = append(words, "-skip", strconv.Itoa(o.Skip))
	}
	return phrase.Shell(words...)
}
