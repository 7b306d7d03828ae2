package fencing

import "strings"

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

// secretName reports whether a parameter's value must not be shown.
func secretName(name string) bool {
	name = strings.ToLower(name)
	if strings.HasSuffix(name, "_script") || strings.HasSuffix(name, "_file") {
		return false // a path
	}
	for _, s := range []string{"passw", "secret", "token", "apikey", "api_key", "community"} {
		if strings.Contains(name, s) {
			return true
		}
	}
	return false
}
