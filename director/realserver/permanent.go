package realserver

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Formats lists the formats that Permanent supports.
var Formats = []string{"systemd", "networkd", "ifupdown", "sysctl"}

// Permanent returns configuration files that make a machine outside the
// cluster a real server at every boot, without Haven. Comments in the text
// name the files. It fails if form is not in Formats, or is "sysctl" without an
// IPv4 address.
func Permanent(form string, addrs []netip.Addr) (string, error) {
	hasIPv4 := slices.ContainsFunc(addrs, netip.Addr.Is4)
	switch form {
	case "systemd":
		return systemd(addrs, hasIPv4), nil
	case "networkd":
		return networkd(addrs, hasIPv4), nil
	case "ifupdown":
		return ifupdown(addrs, hasIPv4), nil
	case "sysctl":
		if !hasIPv4 {
			return "", fmt.Errorf("print sysctl: IPv6 needs no settings: neighbour discovery answers only for the interface that was asked")
		}
		return sysctls(), nil
	default:
		return "", fmt.Errorf("print %q: expected one of %s", form, strings.Join(Formats, ", "))
	}
}

func systemd(addrs []netip.Addr, hasIPv4 bool) string {
	var b strings.Builder
	b.WriteString("# /etc/systemd/system/realserver.service\n# then: systemctl daemon-reload && systemctl enable --now realserver\n")
	b.WriteString("[Unit]\nDescription=IPVS virtual IP on lo, without ARP\nAfter=systemd-sysctl.service\nBefore=network.target\n\n" +
		"[Service]\nType=oneshot\nRemainAfterExit=yes\n")
	if hasIPv4 { // before the address is there
		for _, s := range settings {
			fmt.Fprintf(&b, "ExecStart=/sbin/sysctl -w %s=%d\n", s.sysctl(), s.minimum)
		}
	}
	for _, a := range addrs {
		fmt.Fprintf(&b, "ExecStart=/sbin/ip address replace %s\n", onLo(a))
	}
	for _, a := range addrs {
		fmt.Fprintf(&b, "ExecStop=-/sbin/ip address del %s dev lo\n", prefix(a))
	}
	b.WriteString("\n[Install]\nWantedBy=multi-user.target\n")
	return b.String()
}

func networkd(addrs []netip.Addr, hasIPv4 bool) string {
	var b strings.Builder
	b.WriteString("# /etc/systemd/network/10-realserver.network\n# then: networkctl reload\n[Match]\nName=lo\n")
	for _, a := range addrs {
		fmt.Fprintf(&b, "\n[Address]\nAddress=%s\n", prefix(a))
		if a.Is4() {
			b.WriteString("Scope=host\n")
		} else {
			b.WriteString("DuplicateAddressDetection=none\nPreferredLifetime=0\n")
		}
	}
	if hasIPv4 {
		b.WriteString("\n" + sysctls())
	}
	return b.String()
}

func ifupdown(addrs []netip.Addr, hasIPv4 bool) string {
	var b strings.Builder
	b.WriteString("# /etc/network/interfaces.d/realserver\n# then, once: ")
	var now []string
	if hasIPv4 {
		set := "sysctl -w"
		for _, s := range settings {
			set += fmt.Sprintf(" %s=%d", s.sysctl(), s.minimum)
		}
		now = append(now, set)
	}
	for _, a := range addrs {
		now = append(now, "ip address replace "+onLo(a))
	}
	b.WriteString(strings.Join(now, " && ") + "\n")
	for _, family := range []string{"inet", "inet6"} {
		var mine []netip.Addr
		for _, a := range addrs {
			if a.Is4() == (family == "inet") {
				mine = append(mine, a)
			}
		}
		if len(mine) == 0 {
			continue
		}
		fmt.Fprintf(&b, "iface lo %s manual\n", family)
		if family == "inet" {
			for _, s := range settings {
				fmt.Fprintf(&b, "    pre-up sysctl -w %s=%d\n", s.sysctl(), s.minimum)
			}
		}
		for _, a := range mine {
			fmt.Fprintf(&b, "    up ip address replace %s\n", onLo(a))
		}
		for _, a := range mine {
			fmt.Fprintf(&b, "    down ip address del %s dev lo || true\n", prefix(a))
		}
	}
	return b.String()
}

// onLo returns the ip(8) arguments that add an address the way Host does.
func onLo(a netip.Addr) string {
	if a.Is4() {
		return prefix(a).String() + " dev lo scope host"
	}
	return prefix(a).String() + " dev lo nodad preferred_lft 0"
}

func sysctls() string {
	var b strings.Builder
	b.WriteString("# /etc/sysctl.d/90-realserver.conf\n# then: sysctl -p /etc/sysctl.d/90-realserver.conf, before the address is on lo\n")
	for _, s := range settings {
		fmt.Fprintf(&b, "%s = %d\n", s.sysctl(), s.minimum)
	}
	return b.String()
}
