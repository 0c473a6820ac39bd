package engine

import (
	"slices"
	"sort"
)

// jobState says where a job stands. The values are on disk.
type jobState uint8

const (
	jobWaiting   jobState = 1 // for its time, or for its key
	jobLeased    jobState = 2
	jobExhausted jobState = 3 // given up, and not yet in the dead-letter topic
)

// job is a message that a queue group has reached and not finished.
type job struct {
	offset   uint64
	atMs     uint64 // waiting: from when it may be taken; leased: when the lease ends
	key      uint64 // a hash of the message's key, 0 without one
	attempts uint32
	state    jobState
}

// jobTable holds jobs by offset, in pages that a clone shares until one side changes them. New jobs come at the end.
type jobTable struct{ pages []jobPage }

type jobPage struct {
	first  uint64 // at most this page's lowest offset, and above all offsets of earlier pages
	jobs   []job  // never empty
	shared bool
}

func (t *jobTable) clone() jobTable {
	for i := range t.pages {
		t.pages[i].shared = true
	}
	return jobTable{slices.Clone(t.pages)}
}

func (p *jobPage) own() {
	if p.shared {
		p.jobs, p.shared = slices.Clone(p.jobs), false
	}
}

func (t *jobTable) find(offset uint64) (page, i int, found bool) {
	page = sort.Search(len(t.pages), func(i int) bool { return t.pages[i].first > offset }) - 1
	if page < 0 {
		return 0, 0, false
	}
	jobs := t.pages[page].jobs
	i = sort.Search(len(jobs), func(i int) bool { return jobs[i].offset >= offset })
	return page, i, i < len(jobs) && jobs[i].offset == offset
}

// get returns the zero job if there is none at offset.
func (t *jobTable) get(offset uint64) job {
	if page, i, found := t.find(offset); found {
		return t.pages[page].jobs[i]
	}
	return job{}
}

// replace changes a job that is there.
func (t *jobTable) replace(j job) {
	page, i, _ := t.find(j.offset)
	t.pages[page].own()
	t.pages[page].jobs[i] = j
}

// push adds a job above all others.
func (t *jobTable) push(j job) {
	if n := len(t.pages); n == 0 || len(t.pages[n-1].jobs) >= queuePageJobs {
		t.pages = append(t.pages, jobPage{first: j.offset})
	}
	last := &t.pages[len(t.pages)-1]
	last.own()
	last.jobs = append(last.jobs, j)
}

// remove takes out a job that is there. Pages shrink and merge, so that stragglers do not each keep a whole one.
func (t *jobTable) remove(offset uint64) {
	page, i, _ := t.find(offset)
	p := &t.pages[page]
	p.own()
	switch p.jobs = slices.Delete(p.jobs, i, i+1); {
	case len(p.jobs) == 0:
		t.pages = slices.Delete(t.pages, page, page+1)
	case page > 0 && len(t.pages[page-1].jobs)+len(p.jobs) <= queuePageJobs/2:
		before := &t.pages[page-1]
		before.jobs, before.shared = slices.Concat(before.jobs, p.jobs), false
		t.pages = slices.Delete(t.pages, page, page+1)
	case cap(p.jobs) > 4*len(p.jobs)+8:
		p.jobs = slices.Clone(p.jobs)
	}
}

// all yields the jobs in the order of their offsets. The table must not change meanwhile.
func (t *jobTable) all(yield func(job) bool) {
	for i := range t.pages {
		for _, j := range t.pages[i].jobs {
			if !yield(j) {
				return
			}
		}
	}
}
