package health

// Summary is a node's row in the table of ayder cluster status. What is not known is nil.
type Summary struct {
	NodeID       string  `json:"node_id"`
	Address      *string `json:"address"`
	Role         *string `json:"role"`
	Voter        bool    `json:"voter"`
	Lag          *uint64 `json:"lag"`
	DiskFree     *uint64 `json:"disk_free_bytes"`
	ClockAheadMs *int64  `json:"clock_ahead_ms"`
	Version      *string `json:"version"`
	Direct       bool    `json:"direct"` // the node itself has answered whoever made the survey
}

// Summaries has a row for each node.
func (v *Survey) Summaries() []Summary {
	rows := []Summary{}
	for _, n := range v.Nodes {
		row := v.summaryOf(n)
		row.Direct, row.Address = n.Answered(), nil
		if n.At != nil && n.At.Host != "" {
			row.Address = &n.At.Host
		} else if n.HTTPAddr != "" && v.inside {
			row.Address = &n.HTTPAddr
		}
		rows = append(rows, row)
	}
	return rows
}

// summaryOf prefers the row of a survey from inside, which compares the lag and the clock with the leader's.
func (v *Survey) summaryOf(n *Node) Summary {
	if v.view != nil {
		if row := v.view.row(n); row != nil && (row.Direct || !n.Answered()) {
			return *row
		}
	}
	row := Summary{NodeID: n.NodeID, Voter: n.Voter}
	if entries, known := v.Lag(n); known {
		row.Lag = &entries
	}
	if v.Hidden(n) {
		if v.leader == nil && v.heard(n) {
			row.Role = new("leader")
		}
		return row
	}
	if s := n.Status; s != nil {
		row.Role = &s.Role
		if s.Version != "" {
			row.Version = &s.Version
		}
		if s.KnowsDisk() {
			row.DiskFree = &s.DiskFree
		}
	}
	if ahead, known := v.ClockSkew(n); known {
		row.ClockAheadMs = new(ahead.Milliseconds())
	}
	return row
}
