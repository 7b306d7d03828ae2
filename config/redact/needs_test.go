package redact

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// A pattern that is skipped although it would match leaks a password.
func TestEveryMatchHasAWordThatThePatternNeeds(t *testing.T) {
	keys := strings.Fields(`Authorization Cookie X-Api-Key x-auth Bearer PGPASSWORD MYSQL_PWD db-pwd API_KEY accessKey pass
		Token community REDISCLI_AUTH --auth --user -U -p -a -P -w -c IDENTIFIED+BY https://me send expect match user command
		exec server_up start exec::/bin/x login UserName`)
	programs := []string{"", "sshpass ", "mongosh ", "fence_apc ", "valkey-cli ", "sqlcmd ", "mosquitto_pub ", "ldapsearch ", "snmpget "}
	joints := []string{"", " ", "=", " = ", ":", `":`, "::", `","`}
	values := []string{"x", `"x y"`, "me:x", "x@host", `["a", "b"]`}
	random := rand.New(rand.NewPCG(1, 1))
	pick := func(from []string) string { return from[random.IntN(len(from))] }

	matched := map[string]bool{}
	check := func(pattern string, matches, tried bool, text string) {
		matched[pattern] = matched[pattern] || matches
		if matches && !tried {
			t.Errorf("%q would not be tried on %q", pattern, text)
		}
	}
	for range 10000 {
		text := pick(programs) + strings.ReplaceAll(pick(keys), "+", " ") + pick(joints) + pick(values)
		lower := strings.ToLower(text)
		for _, p := range passwordPatterns {
			check(p.String(), p.MatchString(text), containsAny(lower, p.needs), text)
		}
		for _, p := range contextPatterns {
			check(p.find.String(), p.find.MatchString(text), containsAny(text, p.needs), text)
		}
		check(namedSecret.String(), namedSecret.MatchString(text), containsAny(lower, secretsAndLogins), text)
		check(secretAssignment.String(), secretAssignment.MatchString(text), containsAny(lower, allWords), text)
		check(secretKeyPattern.String(), secretKeyPattern.MatchString(text), containsAny(lower, allWords), text)
	}
	for pattern, hasMatched := range matched {
		if !hasMatched {
			t.Errorf("no text has matched %q: add its words to this test", pattern)
		}
	}
}
