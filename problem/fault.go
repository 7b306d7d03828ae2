package problem

import (
	"crypto/sha256"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"unicode"
)

// Identity says what tells apart the faults that have one Key. An acknowledgement covers only the faults that it was
// given for.
type Identity int

// The identities. The zero value is the strictest, so that a new code hides nothing by accident.
const (
	ByText    Identity = iota // the headline and each cause
	ByCause                   // each cause; the headline also counts other problems
	BySubject                 // the key is one fault; its texts vary with time, or with the node that is asked
)

// Faults returns a Fingerprint for each statement of the problem that its code's Identity includes. The Output is never
// included, because not everybody who rates a status may see it.
func (p Problem) Faults() (faults []string) {
	p = p.Fit()
	identity := p.Code.Kind().Identity
	if identity == BySubject {
		return nil
	}
	if identity == ByText {
		faults = append(faults, Fingerprint(p.Headline))
	}
	for cause := range strings.Lines(p.Cause) {
		faults = append(faults, Fingerprint(cause))
	}
	return faults
}

var (
	// measureWords belong to a date or a size.
	measureWords = strings.Fields("Mon Tue Wed Thu Fri Sat Sun Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec AM PM B KiB MiB GiB TiB kB MB GB")
	// labelWords precede a number that names something, instead of measuring it.
	labelWords = []string{"code", "status", "signal", "port", "HTTP"}
)

// Fingerprint returns a short digest of a message that stays the same when the same fault is described again: it ignores
// punctuation, times, process IDs and other figures. Names, paths and addresses count. The digest is too short to reveal
// a secret in the message.
func Fingerprint(message string) string {
	isSeparator := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("./_-", r)
	}
	var kept []string
	previous := ""
	for _, word := range strings.FieldsFunc(message, isSeparator) {
		if !isFigure(word) || slices.Contains(labelWords, previous) {
			kept = append(kept, word)
		}
		previous = word
	}
	return fmt.Sprintf("%.3x", sha256.Sum256([]byte(strings.Join(kept, " "))))
}

func isFigure(word string) bool {
	host, _, _ := strings.Cut(word, "/")
	if _, err := netip.ParseAddr(host); err == nil {
		return false
	}
	return unicode.IsDigit(rune(word[0])) || slices.Contains(measureWords, word)
}
