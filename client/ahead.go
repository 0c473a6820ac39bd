package client

import "context"

// pageAhead is the request for a reader's next page, which is made while the program works. The zero value has none.
type pageAhead struct {
	cancel context.CancelFunc
	result chan pageResult
}

type pageResult struct {
	page *page
	err  error
}

func (a *pageAhead) begun() bool { return a.result != nil }

// usable reports whether there is a request to await. It drops one that has given up during an outage while the
// program worked, because the server may be back.
func (a *pageAhead) usable() bool {
	select {
	case r := <-a.result:
		a.result <- r
		if isOutage(r.err) {
			a.drop()
		}
	default:
	}
	return a.begun()
}

// isOutage reports whether a request has ended with err only because its time for retries was over.
func isOutage(err error) bool {
	if err == nil {
		return false
	}
	temporary, _ := classify(err)
	return temporary
}

// begin calls fetch on another goroutine.
func (a *pageAhead) begin(ctx context.Context, fetch func(context.Context) (*page, error)) {
	ctx, cancel := context.WithCancel(ctx)
	result := make(chan pageResult, 1)
	a.cancel, a.result = cancel, result
	go func() {
		p, err := fetch(ctx)
		result <- pageResult{p, err}
	}()
}

// await returns the page that was begun. If ctx ends first, that is dropped.
func (a *pageAhead) await(ctx context.Context) (*page, error) {
	select {
	case r := <-a.result:
		a.cancel()
		*a = pageAhead{}
		return r.page, r.err
	case <-ctx.Done():
		a.drop()
		return nil, ctx.Err()
	}
}

// drop ends the request, if there is one, and waits for its goroutine.
func (a *pageAhead) drop() {
	if a.begun() {
		a.cancel()
		<-a.result
		*a = pageAhead{}
	}
}
