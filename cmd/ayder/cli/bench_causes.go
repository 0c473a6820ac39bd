package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"ayder/internal/health"
	"ayder/internal/slow"
)

// benchNode is what one node says about its slow requests during a run, those of other clients included.
type benchNode struct {
	Node        string       `json:"node,omitempty"`
	Role        string       `json:"role,omitempty"` // before the run; a single node has none
	SlowAfterUs int64        `json:"slow_after_us,omitempty"`
	Causes      []benchCause `json:"causes,omitzero"`
	Unknown     string       `json:"unknown,omitempty"` // why there are no causes

	client *nodeClient
	before slow.Report
}

type benchCause struct {
	slow.CauseTotal
	LongestUs int64 `json:"longest_us,omitempty"` // of the entries that the node still has
}

type benchNodes []*benchNode

// watchNodes notes the counts of every node of the topic's cluster, since any may come to serve the writes or to lead.
func (b *benchmark) watchNodes() benchNodes {
	nodes, err := b.findNodes()
	if err != nil {
		return benchNodes{{Unknown: whyNoCauses(err)}}
	}
	nodes.each(func(n *benchNode) { n.before = n.read(b.s.ctx) })
	return nodes
}

func (b *benchmark) findNodes() (nodes benchNodes, _ error) {
	s := *b.s
	if s.cluster = b.cluster; s.cluster != "" {
		if err := s.useClusterNodes(); err != nil {
			return nil, err
		}
	}
	v, err := s.survey(health.NodeTimeout)
	if err != nil {
		return nil, err
	}
	rows := v.Summaries()
	for i, member := range v.Nodes {
		n := &benchNode{Node: member.NodeID}
		nodes = append(nodes, n)
		if v.Hidden(member) {
			n.Role, n.Unknown = *cmp.Or(rows[i].Role, new("unreachable")), hiddenNode
			continue
		} else if !member.Answered() {
			n.Role, n.Unknown = "unreachable", whyNoCauses(cmp.Or(member.Failure, health.ErrNoAddress))
			continue
		}
		n.client = s.nodeClient(member.NodeID, member.At)
		if len(v.Nodes) > 1 {
			n.Role = member.Status.Role
		}
	}
	return nodes, nil
}

// each runs f at once for all nodes that have answered so far.
func (nodes benchNodes) each(f func(*benchNode)) {
	var asked sync.WaitGroup
	for _, n := range nodes {
		if n.Unknown == "" {
			asked.Go(func() { f(n) })
		}
	}
	asked.Wait()
}

func (n *benchNode) read(ctx context.Context) (log slow.Report) {
	ctx, cancel := context.WithTimeout(ctx, health.NodeTimeout)
	defer cancel()
	if err := n.client.fetch(ctx, getCall("/admin/slow", nil), &log); err != nil {
		n.Unknown = whyNoCauses(err)
	}
	return log
}

func whyNoCauses(err error) string {
	if refusal(err).Status == http.StatusForbidden {
		return "the token may not read /admin/slow"
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Sprintf("no response within %v", health.NodeTimeout)
	}
	return err.Error()
}

// finish finds what has been added since watchNodes.
func (nodes benchNodes) finish(ctx context.Context) {
	nodes.each(func(n *benchNode) {
		after := n.read(ctx)
		if n.Unknown == "" {
			n.subtract(after)
		}
	})
}

func (n *benchNode) subtract(after slow.Report) {
	causes := []benchCause{}
	before := map[string]uint64{}
	for _, c := range n.before.Causes {
		before[c.Cause] = c.Count
	}
	for _, total := range after.Causes {
		c := benchCause{CauseTotal: total}
		if c.Count < before[c.Cause] {
			n.Unknown = "it has restarted during the run"
			return
		}
		c.Count -= before[c.Cause]
		for _, entry := range after.Slow {
			if entry.Cause == c.Cause && entry.AtMs >= n.before.NowMs {
				c.LongestUs = max(c.LongestUs, entry.TotalUs)
			}
		}
		if c.Count > 0 {
			causes = append(causes, c)
		}
	}
	slices.SortStableFunc(causes, func(a, b benchCause) int { return cmp.Compare(b.Count, a.Count) })
	n.SlowAfterUs, n.Causes = after.SlowAfterUs, causes
}

// show explains each cause once, below the nodes.
func (nodes benchNodes) show(s *session) error {
	var explained []string
	for _, n := range nodes {
		fmt.Fprintln(s.Out)
		if err := n.show(s); err != nil {
			return err
		}
		for _, c := range n.Causes {
			if text := printable(c.Cause + ": " + c.Meaning + " " + c.Advice); !slices.Contains(explained, text) {
				explained = append(explained, text)
			}
		}
	}
	if len(explained) > 0 {
		fmt.Fprintln(s.Out, "\n"+strings.Join(explained, "\n"))
	}
	return nil
}

func (n *benchNode) show(s *session) error {
	name, threshold := "the server", time.Duration(n.SlowAfterUs)*time.Microsecond
	if n.Role != "" {
		name = printable(n.Node + " (" + n.Role + ")")
	}
	if n.Unknown != "" {
		_, err := fmt.Fprintf(s.Out, "Slow requests on %s: unknown, %s.\n", name, printable(n.Unknown))
		return err
	}
	if len(n.Causes) == 0 {
		_, err := fmt.Fprintf(s.Out, "Requests over %v on %s: none.\n", threshold, name)
		return err
	}
	fmt.Fprintf(s.Out, "Requests over %v on %s:\n", threshold, name)
	var rows []string
	for _, c := range n.Causes {
		longest := "-"
		if c.LongestUs > 0 {
			longest = benchMillis(c.LongestUs)
		}
		rows = append(rows, fmt.Sprintf("%s\t%d\t%s", printable(c.Cause), c.Count, longest))
	}
	return s.table("CAUSE\tREQUESTS\tLONGEST", rows)
}
