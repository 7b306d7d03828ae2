package doctor

import (
	"bufio"
	"cmp"
	"context"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"haven/agents"
	"haven/config"
	"haven/internal/diag"
	"haven/internal/network"
	"haven/internal/process"
	"haven/problem"
)

// Machine is the machine under diagnosis.
type Machine struct {
	Root string // where its files are; empty: /
	// Run runs a read-only program and returns its standard output. ok is false if the program is
	// missing, fails or times out.
	Run        func(ctx context.Context, program string, args ...string) (text string, ok bool)
	Interfaces []Interface
	Host       string // as in uname -n
	Unit       string // of the daemon; empty: havend

	Cluster  *config.Cluster   // nil: there is none yet
	Node     string            // this machine's name in Cluster; empty if the machine is not a node
	Problems problem.List      // errors and warnings in its configuration
	Observed []problem.Problem // health.LocalProblems, where a daemon runs
	Daemon   *Daemon           // nil: this program is not the daemon
	// AgentRisks is agents.Registry.FailoverRisks, for a Surveyor; nil: the agents are not asked.
	AgentRisks func(ctx context.Context, g *config.Group) problem.List

	// Replaces is the cluster manager from which Haven is about to take over, by its unit's name; empty: none.
	Replaces string
	// Scripts are the paths of resource scripts, and of others that Cluster does not name.
	Scripts []string
	// Directors are the directors of each group, including those that an ldirectord.cf defines.
	Directors map[string][]config.Director

	system       systemReader
	timeout      time.Duration     // of one program
	runError     error             // why the first program has given no complete answer, as in a shortage of processes
	hanging      []string          // see limitPrograms
	registry     *agents.Registry  // see LookUpAgents
	failedChecks []problem.Problem // see TryChecks
}

// Daemon describes the running havend.
type Daemon struct {
	Pause *Pause // the newest that came near deadtime; nil: none
}

// Interface is a network interface with addresses.
type Interface struct {
	Name     string
	Prefixes []netip.Prefix
}

// Local returns the local machine. The caller fills in the fields about the cluster.
func Local(r process.Runner) *Machine {
	m := &Machine{system: localSystem{}, timeout: runTimeout}
	m.Run = runner(r, m)
	m.Host, _ = os.Hostname() // on error Host stays empty, and its check is skipped
	v, err := network.Current()
	if err != nil {
		return m // the checks of interfaces are skipped
	}
	prefixes := map[int][]netip.Prefix{}
	for _, a := range v.Select(func(a network.Address) bool { return !a.IP.IsLinkLocalUnicast() }) {
		prefixes[a.Index] = append(prefixes[a.Index], netip.PrefixFrom(a.IP, a.Bits))
	}
	for _, i := range v.Interfaces() {
		if !i.Loopback() && len(prefixes[i.Index]) > 0 {
			m.Interfaces = append(m.Interfaces, Interface{Name: i.Name, Prefixes: prefixes[i.Index]})
		}
	}
	return m
}

// runTimeout is the timeout of one program while an operator waits.
const runTimeout = 8 * time.Second

// limitPrograms sets the timeout of one program. A program that exceeds the timeout is added to m.hanging, and is not
// run again. To a check such a program seems to be missing, so the caller must not take the results for complete.
func limitPrograms(m *Machine, timeout time.Duration) {
	m.timeout = timeout
	run := m.Run
	m.Run = func(ctx context.Context, program string, args ...string) (string, bool) {
		if slices.Contains(m.hanging, program) {
			return "", false
		}
		began := time.Now()
		text, ok := run(ctx, program, args...)
		if !ok && time.Since(began) >= timeout {
			m.hanging = append(m.hanging, program)
		}
		return text, ok
	}
}

func runner(r process.Runner, m *Machine) func(context.Context, string, ...string) (string, bool) {
	return func(ctx context.Context, program string, args ...string) (string, bool) {
		path := process.Find(program)
		if path == "" {
			return "", false
		}
		ctx, cancel := context.WithTimeout(ctx, m.timeout)
		defer cancel()
		out, err := r.Run(ctx, process.Command{Path: path, Args: args, Env: []string{"LC_ALL=C"}, SeparateStdout: true})
		if err != nil && m.runError == nil {
			m.runError = diag.Errorf("%s has failed: %w", diag.Own(program), err)
		}
		return out.Stdout, err == nil && out.Exit == 0
	}
}

// whyIncomplete returns why the checks may have missed something, or nil.
func (m *Machine) whyIncomplete(ctx context.Context) error {
	switch {
	case len(m.hanging) > 0:
		return diag.Errorf("%s did not respond within %s", diag.Own(m.hanging[0]), diag.Own(m.timeout.String()))
	case ctx.Err() != nil:
		return diag.New("the checks have timed out")
	}
	return m.runError
}

// read returns a file's trimmed content, or "" if it cannot be read.
func (m *Machine) read(path string) string {
	b, _ := os.ReadFile(filepath.Join("/", m.Root, path))
	return strings.TrimSpace(string(b))
}

func (m *Machine) exists(path string) bool {
	_, err := os.Stat(filepath.Join("/", m.Root, path))
	return err == nil
}

// glob returns the matching paths, without Root.
func (m *Machine) glob(pattern string) []string {
	paths, _ := filepath.Glob(filepath.Join("/", m.Root, pattern)) // the patterns are valid
	for i := range paths {
		paths[i] = "/" + strings.TrimPrefix(strings.TrimPrefix(paths[i], m.Root), "/")
	}
	return paths
}

// setting returns the last value of a key in KEY = VALUE files, or "".
func (m *Machine) setting(key string, paths ...string) (value string) {
	for _, path := range paths {
		for s := bufio.NewScanner(strings.NewReader(m.read(path))); s.Scan(); {
			if k, v, ok := strings.Cut(s.Text(), "="); ok && strings.TrimSpace(k) == key {
				value = strings.TrimSpace(v)
			}
		}
	}
	return value
}

// units asks systemd for the services with these names, which lack .service. It leaves out those that are not loaded.
// Like a program, systemd is added to m.hanging if it exceeds the timeout.
func (m *Machine) units(ctx context.Context, names ...string) map[string]unit {
	const systemd = "systemd"
	if len(names) == 0 || slices.Contains(m.hanging, systemd) {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	units := m.system.units(limited, names)
	if limited.Err() != nil && ctx.Err() == nil {
		m.hanging = append(m.hanging, systemd)
	}
	return units
}

// port returns this node's port.
func (m *Machine) port() int {
	if m.Cluster == nil {
		return config.DefaultPort
	}
	n, _ := m.Cluster.Node(m.Node)
	return cmp.Or(n.Port, m.Cluster.Port)
}

// interfacesWith returns the interfaces that have one of the addresses.
func (m *Machine) interfacesWith(addresses []netip.Addr) []Interface {
	return m.selectInterfaces(func(p netip.Prefix) bool { return slices.Contains(addresses, p.Addr()) })
}

// interfacesFor returns the interfaces whose networks contain one of the addresses.
func (m *Machine) interfacesFor(addresses []netip.Addr) []Interface {
	return m.selectInterfaces(func(p netip.Prefix) bool { return slices.ContainsFunc(addresses, p.Contains) })
}

// selectInterfaces returns the interfaces with a matching prefix. Without a cluster it returns all except
// bridges and tunnels, which usually belong to containers.
func (m *Machine) selectInterfaces(is func(netip.Prefix) bool) (found []Interface) {
	for _, i := range m.Interfaces {
		var selected bool
		if m.Cluster == nil {
			selected = !m.exists("/sys/class/net/"+i.Name+"/bridge") && !m.exists("/sys/class/net/"+i.Name+"/tun_flags")
		} else {
			selected = slices.ContainsFunc(i.Prefixes, is)
		}
		if selected {
			found = append(found, i)
		}
	}
	return found
}

// linkAddresses returns this node's link addresses.
func (m *Machine) linkAddresses() (own []netip.Addr) {
	if m.Cluster != nil {
		n, _ := m.Cluster.Node(m.Node)
		own = parseAddresses(n.Addresses)
	}
	return own
}

// groups returns the groups that this node may run.
func (m *Machine) groups() (all []*config.Group) {
	if m.Cluster == nil {
		return nil
	}
	for i := range m.Cluster.Groups {
		if g := &m.Cluster.Groups[i]; slices.Contains(g.Nodes, m.Node) {
			all = append(all, g)
		}
	}
	return all
}

// resources returns the resources of the groups that this node may run.
func (m *Machine) resources() (all []config.Resource) {
	for _, g := range m.groups() {
		all = append(all, g.Resources...)
	}
	return all
}

// groupOf returns the group of this node that has a unit as a resource, or "".
func (m *Machine) groupOf(unit string) string {
	for _, g := range m.groups() {
		if slices.ContainsFunc(g.Resources, func(r config.Resource) bool { return unitOf(r.Agent) == unit }) {
			return g.Name
		}
	}
	return ""
}

// unitOf returns the name of a unit without systemd: and .service.
func unitOf(name string) string {
	return strings.TrimSuffix(strings.TrimPrefix(name, "systemd:"), ".service")
}

// virtualIPs returns the addresses of the groups that this node may run.
func (m *Machine) virtualIPs() (vips []netip.Addr) {
	for _, r := range m.resources() {
		if r.Address {
			vips = append(vips, parseAddresses(append([]string{r.Params["ip"], r.Agent}, r.Args...))...)
		}
	}
	return vips
}

// parseAddresses reads words such as 10.0.0.100/24/eth0, and skips those that are not addresses.
func parseAddresses(words []string) (addresses []netip.Addr) {
	for _, w := range words {
		w, _, _ = strings.Cut(w, "/")
		if a, err := netip.ParseAddr(w); err == nil {
			addresses = append(addresses, a)
		}
	}
	return addresses
}

// unit returns the daemon's systemd unit.
func (m *Machine) unit() string { return cmp.Or(m.Unit, "havend") }
