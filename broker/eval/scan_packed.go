package eval

import "ayder/internal/record"

// packedBatches are copies of the compressed sections that follow a page's messages. Whoever decodes the page
// decompresses them, so that the one goroutine that reads the log does not have to.
type packedBatches struct {
	sections []record.Section
	bodies   []byte
	next     uint64 // the first offset that is wanted of them

	messages, plainBytes int
}

func (b *packedBatches) reset() { *b = packedBatches{sections: b.sections[:0], bodies: b.bodies[:0]} }

// add is scanPage.addBatch, for later.
func (b *packedBatches) add(at *extent, sec record.Section) {
	if b.messages == 0 {
		b.next = at.next
	}
	from := len(b.bodies)
	b.bodies = append(b.bodies, sec.Body...)
	sec.Body = b.bodies[from:]
	b.sections = append(b.sections, sec)
	head, _ := sec.Compressed() // unpack finds any damage
	end := max(at.next, min(at.end, sec.Base+uint64(sec.Count)))
	b.messages, b.plainBytes = b.messages+int(end-at.next), b.plainBytes+head.EncodedBytes
	at.next = end
}

// unpack adds the messages of the packed batches to the page.
func (p *scanPage) unpack() error {
	b := &p.packed
	defer b.reset()
	at := extent{next: b.next, end: b.next + uint64(b.messages)}
	for i := range b.sections {
		if err := p.addBatch(&at, &b.sections[i]); err != nil {
			return ReadProblem(err)
		}
	}
	return nil
}
