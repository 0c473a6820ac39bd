package metrics

const (
	// PartitionsMax is how many partitions get series of their own. Three series each: beyond this
	// a scrape would be megabytes, and Prometheus would suffer more than we would.
	PartitionsMax = 2000

	// GroupLagsMax is how many of the places at which groups read get a series of their own.
	GroupLagsMax = 2000

	// GroupsMax is how many groups get a series for their members, and for their losses in a topic.
	GroupsMax = 2000

	// QueueGroupsMax is how many queue groups get series of their own, eleven each.
	QueueGroupsMax = 500

	// EdgesMax is how many edges get series of their own, two each.
	EdgesMax = 2000

	// TieredTopicsMax is how many tiered topics get series of their own, five each.
	TieredTopicsMax = 500

	// boundsMax is the largest number of bounds of a Histogram.
	boundsMax = 24

	// cacheLineBytes keeps what one loop writes away from what another one does.
	cacheLineBytes = 64
)
