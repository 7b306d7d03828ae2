package ldirectord

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"haven/config"
)

// InMaintenance reports whether one of files, the names in MaintenanceDir, refers to the server. A
// name is the server's address, or its host name in ldirectord.cf (full or up to the first dot),
// with an optional :PORT. The caller should treat such a server as down at once.
func (f *File) InMaintenance(d config.Director, s config.RealServer, files []string) bool {
	addr := s.Address.Addr()
	port := s.Address.Port()
	if port == 0 && len(d.Virtual) > 0 {
		port = d.Virtual[0].Address.Port()
	}
	hosts := []string{addr.String()}
	if addr.Is6() {
		hosts = append(hosts, "["+addr.String()+"]")
	}
	for _, name := range f.names[addr] {
		hosts = append(hosts, name)
		if short, _, ok := strings.Cut(name, "."); ok {
			hosts = append(hosts, short)
		}
	}
	return slices.ContainsFunc(files, func(file string) bool {
		file = strings.ToLower(file)
		if a, err := netip.ParseAddrPort(file); err == nil {
			return a == netip.AddrPortFrom(addr, port)
		}
		if slices.Contains(hosts, file) {
			return true
		}
		host, text, ok := strings.Cut(file, ":")
		n, err := strconv.ParseUint(text, 10, 16)
		return ok && err == nil && uint16(n) == port && slices.Contains(hosts, host)
	})
}
