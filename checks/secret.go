package checks

import (
	"haven/config"
	"haven/internal/diag"
)

// password returns the check's password. It is read for each probe, so a
// change needs no reload.
func password(c config.HealthCheck) (string, error) {
	if c.PasswordFile == "" {
		return c.Password, nil
	}
	s, err := config.ReadSecret(c.PasswordFile)
	if err != nil {
		return "", diag.Errorf("request not sent: cannot read the secret: %w", err)
	}
	return s, nil
}
