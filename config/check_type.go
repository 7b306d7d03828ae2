package config

import "slices"

// CheckType is a protocol that a server is probed with.
type CheckType string

// The types of checks; docs/reference/checks.md describes them.
const (
	CheckTCP       CheckType = "tcp"
	CheckUDP       CheckType = "udp"
	CheckPing      CheckType = "ping"
	CheckHTTP      CheckType = "http"
	CheckHTTPS     CheckType = "https"
	CheckDNS       CheckType = "dns"
	CheckSMTP      CheckType = "smtp"
	CheckFTP       CheckType = "ftp"
	CheckIMAP      CheckType = "imap"
	CheckIMAPS     CheckType = "imaps"
	CheckPOP       CheckType = "pop"
	CheckPOPS      CheckType = "pops"
	CheckNNTP      CheckType = "nntp"
	CheckLDAP      CheckType = "ldap"
	CheckLDAPS     CheckType = "ldaps"
	CheckMySQL     CheckType = "mysql"
	CheckPgSQL     CheckType = "pgsql"
	CheckRedis     CheckType = "redis"
	CheckRadius    CheckType = "radius"
	CheckSIP       CheckType = "sip"
	CheckSimpleTCP CheckType = "simpletcp"
	CheckExec      CheckType = "exec"
	CheckOn        CheckType = "on"  // always up
	CheckOff       CheckType = "off" // always down
)

// checkTypeRow is what the configuration knows of a type of check. Package checks has the type's probe.
type checkTypeRow struct {
	name     CheckType
	protocol string // "tcp" or "udp"; empty if the probe goes to no port
	port     uint16 // the well-known port; zero if there is none
	// keys are the type's keys in haven.toml, besides commonCheckKeys. A type has no key that its row does not list.
	keys keySets
	// request says what the key send holds, for a type that gets no reply to compare without that key.
	request string
	// isImplicitTLS means that a connection begins with the TLS handshake.
	isImplicitTLS bool
	// inspectsNode means that the probe looks at this node, and contacts no server.
	inspectsNode bool
}

type keySets [][]string

// Keys that several types of checks share.
var (
	commonCheckKeys = []string{"type", "interval", "timeout", "fall", "rise"}

	retryKeys  = []string{"retry", "retry_delay"}
	portKeys   = slices.Concat(retryKeys, []string{"address", "source", "port"})
	streamKeys = slices.Concat(portKeys, []string{"connects"})
	loginKeys  = []string{"login", "password", "password_file"}
	tlsKeys    = []string{"verify", "server_name", "ca"}
	replyKeys  = []string{"expect", "match"}
	queryKeys  = slices.Concat(replyKeys, []string{"send"})
	httpKeys   = slices.Concat(replyKeys, []string{"path", "host", "method", "status", "digest", "redirects", "proxy", "also"})
)

// checkTypeRows has a row for each type of check, in the order in which messages list them.
var checkTypeRows = []checkTypeRow{
	{name: CheckTCP, protocol: "tcp", keys: keySets{portKeys}},
	{name: CheckUDP, protocol: "udp", keys: keySets{portKeys, queryKeys}},
	{name: CheckPing, keys: keySets{retryKeys, {"address", "addresses", "source"}}},
	{name: CheckHTTP, protocol: "tcp", port: 80, keys: keySets{streamKeys, httpKeys}},
	{name: CheckHTTPS, protocol: "tcp", port: 443, keys: keySets{streamKeys, httpKeys, tlsKeys}}, // its probe starts TLS, perhaps through a proxy
	{name: CheckDNS, protocol: "udp", port: 53, keys: keySets{streamKeys, queryKeys, {"record"}}},
	{name: CheckSMTP, protocol: "tcp", port: 25, keys: keySets{streamKeys, {"host"}}},
	{name: CheckFTP, protocol: "tcp", port: 21, keys: keySets{streamKeys, loginKeys, queryKeys}, request: "the file to fetch"},
	{name: CheckIMAP, protocol: "tcp", port: 143, keys: keySets{streamKeys, loginKeys}},
	{name: CheckIMAPS, protocol: "tcp", port: 993, keys: keySets{streamKeys, loginKeys, tlsKeys}, isImplicitTLS: true},
	{name: CheckPOP, protocol: "tcp", port: 110, keys: keySets{streamKeys, loginKeys}},
	{name: CheckPOPS, protocol: "tcp", port: 995, keys: keySets{streamKeys, loginKeys, tlsKeys}, isImplicitTLS: true},
	{name: CheckNNTP, protocol: "tcp", port: 119, keys: keySets{streamKeys, loginKeys}},
	{name: CheckLDAP, protocol: "tcp", port: 389, keys: keySets{streamKeys, loginKeys, queryKeys}, request: "the DN of an entry"},
	{
		name: CheckLDAPS, protocol: "tcp", port: 636, keys: keySets{streamKeys, loginKeys, queryKeys, tlsKeys}, request: "the DN of an entry",
		isImplicitTLS: true,
	},
	{name: CheckMySQL, protocol: "tcp", port: 3306, keys: keySets{streamKeys, loginKeys, queryKeys, tlsKeys, {"database", "behind"}}, request: "the query"},
	{name: CheckPgSQL, protocol: "tcp", port: 5432, keys: keySets{streamKeys, loginKeys, queryKeys, tlsKeys, {"database"}}, request: "the query"},
	{name: CheckRedis, protocol: "tcp", port: 6379, keys: keySets{streamKeys, loginKeys, queryKeys}, request: "the command"},
	{name: CheckRadius, protocol: "udp", port: 1812, keys: keySets{portKeys, loginKeys, replyKeys, {"secret", "secret_file"}}},
	{name: CheckSIP, protocol: "udp", port: 5060, keys: keySets{streamKeys, queryKeys, {"host", "login"}}},
	{name: CheckSimpleTCP, protocol: "tcp", keys: keySets{streamKeys, queryKeys}},
	{name: CheckExec, keys: keySets{retryKeys, {"address", "port", "command", "convention", "user", "daemonizes"}}},
	{name: CheckOn, keys: keySets{}},
	{name: CheckOff, keys: keySets{}},

	{name: CheckUnit, inspectsNode: true, keys: keySets{retryKeys}},
	{name: CheckProcess, inspectsNode: true, keys: keySets{retryKeys}},
	{name: CheckInterface, inspectsNode: true, keys: keySets{retryKeys}},
	{name: CheckRoute, inspectsNode: true, keys: keySets{retryKeys}},
	{name: CheckFile, inspectsNode: true, keys: keySets{retryKeys}},
	{name: CheckReplica, inspectsNode: true, keys: keySets{retryKeys, {"behind"}}},
}

var (
	// CheckTypes lists the types that a director's check may have.
	CheckTypes = selectCheckTypes(func(r checkTypeRow) bool { return !r.inspectsNode })
	// NodeCheckTypes lists the types that inspect the node itself. A director cannot use them.
	NodeCheckTypes = selectCheckTypes(func(r checkTypeRow) bool { return r.inspectsNode })
	// TLSCheckTypes are the types of checks that can verify their server.
	TLSCheckTypes = CheckTypesWithKey("verify")
)

// CheckTypesWithKey returns the types of checks that have a key of haven.toml.
func CheckTypesWithKey(key string) []CheckType {
	return selectCheckTypes(func(r checkTypeRow) bool { return r.name.HasKey(key) })
}

func selectCheckTypes(isWanted func(checkTypeRow) bool) (types []CheckType) {
	for _, r := range checkTypeRows {
		if isWanted(r) {
			types = append(types, r.name)
		}
	}
	return types
}

// row returns the type's row, or the zero value for an unknown type.
func (t CheckType) row() checkTypeRow {
	for _, r := range checkTypeRows {
		if r.name == t {
			return r
		}
	}
	return checkTypeRow{}
}

// HasKey reports whether a check of this type may have a key in haven.toml.
func (t CheckType) HasKey(key string) bool {
	listsKey := func(keys []string) bool { return slices.Contains(keys, key) }
	return listsKey(commonCheckKeys) || slices.ContainsFunc(t.row().keys, listsKey)
}

// NeedsPort reports whether the type's probe goes to a port.
func (t CheckType) NeedsPort() bool { return t.row().protocol != "" }

// Port returns the type's well-known port, or 0. It is probed if neither the server nor its check
// has a port, as with a firewall mark.
func (t CheckType) Port() uint16 { return t.row().port }

// IsImplicitTLS reports whether the TLS handshake comes before anything that the type's probe sends or reads.
func (t CheckType) IsImplicitTLS() bool { return t.row().isImplicitTLS }

// Request says what the key send holds, such as "the query". It is empty unless the keys expect and match need that key.
func (t CheckType) Request() string { return t.row().request }
