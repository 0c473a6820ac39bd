package budget

import (
	"strconv"
	"testing"
)

func TestPoolRefusesItsLargestOwnerFirst(t *testing.T) {
	p := NewPool(1000)
	if p.Admit("ann", 1001) != nil || p.Stats().RefusedAt.IsZero() {
		t.Fatal("a lone owner gets more than its bytes, or the refusal is not noted")
	}
	ann, bob := p.Admit("ann", 1000), p.Admit("bob", 100)
	if ann == nil || bob == nil || p.Admit("ann", 1) != nil {
		t.Fatalf("ann has %v and bob %v, or ann gets more", ann, bob)
	}
	grown := 1000
	for ann.Resize(grown + 1) {
		grown++
	}
	if owner, bytes := p.Largest(); owner != "ann" || bytes != grown || grown != 1425 {
		t.Errorf("ann has grown to %d, and %s holds %d", grown, owner, bytes)
	}
	if !bob.Resize(400) || !ann.Resize(grown-1) {
		t.Error("bob cannot grow, or ann cannot shrink")
	}
	ann.Release()
	ann.Release()
	bob.Release()
	if p.Stats().Used != 0 || len(p.held) != 0 {
		t.Errorf("left: %+v, %v", p.Stats(), p.held)
	}
}

func TestManyOwnersLeaveRoomToGrow(t *testing.T) {
	p := NewPool(1000)
	running := p.Admit("service", 200)
	for n := 0; p.Admit(strconv.Itoa(n), 10) != nil; n++ {
	}
	if used := p.Stats().Used; used != 1500 || !running.Resize(400) {
		t.Errorf("with %d bytes in use, what runs cannot double", used)
	}
}
