// Command moves counts what clients lose in planned moves and reboots, under Haven, keepalived and Pacemaker, one after
// the other in the lab with a real systemd. It needs root, and runs at the top of the repository.
//
//	moves [-moves 100] [-reboots 10] [-limit TIME] [-only REGEXP]
//
// It fails if a client of Haven loses a request or a download, or a WebSocket before the limit. test/bench/README.md
// explains the method.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"

	"haven/config"
	"haven/test/bench/sample"
	"haven/test/chaos/campaign"
)

// peerShare is the part of Haven's moves and reboots that a peer gets. Each of them costs a peer about the same.
const peerShare = 5

type options struct {
	moves, reboots int
	limit          time.Duration // 0: Haven's default
}

// row is a line of the table.
type row struct {
	manager, action string
	count           int
	losses
}

func main() { os.Exit(campaign.Main("moves", run)) }

func run(ctx context.Context) error {
	var o options
	flag.IntVar(&o.moves, "moves", 100, "how often Haven moves the address; the peers do so a fifth as often")
	flag.IntVar(&o.reboots, "reboots", 10, "the same for reboots of the owner")
	flag.DurationVar(&o.limit, "limit", 0, "drain_timeout, which each of Haven's reboots waits for; 0: the default")
	only := flag.String("only", "", "a regular expression: only these of Haven, keepalived and Pacemaker")
	flag.Parse()
	chosen, err := campaign.Matching(*only)
	if err != nil {
		return fmt.Errorf("-only: %w", err)
	}

	var rows []row
	var failures []error
	for _, m := range []manager{haven(o.limit), keepalived, pacemaker} {
		if chosen.MatchString(m.name) && ctx.Err() == nil {
			measured, err := measure(ctx, m, o)
			rows = append(rows, measured...)
			failures = append(failures, err)
		}
	}
	return errors.Join(printTable(os.Stdout, rows), errors.Join(failures...))
}

// measure plays a manager's moves and reboots in a new lab. It returns the complete rows also after an error.
func measure(ctx context.Context, m manager, o options) (rows []row, err error) {
	s, err := openSite(ctx, m)
	if err != nil {
		return nil, fmt.Errorf("set %s up: %w", m.name, err)
	}
	defer func() {
		if err != nil {
			s.printJournals(context.WithoutCancel(ctx))
		}
		err = errors.Join(err, s.close())
	}()

	actions := []struct {
		name  string
		count int
		play  func(context.Context) error
	}{{"moves", o.moves, s.move}, {"reboots", o.reboots, s.reboot}}
	var broken []error
	for _, a := range actions {
		count := a.count
		if !m.keepsConnections {
			count = (count + peerShare - 1) / peerShare
		}
		if count == 0 {
			continue
		}
		lost, err := s.repeat(ctx, a.name, count, a.play)
		if err != nil {
			return rows, fmt.Errorf("%s, %s: %w", m.name, a.name, err)
		}
		rows = append(rows, row{m.name, a.name, count, lost})
		if m.keepsConnections {
			broken = append(broken, lost.check(o.drainTimeout()))
		}
	}
	if m.keepsConnections {
		broken = append(broken, s.printThroughput(ctx))
	}
	return rows, errors.Join(broken...)
}

func (o options) drainTimeout() time.Duration {
	if o.limit == 0 {
		return config.DefaultDrainTimeout
	}
	return o.limit
}

func printTable(out io.Writer, rows []row) error {
	table := sample.NewTable(out)
	fmt.Fprint(table, "\n\t\trequests\tlost\tin each\tover 1 s\tslowest\tdownloads\tlost\tbroken WebSockets\tthe earliest after\n")
	for _, r := range rows {
		earliest := "-"
		if r.brokenWebSockets > 0 {
			earliest = fmt.Sprintf("%.1f s", r.earliestBreak.Seconds())
		}
		fmt.Fprintf(table, "%s\t%d %s\t%d\t%d\t%.1f\t%d\t%.2f s\t%d\t%d\t%d\t%s\n", r.manager, r.count, r.action,
			r.requests, r.lostRequests, float64(r.lostRequests)/float64(r.count), r.delayedRequests, r.slowest.Seconds(),
			r.downloads, r.lostDownloads, r.brokenWebSockets, earliest)
	}
	return table.Flush()
}
