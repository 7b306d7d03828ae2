package nfs

import (
	"net/netip"
	"slices"

	"haven/config"
	"haven/internal/diag"
)

// exportfs lists some addresses and networks that rpc.mountd never matches. Such entries are not syntax errors, because
// a configuration that has one must still load, and serve its other clients.

// halves has a replacement for each network of all addresses. nfs-utils computes a wrong mask for the prefix length 0.
// The client * is no replacement, because it would admit the other address family too.
var halves = map[netip.Prefix][]string{
	netip.MustParsePrefix("0.0.0.0/0"): {"0.0.0.0/1", "128.0.0.0/1"},
	netip.MustParsePrefix("::/0"):      {"::/1", "8000::/1"},
}

// effectiveExports returns the exports of a server in the form that nfs-utils needs. The halves come last: a client
// gets the options of the first network that contains the client (exports(5)), and those of a smaller network must
// prevail.
func effectiveExports(r config.Resource) []config.Export {
	var list, last []config.Export
	for _, e := range r.Exports() {
		var kept []string
		for _, client := range e.Clients {
			network, _ := networkOf(client)
			replacements := halves[network]
			if replacements == nil {
				kept = append(kept, client)
			}
			for _, half := range replacements {
				last = append(last, config.Export{Directory: e.Directory, Clients: []string{half}, Options: e.Options})
			}
		}
		e.Clients = kept
		list = append(list, e)
	}
	for _, half := range last {
		isSame := func(e config.Export) bool {
			return e.Directory == half.Directory && slices.Contains(e.Clients, half.Clients[0])
		}
		if !slices.ContainsFunc(list, isSame) { // exportfs refuses duplicates
			list = append(list, half)
		}
	}
	return list
}

// checkNetworks returns an error for the first address or network in the exports that does not admit the clients that
// it seems to name.
func checkNetworks(list ...config.Export) error {
	for _, e := range list {
		for _, client := range e.Clients {
			network, isNetwork := networkOf(client)
			advice := adviceOnNetwork(network)
			if isNetwork && advice != "" {
				return diag.Errorf("the export of %s to %s does not work: %s", e.Directory, client, advice)
			}
		}
	}
	return nil
}

// adviceOnNetwork says what to write in place of a network that does not work. It returns "" for any other.
func adviceOnNetwork(network netip.Prefix) diag.Own {
	const thisNetworkBits = 8 // no host has an address in 0.0.0.0/8; see RFC 1122, 3.2.1.3
	address := network.Addr()
	isBroadcast := address == netip.MustParseAddr("255.255.255.255")
	switch {
	case address.Is4In6():
		return "the server sees IPv4 clients under their IPv4 addresses, so write it without ::ffff:"
	case network.Bits() == 0 && !address.IsUnspecified():
		return "give the network's prefix length, or write * for all clients"
	case address.IsUnspecified() && network.Bits() >= thisNetworkBits, address.IsMulticast(), isBroadcast:
		return "no client has such an address; name the clients' network, or write * for all clients"
	}
	return ""
}
