package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/internal/health"
)

// hiddenNode is why nothing can be fetched from a node that health.Survey.Hidden reports.
const hiddenNode = "the node is running, but cannot be reached from here"

// survey asks every node of the cluster how it is.
func (s *session) survey(timeout time.Duration) (*health.Survey, error) {
	var clients sync.Map // by address, so that a node's answers come on one connection
	get := func(ctx context.Context, at *url.URL, path string, query url.Values) ([]byte, error) {
		q := getCall(path, query)
		q.header = map[string]string{"Accept": "application/json"}
		c, _ := clients.LoadOrStore(at.String(), s.client.of(at))
		body, _, err := c.(*client).do(ctx, q)
		if answer := refusal(err); answer.Status != 0 {
			err = &health.Refusal{Status: answer.Status, Reason: answer.Reason, Err: err}
		}
		return body, err
	}
	v := &health.Survey{Get: get, Timeout: timeout}
	return v, v.FromOutside(s.ctx, slices.Concat(s.client.servers, s.inCluster))
}

// faultsError is the error that sets the exit status.
func faultsError(problems *health.List) error {
	if n := problems.Wrong(); n > 0 {
		return fmt.Errorf("faults found: %d", n)
	}
	return nil
}

// headline is a problem's reason, after its node.
func headline(p *health.Problem) string {
	if p.Node == "" {
		return p.Reason
	}
	return p.Node + ": " + p.Reason
}

// describeProblems has a paragraph for each problem. A reason may quote another machine, so it is made printable.
// noFaults is the last line if none of them is a fault.
func describeProblems(problems *health.List, noFaults string) string {
	var b strings.Builder
	for _, p := range problems.Problems {
		b.WriteString("\n")
		if p.Severity == health.Notice {
			b.WriteString("note: ")
		}
		fmt.Fprintf(&b, "%s\n  %s\n", printable(headline(&p)), printable(p.Advice))
	}
	if n := problems.Omitted(); n > 0 {
		fmt.Fprintf(&b, "\nand %d more of these kinds\n", n)
	}
	if problems.Wrong() == 0 {
		fmt.Fprintf(&b, "\n%s\n", noFaults)
	}
	return b.String()
}

func (s *session) printValue(v any) error {
	body, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return s.printJSON(body)
}
