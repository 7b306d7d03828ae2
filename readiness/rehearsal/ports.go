package rehearsal

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"haven/internal/process"
	"haven/problem"
)

// Port is a socket on which a service waits for clients.
type Port struct {
	Protocol string         `json:"protocol"` // tcp or udp
	Address  netip.AddrPort `json:"address"`
	Unit     string         `json:"unit,omitempty"` // the systemd service that has the port, or "systemd" for a socket unit

	inode uint64 // of the socket
}

// overlaps reports whether two sockets cannot both be bound. An IPv6 wildcard is taken to cover IPv4, as it does by default.
func (p Port) overlaps(other Port) bool {
	if p.Protocol != other.Protocol || p.Address.Port() != other.Address.Port() {
		return false
	}
	covers := func(wide, narrow netip.Addr) bool {
		return wide == narrow || wide == netip.IPv6Unspecified() || wide == netip.IPv4Unspecified() && narrow.Is4()
	}
	a, b := p.Address.Addr(), other.Address.Addr()
	return covers(a, b) || covers(b, a)
}

// servicePorts returns the ports in the sandbox, except for those that the kernel may have chosen.
func servicePorts() (ports []Port) {
	var low, high uint16
	text, _ := os.ReadFile("/proc/sys/net/ipv4/ip_local_port_range")
	_, _ = fmt.Sscan(string(text), &low, &high)

	for _, p := range openPorts() {
		isClient := p.Protocol == "udp" && low <= p.Address.Port() && p.Address.Port() <= high
		if isClient || slices.ContainsFunc(ports, func(seen Port) bool { return seen.Protocol == p.Protocol && seen.Address == p.Address }) {
			continue
		}
		p.Unit = findHolder(p).unit
		ports = append(ports, p)
	}
	return ports
}

var portTakenCode = problem.Declare("standby-port-taken", problem.Kind{
	Meaning: "On a standby, another program is using a port on which a group listened in its rehearsal (a trial start in a " +
		"sandbox). The group may fail to start on that node.",
	Advice:            "Stop that program, or give it another address. `ss -lnp` on the standby shows the program.",
	EndangersFailover: true,
})

// takenPorts returns a problem for each of the ports that another program has on this node.
func takenPorts(group string, wanted []Port) (found []problem.Problem) {
	if len(wanted) == 0 {
		return nil
	}
	for _, open := range openPorts() {
		i := slices.IndexFunc(wanted, open.overlaps)
		name := fmt.Sprintf("%d/%s", open.Address.Port(), open.Protocol)
		if i < 0 || slices.ContainsFunc(found, func(p problem.Problem) bool { return p.Part == name }) {
			continue
		}
		h := findHolder(open)
		if h.unit != "" && h.unit == wanted[i].Unit {
			continue // a unit that the group requires, and that runs already
		}
		port := open.Address.Port()
		found = append(found, problem.Problem{
			Code:  portTakenCode,
			Group: group, Part: name,
			Level:    problem.Warn,
			Headline: fmt.Sprintf("port %s of group %s is taken", name, group),
			Cause:    fmt.Sprintf("%s listens on %s", cmp.Or(h.unit, h.program, "the kernel or a container"), open.Address),
			Fix:      fmt.Sprintf("stop that program, or give it another address; to see it, run on that node: ss -lnp --%s sport = %d", open.Protocol, port),
		})
	}
	return found
}

// openPorts returns the listening TCP sockets and the unconnected UDP sockets of this network namespace.
func openPorts() (ports []Port) {
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} {
		file, err := os.Open("/proc/net/" + table)
		if err != nil {
			continue // no IPv6
		}
		ports = append(ports, parseSockets(table[:3], file)...)
		file.Close()
	}
	return ports
}

// parseSockets reads a table of proc_net(5).
func parseSockets(protocol string, table io.Reader) (ports []Port) {
	const listening, unconnected = "0A", "07"
	lines := bufio.NewScanner(table)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) < 10 {
			continue
		}
		state := fields[3]
		if protocol == "tcp" && state != listening {
			break // the kernel lists the listeners first, and there may be a million connections
		}
		address, ok := parseSocketAddress(fields[1])
		if ok && (state == listening || state == unconnected) {
			inode, _ := strconv.ParseUint(fields[9], 10, 64) // without it, only the port's holder stays unknown
			ports = append(ports, Port{Protocol: protocol, Address: address, inode: inode})
		}
	}
	return ports
}

// parseSocketAddress reads hexadecimal words of 32 bits in the machine's byte order, a colon, and a hexadecimal port.
func parseSocketAddress(text string) (netip.AddrPort, bool) {
	words, portText, _ := strings.Cut(text, ":")
	var raw []byte
	for word := range slices.Chunk([]byte(words), 8) {
		n, err := strconv.ParseUint(string(word), 16, 32)
		if err != nil {
			return netip.AddrPort{}, false
		}
		raw = binary.NativeEndian.AppendUint32(raw, uint32(n))
	}
	address, ok := netip.AddrFromSlice(raw)
	port, err := strconv.ParseUint(portText, 16, 16)
	return netip.AddrPortFrom(address.Unmap(), uint16(port)), ok && err == nil
}

// holder is the process that has a socket. Its fields are empty if they are not known.
type holder struct {
	program, unit string
}

func findHolder(p Port) holder {
	pids, _ := process.PIDs()
	slices.Sort(pids) // systemd first: it keeps the sockets that it passes to services
	for _, pid := range pids {
		if !process.Sockets([]int{pid})[p.inode] {
			continue
		}

		name, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/comm")
		h := holder{program: process.Printable(strings.TrimSpace(string(name)))}
		unit := path.Base(process.Cgroup(pid))
		if pid == 1 {
			h.unit = "systemd"
		} else if strings.HasSuffix(unit, ".service") {
			h.unit = unit
		}
		return h
	}
	return holder{}
}
