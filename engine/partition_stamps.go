package engine

// Stamps says who has given messages their timestamps. The log does not record that.
type Stamps uint8

// A partition may have both kinds.
const (
	ServerStamps Stamps = 1 << iota
	OwnStamps           // of the producer, or of the message that was copied
)

// stampsShift is where Partition.gone has them, above any index.
const stampsShift = 62

// Stamps returns what NoteStamps was told since this process began. It is no part of the state. Any goroutine may ask.
func (p *Partition) Stamps() Stamps { return Stamps(p.gone.Load() >> stampsShift) }

// NoteStamps must be called before the messages become visible.
func (p *Partition) NoteStamps(s Stamps) {
	if p.Stamps()&s != s {
		p.gone.Or(uint64(s) << stampsShift)
	}
}
