package config

import (
	"fmt"
	"slices"
)

// SendsPassword reports whether the check would reveal a password to whichever server answers. RADIUS encrypts the
// password with the shared secret, and the password of an anonymous FTP login is no secret.
func (c *HealthCheck) SendsPassword() bool {
	isAnonymous := c.Type == CheckFTP && c.Login == "anonymous"
	return (c.Password != "" || c.PasswordFile != "") && c.Type != CheckRadius && !isAnonymous
}

// CheckUse is one check of a configuration.
type CheckUse struct {
	*HealthCheck
	Name string   // for messages: the check of director "www"
	Path []string // the table of haven.toml that has the check
	// IsRemoteLogin means that the check sends a password, and may probe another host.
	IsRemoteLogin bool
}

// AllChecks returns the checks of the resources and directors, and those with a name. They point into c.
func (c *Cluster) AllChecks() (all []CheckUse) {
	add := func(check *HealthCheck, isRemote bool, name string, path ...string) {
		isRemoteLogin := isRemote && !check.Address.IsLoopback() && check.SendsPassword()
		all = append(all, CheckUse{HealthCheck: check, Name: name, Path: path, IsRemoteLogin: isRemoteLogin})
	}
	for i := range c.Checks {
		s := &c.Checks[i]
		add(&s.HealthCheck, s.Address.IsValid(), fmt.Sprintf("check %q", s.Name), "checks", s.Name)
	}
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.Check != nil {
				add(&r.Check.HealthCheck, g.isElsewhere(r.Check), fmt.Sprintf("the check of resource %q", r.Name), "resources", r.Name, "check")
			}
		}
	}
	for i := range c.Directors {
		d := &c.Directors[i]
		name := fmt.Sprintf("the check of director %q", d.Name)
		add(&d.Check, true, name, "ipvs", d.Name, "check")
		for _, s := range d.Servers {
			if s.Check != nil {
				add(s.Check, true, name, "ipvs", d.Name, "servers")
			}
		}
	}
	return all
}

// isElsewhere reports whether a resource's check has an address other than the group's own.
func (g *Group) isElsewhere(check *ResourceCheck) bool {
	return check.Address.IsValid() && !slices.ContainsFunc(g.Resources, func(r Resource) bool {
		own, _ := r.ServiceAddress()
		return own == check.Address
	})
}
