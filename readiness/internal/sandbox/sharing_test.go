package sandbox

import (
	"errors"
	"testing"
)

func TestSandboxesShareOneBudget(t *testing.T) {
	var budget memoryBudget
	oldest := budget.tryJoin(800)
	younger := budget.tryJoin(700)
	if budget.tryJoin(550) != nil {
		t.Error("a sandbox has joined although most of the budget is used")
	}
	if oldest.check(450) != nil || !errors.Is(younger.check(450), ErrCrowded) {
		t.Error("the younger sandbox must end first")
	}
	if !errors.Is(oldest.check(390), ErrCrowded) {
		t.Error("the oldest sandbox is blamed for memory that the younger one may have taken")
	}
	oldest.release()
	if younger.check(450) != nil || younger.check(390) == nil {
		t.Error("the remaining sandbox must have the whole budget, and no more")
	}
}
