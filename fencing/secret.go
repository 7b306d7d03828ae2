package fencing

import (
	"strings"

	"haven/config/redact"
)

// isOneLine reports whether a text is a valid parameter value: a newline
// would start another parameter.
func isOneLine(s string) bool { return !strings.ContainsAny(s, "\n\r\x00") }

// fileParam reports whether a parameter names a file whose content is sent
// instead, and under which name: password for password_file. The agent's own
// parameters are sent unchanged. Without metadata only password files are
// recognised.
func fileParam(m *agentMetadata, name string) (string, bool) {
	base, ok := strings.CutSuffix(name, "_file")
	if !ok || base == "" {
		return "", false
	}
	if m == nil {
		return base, base == "password" || base == "passwd"
	}
	_, own := m.param(name)
	return base, !own
}

// sentName returns the name under which an agent gets a parameter; see fileParam.
func sentName(m *agentMetadata, name string) string {
	if base, ok := fileParam(m, name); ok {
		return base
	}
	return name
}

// isSecretParam reports whether a parameter's value must not be shown. Fence agents treat "-" and "_" in a
// name alike, so credentials-file is a path just as credentials_file is.
func isSecretParam(name string) bool {
	return redact.IsSecretKey(strings.ReplaceAll(strings.ToLower(name), "-", "_"))
}
