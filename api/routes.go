package api

import (
	"path"
	"slices"
	"strings"

	"ayder/api/plain"
	"ayder/broker"
	"ayder/engine"
	"ayder/httpparse"
	"ayder/internal/auth"
)

// table lists all of the server's calls. HEAD works wherever GET does, OPTIONS everywhere.
func table() []route {
	return slices.Concat(dataRoutes(), streamRoutes(), queueRoutes(), runnerRoutes(), registryRoutes(), serverRoutes())
}

func dataRoutes() []route {
	const (
		anybody, read, write, admin = auth.Role(0), auth.Read, auth.Write, auth.Admin

		anywhere, local, linearizable = broker.Anywhere, broker.Local, broker.Linearizable
		coordinated, leader           = broker.Coordinated, broker.LeaderOnly
	)
	return []route{
		hot("POST /broker/topics/{topic}/produce", produce, write, leader, produceParams|pNull, appending),
		hot("POST /broker/topics/{topic}/produce-ndjson", produceNDJSON, write, leader, lineParams, appending),
		hot("GET /broker/consume/{topic}/{group}/{partition}", consume, read, linearizable, consumeParams),
		hot("GET /broker/consume/{topic}/{group}", consumeTopic, read, linearizable, consumeParams|pCursor),
		hot("POST /broker/commit", commitOffset, read, leader, pTimeout, pipelined, namesInBody),
		hot("POST /broker/atomic", writeAtomic, anybody, leader, pIdem, anyToken, gzipped, namesInBody),
		hot("POST /broker/groups/{group}/heartbeat", heartbeat, read, coordinated, 0, upkeep),
		hot("GET /broker/groups/{group}/poll", poll, read, coordinated, pollParams, upkeep),
		hot("POST /cloudevents/{topic}", produceCloudEvents, write, leader, cloudParams, gzipped, pipelined, decodes),
		hot("GET /cloudevents/{topic}", consumeCloudEvents, read, linearizable, cloudReading),
		hot("GET /feed/{topic}", feedAPI, read, linearizable, feedParams),
		hot("GET /feed/{topic}/events", feedEvents, read, linearizable, feedParams),
		hot("POST /kv/{ns}/{key...}", kvPut, write, leader, kvWriteParams|pTTL, gzipped, pipelined),
		hot("PUT /kv/{ns}/{key...}", kvPut, write, leader, kvWriteParams|pTTL, gzipped, pipelined),
		hot("GET /kv/{ns}/{key...}", kvGet, read, linearizable, pRaw|pConsistency),
		hot("DELETE /kv/{ns}/{key...}", kvDelete, write, leader, kvWriteParams, pipelined),
		hot("GET /kv/{ns}/{key...}/meta", kvMeta, read, linearizable, pConsistency),
		hot("GET /kv/{ns}", kvList, read, linearizable, pPrefix|pLimit|pAfter|pWatch|pConsistency),
		hot("POST /broker/tickets", issueTicket, anybody, anywhere, 0, anyToken),
		hot("GET /health", health, anybody, anywhere, 0),

		offLoop("POST /broker/topics", plain.CreateTopic, admin, leader, 0, namesInBody),
		spanning("GET /broker/topics", plain.ListTopics, read, local, listParams, "topic"),
		offLoop("GET /broker/topics/{topic}", plain.DescribeTopic, read, local, pSince|pConsistency),
		offLoop("DELETE /broker/topics/{topic}", plain.DeleteTopic, admin, leader, 0),
		offLoop("POST /broker/topics/{topic}/partitions", plain.GrowTopic, admin, leader, 0),
		offLoop("POST /broker/topics/{topic}/compaction", plain.SetCompaction, admin, leader, 0),
		offLoop("GET /broker/topics/{topic}/writers", plain.ListWriters, write, coordinated,
			pName|pPrefix|pPartition|pLimit|pAfter),
		offLoop("DELETE /broker/topics/{topic}/writers", plain.DeleteWriter, write, leader, pName|pPartition),
		offLoop("POST /broker/delete-before", plain.DeleteBefore, admin, leader, 0, namesInBody),
		offLoop("POST /broker/retention", plain.SetRetention, admin, leader, 0, namesInBody),
		spanning("GET /broker/groups", plain.ListGroups, read, local, listParams|pTopic|pWholeTopics, "group"),
		offLoop("GET /broker/groups/{group}", plain.DescribeGroup, read, local, pWholeTopics|pConsistency),
		offLoop("DELETE /broker/groups/{group}", plain.DeleteGroup, admin, leader, 0),
		offLoop("POST /broker/groups/{group}/commit", plain.CommitOffsets, read, leader, 0, namesInBody, anyGroup),
		offLoop("POST /broker/groups/{group}/reset", plain.ResetGroup, admin, leader, 0, namesInBody, anyGroup),
		offLoop("POST /broker/groups/{group}/join", plain.JoinGroup, read, coordinated, 0, upkeep, namesInBody),
		offLoop("POST /broker/groups/{group}/leave", plain.LeaveGroup, read, coordinated, 0, upkeep),
		offLoop("POST /broker/query", plain.Query, read, linearizable, pTimeout|pConsistency, safe, namesInBody),
		offLoop("POST /broker/join", plain.Join, read, linearizable, pTimeout|pConsistency, safe, namesInBody),
		offLoop("POST /broker/search", plain.Search, read, linearizable, pTimeout|pConsistency, safe, namesInBody),
		offLoop("POST /broker/schemas", plain.RegisterSchema, write, leader, 0, anyTopic),
		offLoop("GET /broker/schemas", plain.ListSchemas, read, local, pConsistency, anyTopic),
		offLoop("GET /broker/schemas/{schema}", plain.GetSchema, read, local, pConsistency, anyTopic),
		offLoop("POST /broker/pipelines", plain.CreatePipeline, read|write|admin, leader, 0, namesInBody),
		spanning("GET /broker/pipelines", plain.ListPipelines, read, local, pConsistency, "name"),
		offLoop("GET /broker/pipelines/{pipeline}", plain.DescribePipeline, read, local, pConsistency),
		offLoop("DELETE /broker/pipelines/{pipeline}", plain.DeletePipeline, admin, leader, 0),
	}
}

func streamRoutes() []route {
	const read, write, coordinated, leader = auth.Read, auth.Write, broker.Coordinated, broker.LeaderOnly
	return []route{
		hot("PUT /v1/stream/{stream...}", createStream, write, leader, 0, durableStreams, gzipped),
		hot("POST /v1/stream/{stream...}", appendStream, write, leader, 0, durableStreams, gzipped, pipelined),
		hot("GET /v1/stream/{stream...}", readStream, read, coordinated, 0, durableStreams),
		hot("DELETE /v1/stream/{stream...}", deleteStream, write, leader, 0, durableStreams),

		spanning("GET /broker/streams", plain.ListStreams, read, coordinated, pPrefix|pAfter|pLimit, "path"),
		offLoop("GET /broker/streams/{stream...}", plain.DescribeStream, read, coordinated, pOffset|pLimit),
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
		hot("POST "+queue+"/ack", settle(engine.Ack), read, leader, pReceipt, pipelined),
		hot("POST "+queue+"/nack", settle(engine.Nack), read, leader, pReceipt|pDelay|pReason, pipelined),
		hot("POST "+queue+"/release", settle(engine.Release), read, leader, pReceipt|pDelay, pipelined),
		hot("POST "+queue+"/extend", settle(engine.Extend), read, leader, pReceipt|pLease, pipelined, upkeep),
		hot("POST "+queue+"/reject", settle(engine.Reject), read, leader, pReceipt|pReason, pipelined),

		spanning("GET /broker/queues", plain.ListQueues, read, local, pLimit|pAfter|pConsistency, "topic", "group"),
		offLoop("GET "+queue, plain.DescribeQueue, read, local, pConsistency),
		offLoop("PUT "+queue, plain.ConfigureQueue, admin, leader, 0),
		offLoop("DELETE "+queue, plain.DeleteQueue, admin, leader, 0),
		offLoop("POST "+queue+"/redrive", plain.RedriveQueue, admin, leader, 0),
		offLoop("POST "+queue+"/pause", plain.PauseQueue(true), admin, leader, 0),
		offLoop("POST "+queue+"/resume", plain.PauseQueue(false), admin, leader, 0),
		offLoop("POST "+queue+"/purge", plain.PurgeQueue, admin, leader, 0),
		offLoop("POST "+queue+"/cancel", plain.CancelJob, admin, leader, 0),
		offLoop("GET "+queue+"/jobs", plain.ListJobs, read, local, pState|pLimit|pAfter|pConsistency),
	}
}

// runnerRoutes are all served by the leader, because only it knows how a runner is doing.
func runnerRoutes() []route {
	const (
		read, write, admin  = auth.Read, auth.Write, auth.Admin
		coordinated, leader = broker.Coordinated, broker.LeaderOnly
	)
	return []route{
		spanning("GET /broker/runners", plain.ListRunners, read, coordinated, 0, "kind", "name"),
		spanning("GET /broker/schedules", plain.ListSchedules, read, coordinated, pLimit|pAfter, "name"),
		offLoop("GET /broker/schedules/{schedule}", plain.DescribeSchedule, read, coordinated, 0),
		offLoop("PUT /broker/schedules/{schedule}", plain.PutSchedule, write|admin, leader, 0, namesInBody),
		offLoop("DELETE /broker/schedules/{schedule}", plain.DeleteSchedule, admin, leader, 0),
		offLoop("PUT /broker/queues/{topic}/{group}/push", plain.SetPush, read|admin, leader, 0),
		offLoop("GET /broker/queues/{topic}/{group}/push", plain.DescribePush, admin, coordinated, 0),
		offLoop("DELETE /broker/queues/{topic}/{group}/push", plain.DeletePush, admin, leader, 0),
		spanning("GET /broker/links", plain.ListLinks, read, coordinated, 0, "name"),
		offLoop("GET /broker/links/{link}", plain.DescribeLink, read, coordinated, 0),
		// A link acts with the operator's token for its remote, which no tenant may borrow.
		offLoop("PUT /broker/links/{link}", plain.PutLink, read|write|admin, leader, 0, global, namesInBody),
		offLoop("POST /broker/links/{link}/resume", plain.ResumeLink, admin, leader, 0, global),
		offLoop("DELETE /broker/links/{link}", plain.DeleteLink, admin, leader, 0, global),
		offLoop("POST /broker/topics/{topic}/link-read", plain.ReadForLink, read, coordinated, pWait, safe),
		offLoop("POST /broker/topics/{topic}/link-open", plain.OpenForLink, write, leader, 0),
		offLoop("POST /broker/topics/{topic}/link-write", plain.WriteForLink, write, leader, 0, linkPage),
	}
}

// registryRoutes are all served by the leader, because a client uses at once what it or another has just registered.
func registryRoutes() []route {
	const read, write, admin, subject = auth.Read, auth.Write, auth.Admin, "/subjects/{subject}"
	call := func(method, path string, h plain.Handler, role auth.Role, traits ...trait) route {
		access := broker.LeaderOnly
		if role == read {
			access = broker.Coordinated
		}
		traits = append(traits, registry, anyTopic)
		return offLoop(method+" /registry"+path, plain.Registry(h), role, access, 0, traits...)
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
		anybody, read, admin = auth.Role(0), auth.Read, auth.Admin
		anywhere, leader     = broker.Anywhere, broker.LeaderOnly
	)
	return []route{
		offLoop("GET /ready", plain.Ready, anybody, anywhere, 0),
		offLoop("GET /leader", plain.Leader, anybody, anywhere, 0),
		offLoop("GET /broker/routes", plain.ListRoutes, anybody, anywhere, pCheck, anyToken),
		offLoop("GET /metrics", plain.Metrics, read, anywhere, pTotals),
		offLoop("GET /metrics_ha", plain.ClusterMetrics, read, anywhere, 0),
		offLoop("GET /ha/membership", plain.ListNodes, admin, anywhere, 0, global),
		offLoop("POST /ha/membership/add", plain.AddNode, admin, leader, 0, global),
		offLoop("POST /ha/membership/promote", plain.PromoteNode, admin, leader, 0, global),
		offLoop("POST /ha/membership/remove", plain.RemoveNode, admin, leader, 0, global),
		offLoop("POST /ha/transfer", plain.Transfer, admin, leader, 0, global),
		offLoop("GET /admin/timing", plain.Timing, read, anywhere, pReset),
		offLoop("GET /admin/sealed/status", plain.LogStatus, read, anywhere, 0),
		offLoop("POST /admin/compact", plain.Compact, admin, anywhere, 0, global),
		offLoop("POST /admin/sealed/gc", plain.CompactAndWait, admin, anywhere, 0, global),
		offLoop("POST /admin/erase", plain.Erase, admin, anywhere, 0, global),
		offLoop("POST /admin/sealed/release", plain.Release, admin, anywhere, 0, global),
		offLoop("GET /admin/backup", plain.ListFiles, admin, anywhere, 0, global),
		offLoop("GET /admin/backup/{piece}", plain.ReadFile, admin, anywhere, pOffset|pMaxBytes, global),
		offLoop("GET /openapi.json", plain.OpenAPI, anybody, anywhere, 0, webPage),
		offLoop("GET /docs", plain.DocsPage, anybody, anywhere, 0, webPage),
		offLoop("GET /docs/{page}", plain.DocsPage, anybody, anywhere, 0, webPage),
		offLoop("GET /docs/errors", plain.DocsErrors, anybody, anywhere, 0, webPage),
		offLoop("GET /", plain.Home, anybody, anywhere, 0, webPage),
		offLoop("GET /console", plain.Console, anybody, anywhere, 0, webPage),
		offLoop("GET /console/{file}", plain.Console, anybody, anywhere, 0, webPage),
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
	params  param // the query parameters that it takes
	traits  trait

	id   int      // its index in the table, under which timings are recorded
	vars []string // the names of the path's variables
}

type trait uint16

const (
	global         trait = 1 << iota // a token that reaches only names with a prefix does not suffice
	anyTopic                         // nor does one that reaches no topic
	gzipped                          // the body may be compressed
	safe                             // a POST that changes nothing, so the method QUERY works too
	pipelined                        // it may run while its connection has responses pending; every hot write is
	anyToken                         // it needs a token, though no role
	durableStreams                   // of the Durable Streams protocol, which has its own rules for the query
	upkeep                           // it keeps a membership or a lease alive, whatever else the token has used
	decodes                          // its handler decodes the body, which takes room, before it joins a convoy
	checkedAtHome                    // of the head, its handler needs only args and message headers (parcel.go)
	registry                         // of Confluent's Schema Registry, with its own rules for the query and for errors
	linkPage                         // its body may hold the largest message
	webPage                          // it ignores its query, to which mail programs and login proxies add
	namesInBody                      // its body names topics, which decide its cluster (home.go)
	anyGroup                         // the name of its group has no say in that
	plainLane

	appending = gzipped | pipelined | decodes | checkedAtHome
)

func (r *route) is(t trait) bool { return r.traits&t != 0 }

var methods = map[string]httpparse.Method{
	"GET": httpparse.GET, "POST": httpparse.POST, "PUT": httpparse.PUT, "DELETE": httpparse.DELETE,
}

// hot is a route that is served on the loop.
func hot(pattern string, h handler, role auth.Role, a broker.Access, params param, traits ...trait) route {
	method, path, _ := strings.Cut(pattern, " ")
	r := route{method: methods[method], path: path, handler: h, role: role, access: a, params: params}
	for _, t := range traits {
		r.traits |= t
	}
	return r
}

// offLoop is a route that is served on a goroutine.
func offLoop(pattern string, h plain.Handler, role auth.Role, a broker.Access, params param, traits ...trait) route {
	begin := func(l *loop, x *exchange) (reply, error) { return l.beginCall(x, h) }
	return hot(pattern, begin, role, a, params, append(traits, plainLane)...)
}

// spanning is offLoop for a list that can span all clusters. keys are the fields that name an item.
func spanning(pattern string, h plain.Handler, role auth.Role, a broker.Access, params param, keys ...string) route {
	list := plain.List{Name: path.Base(pattern), Keys: keys, Paged: params&pLimit != 0, Local: h}
	return offLoop(pattern, list.Serve, role, a, params|pClusters)
}
