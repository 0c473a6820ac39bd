package together

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
)

// filler is what values are cut from. One half compresses well, and the other hardly.
var filler = sync.OnceValue(func() []byte {
	random, b := rand.New(rand.NewPCG(1, 2)), make([]byte, 0, 2<<20)
	for len(b) < 1<<20 {
		b = fmt.Appendf(b, "sensor=%d temperature=%d state=ok ", random.IntN(50), random.IntN(40))
	}
	for len(b) < 2<<20 {
		b = append(b, byte('a'+random.IntN(26)))
	}
	return b
})

// message stands for a message or a key's value. Its bytes follow from the numbers.
type message struct {
	writer, seq, size int
	key               string
	null              bool
}

// mark begins the value, and is found nowhere else in a log.
func (m message) mark() string { return fmt.Sprintf("(v%d.%d)", m.writer, m.seq) }

func (m message) value() string {
	if m.null {
		return ""
	}
	at := m.seq * 7919 % (len(filler()) - m.size)
	return m.mark() + string(filler()[at:at+m.size])
}

// policy is what a topic may delete by itself.
type policy int

const (
	keepsAll        policy = iota
	bySize                 // retention by bytes
	byAge                  // retention by age
	finishedJobs           // retention of what its queue group has not finished
	compacted              // with tombstones that soon go
	oftenCompacted         // the same, but it is turned on and off
	keepsTombstones        // compacted, with tombstones that outlast every trial
)

func (p policy) compacts() bool { return p >= compacted }

func (p policy) hasRetention() bool { return p != keepsAll && !p.compacts() }

type topic struct {
	policy     policy
	partitions []partition
}

type partition struct {
	messages []message // by offset
	floor    int       // by delete-before
}

// newest finds the offset of each key's last message.
func (p *partition) newest() map[string]int {
	offsets := map[string]int{}
	for at := p.floor; at < len(p.messages); at++ {
		offsets[p.messages[at].key] = at
	}
	return offsets
}

// model is all that one writer owns.
type model struct {
	topics    map[string]*topic
	values    map[string]message
	committed int // its consumer group's offset
	hasQueue  bool
	finished  map[int]bool // jobs, by offset
	discarded []message    // former values, and the messages of deleted topics
}

func newModel() *model {
	return &model{topics: map[string]*topic{}, values: map[string]message{}, finished: map[int]bool{}}
}

func (m *model) partition(topic string, i int) *partition { return &m.topics[topic].partitions[i] }

func (m *model) deleteValue(key string) {
	if old, there := m.values[key]; there {
		m.discarded = append(m.discarded, old)
	}
	delete(m.values, key)
}

func (m *model) deleteTopic(name string) {
	for _, p := range m.topics[name].partitions {
		m.discarded = append(m.discarded, p.messages...)
	}
	delete(m.topics, name)
}

// highestFloor is how far a partition's policy may have deleted.
func (m *model) highestFloor(policy policy, p *partition) (floor int) {
	switch policy {
	case byAge:
		return len(p.messages)
	case finishedJobs:
		for m.finished[floor] {
			floor++
		}
		return floor
	case bySize:
		// Retention cuts at marks, so a message that fits may go with a few before it.
		size := 0
		for floor = len(p.messages); floor > 0 && size+p.messages[floor-1].size <= bulkBytes/2; floor-- {
			size += p.messages[floor-1].size
		}
		return floor
	}
	return p.floor
}

// noteDead adds the marks of what is certainly deleted.
func (m *model) noteDead(marks map[string]bool) {
	for _, old := range m.discarded {
		marks[old.mark()] = true
	}
	for _, t := range m.topics {
		for _, p := range t.partitions {
			newest := p.newest()
			for at, msg := range p.messages {
				if at < p.floor || (t.policy == compacted && newest[msg.key] != at) {
					marks[msg.mark()] = true
				}
			}
		}
	}
}

// history is what a writer has done, from which the model of any index follows. Any goroutine may use it.
type history struct {
	mu      sync.Mutex
	writes  []write
	last    uint64 // the highest index that was acknowledged
	pending bool   // a request is under way
}

// write took effect at an index from first to last. They differ unless its first attempt was told the index.
type write struct {
	first, last uint64
	apply       func(*model)
}

// unbounded is the last index of a write whose response had no index, until a later one has.
const unbounded = math.MaxUint64

func (h *history) begin() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = true
}

// end notes the outcome of the pending request. apply is nil if it has changed nothing that the model knows.
func (h *history) end(index uint64, exact bool, apply func(*model)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.pending = false
	if apply == nil {
		return
	}
	w := write{index, index, apply}
	if !exact || index == 0 {
		w.first = h.last + 1
	}
	if index <= h.last {
		w.last = unbounded
	} else {
		for i := len(h.writes) - 1; i >= 0 && h.writes[i].last == unbounded; i-- {
			h.writes[i].last = index
		}
		h.last = index
	}
	h.writes = append(h.writes, w)
}

// reach returns the highest index that was acknowledged, and whether all writes are known to be at or below it.
func (h *history) reach() (index uint64, all bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.last, len(h.writes) == 0 || h.writes[len(h.writes)-1].last != unbounded
}

// asOf is the model as of an index, or nil if a write may or may not be part of it.
func (h *history) asOf(index uint64) *model {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.pending && index > h.last {
		return nil
	}
	m := newModel()
	for _, w := range h.writes {
		if w.first <= index && index < w.last {
			return nil
		}
		if w.last <= index {
			w.apply(m)
		}
	}
	return m
}

// save returns the writes so far. The index of each must be known.
func (h *history) save() []write {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.writes)
}

// goBack forgets all but the writes that were saved, and returns their model.
func (h *history) goBack(saved []write) *model {
	last := saved[len(saved)-1].last
	h.mu.Lock()
	h.writes, h.last = slices.Clone(saved), last
	h.mu.Unlock()
	return h.asOf(last)
}
