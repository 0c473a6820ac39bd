package api

import (
	"path"
	"slices"
	"strings"

	"ayder/api/plain"
	"ayder/api/wire"
	"ayder/broker"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// table lists all of the server's calls. HEAD works wherever GET does, OPTIONS everywhere.
func table() []route {
	return slices.Concat(dataRoutes(), streamRoutes(), queueRoutes(), runnerRoutes(), registryRoutes(), serverRoutes())
}

// accepts returns the set of these parameters.
func accepts(params ...param) paramSet { return paramSet{}.with(params...) }

var (
	noParams      = accepts()
	produceParams = accepts(pPartition, pKey, pIdem, pTimeout, pTiming, pTime, pConcern, pExpected, pDurable,
		pKeepHeaders, pDelay, pDeliverAt, pAfter, pKeyFrom, pIdemFrom, pEcho, pEchoIf, pIgnoreParams)
	lineParams = produceParams.with(pWriter, pFrom, pTo, pEnvelope, pRoute, pFormat, pTextColumns, pDates,
		pColumns, pSkipLines, pCharset)
	consumeParams = accepts(pOffset, pLimit, pMaxBytes, pEncoding, pConsistency, pWait, pSince, pTimeout, pReadTimeout,
		pKey, pAnyKey, pKeyPrefix, pHeader, pUntil, pCompress)
	patternParams = accepts(pPattern, pOffset, pUntil, pLimit, pEncoding, pKey, pAnyKey, pKeyPrefix, pHeader,
		pCompress)
	pollParams      = accepts(pMember, pGeneration, pLimit, pMaxBytes, pEncoding, pWait, pAfter, pStreamMs, pCompress)
	takeParams      = accepts(pLimit, pMaxBytes, pEncoding, pWait, pLease, pAck, pLinger)
	cloudParams     = accepts(pPartition, pKey, pIdem, pTimeout, pTiming, pConcern, pDedupe)
	cloudReadParams = accepts(pPartition, pOffset, pHistory, pLimit, pMaxBytes, pConsistency, pWait, pSince)
	feedParams      = accepts(pToken, pPartition, pCursor, pCursorOf, pPageSize, pStream, pCount, pHeaders, pWait,
		pConsistency, pTypes, pSkipTypes)
	kvWriteParams = accepts(pCAS, pHistory, pTimeout, pTiming, pConcern)
	listParams    = accepts(pLimit, pAfter, pOffset, pSort, pSearch, pConsistency)
)

func dataRoutes() []route {
	const (
		anybody = auth.Role(0)
		read    = auth.Read
		write   = auth.Write
		admin   = auth.Admin

		anywhere            = broker.Anywhere
		local               = broker.Local
		localOrConfirmed    = broker.LocalOrConfirmed
		coordinated, leader = broker.Coordinated, broker.LeaderOnly
	)
	return []route{
		hot("POST /broker/topics/{topic}/produce", produce, write, leader, produceParams.with(pNull), appending),
		hot("POST /broker/topics/{topic}/produce-ndjson", produceNDJSON, write, leader, lineParams, appending),
		hot("GET /broker/consume/{topic}/{group}/{partition}", consume, read, localOrConfirmed,
			consumeParams.with(pHistory, pStreamMs), optionalGroup),
		hot("GET /broker/consume/{topic}/{group}", consumeTopic, read, localOrConfirmed,
			consumeParams.with(pCursor, pSynced), optionalGroup),
		hot("GET /broker/consume", consumePattern, read, coordinated, patternParams),
		hot("POST /broker/commit", commitOffset, read, leader, accepts(pTimeout, pLinger), pipelined, namesInBody),
		hot("POST /broker/atomic", writeAtomic, anybody, leader, accepts(pIdem), anyToken, gzipped, namesInBody),
		hot("POST /broker/groups/{group}/heartbeat", heartbeat, read, coordinated, noParams, keepsAlive),
		hot("GET /broker/groups/{group}/poll", poll, read, coordinated, pollParams, keepsAlive),
		hot("POST /broker/groups/{group}/poll", poll, read, coordinated, pollParams,
			keepsAlive, safe, namesInBody, listsOffsets),
		hot("POST /cloudevents/{topic}", produceCloudEvents, write, leader, cloudParams, gzipped, pipelined, decodes),
		hot("GET /cloudevents/{topic}", consumeCloudEvents, read, localOrConfirmed, cloudReadParams),
		hot("GET /feed/{topic}", feedAPI, read, localOrConfirmed, feedParams),
		hot("GET /feed/{topic}/events", feedEvents, read, localOrConfirmed, feedParams),
		hot("POST /kv/{ns}/{key...}", kvPut, write, leader, kvWriteParams.with(pTTL), gzipped, pipelined),
		hot("PUT /kv/{ns}/{key...}", kvPut, write, leader, kvWriteParams.with(pTTL), gzipped, pipelined),
		hot("PATCH /kv/{ns}/{key...}", kvIncrement, read|write, leader,
			kvWriteParams.with(pIncrement, pTTL, pIdem), pipelined),
		hot("GET /kv/{ns}/{key...}", kvGet, read, localOrConfirmed, accepts(pRaw, pHistory, pConsistency)),
		hot("DELETE /kv/{ns}/{key...}", kvDelete, write, leader, kvWriteParams, pipelined),
		hot("GET /kv/{ns}/{key...}/meta", kvMeta, read, localOrConfirmed, accepts(pConsistency)),
		hot("GET /kv/{ns}", kvList, read, localOrConfirmed, accepts(pPrefix, pLimit, pAfter, pWatch, pConsistency)),
		hot("POST /broker/tickets", issueTicket, anybody, anywhere, noParams, anyToken),
		hot("GET /health", health, anybody, anywhere, noParams),

		offLoop("POST /broker/topics", plain.CreateTopic, admin, leader, noParams, namesInBody),
		spanning("GET /broker/topics", plain.ListTopics, read, local, listParams, "topic"),
		offLoop("GET /broker/topics/{topic}", plain.DescribeTopic, read, local, accepts(pSince, pConsistency)),
		offLoop("DELETE /broker/topics/{topic}", plain.DeleteTopic, admin, leader, noParams),
		offLoop("POST /broker/topics/{topic}/partitions", plain.GrowTopic, admin, leader, noParams),
		offLoop("POST /broker/topics/{topic}/compaction", plain.SetCompaction, admin, leader, noParams),
		offLoop("GET /broker/topics/{topic}/move", plain.DescribeMove, admin, coordinated, accepts(pPartition)),
		offLoop("POST /broker/topics/{topic}/move", plain.StepMove, admin, leader, noParams),
		offLoop("GET /broker/topics/{topic}/writers", plain.ListWriters, write, coordinated,
			accepts(pName, pPrefix, pPartition, pLimit, pAfter)),
		offLoop("DELETE /broker/topics/{topic}/writers", plain.DeleteWriter, write, leader, accepts(pName, pPartition)),
		offLoop("POST /broker/delete-before", plain.DeleteBefore, admin, leader, noParams, namesInBody),
		offLoop("POST /broker/retention", plain.SetRetention, admin, leader, noParams, namesInBody),
		offLoop("GET /broker/retention", plain.ListRetention, read, local, accepts(pConsistency)),
		offLoop("GET /broker/delete-topics", plain.PreviewDeletion, admin, coordinated, accepts(pPattern)),
		offLoop("POST /broker/delete-topics", plain.DeleteTopics, admin, leader, noParams, namesInBody),
		spanning("GET /broker/groups", plain.ListGroups, read, local, listParams.with(pTopic, pWholeTopics), "group"),
		offLoop("GET /broker/groups/{group}", plain.DescribeGroup, read, local, accepts(pWholeTopics, pConsistency)),
		offLoop("DELETE /broker/groups/{group}", plain.DeleteGroup, admin, leader, accepts(pTopic)),
		offLoop("POST /broker/groups/{group}/commit", plain.CommitOffsets, read, leader,
			accepts(pLinger), namesInBody, listsOffsets, anyGroup),
		offLoop("POST /broker/groups/{group}/reset", plain.ResetGroup, admin, leader, noParams, namesInBody, anyGroup),
		offLoop("POST /broker/groups/{group}/join", plain.JoinGroup, read, coordinated, noParams,
			keepsAlive, namesInBody),
		offLoop("POST /broker/groups/{group}/leave", plain.LeaveGroup, read, coordinated, noParams, keepsAlive),
		offLoop("POST /broker/sql", plain.SQL, read, localOrConfirmed,
			accepts(pTimeout, pConsistency, pRowFormat, pPartial, pMaxBytes), safe, namesInBody, hasStatement),
		offLoop("POST /broker/query", plain.Query, read, localOrConfirmed,
			accepts(pTimeout, pConsistency, pPartial), safe, namesInBody, listsOffsets),
		offLoop("POST /broker/join", plain.Join, read, localOrConfirmed,
			accepts(pTimeout, pConsistency), safe, namesInBody, listsOffsets),
		offLoop("POST /broker/search", plain.Search, read, localOrConfirmed,
			accepts(pTimeout, pConsistency, pPartial), safe, namesInBody, listsOffsets),
		offLoop("POST /broker/schemas", plain.RegisterSchema, write, leader, noParams, anyTopic),
		offLoop("GET /broker/schemas", plain.ListSchemas, read, local, accepts(pConsistency), anyTopic),
		offLoop("GET /broker/schemas/{schema}", plain.GetSchema, read, local, accepts(pConsistency), anyTopic),
		offLoop("POST /broker/pipelines", plain.CreatePipeline, read|write|admin, leader, noParams, namesInBody),
		spanning("GET /broker/pipelines", plain.ListPipelines, read, local, accepts(pConsistency), "name"),
		offLoop("GET /broker/pipelines/{pipeline}", plain.DescribePipeline, read, local, accepts(pConsistency)),
		offLoop("PUT /broker/pipelines/{pipeline}", plain.ReplacePipeline, read|write|admin, leader, noParams,
			namesInBody),
		offLoop("POST /broker/pipelines/{pipeline}/pause", plain.PausePipeline, admin, leader, noParams),
		offLoop("POST /broker/pipelines/{pipeline}/resume", plain.ResumePipeline, admin, leader, noParams),
		offLoop("DELETE /broker/pipelines/{pipeline}", plain.DeletePipeline, admin, leader, noParams),
	}
}

func streamRoutes() []route {
	const (
		read        = auth.Read
		write       = auth.Write
		coordinated = broker.Coordinated
		leader      = broker.LeaderOnly
	)
	return []route{
		hot("PUT /v1/stream/{stream...}", createStream, write, leader, noParams, durableStreams, gzipped),
		hot("POST /v1/stream/{stream...}", appendStream, write, leader, noParams, durableStreams, gzipped, pipelined),
		hot("GET /v1/stream/{stream...}", readStream, read, coordinated, noParams, durableStreams),
		hot("DELETE /v1/stream/{stream...}", deleteStream, write, leader, noParams, durableStreams),

		spanning("GET /broker/streams", plain.ListStreams, read, coordinated, accepts(pPrefix, pAfter, pLimit), "path"),
		offLoop("GET /broker/streams/{stream...}", plain.DescribeStream, read, coordinated, accepts(pOffset, pLimit)),
	}
}

func queueRoutes() []route {
	const (
		read, admin   = auth.Read, auth.Admin
		local, leader = broker.Local, broker.LeaderOnly
		queue         = "/broker/queues/{topic}/{group}"
	)
	return []route{
		hot("POST "+queue+"/take", take, read, leader, takeParams),
		hot("POST "+queue+"/ack", verdict(engine.Ack), read, leader, accepts(pReceipt), pipelined),
		hot("POST "+queue+"/nack", verdict(engine.Nack), read, leader, accepts(pReceipt, pDelay, pReason), pipelined),
		hot("POST "+queue+"/release", verdict(engine.Release), read, leader, accepts(pReceipt, pDelay), pipelined),
		hot("POST "+queue+"/extend", verdict(engine.Extend), read, leader, accepts(pReceipt, pLease),
			pipelined, keepsAlive),
		hot("POST "+queue+"/reject", verdict(engine.Reject), read, leader, accepts(pReceipt, pReason), pipelined),

		spanning("GET /broker/queues", plain.ListQueues, read, local,
			accepts(pLimit, pAfter, pConsistency), "topic", "group"),
		offLoop("GET "+queue, plain.DescribeQueue, read, local, accepts(pConsistency)),
		offLoop("PUT "+queue, plain.ConfigureQueue, admin, leader, noParams),
		offLoop("DELETE "+queue, plain.DeleteQueue, admin, leader, noParams),
		offLoop("POST "+queue+"/redrive", plain.RedriveQueue, admin, leader, noParams),
		offLoop("POST "+queue+"/pause", plain.PauseQueue(true), admin, leader, noParams),
		offLoop("POST "+queue+"/resume", plain.PauseQueue(false), admin, leader, noParams),
		offLoop("POST "+queue+"/purge", plain.PurgeQueue, admin, leader, noParams),
		offLoop("POST "+queue+"/cancel", plain.CancelJob, admin, leader, noParams),
		offLoop("GET "+queue+"/jobs", plain.ListJobs, read, local, accepts(pState, pLimit, pAfter, pConsistency)),
	}
}

// runnerRoutes are all served by the leader, because only it knows how a runner is doing.
func runnerRoutes() []route {
	const (
		read                = auth.Read
		write               = auth.Write
		admin               = auth.Admin
		coordinated, leader = broker.Coordinated, broker.LeaderOnly
	)
	return []route{
		spanning("GET /broker/runners", plain.ListRunners, read, coordinated, noParams, "kind", "name"),
		spanning("GET /broker/schedules", plain.ListSchedules, read, coordinated, accepts(pLimit, pAfter), "name"),
		offLoop("GET /broker/schedules/{schedule}", plain.DescribeSchedule, read, coordinated, noParams),
		offLoop("PUT /broker/schedules/{schedule}", plain.PutSchedule, write|admin, leader, noParams, namesInBody),
		offLoop("POST /broker/schedules/{schedule}/run", plain.RunSchedule, write|admin, leader, noParams),
		offLoop("DELETE /broker/schedules/{schedule}", plain.DeleteSchedule, admin, leader, noParams),
		offLoop("PUT /broker/queues/{topic}/{group}/push", plain.SetPush, read|admin, leader, noParams),
		offLoop("GET /broker/queues/{topic}/{group}/push", plain.DescribePush, admin, coordinated, noParams),
		offLoop("DELETE /broker/queues/{topic}/{group}/push", plain.DeletePush, admin, leader, noParams),
		spanning("GET /broker/links", plain.ListLinks, read, coordinated, noParams, "name"),
		offLoop("GET /broker/links/{link}", plain.DescribeLink, read, coordinated, noParams),
		// A link acts with the operator's token for its remote, which no tenant may borrow.
		offLoop("PUT /broker/links/{link}", plain.PutLink, read|write|admin, leader, noParams, global, namesInBody),
		offLoop("POST /broker/links/{link}/resume", plain.ResumeLink, admin, leader, noParams, global),
		offLoop("DELETE /broker/links/{link}", plain.DeleteLink, admin, leader, noParams, global),
		spanning("GET /broker/tiers", plain.ListTiers, read, coordinated, accepts(pPattern), "topic"),
		offLoop("GET /broker/topics/{topic}/tier", plain.DescribeTier, read, coordinated, noParams),
		offLoop("PUT /broker/topics/{topic}/tier", plain.PutTier, admin, leader, noParams, topicOrPattern),
		offLoop("DELETE /broker/topics/{topic}/tier", plain.DeleteTier, admin, leader, noParams, topicOrPattern),
		// Only the operator can know whether another server still uses the store.
		offLoop("POST /broker/topics/{topic}/tier/resume", plain.ResumeTier, admin, leader, noParams,
			topicOrPattern, global),
		offLoop("POST /broker/topics/{topic}/tier/prune", plain.PruneTier, admin, leader, noParams,
			topicOrPattern, global),
		offLoop("POST /broker/topics/{topic}/tier/give-up", plain.GiveUpTierFile, admin, leader, noParams, global),
		spanning("GET /broker/edges", plain.ListEdges, read, coordinated, accepts(pLimit, pAfter, pSort, pSearch),
			"topic", "name", "direction"),
		offLoop("DELETE /broker/topics/{topic}/edges", plain.ForgetEdge, admin, leader, accepts(pName)),
		offLoop("POST /broker/topics/{topic}/link-read", plain.ReadForLink, read, coordinated, accepts(pWait), safe),
		offLoop("POST /broker/topics/{topic}/link-open", plain.OpenForLink, write, leader, noParams),
		offLoop("POST /broker/topics/{topic}/link-write", plain.WriteForLink, write, leader, noParams, linkPage),
	}
}

// registryRoutes are all served by the leader, because a client uses at once what it or another has just registered.
func registryRoutes() []route {
	const (
		read    = auth.Read
		write   = auth.Write
		admin   = auth.Admin
		subject = "/subjects/{subject}"
	)
	call := func(method, path string, h plain.Handler, role auth.Role, flags ...routeFlag) route {
		access := broker.LeaderOnly
		if role == read {
			access = broker.Coordinated
		}
		flags = append(flags, registry, anyTopic)
		return offLoop(method+" /registry"+path, plain.Registry(h), role, access, noParams, flags...)
	}
	return []route{
		call("GET", "/schemas/types", plain.SchemaTypes, read),
		call("GET", "/schemas/ids/{schema}", plain.GetByID, read),
		call("GET", "/schemas/ids/{schema}/schema", plain.OnlyText(plain.GetByID), read),
		call("GET", "/schemas/ids/{schema}/subjects", plain.SubjectsOfSchema, read),
		call("GET", "/schemas/ids/{schema}/versions", plain.VersionsOfSchema, read),
		call("GET", "/subjects", plain.ListSubjects, read),
		call("POST", subject, plain.LookUpVersion, read, safe),
		call("DELETE", subject, plain.DeleteVersions, admin),
		call("GET", subject+"/versions", plain.ListVersions, read),
		call("POST", subject+"/versions", plain.RegisterVersion, write),
		call("GET", subject+"/versions/{version}", plain.GetVersion, read),
		call("GET", subject+"/versions/{version}/schema", plain.OnlyText(plain.GetVersion), read),
		call("DELETE", subject+"/versions/{version}", plain.DeleteVersions, admin),
		call("POST", "/compatibility"+subject+"/versions", plain.TestCompatibility, read, safe),
		call("POST", "/compatibility"+subject+"/versions/{version}", plain.TestCompatibility, read, safe),
		call("GET", "/config", plain.GetLevel, read),
		call("PUT", "/config", plain.PutLevel, admin, global),
		call("DELETE", "/config", plain.DeleteLevel, admin, global),
		call("GET", "/config/{subject}", plain.GetLevel, read),
		call("PUT", "/config/{subject}", plain.PutLevel, admin),
		call("DELETE", "/config/{subject}", plain.DeleteLevel, admin),
	}
}

func serverRoutes() []route {
	const (
		anybody          = auth.Role(0)
		read             = auth.Read
		admin            = auth.Admin
		anywhere, leader = broker.Anywhere, broker.LeaderOnly
	)
	return []route{
		offLoop("GET /ready", plain.Ready, anybody, anywhere, accepts(pIgnoreFullDisk)),
		offLoop("GET /leader", plain.Leader, anybody, anywhere, noParams),
		offLoop("GET /broker/routes", plain.ListRoutes, anybody, anywhere, accepts(pCheck), anyToken),
		offLoop("GET /broker/token", plain.DescribeToken, anybody, anywhere, noParams, anyToken),
		offLoop("GET /metrics", plain.Metrics, read, anywhere, accepts(pTotals)),
		offLoop("GET /metrics_ha", plain.ClusterMetrics, read, anywhere, noParams),
		offLoop("GET /ha/membership", plain.ListNodes, admin, anywhere, noParams, global),
		offLoop("POST /ha/membership/add", plain.AddNode, admin, leader, noParams, global),
		offLoop("POST /ha/membership/promote", plain.PromoteNode, admin, leader, noParams, global),
		offLoop("POST /ha/membership/remove", plain.RemoveNode, admin, leader, noParams, global),
		offLoop("POST /ha/transfer", plain.Transfer, admin, leader, noParams, global),
		offLoop("GET /admin/timing", plain.Timing, read, anywhere, accepts(pReset)),
		offLoop("GET /admin/slow", plain.SlowLog, read, anywhere, noParams),
		offLoop("GET /admin/history", plain.History, read, anywhere, accepts(pAge, pStep, pTotals)),
		offLoop("GET /admin/problems", plain.Problems, read, anywhere, accepts(pLocal)),
		offLoop("GET /admin/host", plain.Host, read, anywhere, accepts(pAge), global),
		offLoop("GET /admin/sealed/status", plain.LogStatus, read, anywhere, noParams),
		offLoop("POST /admin/compact", plain.Compact, admin, anywhere, noParams, global),
		offLoop("POST /admin/sealed/gc", plain.CompactAndWait, admin, anywhere, noParams, global),
		offLoop("POST /admin/erase", plain.Erase, admin, anywhere, noParams, global),
		offLoop("POST /admin/sealed/release", plain.Release, admin, anywhere, noParams, global),
		offLoop("GET /admin/backup", plain.ListFiles, admin, anywhere, noParams, global),
		offLoop("GET /admin/backup/{piece}", plain.ReadFile, admin, anywhere, accepts(pOffset, pMaxBytes), global),
		offLoop("GET /debug/pprof", plain.ListProfiles, admin, anywhere, noParams, global),
		offLoop("GET /debug/pprof/{profile}", plain.Profile, admin, anywhere, accepts(pSeconds, pDebug, pGC), global),
		offLoop("GET /openapi.json", plain.OpenAPI, anybody, anywhere, noParams, webPage),
		offLoop("GET /docs", plain.DocsPage, anybody, anywhere, noParams, webPage),
		offLoop("GET /docs/{page}", plain.DocsPage, anybody, anywhere, noParams, webPage),
		offLoop("GET /docs/errors", plain.DocsErrors, anybody, anywhere, noParams, webPage),
		offLoop("GET /", plain.Home, anybody, anywhere, noParams, webPage),
		offLoop("GET /console", plain.Console, anybody, anywhere, noParams, webPage),
		offLoop("GET /console/{file}", plain.Console, anybody, anywhere, noParams, webPage),
	}
}

// handler serves a call of the hot lane. It runs on a loop, perhaps several times, and must not block.
type handler func(l *loop, x *exchange) (reply, error)

// route is one line of the table.
type route struct {
	method  httpparse.Method
	path    string
	handler handler
	role    auth.Role // 0: no token is needed
	access  broker.Access
	params  paramSet // the query parameters that it takes
	flags   routeFlag

	id   int      // its index in the table, under which timings are recorded
	vars []string // the names of the path's variables
}

type routeFlag uint64

const (
	global            routeFlag = 1 << iota // a token that reaches only names with a prefix does not suffice
	anyTopic                                // nor does one that reaches no topic
	gzipped                                 // the body may be compressed
	safe                                    // a POST that changes nothing, so the method QUERY works too
	pipelined                               // it may run while its connection has responses pending; every hot write is
	anyToken                                // it needs a token, though no role
	durableStreams                          // of the Durable Streams protocol, which has its own rules for the query
	keepsAlive                              // it keeps a membership or a lease alive, whatever else the token has used
	decodes                                 // its handler decodes the body, which takes memory, before it is forwarded
	checkedOnConnLoop                       // of the head it needs only args and message headers (forward_loop.go)
	registry                                // of Confluent's Schema Registry, with its own rules for query and errors
	linkPage                                // its body may hold the largest message
	listsOffsets                            // its body has the offsets of a group or a pattern
	webPage                                 // it ignores its query, to which mail programs and login proxies add
	namesInBody                             // its body names topics, which decide its cluster (forward_cluster.go)
	hasStatement                            // its body is SQL, which decides its role and access (statement.go)
	anyGroup                                // the name of its group has no say in that
	optionalGroup                           // it only reads, so a group that the token may not use counts as none
	topicOrPattern                          // the topic in its path may be a pattern
	audited                                 // it leaves an audit line; compile sets this by needsAudit
	plainLane

	appending = gzipped | pipelined | decodes | checkedOnConnLoop
)

func (r *route) is(f routeFlag) bool { return r.flags&f != 0 }

// textBytesMax limits a body that is decoded as a whole.
func (r *route) textBytesMax() int {
	if r.is(listsOffsets) {
		return wire.OffsetsBytesMax
	}
	return wire.TextBytesMax
}

var methods = map[string]httpparse.Method{
	"GET": httpparse.GET, "POST": httpparse.POST, "PUT": httpparse.PUT, "PATCH": httpparse.PATCH,
	"DELETE": httpparse.DELETE,
}

// hot is a route that is served on the loop.
func hot(pattern string, h handler, role auth.Role, a broker.Access, params paramSet, flags ...routeFlag) route {
	method, path, _ := strings.Cut(pattern, " ")
	r := route{method: methods[method], path: path, handler: h, role: role, access: a, params: params}
	if params.has(pConsistency) { // both say whether a follower may serve the read
		r.params.add(pMaxAge)
	}
	for _, f := range flags {
		r.flags |= f
	}
	return r
}

// offLoop is a route that is served on a goroutine.
func offLoop(
	pattern string, h plain.Handler, role auth.Role, a broker.Access, params paramSet, flags ...routeFlag,
) route {
	begin := func(l *loop, x *exchange) (reply, error) { return l.beginCall(x, h) }
	return hot(pattern, begin, role, a, params, append(flags, plainLane)...)
}

// spanning is offLoop for a list that can span all clusters. keys are the fields that name an item.
func spanning(pattern string, h plain.Handler, role auth.Role, a broker.Access, params paramSet, keys ...string) route {
	list := plain.List{Name: path.Base(pattern), Keys: keys, Paged: params.has(pLimit), Local: h}
	return offLoop(pattern, list.Serve, role, a, params.with(pClusters))
}
