package ldirectord

import (
	"strings"
	"testing"

	"haven/config"
)

// TestTemplates: a mistake in a line of a template is put down to the template.
func TestTemplates(t *testing.T) {
	for word, text := range map[string]string{
		"{{ weight }}": "virtual=10.0.0.100:80\n    real=10.0.0.21:80 gate {{ weight }}\n",
		"<VIP>":        "virtual=<VIP>:80\n    real=10.0.0.21:80 gate\n",
	} {
		if _, err := Parse("ldirectord.cf", []byte(text), nil); err == nil ||
			!strings.Contains(err.Error(), "a template, in which "+word+" is a placeholder") {
			t.Errorf("%s: %v", word, err)
		}
	}
}

// A check that cannot use its directives falls back to a simpler one, so that the file still loads.
func TestUnusableDirectivesOnlyWarn(t *testing.T) {
	for _, c := range []struct {
		directives string
		check      config.CheckType
		warning    string
	}{
		{`service=radius`, config.CheckPing, "only pinged"},
		{`service=radius secret="c" checktype=3 checkport=1645`, config.CheckPing, "only pinged"},
		{`service=radius login="a" passwd="b"`, config.CheckPing, "only pinged"},
		{`service=ldap request="index.html" receive="OK"`, config.CheckLDAP, "not the DN"},
		{`service=ldaps request="dc=a" receive="a(?!b)"`, config.CheckLDAPS, "RE2"},
		{`service=ftp request="alive" receive="a(?!b)"`, config.CheckFTP, "RE2"},
		{`service=imap passwd="b"`, config.CheckIMAP, "without login"},
	} {
		f := parse(t, "virtual=10.0.0.100:99\n\treal=10.0.0.21:99 gate\n\t"+strings.ReplaceAll(c.directives, " ", "\n\t")+"\n")
		checkDirectors(t, f)
		d := f.Directors[0]
		if got := d.CheckOf(d.Servers[0]).Type; got != c.check || !strings.Contains(f.Warnings.Error(), c.warning) {
			t.Errorf("%s: the check is %s, with the warnings %v", c.directives, got, f.Warnings)
		}
	}
}
