package nodefile

import (
	"context"
	"os"
	"sync"
)

// Background changes a durable file without waiting for the disk to sync. The changes reach the disk in their order,
// and those that have been superseded meanwhile are left out. So a slow disk only leaves an older record behind, and
// occupies at most one goroutine. Nothing else may write the file.
type Background struct {
	file File
	// beforeInstall lets a test hold up the disk.
	beforeInstall func()

	// naming is held while the file's name changes, so that no earlier write can follow a removal.
	naming sync.Mutex

	mu       sync.Mutex    // guards the rest, and is never held during I/O
	newest   *change       // nil if the disk has had all changes
	removals int           // how often Remove has been called
	idle     chan struct{} // closed when the newest goroutine has ended
}

// change is a write or a removal that is on its way to the disk.
type change struct {
	content  []byte // nil for a removal
	removals int    // Background.removals when the change was made
}

// InBackground returns a Background for the file.
func (f File) InBackground() *Background {
	idle := make(chan struct{})
	close(idle)
	return &Background{file: f, beforeInstall: func() {}, idle: idle}
}

// Read is like File.Read, but returns the newest content even if that is not on the disk yet.
func (b *Background) Read() ([]byte, error) {
	b.mu.Lock()
	newest := b.newest
	b.mu.Unlock()
	if newest != nil && newest.content != nil {
		return []byte(string(newest.content)), nil
	}
	return b.file.Read()
}

// Write replaces the content, which must not be empty, and returns at once. If the write fails, Read returns the older
// content again, so a caller that compares before it writes will try again.
func (b *Background) Write(content string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.submitLocked([]byte(content))
}

// Remove removes the file at once, also for the next process, and cancels the writes that are under way. Only the sync
// is left to the background.
func (b *Background) Remove() error {
	b.naming.Lock()
	defer b.naming.Unlock()
	removed, err := b.file.unlink()
	if err != nil {
		return err
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	b.removals++
	if removed || b.newest != nil {
		b.submitLocked(nil)
	}
	return nil
}

// Wait returns when no change is on its way to the disk any more, or when ctx ends.
func (b *Background) Wait(ctx context.Context) {
	b.mu.Lock()
	idle := b.idle
	b.mu.Unlock()
	select {
	case <-idle:
	case <-ctx.Done():
	}
}

func (b *Background) submitLocked(content []byte) {
	wasIdle := b.newest == nil
	b.newest = &change{content: content, removals: b.removals}
	if wasIdle {
		b.idle = make(chan struct{})
		go b.run(b.newest)
	}
}

func (b *Background) run(c *change) {
	for c != nil {
		if c.content != nil {
			b.replace(c)
		}
		_ = b.file.syncDir() // the kernel then writes the directory in its own time
		c = b.next(c)
	}
}

// next returns the change that has superseded done, or nil if there is nothing more to do.
func (b *Background) next(done *change) *change {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.newest == done {
		b.newest = nil
		close(b.idle)
	}
	return b.newest
}

// replace writes the content of a change, unless the file has been removed since. Write says what follows an error.
func (b *Background) replace(c *change) {
	draft, err := b.file.writeDraft(c.content)
	if err != nil {
		return
	}
	b.beforeInstall()

	b.naming.Lock()
	defer b.naming.Unlock()
	b.mu.Lock()
	isCanceled := c.removals != b.removals
	b.mu.Unlock()
	if isCanceled {
		_ = os.Remove(draft) // nothing reads a draft
		return
	}
	_ = b.file.install(draft)
}
