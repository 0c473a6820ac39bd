//go:build sim

package simulation

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// Ballast is large messages that nobody reads. They fill segments, which the other messages of a run never would.
const (
	ballastBytes, ballastPerSegment = 900 << 10, 4

	deletedBallast = "ballast"      // is a topic that keeps one message
	keptBallast    = "kept-ballast" // is one that keeps three segments
)

var ballastZeros, ballastNoise = string(make([]byte, ballastBytes)), fixedNoise()

// ballast is a topic's message. What is kept compresses well. What is deleted does not, so a restore cannot make room
// for a backup's surplus by compressing it.
func (w *world) ballast(topic string) string {
	if topic == keptBallast {
		return ballastZeros[:w.sized(ballastBytes)]
	}
	return ballastNoise[:w.sized(ballastBytes)]
}

func fixedNoise() string {
	b := make([]byte, ballastBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(b) // it never fails
	return string(b)
}

func (s *site) createBallastTopics() {
	const settings = `{"name":%q,"partitions":1,"max_bytes":%d}`
	s.do("POST", "/broker/topics", fmt.Sprintf(settings, deletedBallast, s.sized(1_000_000)))
	s.do("POST", "/broker/topics", fmt.Sprintf(settings, keptBallast, 3*ballastPerSegment*s.sized(ballastBytes)))
}

func (s *site) writeBallast() error { return s.writeBallastTo(deletedBallast) }

func (s *site) writeBallastTo(topic string) error {
	return call(s.admin(), "POST", "/broker/topics/"+topic+"/produce", s.ballast(topic), nil)
}

func (s *site) fillSegments(count int) { s.fill(deletedBallast, count) }

func (s *site) fill(topic string, segments int) {
	for range segments * ballastPerSegment {
		s.await("the ballast", func() error { return s.writeBallastTo(topic) })
	}
}

// reclaim asks the nodes that run to free what they can, and waits for any answer.
func (s *site) reclaim() {
	time.Sleep(time.Second) // in which retention acts
	var answers sync.WaitGroup
	for _, n := range s.members {
		if n.serving() {
			answers.Go(func() {
				s.note("%s has reclaimed: %v", n.name, call(n.direct(), "POST", "/admin/sealed/gc", "{}", nil))
			})
		}
	}
	answers.Wait()
}
