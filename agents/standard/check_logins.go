package standard

import (
	"fmt"
	"slices"

	"haven/config"
	"haven/config/haventoml"
	"haven/problem"
)

// protectCheckLogins makes each check verify another host before it sends a password there, unless the file says
// otherwise. A check whose protocol has no TLS is refused.
//
// A check that the active configuration runs without verification stays as it is, with a warning: its servers would
// otherwise count as down. That is also why the default is not a part of the file's digest.
func (s Source) protectCheckLogins(l *haventoml.Loaded) (errs, warnings problem.List) {
	for _, use := range l.Cluster.AllChecks() {
		if !isExposed(use) {
			continue
		}
		hasTLS := slices.Contains(config.TLSCheckTypes, use.Type)
		p := problem.Problem{
			Place:    l.At(use.Path...),
			Headline: use.Name + " would send its password to a server that has not proved its identity",
			Fix:      exposedLoginFix(use.Type),
		}
		if s.runsExposed(use) {
			warnings = append(warnings, p)
			continue
		}
		use.Verify = true // without TLS, the probe then fails
		switch {
		case hasTLS:
		case s.Lenient:
			p.Headline += ", so it fails"
			warnings = append(warnings, p)
		default:
			errs = append(errs, p)
		}
	}
	return errs, warnings
}

// isExposed reports whether a check sends a password to an unverified server, although nobody has asked for that.
func isExposed(use config.CheckUse) bool { return use.IsRemoteLogin && !use.Verify && !use.Unverified }

// runsExposed reports whether the active configuration has this check, and exposes its password.
func (s Source) runsExposed(use config.CheckUse) bool {
	return s.Active != nil && slices.ContainsFunc(s.Active.AllChecks(), func(active config.CheckUse) bool {
		return active.Name == use.Name && active.Type == use.Type && isExposed(active)
	})
}

func exposedLoginFix(kind config.CheckType) string {
	const accept = "; or set verify = false to accept the risk"
	switch {
	case slices.Contains(config.TLSCheckTypes, kind):
		return "set verify = true, with ca for a self-signed certificate" + accept
	case slices.Contains(config.TLSCheckTypes, kind+"s"):
		return fmt.Sprintf(`use type = "%ss"`, kind) + accept
	}
	return "remove the login, because this type of check has no TLS" + accept
}
