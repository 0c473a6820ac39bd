// Package slow keeps the slow log: the last requests that took too long, each with its cause.
//
// A quick request costs one comparison. A slow one goes into its loop's [Recorder], which hands it to the [Log] at the
// end of the turn. Meanwhile the log collects a timeline of whatever can hold requests up: stalls of the loops, slow
// writes, changes of leader, a used-up CPU quota, and housekeeping. A little later, once all of that is known, a
// goroutine lays the request over the timeline. Each moment of the request goes to the first thing that explains it,
// or else to what its stage waits for, and the largest share is the cause (attribution.go). An entry also names the
// follower that it waited for, and the topic that filled the commits (culprit.go).
//
// That goroutine sleeps until there is a slow request, so an idle server never wakes. All times are nanoseconds of
// [Options.Now].
//
// The log also has the node's history of the last day (history.go): the times of all requests, commits and disk writes,
// and the slow requests of each cause. Whatever judges the node's speed reads that, by [Log.History] or [Log.Slowness],
// and never a total since the start.
//
// New background work must call [Log.Begin], and a new kind of waiting must set the request's [Wait].
package slow
