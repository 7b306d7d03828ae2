package config

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const nfsVolume = "n1 Filesystem::/dev/drbd0::/srv/ "

func nfsGroup(words string) (Group, []WordProblem) {
	return NewGroup("files", nfsVolume+words, 1, []Node{{Name: "n1"}}, nil)
}

func TestParseExport(t *testing.T) {
	for _, c := range []struct{ word, directory, clients, options string }{
		{"nfs::/srv/a/::*", "/srv/a", "*", ""},
		{"nfs::/srv::10.0.0.0/24,@admins,*.example.org::ro,anonuid=7", "/srv", "10.0.0.0/24 @admins *.example.org", "ro anonuid=7"},
		{"nfs::/srv::fd00::/64", "/srv", "fd00::/64", ""},
		{"nfs::/srv::fd00::1,fd00::2::sec=krb5:sys", "/srv", "fd00::1 fd00::2", "sec=krb5:sys"},
		{"nfs::/srv::::1::fsid=0", "/srv", "::1", "fsid=0"},
	} {
		e, err := ParseExport(c.word)
		if err != nil || e.Directory != c.directory || strings.Join(e.Clients, " ") != c.clients || strings.Join(e.Options, " ") != c.options {
			t.Errorf("%s: got %#v, %v", c.word, e, err)
		}
	}
}

func TestBadExports(t *testing.T) {
	for words, want := range map[string]string{
		"nfs::/srv":                   "has no clients",
		"nfs::srv/a::*":               "not an absolute directory",
		"nfs::/srv/a#b::*":            "not an absolute directory",
		"nfs::/srv::ro":               "is an export option",
		"nfs::/srv::10.0.0.*":         "not an address",
		"nfs::/srv::10.0.0.0/33":      "not an address",
		"nfs::/srv::0.0.0.0/0.0.0.0":  "not an address",
		"nfs::/srv::*(rw)":            "not an address",
		"nfs::/srv::*::no_root_sqash": `did you mean "no_root_squash"`,
		"nfs::/srv::*::ro, sync":      "without spaces",
		"nfs:/srv:*":                  "has a single colon",
		"nfs::/srv::*::fsid=x":        "not a valid value",
		"nfs::/srv2::*":               "not on a file system that",
		"nfs::/srv/../etc::*":         "not on a file system that",

		"nfs::/srv::a,b,a": "to a twice",
		"nfs::/srv::*::fsid=0 nfs::/srv/b::*::fsid=root": "both have fsid=0",
		"nfs::/srv::a nfs::/srv::b,a::ro":                "to a twice",
		"nfs::/srv::a nfs::/srv::b::fsid=1":              "have different fsid",
		"nfs::/srv/a::*::fsid=1 nfs::/srv/b::*::fsid=1":  "both have fsid=1",
		"nfs::/srv/a::* 10.0.0.1 nfs::/srv/b::*":         "not adjacent in its line",
	} {
		_, problems := nfsGroup(words)
		if len(problems) != 1 || !strings.Contains(problems[0].Headline, want) {
			t.Errorf("%s: got %+v, want %q", words, problems, want)
		}
	}
}

func TestExportsAreOneResource(t *testing.T) {
	g, problems := nfsGroup("nfs::/srv/a::* nfs::/srv/b::* 10.0.0.1")
	if len(problems) > 0 || len(g.Resources) != 3 {
		t.Fatalf("got %+v, %v", g.Resources, problems)
	}
	if r := g.Resources[1]; r.Name != "nfs" || r.Agent != NFSAgent || len(r.Items) != 2 || len(r.Args) > 0 {
		t.Errorf("got %+v", r)
	}
	if words := g.ResourceWords(); !slices.Equal(words[1:], []string{"nfs", "10.0.0.1"}) {
		t.Errorf("words: %q", words)
	}
}

func TestServerHasTheSettingsOfItsTable(t *testing.T) {
	defined := map[string]Resource{"nfs": {Name: "nfs", Agent: "nfs", FailureLimit: 7}}
	g, problems := NewGroup("files", nfsVolume+"nfs::/srv/a/::*", 1, []Node{{Name: "n1"}}, defined)
	if len(problems) > 0 {
		t.Fatal(problems)
	}
	if r := g.Resources[1]; r.Agent != "native:nfs" || r.FailureLimit != 7 || !slices.Equal(r.Items, []string{"nfs::/srv/a::*"}) {
		t.Errorf("got %+v", r)
	}
}

func TestBareNFSIsAScript(t *testing.T) {
	g, problems := nfsGroup("portmap nfs")
	if len(problems) > 0 || g.Resources[2].Agent != "nfs" {
		t.Errorf("got %+v, %v", g.Resources, problems)
	}
}

// An export can add nothing to the syntax of an exports file, and is written as it is read.
func FuzzParseExport(f *testing.F) {
	f.Add("/srv/a::fd00::/64,b::ro,fsid=1")
	f.Fuzz(func(t *testing.T, text string) {
		e, err := ParseExport("nfs::" + text)
		if err != nil {
			return
		}
		if strings.ContainsAny(e.String(), " \t\n\"#\\") || strings.ContainsAny(fmt.Sprint(e.Clients, e.Options), "()") {
			t.Fatalf("accepted %q", e)
		}
		if again, err := ParseExport(e.String()); err != nil || !reflect.DeepEqual(again, e) {
			t.Fatalf("%#v became %#v, %v", e, again, err)
		}
	})
}
