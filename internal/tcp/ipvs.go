package tcp

import (
	"bufio"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
)

// MaxIPVSEntries is how many entries of the IPVS connection table are read. Before Linux 6.15 the kernel walks the table
// from its start for each page of the file, so the cost grows with the square of this number.
const MaxIPVSEntries = 20_000

// ErrTruncated means that the IPVS connection table has more than MaxIPVSEntries.
var ErrTruncated = errors.New("the IPVS connection table is too long to be read completely")

// EachIPVS calls visit for the established connections that IPVS forwards with NAT, until visit returns false. Local is
// the virtual service. Direct routing and tunnels are left out, because such a real server answers without its
// director. A kernel without IPVS has no connections.
func EachIPVS(visit func(Connection) bool) error {
	servers, _, err := natServers()
	if err != nil || len(servers) == 0 {
		return err
	}
	table, err := os.Open("/proc/net/ip_vs_conn")
	if err != nil {
		return err
	}
	defer table.Close()
	return parseIPVSConnections(table, servers, visit)
}

// ipvsCounts are the numbers of active and inactive connections of some real servers.
type ipvsCounts struct{ active, inactive uint64 }

// natServers returns the real servers that IPVS reaches with NAT, as ADDRESS:PORT in the kernel's notation.
func natServers() (map[string]bool, ipvsCounts, error) {
	text, err := readIPVSServices()
	servers, counts := parseNATServers(text)
	return servers, counts, err
}

// readIPVSServices returns the kernel's list, in which each virtual service is followed by its real servers.
func readIPVSServices() (string, error) {
	text, err := os.ReadFile("/proc/net/ip_vs")
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(text), err
}

// IsRoutedByIPVS reports whether IPVS may use direct routing or a tunnel for TCP connections to an address. EachIPVS does
// not list those.
func IsRoutedByIPVS(ip netip.Addr) (bool, error) {
	text, err := readIPVSServices()
	return hasRoutedService(text, ip), err
}

// hasRoutedService reads lines such as "TCP  0A4D0164:0050 wlc". A service with a firewall mark may have any address.
func hasRoutedService(text string, ip netip.Addr) bool {
	var isForAddress bool
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		switch {
		case len(fields) < 3:
		case fields[0] != "->":
			address, port, _ := strings.CutLast(fields[1], ":")
			isForAddress = fields[0] == "FWM" || fields[0] == "TCP" && parseIPVSEnd(strings.Trim(address, "[]"), port).Addr() == ip
		case isForAddress && fields[2] != "Masq":
			return true
		}
	}
	return false
}

// parseNATServers reads lines such as "  -> 0A4D020D:0050 Masq WEIGHT ACTIVE INACTIVE".
func parseNATServers(text string) (servers map[string]bool, counts ipvsCounts) {
	servers = map[string]bool{}
	for line := range strings.Lines(text) {
		fields := strings.Fields(line)
		if len(fields) < 6 || fields[0] != "->" || fields[2] != "Masq" {
			continue
		}
		servers[strings.Replace(strings.TrimPrefix(fields[1], "["), "]", "", 1)] = true
		active, _ := strconv.ParseUint(fields[4], 10, 64)
		inactive, _ := strconv.ParseUint(fields[5], 10, 64)
		counts.active += active
		counts.inactive += inactive
	}
	return servers, counts
}

// parseIPVSConnections reads lines such as "TCP CLIENT PORT VIRTUAL PORT SERVER PORT STATE EXPIRES".
func parseIPVSConnections(table io.Reader, servers map[string]bool, visit func(Connection) bool) error {
	lines := bufio.NewScanner(table)
	for n := 0; lines.Scan(); n++ {
		if n > MaxIPVSEntries {
			return ErrTruncated
		}
		fields := strings.Fields(lines.Text())
		if len(fields) < 8 || fields[0] != "TCP" || fields[7] != "ESTABLISHED" {
			continue
		}
		if !servers[fields[5]+":"+fields[6]] && !servers[fields[5]+":0000"] { // port 0 is any port
			continue
		}
		c := Connection{Remote: parseIPVSEnd(fields[1], fields[2]), Local: parseIPVSEnd(fields[3], fields[4])}
		if c.Remote.IsValid() && c.Local.IsValid() && !visit(c) {
			return nil
		}
	}
	return lines.Err()
}

// parseIPVSEnd parses an address and a port in hexadecimal. The result is invalid if the address is.
func parseIPVSEnd(address, port string) netip.AddrPort {
	b, _ := hex.DecodeString(strings.ReplaceAll(address, ":", ""))
	a, _ := netip.AddrFromSlice(b)
	number, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(a, uint16(number))
}
