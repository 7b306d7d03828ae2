package simulation

// Run plays commands of World.Do in a new world, to the end or until a rule is broken. A command that makes no sense by
// then is skipped, such as one that kills a daemon which does not run.
func Run(commands []string, opts Options) *World {
	w := NewWorld(opts)
	for _, line := range commands {
		if w.violation != nil {
			break
		}
		w.perform(line)
	}
	return w
}

// perform executes a command and treats a panic as a violation.
func (w *World) perform(line string) {
	defer w.recoverPanic()
	w.tracef("> %s", line)
	_ = w.Do(line)
}
