package main

import (
	"fmt"
	"log"
	"os"
	"time"

	"ayder/bench/procfs"
)

const (
	messageBytes = 64
	numberDigits = 8
	// clockEvery is how many messages pass between two looks at the clock.
	clockEvery = 1024
)

func numbered(number int) []byte { return fmt.Appendf(nil, "%0*d", messageBytes, number) }

// numberOf is -1 for a value of another size.
func numberOf(value []byte) (number int) {
	if len(value) != messageBytes {
		return -1
	}
	for _, digit := range value[messageBytes-numberDigits:] {
		number = 10*number + int(digit-'0')
	}
	return number
}

// tally checks that each message comes once and in order. It ends the program at the last one, or when the time is up.
type tally struct {
	count   int
	seconds float64

	taken int
	began time.Time
	cpu   time.Duration
}

func (t *tally) take(value []byte) {
	if numberOf(value) != t.taken {
		log.Fatalf("message %d is %q", t.taken, value)
	}
	if t.taken == 0 {
		t.cpu = processTime()
		t.began = time.Now()
	}
	t.taken++
	if t.taken == t.count || (t.taken%clockEvery == 0 && time.Since(t.began).Seconds() > t.seconds) {
		fmt.Printf(`{"load":"backlog","messages":%d,"seconds":%g,"cpu":%g}`+"\n",
			t.taken-1, time.Since(t.began).Seconds(), (processTime() - t.cpu).Seconds())
		os.Exit(0)
	}
}

func processTime() time.Duration {
	spent, err := procfs.RunTime(os.Getpid())
	if err != nil {
		log.Fatal(err)
	}
	return spent
}
