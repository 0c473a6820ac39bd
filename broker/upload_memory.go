package broker

import (
	"cmp"
	"math"

	"ayder/internal/auth"
	"ayder/internal/budget"
)

// nonWriterDivisor divides Options.UploadBytes into the limit for clients that cannot write.
const nonWriterDivisor = 8

// Uploads is the memory of large requests, of all protocols, from the arrival of a head until the body is stored. A
// request that comes slowly keeps its memory for long, so clients that cannot write have limits of their own.
type Uploads struct {
	Writers, Readers, Anonymous *budget.Semaphore
}

func newUploads(bytes int64) Uploads {
	n := cmp.Or(int(bytes), math.MaxInt)
	others := n / nonWriterDivisor
	return Uploads{budget.NewSemaphore(n), budget.NewSemaphore(others), budget.NewSemaphore(others)}
}

// Uploads returns the memory for large requests.
func (b *Broker) Uploads() *Uploads { return &b.uploads }

// Claim returns an empty claim for a request whose token was checked, or that may do everything without one.
func (u *Uploads) Claim(r *Request) *budget.Claim {
	switch writer := r.As(auth.Write); {
	case !writer.HasRole():
		return u.Readers.Claim(r.Scope)
	case writer.HasPrefix(): // a tenant leaves memory for the others
		return u.Writers.Claim(r.Scope)
	}
	return u.Writers.Claim(new(byte)) // each request is an owner, so that one token can use all of the memory
}
