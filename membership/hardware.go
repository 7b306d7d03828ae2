package membership

import (
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"haven/cluster/api"
	"haven/config"
	"haven/internal/network"
)

// hardwareTimeout bounds Hardware: the kernel lists no addresses while another program holds its
// network lock.
const hardwareTimeout = 5 * time.Second

// Hardware identifies the machine that this node runs on: by the system UUID of SMBIOS, and by the
// MAC address of the interface that has the node's first address. Whatever is missing, may change
// at a reboot, or cannot be read within five seconds stays empty.
func Hardware(node config.Node) api.Hardware {
	h := api.Hardware{UUID: readAttribute("/sys/class/dmi/id/product_uuid")}
	if len(node.Addresses) == 0 {
		return h
	}
	found := make(chan string, 1)
	go func() { found <- stableMAC(interfaceWith(node.Addresses[0])) }()
	select {
	case h.Address = <-found:
	case <-time.After(hardwareTimeout):
	}
	return h
}

// interfaceWith returns the directory in sysfs of the interface that has an address, or "".
func interfaceWith(address string) string {
	ip, _ := netip.ParseAddr(address) // no interface has the zero address
	if v, err := network.Current(); err == nil {
		for _, i := range v.InterfacesWith(ip) {
			if !i.Loopback() {
				return filepath.Join("/sys/class/net", i.Name)
			}
		}
	}
	return ""
}

// stableMAC returns an interface's MAC address if it is permanent or configured. It returns "" for
// one that is random or taken from another interface (addr_assign_type in sysfs-class-net).
func stableMAC(dir string) string {
	const permanent, configured = "0", "3"
	if dir == "" {
		return ""
	}
	kind := readAttribute(filepath.Join(dir, "addr_assign_type"))
	if kind != permanent && kind != configured {
		return ""
	}
	return readAttribute(filepath.Join(dir, "address"))
}

func readAttribute(path string) string {
	b, _ := os.ReadFile(path) // unreadable means unknown
	return strings.TrimSpace(string(b))
}
