// This member of a group is built with a release's library. Its arguments are the servers, the group and the topics.
// It prints each message, and is busy with it until it has read a line.
package main

import (
	"bufio"
	"context"
	"encoding/json"
	"log"
	"net/http"
	"os"
	"time"

	"ayder/client"
)

func main() {
	// An idle connection would hold up each stop of a server.
	c, err := client.New(os.Args[1], client.Options{Token: "dev", Transport: &http.Transport{DisableKeepAlives: true}})
	if err != nil {
		log.Fatal(err)
	}
	g := client.Group{Name: os.Args[2], Topics: os.Args[3:], Member: "only", Session: 5 * time.Minute}
	in, out := bufio.NewScanner(os.Stdin), json.NewEncoder(os.Stdout)
	for ; ; time.Sleep(50 * time.Millisecond) { // A service is started again when it has failed.
		for r, err := range c.Consume(context.Background(), g) {
			line := map[string]any{"topic": r.Topic, "partition": r.Partition, "offset": r.Offset, "value": string(r.Value)}
			if err != nil {
				line = map[string]any{"error": err.Error()}
			}
			if out.Encode(line) != nil || !in.Scan() {
				return
			}
		}
	}
}
