package audit

import (
	"errors"
	"fmt"
	"sync"
)

const detailsMax = 20

// Faults counts faults and keeps the details of the first few. It is safe for concurrent use.
type Faults struct {
	mu      sync.Mutex
	details []error
	count   int
}

// Addf adds a fault.
func (f *Faults) Addf(format string, args ...any) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.count++
	if f.count <= detailsMax {
		f.details = append(f.details, fmt.Errorf(format, args...))
	}
}

// Count is the number of faults.
func (f *Faults) Count() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.count
}

// Err is nil if nothing is wrong.
func (f *Faults) Err() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.count == 0 {
		return nil
	}
	return fmt.Errorf("%d faults\n%w", f.count, errors.Join(f.details...))
}
