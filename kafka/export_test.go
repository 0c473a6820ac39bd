package kafka

import "github.com/twmb/franz-go/pkg/kmsg"

// What the tests in package kafka_test need. They are outside this package because they run whole nodes.

const (
	RequestBytesMax   = requestBytesMax
	SmallRequestBytes = smallRequestBytes
	ProduceVersionMin = produceVersionMin
	DisconnectDelay   = disconnectDelay
	FirstRequestWait  = firstRequestWait
)

var (
	ErrTransactions = errTransactions
	Joining         = joining
	FirstError      = firstError
)

// VersionMax is the highest version of a request that is served.
func VersionMax(req kmsg.Request) int16 {
	for _, a := range apis {
		if int16(a.key) == req.Key() {
			return a.max
		}
	}
	return 0
}
