package slow

import "sync"

// Task is a kind of housekeeping.
type Task uint8

// The kinds of housekeeping.
const (
	NewSegment Task = iota // making a spare, and writing its zeros
	Index                  // writing a full segment's sidecar
	Checkpoint
	Delete  // removing segments
	Rewrite // copying what is alive of segments, to reclaim, compact or erase
	Compaction
	Compression
	Scrub
	Backup
	CatchUp // sending files to a follower, or refilling a segment
	Urgent  // stands beside a task that did not give way to commits, because it had to keep up

	TaskCount = int(Urgent) + 1
)

var taskNames = [TaskCount]string{
	"new_segment", "index", "checkpoint", "delete", "rewrite", "compaction", "compression", "scrub", "backup",
	"catch_up", "urgent",
}

// String is the task's name in the API.
func (t Task) String() string { return taskNames[t] }

// housekeeping remembers when each task was at work.
type housekeeping struct {
	mu    sync.Mutex
	tasks [TaskCount]struct {
		running int
		since   int64
		periods ring[span]
	}
}

// Running is a task that has begun.
type Running struct {
	log  *Log
	task Task
}

// Begin notes that a task is at work until End. A nil log notes nothing, for the programs that only open the files.
func (l *Log) Begin(task Task) Running {
	if l == nil {
		return Running{}
	}
	l.housekeeping.mu.Lock()
	defer l.housekeeping.mu.Unlock()
	t := &l.housekeeping.tasks[task]
	if t.running == 0 {
		t.since = l.o.Now()
	}
	t.running++
	return Running{l, task}
}

// End must be called once.
func (r Running) End() {
	l := r.log
	if l == nil {
		return
	}
	l.housekeeping.mu.Lock()
	defer l.housekeeping.mu.Unlock()
	t := &l.housekeeping.tasks[r.task]
	t.running--
	if t.running > 0 {
		return
	}
	for last := range t.periods.newestFirst {
		if t.since-last.to < periodGapNs {
			last.to = l.o.Now()
			return
		}
		break
	}
	t.periods.add(span{t.since, l.o.Now()}, periodsKept)
}

// taskSet has a bit for each task.
type taskSet uint16

// during returns the tasks that were at work at some time in s.
func (h *housekeeping) during(s span) (set taskSet) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range h.tasks {
		t := &h.tasks[i]
		found := t.running > 0 && t.since <= s.to
		for period := range t.periods.newestFirst {
			found = found || period.overlaps(s)
		}
		if found {
			set |= 1 << i
		}
	}
	return set
}

func (set taskSet) names() (names []string) {
	for i, name := range taskNames {
		if set&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}
