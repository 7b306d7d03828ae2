package doctor

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strings"

	"haven/internal/phrase"
	"haven/problem"
)

// whileIdle is the safe time to reload a network manager.
const whileIdle = "while no group is running on this node"

// netplanSections maps the kernel's interface types to netplan's sections.
var netplanSections = map[string]string{"": "ethernets", "bond": "bonds", "bridge": "bridges", "vlan": "vlans"}

// checkNetworkd finds interfaces from which systemd-networkd removes the addresses that it did not set
// (systemd.network(5), KeepConfiguration=).
func checkNetworkd(ctx context.Context, m *Machine) (found []problem.Problem) {
	for _, i := range m.interfacesFor(m.virtualIPs()) {
		text, _ := m.Run(ctx, "networkctl", "--no-pager", "status", i.Name)
		_, file, ok := strings.Cut(text, "Network File: ")
		file, _, _ = strings.Cut(file, "\n")
		file = strings.TrimSpace(file)
		if !ok || !strings.HasPrefix(file, "/") {
			continue // not managed by networkd
		}
		files := []string{file}
		for _, dir := range []string{"/usr/lib", "/run", "/etc"} {
			files = append(files, m.glob(dir+"/systemd/network/"+path.Base(file)+".d/*.conf")...)
		}
		// "static" is not enough: networkd takes an address with a lifetime for a dynamic one.
		keep := cmp.Or(m.setting("KeepConfiguration", files...), m.setting("CriticalConnection", files...))
		if slices.Contains([]string{"yes", "true", "on", "1"}, keep) {
			continue
		}
		dir := "/etc/systemd/network/" + path.Base(file) + ".d"
		fix := fmt.Sprintf(`mkdir -p %s; printf '[Network]\nKeepConfiguration=yes\n' > %[1]s/haven.conf; then, %s: networkctl reload`,
			phrase.Shell(dir), whileIdle)
		section := netplanSections[m.setting("DEVTYPE", "/sys/class/net/"+i.Name+"/uevent")]
		if id, ok := strings.CutPrefix(strings.TrimSuffix(path.Base(file), ".network"), "10-netplan-"); ok && section != "" {
			// Use a separate file, because cloud-init overwrites its own file.
			fix = fmt.Sprintf(`(umask 077; echo 'network: {%s: {%s: {critical: true}}}' > /etc/netplan/zz-haven-%[2]s.yaml); then, %s: netplan apply`,
				section, id, whileIdle)
		}
		found = append(found, problem.Problem{Part: i.Name,
			Headline: "systemd-networkd removes addresses from " + i.Name + " that it did not configure", Fix: fix})
	}
	return found
}

// checkNetworkManager finds interfaces whose addresses NetworkManager removes when the carrier is lost
// (NetworkManager.conf(5), ignore-carrier).
func checkNetworkManager(ctx context.Context, m *Machine) []problem.Problem {
	text, _ := m.Run(ctx, "nmcli", "-t", "-f", "DEVICE,STATE", "device")
	var managed []string
	for _, i := range m.interfacesFor(m.virtualIPs()) {
		if slices.Contains(strings.Split(text, "\n"), i.Name+":connected") {
			managed = append(managed, i.Name)
		}
	}
	files := append(m.glob("/usr/lib/NetworkManager/conf.d/*.conf"), "/etc/NetworkManager/NetworkManager.conf")
	files = append(files, m.glob("/etc/NetworkManager/conf.d/*.conf")...)
	if len(managed) == 0 || m.setting("ignore-carrier", files...) != "" {
		return nil
	}
	return oneFinding(`printf '[main]\nignore-carrier=*\n' > /etc/NetworkManager/conf.d/haven.conf; systemctl reload NetworkManager`,
		"NetworkManager removes the addresses of %s on carrier loss", strings.Join(managed, ", "))
}

// clouds are the platforms that ignore ARP, each with its DMI signature and the resource that moves an address on that
// platform.
var clouds = []struct{ file, text, name, page, mover string }{
	{"chassis_asset_tag", "7783-7084-3265-9085-8269-3286-77", "Azure", "/usr/share/doc/haven/how-to/networks.md", "answer"},
	{"product_name", "Google Compute Engine", "Google Cloud", "/usr/share/doc/haven/how-to/networks.md", "answer"},
	{"sys_vendor", "Amazon EC2", "AWS", "/usr/share/doc/haven/how-to/networks.md", "ocf:heartbeat:aws-vpc-move-ip"},
	{"sys_vendor", "Hetzner", "Hetzner", "/usr/share/doc/haven/how-to/networks.md", "the script floating-ip"},
}

// checkCloud finds groups that do not move their address in the cloud's network.
func checkCloud(_ context.Context, m *Machine) []problem.Problem {
	// A guest cannot see what its port allows, so warn only before there is a cluster.
	if m.Cluster == nil && strings.HasPrefix(m.read("/sys/class/dmi/id/product_name"), "OpenStack") {
		return []problem.Problem{{
			Headline: "OpenStack may drop the traffic of virtual IPs",
			Cause:    "OpenStack drops traffic for addresses that are not allowed on this node's port",
			Fix:      "for each node, run openstack port set --allowed-address ip-address=ADDRESS PORT; see /usr/share/doc/haven/how-to/networks.md",
		}}
	}
	for _, c := range clouds {
		if !strings.Contains(m.read("/sys/class/dmi/id/"+c.file), c.text) {
			continue
		}
		if c.name == "Hetzner" && m.read("/sys/class/dmi/id/product_name") != "vServer" {
			continue // a dedicated server is in a network like any other
		}
		fix := "add " + c.mover + " to the group's line; see " + c.page
		if m.Cluster == nil {
			return []problem.Problem{{
				Headline: "a virtual IP cannot move unless the cloud's network is told about the move",
				Cause:    "this node runs in " + c.name,
				Fix:      fix,
			}}
		}
		var groups []string
		for _, g := range m.Cluster.Groups {
			address, moves := false, false
			for _, r := range g.Resources {
				address = address || r.Address
				for _, word := range []string{"aws", "azure", "gcp", "hetzner", "floating", "answer", "exec"} {
					moves = moves || strings.Contains(r.Agent, word)
				}
			}
			if address && !moves && slices.Contains(g.Nodes, m.Node) {
				groups = append(groups, g.Name)
			}
		}
		if len(groups) > 0 {
			return []problem.Problem{{
				Part:     strings.Join(groups, ","),
				Headline: fmt.Sprintf("no resource moves the virtual IP of %s in the cloud", strings.Join(groups, ", ")),
				Cause:    "this node runs in " + c.name,
				Fix:      fix,
			}}
		}
	}
	return nil
}

// ipv4Sysctl returns an IPv4 sysctl of an interface: the larger of its own value and that of "all".
func (m *Machine) ipv4Sysctl(name, device string) string {
	dir := "/proc/sys/net/ipv4/conf/"
	return max(m.read(dir+device+"/"+name), m.read(dir+"all/"+name)) // one digit each
}

// sysctlCommand returns a command that applies settings now and at each boot.
func sysctlCommand(settings ...string) string {
	return fmt.Sprintf(`printf '%s\n' >> /etc/sysctl.d/90-haven.conf; sysctl --system`, strings.Join(settings, `\n`))
}

// checkRPFilter finds links with asymmetric routes, whose packets rp_filter = 1 drops.
func checkRPFilter(_ context.Context, m *Machine) (found []problem.Problem) {
	if m.Cluster == nil {
		return nil
	}
	own, _ := m.Cluster.Node(m.Node)
	reported := map[string]bool{}
	for _, peer := range m.Cluster.Nodes {
		for n, address := range parseAddresses(peer.Addresses) {
			if peer.Name == m.Node || n >= len(own.Addresses) || !address.Is4() {
				continue
			}
			here := m.interfacesWith(parseAddresses(own.Addresses[n : n+1]))
			device := m.system.deviceTo(address)
			if device == "" || len(here) != 1 {
				continue
			}
			name := here[0].Name
			symmetric := device == name
			if reported[name] || symmetric || m.ipv4Sysctl("rp_filter", name) != "1" {
				continue
			}
			reported[name] = true
			found = append(found, problem.Problem{
				Part:     name,
				Headline: fmt.Sprintf("%s drops packets from %s (%s)", name, peer.Name, address),
				Cause:    "asymmetric route with rp_filter = 1",
				Fix:      sysctlCommand("net.ipv4.conf." + name + ".rp_filter = 2"),
			})
		}
	}
	return found
}

// checkARPFlux finds two interfaces in one network that answer for each other's addresses.
func checkARPFlux(_ context.Context, m *Machine) []problem.Problem {
	answersForAll := func(name string) bool { return m.ipv4Sysctl("arp_ignore", name) == "0" }
	seen := map[netip.Prefix]string{}
	for _, i := range m.Interfaces {
		for _, p := range i.Prefixes {
			p = p.Masked()
			if !p.Addr().Is4() || p.Bits() == 32 {
				continue
			}
			other := seen[p]
			shared := other != "" && other != i.Name
			if shared && (answersForAll(i.Name) || answersForAll(other)) {
				return []problem.Problem{{
					Headline: fmt.Sprintf("%s and %s answer ARP for each other's addresses", other, i.Name),
					Cause:    fmt.Sprintf("both are in %s", p),
					Fix:      sysctlCommand("net.ipv4.conf.all.arp_ignore = 1", "net.ipv4.conf.all.arp_announce = 2"),
				}}
			}
			seen[p] = i.Name
		}
	}
	return nil
}

// checkSharedNIC finds links that share a network card.
func checkSharedNIC(_ context.Context, m *Machine) []problem.Problem {
	if m.Cluster == nil {
		return nil
	}
	card := map[string]int{}
	for n, a := range m.linkAddresses() {
		for _, i := range m.interfacesWith([]netip.Addr{a}) {
			stack := m.deviceStack(i.Name)
			name := stack[len(stack)-1]
			if first, ok := card[name]; ok {
				return oneFinding("give one of the links its own network card and switch",
					"links %d and %d share the interface %s", first, n, name)
			}
			card[name] = n
		}
	}
	return nil
}

// deviceStack returns an interface and those below it, such as a VLAN, its bridge and its card. It
// stops at an interface with several lower ones.
func (m *Machine) deviceStack(name string) []string {
	if lower := m.glob("/sys/class/net/" + name + "/lower_*"); len(lower) == 1 {
		return append([]string{name}, m.deviceStack(strings.TrimPrefix(path.Base(lower[0]), "lower_"))...)
	}
	return []string{name}
}
