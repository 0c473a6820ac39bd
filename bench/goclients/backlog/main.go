// Command backlog fills a topic of one partition with numbered messages, or reads them as the member of a new group.
// The suite's part libraries runs it, and has its twins in Python and JavaScript.
//
//	backlog WAY ADDRESS TOPIC COUNT                  fills
//	backlog WAY ADDRESS TOPIC COUNT GROUP SECONDS    reads, and prints its figure
//
// WAY is ayder, kafka or nats.
package main

import (
	"context"
	"fmt"
	"log"
	"os"
	"strconv"
)

var ctx = context.Background()

// A system is a server with its Go client. Its read returns only with an error, because the tally ends the program.
type system struct {
	fill func(address, topic string, count int) error
	read func(address, topic, group string, t *tally) error
}

var systems = map[string]system{
	"ayder": {fillAyder, readAyder},
	"kafka": {fillKafka, readKafka},
	"nats":  {fillNATS, readNATS},
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

func run(args []string) error {
	if (len(args) != 4 && len(args) != 6) || systems[args[0]].fill == nil {
		return fmt.Errorf("the arguments are ayder|kafka|nats ADDRESS TOPIC COUNT [GROUP SECONDS], not %q", args)
	}
	count, err := strconv.Atoi(args[3])
	if err != nil {
		return err
	}
	if len(args) == 4 {
		return systems[args[0]].fill(args[1], args[2], count)
	}
	seconds, err := strconv.ParseFloat(args[5], 64)
	if err != nil {
		return err
	}
	return systems[args[0]].read(args[1], args[2], args[4], &tally{count: count, seconds: seconds})
}
