package simulation

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Invariants lists the names of all invariants. rules.go says what each one demands.
var Invariants = []string{
	"I1", "I2", "I4", "I5", "I6", "I7", "I12", "I14", "I16", "I19", "I21", "I22", "I23", "I24", "I26", "I28", "I29", "I30",
	"I31", "I32", "I34", "I35", "I40", "I42", "I52",
}

// exemption is the reason why an invariant does not apply to a case. It is empty if the invariant applies.
type exemption string

// Exemptions that several invariants have.
const (
	exemptFalselyOff    exemption = "false confirmation"
	exemptMaintenance   exemption = "maintenance"
	exemptPolicyChanged exemption = "nodes, quorum, watchdog or fencing are changing"
	exemptFault         exemption = "a recent fault"
)

// Tally counts how often each invariant was checked, and how often a case was exempt from it. An invariant that is
// rarely checked proves little. The zero value is empty.
type Tally struct {
	checked  map[string]int
	exempted map[exemptCase]int
}

type exemptCase struct {
	rule string
	why  exemption
}

// count records cases of an invariant: as checked if why is empty, and otherwise as exempt.
func (t *Tally) count(rule string, why exemption, cases int) {
	if t.checked == nil {
		t.checked = map[string]int{}
		t.exempted = map[exemptCase]int{}
	}
	if why == "" {
		t.checked[rule] += cases
		return
	}
	t.exempted[exemptCase{rule, why}] += cases
}

// countCheck records that an invariant is checked.
func (w *World) countCheck(rule string) { w.tally.count(rule, "", 1) }

// applies records one case of an invariant, and reports whether it must be checked.
func (w *World) applies(rule string, why exemption) bool {
	w.tally.count(rule, why, 1)
	return why == ""
}

// exemptIf returns why if the condition holds, and otherwise no exemption.
func exemptIf(condition bool, why exemption) exemption {
	if condition {
		return why
	}
	return ""
}

func (t *Tally) add(o *Tally) {
	for rule, cases := range o.checked {
		t.count(rule, "", cases)
	}
	for c, cases := range o.exempted {
		t.count(c.rule, c.why, cases)
	}
}

// Checked returns how often an invariant was checked.
func (t *Tally) Checked(rule string) int { return t.checked[rule] }

// Exempted returns how many cases were exempt from an invariant.
func (t *Tally) Exempted(rule string) (sum int) {
	for _, cases := range t.exemptions(rule) {
		sum += cases
	}
	return sum
}

func (t *Tally) exemptions(rule string) map[exemption]int {
	reasons := map[exemption]int{}
	for c, cases := range t.exempted {
		if c.rule == rule {
			reasons[c.why] = cases
		}
	}
	return reasons
}

// Unchecked returns the invariants that were never checked.
func (t *Tally) Unchecked() []string {
	return slices.DeleteFunc(slices.Clone(Invariants), func(rule string) bool { return t.Checked(rule) > 0 })
}

// String returns a table with a line for each invariant, and below it one for each reason of an exemption.
func (t *Tally) String() string {
	lines := []string{fmt.Sprintf("%-9s %10s %9s", "invariant", "checked", "exempted")}
	for _, rule := range Invariants {
		lines = append(lines, fmt.Sprintf("%-9s %10d %9d", rule, t.Checked(rule), t.Exempted(rule)))
		reasons := t.exemptions(rule)
		for _, why := range slices.Sorted(maps.Keys(reasons)) {
			lines = append(lines, fmt.Sprintf("%30d  %s", reasons[why], why))
		}
	}
	return strings.Join(lines, "\n")
}
