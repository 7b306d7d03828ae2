package config

import (
	"strconv"
	"strings"
)

// Names hands out names that differ in more than case. The zero value is ready.
type Names struct {
	// next has a key for each name that is taken, in lower case. The value is the first number that is worth trying
	// after that name.
	next map[string]int
}

// Take returns the first of base, base-2, base-3 and so on that is still free, like UniqueName.
func (n *Names) Take(base string) string {
	const firstNumber = 2
	if n.next == nil {
		n.next = map[string]int{}
	}
	name := base
	key := strings.ToLower(base)
	for n.next[strings.ToLower(name)] != 0 {
		name = base + "-" + strconv.Itoa(n.next[key])
		n.next[key]++
	}
	n.next[strings.ToLower(name)] = firstNumber
	return name
}
