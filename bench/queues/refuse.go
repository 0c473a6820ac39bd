package main

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
)

const refusedInARow = 1000

// refusals are the places of the jobs that a receiver answers with 400.
type refusals map[[2]int]bool

func (r refusals) has(request *http.Request) bool {
	partition, _ := strconv.Atoi(request.Header.Get("Ayder-Partition"))
	offset, _ := strconv.Atoi(request.Header.Get("Ayder-Offset"))
	return r[[2]int{partition, offset}]
}

// refuse alternates between rounds without refusals, and rounds in which a random tenth of the jobs and a run in the
// middle are refused. The topic has one partition, so that the run also arrives as one.
func refuse(c *config) error {
	bad := refusals{}
	for job := range c.jobs {
		if rand.IntN(10) == 0 || (job >= c.jobs/2 && job < c.jobs/2+min(refusedInARow, c.jobs/10)) {
			bad[[2]int{0, job}] = true
		}
	}
	return withReceiver(c, func(r *receiver, t *trial) error {
		if err := t.client.CreateTopic("jobs", 1); err != nil {
			return err
		}
		if _, err := fillAyder(t.server.Addr, c.jobs); err != nil {
			return err
		}
		const without, with = "without refusals", "with refusals"
		names := [2]string{without, with}
		for i := range 2 * c.rounds {
			group, refused := fmt.Sprint("/broker/queues/jobs/g", i), [2]refusals{{}, bad}[i%2]
			r.refuses.Store(&refused)
			took, err := r.await(c.jobs-len(refused), func() error {
				settings := fmt.Appendf(nil, `{"remote":"r","concurrency":%d}`, c.connections)
				return t.client.Call("PUT", group+"/push", settings, nil)
			})
			if err == nil {
				err = t.client.Call("DELETE", group, nil, nil) // or its retries would go on
			}
			if err != nil {
				return err
			}
			c.facts.Add(names[i%2], float64(c.jobs-len(refused))/took.Seconds())
		}
		median := func(name string) float64 { return quantile(slices.Clone(c.facts[name]), 0.5) }
		fmt.Fprintf(c.out, "| accepted jobs a second | median | lowest | highest |\n|---|--:|--:|--:|\n")
		for _, name := range names {
			all := c.facts[name]
			fmt.Fprintf(c.out, "| %s | %.0f | %.0f | %.0f |\n", name, median(name), slices.Min(all), slices.Max(all))
		}
		fmt.Fprintf(c.out, "\nWith ÷ without: %.2f, with %d of %d jobs refused.\n",
			median(with)/median(without), len(bad), c.jobs)
		return nil
	})
}
