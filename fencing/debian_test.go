package fencing

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"haven/config"
	"haven/resources"
	"haven/test/support/machine"
)

// These tests run Debian's agents. Scripts stand in for the tools with which the agents would reach a device.

// pairs makes a map of words such as ip=10.0.9.1.
func pairs(text string) map[string]string {
	m := map[string]string{}
	for word := range strings.FieldsSeq(text) {
		name, value, _ := strings.Cut(word, "=")
		m[name] = value
	}
	return m
}

func debianDevice(agent, targets, ports, params string) config.FenceDevice {
	return config.FenceDevice{
		Name: targets, Agent: "fence_" + agent, Targets: strings.Fields(targets), Ports: pairs(ports), Params: pairs(params),
		Level: 1, Action: config.FenceOff, Timeout: config.DefaultFenceTimeout, MonitorInterval: time.Hour,
	}
}

func TestSettingsOfDebiansAgents(t *testing.T) {
	machine.Need(t, "/usr/sbin/fence_dummy")
	const login = "ip=10.0.9.1 username=u "
	type devices = []config.FenceDevice
	one := func(agent, targets, ports, params string) devices {
		return devices{debianDevice(agent, targets, ports, params)}
	}
	programs := &Programs{Runner: resources.Programs{}, Dirs: []string{"/usr/sbin"}}
	for _, test := range []struct {
		devices  devices
		refused  string // "": accepted
		unusable bool   // for n1
	}{
		{one("ipmilan", "n1", "", login+"lanplus=0 privlvl=OPERATOR power_wait=4"), "", false},
		{one("ipmilan", "n1 n2", "", login), "cannot distinguish n1 and n2", true},
		{one("ipmilan", "n1 n2", "n1=10.0.9.1 n2=10.0.9.2", login), "cannot distinguish", true},
		{one("ipmilan", "n1 n2", "n1=10.0.9.1 n2=10.0.9.2", login+"port_as_ip=0"), "cannot distinguish", true},
		{one("ipmilan", "n1 n2", "n1=10.0.9.1 n2=10.0.9.2", "username=u port_as_ip=1"), "", false},
		{one("ipmilan", "n1", "", login+"port_as_ip=1"), "ignores ip", false},
		{one("ipmilan", "n1", "n1=10.0.9.2", login), "ignores ports", true},
		{one("ipmilan", "n1", "n1=10.0.9.1", login), "ignores ports", false},
		{one("ipmilan", "n1", "n1=n1-ipmi", login), "ignores ports", false},
		{one("ipmilan", "n1", "", login+"lanplu=1"), "has no parameter lanplu", false},
		{one("ipmilan", "n1", "", login+"lanplus=y"), "neither true nor false", false},
		{one("ipmilan", "n1", "", login+"use_sudo=no"), "any value of use_sudo for true", false},
		{one("ipmilan", "n1", "", login+"ipaddr=10.0.9.2"), "set the same parameter", false},
		{one("ipmilan", "n1", "", login+"power_wait=4s"), "whole number of seconds", false},
		{one("ipmilan", "n1", "", login+"privlvl=admin"), "does not know this value", false},
		{one("ipmilan", "n1", "", login+"version=1"), "prints a text", false},
		{one("redfish", "n1 n2", "n1=1 n2=2", login), "cannot distinguish", true},
		{one("redfish", "n1", "", login+"ssl_insecure=false"), "any value of ssl_insecure for true", false},
		{one("virsh", "n1 n2", "n1=a n2=a", login), "the same port as", true},
		{one("virsh", "n1", "n1=a", login+"ssh=0"), "cannot turn ssh off", false},
		{one("apc_snmp", "n1 n2", "n1=3,7 n2=4,7", login), "the same port as", true},
		{one("drac5", "n1 n2", "n1=server-1 n2=server-2", login), "cannot distinguish", true},
		{one("vmware", "n1 n2", "n1=a n2=b", login), "", false},
		{one("openstack", "n1 n2", "n1=a n2=b", "cloud=c uuid=a"), "the machine that uuid names", true},
		{one("azure_arm", "n1", "n1=a", "network_fencing=1"), "while the node is still running", false},
		{one("evacuate", "n1", "", ""), "without powering it off", true},
		{one("dummy", "n1 n2", "", ""), "has no plug parameter", true},
		{slices.Concat(one("ipmilan", "n1", "", login+"lanplus=1"), one("idrac", "n2", "", "ipaddr=10.0.9.1 login=u")), "the same machine", true},
		{slices.Concat(one("ipmilan", "n1", "", login+"target=0x82"), one("ipmilan", "n2", "", login+"target=0x84")), "", false},
		{slices.Concat(one("virsh", "n1", "n1=a", login), one("virsh", "n2", "n2=b", login)), "", false},
	} {
		d := test.devices[0]
		c := configuration(test.devices...)
		errs, _ := programs.Check(t.Context(), &c, config.Nowhere)
		if text := fmt.Sprint(errs); (len(errs) == 0) != (test.refused == "") || !strings.Contains(text, test.refused) {
			t.Errorf("%s %v %v: got %s, want %q", d.Agent, d.Ports, d.Params, text, test.refused)
		}
		m, _ := programs.metadata(t.Context(), d.Agent)
		if found := unusableFor(findMistakes(d, m, test.devices), "n1"); (found != nil) != test.unusable {
			t.Errorf("%s %v %v: unusable because of %+v, want %v", d.Agent, d.Ports, d.Params, found, test.unusable)
		}
	}

	for timeout, want := range map[time.Duration]string{time.Minute: `timeout = "180s"`, 3 * time.Minute: ""} {
		c := configuration(debianDevice("azure_arm", "n1", "n1=a", "msi=1"))
		c.Fencing[0].Timeout = timeout
		_, warnings := programs.Check(t.Context(), &c, config.Nowhere)
		if want == "" && len(warnings) > 0 || want != "" && (len(warnings) != 1 || warnings[0].Fix != want) {
			t.Errorf("with a timeout of %s: got %v, want %q", timeout, warnings, want)
		}
	}
}

// Debian 12 does not have this agent yet. Its metadata looks like that of a power switch.
func TestAgentForSecurityGroups(t *testing.T) {
	m, err := parseMetadata([]byte(plainMetadata))
	if err != nil {
		t.Fatal(err)
	}
	if unusableFor(findMistakes(debianDevice("aws_vpc_net", "n1", "", ""), m, nil), "n1") == nil {
		t.Error("fence_aws_vpc_net passes as a power device")
	}
}

// tool writes a script that finds the test's directory in $dir, and returns its path.
func (s *realAgents) tool(t *testing.T, name, script string) string {
	t.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte("#!/bin/sh\ndir="+s.dir+"\n"+script), 0o755); err != nil {
		t.Fatal(err)
	}
	return path
}

// wantSwitchedOff compares the machines for which a tool has made a file NAME.off.
func (s *realAgents) wantSwitchedOff(t *testing.T, want string) {
	t.Helper()
	files, _ := filepath.Glob(filepath.Join(s.dir, "*.off"))
	if got := strings.NewReplacer(s.dir+"/", "", ".off", "").Replace(strings.Join(files, " ")); got != want {
		t.Errorf("switched off %q, want %q", got, want)
	}
}

// A stored configuration has one fence_ipmilan for two nodes, with the address of n2's controller.
func TestOneIPMIDeviceForTwoNodes(t *testing.T) {
	machine.Need(t, "/usr/sbin/fence_dummy")
	for _, test := range []struct{ ports, params, wantOff string }{
		{"", "", ""},
		{"n1=bmc1 n2=bmc2", "", ""},
		{"n1=bmc1 n2=bmc2", "port_as_ip=1", "bmc1"},
	} {
		s := newRealAgents(t)
		ipmitool := s.tool(t, "ipmitool", `mark=$dir/$(echo "$*" | sed 's/.*-H \([^ ]*\).*/\1/').off
echo "$*" | grep -q 'power off' && touch $mark
[ -e $mark ] && echo 'Chassis Power is off' || echo 'Chassis Power is on'`)
		d := debianDevice("ipmilan", "n1 n2", test.ports, "ip=bmc2 power_wait=0 ipmitool_path="+ipmitool+" "+test.params)
		works := test.wantOff != ""
		s.Configure(configuration(d))
		if h := s.checked(t); h.OK != works || (h.Fix == "") != works {
			t.Errorf("%+v: health %+v", test, h)
		}
		wantResult(t, s.fenceN1(t, d), works)
		s.wantSwitchedOff(t, test.wantOff)
	}
}

func TestGuestsOfVirsh(t *testing.T) {
	machine.Need(t, "/usr/sbin/fence_dummy")
	const prompt = ` -t '/bin/bash -c "PS1=\\[EXPECT\\]# /bin/bash --noprofile --norc"'`
	for name, test := range map[string]struct {
		guest  string
		params map[string]string
		fault  string // "": the device works
	}{
		"default options":              {guest: "running"},
		"own options":                  {guest: "running", params: map[string]string{"ssh_options": "-o StrictHostKeyChecking=yes"}},
		"own options with the prompt":  {guest: "running", params: map[string]string{"ssh_options": "-o StrictHostKeyChecking=yes" + prompt}},
		"mistyped":                     {guest: "runing", fault: "existing name"},
		"mistyped, not missing as off": {guest: "runing", params: pairs("missing_as_off=false"), fault: "existing name"},
		"mistyped, missing as off":     {guest: "runing", params: pairs("missing_as_off=true"), fault: "while n1 was online"},
		"stopped copy":                 {guest: "stopped", fault: "while n1 was online"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newRealAgents(t)
			s.tool(t, "virsh", `case $2 in running | stopped) ;; *) echo "error: failed to get domain '$2'"; exit 1 ;; esac
[ $1 = destroy ] && exec touch $dir/$2.off
[ $2 = stopped -o -e $dir/$2.off ] && echo 'shut off' || echo running`)
			ssh := s.tool(t, "ssh", `export PATH=$dir:$PATH HISTFILE=/dev/null
while [ $# -gt 0 ]; do [ "$1" = -t ] && exec sh -c "$2"; shift; done
PS1='$ ' exec sh -i`)
			d := debianDevice("virsh", "n1", "n1="+test.guest, "ip=host username=u login_timeout=30 shell_timeout=30 identity_file="+ssh+" ssh_path="+ssh)
			maps.Copy(d.Params, test.params)
			s.Configure(configuration(d))
			if h := s.checked(t); h.OK != (test.fault == "") || !strings.Contains(h.Reason+string(h.Output), test.fault) {
				t.Errorf("health %+v", h)
			}
			wantResult(t, s.fenceN1(t, d), test.fault == "", test.fault)
			if test.fault == "" {
				s.wantSwitchedOff(t, "running")
			} else {
				s.wantSwitchedOff(t, "")
			}
		})
	}
}
