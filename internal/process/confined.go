package process

import "os"

// ConfinedVariable is the name of the environment variable that marks a process with a low priority and a deadline. Its
// value is unique. The programs that such a process runs keep its limits and inherit the mark, by which they can be
// found when the process has been killed.
const ConfinedVariable = "HAVEN_CONFINED"

// Confinement returns the mark of this process as NAME=value, or "" if the process is not confined.
func Confinement() string {
	if value := os.Getenv(ConfinedVariable); value != "" {
		return ConfinedVariable + "=" + value
	}
	return ""
}
