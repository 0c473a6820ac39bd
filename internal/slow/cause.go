package slow

// Cause is why a request was slow.
type Cause uint8

// The causes. The guide lists them too, and a test compares the two.
const (
	Unknown Cause = iota
	Paused
	CPU
	GC
	BusyLoop
	Overload
	Disk
	Follower
	Election
	Leader
	Client
	Work

	// CauseCount is how many causes there are.
	CauseCount = int(Work) + 1
)

var causes = [CauseCount]struct{ name, meaning, advice string }{
	Unknown: {
		"unknown", "Nothing that the server watches explains the time.",
		"Take a trace from /debug/pprof/trace while it happens, and check whether the server is swapped out.",
	},
	Paused: {
		"paused",
		"The process did not run: it was stopped or frozen, or the host of its virtual machine took the cores.",
		"Look for snapshots, migrations and stolen time, or move to dedicated cores.",
	},
	CPU: {
		"cpu", "The server was ready to run, but had no core or had used up its CPU quota.",
		"Move other programs off its cores, or give it more CPU.",
	},
	GC: {
		"gc", "The garbage collector held up an event loop.",
		"Give the server more memory, or store fewer keys.",
	},
	BusyLoop: {
		"busy_loop", "An event loop was busy with one long piece of work.",
		"Take a profile from /debug/pprof/profile. Smaller batches or more --loops may help.",
	},
	Overload: {
		"overload", "The request waited behind other requests, or for memory.",
		"Send less at a time, or add --loops, --shards or memory.",
	},
	Disk: {
		"disk", "This node's disk took long to sync a write, or to create the next segment.",
		"See which housekeeping was at work, what else uses the disk, and whether a host steals time.",
	},
	Follower: {
		"follower", "The leader waited for its followers, or this follower was behind.",
		"Check the followers' disks and CPU, and the network between the nodes.",
	},
	Election: {
		"election", "The cluster was without a leader, or changed it.",
		"The nodes' logs say why the leader changed.",
	},
	Leader: {
		"leader", "The request was forwarded to the leader, or to another cluster, and the response took long.",
		"Read the slow log of that node.",
	},
	Client: {
		"client", "The request arrived slowly, or its response was read slowly.",
		"Check the client, and the network to it.",
	},
	Work: {
		"work", "The request itself had much to do, such as a query, long list, large write or read of old messages.",
		"Send or ask for less at a time. A large write also holds up other writes.",
	},
}

// String returns the cause's name in responses, metrics and the server's log.
func (c Cause) String() string { return causes[c].name }
