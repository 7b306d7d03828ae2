package ocf

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode"

	"haven/agents"
	"haven/config"
	"haven/internal/process"
	"haven/problem"
)

// extended returns an agent with a declaration. It hangs in the actions that have no answer, and fails if that is "!".
func extended(t *testing.T, declaration string, answers map[string]string) (*Agent, *agents.Call) {
	tr := tree(t, "acme:thing")
	answers["meta-data"] = strings.Replace(dummy, "<resource-agent ", declaration+"<resource-agent ", 1)
	runner := &fakeRunner{func(ctx context.Context, c process.Command) (process.Output, error) {
		answer, ok := answers[c.Args[0]]
		if !ok {
			<-ctx.Done()
			return process.Output{}, context.Cause(ctx)
		}
		if answer == "!" {
			return process.Output{Exit: 1, Stdout: "missing disk"}, nil
		}
		return process.Output{Stdout: answer}, nil
	}}
	tr.Runner = runner
	r := config.Resource{Name: "x", Agent: "ocf:acme:thing", Exclusive: true, Replicated: true}
	return find(t, tr, r.Agent).(*Agent), &agents.Call{Group: "g", Resource: r, Runner: runner}
}

func TestDeclaredTraits(t *testing.T) {
	for declaration, want := range map[string][2]bool{
		"":                  {false, false},
		"<?haven storage?>": {true, false},
		"<?haven\n copy-state diagnose storage ?>": {true, true},
		"<!-- <?haven storage?> -->":               {false, false},
		"<?havenx storage?>":                       {false, false},
	} {
		a, c := extended(t, declaration, map[string]string{})
		if m := a.Metadata(c.Resource); m.Exclusive != want[0] || m.Replicated != want[1] {
			t.Errorf("%q: got %+v", declaration, m)
		}

		// A configuration from a node that did not know the traits must not start the resource.
		c.Resource.Exclusive = false
		c.Resource.Replicated = false
		if _, refused := agents.First(a.Diagnose(t.Context(), c), agents.MissingPrerequisite); refused != want[0] {
			t.Errorf("%q: refused is %v", declaration, refused)
		}
	}
}

// A misspelt "storage" would otherwise run without fencing.
func TestUnknownExtensionIsRejected(t *testing.T) {
	a, c := extended(t, "<?haven storge?>", map[string]string{})
	if _, rejected := agents.First(a.Diagnose(t.Context(), c), agents.Invalid); !rejected {
		t.Error("it is accepted")
	}
}

// Storage that is declared in otherwise broken meta-data still counts.
func TestStorageInBrokenMetadata(t *testing.T) {
	a, c := extended(t, "<?haven storage?><", map[string]string{})
	if !a.Metadata(c.Resource).Exclusive {
		t.Error("it is not storage")
	}
}

func TestReportedProblems(t *testing.T) {
	for answer, want := range map[string]string{
		"":   "",
		"\n": "",
		"missing disk the secret is gone\r\nrisk old\nrisk old again\n": "resource-prerequisite-missing/disk resource-failover-risk/old",
		"warning a b\ninvalid c d":                                      "resource-doubtful/a resource-invalid/c",
		"missing disk\nwhat?":                                           "resource-doubtful/diagnose",
		"missing Secret=1":                                              "resource-doubtful/diagnose",
		"!":                                                             "resource-doubtful/diagnose",
	} {
		a, c := extended(t, "<?haven diagnose?>", map[string]string{"diagnose": answer})
		var got []string
		for _, p := range agents.Diagnose(t.Context(), a, c) {
			got = append(got, string(p.Code)+"/"+p.Part)
			if strings.Contains(strings.ToLower(p.Brief()+p.Fix), "secret") {
				t.Errorf("%q: the agent's text is in %+v", answer, p)
			}
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%q: got %q, want %q", answer, got, want)
		}
	}
}

func TestHangingAnswersAreDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, c := extended(t, "<?haven diagnose copy-state?>", map[string]string{"start": "", "stop": ""})
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if found := a.Diagnose(ctx, c); len(found) != 1 || found[0].Code != agents.Doubtful || ctx.Err() != nil {
			t.Errorf("got %v, and the caller's context has %v", found, ctx.Err())
		}

		wantRank := func(want int) {
			t.Helper()
			if s := a.CopyState(t.Context(), c); s.Rank != want || s.Unfit != "" || s.Sole != "" || s.PeerUpToDate {
				t.Errorf("got %+v, want rank %d", s, want)
			}
		}
		wantRank(agents.RankUnknown)
		a.Start(t.Context(), c)
		wantRank(0)
		a.Stop(t.Context(), c)
		wantRank(agents.RankUnknown)
	})
}

func TestParseCopyState(t *testing.T) {
	s, err := parseCopyState("7 unfit in-sync\n")
	if err != nil || s.Rank != 7 || s.Unfit == "" || s.Sole != "" || !s.PeerUpToDate {
		t.Errorf("got %+v, %v", s, err)
	}
	for _, text := range []string{"", "-1", "101", "sole", "0 fine", "0 sole in-sync", "0\n0", "0 sole sole sole sole"} {
		if s, err := parseCopyState(text); err == nil {
			t.Errorf("%q: got %+v", text, s)
		}
	}
}

func TestEveryExtensionConforms(t *testing.T) {
	for _, extension := range agents.Extensions {
		a, c := extended(t, "<?haven "+extension+"?>", map[string]string{"diagnose": "", "copy-state": "0"})
		if got := a.checkExtensions(t.Context(), c, &Metadata{Extensions: []string{extension}}); len(got) > 0 {
			t.Errorf("%s: %q", extension, got)
		}
	}
}

func TestConformanceOfExtensions(t *testing.T) {
	answers := map[string]string{"validate-all": "", "no-such-action": "", "stop": "", "diagnose": "fine", "copy-state": "fine"}
	a, c := extended(t, "<?haven diagnose copy-state storgae?>", answers)
	got := strings.Join(a.CheckConformance(t.Context(), c, false), "\n")
	for _, want := range []string{"is not KIND NAME TEXT", "is not RANK", `"storgae"`} {
		if !strings.Contains(got, want) {
			t.Errorf("%s is not in\n%s", want, got)
		}
	}
}

func FuzzExtensions(f *testing.F) {
	for _, seed := range []string{"missing disk it is \x1b[1mgone\nrisk b", "3 unfit sole", "<?haven storage?><!-- -->"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		found, err := parseProblems("ocf:acme:thing", text)
		isUnsafe := func(p problem.Problem) bool {
			return !p.Code.Known() || len(p.Headline) > problem.MaxHeadline || len(p.Output) > 2000 ||
				strings.ContainsFunc(p.Headline+string(p.Output), unicode.IsControl)
		}
		if len(found) > maxProblems || slices.ContainsFunc(found, isUnsafe) || err != nil && len(found) > 0 {
			t.Errorf("got %+v, %v", found, err)
		}
		s, stateErr := parseCopyState(text)
		if s.Rank < 0 || s.Rank > agents.RankUnknown || len(s.Detail) > 50 || stateErr != nil && s != (agents.CopyState{}) {
			t.Errorf("got %+v, %v", s, stateErr)
		}
		if all := errors.Join(err, stateErr); all != nil && len(all.Error()) > 2000 {
			t.Errorf("the error has %d bytes", len(all.Error()))
		}
		if words := parseExtensions([]byte(text)); len(words) > 1000 {
			t.Errorf("got %d words", len(words))
		}
	})
}
