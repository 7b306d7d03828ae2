package checks

import (
	"slices"

	"haven/config"
	"haven/internal/diag"
)

// password returns the check's password. The password is read for each probe, so a change needs no reload.
func password(c config.HealthCheck) (string, error) {
	if c.Verify && !slices.Contains(config.TLSCheckTypes, c.Type) {
		return "", diag.New("password not sent: this type of check cannot verify the server; set verify = false to accept the risk")
	}
	return secretOf(c.Password, c.PasswordFile)
}

// secretOf returns the content of file if that is set, and text otherwise.
func secretOf(text, file string) (string, error) {
	if file == "" {
		return text, nil
	}
	s, err := config.ReadSecret(file)
	if err != nil {
		return "", diag.Errorf("request not sent: cannot read the secret: %w", err)
	}
	return s, nil
}
