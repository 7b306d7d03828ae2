package haventoml_test

import (
	"testing"
	"time"

	"haven/config"
	"haven/config/haventoml"
)

// A deadtime alone gives a keepalive that fits, also in the file of `haven init`.
func TestTimingOfFirstFile(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		profile, deadtime string
		want              config.Timing
	}{
		{"", "", config.Timing{Keepalive: 500 * ms, Deadtime: 2000 * ms}},
		{"fast", "", config.Timing{Keepalive: 50 * ms, Deadtime: 200 * ms}},
		{"", "1s", config.Timing{Keepalive: 250 * ms, Deadtime: 1000 * ms}},
		{"", "30ms", config.Timing{Keepalive: 10 * ms, Deadtime: 30 * ms}},
		{"", "10s", config.Timing{Keepalive: 500 * ms, Deadtime: 10000 * ms}},
		{"classic", "4s", config.Timing{Keepalive: 1000 * ms, Deadtime: 4000 * ms}},
	} {
		text := haventoml.WithTiming(haventoml.InitialFile("office", "n1", []string{"10.0.0.1"}, ""), c.profile, c.deadtime)
		got, err := haventoml.Parse("haven.toml", []byte(text))
		if err != nil {
			t.Errorf("profile %q, deadtime %q: %v", c.profile, c.deadtime, err)
		} else if got.Cluster.Timing() != c.want {
			t.Errorf("profile %q, deadtime %q: %s, want %s", c.profile, c.deadtime, got.Cluster.Timing(), c.want)
		}
	}
}

func TestFirstFileRehearses(t *testing.T) {
	text := haventoml.InitialFile("office", "n1", []string{"10.0.0.1"}, "")
	got, err := haventoml.Parse("haven.toml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	if !got.Cluster.Rehearse {
		t.Errorf("rehearsals are off in:\n%s", text)
	}
}

// doctor gives its hint only to those who have not decided.
func TestHasKey(t *testing.T) {
	for text, want := range map[string]bool{
		"rehearse = false\n":              true,
		"# rehearse = true\n":             false,
		"[groups]\nrehearse = 'n1 app'\n": false,
	} {
		if got := haventoml.HasKey(text, "rehearse"); got != want {
			t.Errorf("%q: %t", text, got)
		}
	}
}
