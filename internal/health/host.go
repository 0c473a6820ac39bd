package health

// Finding is what one check says of a server's host. It is never a Problem, because it may be so on purpose.
type Finding struct {
	Check  string `json:"check"`
	State  string `json:"state"`
	Found  string `json:"found"`
	Advice string `json:"advice,omitempty"`
}

// The states of a Finding.
const (
	Good    = "ok"
	Hurts   = "hurts" // latency or durability; there is advice
	Unknown = "unknown"
)
