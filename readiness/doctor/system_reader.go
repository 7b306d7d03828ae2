package doctor

import (
	"context"
	"net/netip"
	"os"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"haven/internal/network"
)

// systemReader asks systemd and the kernel what no file tells. The results omit whatever cannot be determined.
type systemReader interface {
	// units returns those of the services that are loaded, by the given names, which lack .service.
	units(ctx context.Context, names []string) map[string]unit
	// deviceTo returns the interface by which packets to an address leave, or "".
	deviceTo(address netip.Addr) string
	// routesFrom returns the IPv4 routes of the main table that have one of these source addresses, without those of
	// routing daemons and DHCP clients.
	routesFrom(sources []netip.Addr) []route
}

// unit holds the properties of a systemd service (org.freedesktop.systemd1(5)). The zero value is one that is not loaded.
type unit struct {
	isLoaded         bool
	activeState      string
	fileState        string // UnitFileState
	fragmentPath     string
	user             string
	workingDirectory string
	after            []string
	restarts         int
	execStart        []execCommand
}

// execCommand is one ExecStart= of a service.
type execCommand struct {
	path string
	argv []string
}

func (u unit) active() bool  { return u.activeState == "active" || u.activeState == "activating" }
func (u unit) enabled() bool { return strings.HasPrefix(u.fileState, "enabled") }

// route is a route with the name of its interface.
type route struct {
	network.Route
	device string
}

// localSystem is the systemReader of this machine.
type localSystem struct{}

func (localSystem) units(ctx context.Context, names []string) map[string]unit {
	if _, err := os.Stat("/run/systemd/system"); err != nil { // sd_booted(3)
		return nil
	}
	conn, err := dbus.NewWithContext(ctx)
	if err != nil {
		return nil
	}
	defer conn.Close()

	units := map[string]unit{}
	for _, name := range names {
		// Most of the names are not units. A unit has several hundred properties, so first ask whether the unit exists.
		listed, err := conn.ListUnitsByNamesContext(ctx, []string{name + ".service"})
		if err != nil || len(listed) != 1 || listed[0].LoadState != "loaded" {
			continue
		}
		if properties, err := conn.GetAllPropertiesContext(ctx, listed[0].Name); err == nil {
			units[name] = parseUnit(properties)
		}
	}
	return units
}

// parseUnit reads the properties of a loaded service.
func parseUnit(properties map[string]any) unit {
	text := func(name string) string {
		s, _ := properties[name].(string)
		return s
	}
	number := func(name string) int {
		n, _ := properties[name].(uint32)
		return int(n)
	}
	u := unit{
		isLoaded:         true,
		activeState:      text("ActiveState"),
		fileState:        text("UnitFileState"),
		fragmentPath:     text("FragmentPath"),
		user:             text("User"),
		workingDirectory: text("WorkingDirectory"),
		restarts:         number("NRestarts"),
	}
	u.after, _ = properties["After"].([]string)
	commands, _ := properties["ExecStart"].([][]any) // a(sasbttttuii)
	for _, fields := range commands {
		if len(fields) >= 2 {
			path, _ := fields[0].(string)
			argv, _ := fields[1].([]string)
			u.execStart = append(u.execStart, execCommand{path, argv})
		}
	}
	return u
}

func (localSystem) deviceTo(address netip.Addr) string {
	v, err := network.Shared()
	if err != nil {
		return ""
	}
	return v.InterfaceTo(address)
}

func (localSystem) routesFrom(sources []netip.Addr) (all []route) {
	v, err := network.Shared()
	if err != nil {
		return nil
	}
	names := map[int]string{}
	for _, i := range v.Interfaces() {
		names[i.Index] = i.Name
	}
	for _, protocol := range []uint8{unix.RTPROT_KERNEL, unix.RTPROT_BOOT, unix.RTPROT_STATIC} {
		found, _ := network.MainRoutesFrom(protocol, sources) // after an error there are none
		for _, r := range found {
			all = append(all, route{r, names[r.Index]})
		}
	}
	return all
}
