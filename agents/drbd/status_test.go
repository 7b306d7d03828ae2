package drbd

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"haven/agents"
)

// TestProc reads recordings of /proc/drbd as a node with r0 = minor 0 does.
func TestProc(t *testing.T) {
	for name, want := range map[string]string{
		"connected":     "Primary, UpToDate; n2: Secondary, UpToDate",
		"secondary":     "Secondary, UpToDate; n2: Secondary, UpToDate",
		"source":        "Primary, UpToDate; n2: Secondary, Inconsistent, resyncing to the peer: 34.5 %, 1044 KiB/s, 42s left",
		"target":        "Secondary, Inconsistent; n2: Primary, UpToDate, resyncing to this node: 9.9 %, 109 MiB/s, 14m2s left",
		"alone":         "Primary, UpToDate; n2: WFConnection",
		"peer-outdated": "Primary, UpToDate; n2: WFConnection, Outdated",
		"outdated":      "Secondary, Outdated; n2: WFConnection",
		"consistent":    "Secondary, Consistent; n2: WFConnection",
		"new":           "Secondary, Inconsistent; n2: Secondary, Inconsistent",
		"standalone":    "Primary, UpToDate; n2: StandAlone",
		"detached":      "Primary, Diskless; n2: Secondary, UpToDate",
		"frozen": "Primary, UpToDate; n2: WFConnection; writes are frozen: " +
			"the peer is not known to be fenced or outdated, or no replica of the data is reachable",
		"down": "down",
	} {
		version, devices, err := parseProc([]byte(recorded(t, "proc/"+name)))
		if err != nil || !strings.HasPrefix(version, "8.") {
			t.Errorf("%s: version %q, %v", name, version, err)
			continue
		}
		s := assembleStatus("r0", version, "n2", []int{0}, devices)
		if got := s.String(); got != want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
	}
}

// TestVolumes puts a resource of two minors together, of which one is verified,
// and leaves the third alone, which is another resource's.
func TestVolumes(t *testing.T) {
	version, devices, err := parseProc([]byte(recorded(t, "proc/volumes")))
	if err != nil {
		t.Fatal(err)
	}
	got := assembleStatus("r0", version, "n2", []int{0, 1}, devices)
	want := Status{Resource: "r0", Version: "8.4.11", Configured: true, Role: "Primary",
		Volumes: []Disk{{Volume: 0, Minor: 0, Role: "Primary", State: "UpToDate"}, {Volume: 1, Minor: 1, Role: "Primary", State: "UpToDate"}},
		Peers: []Peer{{Name: "n2", Connection: "Connected", Role: "Secondary", Volumes: []PeerVolume{
			{Volume: 0, Replication: "Established", Disk: "UpToDate"},
			{Volume: 1, Replication: "VerifyS", Disk: "UpToDate", Sync: &Sync{Percent: 41.9, Left: time.Second, Speed: 27376}},
		}}}}
	if d := cmp.Diff(want, got, cmp.AllowUnexported(Status{})); d != "" {
		t.Error(d)
	}
	if state, why := got.Health(); state != agents.Running || why != "" {
		t.Errorf("while it is verified it is %s: %s", state, why)
	}
	if st := got.CopyState(true); st.Sole != "" ||
		st.Detail != "Primary, UpToDate; n2: Secondary, UpToDate, online verification: 41.9 %, 26 MiB/s, 1s left" {
		t.Errorf("while it is verified its copy state is %+v", st)
	}
	other := assembleStatus("r4", version, "n2", []int{4}, devices)
	if s := other.Peers[0].Volumes[0].Sync; s == nil || !s.Stalled ||
		s.Left != 2*time.Hour+11*time.Minute+5*time.Second || s.String() != "0.1 %, 8 KiB/s, stalled" {
		t.Errorf("a stalled resynchronisation is read as %v", s)
	}
}

// TestParseV9 reads recordings of drbdsetup status --json.
func TestParseV9(t *testing.T) {
	for name, want := range map[string]string{
		"connected":  "Primary, UpToDate; n2: Secondary, UpToDate",
		"target":     "Secondary, Inconsistent; n2: Primary, UpToDate, resyncing to this node: 23.2 %, 104 MiB/s, 12m31s left",
		"source":     "Primary, UpToDate; n2: Secondary, Inconsistent, resyncing to the peer: 23.2 %, 104 MiB/s, 12m31s left",
		"alone":      "Primary, UpToDate; n2: Connecting",
		"standalone": "Primary, UpToDate; n2: StandAlone",
		"outdated":   "Secondary, Outdated; n2: Connecting",
	} {
		all, err := parseV9([]byte(recorded(t, "nine/"+name+".json")), "9.2.14")
		if err != nil || len(all) != 1 {
			t.Errorf("%s: %v, %v", name, all, err)
			continue
		}
		if got := all[0].String(); got != want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, want)
		}
	}
	lastSecond := strings.Replace(recorded(t, "nine/target.json"), `"estimated-seconds-to-finish": 751`, `"estimated-seconds-to-finish": 0`, 1)
	if all, err := parseV9([]byte(lastSecond), "9.2.14"); err != nil || len(all) != 1 {
		t.Errorf("the last second of a resync: %v, %v", all, err)
	} else if decision, why := all[0].DecidePromotion(time.Minute, time.Minute, true, 0); decision != PromoteLater {
		t.Errorf("a start does not wait for the last second of a resync: %s", why)
	}
	verified := strings.NewReplacer("SyncSource", "VerifyS", "Inconsistent", "UpToDate", `"has-sync-details": true`, `"has-sync-details": false`,
		`"has-online-verify-details": false`, `"has-online-verify-details": true`).Replace(recorded(t, "nine/source.json"))
	if all, err := parseV9([]byte(verified), "9.2.14"); err != nil || len(all) != 1 {
		t.Errorf("a verification: %v, %v", all, err)
	} else if state, why := all[0].Health(); state != agents.Running || why != "" || !strings.Contains(all[0].String(), "online verification: 23.2 %") {
		t.Errorf("while it is verified it is %s: %s: %s", state, why, &all[0])
	}
	for _, text := range []string{"", "[\n]\n", "# No currently configured DRBD found.\n"} {
		if all, err := parseV9([]byte(text), "9.2.14"); err != nil || len(all) != 0 {
			t.Errorf("%q: %v, %v", text, all, err)
		}
	}
	if _, err := parseV9([]byte("r0 role:Primary"), "9.2.14"); err == nil || !strings.Contains(err.Error(), "drbdsetup status --json") {
		t.Errorf("what is not JSON: %v", err)
	}
}

func TestNoEstimateWithoutProgress(t *testing.T) {
	for name, edits := range map[string][]string{
		"no speed yet": {": 106.95", ": 0.00", ": 104.31", ": 0.00"},
		"stalled":      {`finish": 751`, `finish": 987654321`},
	} {
		all, err := parseV9([]byte(strings.NewReplacer(edits...).Replace(recorded(t, "nine/target.json"))), "9.2.16")
		if err != nil || strings.Contains(all[0].String(), "left") {
			t.Errorf("%s: %v, %v", name, all, err)
		}
	}
}

func FuzzProc(f *testing.F) {
	files, err := filepath.Glob("testdata/proc/*")
	if err != nil || len(files) == 0 {
		f.Fatal(err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		version, devices, err := parseProc(b)
		if err != nil {
			return
		}
		if version == "" {
			t.Error("no version and no error")
		}
		s := assembleStatus("r0", version, "n2", []int{0, 1}, devices)
		check(t, &s)
	})
}

func FuzzParseV9(f *testing.F) {
	files, err := filepath.Glob("testdata/nine/*.json")
	if err != nil || len(files) == 0 {
		f.Fatal(err)
	}
	for _, name := range files {
		b, err := os.ReadFile(name)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		all, err := parseV9(b, "9.2.14")
		if err != nil {
			return
		}
		for i := range all {
			check(t, &all[i])
		}
	})
}

// check verifies the invariants of a status.
func check(t *testing.T, s *Status) {
	t.Helper()
	_ = s.String()
	state, _ := s.Health()
	if (state == "stopped") != !s.Primary() && s.Configured {
		t.Errorf("health %s of %+v", state, s)
	}
	if v, why := s.DecidePromotion(time.Hour, 0, true, time.Second); v == PromoteNow {
		if d := s.diskState(); d != UpToDate && d != Consistent {
			t.Errorf("ready with disk %s", d)
		}
	} else if why.Headline == "" {
		t.Errorf("no reason for not promoting %+v", s)
	} else if v == PromoteLater {
		t.Errorf("waits for ever: %s", why)
	}
	if st := s.CopyState(true); s.Configured && st.Unfit == "" && !s.Primary() && s.diskState() != UpToDate && st.Rank == 0 {
		t.Errorf("copy state %+v of %+v", st, s)
	}
}

func TestResyncNeverAdvisesForce(t *testing.T) {
	for _, disk := range []string{Inconsistent, Outdated} {
		s := Status{Resource: "r0", Configured: true, Role: "Secondary", Peers: []Peer{{Name: "n1", Connection: StandAlone}}}
		s.Volumes = []Disk{{State: disk}}
		if unfit := s.CopyState(true).Unfit; unfit == "" || strings.Contains(unfit, "--force") {
			t.Errorf("%s, before the connection: %q", disk, unfit)
		}
		s.Peers[0].Connection = "Connected"
		s.Peers[0].Volumes = []PeerVolume{{Replication: Established, Disk: UpToDate}}
		if p, decision := s.promotionObstacle(); decision != PromoteNever || p.Fix != "" {
			t.Errorf("%s, before the resync: %v", disk, p)
		}
	}
}
