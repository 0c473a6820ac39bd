package pacing

import (
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ayder/aof/internal/disk"
	"ayder/internal/slow"
)

// shrinker gives back the space of files that have lost their name. Freed at once, a segment becomes one discard, which
// stops some disks for a tenth of a second.
//
// It holds a descriptor while the name goes, and then cuts the file shorter in steps. No name changes because of it,
// so a crash leaves nothing to tidy up: the file system frees a file without a name. Its goroutine runs only while
// there are files.
//
// Rejected: making the file the next spare. That would save its zeros, but leave deleted data in a segment that is in
// use, where recovery expects zeros.
type shrinker struct {
	budget *Budget
	bytes  atomic.Int64  // of all files
	kick   chan struct{} // ends a wait for readers
	grown  int64         // bytes that the log has gained during the last step; the goroutine's own

	mu      sync.Mutex
	changed sync.Cond
	files   []*unlinkedFile // the oldest first
	running bool
	closed  bool
}

type unlinkedFile struct {
	disk.Held
	dir    string
	size   int64     // the goroutine's own
	until  time.Time // it waits for its readers no longer
	shared bool      // it has had a reader at the last check; under mu
}

func (s *shrinker) init(b *Budget) {
	s.budget = b
	s.changed.L = &s.mu
	s.kick = make(chan struct{}, 1)
}

// after runs unlink, which takes the name path away, and shrinks the file afterwards if that is possible and of use.
func (s *shrinker) after(path string, unlink func() error) error {
	f := s.hold(path)
	err := unlink()
	if f != nil && (err != nil || f.hasOtherName() || !s.add(f)) {
		_ = f.Close() // it was not written
	}
	return err
}

// hasOtherName is also true if that cannot be told. When the other name goes, its holder would wait for this one.
func (f *unlinkedFile) hasOtherName() bool {
	_, err := f.Alone()
	return err != nil
}

func (s *shrinker) hold(path string) *unlinkedFile {
	o := &s.budget.o
	holder, ok := o.FS.(disk.Holder)
	if !ok || s.budget.lifted.Load() || o.ShortOfSpace() {
		return nil
	}
	held, err := holder.Hold(path)
	if err != nil {
		return nil // there is no such file, or no descriptor to spare
	}
	size, err := held.Size()
	if err != nil || size < shrinkBytesMin {
		_ = held.Close() // it was not written
		return nil
	}
	return &unlinkedFile{Held: held, dir: filepath.Dir(path), size: size, until: time.Now().Add(readerWaitMax)}
}

func (s *shrinker) add(f *unlinkedFile) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || len(s.files) == FilesMax {
		return false
	}
	s.files = append(s.files, f)
	s.bytes.Add(f.size)
	s.wake()
	if !s.running {
		s.running = true
		go s.run()
	}
	return true
}

func (s *shrinker) wake() {
	select {
	case s.kick <- struct{}{}:
	default:
	}
}

func (s *shrinker) run() {
	s.grown = 0
	for {
		switch f, more := s.next(); {
		case f != nil:
			s.free(f)
		case more:
			select {
			case <-s.kick:
			case <-time.After(readerPoll):
			}
			s.recheckReaders()
		default:
			return
		}
	}
}

// next returns the oldest file that may have no reader. If there are no more files at all, the goroutine must end.
func (s *shrinker) next() (f *unlinkedFile, more bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	defer s.changed.Broadcast()
	s.running = len(s.files) > 0
	return s.firstDue(), s.running
}

// firstDue is next under mu.
func (s *shrinker) firstDue() *unlinkedFile {
	for _, f := range s.files {
		if !f.shared {
			return f
		}
	}
	return nil
}

func (s *shrinker) recheckReaders() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, f := range s.files {
		f.shared = false
	}
}

// free shrinks a file and closes it, unless it is worth waiting for its readers.
func (s *shrinker) free(f *unlinkedFile) {
	alone, err := f.Alone()
	if alone {
		err = s.shrink(f)
	}
	if disk.Failed(err) {
		s.budget.o.OnFailure(err)
	}
	waits := !alone && err == nil && s.mayFreeInSteps() && time.Now().Before(f.until)
	if !waits {
		_ = f.Close() // nothing in it matters
		s.bytes.Add(-f.size)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f.shared = waits
	if !waits {
		s.files = slices.DeleteFunc(s.files, func(o *unlinkedFile) bool { return o == f })
	}
}

func (s *shrinker) mayFreeInSteps() bool {
	return !s.budget.lifted.Load() && !s.budget.o.ShortOfSpace()
}

func (s *shrinker) shrink(f *unlinkedFile) error {
	j := s.budget.Begin(slow.Delete)
	defer j.End()
	// After a power cut, the name must not come back for a file that has been cut short.
	err := j.SyncDir(f.dir)
	// On a saturated disk each sync waits behind several commits, so a step must free more than those have added.
	growth := s.budget.o.Growth
	for err == nil && f.size > 0 && s.mayFreeInSteps() {
		step := min(ShrinkFactor*max(s.budget.PieceBytes(), disk.BlockUp(s.grown)), f.size)
		err = j.Piece(step, func() error {
			defer func(before int64) { s.grown = growth() - before }(growth())
			if err := f.Truncate(f.size - step); err != nil {
				return err
			}
			return f.Sync() // a journal would gather the steps of some seconds, and discard them together
		})
		f.size -= step
		s.bytes.Add(-step)
	}
	return err
}

func (s *shrinker) close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	s.wake()
	for s.running {
		s.changed.Wait()
	}
}

// Freeing is how many bytes of removed files have not been given back yet.
func (b *Budget) Freeing() int64 { return b.shrinker.bytes.Load() }

// AwaitFreed waits until the files that have been removed so far are gone, but for those that somebody still reads.
func (b *Budget) AwaitFreed() {
	b.CheckMayWait(slow.Delete)
	s := &b.shrinker
	s.recheckReaders()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.wake()
	for _, f := range slices.Clone(s.files) {
		for !f.shared && slices.Contains(s.files, f) {
			s.changed.Wait()
		}
	}
}
