package filecompare

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/control"
	"haven/internal/diag"
	"haven/membership/peers"
	"haven/membership/published"
	"haven/membership/rpc"
	"haven/problem"
	"haven/readiness/internal/servicefiles"
)

// standby is the Service of n2. Its owner n1 has the same files, except for the one that is hidden.
type standby struct {
	*Service
	file, hidden string
	installing   string // the node whose package manager is at work
	scans        int
	scanError    error
	replies      []string
	reported     []problem.Problem
}

func newStandby(t *testing.T) *standby {
	dir := t.TempDir()
	x := &standby{file: dir + "/conf", hidden: dir + "/conf"}
	x.write(t, "CANARY")
	v := published.New("n2")
	v.SetActive(config.Cluster{Groups: []config.Group{{Name: "web", Nodes: []string{"n1", "n2"}, Files: []string{dir}}}}, "")
	v.SetStatus(&api.Status{
		Nodes:  []api.NodeStatus{{Name: "n1", State: api.NodeOnline}, {Name: "n2", State: api.NodeOnline}},
		Groups: []api.GroupStatus{{Name: "web", Owner: "n1"}},
	})
	owner := New(Options{Node: "n1", Published: v.State})
	handlers := map[string]rpc.Handler{}
	MethodFiles.Serve(handlers, owner.HandleQuery)
	x.Service = New(Options{
		Node: "n2", StateDir: t.TempDir(), Log: slog.New(slog.DiscardHandler), Published: v.State, Record: func(api.Notice) {},
		Replaced: func(string, []string) []string { return nil },
		Report:   func(found ...problem.Problem) { x.reported = found },
		Call: func(ctx context.Context, _, method, arg string) (rpc.Reply, error) {
			reply := handlers[method](ctx, rpc.Request{From: "n2", Arg: arg})
			x.replies = append(x.replies, reply.Text)
			var answers map[string]answer
			err := json.Unmarshal([]byte(reply.Text), &answers)
			delete(answers["web"].Manifest, x.hidden)
			return rpc.Reply{Text: peers.JSON(answers)}, err
		},
	})
	owner.scanner.run = x.scan
	x.scanner.run = x.scan
	owner.isInstalling = func() bool { return x.installing == "n1" }
	x.isInstalling = func() bool { return x.installing == "n2" }
	return x
}

// scan stands for a child process.
func (x *standby) scan(ctx context.Context, order scanOrder) (scanResult, error) {
	x.scans++
	if x.scanError != nil {
		return scanResult{}, x.scanError
	}
	return scanFiles(ctx, order)
}

func (x *standby) write(t *testing.T, text string) {
	if err := os.WriteFile(x.file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func TestDifferenceMustLast(t *testing.T) {
	x := newStandby(t)
	known := x.compareAll(t.Context(), nil)
	if len(x.reported) != 0 {
		t.Errorf("reported at first sight: %v", x.reported)
	}
	known = x.compareAll(t.Context(), known)
	digest := x.scanner.recall(scanKey{"n2", "web"}).Manifest[x.file].Content
	if len(x.reported) != 1 || !strings.Contains(string(x.reported[0].Output), "conf: missing on n1, changed on n2 2") {
		t.Errorf("reported %v", x.reported)
	}
	if text := peers.JSON(x.reported); strings.Contains(text, "CANARY") || strings.Contains(text, digest[:8]) {
		t.Errorf("the problem gives the content away: %s", text)
	}
	if text := peers.JSON(diag.Hide(x.reported)); strings.Contains(text, "/conf") {
		t.Errorf("a witness would learn the file's name: %s", text)
	}

	x.opts.Published.Status().Nodes[0].State = api.NodeOffline
	x.compareAll(t.Context(), known)
	if len(x.reported) != 0 {
		t.Errorf("reported while the owner is offline: %v", x.reported)
	}
}

func TestUpgradeNeitherRaisesNorClearsAProblem(t *testing.T) {
	for _, node := range []string{"n1", "n2"} {
		x := newStandby(t)
		known := x.compareAll(t.Context(), nil) // a first sight, just as the upgrade begins
		for i, step := range []struct {
			installing string
			problems   int
		}{{node, 0}, {"", 1}, {node, 1}} {
			x.installing = step.installing
			known = x.compareAll(t.Context(), x.compareAll(t.Context(), known))
			if len(x.reported) != step.problems {
				t.Errorf("%s, step %d: reported %v", node, i, x.reported)
			}
		}
	}
}

func TestKnownManifestIsNotSentAgain(t *testing.T) {
	x := newStandby(t)
	x.hidden = ""
	x.compareAll(t.Context(), x.compareAll(t.Context(), nil))
	if !strings.Contains(x.replies[0], x.file) || strings.Contains(x.replies[1], x.file) || len(x.reported) != 0 {
		t.Errorf("replies %q, problems %v", x.replies, x.reported)
	}
}

func TestOnlyAChangeStartsAScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newStandby(t)
		x.hidden = ""
		known := x.compareAll(t.Context(), x.compareAll(t.Context(), nil))
		if x.scans != 2 {
			t.Errorf("two nodes have scanned unchanged files %d times", x.scans)
		}

		x.write(t, "edited at last")
		x.scanError = diag.New("it was killed")
		known = x.compareAll(t.Context(), x.compareAll(t.Context(), known))
		if len(x.reported) != 1 || x.reported[0].Code != notCompared || x.reported[0].Cause != "on n1, it was killed" || x.scans != 3 {
			t.Errorf("after %d scans, of which the last has failed: %v", x.scans, x.reported)
		}
		x.scanError = nil
		time.Sleep(retryInterval + time.Second)
		x.compareAll(t.Context(), known)
		if len(x.reported) != 0 {
			t.Errorf("after a new scan: %v", x.reported)
		}
	})
}

func TestOnlyTheConfirmedPlanIsCarriedOut(t *testing.T) {
	x := newStandby(t)
	request := control.FilesRequest{Group: "web", From: "n1"}
	planned, _ := x.CopyFiles(t.Context(), request)
	request.Plans = map[string]string{"n2": planned[0].Plan}
	x.write(t, "edited since")
	done, _ := x.CopyFiles(t.Context(), request)
	if _, err := os.Stat(x.file); err != nil || !strings.Contains(done[0].Error, "have changed") {
		t.Errorf("%+v, %v", done, err)
	}
}

func TestOnlyTheGroupsFilesGoToItsNodes(t *testing.T) {
	x := newStandby(t)
	cluster, _ := x.opts.Published.Config()
	set := servicefiles.Of(cluster)["web"]
	for _, test := range []struct {
		from, file string
		set        servicefiles.Set
		answers    bool
	}{
		{"n1", x.file, set, true},
		{"w1", x.file, set, false},
		{"n1", "/etc/passwd", set, false},
		{"n1", "/etc/passwd", servicefiles.Set{Listed: []string{"/etc/passwd"}}, false},
	} {
		queries := map[string]query{"web": {Set: fingerprint(test.set), Read: []string{test.file}}}
		answers, err := x.HandleQuery(t.Context(), peers.Request[map[string]query]{From: test.from, Arg: queries})
		if text := peers.JSON(answers); err != nil || strings.Contains(text, test.file) != test.answers {
			t.Errorf("%+v: %s, %v", test, text, err)
		}
	}
}

func TestListedPathThatNoNodeHas(t *testing.T) {
	x := newStandby(t)
	x.hidden = ""
	typo := x.file + "x"
	for _, test := range []struct {
		files    []string
		problems int
	}{{[]string{x.file, typo}, 1}, {[]string{typo}, 1}, {[]string{x.file, "!" + typo}, 0}} {
		web := config.Group{Name: "web", Nodes: []string{"n1", "n2"}, Files: test.files}
		published.Publisher{State: x.opts.Published}.SetActive(config.Cluster{Groups: []config.Group{web}}, "")
		x.compareAll(t.Context(), x.compareAll(t.Context(), nil))
		if len(x.reported) != test.problems || test.problems > 0 && !strings.Contains(string(x.reported[0].Output), typo) {
			t.Errorf("%v: reported %v", test.files, x.reported)
		}
	}
}
