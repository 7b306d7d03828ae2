package exec

import (
	"context"
	"sync"
	"time"

	"haven/agents"
)

// reapTimeout limits the wait for the exit code of a command that has ended.
const reapTimeout = time.Second

// exits collects the exit codes of the commands that this process has started. It is safe for concurrent use.
type exits struct {
	codes sync.Map // a chan int for the key of each resource
}

// expect returns the function that takes the exit code of a resource's next command.
func (e *exits) expect(key string) func(code int) {
	exited := make(chan int, 1)
	e.codes.Store(key, exited)
	return func(code int) { exited <- code }
}

// take interprets and forgets the exit code of a resource's command, which must have ended.
func (e *exits) take(ctx context.Context, key string) agents.FailureKind {
	value, _ := e.codes.LoadAndDelete(key)
	exited, isExpected := value.(chan int)
	if !isExpected {
		return agents.Exited
	}
	ctx, cancel := context.WithTimeout(ctx, reapTimeout)
	defer cancel()
	select {
	case code := <-exited:
		return agents.FailureOfExit(code)
	case <-ctx.Done():
		return agents.Exited
	}
}

func (e *exits) forget(key string) { e.codes.Delete(key) }
