package rehearsal

import (
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
)

// Every service reads the lists of users and groups, and the kernel does not tell which entries a service has looked
// up. A service cannot have used an account that did not exist, though, so only the accounts at the time of the
// rehearsal count.
var (
	accountFiles  = []string{"/etc/passwd", "/etc/group"}
	passwordFiles = []string{"/etc/shadow", "/etc/gshadow"}
)

// groupFields is the number of fields in an entry of group(5). The last field lists the members.
const groupFields = 4

// readAccounts returns the fields of each user and group.
func readAccounts() (entries [][]string) {
	for _, file := range accountFiles {
		text, _ := os.ReadFile(file) // a missing file has no accounts
		for line := range strings.Lines(string(text)) {
			entries = append(entries, strings.Split(strings.TrimSpace(line), ":"))
		}
	}
	return entries
}

// accountNames returns the sorted names of the users and groups.
func accountNames() (names []string) {
	for _, fields := range readAccounts() {
		names = append(names, fields[0])
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// stampAccounts describes the users and groups with the given sorted names.
func stampAccounts(digest io.Writer, names []string) {
	if len(names) == 0 {
		return
	}
	isUnrelated := func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return !found
	}
	for _, fields := range readAccounts() {
		if isUnrelated(fields[0]) {
			continue
		}
		if len(fields) == groupFields {
			members := slices.DeleteFunc(strings.Split(fields[groupFields-1], ","), isUnrelated)
			fields[groupFields-1] = strings.Join(members, ",")
		}
		fmt.Fprintln(digest, strings.Join(fields, ":"))
	}
}
