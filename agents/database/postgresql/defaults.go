package postgresql

import (
	"context"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// The defaults in the files, or of a role or database, are meant for the applications, but apply to every session
// (PostgreSQL, "Client Connection Defaults"). Haven overrides those that change what its statements do.

// clientSettings are for every connection. Any user may set them, in every supported version.
var clientSettings = map[string]string{
	"default_transaction_isolation":       "read committed", // a standby refuses every serializable query
	"default_transaction_read_only":       "off",
	"default_transaction_deferrable":      "off",
	"statement_timeout":                   "0",
	"lock_timeout":                        "0",
	"idle_in_transaction_session_timeout": "0",
	"exit_on_error":                       "off",
	"role":                                "none",
	"search_path":                         "pg_catalog",
	"local_preload_libraries":             "",
	"client_encoding":                     "SQL_ASCII", // no conversion: paths are bytes
	"standard_conforming_strings":         "on",
	"bytea_output":                        "hex",
	"DateStyle":                           "ISO",
}

// superuserSettings are added for the local server. Haven's statements wait for no replica.
var superuserSettings = map[string]string{
	"synchronous_commit":        "local",
	"log_statement":             "none",
	"session_preload_libraries": "",
}

// newerTimeouts returns the timeouts of a major version that older versions lack. An older server would refuse a login
// that names such a timeout.
func newerTimeouts(major int) (names []string) {
	if major >= 14 {
		names = append(names, "idle_session_timeout")
	}
	if major >= 17 {
		names = append(names, "transaction_timeout")
	}
	return names
}

// disableNewerTimeouts completes clientSettings once the server's version is known. The session must accept SQL.
func (c *session) disableNewerTimeouts(ctx context.Context) error {
	version := c.conn.ParameterStatus("server_version") // such as "17.2 (Debian 17.2-1)" or "18beta1"
	suffix := strings.TrimLeft(version, "0123456789")
	major, _ := strconv.Atoi(strings.TrimSuffix(version, suffix))
	var statements string
	for _, name := range newerTimeouts(major) {
		statements += "set " + name + " = 0;"
	}
	if statements == "" {
		return nil
	}
	_, err := c.rows(ctx, statements)
	return err
}

// clientOptions returns the PGOPTIONS for a program that connects to a server of this major version; 0 if unknown.
func clientOptions(major int) string {
	var options []string
	for _, name := range slices.Sorted(maps.Keys(clientSettings)) {
		options = append(options, "-c "+name+"="+strings.ReplaceAll(clientSettings[name], " ", `\ `))
	}
	for _, name := range newerTimeouts(major) {
		options = append(options, "-c "+name+"=0")
	}
	return strings.Join(options, " ")
}
