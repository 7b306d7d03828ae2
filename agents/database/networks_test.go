package database

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"haven/agents/database/internal/portfilter"
	"haven/config/haventoml"
)

func TestFilterAdmitsOnlyTheDatabasesNetworks(t *testing.T) {
	const nodes = "[nodes]\nn1 = [\"10.0.0.1\", \"fd00::1\"]\nn2 = [\"10.0.0.2\", \"fd00::2\"]\n[groups]\n"
	for _, c := range []struct{ groups, want string }{
		{
			groups: `db = "n1 primary::mariadb 10.1.0.100/24 10.2.0.100"`,
			want:   "10.1.0.0/24 10.2.0.100/32",
		},
		{
			groups: `db = "n1 primary::mariadb ocf:heartbeat:aws-vpc-move-ip::ip=10.99.0.1"` + "\n" +
				`web = { line = "n1 203.0.113.5/28", after = ["db"] }`,
			want: "10.99.0.1/32",
		},
		{
			groups: `db = "n1 primary::mariadb"` + "\n" + `read = { line = "n2 fd01::5/64", reads = "db" }`,
			want:   "fd01::/64",
		},
	} {
		loaded, err := haventoml.Parse("haven.toml", []byte("cluster = \"office\"\n"+nodes+c.groups))
		if err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprint(clusterNetworks(&loaded.Cluster, "db", "n1")); got != "[10.0.0.1/32 fd00::1/128 "+c.want+"]" {
			t.Errorf("%s\ngot %s, want the node's addresses and %s", c.groups, got, c.want)
		}
	}
}

// listeningFake is a fake whose setting for the networks is the line networks=VALUE in a file.
type listeningFake struct {
	*fake
	file       string
	filter     string // the networks of the filter that is in force; empty: none
	installErr error
}

func listen(f *fake) *listeningFake {
	l := &listeningFake{fake: f, file: filepath.Join(f.agent.Dir, "server.conf")}
	f.settings = []Setting{{Reason: "it is closed", File: l.file, Line: "listen=*", Opens: true}}
	f.agent.Dialects["fake"] = Dialect{Units: []string{"fake*"}, Open: func(Instance) Server { return l }}
	f.agent.Firewall = l
	return l
}

func (l *listeningFake) Listening(context.Context) (Listening, error) {
	text, _ := os.ReadFile(l.file)
	first, _, _ := strings.Cut(string(text), "\n")
	networks, isLimited := strings.CutPrefix(first, "networks=")
	return Listening{
		Ports: []uint16{5432, 22}, Hosts: []string{"127.0.0.1", "192.0.2.7"}, IsLimited: isLimited, Networks: networks,
		Limit: func(networks string) Setting { return Setting{File: l.file, Line: "networks=" + networks} },
	}, nil
}

func (l *listeningFake) Install(f portfilter.Filter) (err error) {
	if f.Port != 5432 {
		return errors.New("a privileged port must not be filtered")
	}
	l.set(func() {
		if err = l.installErr; err == nil {
			l.filter = fmt.Sprint(f.Networks)
		}
	})
	return err
}

func (l *listeningFake) Remove(uint16) error {
	l.set(func() { l.filter = "" })
	return nil
}

func TestPrepareOpensNoServerWithoutItsFilter(t *testing.T) {
	l := listen(newFake(t, primary))
	l.installErr = errors.New("operation not supported")
	_, err := l.agent.Prepare(t.Context(), twoLinks, &twoLinks.Groups[0])
	if text, _ := os.ReadFile(l.file); err == nil || len(text) > 0 {
		t.Errorf("without nftables: %v, and the file has %q", err, text)
	}

	l.installErr = nil
	_, err = l.agent.Prepare(t.Context(), twoLinks, &twoLinks.Groups[0])
	text, _ := os.ReadFile(l.file)
	if err != nil || string(text) != "networks=192.0.2.7/32\nlisten=*\n" || l.filter != "[10.0.0.1/32 10.1.0.1/32 192.0.2.7/32]" {
		t.Errorf("%v; the file has %q, and the filter %s", err, text, l.filter)
	}
}

func TestFilterFollowsTheSetting(t *testing.T) {
	play(t, detached, func(f *fake) {
		l := listen(f)
		f.assign(followN2)
		for _, c := range []struct {
			text, want string
			warns      bool
		}{
			{text: "listen=*"},
			{text: "networks=", want: "[10.0.0.1/32 10.1.0.1/32]"},
			{text: "networks=office 192.0.2.9/24", want: "[10.0.0.1/32 10.1.0.1/32 192.0.2.0/24]", warns: true},
			{text: "listen=*"},
		} {
			if err := os.WriteFile(l.file, []byte(c.text), 0o600); err != nil {
				f.t.Fatal(err)
			}
			f.pass(time.Minute)
			warns := strings.Contains(fmt.Sprint(f.report().Findings), `"office"`)
			f.set(func() {
				if l.filter != c.want || warns != c.warns {
					f.t.Errorf("%s: the filter is %q, and the findings are %v", c.text, l.filter, f.reports[len(f.reports)-1].Findings)
				}
				if c.want != "" {
					l.filter = "a firewall has replaced it"
				}
			})
		}
	})
}
