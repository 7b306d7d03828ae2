package scenario

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// job is a command that runs in the background.
type job struct {
	host   Host
	file   string // of a watch: the times of its successes
	cancel context.CancelFunc
	done   chan struct{}
	since  float64 // of a watch: the time of its last stall step, in Unix seconds

	// How it ended, once done is closed.
	out  string
	code int
	err  error
}

// watchScript repeats a command and records when it began and when it succeeded.
const watchScript = `{ date +%%s.%%N; while :; do if ( %s ) >/dev/null 2>&1 </dev/null; then date +%%s.%%N; fi; sleep 0.02; done; } >%s`

func (pb *playback) startJob(ctx context.Context, s jobStep) error {
	h, err := pb.lab.Host(s.host)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	j := &job{host: h, cancel: cancel, done: make(chan struct{})}
	script := s.script
	if s.repeated {
		j.file = "/run/lab-watch-" + s.name
		script = fmt.Sprintf(watchScript, "\n"+s.script+"\n", j.file)
	}

	pb.jobs[s.name] = j
	go func() {
		defer close(j.done)
		j.out, j.code, j.err = h.Run(ctx, script)
	}()
	if !s.repeated {
		return nil
	}
	return expectWithin(ctx, checkTimeout, func(ctx context.Context) error {
		return run(ctx, h, command{script: fmt.Sprintf("test $(wc -l <%s) -gt 1", j.file)}, "")
	})
}

// stop kills the job. Its output may be lost.
func (j *job) stop() {
	j.cancel()
	<-j.done
}

func (pb *playback) stopJobs() {
	for _, j := range pb.jobs {
		j.stop()
	}
}

func (j *job) hasEnded() bool {
	select {
	case <-j.done:
		return true
	default:
		return false
	}
}

func (j *job) checkClaim(c jobClaim) error {
	if !j.hasEnded() {
		if c.verb == "goes on" {
			return nil
		}
		return fmt.Errorf("%s has not ended", c.name)
	}
	switch {
	case j.err != nil:
		return fmt.Errorf("%s did not finish: %w%s", c.name, j.err, describeOutput(j.out))
	case c.verb == "goes on":
		return fmt.Errorf("%s has ended with exit code %d%s", c.name, j.code, describeOutput(j.out))
	case c.verb == "fails" && j.code == 0:
		return fmt.Errorf("%s should have failed, but succeeded%s", c.name, describeOutput(j.out))
	case c.verb == "ends" && j.code != 0:
		return fmt.Errorf("%s ended with exit code %d%s", c.name, j.code, describeOutput(j.out))
	case !strings.Contains(j.out, c.text):
		return fmt.Errorf("%s did not print %q%s", c.name, c.text, describeOutput(j.out))
	}
	return nil
}

// measureStall measures a watch's longest time without success, by its host's clock.
func (pb *playback) measureStall(ctx context.Context, s stallStep) (note string, err error) {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	j := pb.jobs[s.name]
	out, code, err := j.host.Run(ctx, "date +%s.%N && cat "+j.file)
	if err == nil && code != 0 {
		err = fmt.Errorf("exit code %d%s", code, describeOutput(out))
	}
	if err != nil {
		return "", fmt.Errorf("read the record of watch %s: %w", s.name, err)
	}

	now, longest, count, err := longestStall(out, j.since)
	if err != nil {
		return "", fmt.Errorf("%s: %w", s.name, err)
	}
	j.since = now
	note = fmt.Sprintf("%s: longest stall %.2f s, %d successes", s.name, longest.Seconds(), count)
	pb.measurements = append(pb.measurements, note)
	if s.below > 0 && longest >= s.below {
		return note, fmt.Errorf("%s stalled for %.2f s", s.name, longest.Seconds())
	}
	return note, nil
}

// longestStall parses timestamps, one per line: now, the start of the watch, then
// its successes. It returns the longest gap after since, or after the start if
// since is zero.
func longestStall(text string, since float64) (now float64, longest time.Duration, count int, err error) {
	var gap float64
	succeeded := false
	for i, line := range strings.Fields(text) {
		at, err := strconv.ParseFloat(line, 64)
		if err != nil {
			return 0, 0, 0, fmt.Errorf("%q is not a time", line)
		}
		switch {
		case i == 0:
			now = at
		case i == 1:
			since = max(since, at)
		case at > now: // after this check began
		default:
			succeeded = true
			if at > since {
				gap = max(gap, at-since)
				since = at
				count++
			}
		}
	}
	if !succeeded {
		return 0, 0, 0, fmt.Errorf("it has never succeeded")
	}
	gap = max(gap, now-since)
	return now, time.Duration(gap * float64(time.Second)), count, nil
}
