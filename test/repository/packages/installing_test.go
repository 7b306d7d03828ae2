package packages

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"haven/cluster/api"
)

// oldMachine is what etc/package/installing finds. The scenarios in test/scenarios/upgrade run that script against the
// real releases.
type oldMachine struct {
	installed int    // the minor version of the programs, or 0 if there are none
	running   int    // that of the daemon, if it differs
	status    string // what haven --json status prints
	instance  string // what it prints for havend@far, if that exists
	noStore   bool
}

// create writes the machine's files, and returns its root directory.
func (m oldMachine) create(t *testing.T) string {
	t.Helper()
	daemon := func(minor int) string { return fmt.Sprintf("#!/bin/sh\necho 'havend 0.%d.0 (go1.27)'\n", minor) }
	files := map[string]string{"bin/systemctl": "#!/bin/sh\necho 42\n", "status": m.status, "status-far": m.instance}
	if m.installed != 0 {
		files["usr/sbin/havend"] = daemon(m.installed)
		files["usr/bin/haven"] = "#!/bin/sh\ncat \"$DPKG_ROOT/status${4:+-$4}\"\n"
	}
	if m.running != 0 {
		files["proc/42/exe"] = daemon(m.running)
	}
	if !m.noStore {
		files["var/lib/haven/haven.db"] = ""
	}
	if m.instance != "" {
		files["var/lib/haven@far/haven.db"] = ""
	}

	root := t.TempDir()
	for name, content := range files {
		path := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(content), 0o755); err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// The versions are relative to the core's, so this test also fails if a release forgets to raise those in the script.
func TestListedUpgradePathsAreEnforced(t *testing.T) {
	const (
		newest   = int(api.NewestVersion)
		previous = int(api.PreviousVersion)
		old      = previous - 1

		ready         = `{"quorum":true,"nodes":[{"name":"n1"}]}`
		inMaintenance = `{"quorum":false,"nodes":[{"reason":"a \"}\" or {"}],"maintenance":true,"groups":[{}]}`
		onlyParts     = `{"quorum":true,"waiting":"}","nodes":[{"m":{},"why":"\"}]","maintenance":true}],"groups":[{"maintenance":true}]}`
		steps         = "haven node maintenance --all"
	)
	under := func(version int, status string) string {
		return fmt.Sprintf(`{"cluster_version":%d,%s`, version, status[1:])
	}
	for name, c := range map[string]struct {
		machine  oldMachine
		argument string
		refusal  string
	}{
		"a fresh machine":                      {machine: oldMachine{noStore: true}},
		"a store after the removal of Haven":   {machine: oldMachine{}},
		"old programs without a cluster":       {machine: oldMachine{installed: old, noStore: true}},
		"a rolling upgrade":                    {machine: oldMachine{installed: previous, status: under(previous, ready)}},
		"a stopped previous release":           {machine: oldMachine{installed: previous}},
		"a reinstallation":                     {machine: oldMachine{installed: newest, status: under(newest, ready)}},
		"going back during a rolling upgrade":  {machine: oldMachine{installed: newest + 1, status: under(newest, ready)}},
		"an old cluster in maintenance mode":   {machine: oldMachine{installed: old, status: inMaintenance}},
		"a reinstallation in that maintenance": {machine: oldMachine{installed: newest, status: under(old, inMaintenance)}},
		"the rollback of dpkg":                 {machine: oldMachine{installed: old, status: ready}, argument: "abort-upgrade"},

		"an old cluster":                        {machine: oldMachine{installed: old, status: ready}, refusal: steps},
		"an old cluster with a store elsewhere": {machine: oldMachine{installed: old, status: ready, noStore: true}, refusal: steps},
		"only a node or group in maintenance":   {machine: oldMachine{installed: old, status: onlyParts}, refusal: steps},
		"an old daemon that does not answer":    {machine: oldMachine{installed: old}, refusal: "systemctl start havend"},
		"an unfinished earlier upgrade":         {machine: oldMachine{installed: previous, status: under(old, ready)}, refusal: steps},
		"an old daemon that was never renewed":  {machine: oldMachine{installed: previous, running: old, status: ready}, refusal: steps},
		"an old instance": {
			machine: oldMachine{installed: old, status: inMaintenance, instance: ready},
			refusal: "The cluster of havend@far is not",
		},
		"version 0.3.0": {machine: oldMachine{installed: 3, status: inMaintenance}, refusal: "Upgrade to 0.4.0 first"},
		"going back after the cluster version has risen": {
			machine: oldMachine{installed: newest + 1, status: under(newest+1, ready)},
			refusal: "no way back",
		},
	} {
		root := c.machine.create(t)
		script := exec.Command("sh", "../../../etc/package/installing", c.argument)
		script.Env = []string{"DPKG_ROOT=" + root, "PATH=" + root + "/bin:" + os.Getenv("PATH")}
		said, err := script.CombinedOutput()
		isRefusal := c.refusal != ""
		if (err != nil) != isRefusal || (len(said) > 0) != isRefusal || !strings.Contains(string(said), c.refusal) {
			t.Errorf("%s: got %v, want the refusal %q:\n%s", name, err, c.refusal, said)
		}
	}
}
