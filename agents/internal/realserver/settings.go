package realserver

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// setting is an ARP sysctl (ip-sysctl in the kernel's documentation). Higher
// values are stricter, so a higher existing value is kept.
type setting struct {
	name    string // all/arp_ignore
	minimum int
	value   int // as read by settingsToRaise
}

var settings = []setting{
	{name: "all/arp_ignore", minimum: 1},
	{name: "all/arp_announce", minimum: 2},
	{name: "lo/arp_ignore", minimum: 1},
	{name: "lo/arp_announce", minimum: 2},
}

// settingsDir shows the network namespace of the thread that opens it.
const settingsDir = "/proc/sys/net/ipv4/conf/"

// sysctl returns the name that sysctl(8) takes.
func (s setting) sysctl() string {
	return "net.ipv4.conf." + strings.ReplaceAll(s.name, "/", ".")
}

func (s setting) read() (int, error) {
	b, err := os.ReadFile(settingsDir + s.name)
	if err != nil {
		return 0, fmt.Errorf("read %s: %w", s.sysctl(), err)
	}
	v, err := strconv.Atoi(strings.TrimSpace(string(b)))
	if err != nil {
		return 0, fmt.Errorf("read %s: %q is not a number", s.sysctl(), strings.TrimSpace(string(b)))
	}
	return v, nil
}

func (s setting) write(v int) error {
	err := os.WriteFile(settingsDir+s.name, []byte(strconv.Itoa(v)), 0)
	switch {
	case errors.Is(err, unix.EROFS):
		return fmt.Errorf("set %s = %d: %w: this is a container; set it for the container from outside",
			s.sysctl(), v, unix.EROFS)
	case err != nil:
		return explainPermission(fmt.Errorf("set %s = %d: %w", s.sysctl(), v, err))
	}
	return nil
}

// settingsToRaise returns the settings that are too low to hide an address on lo from
// ARP.
func settingsToRaise() ([]setting, error) {
	var all []setting
	for _, s := range settings {
		v, err := s.read()
		if err != nil {
			return nil, err
		}
		s.value = v
		if v < s.minimum {
			all = append(all, s)
		}
	}
	return all, nil
}
