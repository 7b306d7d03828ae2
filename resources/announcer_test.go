package resources

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"haven/agents"
	"haven/config"
)

// audience records when each address is announced, in milliseconds.
type audience struct {
	agents.Expiring
	began time.Time
	mu    sync.Mutex
	heard map[string][]int64
}

func (a *audience) Announce(_ context.Context, list ...config.Resource) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, r := range list {
		a.heard[r.Name] = append(a.heard[r.Name], time.Since(a.began).Milliseconds())
	}
	return nil
}

// announced plays a story, and returns what has been announced after 130 s.
func announced(t *testing.T, story func(an *announcer, add func(name, group string, started bool))) (heard map[string][]int64) {
	synctest.Test(t, func(t *testing.T) {
		an, a := newAnnouncer(slog.New(slog.DiscardHandler)), &audience{began: time.Now(), heard: map[string][]int64{}}
		ctx, cancel := context.WithTimeout(t.Context(), 130*time.Second)
		defer cancel()
		go story(an, func(name, group string, started bool) { an.add(name, group, config.Resource{Name: name}, a, started) })
		an.run(ctx)
		heard = a.heard
	})
	return heard
}

// TestAnnouncementTimes: a start has announced already; an address found here is
// not announced until the core asks for it.
func TestAnnouncementTimes(t *testing.T) {
	heard := announced(t, func(an *announcer, add func(string, string, bool)) {
		add("started", "a", true)
		add("found", "b", false)
		add("ordered", "c", false)
		add("restored", "d", false)
		add("stopped", "e", true)
		<-time.After(3 * time.Second)
		an.forget("stopped")
		add("started", "a", false) // a monitor
		<-time.After(97 * time.Second)
		an.restartGroup("c")
		an.restart("restored")
		an.restartGroup("e")
	})
	anew := []int64{60_000, 100_000, 100_100, 101_000, 102_000, 104_000, 108_000, 116_000}
	for name, want := range map[string][]int64{
		"started": {100, 1000, 2000, 4000, 8000, 16_000, 32_000, 64_000, 124_000},
		"found":   {60_000, 120_000}, "ordered": anew, "restored": anew, "stopped": {100, 1000, 2000},
	} {
		if !slices.Equal(heard[name], want) {
			t.Errorf("%s: announced at %v ms, want %v", name, heard[name], want)
		}
	}
}

// TestRepetitionsArePaced: of many addresses each is announced at once, and none loses a repetition.
func TestRepetitionsArePaced(t *testing.T) {
	const n = 1000
	heard := announced(t, func(an *announcer, add func(string, string, bool)) {
		for i := range n {
			add(fmt.Sprint(i), "all", false)
		}
		an.restartGroup("all")
	})
	inPause := map[int64]int{}
	for i := range n {
		times := heard[fmt.Sprint(i)]
		if len(times) < len(announceDelays) || times[0] != 0 {
			t.Fatalf("address %d is announced at %v ms", i, times)
		}
		for _, at := range times[1:] {
			if inPause[at/announceInterval.Milliseconds()]++; inPause[at/announceInterval.Milliseconds()] > announceBatch {
				t.Fatalf("more than %d repetitions around %d ms", announceBatch, at)
			}
		}
	}
}
