package pacemaker

import (
	"fmt"
	"strings"
	"testing"
)

func stonith(id, agent string, pairs ...string) string {
	return resource(id, "stonith:"+agent, params(pairs...))
}

func ban(id, node string) string {
	return fmt.Sprintf(`<rsc_location rsc=%q node=%q score="-INFINITY"/>`, id, node)
}

// TestFenceTargets checks which device powers off which node, by which port. A node without a device waits for an
// operator, and the messages say why.
func TestFenceTargets(t *testing.T) {
	const manual = "n1 operator; n2 operator"
	twoBMCs := func(list ...string) string {
		return stonith("a", "fence_ipmilan", append(list, "ip=10.0.9.1")...) + stonith("b", "fence_ipmilan", append(list, "ip=10.0.9.2")...)
	}
	for _, c := range []struct {
		name, devices, constraints, topology string
		want, said                           string
	}{
		{name: "map and list", devices: stonith("d", "fence_virsh", "pcmk_host_map=n1:vm1;n2:vm2", "pcmk_host_list=vm1,vm2"), want: "n1 d vm1; n2 d vm2"},
		{name: "one in each", devices: stonith("d", "fence_virsh", "pcmk_host_map=n1:vm1", "pcmk_host_list=N2"), want: "n1 d vm1; n2 d"},
		{name: "separators", devices: stonith("d", "fence_apc", "pcmk_host_map=N1=1,2; n2:3;", "pcmk_host_check=static-list"), want: "n1 d 1,2; n2 d 3"},
		{name: "escapes", devices: strings.ReplaceAll(stonith("d", "fence_virsh", "pcmk_host_map=n1:my~ vm n2:a~:b"), "~", `\`), want: "n1 d my vm; n2 d a:b"},
		{name: "a comma between nodes", devices: stonith("d", "fence_apc", "pcmk_host_map=n1:1,n2:2"), want: manual, said: "not one NODE:PORT"},
		{name: "hosts that are not nodes", devices: stonith("d", "fence_virsh", "pcmk_host_list=vm1 vm2"), want: manual, said: "none of its hosts"},
		{name: "no list", devices: stonith("d", "fence_virsh", "port=dynamic"), want: "n1 d; n2 d", said: "all nodes by name"},
		{name: "a port", devices: stonith("d", "fence_virsh", "plug=vm1", "pcmk_host_list=n1"),
			want: "n1 d vm1; n2 operator", said: "no device is left for n2"},
		{name: "a port is not for all nodes", devices: stonith("d", "fence_virsh", "port=vm1", "pcmk_host_list=n1 n2"), want: manual, said: "one machine"},
		{name: "a port that is a node", devices: stonith("d", "fence_virsh", "port=n2"), want: "n1 operator; n2 d n2", said: "suggests n2"},
		{name: "a BMC is not for all nodes", devices: stonith("d", "fence_ipmilan", "ip=10.0.9.1"), want: manual, said: "one machine"},
		{name: "BMCs that list all nodes", devices: twoBMCs("pcmk_host_list=n1 n2"), want: manual, said: "one machine"},
		{name: "BMCs by location", devices: twoBMCs("pcmk_host_list=n1 n2"), constraints: ban("a", "n2") + ban("b", "n1"),
			want: "n1 b; n2 a", said: "a controls one machine, but does not name a single target; its port, fencing level or location suggests n2"},
		{name: "BMCs by level", devices: twoBMCs(), want: "n1 a; n2 b", said: "suggests n1",
			topology: `<fencing-level target="n1" index="1" devices="a"/><fencing-level target="n2" index="1" devices="b"/>`},
		{name: "hints that disagree", devices: stonith("a", "fence_ilo4"), constraints: ban("a", "n2"), want: manual, said: "one machine",
			topology: `<fencing-level target="n1" index="1" devices="a"/>`},
		{name: "BMCs by address", devices: stonith("d", "fence_ipmilan", "port_as_ip=1", "pcmk_host_map=n1:10.0.9.1;n2:10.0.9.2"),
			want: "n1 d 10.0.9.1; n2 d 10.0.9.2"},
		{name: "another argument", devices: stonith("d", "fence_vmware_soap", "pcmk_host_argument=uuid", "pcmk_host_map=n1:u1;n2:u2"),
			want: "n1 d-n1 uuid=u1; n2 d-n2 uuid=u2"},
		{name: "no argument", devices: stonith("d", "fence_own", "pcmk_host_argument=none", "pcmk_host_map=n1:1;n2:2"), want: "n1 d; n2 d"},
		{name: "a ban of a shared device", devices: stonith("d", "fence_apc", "pcmk_host_map=n1:1;n2:2"), constraints: ban("d", "n1"),
			want: "n1 d 1; n2 d 2", said: "does not use d from n1"},
		{name: "external/libvirt", devices: stonith("d", "external/libvirt", "hostlist=n1:vm1,n2", "hypervisor_uri=qemu+ssh://kvm/system?keyfile=/k"),
			want: "n1 d vm1; n2 d", said: "becomes fence_virsh"},
		{name: "external/vcenter", devices: stonith("d", "external/vcenter", "HOSTLIST=n1=my vm;n2=vm2;", "VI_SERVER=vc"),
			want: manual, said: "write a [fencing.NAME]"},
		{name: "external/libvirt without a key", devices: stonith("d", "external/libvirt", "hostlist=n1", "hypervisor_uri=qemu+ssh://kvm/system"),
			want: manual, said: "needs a host and a keyfile"},
		{name: "external/riloe", devices: stonith("d", "external/riloe", "hostlist=n2", "ilo_hostname=ilo2"), want: "n1 operator; n2 d", said: "fence_ilo"},
		{name: "fence_scsi", devices: stonith("d", "fence_scsi", "pcmk_host_list=n1 n2"), want: manual, said: "reservation::DISK"},
		{name: "meatware", devices: stonith("d", "meatware", "hostlist=n1 n2"), want: "n1 d; n2 d", said: "becomes manual"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cib, corosync := example{options: fenced, resources: vip + c.devices, constraints: c.constraints,
				rest: "<fencing-topology>" + c.topology + "</fencing-topology>"}.files(t)
			made := convert(t, cib, corosync, registry)
			var found []string
			for _, node := range []string{"n1", "n2"} {
				for _, d := range made.Cluster.Devices(node) {
					text := strings.TrimSpace(node + " " + d.Name + " " + d.Ports[node])
					if uuid := d.Params["uuid"]; uuid != "" {
						text += " uuid=" + uuid
					}
					found = append(found, text)
				}
			}
			if got := strings.Join(found, "; "); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}

			said := fmt.Sprint(made.Warnings, made.Unsupported, made.Plan)
			onlyTheGeneralNote := len(made.Warnings) == 1 && len(made.Unsupported) == 0
			if !strings.Contains(said, c.said) || (c.said == "" && !onlyTheGeneralNote) {
				t.Errorf("want the message %q, got:\n%v\n%q", c.said, made.Warnings, made.Unsupported)
			}
		})
	}
}
