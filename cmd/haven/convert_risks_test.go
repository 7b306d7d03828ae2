package main

import (
	"bytes"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"haven/cmd/haven/internal/cli"
	"haven/cmd/haven/internal/configure"
	"haven/cmd/haven/root"
	"haven/config"
)

const (
	pairHaCF   = "node n1 n2\nbcast eth0\n"
	sharedDisk = "n1 Filesystem::/dev/sdb1::/srv::ext4 10.0.0.100/24\n"
	pairTables = "cluster = 'c'\n[nodes]\nn1 = ['10.0.0.11']\nn2 = ['10.0.0.12']\n"
)

// unfencedCIB returns a pair with one resource, which takes over after a boot without its peer.
func unfencedCIB(resource string) string {
	return `<cib><configuration><crm_config><cluster_property_set><nvpair name="stonith-enabled" value="false"/>` +
		`<nvpair name="no-quorum-policy" value="ignore"/></cluster_property_set></crm_config>` +
		`<nodes><node id="1" uname="n1"/><node id="2" uname="n2"/></nodes><resources>` + resource + `</resources></configuration></cib>`
}

// convertInto runs a converter in a directory with the files, and appends its output to haven.toml there.
func convertInto(t *testing.T, files map[string]string, args ...string) (path, said string) {
	t.Helper()
	dir := t.TempDir()
	t.Chdir(dir)
	for name, text := range files {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	path = filepath.Join(dir, "haven.toml")
	out, err := os.OpenFile(path, os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644)
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	var stderr bytes.Buffer
	if code := root.Run(t.Context(), &cli.Env{Out: out, Err: &stderr}, append([]string{"convert"}, args...)); code != 0 {
		t.Fatalf("exit code %d:\n%s", code, stderr.String())
	}
	return path, stderr.String()
}

func TestOnlyTheUserAcceptsASplitBrain(t *testing.T) {
	type files = map[string]string
	filesystem := unfencedCIB(ocf("Filesystem", "device=/dev/sdb", "directory=/srv", "fstype=ext4"))
	const witness = "w1 = { addresses = ['10.0.0.13'], witness = true }\n"
	for name, c := range map[string]struct {
		files     files
		command   string
		requires  config.Requires
		accepted  bool
		bootAlone config.BootAlone
	}{
		"a shared disk": {files{"ha.cf": pairHaCF, "haresources": sharedDisk}, "heartbeat .", config.RequiresFencing, false, config.BootWait},
		"DRBD":          {files{"ha.cf": pairHaCF, "haresources": "n1 drbddisk::r0\n"}, "heartbeat .", config.RequiresFencing, false, config.BootWait},
		"three nodes with an optional watchdog": {files{"ha.cf": pairHaCF + "node n3\nwatchdog /dev/watchdog\n", "haresources": sharedDisk},
			"heartbeat .", config.RequiresFencing, false, config.BootWait},
		"Pacemaker": {files{"cib.xml": filesystem}, "pacemaker cib.xml", config.RequiresFencing, false, config.BootWait},
		"appended to a pair": {files{"cib.xml": filesystem, "haven.toml": pairTables},
			"pacemaker cib.xml", config.RequiresFencing, false, config.BootWait},
		"appended to a cluster with a watchdog": {files{"cib.xml": filesystem, "haven.toml": pairTables + witness + "[watchdog]\n"},
			"pacemaker cib.xml", config.RequiresQuorum, false, config.BootWait},
		"accepted for Heartbeat": {files{"ha.cf": pairHaCF, "haresources": sharedDisk},
			"heartbeat . --split-brain accepted", config.RequiresNothing, true, config.BootWait},
		"accepted for Pacemaker": {files{"cib.xml": filesystem},
			"pacemaker cib.xml --split-brain accepted", config.RequiresNothing, true, config.BootWait},
		"no storage": {files{"ha.cf": pairHaCF, "haresources": "n1 10.0.0.100/24\n"},
			"heartbeat . --split-brain accepted", config.RequiresNothing, false, config.BootTakeover},
	} {
		t.Run(name, func(t *testing.T) {
			path, said := convertInto(t, c.files, strings.Fields(c.command)...)
			loaded, _, err := (&configure.Source{File: path}).Load()
			if err != nil {
				t.Fatal(err)
			}
			g := loaded.Cluster.Groups[0]
			if g.Requires != c.requires || g.SplitBrain != c.accepted || loaded.Cluster.BootAlone != c.bootAlone {
				t.Errorf("the group requires %s:\n%s", g.Requires, loaded.Source.Text)
			}
			if announced := strings.HasPrefix(said, "warning: THERE IS NO AUTOMATIC"); announced != (c.requires == config.RequiresFencing) {
				t.Errorf("the converter says:\n%s", said)
			}
		})
	}
}

func TestAnOutputWithPasswordsIsPrivate(t *testing.T) {
	const director = "virtual=10.0.0.100:3306\n    real=10.0.0.31:3306 gate\n    service=mysql\n    login=\"monitor\"\n    passwd=\"hush\"\n" +
		"    request=\"SELECT 1\"\n"
	path, said := convertInto(t, map[string]string{"l.cf": director}, "ldirectord", "l.cf")
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if info.Mode().Perm() != 0o600 || strings.Contains(said, "chmod") {
		t.Errorf("the mode is %v, and the converter says:\n%s", info.Mode(), said)
	}
}

func TestConvertedMailServerKeepsItsQueue(t *testing.T) {
	type files = map[string]string
	mailGroup := `<group id="mail">` + ocf("IPaddr2", "ip=10.0.0.100") + `<primitive id="mta" class="lsb" type="exim4"/></group>`
	for name, c := range map[string]struct {
		files   files
		command string
		unit    string // that runs on all nodes
	}{
		"Heartbeat":          {files{"ha.cf": pairHaCF, "haresources": "n1 10.0.0.100/24 postfix httpd\n"}, "heartbeat .", "postfix"},
		"Pacemaker":          {files{"cib.xml": unfencedCIB(mailGroup)}, "pacemaker cib.xml", "exim4"},
		"a queue on storage": {files{"ha.cf": pairHaCF, "haresources": strings.TrimSpace(sharedDisk) + " postfix\n"}, "heartbeat .", ""},
	} {
		t.Run(name, func(t *testing.T) {
			path, said := convertInto(t, c.files, strings.Fields(c.command)...)
			loaded, _, err := (&configure.Source{File: path}).Load()
			if err != nil {
				t.Fatal(err)
			}
			var units []string
			for _, service := range loaded.Cluster.Groups[0].Everywhere {
				check, _ := loaded.Cluster.ServiceCheck(service)
				units = append(units, check.Everywhere)
			}
			if strings.Join(units, " ") != c.unit || strings.Contains(said, "runs on all nodes from now on") != (c.unit != "") {
				t.Errorf("the converter says:\n%s\n%s", said, loaded.Source.Text)
			}
		})
	}
}
