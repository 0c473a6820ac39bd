package raftlog

// DefaultOptions are what the zero Options stand for.
func DefaultOptions() (o Options) {
	o.setDefaults()
	return o
}
