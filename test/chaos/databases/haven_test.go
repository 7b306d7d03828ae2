package main

import (
	"slices"
	"testing"

	"haven/problem"
	"haven/test/chaos/remedy"
)

func TestOperatorCopiesAfterLookingAtSurplusTransactions(t *testing.T) {
	p := problem.Problem{Fix: "on n2: to see these transactions, run on n2: mysqlbinlog --verbose binary.000001\n" +
		"to replace this server's data, dump the rows that only this server has, if you need them; " +
		"then on n2: haven database copy db (the copy moves those rows aside)"}
	want := []remedy.Command{{Node: "n2", Line: "haven database copy db"}}
	if got := new(haven).firstFix("n1", p); !slices.Equal(got, want) {
		t.Errorf("the operator runs %v", got)
	}
}
