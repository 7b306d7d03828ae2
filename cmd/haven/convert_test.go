package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/clitest"
	"haven/cmd/haven/internal/configure"
	"haven/cmd/haven/root"
	"haven/config/haventoml"
)

// The converted text matches the golden file and is valid as part of a haven.toml.
func TestConvertLdirectord(t *testing.T) {
	const directory = "/etc/ha.d"
	dir := t.TempDir()
	for _, name := range []string{"ldirectord.cf", "printed.cf", "mails.cf"} {
		text, err := os.ReadFile(filepath.Join("testdata/convert", name))
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	x := clitest.NewFixture(t, clitest.Office())
	got := x.Show(t, "convert ldirectord "+dir+"/ldirectord.cf", "convert ldirectord "+dir+"/mails.cf",
		"convert ldirectord "+dir+"/printed.cf", "convert ldirectord "+dir+"/none.cf",
		"--json convert ldirectord "+dir+"/ldirectord.cf", "convert ldirectord",
		"convert heartbeat "+dir+"/none", "convert heartbeat --split-brain no", "convert ucarp x")
	clitest.Golden(t, "convert/converted", strings.ReplaceAll(got, dir, directory))

	// A password is converted too. The warning about it does not show it.
	if err := os.WriteFile(filepath.Join(dir, "login.cf"), []byte("quiescent=no\nvirtual=10.0.0.100:3306\n    real=10.0.0.31:3306 gate\n"+
		"    service=mysql\n    login=\"monitor\"\n    passwd=\"hush\"\n    request=\"SELECT 1\"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	var out, err bytes.Buffer
	if code := x.Run(t, &out, &err, "convert", "ldirectord", filepath.Join(dir, "login.cf")); code != 0 ||
		!strings.Contains(err.String(), "password_file") || strings.Contains(err.String(), "hush") ||
		!strings.Contains(out.String(), `password = "hush"`) {
		t.Errorf("%d: %s%s", code, err.String(), out.String())
	}

	for _, name := range []string{"ldirectord.cf", "mails.cf"} {
		var out, err bytes.Buffer
		if code := x.Run(t, &out, &err, "convert", "ldirectord", filepath.Join(dir, name)); code != 0 {
			t.Fatal(code, err.String())
		}
		comment, tables, _ := strings.Cut(out.String(), "\n")
		_, words, _ := strings.Cut(comment, ": ")
		whole := "cluster = \"office\"\n[nodes]\nn1 = [\"10.0.0.11\"]\nn2 = [\"10.0.0.12\"]\n[groups]\nweb = \"n1 " + words + "\"\n" + tables
		loaded, e := haventoml.Parse("haven.toml", []byte(whole))
		if e != nil {
			t.Fatalf("%s\n%v", whole, e)
		}
		if len(loaded.Cluster.Directors) == 0 {
			t.Error("the converted configuration has no director")
		}
		for _, w := range loaded.Warnings {
			if strings.Contains(w.Headline, "address") { // the group must list addresses before directors
				t.Error(w)
			}
		}
	}
}

// The files of two nodes become one configuration. Package convert/keepalived tests the
// conversion itself.
func TestConvertKeepalived(t *testing.T) {
	const testdata = "../../convert/keepalived/testdata/"
	dir := t.TempDir() + "/"
	for _, name := range []string{"haproxy-pair/lb1.conf", "haproxy-pair/lb2.conf", "lvs-two-addresses/n9.conf", "lvs-two-addresses/n77.conf"} {
		text, err := os.ReadFile(testdata + name)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(dir+filepath.Base(name), text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(dir+"open.conf", []byte("vrrp_instance web {\n    virtual_ipaddress {\n        10.0.0.300/24\n    }\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	x := clitest.NewFixture(t, clitest.Office())
	got := x.Show(t, "convert keepalived "+dir+"lb1.conf "+dir+"lb2.conf",
		"convert keepalived "+dir+"n9.conf "+dir+"n77.conf", "convert keepalived n1="+dir+"lb1.conf",
		"convert keepalived "+dir+"open.conf "+dir+"lb1.conf", "convert keepalived "+dir+"none.conf",
		"--json convert keepalived "+dir+"lb1.conf "+dir+"lb2.conf", "convert keepalived")
	clitest.Golden(t, "convert/keepalived", strings.ReplaceAll(got, dir, ""))
}

// A configuration that havend would refuse is converted into one that it accepts.
func TestConvertHeartbeat(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		"ha.cf":       "bcast no-such\nnode n1 n2\nauto_failback on\n",
		"haresources": "n1 Filesystem::/dev/sdb1::/srv::ext4\nn1 10.0.0.100/24 no-such-script\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	x := clitest.NewFixture(t, clitest.Office())
	var out, err bytes.Buffer
	if code := x.Run(t, &out, &err, "convert", "heartbeat", dir); code != 0 {
		t.Errorf("%d: %s", code, err.String())
	}
	if !strings.Contains(out.String(), `"n1 Filesystem::/dev/sdb1::/srv::ext4 10.0.0.100/24 no-such-script"`) ||
		!strings.Contains(out.String(), "192.0.2.2") {
		t.Error(out.String())
	}
	if _, _, err := (&configure.Source{File: "haven.toml", Text: out.String()}).Load(); err != nil {
		t.Errorf("%v\n%s", err, out.String())
	}
	for _, want := range []string{
		"haven node confirm-fenced", "addresses of n1 and n2",
	} {
		if !strings.Contains(err.String(), want) {
			t.Errorf("%s is missing in:\n%s", want, err.String())
		}
	}
}

// Package convert/pacemaker tests what a CIB becomes.
func TestConvertPacemaker(t *testing.T) {
	const dir = "../../convert/pacemaker/testdata/"
	x := clitest.NewFixture(t, clitest.Office())
	got := x.Show(t, "convert pacemaker "+dir+"order.xml "+dir+"three.conf", "--json convert pacemaker "+dir+"three.conf", "convert pacemaker "+dir+"none.xml")
	x.Typed = "primitive vip IPaddr2 params ip=10.0.0.100\n"
	got += x.Show(t, "convert pacemaker -")
	clitest.Golden(t, "convert/pacemaker", strings.ReplaceAll(got, dir, ""))
}

// An empty haven.toml would replace a working cluster with one that runs nothing.
func TestNothingToConvert(t *testing.T) {
	dir := t.TempDir() + "/"
	for name, text := range map[string]string{
		"keepalived.conf": "global_defs {\n    router_id lb1\n}\n",
		"ha.cf":           "node n1 n2\nbcast eth0\nauto_failback off\n",
		"haresources":     "# nothing yet\n",
		"authkeys":        "auth 1\n1 sha1 secret\n",
		"ldirectord.cf":   "checktimeout=3\n",
		"cib.xml":         `<cib><configuration><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources/></configuration></cib>`,
	} {
		if err := os.WriteFile(dir+name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	x := clitest.NewFixture(t, clitest.Office())
	for manager, file := range map[string]string{"keepalived": "keepalived.conf", "heartbeat": "", "ldirectord": "ldirectord.cf", "pacemaker": "cib.xml"} {
		var out, said bytes.Buffer
		code := x.Run(t, &out, &said, "convert", manager, dir+file)
		explained := strings.Contains(said.String(), "can be converted") || strings.Contains(said.String(), "nothing to convert")
		if code == 0 || out.Len() > 0 || !explained {
			t.Errorf("%s: exit code %d: %s%s", manager, code, out.String(), said.String())
		}
	}
}

// Standard output decides: a new file gets everything, one with a name and nodes only the tables.
func TestConvertIntoFile(t *testing.T) {
	const published = "../../convert/keepalived/testdata/haproxy-pair/"
	for before, name := range map[string]string{"": "haven", "cluster = \"c\"\n[nodes]\nlb1 = [\"10.0.0.11\"]\nlb2 = [\"10.0.0.12\"]\n": "c"} {
		path := filepath.Join(t.TempDir(), "haven.toml")
		out, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		defer out.Close()
		if _, err := out.WriteString(before); err != nil {
			t.Fatal(err)
		}
		var said bytes.Buffer
		code := root.Run(t.Context(), &cli.Env{Out: out, Err: &said},
			[]string{"convert", "keepalived", "--address", "lb1=10.0.0.11", "--address", "lb2=10.0.0.12", published + "lb1.conf", published + "lb2.conf"})
		loaded, _, err := (&configure.Source{File: path}).Load()
		if code != 0 || err != nil || !strings.Contains(said.String(), path) {
			t.Fatalf("%d, %v\n%s", code, err, said.String())
		}
		if c := loaded.Cluster; c.Name != name || len(c.Groups) != 1 || c.Nodes[1].Addresses[0] != "10.0.0.12" {
			t.Error(loaded.Source.Text)
		}
	}
}
