package config

import (
	"slices"
	"strings"
	"testing"
)

func init() {
	RegisterSyntax(Syntax{Split: func(text string) []string { return strings.Split(text, ",") }}, "commas")
	RegisterSyntax(Syntax{Items: &ItemSyntax{
		Agent:  "native:share",
		Plural: "shares",
		Match:  func(word string) bool { return word != "share::script" },
		Parse: func(word string, _ *Group) (string, []WordProblem) {
			if word == "share::" {
				return "", []WordProblem{{Word: word, Headline: "no name"}}
			}
			return strings.ToLower(word), nil
		},
	}}, "share")
	describe := func(r *Resource) Description { return Description{MountPoint: r.Args[0]} }
	RegisterSyntax(Syntax{Describe: describe}, "own")
	RegisterSyntax(Syntax{Describe: describe, AnyProvider: true}, "common")
}

func TestAgentSplitsItsWord(t *testing.T) {
	for word, want := range map[string][]string{"commas::a::b,c": {"a::b", "c"}, "other::a::b,c": {"a", "b,c"}} {
		if r, _ := ParseWord(word); !slices.Equal(r.Args, want) {
			t.Errorf("%s has the arguments %q, want %q", word, r.Args, want)
		}
	}
}

func TestItemsAreOneResource(t *testing.T) {
	defined := map[string]Resource{"share": {Name: "share", Agent: "share", FailureLimit: 7}}
	g, problems := NewGroup("g", "n1 a share::X share::y b", 1, []Node{{Name: "n1"}}, defined)
	if len(problems) > 0 || !slices.Equal(g.ResourceWords(), []string{"a", "share", "b"}) {
		t.Fatalf("got %q, %v", g.ResourceWords(), problems)
	}
	r := g.Resources[1]
	if r.Agent != "native:share" || r.FailureLimit != 7 || !slices.Equal(r.Items, []string{"share::x", "share::y"}) {
		t.Errorf("got %+v", r)
	}
}

func TestBadItems(t *testing.T) {
	for words, want := range map[string]WordProblem{
		"share::a share::":                {Word: "share::", Headline: "no name"},
		"share::a share::script share::b": {Word: "share::b", Headline: `the shares of group "g" are not adjacent in its line`},
	} {
		_, problems := NewGroup("g", "n1 "+words, 1, []Node{{Name: "n1"}}, nil)
		if !slices.Equal(problems, []WordProblem{want}) {
			t.Errorf("%s: got %+v, want %+v", words, problems, want)
		}
	}
}

func TestDescribeOtherProviders(t *testing.T) {
	for agent, want := range map[string]string{"own": "/a", "ocf:x:own": "", "common": "/a", "ocf:x:common": "/a"} {
		r := Resource{Agent: agent, Args: []string{"/a"}}
		if got := r.MountPoint(); got != want {
			t.Errorf("%s mounts %q, want %q", agent, got, want)
		}
	}
}
