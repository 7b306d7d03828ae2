package crm

// Fixes returns the advice of all rules.
func Fixes() (fixes []string) {
	for _, r := range rules {
		fixes = append(fixes, r.fix)
	}
	return fixes
}

// Patterns returns the pattern of each rule that runs a command.
func Patterns() (lines []string) {
	for _, r := range rules {
		if r.why == "" {
			lines = append(lines, r.typed)
		}
	}
	return lines
}

// Rewrite applies only the rule that has the pattern, and reports whether it has matched.
func Rewrite(pattern string, words []string) ([]string, bool) {
	for _, r := range rules {
		if rest, ok := r.match(words); ok && r.typed == pattern {
			return r.rewrite(words, rest), true
		}
	}
	return nil, false
}
