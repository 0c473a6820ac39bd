package backoff

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestPausesDoubleUpToTheLimit(t *testing.T) {
	e := Exponential{Min: 3, Max: 20}
	got := []time.Duration{e.Next(), e.Next(), e.Next(), e.Next(), e.Next()}
	e.Reset()
	got = append(got, e.Next())
	if want := []time.Duration{3, 6, 12, 20, 20, 3}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestAWaitEndsWithItsContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		e, began := Exponential{Min: time.Second, Max: time.Hour}, time.Now()
		if !e.Wait(ctx) || time.Since(began) != time.Second {
			t.Errorf("the first wait ended after %v", time.Since(began))
		}
		if e.Wait(ctx) || time.Since(began) != 2*time.Second {
			t.Errorf("the second wait ended after %v", time.Since(began))
		}
	})
}
