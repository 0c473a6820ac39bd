openapi: 3.1.0
info:
  title: Ayder
  version: 0.9.0
  summary: An HTTP-native durable event log
  description: |
    Errors have the shape of `#/components/schemas/Error`, and `/docs/errors` explains their codes. Unknown query parameters and
    JSON fields get a 400 that names them. 64-bit values are JSON integers, and JSON responses end with a newline. Every response
    has a `Server-Timing` header, unless that is turned off. Durations and sizes may have a unit, as in `2d` or `4MiB`, and
    a fraction of a millisecond is rounded.

    `HEAD` works wherever `GET` does, `OPTIONS` everywhere, and `QUERY` for queries and joins. A doubled or trailing slash is
    ignored, except in keys and in place of a name. A request that breaks HTTP's framing or limits gets 400, 408, 413, 414, 431,
    501 or 505, and its connection is closed.

    With `AYDER_COMPAT=c` some answers differ, as `/docs/moving` explains. The errors that come with 200 are `not_found`,
    `cas_mismatch`, `payload_too_large`, `invalid_json` and `bad_query`. Streams, long polls, whole-topic reads, keys read with
    `raw=1` or `HEAD`, and a page whose messages are deleted while it is read keep their usual errors.

    In that mode, the answers to produces, to `/broker/commit` and to changes of keys have the fields of the C program's commit
    `3b9377b`. `local_fsync`: the write is on the disk of the single node or the leader; false if the timeout or the leadership
    ended first. `quorum_committed`: a majority of a cluster's voters has it on disk. `failover_safe`: those are at least two.
    `applied_all_workers`: every read on that node sees it. `raft_index`, in a cluster: its `batch_id`, or 0 for a duplicate.
    `durability_scope`: `quorum`, or else `local`, or else `memory`. A rocket topic and `timeout_ms=0` give `memory`, and
    `concern=async` gives `local` unless the commit was quicker. After `timeout_ms` the answer is 200 with `memory`, where the C
    program sends 503. The write continues; repeat it with its `idempotency_key` to learn the outcome.

    The response to a write, or to a read that only the leader serves, has the header `Ayder-Batch-Id`: a log index that covers
    what the request wrote or saw. Streams, 307, 5xx and writes that `timeout_ms` ended early have none. Any read accepts it as
    `Ayder-Min-Batch-Id`. With the request header `Ayder-Batch-History: on`, the index is followed by a dot and its history, and
    is refused once a restore has undone that.

    On a cluster's leader, queries and reads of messages and keys are linearizable: they see every write that was acknowledged
    before the request arrived. A read that a follower serves has the header `Ayder-Age-Ms`: how long ago that
    node last had all that was committed, or `unknown` if it has not since its start, or for nine hours.
    `/docs/reference-clusters` says what a node does when it is behind.

    With several clusters (`/docs/scale-out`), the response of another cluster has the header `Ayder-Cluster`. As a request
    header, that chooses the cluster for a call that names no topic, namespace or stream. `Ayder-Topic` does so by the name of a
    topic.

    A follower forwards writes, group members' calls and reads of rocket topics to the leader. If the leader is lost meanwhile, a
    write or a waiting take gets 503 `leadership_lost`, and is never retried. A read is repeated at the next leader, except a long
    poll from `latest` or `now`, which gets 503 `no_leader`; poll from an offset to miss nothing. Without a leader, a request
    waits for up to three times the sum of `--raft-heartbeat-ms` and `--raft-election-ms`, or its `timeout_ms`. A write that gets
    `no_leader`, `overloaded` or 307 was not stored.

    With full memory, the writes that `/docs/reference-memory` lists get 507 `memory_full`. So does a rocket topic, if dropping
    old messages makes no room. A large response may wait for memory, and gets 503 after 10 seconds; a list, a description, a
    query or a forwarded read after a minute.

    A tiered topic's evicted messages are read from its store. If that fails or is slow, any call that reads them gets 503
    `tier_unavailable` with `Retry-After`, and can be repeated: consuming, polling, feeds, searches, queries, taking jobs, links
    and seeking by time. A missing or damaged file gives 500 `storage_damaged`, with its name and offsets. Neither skips a message.

    On a full disk, these get 507 `disk_full`: producing to sealed topics, writing keys, and creating topics, partitions, schemas or
    pipelines. Deletions, commits, group membership, changes to queue groups, and taking and settling a few jobs at a time go on,
    but the last free space is kept for deletions.

    A token with a prefix cannot change the cluster's members, back up, compact or erase the log, set retention for `*`, read
    `/admin/host` or reset `/admin/timing`. Joining, heartbeats, leaving and `extend` have a rate allowance of their own, and a poll that
    gets 429 still counts as a heartbeat. The limit `bytes` counts request bodies after decompression.

    A token over its rate limits gets 429 with `Retry-After`. Web pages from the origins in `--cors-origin` may call with any
    request header.
  license: {name: MIT, identifier: MIT}
servers:
  - url: http://127.0.0.1:1109
security:
  - bearer: []
  - basic: []
tags:
  - {name: messages, description: 'Produce, consume and commit'}
  - {name: topics, description: 'Create, change and delete topics'}
  - {name: groups, description: 'Consumer groups and their members'}
  - {name: queues, description: 'Jobs, push and schedules'}
  - {name: keys, description: 'The key-value store'}
  - {name: queries, description: 'Queries, joins, pipelines and their schemas'}
  - {name: registry, description: 'The schema registry'}
  - {name: streams, description: 'Durable Streams'}
  - {name: cloudevents, description: 'CloudEvents'}
  - {name: feeds, description: 'FeedAPI and ZeroEventHub'}
  - {name: links, description: 'Copy and move topics between sites and clusters'}
  - {name: cluster, description: 'Nodes, leaders and routes'}
  - {name: server, description: 'Health, metrics, backups and maintenance'}
  - {name: pages, description: 'The manual and the console'}
paths:
  /broker/topics/{topic}/produce:
    post:
      operationId: produce
      tags: [messages]
      summary: Append the request body as one message
      description: |
        Request headers of the form `X-Ayder-H-Name` become message headers, each once. So do `traceparent` and `tracestate`, in
        lower case, unless there is an `X-Ayder-H-traceparent`. A topic that does not exist is created
        with the defaults, unless the server runs with `--auto-create=false`.

        A rocket topic keeps the message in the leader's memory and responds at once, with `batch_id` 0 and `sealed`, `durable`
        and `synced` false. It refuses `idempotency_key`, and any `concern` but `async`, with 400 `needs_sealed`. A restart or a
        change of leader loses its messages, also those that a leader acknowledges before it notices that it was replaced, and
        consumers get 410. The next offsets start at a multiple of 2^32.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/partition'
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/idempotency_key'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/after_call'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/ts_ms'
        - $ref: '#/components/parameters/concern'
        - $ref: '#/components/parameters/expected_offset'
        - $ref: '#/components/parameters/keep_headers'
        - $ref: '#/components/parameters/key_from'
        - $ref: '#/components/parameters/idempotency_key_from'
        - $ref: '#/components/parameters/echo'
        - $ref: '#/components/parameters/echo_if'
        - $ref: '#/components/parameters/ignore_params'
        - $ref: '#/components/parameters/durable'
        - $ref: '#/components/parameters/delay_ms'
        - $ref: '#/components/parameters/deliver_at_ms'
        - {name: 'null', in: query, description: 'the value is null, and the body must be empty. In a compacted topic this is a tombstone, which deletes the key', schema: {type: boolean, default: false}}
      requestBody: {description: 'may be compressed, `Content-Encoding: gzip`, `zstd` or `snappy`', required: false, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: 'Appended, or with `echo` the answer to a handshake', content: {application/json: {schema: {$ref: '#/components/schemas/Produced'}}, text/plain: {}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/produce-ndjson:
    post:
      operationId: produceLines
      tags: [messages]
      summary: Append each line of the body as a message, atomically to one partition, or each to that of its key
      description: |
        `traceparent` and `tracestate` become headers of every message, unless an envelope has its own `headers`, or the copies
        would make the batch larger than twice `--body-bytes`.

        A body of one envelope may be twice as large as `--body-bytes`, which then limits its decoded value. So the largest
        message fits if it was read with `encoding=b64`; as text it may not. The members of `headers` keep their order.

        A batch gets 400 if a partition knows its `idempotency_key` for another number of lines. In a compacted topic, keys that
        belong in several partitions get 409 `compaction_conflict` without `route`.

        A bad line gets 400 with its number, and nothing is stored. Bodies may be compressed with zstd up to level 19. With
        `format=json`, a value that spans lines is stored on one line; `lines` keeps empty lines.

        `/docs/files` says how CSV is read. A first line like `sep=;` names the separator, and a first column without a name is
        called `_row`. Empty rows are skipped. A row with too few cells, or with a value in a column without a name, is refused.
        Numbers keep their digits. `True` and `TRUE` are booleans too, while `1,234.5` is a string.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/partition'
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/idempotency_key'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/after_call'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/ts_ms'
        - $ref: '#/components/parameters/concern'
        - $ref: '#/components/parameters/expected_offset'
        - $ref: '#/components/parameters/keep_headers'
        - $ref: '#/components/parameters/key_from'
        - $ref: '#/components/parameters/idempotency_key_from'
        - $ref: '#/components/parameters/echo'
        - $ref: '#/components/parameters/echo_if'
        - $ref: '#/components/parameters/ignore_params'
        - $ref: '#/components/parameters/durable'
        - $ref: '#/components/parameters/delay_ms'
        - $ref: '#/components/parameters/deliver_at_ms'
        - {name: writer, in: query, description: 'appends only if this writer''s position in the partition is `from`, and moves it to `to` atomically. Otherwise 409 `position_mismatch`. An empty body only moves it. Needs `partition` and a sealed topic; not with `route` or `idempotency_key`. `concern=async` counts as a majority', schema: {type: string, pattern: '^[A-Za-z0-9._-]{1,249}$'}}
        - {name: from, in: query, description: empty for a new writer, schema: {type: string, maxLength: 256}}
        - {name: to, in: query, description: up to 256 bytes of UTF-8, schema: {type: string, minLength: 1, maxLength: 256}}
        - name: envelope
          in: query
          description: 'each line is `{"value"|"value_b64"|"null", "key"|"key_b64", "headers", "ts_ms", "delay_ms"|"deliver_at_ms"}`. A string value is stored as its text, any other value as JSON. `"null":true` stores a null value. Key, headers and ts_ms default to the request''s. Text and base64 may both be given if they agree. A header `NAME_b64` whose bytes are not UTF-8 is stored as `NAME`. `header_pairs`, a list of `[name, value in base64]`, replaces `headers`. Consumed messages and the UTF-8 output of `kcat -J` are accepted: their topic, partition and offset are ignored, and a null `payload` is a null value. Without `partition` and `key`, a batch whose lines have only one key goes to that key''s partition. In a compacted topic the keys choose the partition, and must agree on it unless `partition` or `route` is given'
          schema: {type: boolean, default: false}
        - name: format
          in: query
          description: 'what makes a message. `ndjson`: a line of JSON. `json`: each element of an array, or each of several values, in any layout. `lines`: a line of text. `csv`: a row, as a JSON object with the names of the header row. The last three may be UTF-16, and their messages must fit `--body-bytes` together. `raw`: any bytes up to a newline, unchanged, also none; an empty body is one empty line. `batch`: a row of a binary batch, or a record of a compressed row, as `/docs/reference-binary` specifies; it needs `envelope`. Other envelopes are `ndjson` or `json`, in UTF-8'
          schema: {type: string, enum: [ndjson, json, lines, csv, raw, batch], default: ndjson}
        - name: text_columns
          in: query
          description: 'with `format=csv`: the columns whose cells are always strings, separated by commas, or `*` for all'
          schema: {type: string}
        - name: columns
          in: query
          description: 'with `format=csv`: the names of the columns of a table without a header, separated by commas. A name with a comma goes in quotes'
          schema: {type: string}
        - name: skip_lines
          in: query
          description: 'with `format=csv`: how many lines come before the table, empty ones included. Without it, the header is found as `/docs/reference-imports` says'
          schema: {type: integer, format: int64, minimum: 0}
        - name: charset
          in: query
          description: 'with `format=csv`, `json` or `lines`, and without `envelope`: the body''s encoding, such as `windows-1252` or `shift_jis`. See `/docs/reference-imports`'
          schema: {type: string}
        - name: dates
          in: query
          description: 'with `format=csv`: rewrites dates such as `15/03/2026`, `15.03.26 14:30` or `Mar 15, 2026 2:30 PM` in ISO 8601, outside `text_columns`. The value says whether the day or the month comes first where the form leaves that open. Years of two digits are 1969 to 2068. A date that does not exist in that order is refused'
          schema: {enum: [dmy, mdy]}
        - name: route
          in: query
          description: 'sends each of up to 100000 envelopes to the partition of its key; those without a key follow the first that has one. All are stored or none; with `timeout_ms`, `concern=async` or a rocket topic, only those of one partition. After a 5xx or an error with `uncertain`, send the same batch with the same `idempotency_key`, which stores just the missing lines. Not with `partition` or `expected_offset`'
          schema: {enum: [key]}
      requestBody: {description: 'unless `format` says otherwise, one JSON value per line, in UTF-8; blank lines and byte order marks are skipped. May be compressed with `Content-Encoding: gzip`, `zstd` or `snappy`', required: true, content: {application/x-ndjson: {schema: {type: string, format: binary}}, application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: 'Appended, or with `echo` the answer to a handshake. With `envelope`, the header `Accept-Post: application/vnd.ayder.batch` says that the server takes `format=batch`. In the response to such a batch, `Ayder-Compressed-Rows: partitions=N, max_bytes=M` says that the next may have a compressed row for each partition', content: {application/json: {schema: {$ref: '#/components/schemas/ProducedMany'}}, text/plain: {}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/writers:
    get:
      operationId: listWriters
      tags: [messages]
      summary: List the positions of a topic's writers, by name and partition
      description: |
        In a cluster the leader answers, so the list has every move that was acknowledged. A token that may write to the topic
        can list, move and delete all its writers.

        Retention and compaction leave positions alone. A backup has them, and deleting the topic deletes them. A repair that
        loses messages does not move them back.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: name, in: query, description: only this writer, schema: {type: string}}
        - {name: prefix, in: query, description: only names that begin with this, schema: {type: string}}
        - {name: partition, in: query, description: 'Default: all', schema: {type: integer, format: int64, minimum: 0}}
        - {name: limit, in: query, description: a page exceeds it only to include all partitions of its last name, schema: {type: integer, format: int64, minimum: 1, default: 1000}}
        - $ref: '#/components/parameters/list_after'
      responses:
        '200': {description: The positions, content: {application/json: {schema: {$ref: '#/components/schemas/WriterList'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteWriter
      tags: [messages]
      summary: Forget a writer's position; its messages stay
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: name, in: query, required: true, schema: {type: string}}
        - {name: partition, in: query, description: 'Default: all', schema: {type: integer, format: int64, minimum: 0}}
      responses:
        '200': {description: The writer has no position, content: {application/json: {schema: {$ref: '#/components/schemas/WriterDeleted'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/consume:
    get:
      operationId: consumePattern
      tags: [messages]
      summary: Stream the messages of all topics that match a pattern
      description: |
        The response is server-sent events, or lines with `Accept: application/x-ndjson` or `until`. Each message has its `topic`.
        A partition keeps its order, but there is none between partitions. New topics and partitions are read from their first message.
        The stream ends when its node stops leading, or the token's rights to the pattern change.

        Messages have no ids. While they flow, an id without data comes about once a second, and covers all partitions. A stream
        that is behind gets its next id when it has caught up. Resuming repeats what came after the id, and perhaps its last millisecond.
        A `reset` event tells of messages that may be lost, and of a restore. A stream of lines cannot be resumed, and
        ends with an error if unread messages are deleted.

        If no topic matches yet, the header `Ayder-Warning` says so. A stream that is too large for the server's memory gets
        409 `limit_reached`, and one for which the token's share of it has no room at present gets 503 `overloaded`.
      x-role: read
      parameters:
        - {name: pattern, in: query, required: true, schema: {$ref: '#/components/schemas/Pattern'}}
        - {name: offset, in: query, description: where to begin in the topics that exist, schema: {type: string, enum: [earliest, latest], default: earliest}}
        - {name: limit, in: query, description: end after this many messages, schema: {type: integer, format: int64, minimum: 1}}
        - $ref: '#/components/parameters/until'
        - $ref: '#/components/parameters/compress'
        - $ref: '#/components/parameters/encoding'
        - $ref: '#/components/parameters/filter_key'
        - $ref: '#/components/parameters/filter_any_key'
        - $ref: '#/components/parameters/filter_key_prefix'
        - $ref: '#/components/parameters/filter_header'
        - {name: Last-Event-ID, in: header, description: resume after this id; overrides `offset`, schema: {type: string}}
      responses:
        '200':
          description: A stream
          content:
            text/event-stream: {schema: {type: string}}
            application/x-ndjson: {schema: {type: string}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/consume/{topic}/{group}:
    get:
      operationId: consumeTopic
      tags: [messages]
      summary: Read all partitions with one cursor, as a page or a stream
      description: |
        Partitions are merged by `ts_ms`, or in a compacted topic by the time of storing. Each keeps its own order even if its times do not increase, so a later page may have
        older messages. This call does not join the group or commit.

        A cursor is valid on every node, after restarts, and after partitions are added. 410 `cursor_gone` means that it belongs
        to another topic, or that a partition no longer has its position, because of retention or a restore. In the second case,
        `earliest_cursor` continues where `resets` say, and keeps its position in the other partitions.

        `Accept` selects a stream as it does for one partition, with the same endings, heartbeats and `reset` events. Each event's
        `id` is the cursor after it; NDJSON lines have none. A stream notices new partitions within a second.
        It merges up to 64 partitions by time; if more have unread messages, they take turns, unless the topic is compacted.
        A cursor takes a few bytes per partition, so with hundreds of partitions and small messages, pages are
        much cheaper than events.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
        - {name: cursor, in: query, description: from the previous page; overrides `offset` and `from_ts_ms`, schema: {type: string}}
        - {name: offset, in: query, description: "`0` and `-1` mean `earliest`. Default: the group's committed offsets, or else the floors", schema: {type: string, enum: [earliest, latest, '0', '-1']}}
        - {name: from_ts_ms, in: query, description: start each partition at its first message with at least this ts_ms, schema: {type: integer, format: int64, minimum: 0}}
        - $ref: '#/components/parameters/page_limit'
        - $ref: '#/components/parameters/max_bytes'
        - $ref: '#/components/parameters/encoding'
        - $ref: '#/components/parameters/filter_key'
        - $ref: '#/components/parameters/filter_any_key'
        - $ref: '#/components/parameters/filter_key_prefix'
        - $ref: '#/components/parameters/filter_header'
        - $ref: '#/components/parameters/until'
        - {name: synced, in: query, description: 'only for an event stream: send the event `synced` once, when the stream has first come to the end of every partition', schema: {type: boolean}}
        - $ref: '#/components/parameters/compress'
        - $ref: '#/components/parameters/compress_header'
        - $ref: '#/components/parameters/wait_ms'
        - $ref: '#/components/parameters/linearizable_timeout_ms'
        - $ref: '#/components/parameters/read_timeout_ms'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
        - {name: Last-Event-ID, in: header, description: resume a stream at this cursor; overrides the position in the query, schema: {type: string}}
      responses:
        '200':
          description: A page or a stream
          content:
            application/json: {schema: {$ref: '#/components/schemas/TopicPage'}}
            text/event-stream: {schema: {type: string}}
            application/x-ndjson: {schema: {type: string}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/consume/{topic}/{group}/{partition}:
    get:
      operationId: consumePartition
      tags: [messages]
      summary: Read a partition's durable messages, as a page or a stream
      description: |
        `Accept: text/event-stream` selects server-sent events, where `id` is the offset and `data` the message. `Accept:
        application/x-ndjson` selects one message per line. A stream runs until the client disconnects, `limit` messages have been
        sent, the server stops, the token no longer allows it, or, with `consistency=leader`, this node stops leading. If it
        cannot continue, it ends with an `event: error` or a line that holds the error, such as `offset_gone` when retention has
        overtaken the reader. `wait_ms` and `max_bytes` apply only to pages. A client that half-closes its connection counts as
        disconnected, for streams and long polls.

        Each event is followed by an id without data, which `EventSource` resumes from. It is opaque, and unlike an offset it
        names its topic and its history. A stream also starts with one, unless it first searches
        for `from_ts_ms`. Libraries that ignore such ids (npm's `eventsource` 4.1) resume by offset, in whichever topic has the
        name now, and may miss a restore. If resuming needs a leader and there is none, the response is an empty event stream rather than 503.

        If the position in `Last-Event-ID` is not in the log, an NDJSON stream is refused, and an event stream sends `event:
        reset`, with a `reason` and `resets`, and continues where those say. It also begins with that event if its group's unread
        messages were deleted, or if a repair has taken some that lie ahead. A rocket topic's restart or failover counts as `deleted`.

        An idle stream sends a heartbeat every 15 s: a comment between events, or a space before the next NDJSON line. If the
        server ends the stream after a space, that line is the error `stream_ended`.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
        - {name: partition, in: path, required: true, schema: {type: integer, format: int64, minimum: 0}}
        - name: offset
          in: query
          description: "inclusive; -1 means `earliest`. Default: the group's committed offset, or else the floor"
          schema: {type: string, pattern: '^(-1|[0-9]+|earliest|latest)$', examples: [earliest, latest, '42']}
        - $ref: '#/components/parameters/offset_history'
        - {name: limit, in: query, description: 'at most 1000 per page, or 16384 per binary page; without it, a stream does not end', schema: {type: integer, format: int64, minimum: 1, default: 100}}
        - {name: max_bytes, in: query, description: maximum size of the response; the first message may exceed it, schema: {type: integer, format: int64, minimum: 1, maximum: 16777216, default: 1048576}}
        - $ref: '#/components/parameters/linearizable_timeout_ms'
        - $ref: '#/components/parameters/read_timeout_ms'
        - $ref: '#/components/parameters/encoding'
        - {name: from_ts_ms, in: query, description: 'start at the first message, in offset order, with at least this ts_ms; later ones may be older. The search starts at `offset`, or else at the floor', schema: {type: integer, format: int64, minimum: 0}}
        - $ref: '#/components/parameters/filter_key'
        - $ref: '#/components/parameters/filter_any_key'
        - $ref: '#/components/parameters/filter_key_prefix'
        - $ref: '#/components/parameters/filter_header'
        - $ref: '#/components/parameters/until'
        - $ref: '#/components/parameters/compress'
        - $ref: '#/components/parameters/compress_header'
        - $ref: '#/components/parameters/wait_ms'
        - $ref: '#/components/parameters/stream_ms'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
        - $ref: '#/components/parameters/last_event_id'
      responses:
        '200':
          description: A page or a stream
          content:
            application/json: {schema: {$ref: '#/components/schemas/Page'}}
            application/vnd.ayder.page: {schema: {$ref: '#/components/schemas/BinaryPage'}}
            application/vnd.ayder.pages: {schema: {$ref: '#/components/schemas/BinaryPages'}}
            text/event-stream: {schema: {type: string}}
            application/x-ndjson: {schema: {type: string}}
        '304': {description: The page matches `If-None-Match`. Every page with messages has an `ETag`}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/sql:
    post:
      operationId: sql
      tags: [queries]
      summary: Run a SQL statement
      description: |
        The body is one statement as plain text, whatever its `Content-Type`, or JSON if it begins with `{`. An error in the
        statement has its `line` and `column`. `/docs/reference-sql` describes the language.

        A `SELECT` needs the `read` role for its tables. One that exceeds its time or memory gets 422 `truncated_result`, or 503
        `overloaded` if other queries hold the memory. Check `warnings`. A table without a format takes each message as JSON, or as
        what its Confluent header names.

        A result beyond `limits.output_bytes` is streamed in chunks, which needs HTTP/1.1. In `json`, each row is then on a line of
        its own, also after lines of progress, and `columns` follows `rows`. The other formats have their `Ayder-` headers as
        trailers. If the query fails midway, the last line is the error, and the response breaks off without its last chunk.

        A statement of one line that ends in a `--` comment is refused if it comes from curl or as `application/x-www-form-urlencoded`,
        because `curl --data @FILE` removes line breaks.

        `CREATE PIPELINE`, `CREATE OR REPLACE PIPELINE` and `DROP PIPELINE` need the roles of the calls under `/broker/pipelines`,
        and get their responses, always in JSON. The leader serves them, they are audited, and the method must be `POST`.
      x-role: read
      parameters:
        - name: format
          in: query
          description: |
            `ndjson` has one row to a line. `csv` follows RFC 4180: a null is an empty field, an empty text is `""`, and an object
            or array is its JSON. `spreadsheet` is CSV with a byte order mark, and with `'` before any text that would be taken
            for a formula. `Accept: text/csv` selects `csv` too. `Accept: application/x-ndjson` asks for lines of progress before
            a result in `json`
          schema: {enum: [json, ndjson, csv, spreadsheet], default: json}
        - $ref: '#/components/parameters/query_partial'
        - name: max_bytes
          in: query
          description: |
            ask only for the first rows, up to this size as JSON or `limits.output_bytes`. The first row may exceed it. If there are
            more, `truncated_by` is `output`; the totals in the rows are right
          schema: {type: integer, format: int64, minimum: 1, maximum: 16777216}
        - $ref: '#/components/parameters/query_timeout_ms'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [sql]
              properties:
                sql: {type: string}
                params: {$ref: '#/components/schemas/SQLParams'}
          text/plain: {schema: {type: string}}
      responses:
        '200':
          description: The rows, or the pipeline that was there already, was replaced or was dropped
          headers:
            Ayder-Truncated: {description: 'in a format other than `json`: `truncated_by`, if the result is truncated', schema: {type: string}}
            Ayder-Stats: {description: 'in a format other than `json`: totals, like `scanned=9, matched=4, skipped=0, missing=1, unusable=0`', schema: {type: string}}
            Ayder-Warning: {description: 'in a format other than `json`: each of the first 8 warnings, quoted in ASCII and cut after about 240 bytes', schema: {type: string}}
          content:
            application/json: {schema: {$ref: '#/components/schemas/SQLResult'}}
            application/x-ndjson: {schema: {type: object, additionalProperties: true, description: 'a row with `format=ndjson`, otherwise a line of progress or the result'}}
            text/csv: {schema: {type: string}}
        '201': {description: The pipeline was created, content: {application/json: {schema: {$ref: '#/components/schemas/SQLResult'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/query:
    post:
      operationId: query
      tags: [queries]
      summary: Filter, aggregate and project stored messages
      description: |
        Reads the messages that are visible when the request arrives. Without `partition` it reads all partitions in turn, in the
        same order for the same request. It starts at `offset`, or else at the group's committed offset, or else at the floor.
        `/docs/reference-queries` explains filters, times and the limits at which a query stops.

        A `pattern` reads the topics that match it and that the token may read, in turns of up to 1,024 messages.

        Rows come in pages: while one is `truncated`, continue from `next_offset`, or else pass `next_offsets` as
        `source.offsets`. Aggregates that a limit of the server has cut get 422 `truncated_result`. A row or
        aggregates too large for any response get 422 `output_too_large`. A query can name 10,000 fields, including
        `field_aliases`.

        Messages that do not decode are counted in `skipped`. So is a message whose requested parts would expand, as JSON, to more
        than 1 MiB plus 1024 times its size; the second term is capped at 16 MiB or eight times its size, whichever is larger. So
        is a message in Avro's JSON encoding whose missing fields could default to over 8,388,608 values.

        A missing field matches only `exists: false`. Values of different types are unequal and unordered, and `null` works only
        with `eq`, `ne`, `in` and `contains`. Two strings that are times compare as times. `ts_field`, `time_fields`, and Avro and
        Protobuf timestamps also compare with Unix milliseconds. A time may leave out its seconds. Its zone may also be `+01`,
        `+0100`, ` +0100`, ` UTC` or `+01:00[Europe/Paris]`, and `t` and `z` may be lower case. Times count to the nanosecond, and
        a leap second is the last nanosecond of its minute. A time has no order with other text, or with a number that is plainly
        in another unit, such as Unix seconds. Two times of day compare as such.

        Groups compare by value, so 1 and 1.0 are one group, as are arrays or objects that differ only in spacing, escapes or
        member order, down to 32 levels. A missing field groups as `null`.
        Without `group_by` and `window` there is one group, even if there are no messages. Windows are
        [start, end), aligned to 1970. Messages less than `gap_ms` apart share a session, which ends `gap_ms` after its last
        message. With windows, a match that has no usable time is `skipped`.

        Sums beyond the exact range in `/docs/reference-queries`, and sums of floats, are 64-bit floats. A measure other than
        `count` is `null` if it had no usable value. A number of over 1,000 characters, or with an exponent beyond about 9,999, is
        rounded to a 64-bit float, or to `null` if it is too large.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/query_partial'
        - $ref: '#/components/parameters/query_timeout_ms'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Query'}}}}
      responses:
        '200':
          description: The result
          content:
            application/json: {schema: {$ref: '#/components/schemas/QueryResult'}}
            application/x-ndjson: {schema: {$ref: '#/components/schemas/Progress'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/search:
    post:
      operationId: search
      tags: [queries]
      summary: Find whole messages, newest or oldest first
      description: |
        Merges the partitions by time; each keeps its own order. The response has every match between its `from_offsets` and
        `to_offsets`. For older messages, send its `from_offsets` as `to_offsets`. For newer ones, send its `to_offsets` as
        `from_offsets`, with the order `oldest`. A search stops at `limit` matches, at 16 MiB of output, or when its time is up.

        A message that does not decode has no fields, but can still be found by its key, headers and text. Without `decode`, a
        message with a Confluent header is decoded with the schema registered under its id, if the token may read that, and any
        other as JSON.

        If a field's unusable values are more than odd ones, `warnings` says why. A search without offsets that has read its whole
        range and found nothing then gets 400 `bad_query`, as a query does.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/query_timeout_ms'
        - {name: partial, in: query, description: 'if the tier store cannot be read, stop at each partition''s next evicted message and go on with the other partitions, in place of 503 `tier_unavailable`', schema: {type: boolean, default: false}}
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              description: needs either `topic` or `pattern`
              properties:
                topic: {$ref: '#/components/schemas/Name'}
                pattern: {$ref: '#/components/schemas/Pattern'}
                topic_field: {type: string, description: a field for the filter that holds the name of the message's topic}
                from_ts_ms: {type: integer, format: int64, minimum: 0, description: as in a query's source}
                to_ts_ms: {type: integer, format: int64, minimum: 0, description: as in a query's source}
                allowed_lateness_ms: {type: integer, format: int64, minimum: 0, description: as in a query's source}
                partition: {type: integer, format: int64, minimum: 0, description: 'Default: all'}
                order: {enum: [newest, oldest], default: newest}
                from_offsets: {type: object, additionalProperties: {type: integer, format: int64}, description: "per partition, the first offset to search; clamped to the partition's range. For a pattern, the names are like `orders.eu/0`"}
                to_offsets: {type: object, additionalProperties: {type: integer, format: int64}, description: 'per partition, the offset at which to stop (exclusive)'}
                filter: {type: array, items: {$ref: '#/components/schemas/Condition'}}
                decode: {$ref: '#/components/schemas/Decode'}
                limit: {type: integer, format: int64, minimum: 1, maximum: 1000, default: 50}
                value_bytes: {type: integer, format: int64, minimum: 1, maximum: 67108864, description: 'longer values are truncated. Default: 64 MiB'}
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, messages, count, from_offsets, to_offsets, older, newer, scanned, truncated, limits]
                properties:
                  ok: {type: boolean, x-const: true}
                  messages:
                    type: array
                    items:
                      type: object
                      required: [offset, partition, ts_ms, size]
                      properties:
                        offset: {type: integer, format: int64}
                        topic: {type: string, description: with `pattern` or `topic_field`}
                        partition: {type: integer, format: int64}
                        ts_ms: {type: integer, format: int64}
                        key: {type: [string, 'null']}
                        key_b64: {type: string}
                        value: {type: [string, 'null']}
                        value_b64: {type: string}
                        headers: {type: object, additionalProperties: {type: string}}
                        size: {type: integer, format: int64, description: 'size of the whole value in bytes, before compression'}
                        cut: {type: boolean, x-const: true, description: 'the value is longer than `value_bytes`, or `decoded` would be longer than that or 16 MiB and is left out'}
                        decoded: {type: string, description: 'the value as JSON text, with `decode` or a Confluent header'}
                        header_pairs: {type: array, items: {type: array, items: {type: string}}, description: as in a consumed message}
                        decode_error: {type: string, description: why it does not decode}
                  count: {type: integer, format: int64}
                  topic_id: {type: integer, format: int64, description: 'always there for a `topic`; changes if the topic is deleted and recreated, which resets its offsets'}
                  topics: {type: integer, format: int64, description: how many topics the pattern has matched}
                  deleted_topics: {$ref: '#/components/schemas/DeletedTopics'}
                  from_offsets: {type: object, additionalProperties: {type: integer, format: int64}}
                  to_offsets: {type: object, additionalProperties: {type: integer, format: int64}}
                  older: {type: integer, format: int64, description: 'messages below `from_offsets`, matching or not'}
                  fields: {type: object, additionalProperties: {type: integer, format: int64}, description: 'by field of the filter, how many of the scanned messages had it'}
                  unusable: {$ref: '#/components/schemas/UnusableCounts'}
                  warnings: {type: array, items: {type: string}, description: 'only if a query would fail for the scanned values, with an example and what to write'}
                  newer: {type: integer, format: int64, description: 'messages from `to_offsets` on, matching or not'}
                  scanned: {type: integer, format: int64}
                  truncated: {type: boolean, description: part of the requested range has not been searched}
                  truncated_by: {enum: [limit, output, memory, time, store]}
                  unavailable: {type: integer, format: int64, description: 'with `partial`: messages of the range that were left out because the tier store cannot be read. Matches among them may belong before those that are returned'}
                  limits: {$ref: '#/components/schemas/QueryLimits'}
                  role: {const: follower, description: this node does not lead}
            application/x-ndjson: {schema: {$ref: '#/components/schemas/Progress'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/join:
    post:
      operationId: joinTopics
      tags: [queries]
      summary: Join the messages of two topics
      description: |
        Two messages join if their keys are equal and their times differ by at most `window.size_ms`. 1 equals 1.0, and null joins
        nothing. Times come from the log or from `ts_field`. No message is dropped, but one that is further out of order than
        `allowed_lateness_ms` costs time and memory. With `dedupe_once`, each message appears in at most one row of a response,
        with its nearest match.

        Reading starts and stops as in `/broker/query`, and partitions are merged by event time. A response is the join of the
        messages before `next_offsets`. Inner, left and right joins without `dedupe_once` end a page between two messages of the
        left side (the right side in a right join), so a page may have fewer than `max_rows` rows.

        Pages are `overlapping` for full joins, with `dedupe_once` (which starts over), with a `limit` on both sides, and after a
        timeout. They are `stalled` if that happens within one window, or if one message has more rows than fit.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/query_timeout_ms'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Join'}}}}
      responses:
        '200':
          description: The result
          content:
            application/json: {schema: {$ref: '#/components/schemas/JoinResult'}}
            application/x-ndjson: {schema: {$ref: '#/components/schemas/Progress'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/schemas:
    post:
      operationId: createSchema
      tags: [queries]
      summary: Register a schema, which is replicated and never changes
      description: Registering the same schema again returns the same id. One that does not compile gets 400 `bad_schema`. None is ever removed, and `/docs/reference-schemas` has the limits. An Avro schema's defaults, fully expanded, are limited to 1,048,576 values and as many bytes. The schema of a token with a prefix also becomes a version of the subject `schemas` under that prefix.
      x-role: write
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [type]
              properties:
                type: {enum: [avro, proto]}
                schema_text: {type: string, description: 'an Avro schema, or a .proto file. Comments in an Avro schema are allowed, and are not stored'}
                descriptor_set_b64: {type: string, contentEncoding: base64, description: 'a FileDescriptorSet, instead of a .proto file'}
                message: {type: string, description: 'which Protobuf message to use, if there are several'}
      responses:
        '200': {description: Already registered, content: {application/json: {schema: {$ref: '#/components/schemas/SchemaID'}}}}
        '201': {description: Registered, content: {application/json: {schema: {$ref: '#/components/schemas/SchemaID'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: listSchemas
      tags: [queries]
      summary: List the schemas that the token may read, by id
      x-role: read
      parameters:
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200':
          description: All schemas, without their texts
          content:
            application/json:
              schema:
                type: object
                required: [ok, schemas, count]
                properties:
                  ok: {type: boolean, x-const: true}
                  schemas:
                    type: array
                    items:
                      type: object
                      required: [id, type]
                      properties:
                        id: {type: integer, format: int64}
                        type: {enum: [avro, proto, json]}
                        message: {type: string}
                        versions: {type: array, description: 'in the subjects that the token reaches', items: {type: object, properties: {subject: {type: string}, version: {type: integer, format: int64}}}}
                  count: {type: integer, format: int64}
                  role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/schemas/{schema}:
    get:
      operationId: getSchema
      tags: [queries]
      summary: Show a schema
      description: A token with a prefix gets 403 unless it has a role for a subject of the schema, or for a topic that one describes. `/docs/reference-schemas` has the rule.
      x-role: read
      parameters:
        - {name: schema, in: path, required: true, description: its id, schema: {type: integer, format: int64, minimum: 1}}
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200':
          description: The schema as it was registered
          content:
            application/json:
              schema:
                type: object
                required: [ok, id, type]
                properties:
                  ok: {type: boolean, x-const: true}
                  id: {type: integer, format: int64}
                  type: {enum: [avro, proto, json]}
                  message: {type: string}
                  schema_text: {type: string}
                  descriptor_set_b64: {type: string, contentEncoding: base64}
                  role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /registry/schemas/types:
    get:
      operationId: listRegistryTypes
      tags: [registry]
      summary: Name the types of schemas that the registry takes
      x-role: read
      responses:
        '200': {$ref: '#/components/responses/RegistryNames'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/schemas/ids/{schema}:
    get:
      operationId: getRegistrySchema
      tags: [registry]
      summary: Show a schema by its id
      description: |
        A stored schema includes what it refers to. Avro comes back as one text. The other types come back with references to
        subjects such as `@7`, whose versions are the files of schema 7. Protobuf's imported files lose their comments.

        A token with a prefix gets 403 unless it has a role for a subject of the schema, or for a topic that one describes.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_schema'
        - $ref: '#/components/parameters/registry_format'
      responses:
        '200': {$ref: '#/components/responses/RegistryVersion'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/schemas/ids/{schema}/schema:
    get:
      operationId: getRegistrySchemaText
      tags: [registry]
      summary: Show only a schema's text
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_schema'
        - $ref: '#/components/parameters/registry_format'
      responses:
        '200': {$ref: '#/components/responses/RegistryText'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/schemas/ids/{schema}/subjects:
    get:
      operationId: listSchemaSubjects
      tags: [registry]
      summary: Name the subjects that have a schema
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_schema'
        - $ref: '#/components/parameters/registry_deleted'
        - $ref: '#/components/parameters/registry_offset'
        - $ref: '#/components/parameters/registry_limit'
      responses:
        '200': {$ref: '#/components/responses/RegistryNames'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/schemas/ids/{schema}/versions:
    get:
      operationId: listSchemaVersions
      tags: [registry]
      summary: List the subjects and versions that have a schema
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_schema'
        - $ref: '#/components/parameters/registry_deleted'
        - $ref: '#/components/parameters/registry_offset'
        - $ref: '#/components/parameters/registry_limit'
      responses:
        '200': {$ref: '#/components/responses/RegistryUses'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/subjects:
    get:
      operationId: listSubjects
      tags: [registry]
      summary: Name the subjects
      description: |
        A token with a prefix sees only the subjects that begin with it.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_subjectPrefix'
        - $ref: '#/components/parameters/registry_deleted'
        - $ref: '#/components/parameters/registry_deletedOnly'
        - $ref: '#/components/parameters/registry_offset'
        - $ref: '#/components/parameters/registry_limit'
      responses:
        '200': {$ref: '#/components/responses/RegistryNames'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/subjects/{subject}:
    post:
      operationId: findVersion
      tags: [registry]
      summary: Find the version of a subject that is this schema
      description: The answer has the id that `registerVersion` would give, which may be stored for the purpose.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_deleted'
        - $ref: '#/components/parameters/registry_format'
        - $ref: '#/components/parameters/registry_normalize'
      requestBody: {required: true, content: {application/vnd.schemaregistry.v1+json: {schema: {$ref: '#/components/schemas/RegistrySchema'}}}}
      responses:
        '200': {$ref: '#/components/responses/RegistryVersion'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
    delete:
      operationId: deleteSubject
      tags: [registry]
      summary: Delete a subject's versions
      description: |
        The subject loses its compatibility level with its last version. The schemas stay under their ids.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_permanent'
      responses:
        '200': {$ref: '#/components/responses/RegistryNumbers'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/subjects/{subject}/versions:
    get:
      operationId: listVersions
      tags: [registry]
      summary: List a subject's versions
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_deleted'
        - $ref: '#/components/parameters/registry_deletedOnly'
        - $ref: '#/components/parameters/registry_offset'
        - $ref: '#/components/parameters/registry_limit'
      responses:
        '200': {$ref: '#/components/responses/RegistryNumbers'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
    post:
      operationId: registerVersion
      tags: [registry]
      summary: Add a schema to a subject, if it is compatible
      description: |
        Registering a schema that the subject already has adds no version, however it is spelled. `/docs/reference-schemas` has
        the rules, and says when the answer's id is not the version's own. Schemas keep their extensions, whatever `format` says.

        Avro may have any names and extra attributes, and a default that does not fit its field counts as none. Protobuf comes back as a
        descriptor if it was sent as one, and needs no reference for `google/protobuf/*`, `google/type/*` and `confluent/*`. A JSON
        Schema (drafts 4 to 2020-12) can point only into itself and to its references; nothing is fetched.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_format'
        - $ref: '#/components/parameters/registry_normalize'
      requestBody: {required: true, content: {application/vnd.schemaregistry.v1+json: {schema: {$ref: '#/components/schemas/RegistrySchema'}}}}
      responses:
        '200': {$ref: '#/components/responses/RegistryVersion'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/subjects/{subject}/versions/{version}:
    get:
      operationId: getVersion
      tags: [registry]
      summary: Show a version
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_version'
        - $ref: '#/components/parameters/registry_deleted'
        - $ref: '#/components/parameters/registry_format'
      responses:
        '200': {$ref: '#/components/responses/RegistryVersion'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
    delete:
      operationId: deleteVersion
      tags: [registry]
      summary: Delete a version
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_version'
        - $ref: '#/components/parameters/registry_permanent'
      responses:
        '200': {$ref: '#/components/responses/RegistryNumber'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/subjects/{subject}/versions/{version}/schema:
    get:
      operationId: getVersionText
      tags: [registry]
      summary: Show only a version's text
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_version'
        - $ref: '#/components/parameters/registry_deleted'
        - $ref: '#/components/parameters/registry_format'
      responses:
        '200': {$ref: '#/components/responses/RegistryText'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/compatibility/subjects/{subject}/versions:
    post:
      operationId: checkCompatibility
      tags: [registry]
      summary: Test a schema as a registration would
      description: |
        An Avro reader must follow the specification's rules of resolution. Of a decimal, only the scale must stay the same.

        A Protobuf reader must keep the writer's messages, the encoding of each field number, the required fields and the fields of each
        oneof, and must not join fields in a oneof. A field may leave its oneof, and an imported message its package.

        A JSON Schema reader must accept every value that the writer does. As in Confluent's registry, a required property may be missing
        if it has a default, and the branches of a `oneOf` count as distinct.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_verbose'
      requestBody: {required: true, content: {application/vnd.schemaregistry.v1+json: {schema: {$ref: '#/components/schemas/RegistrySchema'}}}}
      responses:
        '200': {$ref: '#/components/responses/RegistryVerdict'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/compatibility/subjects/{subject}/versions/{version}:
    post:
      operationId: checkVersionCompatibility
      tags: [registry]
      summary: Test a schema against one version
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_version'
        - $ref: '#/components/parameters/registry_verbose'
      requestBody: {required: true, content: {application/vnd.schemaregistry.v1+json: {schema: {$ref: '#/components/schemas/RegistrySchema'}}}}
      responses:
        '200': {$ref: '#/components/responses/RegistryVerdict'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/config:
    get:
      operationId: getRegistryConfig
      tags: [registry]
      summary: Show the default compatibility level
      x-role: read
      responses:
        '200': {$ref: '#/components/responses/RegistrySetting'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
    put:
      operationId: setRegistryConfig
      tags: [registry]
      summary: Set the default compatibility level
      description: |
        A token with a prefix cannot change the default.
      x-role: admin
      requestBody: {required: true, content: {application/vnd.schemaregistry.v1+json: {schema: {type: object, required: [compatibility], properties: {compatibility: {enum: [BACKWARD, BACKWARD_TRANSITIVE, FORWARD, FORWARD_TRANSITIVE, FULL, FULL_TRANSITIVE, NONE]}}}}}}
      responses:
        '200': {$ref: '#/components/responses/RegistrySetting'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
    delete:
      operationId: resetRegistryConfig
      tags: [registry]
      summary: Reset the default compatibility level
      x-role: admin
      responses:
        '200': {$ref: '#/components/responses/RegistrySetting'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /registry/config/{subject}:
    get:
      operationId: getSubjectConfig
      tags: [registry]
      summary: Show a subject's compatibility level
      x-role: read
      parameters:
        - $ref: '#/components/parameters/registry_subject'
        - $ref: '#/components/parameters/registry_defaultToGlobal'
      responses:
        '200': {$ref: '#/components/responses/RegistrySetting'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
    put:
      operationId: setSubjectConfig
      tags: [registry]
      summary: Set a subject's compatibility level
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/registry_subject'
      requestBody: {required: true, content: {application/vnd.schemaregistry.v1+json: {schema: {type: object, required: [compatibility], properties: {compatibility: {enum: [BACKWARD, BACKWARD_TRANSITIVE, FORWARD, FORWARD_TRANSITIVE, FULL, FULL_TRANSITIVE, NONE]}}}}}}
      responses:
        '200': {$ref: '#/components/responses/RegistrySetting'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
    delete:
      operationId: resetSubjectConfig
      tags: [registry]
      summary: Remove a subject's compatibility level
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/registry_subject'
      responses:
        '200': {$ref: '#/components/responses/RegistrySetting'}
        '307': {$ref: '#/components/responses/RegistryError'}
        default: {$ref: '#/components/responses/RegistryError'}
  /broker/runners:
    get:
      operationId: listRunners
      tags: [queues]
      summary: Show the status of every link, push and schedule, by kind and name
      x-role: read
      parameters:
        - $ref: '#/components/parameters/clusters'
      responses:
        '200': {description: The runners, content: {application/json: {schema: {type: object, required: [ok, runners, count], properties: {ok: {type: boolean, x-const: true}, unreachable: {$ref: '#/components/schemas/Unreachable'}, count: {type: integer, format: int64}, runners: {type: array, items: {allOf: [{$ref: '#/components/schemas/RunnerStatus'}, {type: object, required: [kind, name, topic], properties: {cluster: {$ref: '#/components/schemas/ItemCluster'}, kind: {type: string, description: '`link`, `push` or `schedule`'}, name: {type: string}, topic: {type: string}}}]}}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/schedules:
    get:
      operationId: listSchedules
      tags: [queues]
      summary: List the schedules, by name
      x-role: read
      parameters:
        - $ref: '#/components/parameters/list_limit'
        - $ref: '#/components/parameters/list_after'
        - $ref: '#/components/parameters/clusters'
      responses:
        '200': {description: The schedules, content: {application/json: {schema: {type: object, required: [ok, schedules, count, truncated], properties: {ok: {type: boolean, x-const: true}, unreachable: {$ref: '#/components/schemas/Unreachable'}, schedules: {type: array, items: {$ref: '#/components/schemas/Schedule'}}, count: {type: integer, format: int64}, truncated: {type: boolean}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/schedules/{schedule}:
    get:
      operationId: getSchedule
      tags: [queues]
      summary: Show a schedule, with its status and its next tick
      x-role: read
      parameters:
        - $ref: '#/components/parameters/schedule'
      responses:
        '200': {description: The schedule, content: {application/json: {schema: {$ref: '#/components/schemas/ScheduleShown'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: setSchedule
      tags: [queues]
      summary: Create or replace a schedule
      description: |
        `/docs/schedules` explains the expressions and ticks. Each message has the headers `ayder-schedule`, `ayder-schedule-tick`
        and `ayder-schedule-missed`. If the schedule's times or partition change, or the clock was set far back, it begins with
        the next tick.

        The topic must be sealed, and a missing one is created as by a produce. The partition stays when the topic grows; a tick
        that falls during a change of partition may go to both. An expression that no date matches gets 400 `bad_definition`, and
        so do the forms of EventBridge, Quartz, Jenkins and systemd, with advice.

        `ayder-schedule-missed` counts the ticks just before that got no message, up to 100,000. Ticks are missed without a
        leader, on a full disk, when the clock is set forward, and when a restore or repair takes their messages away and no
        checkpoint remembers them. Those that `skip_if_busy` skips count too. The schedule is `failing` if that group does not
        exist at a skipped tick, while its topic is deleted, and while the token that last set it may not write it.
      x-role: write+admin
      parameters:
        - $ref: '#/components/parameters/schedule'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/ScheduleSpec'}}}}
      responses:
        '200': {description: Already existed, content: {application/json: {schema: {$ref: '#/components/schemas/ScheduleShown'}}}}
        '201': {description: Created, content: {application/json: {schema: {$ref: '#/components/schemas/ScheduleShown'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteSchedule
      tags: [queues]
      summary: Delete a schedule; its messages stay
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/schedule'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/schedules/{schedule}/run:
    post:
      operationId: runSchedule
      tags: [queues]
      summary: Produce a schedule's message now, even if it is paused
      description: |
        The ticks stay as they are. The message has the header `ayder-schedule-manual`, and the present time as its tick.
        While the group of `skip_if_busy` has not finished the last message, the answer is 409 `schedule_busy`.
      x-role: write+admin
      parameters:
        - $ref: '#/components/parameters/schedule'
      requestBody: {required: false, content: {application/json: {schema: {type: object}}}}
      responses:
        '200': {description: Produced, content: {application/json: {schema: {type: object, required: [ok, topic, partition, offset], properties: {ok: {type: boolean, x-const: true}, topic: {type: string}, partition: {type: integer, format: int64}, offset: {type: integer, format: int64}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/edges:
    get:
      operationId: listEdges
      tags: [links]
      summary: List the links of other servers that call this one, by topic, name and direction
      description: |
        A server lists 16,000 edges, or up to 100,000 with much memory. Further ones are served all the same, and the list of problems says so.

        An edge also falls silent if its link is paused or deleted, its token is refused, or one page takes five minutes. A link that is
        blocked or has diverged still calls. Links with the same name and topic count as one, and a topic that has moved lists no silent
        ones. The list outlasts restarts and failovers. `ayder_edge_silent` and `ayder_edge_last_contact_timestamp_seconds` cover 2,000
        edges, silent ones first.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/clusters'
        - $ref: '#/components/parameters/list_limit'
        - {name: after, in: query, description: the last `topic/name/direction` of the previous page, schema: {type: string}}
        - {name: search, in: query, description: only those whose `topic/name/direction` contains this, schema: {type: string}}
        - {name: sort, in: query, description: a minus sign sorts in descending order, schema: {enum: [name, -name, last_contact_ms, -last_contact_ms]}}
      responses:
        '200': {description: The edges, content: {application/json: {schema: {type: object, required: [ok, edges, count, truncated], properties: {ok: {type: boolean, x-const: true}, unreachable: {$ref: '#/components/schemas/Unreachable'}, edges: {type: array, items: {$ref: '#/components/schemas/Edge'}}, count: {type: integer, format: int64}, total: {type: integer, format: int64}, truncated: {type: boolean}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/edges:
    delete:
      operationId: forgetEdge
      tags: [links]
      summary: Take an edge off the list until it calls again; its messages and positions stay
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: name, in: query, required: true, schema: {type: string}}
      responses:
        '200': {description: It is not listed, content: {application/json: {schema: {type: object, required: [ok, deleted], properties: {ok: {type: boolean, x-const: true}, deleted: {type: boolean, description: it was listed}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/links:
    get:
      operationId: listLinks
      tags: [links]
      summary: List the links, by name
      x-role: read
      parameters:
        - $ref: '#/components/parameters/clusters'
      responses:
        '200': {description: The links, content: {application/json: {schema: {type: object, required: [ok, links, count], properties: {ok: {type: boolean, x-const: true}, unreachable: {$ref: '#/components/schemas/Unreachable'}, links: {type: array, items: {$ref: '#/components/schemas/Link'}}, count: {type: integer, format: int64}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/links/{link}:
    get:
      operationId: getLink
      tags: [links]
      summary: Show a link, with its state, lag and losses
      description: |
        Only the destination stores progress. So from a restart or failover until the first contact, a push counts its whole topic as `lag`,
        and does not know its losses. A pull's lag is that of its last contact. Both figures include what `key_prefix` would leave out. If the
        source topic is recreated, the link copies it from its start, and its last known lag counts as lost. `lost` misses part of a gap
        after a resume, and of what retention deletes between a restore and the next contact; the link warns of the latter.

        A waiting link tries again at least every 30 seconds, and a blocked one every five minutes.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/link'
      responses:
        '200': {description: The link, content: {application/json: {schema: {$ref: '#/components/schemas/LinkShown'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: setLink
      tags: [links]
      summary: Create or replace a link, which copies a topic to or from another server
      description: |
        If its topics stay the same, it goes on where it was. Only a token without a prefix may change links.
        The link is `waiting` while the token that last set it could no longer do so.
        The answer has a `warning` if this replaces a link of other topics, or creates the topic to push.

        A link that is deleted and made again also goes on where it was, and one whose `key_prefix` changes does not go back. To begin
        later than the oldest message, create it paused, and resume it from there. A link straight back is refused. From a message's
        second link on, `ayder-hops` counts them, and `ayder-origin` still names the first.

        Both topics must be sealed. A missing destination is created as by a produce. A partition always goes into the same partition, which
        has its number if both topics have as many. A compacted topic's copy is created with the same compaction and as many partitions,
        though a pull that is set offline may get more. An existing destination that is not compacted causes a `warning`, and one that
        is blocks the link at a message without a key.
      x-role: read+write+admin
      parameters:
        - $ref: '#/components/parameters/link'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/LinkSpec'}}}}
      responses:
        '200': {description: Already existed, content: {application/json: {schema: {$ref: '#/components/schemas/LinkShown'}}}}
        '201': {description: Created, content: {application/json: {schema: {$ref: '#/components/schemas/LinkShown'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteLink
      tags: [links]
      summary: Delete a link; its messages and positions stay
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/link'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/links/{link}/resume:
    post:
      operationId: resumeLink
      tags: [links]
      summary: Have a link go on now
      description: |
        A link that has diverged needs `offset` or `from_ts_ms`. One that is blocked skips to there, and counts the messages as lost.
        Either applies only to the partitions that have stopped the link. The time is that of storing, not a message's `ts_ms`.
        A paused link that has copied nothing begins there in all partitions, and loses nothing. Both of its ends must answer.

        After a skip to the very end, a restore of the source may go unnoticed until the next message is copied. New messages at the skipped
        offsets are then left out too.

        `/docs/reference-links` has the warnings that a resume dismisses. After a restore of its source, a link diverges if the
        backup is older than the source's last five or so starts or failovers that stored messages. It also does if a virtual
        machine was set back with its memory, or while the centre of a pull is wiped. Otherwise it goes on, and the destination
        keeps what the source has lost. A restored or wiped destination is sent what it lacks within a minute.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/link'
      requestBody: {required: false, content: {application/json: {schema: {type: object, additionalProperties: false, properties: {offset: {type: integer, format: int64, description: 'in the source; one beyond an end stands for that end'}, from_ts_ms: {type: integer, format: int64}}}}}}
      responses:
        '200': {description: The link, content: {application/json: {schema: {$ref: '#/components/schemas/LinkShown'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/link-read:
    post:
      operationId: readForLink
      tags: [links]
      summary: Read a page for another server's link
      description: |
        Links make this call, which `/docs/format` describes.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: wait_ms, in: query, schema: {type: integer, format: int64, minimum: 0, maximum: 30000}}
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false, properties: {source: {type: object, properties: {site: {type: string}, topic: {type: integer, format: int64}}}, positions: {$ref: '#/components/schemas/LinkPositions'}, first: {type: integer, format: int64}, max_bytes: {type: integer, format: int64}, key_prefix: {type: string}, from_ts_ms: {type: integer, format: int64}}}}}}
      responses:
        '200': {description: A page, content: {application/octet-stream: {schema: {type: string}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/move:
    get:
      operationId: describeMove
      tags: [links]
      summary: Show what a move of the topic needs, and how far one has come
      description: |
        `ayder topic move` makes this call. `move.to` is set once the topic is closed, and `move.arriving` while it is being
        copied here. `stays` names what a move cannot take along. With `partition`, the answer has only the `offsets` and
        `writers` of that partition.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: partition, in: query, description: Show the groups and writers of this partition, schema: {type: integer, format: int64, minimum: 0}}
      responses:
        '200': {description: The topic as a move sees it, content: {application/json: {schema: {type: object, required: [ok], properties: {ok: {type: boolean, x-const: true}, source: {type: object, additionalProperties: true}, move: {type: object, additionalProperties: true}, settings: {type: object, additionalProperties: true}, ranges: {type: array, items: {type: object, additionalProperties: true}}, queues: {type: array, items: {type: object, additionalProperties: true}}, stays: {type: array, items: {type: string}}, offsets: {type: array, items: {type: object, additionalProperties: true}}, writers: {type: array, items: {type: object, additionalProperties: true}}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: stepMove
      tags: [links]
      summary: Take a step of a move
      description: |
        `ayder topic move` makes this call, and each step can be repeated. `from` is `SITE-TOPIC` of the old topic's `source`.

        `create` makes the new topic, closed, from the old one's `settings`. `close` has the old one refuse messages and commits
        with 409 `topic_closed`, which names `to`; `into` is `SITE-TOPIC` of the new one, and only one copy can close it.
        `adopt` gives a `partition` of the new one `offsets` and `writers`, and `trim` deletes its messages below `before_offset`.
        `queue` gives it a `queue` group with `queue_settings` and no jobs. `finish`
        gives it its `settings` and opens it; links that pull see it as `source`, with offsets that are higher by `shifts`.
        `discard` deletes it, unless it is open. `reopen` undoes `close`, and needs no other field; with `into`, it undoes only
        that copy's. A topic that is not of this move, or not the copy that `into` names, gets 409 `move_conflict`. With `into`,
        `create` makes no topic.

        The command needs the roles `read`, `write` and `admin`. A closed topic also refuses resets, and gives Kafka clients
        `POLICY_VIOLATION`. A group that reads the new topic before it is open gets the 409 too, or through Kafka waits. `--abort` opens the old
        topic unless that has moved elsewhere; `reopen` opens it even if the new one is lost.

        Messages keep their partitions, and retention counts their age anew. The topic keeps its compaction, Kafka's configs and retention, even
        if that was the old cluster's default. Queue groups keep their settings and get the new messages. An ordered one begins paused while
        old jobs are unfinished; workers and pushes can finish those in the old topic. Other servers' links go on where they were once they have
        the new name, but one that pulls a compacted topic should have no lag, or it may stop as `diverged`.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false, required: [step], properties: {step: {type: string, enum: [create, close, adopt, trim, queue, finish, discard, reopen]}, from: {type: string}, to: {type: string}, into: {type: string}, before_offset: {type: integer, format: int64}, queue: {type: string}, queue_settings: {type: object, additionalProperties: true}, settings: {type: object, additionalProperties: true}, partition: {type: integer, format: int64}, offsets: {type: array, items: {type: object, additionalProperties: true}}, writers: {type: array, items: {type: object, additionalProperties: true}}, source: {type: object, additionalProperties: true}, shifts: {type: array, items: {type: integer, format: int64}}}}}}}
      responses:
        '200': {description: Durable, content: {application/json: {schema: {type: object, required: [ok], properties: {ok: {type: boolean, x-const: true}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/link-open:
    post:
      operationId: openForLink
      tags: [links]
      summary: Find or make the positions of another server's link
      description: |
        Links make this call, which `/docs/format` describes.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false, required: [link, history, partitions], properties: {compaction: {type: object, description: 'of the source, for a topic that has to be created'}, link: {type: string}, history: {type: string}, partitions: {type: integer, format: int64}}}}}}
      responses:
        '200': {description: By partition of the source, content: {application/json: {schema: {type: object, required: [ok, into, positions, max_bytes], properties: {compacted: {type: boolean}, namesake: {type: boolean, description: 'a link of this name has copied from another site'}, ok: {type: boolean, x-const: true}, into: {type: array, items: {type: integer, format: int64}}, positions: {$ref: '#/components/schemas/LinkPositions'}, max_bytes: {type: integer, format: int64}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/link-write:
    post:
      operationId: writeForLink
      tags: [links]
      summary: Append a page of another server's link
      description: |
        Links make this call, which `/docs/format` describes.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
      requestBody: {required: true, content: {application/octet-stream: {schema: {type: string}}}}
      responses:
        '200': {description: Durable, content: {application/json: {schema: {type: object, required: [ok, parts], properties: {ok: {type: boolean, x-const: true}, parts: {type: integer, format: int64}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/pipelines:
    post:
      operationId: createPipeline
      tags: [queries]
      summary: Start a query or join that runs continuously and writes its rows to a topic
      description: |
        Rows are messages in the topic `into`, which is created if necessary. A row's key is the group's `key`, the join
        key, or else the source message's key; keys over 64 KiB are dropped. Its time is the end of its window minus a
        millisecond, or else the message's time. In a group's key, a string that looks like another type is quoted: `id="7"`.

        `/docs/pipelines` explains windows, the watermark, late messages and memory, and `/docs/reference-pipelines` has the rare cases.
        Messages that are deleted after being read stay counted.

        A token with a prefix cannot choose a name that lies outside its own prefix and in that of another `admin` token.

        Reading starts as in `/broker/query`, or as `start` says, and merges partitions by event time. `limit`, `emit_rows` and
        `max_rows` do not apply, and a query with measures needs a window. Topics must be sealed. If the output or a topic that it
        reads by name is deleted, the pipeline fails, even if another topic takes the name. A message whose rows are too large
        to be written counts as `skipped`.

        Repeating the request returns 200, and reusing the name for another definition returns 409 `pipeline_exists`. If its
        input or output was deleted, repeating the request makes a new pipeline and returns 201. A pipeline that would form a cycle
        with others gets 400 `bad_query`. Repeating the request also takes over a pipeline that waits for a right.
      x-role: read+write+admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              oneOf: [{required: [name, into, query]}, {required: [name, into, join]}, {required: [sql]}]
              properties:
                sql: {$ref: '#/components/schemas/PipelineSQL'}
                params: {$ref: '#/components/schemas/SQLParams'}
                name: {$ref: '#/components/schemas/Name'}
                query: {$ref: '#/components/schemas/Query'}
                join: {$ref: '#/components/schemas/Join'}
                into: {$ref: '#/components/schemas/Name'}
                into_partition: {type: integer, format: int64, minimum: 0, default: 0, description: 'gets all rows. With 0, rows for a compacted topic go to the partitions of their keys, unless `sql` has this option too'}
                dead_letter_topic: {$ref: '#/components/schemas/Name', description: 'gets the late and skipped messages in its partition 0, and is created if necessary'}
      responses:
        '200': {description: Already exists, content: {application/json: {schema: {$ref: '#/components/schemas/PipelineMade'}}}}
        '201': {description: Created, content: {application/json: {schema: {$ref: '#/components/schemas/PipelineMade'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: listPipelines
      tags: [queries]
      summary: List the pipelines whose topics the token can access
      x-role: read
      parameters:
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
        - $ref: '#/components/parameters/clusters'
      responses:
        '200':
          description: Sorted by name. A follower runs no pipelines, and reports them as waiting
          content:
            application/json:
              schema:
                type: object
                required: [ok, pipelines, count]
                properties:
                  ok: {type: boolean, x-const: true}
                  unreachable: {$ref: '#/components/schemas/Unreachable'}
                  pipelines: {type: array, items: {$ref: '#/components/schemas/Pipeline'}}
                  count: {type: integer, format: int64}
                  role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/pipelines/{pipeline}:
    get:
      operationId: getPipeline
      tags: [queries]
      summary: Show a pipeline's definition and progress
      x-role: read
      parameters:
        - $ref: '#/components/parameters/pipeline'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200':
          description: The pipeline
          content:
            application/json:
              schema:
                allOf:
                  - $ref: '#/components/schemas/Pipeline'
                  - type: object
                    required: [ok, state_bytes, positions, spec]
                    properties:
                      ok: {type: boolean, x-const: true}
                      state_bytes: {type: integer, format: int64, description: 'size of its state, before compression'}
                      positions_omitted: {type: integer, format: int64, description: partitions that are not listed}
                      ignored:
                        type: array
                        description: the first 100 topics that match its pattern but cannot be its input
                        items: {type: object, required: [topic, reason], properties: {topic: {type: string}, reason: {type: string}}}
                      warnings: {type: array, items: {type: string}, description: 'likely mistakes in SQL, such as a column that no message has had. Only the leader knows all of them'}
                      ignored_omitted: {type: integer, format: int64, description: ignored topics that are not listed}
                      tables:
                        type: array
                        description: 'those of `JOIN TABLE`, as of its last step; only while this node has it in memory'
                        items:
                          type: object
                          required: [topic, rows, memory_bytes, keyless, skipped]
                          properties:
                            topic: {type: string}
                            rows: {type: integer, format: int64}
                            memory_bytes: {type: integer, format: int64, description: 'of the index of its keys, which all who use the table share'}
                            keyless: {type: integer, format: int64, description: 'messages that were ignored because they have no key, since the table was last loaded'}
                            skipped: {type: integer, format: int64, description: "lookups that found a message which does not decode, and so no row"}
                            first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
                      positions:
                        type: array
                        description: 'all partitions of a topic; of a pattern, the 100 with the most lag, the largest first'
                        items:
                          type: object
                          required: [side, topic, partition, offset, end]
                          properties:
                            side: {enum: [source, left, right, source1, source2, source3, source4, source5, source6, source7, source8], description: 'of one input, of two, or of more; in the order of the statement'}
                            topic: {type: string}
                            partition: {type: integer, format: int64}
                            offset: {type: integer, format: int64, description: the next one to read}
                            end: {type: integer, format: int64, description: the end of what can be read}
                      spec:
                        type: object
                        required: [into, into_partition]
                        properties: {into: {type: string}, into_partition: {type: integer, format: int64}, dead_letter_topic: {type: string}, sql: {type: string}, params: {$ref: '#/components/schemas/SQLParams'}, query: {type: object, additionalProperties: true}, join: {type: object, additionalProperties: true}}
                      role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: replacePipeline
      tags: [queries]
      summary: Change a pipeline's definition; it goes on from the same positions
      description: |
        The inputs, the output and where reading starts cannot be changed, and get 409 `pipeline_conflict`. So does a definition in
        which the open windows would mean something else, unless they are discarded. No closed window gets a second row either way.

        A paused pipeline stays paused, and a failed one starts again. The token becomes the pipeline's creator, and the pipeline
        is `waiting` whenever its creator may not read its inputs or write its outputs. Repeating the
        request changes nothing, unless it discards.
      x-role: read+write+admin
      parameters:
        - $ref: '#/components/parameters/pipeline'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              oneOf: [{required: [into, query]}, {required: [into, join]}, {required: [sql]}]
              properties:
                sql: {$ref: '#/components/schemas/PipelineSQL'}
                params: {$ref: '#/components/schemas/SQLParams'}
                name: {$ref: '#/components/schemas/Name', description: 'if given, the same as in the path'}
                query: {$ref: '#/components/schemas/Query'}
                join: {$ref: '#/components/schemas/Join'}
                into: {$ref: '#/components/schemas/Name'}
                into_partition: {type: integer, format: int64, minimum: 0, default: 0, description: 'gets all rows. With 0, rows for a compacted topic go to the partitions of their keys, unless `sql` has this option too'}
                dead_letter_topic: {$ref: '#/components/schemas/Name', description: 'omitted: none from now on'}
                open_windows: {enum: [keep, discard], default: keep, description: "`keep` rebuilds the open windows from the log if their meaning changes. Other windows, times or intervals need `discard`, which drops them and builds the new ones from the log"}
      responses:
        '200': {description: Replaced, content: {application/json: {schema: {$ref: '#/components/schemas/PipelineChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deletePipeline
      tags: [queries]
      summary: Delete a pipeline; the rows it has written stay
      description: While its creator lacks a right that it needs, `admin` for the topics that it writes is enough.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/pipeline'
      responses:
        '200':
          description: Deleted
          content:
            application/json:
              schema:
                type: object
                required: [ok, name, deleted]
                properties: {ok: {type: boolean, x-const: true}, name: {type: string}, deleted: {type: boolean, x-const: true}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/pipelines/{pipeline}/pause:
    post:
      operationId: pausePipeline
      tags: [queries]
      summary: Stop a pipeline until it is resumed
      description: It keeps its position and open windows. A step that is under way may still be written. Retention does not wait for it.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/pipeline'
      requestBody: {description: none, required: false, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200': {description: Paused, content: {application/json: {schema: {$ref: '#/components/schemas/PipelineChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/pipelines/{pipeline}/resume:
    post:
      operationId: resumePipeline
      tags: [queries]
      summary: Let a paused or failed pipeline go on
      description: |
        If the cause of a failure is still there, the pipeline fails again. One whose input or output was deleted gets 409
        `pipeline_conflict`. A token with a prefix must also be able to read the inputs.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/pipeline'
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                skip_message: {type: boolean, default: false, description: 'go on without the message that has failed it, which counts as skipped; gets 400 unless the pipeline has `can_skip`'}
      responses:
        '200': {description: Resumed, content: {application/json: {schema: {$ref: '#/components/schemas/PipelineChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues:
    get:
      operationId: listQueues
      tags: [queues]
      summary: List the queue groups, by topic and name
      x-role: read
      parameters:
        - $ref: '#/components/parameters/list_limit'
        - {name: after, in: query, description: the last `topic/group` of the previous page, schema: {type: string}}
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
        - $ref: '#/components/parameters/clusters'
      responses:
        '200': {description: The groups, content: {application/json: {schema: {type: object, required: [ok, queues, count, truncated], properties: {ok: {type: boolean, x-const: true}, unreachable: {$ref: '#/components/schemas/Unreachable'}, queues: {type: array, items: {$ref: '#/components/schemas/Queue'}}, count: {type: integer, format: int64}, truncated: {type: boolean}, role: {const: follower}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}:
    get:
      operationId: getQueue
      tags: [queues]
      summary: Show a queue group's backlog and settings
      description: |
        `oldest_ms` counts from a message's `ts_ms` or from when it became due; of messages without a delay, the first counts as
        the oldest. In a shared dead-letter topic, `waiting`, `dead_letters` and `expired` may be estimates.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200': {description: The group, content: {application/json: {schema: {allOf: [{$ref: '#/components/schemas/Queue'}, {type: object, required: [ok], properties: {ok: {type: boolean, x-const: true}, role: {const: follower}}}]}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: setQueue
      tags: [queues]
      summary: Create a queue group, or change the settings in the body
      description: |
        With `ordered`, a message waits until all earlier ones with its key and partition are acknowledged or dead. A key that is
        in several partitions, as after a topic has grown, still runs one job at a time, in the order in which the group reaches
        them. A delayed job may let those of other partitions go ahead. `ordered` cannot be switched on while there is no memory
        for the keys of the group's jobs.

        The dead-letter topic is created even with `--auto-create=false`, and groups may share one. A default one belongs to the group's
        topic for as long as it exists: a token reaches `shop.billing.dead` only if it reaches `shop`, so the prefix `shop.` does not. One
        with any other name belongs to whom that name says. If the default name is in use and may be another tenant's, the group gets one
        like `shop.billing-5f0c2a9e71d3b846.dead`. To take the existing topic over, name it in `dead_letter_topic`; its pipelines keep running.
        To choose a dead-letter topic, a token needs `admin` for both topics, and either the same roles for both, or `read` for the source and `write` for the letters.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      requestBody: {required: false, content: {application/json: {schema: {allOf: [{$ref: '#/components/schemas/QueueSettings'}, {type: object, properties: {start: {enum: [earliest, latest], default: earliest, description: where a new group begins}}}]}}}}
      responses:
        '200': {description: Already existed, content: {application/json: {schema: {$ref: '#/components/schemas/QueueSet'}}}}
        '201': {description: Created, content: {application/json: {schema: {$ref: '#/components/schemas/QueueSet'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteQueue
      tags: [queues]
      summary: Delete a queue group; its topic and dead letters stay
      description: |
        The next take creates the group again, at the oldest message. Deleting a topic also deletes its queue groups.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/take:
    post:
      operationId: takeJobs
      tags: [queues]
      summary: Lease messages of a queue group
      description: |
        A group that does not exist is created with the default settings, starting at the oldest message; that also needs the
        `write` role. With `wait_ms`, a take also waits for a topic that does not exist yet.

        A take may return fewer messages than are waiting, and one of over 256 KiB comes alone. It returns none only if none is available,
        or if the leader changes while a take with `ack` waits. It waits for a majority, whatever the write concern. After an error other
        than 409, its `ack` may have worked. A response that is lost, or arrives after the lease, uses an attempt.

        If a limit keeps the group from handing out more, `limited` names it, also after a wait.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
        - {name: limit, in: query, description: how many messages to lease; capped at 1000, schema: {type: integer, format: int64, minimum: 1, default: 1}}
        - {name: ack, in: query, description: 'a receipt to acknowledge first, in the same commit; if it is stale, the response is 409 and nothing is taken', schema: {type: string}}
        - {name: linger_ms, in: query, description: 'with `ack` and `wait_ms`: while no message is at hand, the acknowledgement waits up to this long for another write, and shares its sync. It is durable before any 200', schema: {type: integer, format: int64, minimum: 0, maximum: 1000, default: 0}}
        - $ref: '#/components/parameters/wait_ms'
        - $ref: '#/components/parameters/lease_ms'
        - {name: max_bytes, in: query, description: 'maximum size of keys, values and headers; the first message may exceed it', schema: {type: integer, format: int64, minimum: 1, maximum: 16777216, default: 1048576}}
        - $ref: '#/components/parameters/encoding'
      requestBody: {description: none, required: false, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200': {description: 'The leased messages, if any', content: {application/json: {schema: {$ref: '#/components/schemas/Taken'}}}}
        '409': {description: '`stale_receipt`: the receipt in `ack` is stale; or `limit_reached`', content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/ack:
    post:
      operationId: ackJobs
      tags: [queues]
      summary: Acknowledge messages
      description: |
        A receipt counts, even after its lease, until the job is handed out again, cancelled or given up. So on the last attempt it ends
        with the lease. Any call but `extend` uses it up, so a 409 for a retry may mean that the first call worked.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
        - $ref: '#/components/parameters/receipt'
      requestBody: {description: 'instead of the parameter `receipt`', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Receipts'}}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '409': {$ref: '#/components/responses/StaleReceipts'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/nack:
    post:
      operationId: nackJobs
      tags: [queues]
      summary: Return messages for another attempt, or make them dead letters after the last one
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
        - $ref: '#/components/parameters/receipt'
        - {name: delay_ms, in: query, description: "delay before the next attempt. Default: the group's backoff", schema: {type: integer, format: int64, minimum: 0, maximum: 31622400000}}
        - $ref: '#/components/parameters/reason'
      requestBody: {description: 'instead of the parameters of the same meaning', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '409': {$ref: '#/components/responses/StaleReceipts'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/release:
    post:
      operationId: releaseJobs
      tags: [queues]
      summary: Give messages back without using an attempt
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
        - $ref: '#/components/parameters/receipt'
        - {name: delay_ms, in: query, description: delay before the next delivery, schema: {type: integer, format: int64, minimum: 0, maximum: 31622400000, default: 0}}
      requestBody: {description: 'instead of the parameter `receipt`', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Receipts'}}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '409': {$ref: '#/components/responses/StaleReceipts'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/extend:
    post:
      operationId: extendLeases
      tags: [queues]
      summary: Extend leases
      description: |
        A lease that has ended can be extended while its receipt counts, if there is room under `max_in_flight`.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
        - $ref: '#/components/parameters/receipt'
        - $ref: '#/components/parameters/lease_ms'
      requestBody: {description: 'instead of the parameter `receipt`', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Receipts'}}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '409': {$ref: '#/components/responses/StaleReceipts'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/reject:
    post:
      operationId: rejectJobs
      tags: [queues]
      summary: Move messages to the dead-letter topic
      description: |
        A dead letter keeps key, value, headers and time. It gets the headers `ayder-dead-topic`, `-partition`, `-offset`, `-group`, `-attempts`, `-id`
        and `-reason`: `rejected`, `nacked` or `lease_expired`, with the worker's `reason` after a colon.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
        - $ref: '#/components/parameters/receipt'
        - $ref: '#/components/parameters/reason'
      requestBody: {description: 'instead of the parameters of the same meaning', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Failure'}}}}
      responses:
        '200': {$ref: '#/components/responses/Done'}
        '409': {$ref: '#/components/responses/StaleReceipts'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/redrive:
    post:
      operationId: redriveJobs
      tags: [queues]
      summary: Return dead letters to their queue group
      description: |
        They arrive with their original `partition` and `offset`, the headers of a dead letter, and `attempt` 1. Only letters that
        the group itself has written are returned, and other groups do not see them again.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      requestBody: {description: 'one letter; without any field, all', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/JobPlace'}}}}
      responses:
        '200': {description: How many were returned, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/pause:
    post:
      operationId: pauseQueue
      tags: [queues]
      summary: Stop handing out jobs; leases and verdicts go on
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      requestBody: {description: none, required: false, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200': {description: Paused, content: {application/json: {schema: {$ref: '#/components/schemas/QueueSet'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/resume:
    post:
      operationId: resumeQueue
      tags: [queues]
      summary: Hand out jobs again
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      requestBody: {description: none, required: false, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200': {description: Resumed, content: {application/json: {schema: {$ref: '#/components/schemas/QueueSet'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/purge:
    post:
      operationId: purgeQueue
      tags: [queues]
      summary: Cancel all waiting, delayed and leased jobs; dead letters stay
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      requestBody: {description: none, required: false, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200': {description: How many were cancelled, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/cancel:
    post:
      operationId: cancelJob
      tags: [queues]
      summary: Cancel one job, or discard one dead letter
      description: |
        The message stays in its topic. One that is finished or does not exist gets 404 `unknown_job`.

        No take need have reached the job. A worker that has it goes on, and its receipt becomes stale. For a dead letter, redriven or not,
        give the `topic`, `partition` and `offset` that the list of jobs shows. A group remembers 10,000 messages that were cancelled or
        redriven singly ahead of older ones; further ones get 409 `limit_reached`.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      requestBody: {required: true, content: {application/json: {schema: {allOf: [{$ref: '#/components/schemas/JobPlace'}, {type: object, required: [partition, offset]}]}}}}
      responses:
        '200': {description: Cancelled, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/jobs:
    get:
      operationId: listJobs
      tags: [queues]
      summary: List leased and delayed jobs, or dead letters, by partition and offset
      description: A page searches at most 16 MiB of messages, so it may be short or empty although more follow.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
        - {name: state, in: query, description: 'Default: leased and delayed', schema: {enum: [leased, delayed, dead]}}
        - {name: limit, in: query, description: capped at 1000, schema: {type: integer, format: int64, minimum: 1, default: 100}}
        - {name: after, in: query, description: '`next` of the previous page', schema: {type: string}}
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200': {description: A page, content: {application/json: {schema: {$ref: '#/components/schemas/Jobs'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/push:
    put:
      operationId: setPush
      tags: [queues]
      summary: Have the server post a queue group's jobs to a URL, or change how
      description: |
        `/docs/push` explains the requests and their outcomes. Settings that are left out stay as they are, but `remote` or `url`
        replaces the whole address. A missing group is created, with 80 attempts from 5 seconds to an hour apart. The server needs
        `--signing-key-file`. An endpoint that cannot work gets 400 `bad_definition`.

        Requests use HTTP/1.1, and a job's lease is 5 seconds longer than `timeout_ms`. A key or header of over 4 KiB is left out,
        and so is a header that HTTP cannot carry. With `pass_headers`, a CloudEvent arrives in binary mode, and a message's own
        type goes before `content_type`; a plain produce stores one from `X-Ayder-H-Content-Type`. Two messages share a
        `webhook-id` only if server, group, partition, offset, `ts_ms`, key, headers and value are the same.

        Only a response's status counts, and becomes the `reason`. A 410 uses no attempt, and is listed as a problem until the
        group is resumed or the endpoint paused. If a kept connection closes, the request is repeated within the same attempt. A remote's
        next URL is used after no response, or a proxy's 502 to 504.

        While the circuit breaker is open, the last failure sets the pace. After no connection, 429 or 503, one job goes at a
        time, with pauses from a second to a minute, and uses no attempt. After a timeout, one job goes at a time too. After any other
        failure, jobs go at full speed, until 5,000 failures slow retries to one a second, and 5,000 different jobs slow all to that.
        After a timeout or such a failure, the job comes again within five minutes, and uses an attempt only if another has succeeded since it
        last failed. About one failure a minute uses one anyway, unless it is a 502, a 504 or a broken connection. A
        restart, a failover or a change closes the breaker, and forgets `Retry-After` and the rate used.

        Open requests get 5 more seconds when the endpoint is changed, paused or deleted, or the server stops. Their jobs then
        wait for the rest of `timeout_ms`, or after a crash for their leases. A purge or cancel ends no request. An endpoint gets
        at most half of the node's open requests and bytes that the others leave. With 128 MiB of memory, a node has 64 requests
        and 4 MiB.

        A `url` has no user name, and never goes through a proxy. After resolving its name, the server refuses loopback, private,
        link-local, shared, multicast and reserved addresses, and IPv6 addresses that embed an IPv4 one. To reach those, list a remote.
      x-role: read+admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                remote: {type: string, description: a name in the server's remotes file that begins with the token's prefix}
                path: {type: string, description: below the remote's URL; it may have a query}
                url: {type: string, description: 'an https URL instead of a remote, if the server has --push-public'}
                content_type: {type: string, description: 'by default JSON or binary, as each value is'}
                pass_headers: {type: boolean, description: 'send a message''s content-type, traceparent, tracestate and CloudEvent attributes without the prefix X-Ayder-H-'}
                unchanged_headers: {type: array, maxItems: 32, items: {type: string}, description: 'the headers of a message to send without the prefix X-Ayder-H-, whatever their case; an empty list ends that. With all of webhook-id, webhook-timestamp and webhook-signature, push''s own get the prefix `ayder-`. Refused are push''s other headers, those that frame a request or belong to its connection, Authorization, Cookie, Forwarded, X-Forwarded-* and X-Real-IP. A remote''s `header-file` goes first'}
                concurrency: {type: integer, format: int64, minimum: 1, maximum: 256, default: 8}
                timeout_ms: {type: integer, format: int64, minimum: 1, maximum: 900000, default: 15000}
                rate: {type: number, minimum: 0, maximum: 1000000, description: 'requests a second, from 0.001; 0 means no limit. A twentieth of a second''s worth may go at once'}
                paused: {type: boolean, description: false also resumes a paused group}
                rotate_secret: {type: boolean, description: make a new secret; the old one also signs for a day}
      responses:
        '200': {description: Changed, content: {application/json: {schema: {$ref: '#/components/schemas/Push'}}}}
        '201': {description: Created, content: {application/json: {schema: {$ref: '#/components/schemas/Push'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: getPush
      tags: [queues]
      summary: Show a push endpoint's status, secret and settings
      description: |
        An endpoint is `failing` after five failures in a row, after a timeout during which nothing succeeded, during a
        `Retry-After`, while the leader lacks its remote or its signing key, and while the token that last set it could no longer
        do so. `ayder_push_requests_total` counts `delivered`,
        `unavailable` (no or a broken connection, 429, 502 to 504) and `failed`.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      responses:
        '200': {description: The endpoint, content: {application/json: {schema: {$ref: '#/components/schemas/Push'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deletePush
      tags: [queues]
      summary: Delete a push endpoint, and keep its queue group
      description: |
        Deleting the group or its topic also deletes the endpoint.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/queue_group'
      responses:
        '200': {$ref: '#/components/responses/Deleted'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/commit:
    post:
      operationId: commit
      tags: [messages]
      summary: Durably commit a group's offset, the next one to read
      description: An offset at or below the committed one changes nothing. One of another history gets 409 `diverged`, or `fenced` with `member`. With `AYDER_COMMIT_IS=last`, the offset is the last one processed, and the partition's end is accepted to mean its last message; a higher one gets 416. `committed_offset` is then null until the group has processed a message.
      x-role: read
      parameters:
        - {name: timeout_ms, in: query, description: how long to wait for the commit before 504; 0 means the default, schema: {type: integer, format: int64, minimum: 0, maximum: 600000}}
        - $ref: '#/components/parameters/linger_ms'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [topic, group, partition, offset]
              properties:
                topic: {$ref: '#/components/schemas/Name'}
                group: {$ref: '#/components/schemas/GroupName'}
                partition: {type: integer, format: int64, minimum: 0}
                offset: {type: integer, format: int64, minimum: 0}
                history: {$ref: '#/components/schemas/History'}
                member: {$ref: '#/components/schemas/Name', description: 'commit only if this member owns the partition, otherwise 409 `fenced`. Also counts as a heartbeat'}
                generation: {type: integer, format: int64, minimum: 0, description: the generation that the member is acting on; use with `member`}
      responses:
        '200': {description: Committed, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/atomic:
    post:
      operationId: atomic
      tags: [messages]
      summary: Produce, put, delete, check, commit and acknowledge in one commit, all or none
      description: |
        All conditions hold at one point of the log. If one fails, the error is that of the operation's own call, with its
        `index`. `produce`, `put` and `delete` need the write role, and the others the read role. A key, receipt or writer may be
        named once, and a rocket topic not at all.

        The conditions are tested just before the request, but `expected_offset` counts the request's earlier messages. A
        `produce` creates its topic first, and the topic stays if a condition then fails. In a cluster, the leader answers once a
        majority has the request.

        A crash, a failover or a restore keeps or loses a request whole. A repair that gives up a damaged request loses its
        messages and values, but keeps the acks, commits and deletions that a checkpoint has.

        Requests that need only the read role share no idempotency keys with those that write. A refused request does not use its
        key up.
      x-role: any
      parameters:
        - {name: idempotency_key, in: query, description: as in the body, schema: {type: string, minLength: 1, maxLength: 512}}
        - $ref: '#/components/parameters/session'
      requestBody:
        description: 'may be compressed, `Content-Encoding: gzip`, `zstd` or `snappy`'
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [ops]
              properties:
                idempotency_key: {type: string, minLength: 1, maxLength: 512, description: a repeat within the window does nothing}
                ops: {type: array, minItems: 1, maxItems: 1000, items: {$ref: '#/components/schemas/Operation'}}
      responses:
        '200': {description: Committed, content: {application/json: {schema: {$ref: '#/components/schemas/AtomicOutcome'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups:
    get:
      operationId: listGroups
      tags: [groups]
      summary: List the groups that have commits or members
      description: A token with a prefix sees only what concerns its topics.
      x-role: read
      parameters:
        - {name: sort, in: query, description: a minus sign sorts in descending order, schema: {enum: [name, -name, lag, -lag, lost, -lost, members, -members]}}
        - {name: topic, in: query, description: 'only the groups that read this topic, with their lag in it', schema: {$ref: '#/components/schemas/Name'}}
        - $ref: '#/components/parameters/whole_topics'
        - $ref: '#/components/parameters/list_search'
        - $ref: '#/components/parameters/list_offset'
        - $ref: '#/components/parameters/page_limit'
        - $ref: '#/components/parameters/after_name'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
        - $ref: '#/components/parameters/clusters'
      responses:
        '200': {description: Sorted by name by default, content: {application/json: {schema: {$ref: '#/components/schemas/Groups'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}:
    get:
      operationId: getGroup
      tags: [groups]
      summary: Show a group's offsets, lag, losses and members
      x-role: read
      parameters:
        - $ref: '#/components/parameters/whole_topics'
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200': {description: The group, content: {application/json: {schema: {$ref: '#/components/schemas/Group'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteGroup
      tags: [groups]
      summary: Delete a group's committed offsets
      description: |
        Returns 409 `group_active` while the group has HTTP or Kafka members. Responds once all deletions are durable; if it fails
        partway, repeat it. For a token with a prefix, only the offsets and members of its own topics count.

        With `topic`, only members that read that topic are in the way. If the group has others, it also forgets the patterns
        of former members that match the topic.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/group'
        - {name: topic, in: query, description: delete only the offsets in this topic, schema: {$ref: '#/components/schemas/Name'}}
      responses:
        '200': {description: Deleted, content: {application/json: {schema: {type: object, required: [ok, deleted], properties: {ok: {type: boolean, x-const: true}, deleted: {type: boolean, description: there was something}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/commit:
    post:
      operationId: commitOffsets
      tags: [groups]
      summary: Durably commit a group's offsets in several partitions
      description: Each offset is the next one to read, whatever `AYDER_COMMIT_IS` says. One at or below the committed one changes nothing. Nothing is committed if a partition is unknown, the member does not own one, or an offset is of another history. After another error some offsets may be committed, and it is safe to repeat the request.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/linger_ms'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [offsets]
              properties:
                offsets:
                  type: array
                  description: at least one
                  items:
                    type: object
                    additionalProperties: false
                    required: [topic, partition, offset]
                    properties:
                      topic: {$ref: '#/components/schemas/Name'}
                      partition: {type: integer, format: int64, minimum: 0}
                      offset: {type: integer, format: int64, minimum: 0}
                      history: {$ref: '#/components/schemas/History'}
                member: {$ref: '#/components/schemas/Name', description: 'commit only if this member owns all the partitions, otherwise 409 `fenced`. Also counts as a heartbeat'}
                generation: {type: integer, format: int64, minimum: 0, description: the generation that the member is acting on; use with `member`}
      responses:
        '200': {description: Committed, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/reset:
    post:
      operationId: resetGroup
      tags: [groups]
      summary: Set a group's committed offsets, forward or backward
      description: |
        Returns 409 `group_active` while members read the topic. Without `partition`, every partition is set as close to the offset
        as possible. With it, an offset outside the partition is refused (410, 416). If the call fails partway, repeat it.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/group'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              description: It needs either `topic` or `pattern`.
              required: [to]
              properties:
                pattern: {type: string, description: 'all topics that match and that the token can access; 404 `unknown_topic` if there are none. A star stands for any run of characters'}
                dry_run: {type: boolean, description: only report the offsets and `lag` that would result; works while the group has members}
                topic: {$ref: '#/components/schemas/Name'}
                partition: {type: integer, format: int64, minimum: 0}
                to:
                  oneOf:
                    - {enum: [earliest, latest]}
                    - {type: object, additionalProperties: false, required: [offset], properties: {offset: {type: integer, format: int64, minimum: 0}}}
                    - {type: object, additionalProperties: false, required: [ts_ms], properties: {ts_ms: {type: integer, format: int64, minimum: 0, description: the first message whose time is at least that}}}
      responses:
        '200':
          description: The new offsets
          content:
            application/json:
              schema:
                type: object
                required: [ok, group, partitions]
                properties:
                  ok: {type: boolean, x-const: true}
                  group: {type: string}
                  topic: {type: string, description: if the request has one}
                  pattern: {type: string, description: if the request has one}
                  partitions: {type: array, items: {type: object, required: [partition, committed_offset], properties: {topic: {type: string, description: with a pattern}, partition: {type: integer, format: int64}, committed_offset: {type: [integer, 'null'], format: int64}, lag: {type: integer, format: int64, description: in a dry run}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/join:
    post:
      operationId: joinGroup
      tags: [groups]
      summary: Join a group as a member
      description: |
        `/docs/api` shows how members share the partitions. Once a member has stopped handling those in `revoked`, it passes that
        response's `generation` in a heartbeat or poll. Only then does another member get them. If it omits the generation, its
        next poll acknowledges the previous response, and so does a commit for a partition it keeps. So pass the generation if you
        poll while you are still handling messages.

        A member must assume it has been removed once its last successful request was sent more than `session_ms` ago. The server
        removes it a little later. Joining again with the same `member` is safe, but only one process may use an id at a time.

        Tokens with different prefixes can use the same group and member ids, and have their own generations and limits of a
        group. Of the server's limits on groups and members, a prefix gets at most half of what the others leave. An id that a
        client has chosen belongs to its token's prefix: heartbeats and polls with another prefix or none get `unknown_member`,
        unless no token has that prefix any more. A token that reaches all of a member's topics can always remove it.

        Members that read the same topic always share its partitions. So if a member with wider rights reads the topics of two
        tenants, they share generations and limits until all those members have left.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/group'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              description: It needs either `topics` or `pattern`.
              properties:
                pattern: {$ref: '#/components/schemas/Pattern'}
                member: {$ref: '#/components/schemas/Name', description: 'Default: a new id'}
                topics: {type: array, minItems: 1, maxItems: 64, uniqueItems: true, items: {$ref: '#/components/schemas/Name'}, description: "they need not exist yet. A group's members can list 64 topics in total; beyond that, 409 `limit_reached`"}
                session_ms: {type: integer, format: int64, minimum: 1000, maximum: 300000, default: 10000}
                start:
                  description: |
                    Where the group begins in each topic in which it has neither an offset nor a member. The start is committed in all of
                    that topic's partitions, so a partition or topic that appears later is read from its beginning. So are the partitions
                    that a failing leader has not reached. The topics of a pattern count as one. Default: `earliest`
                  oneOf:
                    - {enum: [earliest, latest]}
                    - {type: object, additionalProperties: false, required: [ts_ms], properties: {ts_ms: {type: integer, format: int64, minimum: 0, description: 'the first message whose time is at least that, or else the end'}}}
      responses:
        '200': {description: Joined, content: {application/json: {schema: {$ref: '#/components/schemas/Assignment'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/heartbeat:
    post:
      operationId: heartbeat
      tags: [groups]
      summary: Keep a member's session alive, and acknowledge a generation
      description: A member that does not poll must send one about every `heartbeat_ms`. 409 `unknown_member` means it has been removed, and may join again.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/assignment_header'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [member]
              properties:
                member: {$ref: '#/components/schemas/Name'}
                generation: {type: integer, format: int64, minimum: 0, default: 0, description: 'the generation that the member is acting on. Without it, revoked partitions are not handed over'}
      responses:
        '200': {description: Still a member, content: {application/json: {schema: {$ref: '#/components/schemas/Assignment'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/leave:
    post:
      operationId: leaveGroup
      tags: [groups]
      summary: Leave a group; stop handling its partitions first
      x-role: read
      parameters:
        - $ref: '#/components/parameters/group'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [member]
              properties:
                member: {$ref: '#/components/schemas/Name'}
      responses:
        '200': {description: Left, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/poll:
    get:
      operationId: pollGroup
      tags: [groups]
      summary: Read messages from a member's partitions
      description: |
        Also counts as a heartbeat. Each partition is read from the group's committed offset, so uncommitted messages come again.
        The page is shared among the partitions that have messages.

        `stream_ms` needs `after`. With `Accept: application/x-ndjson` each page is a line of JSON. A new generation ends the
        response.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/member'
        - $ref: '#/components/parameters/poll_generation'
        - $ref: '#/components/parameters/after_page'
        - $ref: '#/components/parameters/assignment_header'
        - $ref: '#/components/parameters/poll_limit'
        - $ref: '#/components/parameters/max_bytes'
        - $ref: '#/components/parameters/encoding'
        - $ref: '#/components/parameters/poll_wait_ms'
        - $ref: '#/components/parameters/compress'
        - $ref: '#/components/parameters/compress_header'
        - $ref: '#/components/parameters/stream_ms'
      responses:
        '200':
          description: A page
          content:
            application/json: {schema: {$ref: '#/components/schemas/Polled'}}
            application/vnd.ayder.page: {schema: {$ref: '#/components/schemas/BinaryPage'}}
            application/vnd.ayder.pages: {schema: {$ref: '#/components/schemas/BinaryPages'}}
            application/x-ndjson: {schema: {type: string}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: pollGroupFrom
      tags: [groups]
      summary: Read on from offsets that the member has not committed
      description: |
        Like the GET, but each named partition is read from that offset, unless the committed one is higher. Nothing is committed.
        409 `fenced` if the member could not commit these offsets in `generation`, and 416 if one is beyond its partition's end.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/member'
        - $ref: '#/components/parameters/poll_generation'
        - $ref: '#/components/parameters/after_page'
        - $ref: '#/components/parameters/assignment_header'
        - $ref: '#/components/parameters/poll_limit'
        - $ref: '#/components/parameters/max_bytes'
        - $ref: '#/components/parameters/encoding'
        - $ref: '#/components/parameters/poll_wait_ms'
        - $ref: '#/components/parameters/compress'
        - $ref: '#/components/parameters/compress_header'
        - {name: stream_ms, in: query, description: 'checked as in the GET, but the response is always one page', schema: {type: integer, format: int64, minimum: 0, maximum: 30000, default: 0}}
      requestBody:
        required: true
        description: at most 512 KiB, or 8 MiB for a member with a pattern
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                offsets:
                  type: array
                  items:
                    type: object
                    additionalProperties: false
                    required: [topic, partition, offset]
                    properties:
                      topic: {$ref: '#/components/schemas/Name'}
                      partition: {type: integer, format: int64, minimum: 0}
                      offset: {type: integer, format: int64, minimum: 0, description: the next one to read}
                      history: {$ref: '#/components/schemas/History'}
      responses:
        '200':
          description: A page
          content:
            application/json: {schema: {$ref: '#/components/schemas/Polled'}}
            application/vnd.ayder.page: {schema: {$ref: '#/components/schemas/BinaryPage'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics:
    post:
      operationId: createTopic
      tags: [topics]
      summary: Create a topic
      x-role: admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [name]
              properties:
                name: {$ref: '#/components/schemas/Name'}
                partitions: {type: integer, format: int64, minimum: 1, maximum: 1024, default: 8}
                mode: {description: "`rocket` keeps messages only in the leader's memory. Default: `sealed`, unless `AYDER_ROCKET` is set", enum: [sealed, rocket]}
                ttl_ms: {type: integer, format: int64, minimum: 0}
                max_bytes: {type: integer, format: int64, minimum: 0, description: 'per partition, before compression; it also limits the memory of a rocket topic'}
                retain: {$ref: '#/components/schemas/Retain'}
                compact: {type: boolean, default: false, description: 'keep only the newest message of each key. Retention then applies only if `ttl_ms` or `max_bytes` is given'}
      responses:
        '200': {description: 'It already exists with these settings. It may have more partitions, or limits that the request did not set', content: {application/json: {schema: {$ref: '#/components/schemas/Topic'}}}}
        '201': {description: Created and durable, content: {application/json: {schema: {$ref: '#/components/schemas/Topic'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: listTopics
      tags: [topics]
      summary: List the topics that the token can access
      x-role: read
      parameters:
        - {name: limit, in: query, description: 'at most 1000 per page; without it, all topics are listed', schema: {type: integer, format: int64, minimum: 1}}
        - {name: sort, in: query, description: a minus sign sorts in descending order, schema: {enum: [name, -name, partitions, -partitions, messages, -messages, bytes, -bytes]}}
        - $ref: '#/components/parameters/list_search'
        - $ref: '#/components/parameters/list_offset'
        - $ref: '#/components/parameters/after_name'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
        - $ref: '#/components/parameters/clusters'
      responses:
        '200':
          description: The list
          content:
            application/json:
              schema:
                type: object
                required: [ok, topics, count, truncated]
                properties:
                  ok: {type: boolean, x-const: true}
                  unreachable: {$ref: '#/components/schemas/Unreachable'}
                  topics:
                    type: array
                    items:
                      allOf:
                        - {$ref: '#/components/schemas/TopicSettings'}
                        - type: object
                          required: [messages, appended, bytes]
                          properties:
                            cluster: {$ref: '#/components/schemas/ItemCluster'}
                            messages: {type: integer, format: int64, description: in all partitions}
                            appended: {type: integer, format: int64, description: the sum of all `next_offset`s; retention does not reduce it}
                            bytes: {type: integer, format: int64, description: 'their size as encoded in the log, before compression'}
                            evicted_bytes: {type: integer, format: int64, description: 'the part of `bytes` that is only in the tier store; absent if none'}
                  count: {type: integer, format: int64}
                  total: {type: integer, format: int64, description: 'the count across all pages; only with `search`, `sort` or `offset`'}
                  truncated: {type: boolean, description: 'there are more: pass the last name as `after`'}
                  role: {const: follower, description: this node does not lead}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}:
    get:
      operationId: getTopic
      tags: [topics]
      summary: Show a topic's settings and each partition's offsets
      x-role: read
      parameters:
        - {name: from_ts_ms, in: query, description: 'adds `offset_at_time` to every partition', schema: {type: integer, format: int64, minimum: 0}}
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200':
          description: The topic
          content:
            application/json:
              schema:
                allOf:
                  - {$ref: '#/components/schemas/TopicSettings'}
                  - type: object
                    required: [ok, partition_list]
                    properties:
                      ok: {type: boolean, x-const: true}
                      partition_list:
                        type: array
                        items:
                          type: object
                          required: [partition, earliest_offset, next_offset, messages, bytes, retention]
                          properties:
                            partition: {type: integer, format: int64}
                            earliest_offset: {type: integer, format: int64, description: 'the floor: the first offset that is kept'}
                            next_offset: {type: integer, format: int64}
                            messages: {type: integer, format: int64}
                            bytes: {type: integer, format: int64, description: 'as encoded in the log, before compression'}
                            evicted_bytes: {type: integer, format: int64, description: 'the part of `bytes` that is only in the tier store; absent if none'}
                            local_offset: {type: integer, format: int64, description: 'the first offset on disk; absent if that is `earliest_offset`'}
                            offset_at_time: {type: integer, format: int64, description: 'the first message whose time is at least `from_ts_ms`, else `next_offset`'}
                            retention:
                              type: object
                              description: the limits in effect for this partition; 0 means no limit. `max_bytes` counts before compression
                              required: [ttl_ms, max_bytes]
                              properties: {ttl_ms: {type: integer, format: int64}, max_bytes: {type: integer, format: int64}}
                            own_retention:
                              type: object
                              description: the partition's own policy, if it has one; a limit that is not 0 overrides the topic's
                              properties: {ttl_ms: {type: integer, format: int64}, max_bytes: {type: integer, format: int64}}
                      tiered: {type: boolean, description: 'whether its messages are uploaded as Parquet files; absent if they are not, and it has no files'}
                      pattern_retention: {type: object, description: 'the limits that patterns set for this topic, if any', required: [ttl_ms, max_bytes], properties: {ttl_ms: {type: integer, format: int64}, max_bytes: {type: integer, format: int64}}}
                      default_retention:
                        type: object
                        description: the policy for all topics, if there is one; it applies where the topic's limit is 0
                        properties: {ttl_ms: {type: integer, format: int64}, max_bytes: {type: integer, format: int64}}
                      role: {const: follower, description: this node does not lead}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteTopic
      tags: [topics]
      summary: Durably delete a topic, with its messages and committed offsets
      description: |
        The name can be reused at once, and a new topic starts at offset 0. A concurrent write that lands after the deletion gets
        404 `unknown_topic`. Disk space is reclaimed in the background.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
      responses:
        '200':
          description: Deleted
          content:
            application/json:
              schema:
                type: object
                required: [ok, topic, deleted]
                properties: {ok: {type: boolean, x-const: true}, topic: {$ref: '#/components/schemas/Name'}, deleted: {type: boolean, x-const: true}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/partitions:
    post:
      operationId: addPartitions
      tags: [topics]
      summary: Durably add partitions to a topic
      description: |
        A key may hash to a different partition afterwards. The current count changes nothing, and a lower one gets 409
        `fewer_partitions`. A compacted topic that has messages gets 409 `compaction_conflict`, though Kafka's call allows it.

        A retry with an `idempotency_key` is also looked up where its key used to hash. Unless it names the `partition`, it can
        still be stored twice if both attempts are in flight while partitions are added, or if the node has restarted and the
        topic has grown more than eight times since the first attempt.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [partitions]
              properties:
                partitions: {type: integer, format: int64, minimum: 1, maximum: 1024, description: the new total}
      responses:
        '200': {description: The topic has that many partitions, content: {application/json: {schema: {$ref: '#/components/schemas/Topic'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/compaction:
    post:
      operationId: setCompaction
      tags: [topics]
      summary: Turn a topic's compaction on or off, or change it
      description: |
        `/docs/api` explains compacted topics. Omitted fields keep their values. Turning it off resets them, and brings no message
        back. A topic that has queue groups, takes dead letters or has a pipeline that would need retractions gets 409
        `compaction_conflict`.

        Turning it on moves nothing, so a key that is in several partitions keeps a message in each. Each node removes messages
        on its own, so nodes may have different holes between offsets.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                compact: {type: boolean, description: required unless the topic is compacted}
                tombstone_ms: {type: integer, format: int64, minimum: 0, default: 86400000, description: a tombstone stays readable at least this long}
                min_lag_ms: {type: integer, format: int64, minimum: 0, default: 0, description: no younger message is removed}
                max_lag_ms: {type: integer, format: int64, minimum: 0, default: 0, description: 'replaced messages are removed after about this long, however few they are; 0: no limit'}
                dirty_ratio: {type: number, minimum: 0, maximum: 1, default: 0.5, description: the share of the topic that must be new before it is cleaned}
                retention: {type: boolean, description: 'retention applies as well. Default: whether the topic has limits of its own'}
      responses:
        '200':
          description: The settings, which are durable
          content:
            application/json:
              schema:
                type: object
                required: [ok, topic, compact]
                properties: {ok: {type: boolean, x-const: true}, topic: {type: string}, compact: {type: boolean}, compaction: {$ref: '#/components/schemas/Compaction'}, warning: {$ref: '#/components/schemas/UnitWarning'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/tiers:
    get:
      operationId: listTiers
      tags: [topics]
      summary: List the topics that are tiered or have files, and the patterns that tier topics
      description: The topics come by name. A deleted one is listed for as long as it has files, so a name can occur twice.
      x-role: read
      parameters:
        - {name: pattern, in: query, description: only the topics that match, schema: {$ref: '#/components/schemas/Pattern'}}
        - $ref: '#/components/parameters/clusters'
      responses:
        '200':
          description: The topics, without their partitions
          content:
            application/json:
              schema:
                type: object
                required: [ok, tiers, count]
                properties:
                  ok: {type: boolean, x-const: true}
                  tiers: {type: array, items: {allOf: [{$ref: '#/components/schemas/TierStatus'}, {type: object, properties: {cluster: {$ref: '#/components/schemas/ItemCluster'}}}]}}
                  count: {type: integer, format: int64}
                  patterns:
                    type: array
                    description: "those within the token's names, by precedence; absent from a list of several clusters"
                    items: {type: object, required: [pattern, upload_ms], properties: {pattern: {type: string}, upload_ms: {type: integer, format: int64}, local_ms: {type: integer, format: int64}, local_bytes: {type: integer, format: int64}}}
                  unreachable: {$ref: '#/components/schemas/Unreachable'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/tier:
    get:
      operationId: describeTier
      tags: [topics]
      summary: Show how far a topic has been uploaded as Parquet files, and where they are
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
      responses:
        '200': {description: Its status, content: {application/json: {schema: {allOf: [{$ref: '#/components/schemas/OK'}, {$ref: '#/components/schemas/TierStatus'}]}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: putTier
      tags: [topics]
      summary: Upload a topic, or all that match a pattern, as Parquet files
      description: |
        `/docs/tiering` explains it. A setting that is left out keeps its value.
        With `local_ms` or `local_bytes`, older messages are evicted from the disk, and the store has their only copy.
        A compacted or rocket topic, or one that retains only unfinished messages, gets 409 `tier_conflict`. So does any topic or pattern if the
        leader has no `--tier-to`.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topicOrPattern'
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                upload_ms: {type: integer, format: int64, minimum: 0, maximum: 31622400000, description: 'the longest wait before a message is uploaded; 0: the default, an hour'}
                local_ms: {type: integer, format: int64, minimum: 0, description: 'uploaded messages that are older are evicted; 0: no limit'}
                local_bytes: {type: integer, format: int64, minimum: 0, description: 'the oldest uploaded messages are evicted while the whole topic has more on disk, counted like `max_bytes`; 0: no limit'}
      responses:
        '200': {description: The settings in force, content: {application/json: {schema: {$ref: '#/components/schemas/TierRule'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteTier
      tags: [topics]
      summary: Stop uploading a topic, or remove a pattern's tiering
      description: |
        The files stay until their messages are deleted. A topic that a pattern matches is left out of all patterns from now on.
        A topic that has evicted messages gets 409 `tier_conflict`, and so does the only pattern that tiers one.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topicOrPattern'
      responses:
        '200': {description: It is off, content: {application/json: {schema: {$ref: '#/components/schemas/TierRule'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/tier/resume:
    post:
      operationId: resumeTier
      tags: [topics]
      summary: Take the tier store over, after a restore or a change of the store
      description: |
        It concerns the whole store, and stops the server that had it. The topics that a restore or a repair has paused go on if they match, deleted ones too.
        After a restore, a store without the log's claim first gets 409 `tier_conflict`, and a second call adopts it. If the store fails, it gets 503 `tier_unavailable`.
        The token must have no prefix.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topicOrPattern'
      requestBody: {content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200':
          description: Resumed
          content: {application/json: {schema: {type: object, required: [ok, resumed], properties: {ok: {type: boolean, x-const: true}, resumed: {type: integer, format: int64, description: how many topics were paused}, warning: {type: string, description: the files of a former store are left behind}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/tier/prune:
    post:
      operationId: pruneTier
      tags: [topics]
      summary: Delete the files in a topic's folder that its log does not know
      description: A restore leaves such files, and whole folders. Only names like the server's own are deleted. A topic that is paused, or has both unknown and lost files, gets 409 `tier_conflict`; a pattern stops at the first topic that fails. The token must have no prefix. If the store fails, it gets 503 `tier_unavailable`, and is safe to repeat.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topicOrPattern'
      requestBody: {content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200':
          description: Deleted
          content: {application/json: {schema: {type: object, required: [ok, deleted], properties: {ok: {type: boolean, x-const: true}, deleted: {type: array, items: {type: string}, description: the names of the files}, warning: {type: string, description: they may have been another server's only copy}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/tier/give-up:
    post:
      operationId: giveUpTierFile
      tags: [topics]
      summary: Give up the messages of a lost file, so that readers pass them
      description: |
        The file must be the only copy of its messages. The leader reads it, and what is missing or damaged becomes a gap for good, which readers
        are told of as `repaired`. It then replaces the file by one with the messages that it could read. The token must have no prefix.
        A file that is intact, archived or not evicted gets 409 `tier_conflict`, and so does a name that the topic does not have, or a paused topic.
        If the store fails, it gets 503 `tier_unavailable`, and is safe to repeat. Until all nodes run 0.9.0, it gets 503 `not_upgraded`.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
      requestBody:
        required: true
        content: {application/json: {schema: {type: object, additionalProperties: false, required: [file], properties: {file: {type: string, description: 'its name in the status, with or without the folder'}}}}}
      responses:
        '200':
          description: Given up
          content:
            application/json:
              schema:
                type: object
                required: [ok, file, problem, messages, kept_messages, offsets]
                properties:
                  ok: {type: boolean, x-const: true}
                  file: {type: string}
                  problem: {enum: [missing, damaged]}
                  messages: {type: integer, format: int64, description: that this call has given up}
                  kept_messages: {type: integer, format: int64, description: that the new file has}
                  offsets: {type: array, description: the new gaps, items: {type: object, required: [partition, first_offset, next_offset], properties: {partition: {type: integer, format: int64}, first_offset: {type: integer, format: int64}, next_offset: {type: integer, format: int64}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/delete-before:
    post:
      operationId: deleteBefore
      tags: [topics]
      summary: Durably delete a partition's messages below an offset
      description: |
        The offset becomes the partition's floor, and reads below it get 410. A floor never moves back, so an offset at or below
        it deletes nothing. One past the end gets 416. A group whose committed offset is below the floor continues from the floor.
      x-role: admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [topic, partition, before_offset]
              properties:
                topic: {$ref: '#/components/schemas/Name'}
                partition: {type: integer, format: int64, minimum: -1, description: '-1: each in turn. One that ends before the offset is emptied, unless all do: that is 416'}
                before_offset: {type: integer, format: int64, minimum: 0, description: the first offset that is kept}
      responses:
        '200':
          description: Deleted
          content:
            application/json:
              schema:
                type: object
                required: [ok, deleted_count, freed_bytes]
                properties:
                  ok: {type: boolean, x-const: true}
                  deleted_count: {type: integer, format: int64, description: messages that this call deleted}
                  freed_bytes: {type: integer, format: int64, description: "their size before compression, like the topic's `bytes`; disk space is reclaimed in the background"}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/delete-topics:
    get:
      operationId: previewDeletion
      tags: [topics]
      summary: Show which topics a pattern would delete
      description: It lists up to 10,000 topics that the token administers, oldest first, and deletes nothing.
      x-role: admin
      parameters:
        - {name: pattern, in: query, required: true, schema: {$ref: '#/components/schemas/Pattern'}}
      responses:
        '200':
          description: The topics
          content:
            application/json:
              schema:
                type: object
                required: [ok, pattern, topics, truncated]
                properties:
                  ok: {type: boolean, x-const: true}
                  pattern: {type: string}
                  topics: {type: array, items: {$ref: '#/components/schemas/TopicSize'}}
                  truncated: {type: boolean, description: 'more topics match, which this `confirm` does not delete'}
                  confirm: {type: string, description: if some topic matches}
                  warning: {type: string, description: if none does}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: deleteTopics
      tags: [topics]
      summary: Delete the topics that a preview has shown
      description: |
        It never deletes a topic that was created later, even under the same name. It gets 400 if the pattern or the token's rights
        to it are not those of the preview, or if a restore has lost the preview's newest topic.

        Topics are deleted 100 at a time. If a request fails, some may be gone, and it is safe to repeat it.
      x-role: admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [pattern, confirm]
              properties:
                pattern: {$ref: '#/components/schemas/Pattern'}
                confirm: {type: string, description: from the preview}
      responses:
        '200':
          description: The topics that were deleted
          content:
            application/json:
              schema:
                type: object
                required: [ok, pattern, topics]
                properties:
                  ok: {type: boolean, x-const: true}
                  pattern: {type: string}
                  topics: {type: array, items: {$ref: '#/components/schemas/TopicSize'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/retention:
    get:
      operationId: listRetention
      tags: [topics]
      summary: List the retention of patterns, and that of all topics
      description: It lists the patterns that lie within the token's names, in the order in which they take precedence.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200':
          description: The policies
          content:
            application/json:
              schema:
                type: object
                required: [ok, patterns, default_retention]
                properties:
                  ok: {type: boolean, x-const: true}
                  patterns:
                    type: array
                    items:
                      type: object
                      required: [pattern, ttl_ms, max_bytes]
                      properties: {pattern: {type: string}, ttl_ms: {type: integer, format: int64}, max_bytes: {type: integer, format: int64}}
                  default_retention: {type: object, required: [ttl_ms, max_bytes], properties: {ttl_ms: {type: integer, format: int64}, max_bytes: {type: integer, format: int64}}}
                  role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: setRetention
      tags: [topics]
      summary: Limit the age and size of stored messages
      description: |
        Sets the limits for a partition, a topic, or with the topic `*` all current and future topics. For each limit, the most
        specific one that is set applies. 0 clears a limit, and an omitted one is unchanged. To exempt a topic from the `*` limit,
        give it one that it will never reach.

        `pattern`, instead of `topic`, sets them for all current and future topics that match. It ranks below a topic and above `*`.
        Among patterns, the longest text before the first star wins, then the longest pattern, then the first in the alphabet.
        Exclusions count only between patterns that are otherwise the same.
        The token must administer all names that begin with that text. Up to 4,096 patterns can have limits, and 16 with the same text.
        Neither `*` nor a pattern applies to keys, durable streams or pipelines' states, or to a compacted topic unless its `retention` is on.
        A pattern's limits stay when its topics are deleted, and do not move with a topic.

        The leader applies the limits every few seconds. `ttl_ms` counts from when a message was written, not from its `ts_ms`.
        For a delayed message it counts from when that is due, and the later messages of its partition stay as long.
        `max_bytes` is per partition and before compression, like the topic's `bytes`. Messages are deleted in steps of about 1/64 of the
        partition, and at least 4 KiB or one second. None expires early, but some may stay one step longer, and a partition may
        end up one step below `max_bytes`.
      x-role: admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              description: It needs either `topic` or `pattern`.
              properties:
                topic: {oneOf: [{$ref: '#/components/schemas/Name'}, {const: '*'}]}
                pattern: {$ref: '#/components/schemas/Pattern'}
                partition: {type: integer, format: int64, minimum: -1, description: 'only this one; not with `*`. -1 is the same as omitted'}
                retain: {$ref: '#/components/schemas/Retain'}
                ttl_ms: {type: integer, format: int64, minimum: 0}
                max_bytes: {type: integer, format: int64, minimum: 0}
      responses:
        '200':
          description: The limits now set at that level
          content:
            application/json:
              schema:
                type: object
                required: [ok, ttl_ms, max_bytes]
                properties:
                  pattern: {type: string, description: 'instead of `topic`, if the request had one'}
                  ok: {type: boolean, x-const: true}
                  topic: {type: string}
                  partition: {type: integer, format: int64}
                  ttl_ms: {type: integer, format: int64}
                  ttl_applied: {type: boolean, description: the request had ttl_ms}
                  size_applied: {type: boolean, description: the request had max_bytes}
                  warning: {$ref: '#/components/schemas/UnitWarning'}
                  retain: {$ref: '#/components/schemas/Retain'}
                  max_bytes: {type: integer, format: int64}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /kv/{ns}/{key}:
    post:
      operationId: setKey
      tags: [keys]
      summary: Set a key to the request body, of at most 1 MiB
      description: |
        Every change increments the key's cas, including deletion and expiry. The key is the rest of the path, percent-decoded: 1
        to 1024 bytes, which may include `/`. A trailing `/meta` is a different call, so write `%2Fmeta` for a key that ends that
        way. Values are written whole, and `Content-Range` gets 400.

        The segment that holds the oldest keys or streams with an expiry may keep its disk space for up to two days.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - $ref: '#/components/parameters/cas'
        - $ref: '#/components/parameters/key_history'
        - $ref: '#/components/parameters/if_match'
        - $ref: '#/components/parameters/if_none_match'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
        - $ref: '#/components/parameters/key_ttl_ms'
      requestBody: {required: false, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: Changed, content: {application/json: {schema: {$ref: '#/components/schemas/KVChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    put:
      operationId: putKey
      tags: [keys]
      summary: The same as POST
      x-role: write
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - $ref: '#/components/parameters/cas'
        - $ref: '#/components/parameters/key_history'
        - $ref: '#/components/parameters/if_match'
        - $ref: '#/components/parameters/if_none_match'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
        - $ref: '#/components/parameters/key_ttl_ms'
      requestBody: {required: false, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: Changed, content: {application/json: {schema: {$ref: '#/components/schemas/KVChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    patch:
      operationId: incrementKey
      tags: [keys]
      summary: Add to the decimal integer that a key holds, and return the sum
      description: |
        A missing key counts as 0. Another value gets 409 `not_an_integer`, and a sum beyond 64 signed bits gets 409 `overflow`.
        Neither changes anything. The request has no body. Watches see a `put`.
      x-role: read+write
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - {name: increment, in: query, required: true, description: may be negative or 0, schema: {type: integer, format: int64}}
        - {name: ttl_ms, in: query, description: 'expire the key this long after the write, if that creates it; a key that exists keeps its expiry', schema: {type: integer, format: int64, minimum: 0, maximum: 35184372088832}}
        - {name: idempotency_key, in: query, description: 'a repeat for the same key within the window changes nothing, and returns the first sum', schema: {type: string, minLength: 1, maxLength: 512}}
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/cas'
        - $ref: '#/components/parameters/key_history'
        - $ref: '#/components/parameters/if_match'
        - $ref: '#/components/parameters/if_none_match'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
      responses:
        '200': {description: The sum, content: {application/json: {schema: {$ref: '#/components/schemas/KVIncremented'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: getKey
      tags: [keys]
      summary: Read a key's value
      x-role: read
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - {name: raw, in: query, description: 'return the raw bytes, with an `ETag` and `Ayder-History`; supports `If-None-Match`', schema: {type: boolean, default: false}}
        - $ref: '#/components/parameters/key_history'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200': {description: The value, content: {application/json: {schema: {$ref: '#/components/schemas/KVValue'}}, application/octet-stream: {schema: {type: string, format: binary}}}}
        '304': {description: 'With `raw=1`, the key still has the cas that `If-None-Match` names'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteKey
      tags: [keys]
      summary: Delete a key
      x-role: write
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - $ref: '#/components/parameters/cas'
        - $ref: '#/components/parameters/key_history'
        - $ref: '#/components/parameters/if_match'
        - $ref: '#/components/parameters/if_none_match'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
      responses:
        '200': {description: Deleted; `deleted` is false if the key did not exist, content: {application/json: {schema: {$ref: '#/components/schemas/KVChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /kv/{ns}/{key}/meta:
    get:
      operationId: getKeyMetadata
      tags: [keys]
      summary: Read a key's metadata
      x-role: read
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200': {description: It exists, content: {application/json: {schema: {$ref: '#/components/schemas/KVMeta'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /kv/{ns}:
    get:
      operationId: listKeys
      tags: [keys]
      summary: List a namespace's keys in byte order, or watch it
      description: |
        With `watch=1`, the response is a stream with one event per change, in order. `put` has the key, cas, `history`, `expiry_ms` and
        base64 value; `delete` and `expire` have the key and cas. `id` is the change's number. The stream starts with an id
        without data, and one follows each event. Those are opaque, and name the history: resume from the last id of either kind.

        A watch starts with the next change, or after `Last-Event-ID`, which is an event's id or a list's `last_event_id`. If the
        changes since then are no longer stored, it sends `reset`, a `put` without an id for every key, and `synced`, and then
        continues. The reset's `reason` is `compacted`, or `restored` if a restore has taken the id's change back, or the id is of
        another server. If many keys change before the client has read the state, `reset` comes again, before `synced`. An id without a history counts as that only while it is higher than any that the leader has.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/namespace'
        - {name: prefix, in: query, schema: {type: string, maxLength: 1024}}
        - $ref: '#/components/parameters/page_limit'
        - {name: after, in: query, description: "list only keys after this one: the previous page's `next_after`", schema: {type: string, maxLength: 1024}}
        - {name: watch, in: query, description: 'stream changes instead, as server-sent events; not with limit or after', schema: {type: boolean, default: false}}
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200': {description: A page; it can be truncated even with fewer than `limit` keys, content: {application/json: {schema: {$ref: '#/components/schemas/KVPage'}}, text/event-stream: {}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /v1/stream/{stream}:
    put:
      operationId: createStream
      tags: [streams]
      summary: Create a durable stream, or a fork of one
      description: |
        This call and the next three implement the [Durable Streams](https://github.com/durable-streams/durable-streams) protocol,
        version 1.0, without subscriptions. Unlike other calls, they ignore unknown query parameters, and need no token in dev
        mode on loopback. The body, if any, is the first append. `Content-Type` sets the stream's type. A fork inherits its
        source's type, and its expiry unless the request sets one. Forking also needs the role `read` on the source.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/stream'
        - {name: Stream-TTL, in: header, description: 'seconds without a read, a write or a waiting reader after which it expires; that can be 10% late, but at most a minute', schema: {type: integer, format: int64, minimum: 0}}
        - {name: Stream-Expires-At, in: header, description: exactly when it expires as an RFC 3339 time; not with Stream-TTL, schema: {type: string}}
        - $ref: '#/components/parameters/stream_closed'
        - {name: Stream-Forked-From, in: header, description: "the path of the source's URL", schema: {type: string}}
        - {name: Stream-Fork-Offset, in: header, description: 'how much of the source to inherit. Default: all of it', schema: {type: string}}
        - {name: Stream-Fork-Sub-Offset, in: header, description: 'bytes, or JSON messages, of the next append that are inherited too', schema: {type: integer, format: int64, minimum: 0}}
      requestBody: {description: 'may be compressed, `Content-Encoding: gzip`, `zstd` or `snappy`', required: false, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: It exists with these settings; the body was not appended}
        '201': {description: Created, headers: {Location: {schema: {type: string}}, Stream-Next-Offset: {schema: {type: string}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    post:
      operationId: appendToStream
      tags: [streams]
      summary: Append to a durable stream, close it, or both
      description: |
        `Content-Type` must match the stream's. In an `application/json` stream, an array appends each of its elements. With the
        three `Producer-` headers, requests are stored once and in order. 403 `stale_epoch` returns the current `Producer-Epoch`,
        and 409 `sequence_gap` returns `Producer-Expected-Seq`. A stream remembers its last 1,000 producers, also across crashes and
        failovers. A `POST` ticket can append to its stream and close it.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/stream'
        - $ref: '#/components/parameters/stream_closed'
        - {name: Stream-Seq, in: header, description: must sort after the last one of this stream, schema: {type: string, maxLength: 256}}
        - {name: Producer-Id, in: header, schema: {type: string, minLength: 1, maxLength: 256}}
        - {name: Producer-Epoch, in: header, schema: {type: integer, format: int64, minimum: 0}}
        - {name: Producer-Seq, in: header, description: from 0 in each epoch, schema: {type: integer, format: int64, minimum: 0}}
      requestBody: {description: 'may be compressed, `Content-Encoding: gzip`, `zstd` or `snappy`; empty only to close', required: false, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '200': {description: "A producer's data was appended", headers: {Stream-Next-Offset: {schema: {type: string}}}}
        '204': {description: "Appended or closed; for a producer's data, a duplicate", headers: {Stream-Next-Offset: {schema: {type: string}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: readStream
      tags: [streams]
      summary: Read a durable stream, wait for more, or follow it
      description: |
        A page ends after 1,000 appends, or with the append that takes it to 1 MiB. `Stream-Up-To-Date` means it reaches the tail,
        and `Stream-Closed` that nothing will follow. `HEAD` returns the tail and the expiry without renewing it. Offsets from a
        deleted stream get 410, even if a new stream has the same path.

        A long poll waits up to `--stream-poll-timeout`. Server-sent events end after a minute, and the client reconnects; a ticket,
        which reads its stream from any offset, is then checked again. If an append ends inside a character or a CRLF, events hold
        those bytes back until it is whole, also over a reconnect. Plain reads return the bytes as they were appended.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/stream'
        - {name: offset, in: query, description: '`-1` (the start, and the default unless live), `now`, or a `Stream-Next-Offset`. One that a restore has taken back, or that is of another server, gets 410', schema: {type: string}}
        - {name: live, in: query, schema: {enum: [long-poll, sse]}}
        - {name: cursor, in: query, description: the last `Stream-Cursor`; it keeps caches from repeating a response, schema: {type: string}}
      responses:
        '200':
          description: The bytes, or a JSON array of the messages, in the stream's content type; or events
          headers: {Stream-Next-Offset: {schema: {type: string}}, ETag: {schema: {type: string}}}
          content: {application/octet-stream: {schema: {type: string, format: binary}}, application/json: {}, text/event-stream: {}}
        '204': {description: 'The long poll timed out, or the stream is closed'}
        '304': {description: The page matches `If-None-Match`}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      operationId: deleteStream
      tags: [streams]
      summary: Delete a durable stream; its path returns 410 while it has forks
      description: |
        The disk space comes back in the background. Appends that a fork inherits stay until the last such fork is deleted.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/stream'
      responses:
        '204': {description: Deleted}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/streams:
    get:
      operationId: listStreams
      tags: [streams]
      summary: List the durable streams that the token can access, by path
      description: This call and the next are Ayder's additions to the protocol. They need a token in dev mode too.
      x-role: read
      parameters:
        - {name: prefix, in: query, schema: {type: string, maxLength: 1024}}
        - {name: after, in: query, description: the previous page's `next_after`, schema: {type: string, maxLength: 1024}}
        - $ref: '#/components/parameters/page_limit'
        - $ref: '#/components/parameters/clusters'
      responses:
        '200':
          description: A page; more may follow even if it has fewer than `limit` streams
          content:
            application/json:
              schema:
                type: object
                properties:
                  ok: {type: boolean, x-const: true}
                  unreachable: {$ref: '#/components/schemas/Unreachable'}
                  streams:
                    type: array
                    items: {$ref: '#/components/schemas/StreamSummary'}
                  next_after: {type: [string, 'null']}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/streams/{stream}:
    get:
      operationId: inspectStream
      tags: [streams]
      summary: Show a durable stream and a page of its appends, without renewing its expiry
      x-role: read
      parameters:
        - $ref: '#/components/parameters/stream'
        - {name: offset, in: query, description: the number of the first append, schema: {type: integer, format: int64, minimum: 0, default: 0}}
        - $ref: '#/components/parameters/page_limit'
      responses:
        '200':
          description: Each append has `messages` if the stream is JSON, else `value`, or `value_b64` if it is not UTF-8
          content:
            application/json:
              schema:
                type: object
                properties:
                  ok: {type: boolean, x-const: true}
                  stream: {$ref: '#/components/schemas/StreamSummary'}
                  page:
                    type: array
                    items:
                      type: object
                      properties:
                        offset: {type: integer, format: int64}
                        ts_ms: {type: integer, format: int64}
                        messages: {type: array, items: {}}
                        value: {type: string}
                        value_b64: {type: string}
                  next_offset: {type: integer, format: int64}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /cloudevents/{topic}:
    post:
      operationId: produceCloudEvents
      tags: [cloudevents]
      summary: Store CloudEvents, in structured, binary or batched mode
      description: |
        CloudEvents 1.0.2 over HTTP. `Content-Type` selects the mode: `application/cloudevents+json`,
        `application/cloudevents-batch+json`, or the data's own type with `ce-` headers. Events are stored as in the Kafka
        binding's binary mode: the data is the message's value, the `ce_` attributes and `content-type` are its headers, and
        `time` is its timestamp. Extension attributes become strings.

        `ce-` headers are percent-decoded once. A `%` without two hex digits is kept, as are escapes that a `source` or
        `dataschema` needs to remain a URI. JSON must be UTF-8, and a leading byte order mark is skipped. An invalid event gets
        400 `bad_cloudevent`, which names the attribute and its index in the batch, and nothing is stored.

        An event is routed by `partition`, or else `key`, or else its `partitionkey` attribute, or else its `source` and `id`.
        Source and id are also its idempotency key: a repeat within the window returns the original offset, whichever batch it is
        in. `dedupe=0` turns that off, `idempotency_key` replaces it with one key for the whole request, and rocket topics do not
        deduplicate. In those three cases, a batch's keyless events stay together.

        A batch is atomic. Without `partition` or `key` it may span partitions, and the response says where each event went. With
        `timeout_ms`, `concern=async` or a rocket topic such a batch can fail partway, and the error says that some events may be
        stored. Send it again to store the rest, without duplicates.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: partition, in: query, schema: {type: integer, format: int64, minimum: 0}}
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/idempotency_key'
        - $ref: '#/components/parameters/session'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
        - {name: dedupe, in: query, description: store each event only once, schema: {type: boolean, default: true}}
      requestBody:
        description: 'may be compressed, `Content-Encoding: gzip`, `zstd` or `snappy`'
        required: false
        content:
          application/cloudevents+json: {schema: {$ref: '#/components/schemas/CloudEvent'}}
          application/cloudevents-batch+json: {schema: {type: array, maxItems: 100000, items: {$ref: '#/components/schemas/CloudEvent'}}}
          application/octet-stream: {schema: {type: string, format: binary}}
      responses:
        '200':
          description: Stored
          content:
            application/json: {schema: {$ref: '#/components/schemas/ProducedEvents'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      operationId: consumeCloudEvents
      tags: [cloudevents]
      summary: Read a partition as CloudEvents, in batches or as a stream
      description: |
        Every message can be read as an event. A plain message gets the id `topic@number/partition/offset` (the number tells the
        topic from deleted ones of its name, and a message from after a restore also gets a hash of its content),
        the source `/broker/topics/{topic}`, the type `ayder.message`, and its key as
        `partitionkey`. Data is JSON if the media type says so, a string if it is text, and `data_base64` otherwise.

        The `Ayder-Next-Offset` header says where to continue, and `Link` has the next request. It repeats `limit`, `max_bytes`,
        `wait_ms` and `consistency`, and `from_ts_ms` until a message is found, but no credentials. `Accept: text/event-stream`
        selects server-sent events, as in consume.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: partition, in: query, schema: {type: integer, format: int64, minimum: 0, default: 0}}
        - name: offset
          in: query
          description: 'inclusive. Default: the floor'
          schema: {type: string, pattern: '^(-1|[0-9]+|earliest|latest)$', examples: [earliest, latest, '42']}
        - $ref: '#/components/parameters/offset_history'
        - {name: limit, in: query, description: 'at most 1000 per page; without it, a stream does not end', schema: {type: integer, format: int64, minimum: 1, default: 100}}
        - {name: max_bytes, in: query, description: maximum size of a batch; the first event may exceed it, schema: {type: integer, format: int64, minimum: 1, maximum: 16777216, default: 1048576}}
        - {name: from_ts_ms, in: query, description: start at the first message with at least this time, schema: {type: integer, format: int64, minimum: 0}}
        - $ref: '#/components/parameters/wait_ms'
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
        - $ref: '#/components/parameters/last_event_id'
      responses:
        '200':
          description: A batch or a stream
          headers:
            Ayder-Next-Offset: {schema: {type: integer, format: int64}}
            Link: {schema: {type: string}}
          content:
            application/cloudevents-batch+json: {schema: {type: array, items: {$ref: '#/components/schemas/CloudEvent'}}}
            text/event-stream: {schema: {type: string}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /feed/{topic}:
    get:
      operationId: readFeed
      tags: [feeds]
      summary: Read a topic as a FeedAPI feed, or discover it
      description: |
        Implements [FeedAPI](https://github.com/vippsas/feedapi-spec) version 2, and version 1 (ZeroEventHub) with `n` and
        `cursorN`. Without parameters, it returns the token and the partitions. With `token`, `partition` and `cursor`, it returns
        a `{"data":…}` line per event and then a `{"cursor":…}` line. A `stream` has a cursor after every chunk, and repeats it
        every 15 s when idle. With a filter, a page may be empty although its cursor has advanced.

        A message that is a JSON object is embedded, and any other is a string. Binary data comes in base64, with
        `"encoding":"base64"`. Version 1 lines also have `"partition"`, and `headers` adds the message's headers. FeedAPI's Go
        client stops without an error at a line over 64 KiB.

        The token identifies the topic and its partitions. If partitions are added or the topic is recreated, streams end and
        requests get 409 `stale_token`; run discovery again. Cursors survive restarts, failovers and added partitions. 410
        `cursor_gone` means that the topic was deleted, or that retention or a restore has taken the cursor's place, in which case
        `earliest_cursor` continues. A cursor from another partition gets 400 `bad_cursor`. Following the cursors delivers every stored
        message once. `exactlyOnce` is false for rocket topics, whose messages may vanish before they are read.

        A follower returns what it has, which excludes rocket topics.
      x-role: read
      parameters: &feed_parameters
        - $ref: '#/components/parameters/topic'
        - {name: token, in: query, description: from the discovery, schema: {type: string}}
        - {name: partition, in: query, schema: {type: integer, format: int64, minimum: 0}}
        - {name: cursor, in: query, description: '`_first`, `_last` (new events only), or a cursor from an earlier response', schema: {type: string}}
        - {name: pageSizeHint, in: query, description: 'events per page: 1,000 by default, at most 10,000, and 1 MiB unless one event is larger. `pagesizehint` also works', schema: {type: integer, format: int64, minimum: 0}}
        - {name: stream, in: query, description: 'stream for this many milliseconds, or with `y` indefinitely', schema: {type: string, pattern: '^([0-9]+|y)$', examples: ['y', '30000']}}
        - {name: wait_ms, in: query, description: how long to wait for an event, schema: {type: integer, format: int64, minimum: 0, maximum: 30000}}
        - {name: headers, in: query, description: 'names of message headers, separated by commas, or `_all`', schema: {type: string}}
        - {name: event-types, in: query, description: "only these types, separated by `;`, case-insensitive. A message's type is its `ce_type` header, or else `ayder.message`", schema: {type: string, maxLength: 4096}}
        - {name: skip-event-types, in: query, description: 'all but these types; not with `event-types`', schema: {type: string, maxLength: 4096}}
        - {name: 'n', in: query, description: 'version 1: the number of partitions in the feed', schema: {type: integer, format: int64, minimum: 1}}
        - {name: cursor0, in: query, description: 'version 1: `cursor0`, `cursor1` and so on, one for each partition to read. The page merges them by time, and ends with a cursor for each', schema: {type: string}}
        - $ref: '#/components/parameters/consistency'
        - $ref: '#/components/parameters/max_age_ms'
        - $ref: '#/components/parameters/min_batch_id'
      responses:
        '200':
          description: The discovery document, or events
          content:
            application/json: {schema: {$ref: '#/components/schemas/Feed'}}
            application/x-ndjson: {schema: {type: string}}
            application/zeh-v1: {schema: {type: string}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /feed/{topic}/events:
    get:
      operationId: readFeedEvents
      tags: [feeds]
      summary: Read a feed's events, at the path that some clients expect
      description: As `/feed/{topic}` with parameters.
      x-role: read
      parameters: *feed_parameters
      responses:
        '200':
          description: Events
          content:
            application/x-ndjson: {schema: {type: string}}
            application/zeh-v1: {schema: {type: string}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/tickets:
    post:
      operationId: createTicket
      tags: [messages]
      summary: Sign a URL for a client that cannot send a token
      x-role: any
      description: |
        The returned `url` has an extra parameter, `ticket`, and may be spelled differently. It replaces the caller's token in
        requests with this method, path and query, on any node, until it expires or the token is removed. Tickets work for `GET`
        reads and for writes of messages and keys. Any token can request one, for what it may do itself, and its use counts
        against that token's limits.

        To page and to resume, the holder of a ticket for `/broker/consume` or `/cloudevents` may append `cursor`, `offset`, `from_ts_ms`
        and, for one partition, `history`. The signed position must stay in the URL. A cursor overrides it. Each of the others replaces only
        the signed parameter of its name, so add `from_ts_ms=0` to end a search by time. The position of a list or a feed cannot be changed.

        The order and the percent escapes of the parameters do not matter, and one named `_` is ignored. HEAD and GET without a body and with a ticket
        to post messages get an empty 200, and store nothing. A GET with a parameter of `ignore_params` or `echo` gets 405, unless it is a handshake.
        OPTIONS with `WebHook-Request-Origin` gets `WebHook-Allowed-Origin`.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [url]
              properties:
                url: {type: string, description: 'path and query, percent-encoded'}
                method: {enum: [GET, POST, PUT, PATCH, DELETE], default: GET}
                ttl_ms: {type: integer, format: int64, minimum: 0, default: 600000, description: '0: no expiry'}
                end_streams: {type: boolean, default: false, description: 'for a `GET` that expires: its streams end at the expiry, and a long poll that outlasts it gets 401'}
      responses:
        '200':
          description: The signed URL
          content:
            application/json:
              schema:
                type: object
                required: [ok, url, expires_ms]
                properties:
                  ok: {type: boolean, x-const: true}
                  url: {type: string}
                  expires_ms: {type: [integer, 'null'], format: int64, description: 'at the latest when the caller''s token or JWT expires'}
                  warning: {type: string, description: 'if that is sooner than `ttl_ms` asks for'}
        default: {$ref: '#/components/responses/Error'}
  /health:
    get:
      operationId: checkHealth
      tags: [server]
      summary: Check that the process is up
      security: []
      responses:
        '200': {description: Up, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
  /ready:
    get:
      operationId: checkReady
      tags: [server]
      summary: Check that writes are accepted
      security: []
      parameters:
        - {name: ignore_full_disk, in: query, description: 'answer 200 even if the disk is full, so that a load balancer still sends consumers and deletions', schema: {type: boolean, default: false}}
      responses:
        '200': {description: Ready, content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
        '503': {description: 'Not ready; `reason` says why (starting, stopping, storage failed, disk full; in a cluster: no leader, no majority, catching up, at the limit of connections)', content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
  /leader:
    get:
      operationId: checkLeader
      tags: [cluster]
      summary: Check that this node is the leader
      description: For the health check of a load balancer that sends everything to the leader. A single node leads itself. A leader that is cut off answers 503 before its successor begins.
      security: []
      responses:
        '200': {description: It is the leader, content: {application/json: {schema: {type: object, required: [leader], properties: {leader: {type: boolean, x-const: true}}}}}}
        '503': {description: 'It is not the leader, cannot be certain of it, or is a cluster node at its limit of connections', content: {application/json: {schema: {type: object, required: [leader], properties: {leader: {type: boolean, x-const: false}, reason: {type: string}}}}}}
  /broker/routes:
    get:
      operationId: listRoutes
      tags: [cluster]
      summary: Show which cluster has which names
      description: |
        Any token may ask. One with a prefix sees only the routes that concern its names.

        Queue groups, and groups that only consume and commit, may have any name. A dead-letter topic must be in its source's
        cluster. Metrics, backups and other calls about one node stay there. A Kafka client cannot create another cluster's topics. A
        `batch_id` counts within its cluster; to read a forwarded write with `concern=async` at once, send it as `Ayder-Min-Batch-Id`.

        A forwarded request goes to the other cluster's leader, one request of a connection at a time, with the client's token
        rather than the remote's. Use `https://` in the remotes if clients use TLS. Each cluster has a share of a node's up to
        4,096 outgoing connections, and at most a quarter of its memory for large bodies; beyond that, requests wait or get 503
        `overloaded`. They wait through an election, and give up on a node that hangs after five seconds.

        Routes are also reloaded on SIGHUP. While two nodes' routes differ, what one forwards to the other gets 503 `routes_differ`. A node keeps
        its routes if the new ones give away a topic, namespace, stream, pipeline, schedule or link that it has. Groups are not checked, so
        their members may then need `Ayder-Topic`. A single node does not start with such routes. A member of a cluster does, and those
        names get 503 until the file is mended.
      x-role: any
      parameters:
        - {name: check, in: query, description: 'also asks each cluster how it is doing, for up to three seconds', schema: {type: boolean, default: false}}
      responses:
        '200': {description: The routes of this node, content: {application/json: {schema: {$ref: '#/components/schemas/Routes'}}}}
        default: {$ref: '#/components/responses/Error'}
  /broker/token:
    get:
      operationId: describeToken
      tags: [server]
      summary: Show what the caller's token or JWT may do
      description: Any token may ask. The node that is asked answers from its own file of tokens.
      x-role: any
      responses:
        '200': {description: The caller's token, content: {application/json: {schema: {$ref: '#/components/schemas/Token'}}}}
        default: {$ref: '#/components/responses/Error'}
  /metrics:
    get:
      operationId: getMetrics
      tags: [server]
      summary: Metrics in Prometheus text format
      description: 'Each metric has a help text. `ayder_group_members` covers the first 2,000 groups by name. The `code` of `ayder_kafka_requests_total` is the first error code in the response.'
      x-role: read
      parameters:
        - {name: totals, in: query, description: 'leave out the series of partitions, groups, queue groups, pipelines and problems', schema: {type: boolean, default: false}}
      responses:
        '200': {description: Metrics, content: {text/plain: {}}}
        default: {$ref: '#/components/responses/Error'}
  /metrics_ha:
    get:
      operationId: getClusterStatus
      tags: [cluster]
      summary: The cluster as this node sees it
      description: |
        Prometheus text, or JSON with `Accept: application/json`. Values that only the leader knows are 0 on other nodes. A single
        node is its own leader.
      x-role: read
      responses:
        '200': {description: The status, content: {text/plain: {}, application/json: {schema: {$ref: '#/components/schemas/ClusterStatus'}}}}
        default: {$ref: '#/components/responses/Error'}
  /ha/membership:
    get:
      operationId: listNodes
      tags: [cluster]
      summary: The nodes of the cluster
      description: After a move to new addresses, it shows the leader's old one until another node leads, which is harmless.
      x-role: admin
      responses:
        '200': {description: The nodes, content: {application/json: {schema: {$ref: '#/components/schemas/Membership'}}}}
        default: {$ref: '#/components/responses/Error'}
  /ha/membership/add:
    post:
      operationId: addNode
      tags: [cluster]
      summary: Add a node that receives the log but does not vote yet
      description: The leader responds once the change is committed. A single node returns 409 `not_clustered`.
      x-role: admin
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Member'}}}}
      responses:
        '200': {description: Added, content: {application/json: {schema: {$ref: '#/components/schemas/MemberChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /ha/membership/promote:
    post:
      operationId: promoteNode
      tags: [cluster]
      summary: Give a node a vote
      description: Only `node_id` is needed. Returns 409 `node_conflict` while the node is too far behind.
      x-role: admin
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Member'}}}}
      responses:
        '200': {description: Promoted, content: {application/json: {schema: {$ref: '#/components/schemas/MemberChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /ha/membership/remove:
    post:
      operationId: removeNode
      tags: [cluster]
      summary: Remove a node
      description: Only `node_id` is needed. Refused if the reachable nodes would no longer be a majority; start or remove the others first. A cluster of one is still a cluster, so restore a backup to get a single server.
      x-role: admin
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Member'}}}}
      responses:
        '200': {description: Removed, content: {application/json: {schema: {$ref: '#/components/schemas/MemberChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /ha/transfer:
    post:
      operationId: transferLeadership
      tags: [cluster]
      summary: Make another node the leader
      description: Writes in flight finish first. Waiting takes and long polls continue at the new leader. Those that began at the end, takes with `ack`, and those sent to a leader that is stopping return early, without messages.
      x-role: admin
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                node_id: {type: string, minLength: 1, maxLength: 128, description: 'Default: the best of the other nodes'}
      responses:
        '200': {description: Transferred, content: {application/json: {schema: {type: object, properties: {ok: {type: boolean, x-const: true}, leader: {type: string, description: 'who leads now; absent if that is not known after 5 s'}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /admin/timing:
    get:
      operationId: getTiming
      tags: [server]
      summary: Percentiles per route and stage, in microseconds
      x-role: read
      parameters:
        - {name: reset, in: query, description: reset the percentiles (needs the admin role and no prefix); `/metrics` is not affected, schema: {type: boolean, default: false}}
      responses:
        '200': {description: Percentiles, content: {application/json: {schema: {$ref: '#/components/schemas/Timing'}}}}
        default: {$ref: '#/components/responses/Error'}
  /admin/slow:
    get:
      operationId: getSlowLog
      tags: [server]
      summary: The last slow requests, and their causes
      description: |
        Each node reports its own. `/docs/latency` explains the causes and the stages. The server's log has a line for each cause
        once a minute, and sooner if it gets four times worse.

        Time outside the machine is not counted, nor is a TLS handshake or a pause of an idle virtual machine. If a client keeps
        sending on one connection during a stall, few of its requests are counted, or none. A host that takes a virtual machine's
        memory or one of its cores can show as `disk`. Outside Linux, `cpu` shows as `paused`.
      x-role: read
      responses:
        '200': {description: The slow log, content: {application/json: {schema: {$ref: '#/components/schemas/SlowLog'}}}}
        default: {$ref: '#/components/responses/Error'}
  /admin/history:
    get:
      operationId: getHistory
      tags: [server]
      summary: The node's times and slow requests over the last day
      description: |
        Each node keeps its own in memory, so a restart empties it. The response begins with the step that `since` falls in, and
        ends now. `/docs/reference-monitoring` has the details.
      x-role: read
      parameters:
        - {name: since, in: query, description: 'how far back, in milliseconds or with a unit, like `20s` or `24h`', schema: {type: string, default: 1h}}
        - {name: step, in: query, description: 'the length of each of `steps`, rounded up to what the node has', schema: {type: string, default: 1m}}
        - {name: totals, in: query, description: leave `steps` empty, schema: {type: boolean, default: false}}
      responses:
        '200': {description: The history, content: {application/json: {schema: {$ref: '#/components/schemas/NodeHistory'}}}}
        default: {$ref: '#/components/responses/Error'}
  /admin/problems:
    get:
      operationId: listProblems
      tags: [server]
      summary: List what is wrong on every node
      description: |
        `/docs/problems` explains the kinds. The node asks the others with the same token, or with `AYDER_HA_FORWARD=0` adds a
        notice instead. A token with a prefix sees only its own runners and pipelines, and not the tokens or why a backup fails.

        A node is `unreachable` after three seconds, and `lagging` over 10,000 entries behind. It is `stalled` if a commit has
        taken five seconds, or its disk or a loop does not answer in two. A `backup` is late after two intervals and a minute.
        `disk_low` means less than a tenth and less than 16 GiB free. A `certificate` is listed with less than 30 days and less
        than a third of its life left. `writes_refused` covers up to 256 topics, and leaves out failed conditions and elections.
        The `subject` of `slow` is the main cause, and that of `hand_over` is the group, a slash and the member.
      x-role: read
      parameters:
        - {name: local, in: query, description: 'list only what this node knows without asking the others, as `ayder_problems` does without notices. The leader knows of followers that are silent, behind or have a wrong clock; `routes` is a scrape or two late', schema: {type: boolean, default: false}}
      responses:
        '200':
          description: The problems, the worst first
          content:
            application/json:
              schema:
                type: object
                required: [ok, healthy, problems, counts, omitted]
                properties:
                  ok: {type: boolean}
                  healthy: {type: boolean, description: there is nothing but notices}
                  problems:
                    type: array
                    items:
                      type: object
                      required: [kind, severity, reason, advice]
                      properties:
                        kind:
                          type: string
                          description: >-
                            no_leader, unreachable, log_stopped, damage, disk_full, stalled, not_ready, routes, backup,
                            backup_upkeep, lagging, disk_low, memory_full, stream_memory, series_memory, connection_limit, idempotency, overloaded, elections, slow, certificate, tokens, reload, clock, runner, pipeline, repeated_commit,
                            pipeline_loss, pipeline_input, pipeline_memory, pipeline_rights, pipeline_dead_letters, tier_no_store, tier_failing, tier_paused, tier_late, tier_at_risk, tier_loss, tier_missing, tier_unknown,
                            tier_damage, tier_expiring, tier_reads_failing, tier_unreachable, tier_eviction_held,
                            link, hand_over, group_full, group_loss, queue_limit, writes_refused, group_at_risk, group_unread, shared_groups, example_token, restored, edge, move, mixed_versions or unchecked. Later versions may add some.
                        severity: {type: string, enum: [critical, warning, notice]}
                        node_id: {type: string, description: absent for the cluster as a whole}
                        subject: {type: string, description: 'which runner, pipeline, group, certificate or cluster'}
                        reason: {type: string}
                        advice: {type: string}
                  counts: {type: object, description: 'by kind, with those that are omitted', additionalProperties: {type: integer, format: int64}}
                  omitted: {type: integer, format: int64, description: a node lists only 20 of a kind}
                  prefixed: {type: boolean, description: the token has a prefix}
                  nodes:
                    type: array
                    description: the rows of `ayder cluster status`, with null for what is not known; absent if the other nodes were not asked
                    items:
                      type: object
                      required: [node_id, voter, direct]
                      properties:
                        node_id: {type: string}
                        address: {type: [string, 'null']}
                        role: {type: [string, 'null']}
                        voter: {type: boolean}
                        lag: {type: [integer, 'null'], format: int64, description: entries behind the leader}
                        disk_free_bytes: {type: [integer, 'null'], format: int64}
                        clock_ahead_ms: {type: [integer, 'null'], format: int64}
                        version: {type: [string, 'null']}
                        direct: {type: boolean, description: it has answered this node}
        default: {$ref: '#/components/responses/Error'}
  /admin/host:
    get:
      operationId: checkHost
      tags: [server]
      summary: What on this node's host hurts latency or durability
      description: |
        `/docs/problems` explains the checks. The token must have no prefix. `sync`, `cpu_quota` and `steal` judge the time of
        `since`, and its last minute by itself. `sync` needs 100 commits, or five to say that it hurts. A check that could not look
        is `unknown`. Outside Linux, only `sync` and `open_files` are known.
      x-role: read
      parameters:
        - {name: since, in: query, description: 'how far back, as for `/admin/history`', schema: {type: string, default: 1h}}
      responses:
        '200':
          description: A finding for each check
          content:
            application/json:
              schema:
                type: object
                required: [ok, findings]
                properties:
                  ok: {type: boolean}
                  node_id: {type: string, description: the node that has answered}
                  findings:
                    type: array
                    items:
                      type: object
                      required: [check, state, found]
                      properties:
                        check: {type: string, description: 'sync, file_system, mount_options, discard, cpu_quota, steal, governor, swap or open_files'}
                        state: {type: string, enum: [ok, hurts, unknown]}
                        found: {type: string}
                        advice: {type: string}
        default: {$ref: '#/components/responses/Error'}
  /admin/sealed/status:
    get:
      operationId: getLogStatus
      tags: [server]
      summary: How far the log is durable
      description: Each node reports its own log.
      x-role: read
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, last_synced_batch_id]
                properties:
                  ok: {type: boolean, x-const: true}
                  last_synced_batch_id: {type: integer, format: int64, description: all batches up to this one are committed and on this node's disk}
        default: {$ref: '#/components/responses/Error'}
  /admin/compact:
    post:
      operationId: startReclaim
      tags: [server]
      summary: Start reclaiming the disk space of deleted data
      description: Affects only this node, which also does it automatically every few seconds.
      x-role: admin
      requestBody: {description: ignored, required: false, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, result, async]
                properties:
                  ok: {type: boolean, x-const: true}
                  result: {const: compaction_started}
                  async: {type: boolean, x-const: true}
        default: {$ref: '#/components/responses/Error'}
  /admin/sealed/gc:
    post:
      operationId: reclaim
      tags: [server]
      summary: Reclaim the disk space of deleted data, and wait for it
      description: Affects only this node. The limits are accepted but ignored; use retention to delete messages.
      x-role: admin
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false, properties: {max_age_ms: {type: integer, format: int64, minimum: 0}, max_bytes: {type: integer, format: int64, minimum: 0}}}}}}
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, sealed_bytes_after, finished, limits_applied]
                properties:
                  ok: {type: boolean, x-const: true}
                  sealed_bytes_after: {type: integer, format: int64, description: 'size of the log on disk, after compression, spare segments included'}
                  finished: {type: boolean, description: false if it is still running after 10 s}
                  limits_applied: {type: boolean, x-const: false}
        default: {$ref: '#/components/responses/Error'}
  /admin/erase:
    post:
      operationId: erase
      tags: [server]
      summary: Remove deleted data from this node's files, and wait for it
      description: |
        Returns when nothing that was deleted before the call is left in this node's files, except what `kept` names. It is not
        forwarded: call it on every node. It needs a leader. It goes on if the client leaves, and may be
        repeated. With `Accept: application/x-ndjson`, a line `{"progress":{"elapsed_ms":…}}` comes every second before the result.
        Needs a token without a prefix.

        The names of deleted keys, streams, topics, groups and pipelines go too. The hash of an idempotency key stays until its
        window ends, and that of a job's key until the job is done. Afterwards, new keys may start with a `cas` above 1, a watch
        that resumes may get a `reset`, and a follower that is far behind has to fetch the leader's files.

        It also erases in the tier store, old versions of files included. Files that are a topic's archive stay unless `archives` names the topic.
      x-role: admin
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                archives: {type: array, items: {type: string}, description: the topics and patterns whose archived files go too}
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, complete, segments, kept]
                properties:
                  ok: {type: boolean, x-const: true}
                  complete: {type: boolean, description: false if anything was kept}
                  segments: {type: integer, format: int64, description: how many were removed or rewritten}
                  kept:
                    type: array
                    description: >-
                      What may still hold deleted data: a deleted stream with forks, a pipeline with windows or a join, a compacted
                      topic within its `min_lag_ms`, a segment that is damaged or has no room to be rewritten, `quarantine/`,
                      `incoming/`, a stray copy of a file, a topic's files in the tier store, or that store as a whole.
                    items:
                      type: object
                      required: [kind, name, reason]
                      properties:
                        kind: {enum: [segment, file, topic, stream, pipeline, store]}
                        name: {type: string, description: 'empty for the store, and for the streams and topics after the first 100'}
                        reason: {type: string, description: 'why, and what to do about it'}
        default: {$ref: '#/components/responses/Error'}
  /admin/sealed/release:
    post:
      operationId: releaseSealed
      tags: [server]
      summary: Does nothing
      description: The C program's tests release held syncs with it. Here no sync is ever held.
      x-role: admin
      requestBody: {description: ignored, required: false, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, released]
                properties:
                  ok: {type: boolean, x-const: true}
                  released: {const: 0}
        default: {$ref: '#/components/responses/Error'}
  /admin/backup:
    get:
      operationId: listBackupFiles
      tags: [server]
      summary: The files of the log that make up a backup
      description: |
        Lists a consistent set of checkpoints and segments, up to what is durable and, in a cluster, committed. Each node lists
        its own. `ayder backup` copies and verifies them. Needs a token without a prefix. A server with `--backup-to` uploads the
        same files by itself: it has caught up when `ayder_backup_index` in `/metrics` reaches this list's `index`.
      x-role: admin
      responses:
        '200': {description: The list, content: {application/json: {schema: {$ref: '#/components/schemas/BackupList'}}}}
        default: {$ref: '#/components/responses/Error'}
  /admin/backup/{piece}:
    get:
      operationId: readBackupFile
      tags: [server]
      summary: Read part of a listed file
      description: |
        Returns up to `max_bytes` from `offset`, and never more than is committed. 410 `file_gone` means that the file was
        replaced when space was reclaimed, so fetch the list again. 416 means there is nothing at that offset. Needs a token
        without a prefix.
      x-role: admin
      parameters:
        - {name: piece, in: path, required: true, description: 'its name and id from the list, as `name@id`', schema: {type: string, minLength: 3, maxLength: 128}}
        - {name: offset, in: query, description: the first byte to return, schema: {type: integer, format: int64, minimum: 0, default: 0}}
        - {name: max_bytes, in: query, description: maximum size of the response, schema: {type: integer, format: int64, minimum: 1, maximum: 16777216, default: 1048576}}
      responses:
        '200': {description: The bytes, content: {application/octet-stream: {schema: {type: string, format: binary}}}}
        default: {$ref: '#/components/responses/Error'}
  /debug/pprof:
    get:
      operationId: listProfiles
      tags: [server]
      summary: A page of links to Go's profiles of this node
      description: Needs a token without a prefix.
      x-role: admin
      responses:
        '200': {$ref: '#/components/responses/WebPage'}
        default: {$ref: '#/components/responses/Error'}
  /debug/pprof/{profile}:
    get:
      operationId: getProfile
      tags: [server]
      summary: A profile of this node, for `go tool pprof` or `go tool trace`
      description: |
        A recording ends early if the client leaves or the server stops, and a trace also when it reaches the size that
        `/debug/pprof/` names, which follows `--memory-limit`. `block` and `mutex` are sampled only during `seconds`, and show all samples since the start.
        There is no `cmdline` or `symbol`. Needs a token without a prefix.
      x-role: admin
      parameters:
        - {name: profile, in: path, required: true, schema: {enum: [profile, trace, heap, allocs, goroutine, block, mutex, threadcreate]}}
        - {name: seconds, in: query, description: 'how long to record `profile` (default 30), `trace` (default 1), `block` or `mutex`; above 0', schema: {type: number, maximum: 300}}
        - {name: debug, in: query, description: '1 for text, except of `profile` and `trace`; 2 lists each goroutine, if there are at most 4,096', schema: {type: integer, format: int64, minimum: 0, maximum: 2, default: 0}}
        - {name: gc, in: query, description: collect garbage first, schema: {type: boolean, default: false}}
      responses:
        '200': {description: The profile, content: {application/octet-stream: {schema: {type: string, format: binary}}, text/plain: {}}}
        '400': {description: 'A bad parameter; as text, which `go tool pprof` shows, if it is bad only for this profile', content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}, text/plain: {}}}
        '409': {description: Another request is recording this profile, content: {text/plain: {}}}
        default: {$ref: '#/components/responses/Error'}
  /openapi.json:
    get:
      operationId: getSpecification
      tags: [pages]
      summary: This document
      security: []
      responses:
        '200': {description: OpenAPI 3.1, content: {application/json: {schema: {type: object, additionalProperties: true}}}}
        '304': {$ref: '#/components/responses/NotModified'}
  /docs:
    get:
      operationId: getGuide
      tags: [pages]
      summary: The guide, beginning with the quick start
      description: Documents are compressed if `Accept-Encoding` allows gzip.
      security: []
      responses:
        '200': {$ref: '#/components/responses/WebPage'}
        '304': {$ref: '#/components/responses/NotModified'}
  /docs/{page}:
    get:
      operationId: getGuidePage
      tags: [pages]
      summary: 'A page: `concepts`, `api`, `operations`, … and `reference`, which is this document'
      security: []
      parameters:
        - {name: page, in: path, required: true, schema: {type: string}}
      responses:
        '200': {$ref: '#/components/responses/WebPage'}
        '304': {$ref: '#/components/responses/NotModified'}
        default: {$ref: '#/components/responses/Error'}
  /docs/errors:
    get:
      operationId: getErrorGuide
      tags: [pages]
      summary: What every error code means
      security: []
      responses:
        '200': {$ref: '#/components/responses/WebPage'}
        '304': {$ref: '#/components/responses/NotModified'}
  /:
    get:
      operationId: getRoot
      tags: [pages]
      summary: Redirects to the console
      security: []
      responses:
        '307': {description: 'To `/console`'}
        default: {$ref: '#/components/responses/Error'}
  /console:
    get:
      operationId: getConsole
      tags: [pages]
      summary: The web console
      description: A static page that loads its data through this API, with the user's token. Has an `ETag`, and is compressed if the client accepts gzip.
        If more than 50 messages arrive between refreshes, its live view skips to the newest. It spells out characters that change the direction of text,
        except in fields that you edit, copies and downloads.
      security: []
      responses:
        '200': {$ref: '#/components/responses/WebPage'}
        '304': {$ref: '#/components/responses/NotModified'}
  /console/{file}:
    get:
      operationId: getConsoleFile
      tags: [pages]
      summary: The console's scripts and styles
      security: []
      parameters:
        - {name: file, in: path, required: true, schema: {type: string}}
      responses:
        '200': {description: The file, content: {text/javascript: {}, text/css: {}, image/svg+xml: {}, text/html: {}}}
        '304': {$ref: '#/components/responses/NotModified'}
        '404': {$ref: '#/components/responses/Error'}
components:
  securitySchemes:
    bearer: {type: http, scheme: bearer, description: a token's secret or a JWT}
    basic: {type: http, scheme: basic, description: 'any user name, the token as password'}
  parameters:
    topicOrPattern:
      name: topic
      in: path
      required: true
      description: A topic, or a pattern with a star. The token must administer all names that begin like the pattern.
      schema: {$ref: '#/components/schemas/Pattern'}
    stream_ms:
      name: stream_ms
      in: query
      description: |
        For how long after its first page the response goes on, with the pages that the client would have asked for next. `Accept`
        must prefer `application/vnd.ayder.page`, and the response then has the type `application/vnd.ayder.pages`. If the first
        page is also the last, or is empty, it is an ordinary response. The response may end after any page, and the last may be
        empty. `/docs/reference-consuming` has the rules.
      schema: {type: integer, format: int64, minimum: 0, maximum: 30000, default: 0}
    compress:
      name: compress
      in: query
      description: |
        Compress the response, and say so in `Content-Encoding`. A page stays uncompressed if it is under 4 KiB or would not shrink by an
        eighth. `Accept-Encoding` has no effect. `/docs/reference-consuming` has the rules.
      schema: {type: string, enum: [gzip, zstd]}
    compress_header:
      name: Ayder-Compress
      in: header
      description: |
        Like `compress`, but only for pages, and never refused. It is a list with commas, of which the server takes the first that it
        knows: `gzip`, `zstd`, or `snappy` for one Snappy block.
      schema: {type: string}
    assignment_header:
      name: Ayder-Assignment
      in: header
      description: |
        With `changes`, a member with a pattern is told only how its partitions change. A series that begins with it outlasts new
        and deleted topics, and a heartbeat has `rebalanced` instead of `assigned` and `revoked`. Any other value is ignored.
      schema: {type: string}
    after_page:
      name: after
      in: query
      description: |
        `start` begins a series of polls, which `/docs/reference-consuming` explains. The `page` of its last response goes on
        after that page, and takes no `offsets`. After 409 `page_unknown`, begin another.
      schema: {type: string, minLength: 1}
    clusters: {name: clusters, in: query, description: 'with routes, merges the lists of all clusters. A `limit` is then 1000 by default and at most, and a page exceeds it only to include its last name from every cluster. Not with `offset` or a ticket', schema: {enum: [all]}}
    filter_key: {name: key, in: query, description: 'only messages with this key. Filters scan, and a page ends after skipping about 16 MiB, so it can be empty and `truncated`. `limit` counts the messages that match all filters', schema: {type: string}}
    filter_any_key: {name: any_key, in: query, description: 'only messages with one of these keys. Give the parameter once for each', schema: {type: array, maxItems: 100, items: {type: string, minLength: 1}}}
    filter_key_prefix: {name: key_prefix, in: query, description: only messages whose key begins with this, schema: {type: string, minLength: 1}}
    until: {name: until, in: query, description: 'respond with NDJSON, and stop where the partitions ended when the request came. A response that cannot get there breaks off without its last chunk, so that clients report an error. A request over HTTP/1.0 gets chunks too if it has `Connection: close`, as those of nginx do, and is refused otherwise', schema: {type: string, enum: [end]}}
    filter_header: {name: header, in: query, description: 'only messages with this header, as `name:value`. The name matches in any case', schema: {type: string}}
    schedule: {name: schedule, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
    link: {name: link, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
    registry_subject: {name: subject, in: path, required: true, description: "its name; one outside the token's prefix gets that prefix", schema: {type: string}}
    registry_schema: {name: schema, in: path, required: true, description: "its id", schema: {type: integer, format: int64}}
    registry_version: {name: version, in: path, required: true, description: "a number, or `latest`", schema: {type: string}}
    registry_format: {name: format, in: query, description: "`serialized` gives a Protobuf schema as a descriptor in base64", schema: {type: string}}
    registry_normalize: {name: normalize, in: query, description: "says that a Java client does not count the entries of Protobuf maps among nested messages; spelling never matters", schema: {type: boolean}}
    registry_deleted: {name: deleted, in: query, description: "include what was deleted softly", schema: {type: boolean}}
    registry_deletedOnly: {name: deletedOnly, in: query, description: "only what was deleted softly", schema: {type: boolean}}
    registry_offset: {name: offset, in: query, description: "how many to skip", schema: {type: integer, format: int64}}
    registry_limit: {name: limit, in: query, description: "how many to list; all if negative", schema: {type: integer, format: int64}}
    registry_subjectPrefix: {name: subjectPrefix, in: query, description: "only names that begin with this", schema: {type: string}}
    registry_permanent: {name: permanent, in: query, description: "remove what was deleted softly", schema: {type: boolean}}
    registry_verbose: {name: verbose, in: query, description: "say why it is incompatible", schema: {type: boolean}}
    registry_defaultToGlobal: {name: defaultToGlobal, in: query, description: "show the default if the subject has no setting", schema: {type: boolean}}
    stream: {name: stream, in: path, required: true, description: 'up to 1024 bytes; it may have slashes', schema: {type: string}}
    stream_closed: {name: Stream-Closed, in: header, description: '`true` closes the stream permanently', schema: {type: string}}
    delay_ms: {name: delay_ms, in: query, description: 'how long queue groups hold the message back; other readers see it at once. It extends retention, even if the job is cancelled: see `/broker/retention`', schema: {type: integer, format: int64, minimum: 0, maximum: 31622400000}}
    deliver_at_ms: {name: deliver_at_ms, in: query, description: 'like `delay_ms`, but as a time in Unix milliseconds', schema: {type: integer, format: int64, minimum: 0, maximum: 35184372088832}}
    receipt: {name: receipt, in: query, description: 'a single receipt, instead of a body', schema: {type: string}}
    lease_ms: {name: lease_ms, in: query, description: "how long the lease lasts from now. Default: the group's setting", schema: {type: integer, format: int64, minimum: 1, maximum: 43200000}}
    reason: {name: reason, in: query, description: 'what went wrong; a dead letter keeps the first 256 bytes', schema: {type: string}}
    namespace: {name: ns, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
    kv_key: {name: key, in: path, required: true, description: percent-encoded bytes, schema: {type: string, minLength: 1, maxLength: 1024}}
    queue_group: {name: group, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
    group: {name: group, in: path, required: true, schema: {$ref: '#/components/schemas/GroupName'}}
    topic: {name: topic, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
    linearizable_timeout_ms: {name: linearizable_timeout_ms, in: query, description: 'how long the leader may take to confirm that it is up to date, before 503; 0 means the default. With `AYDER_COMPAT=c` it implies `consistency=leader`', schema: {type: integer, format: int64, minimum: 0, maximum: 600000}}
    read_timeout_ms: {name: timeout_ms, in: query, description: 'the same as `linearizable_timeout_ms`, if that is omitted', schema: {type: integer, format: int64, minimum: 0, maximum: 600000}}
    partition: {name: partition, in: query, description: 'Default: the hash of `key`, or else of `idempotency_key`, or else round robin by group commit, so that messages that arrive together on one connection stay together', schema: {type: integer, format: int64, minimum: 0}}
    key: {name: key, in: query, description: URL-encoded bytes, schema: {type: string}}
    key_history: {name: history, in: query, description: 'the `history` that came with the version in `cas`, `If-Match` or a read''s `If-None-Match`. If a restore has taken it back, or it is of another server, the key counts as changed', schema: {type: string, maxLength: 64}}
    if_match: {name: If-Match, in: header, description: 'the key must have one of these entity tags (its cas in double quotes), or for `*` must exist; otherwise 412 `precondition_failed` with `current`', schema: {type: string}}
    if_none_match: {name: If-None-Match, in: header, description: 'the key must have none of these entity tags, or for `*` must not exist; otherwise 412 `precondition_failed` with `current`', schema: {type: string}}
    idempotency_key: {name: idempotency_key, in: query, description: 'a repeat within the window returns the original offset. Without `partition` and `key`, this key picks the partition, so that a retry finds the first attempt', schema: {type: string, minLength: 1, maxLength: 512}}
    timeout_ms: {name: timeout_ms, in: query, description: 'how long to wait for the commit; after that the response is 200 with `synced:false` and `batch_id:0`, and the write continues. 0 responds at once. Without it, a slow commit gets 504. A write that the log cannot take in this time gets 503, and is not stored', schema: {type: integer, format: int64, minimum: 0, maximum: 600000}}
    keep_headers: {name: keep_headers, in: query, description: 'request headers to store with the message, separated by commas; only the first of a repeated header is kept, and `*` is no wildcard. Not `Authorization`, or connection headers such as `Host` and `Content-Length`', schema: {type: string, maxLength: 1024}}
    key_from: {name: key_from, in: query, description: 'takes the key from `header:NAME`, `form:NAME` or `json:PATH`, whatever the `Content-Type`. A path has up to 16 names or indexes between dots, and leads to a string, a number or a boolean. If that is missing, empty or over 64 KiB, the message gets `key` or none, and the response a `warning`; a compacted topic refuses it without `key`. In a batch, a header counts for all lines, and `json:` for each of up to 100000, which are placed as with `route=key` unless `partition` is given. An envelope keeps its own key. Not the headers that `keep_headers` refuses', schema: {type: string}}
    idempotency_key_from: {name: idempotency_key_from, in: query, description: 'takes `idempotency_key` from a field, written as for `key_from`, such as `header:Idempotency-Key`. One of over 512 bytes is hashed. A message without it is stored, with a `warning`. In a batch, a header is the key of the whole batch. With `json:` each line has its own, is placed as if it had come alone, and is skipped if it is a repeat; `duplicates` counts those. Not with `idempotency_key` or `writer`', schema: {type: string}}
    echo: {name: echo, in: query, description: 'answers a handshake with the text of `query:NAME`, `form:NAME` or `json:PATH`, of up to 1024 bytes, as `text/plain`, and stores nothing. A request is a handshake if it has that field and matches `echo_if`, or without `echo_if` has no body. A field of the body needs `echo_if`, and a body of over 32 KiB is no handshake. With a ticket, a GET works too. The parameter NAME may be added to a ticket''s URL', schema: {type: string}}
    echo_if: {name: echo_if, in: query, description: 'what marks a handshake: `json:PATH=VALUE`, `form:NAME=VALUE` or `header:NAME=VALUE`', schema: {type: string}}
    ignore_params: {name: ignore_params, in: query, description: 'query parameters to ignore, separated by commas; a name may end with `*`. They may be added to a ticket''s URL, and are not stored. A parameter of this call is never ignored', schema: {type: string, maxLength: 1024}}
    timing: {name: timing, in: query, description: add the time of each stage to the response, schema: {type: boolean, default: false}}
    ts_ms: {name: ts_ms, in: query, description: "event time. Default: the server's clock", schema: {type: integer, format: int64, minimum: 0}}
    concern: {name: concern, in: query, description: "what to wait for. `async`: the leader's disk, but a majority if there is an idempotency_key. `sync-majority`: a majority's disks. `sync-all`: every voter's disk; a 504 says how many have it, and a duplicate waits until they also have what was written since. Default: the cluster's setting. On a single node they are all the same", schema: {enum: [async, sync-majority, sync-all]}}
    durable: {name: durable, in: query, description: 'raises the concern `async` to a majority; refused by a rocket topic', schema: {type: boolean, default: false}}
    list_search: {name: search, in: query, description: 'only names that contain this, case-insensitive', schema: {type: string, minLength: 1, maxLength: 249}}
    list_offset: {name: offset, in: query, description: skip this many entries; for lists that are not sorted by name, schema: {type: integer, format: int64, minimum: 0}}
    linger_ms: {name: linger_ms, in: query, description: 'wait up to this long for another write, and share its sync. The response still means that the commit is durable, and a timeout counts from the end of the wait', schema: {type: integer, format: int64, minimum: 0, maximum: 1000, default: 0}}
    whole_topics: {name: whole_topics, in: query, description: "count every partition of the group's topics, even those without a commit, a member, a lag or a loss", schema: {type: boolean, default: false}}
    query_partial: {name: partial, in: query, description: 'accept a result that a limit has cut, whose totals may be too low, in place of 422 `truncated_result`', schema: {type: boolean, default: false}}
    query_timeout_ms: {name: timeout_ms, in: query, description: "time limit, counted from the request's arrival, without the waits for the client of a streamed result", schema: {type: integer, format: int64, minimum: 1, maximum: 600000, default: 30000}}
    consistency: {name: consistency, in: query, description: 'with `leader`, a follower forwards the read instead of serving it', schema: {enum: [leader]}}
    max_age_ms: {name: max_age_ms, in: query, description: 'a follower that is older (see `Ayder-Age-Ms`), or has not caught up since its start, forwards the read, or answers 503 `no_leader`. See `/docs/reference-clusters`', schema: {type: integer, format: int64, minimum: 0, maximum: 2592000000}}
    session: {name: Ayder-Session, in: header, description: "says that the idempotency key is `SESSION.NUMBER`, perhaps followed by a dot and any text. Send `first` until an attempt may have been stored, and then `retry_ms=` with the milliseconds since that one was sent. `/docs/reference-deduplication` has the rules", schema: {type: string, pattern: '^(first|retry_ms=[0-9]+)$'}}
    after_call: {name: after, in: query, description: "the idempotency key of a produce to the same topic, in another session, that must be stored first. It needs `Ayder-Session`. A request that has overtaken that call is held until the timeout, and then gets 503 `out_of_order`, which stores nothing. A duplicate is answered as one, whatever it names", schema: {type: string}}
    min_batch_id: {name: Ayder-Min-Batch-Id, in: header, description: "a write's `Ayder-Batch-Id` or `batch_id`; the read sees that write on any node. 416 `unknown_batch` if the leader's log does not reach it, or has lost the history that follows it after a dot; 504 if it is not committed in time. A `concern=async` write can still be lost in a failover", schema: {type: string}}
    expected_offset: {name: expected_offset, in: query, description: 'append only if this is the next offset, otherwise 412', schema: {type: integer, format: int64, minimum: 0}}
    page_limit: {name: limit, in: query, description: at most 1000 per page, schema: {type: integer, format: int64, minimum: 1, default: 100}}
    list_limit: {name: limit, in: query, schema: {type: integer, format: int64, minimum: 1, default: 1000}}
    list_after: {name: after, in: query, description: the last name of the previous page, schema: {type: string}}
    after_name: {name: after, in: query, description: continue after this name, schema: {type: string, maxLength: 1024}}
    encoding: {name: encoding, in: query, description: 'keys and values in base64, even if they are text', schema: {enum: [b64]}}
    cas: {name: cas, in: query, description: 'succeed only if the key has this cas, otherwise 409 `cas_mismatch` with `current`. 0 means the key must not exist', schema: {type: integer, format: int64, minimum: 0}}
    key_ttl_ms: {name: ttl_ms, in: query, description: expire the key this long after the write; omitted or 0 means never, schema: {type: integer, format: int64, minimum: 0, maximum: 35184372088832}}
    offset_history: {name: history, in: query, description: 'that came with `offset`. If the offset no longer means the same, the answer is 409 `diverged`', schema: {$ref: '#/components/schemas/History'}}
    last_event_id: {name: Last-Event-ID, in: header, description: resume a stream after this id or offset; overrides the query. An id from a deleted topic of the same name starts at the floor, schema: {type: string}}
    wait_ms: {name: wait_ms, in: query, description: how long to wait for a message if there is none, schema: {type: integer, format: int64, minimum: 0, maximum: 30000, default: 0}}
    max_bytes: {name: max_bytes, in: query, description: maximum size of the messages; the first message may exceed it, schema: {type: integer, format: int64, minimum: 1, maximum: 16777216, default: 1048576}}
    member: {name: member, in: query, required: true, schema: {$ref: '#/components/schemas/Name'}}
    poll_generation: {name: generation, in: query, description: 'the generation that the member is acting on. Default: that of its last poll or join', schema: {type: integer, format: int64, minimum: 0}}
    poll_limit: {name: limit, in: query, description: 'at most 1000 per page, or 16384 per binary page', schema: {type: integer, format: int64, minimum: 1, default: 100}}
    poll_wait_ms: {name: wait_ms, in: query, description: 'how long to wait for a message, if the generation is current; capped at a third of the session', schema: {type: integer, format: int64, minimum: 0, maximum: 30000, default: 0}}
    pipeline: {name: pipeline, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
  responses:
    Redirect:
      description: 'This node is not the leader, or not in the name''s cluster, and did not forward the request (`AYDER_HA_FORWARD=0`, the header `Ayder-Forward: 0`, or no connection to the leader). Repeat it, with its body, at `Location`, which has the same path and query. A follower also redirects, and logs why, if it cannot trust the leader or is out of connections; with the header `Ayder-Redirect: 0`, which is for load balancers, it then answers 503 instead'
      headers: {Location: {schema: {type: string}}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
    Done: {description: Done, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
    StaleReceipts: {description: '`stale_receipt`: the receipts in `stale` no longer count; the others took effect', content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
    Deleted: {description: Deleted, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
    WebPage: {description: A page, content: {text/html: {}}}
    NotModified: {description: Unchanged since the `ETag` in `If-None-Match`}
    RegistryVersion: {description: "A schema", content: {application/vnd.schemaregistry.v1+json: {schema: {$ref: '#/components/schemas/RegistrySchema'}}}}
    RegistryText: {description: "The schema's text", content: {application/vnd.schemaregistry.v1+json: {schema: {}}}}
    RegistryNames: {description: "Names", content: {application/vnd.schemaregistry.v1+json: {schema: {type: array, items: {type: string}}}}}
    RegistryNumbers: {description: "Versions", content: {application/vnd.schemaregistry.v1+json: {schema: {type: array, items: {type: integer, format: int64}}}}}
    RegistryNumber: {description: "The version", content: {application/vnd.schemaregistry.v1+json: {schema: {type: integer, format: int64}}}}
    RegistryUses: {description: "Subjects and versions", content: {application/vnd.schemaregistry.v1+json: {schema: {type: array, items: {type: object, properties: {subject: {type: string}, version: {type: integer, format: int64}}}}}}}
    RegistryVerdict: {description: "Whether it is compatible", content: {application/vnd.schemaregistry.v1+json: {schema: {type: object, properties: {is_compatible: {type: boolean}, messages: {type: array, items: {type: string}}}}}}}
    RegistrySetting: {description: "The level, as `compatibilityLevel`; a PUT returns its body", content: {application/vnd.schemaregistry.v1+json: {schema: {type: object, additionalProperties: {type: string}}}}}
    RegistryError: {description: "An error with Confluent's `error_code`, or a redirect to the leader", content: {application/vnd.schemaregistry.v1+json: {schema: {$ref: '#/components/schemas/Error'}}}}
    Error: {description: An error, content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
  schemas:
    ItemCluster: {type: string, description: 'only in a list with `clusters=all`'}
    Unreachable:
      type: array
      description: 'with `clusters=all`: the clusters whose items are missing'
      items: {type: object, required: [cluster, reason], properties: {cluster: {type: string}, reason: {type: string}}}
    Token:
      type: object
      required: [ok, name, grants]
      properties:
        ok: {type: boolean}
        name: {type: string, description: "of the token or of the JWT's rule; without one, `#` and the number of its line"}
        issuer: {type: string, description: of a JWT}
        subject: {type: string, description: of a JWT}
        expires_ms: {type: integer, format: int64, description: absent if it never expires}
        limits: {type: string, description: as they are configured}
        grants:
          type: array
          items:
            type: object
            required: [roles]
            properties:
              roles: {type: string, description: '`view`, `read`, `write`, `admin` or `group`, joined by `+`; the names of `group` are those of groups'}
              prefix: {type: string, description: of the names that it is for; empty for all}
              name: {type: string, description: the one name that it is for}
    Routes:
      type: object
      required: [ok, cluster, hash, routes, clusters]
      properties:
        ok: {type: boolean, x-const: true}
        cluster: {type: [string, 'null'], description: "this node's; null without `--routes-file`"}
        hash: {type: [string, 'null'], description: equal on nodes that have the same routes}
        routes:
          type: array
          description: a name belongs to its longest prefix, and the empty one to `main`
          items: {type: object, required: [prefix, cluster], properties: {prefix: {type: string}, cluster: {type: string}}}
        clusters:
          type: array
          items:
            type: object
            required: [name, urls]
            properties:
              name: {type: string}
              urls: {type: array, items: {type: string}}
              state: {enum: [ok, changing, routes_differ, no_leader, unreachable], description: 'only with `check`. `changing`: it has yet to give up or take over a prefix, or this node to load its file'}
              leader: {type: string, description: one of `urls`}
              reason: {type: string, description: why it is not `ok`}
    StreamSummary:
      type: object
      properties:
        cluster: {$ref: '#/components/schemas/ItemCluster'}
        path: {type: string}
        content_type: {type: string}
        appends: {type: integer, format: int64}
        closed: {type: boolean}
        expires_ms: {type: [integer, 'null'], format: int64}
        ttl_ms: {type: integer, format: int64}
        forked_from: {type: string}
    TierRule:
      type: object
      required: [ok, tiered]
      properties:
        ok: {type: boolean, x-const: true}
        topic: {type: string}
        pattern: {type: string, description: 'the pattern of the call, or the one by which the topic is tiered'}
        tiered: {type: boolean}
        upload_ms: {type: integer, format: int64}
        local_ms: {type: integer, format: int64, description: absent without a limit}
        local_bytes: {type: integer, format: int64, description: absent without a limit}
        warning: {type: string, description: 'a number seems to lack its unit, or a pattern matches nothing or was not tiered'}
    TierStatus:
      type: object
      required: [topic, state, files, bytes, lag_messages, lag_ms, skipped_messages]
      properties:
        topic: {type: string}
        deleted: {type: boolean, description: 'only its files are left, or a restore has made the log forget this folder'}
        state: {enum: ['off', running, failing, paused, unsupported], description: '`/docs/reference-tiering` explains them'}
        reason: {type: string, description: 'why it is not running. That of a failure is only for `admin` without a prefix'}
        pattern: {type: string, description: "by which it is tiered, if that lies within the token's names"}
        location: {type: string, description: 'its folder, once it has one; only for `admin` without a prefix'}
        upload_ms: {type: integer, format: int64}
        local_ms: {type: integer, format: int64, description: absent without a limit}
        local_bytes: {type: integer, format: int64, description: absent without a limit}
        local_size_bytes: {type: integer, format: int64, description: 'of its messages on disk, before compression'}
        evicted_bytes: {type: integer, format: int64, description: 'of those that are only in the store, before compression'}
        evicted: {type: boolean, description: 'it has evicted messages, so its tiering cannot be turned off'}
        eviction_held: {type: string, description: 'why an eviction that is due does not happen; in detail only for `admin` without a prefix'}
        expiring: {type: string, description: 'the lifecycle rule that will delete evicted messages; likewise'}
        files: {type: integer, format: int64}
        bytes: {type: integer, format: int64, description: of the files as they were first uploaded}
        last_upload_ms: {type: integer, format: int64, description: absent if this leader has made none}
        lag_messages: {type: integer, format: int64, description: that wait for their upload}
        lag_bytes: {type: integer, format: int64}
        lag_ms: {type: integer, format: int64, description: the age of the oldest of them}
        late: {type: boolean, description: 'that is over a minute beyond `upload_ms` or a local limit'}
        at_risk: {type: boolean, description: retention will soon delete messages that wait}
        skipped_messages: {type: integer, format: int64, description: that were deleted before their upload}
        skipped_at_ms: {type: integer, format: int64, description: when that last happened under this leader}
        missing_files: {type: integer, format: int64, description: 'that the store has lost or damaged, by the last listing'}
        lost_files: {type: integer, format: int64, description: those of them that were the only copy of their messages}
        missing:
          type: array
          description: 'the first ten, beginning with the lost ones'
          items:
            type: object
            required: [name, offsets]
            properties:
              name: {type: string}
              problem: {enum: [missing, damaged, archived]}
              only_copy: {type: boolean, description: 'its messages are evicted, so reading them fails'}
              offsets: {type: array, items: {type: object, required: [partition, first_offset, next_offset], properties: {partition: {type: integer, format: int64}, first_offset: {type: integer, format: int64}, next_offset: {type: integer, format: int64}}}}
        unknown_files: {type: integer, format: int64, description: 'in its folder that the log does not know, by the last listing'}
        unknown: {type: array, items: {type: string}, description: the first ten}
        partitions:
          type: array
          items:
            type: object
            required: [partition, uploaded_offset, next_offset]
            properties:
              partition: {type: integer, format: int64}
              first_offset: {type: integer, format: int64, description: 'the messages below it are deleted, although files may still have them'}
              local_offset: {type: integer, format: int64, description: the messages from here on are on disk}
              uploaded_offset: {type: integer, format: int64, description: 'the messages below it are uploaded, or were deleted'}
              next_offset: {type: integer, format: int64}
    RunnerStatus:
      type: object
      description: It starts again after a restart or a failover.
      required: [state, successes, failures]
      properties:
        state: {enum: [running, paused, failing]}
        reason: {type: string, description: 'why it is not running, or skips'}
        last_success_ms: {type: integer, format: int64}
        successes: {type: integer, format: int64, description: ticks written or jobs delivered}
        failures: {type: integer, format: int64, description: attempts that failed}
        skipped: {type: integer, format: int64, description: "a schedule's ticks while its group was busy; absent if none"}
    ScheduleSpec:
      type: object
      required: [cron, topic]
      properties:
        cron: {type: string, description: 'five fields, or six with the second first; `@daily` and the like; or `@every 90s`'}
        zone: {type: string, default: UTC, description: 'such as `Europe/Berlin`'}
        topic: {type: string}
        partition: {type: integer, format: int64, minimum: 0, description: 'Default: that of the key, or 0'}
        key: {type: string}
        headers: {type: object, additionalProperties: {type: string}}
        value: {description: 'a string is stored as its text, and other JSON as it is; responses show the text'}
        skip_if_busy: {type: string, description: 'a queue group or consumer group of the topic; a tick is skipped while that has not finished the last message'}
        paused: {type: boolean, default: false}
    Schedule:
      allOf:
        - $ref: '#/components/schemas/ScheduleSpec'
        - $ref: '#/components/schemas/RunnerStatus'
        - type: object
          required: [name]
          properties:
            cluster: {$ref: '#/components/schemas/ItemCluster'}
            name: {type: string}
            last_tick: {type: string, description: "RFC 3339, in the schedule's zone; it outlasts restarts"}
            next_tick: {type: string, description: 'likewise; absent while it is paused, and in the past while it is owed'}
            skipped_tick: {type: string, description: 'the latest tick, if that was skipped'}
            warning: {type: string, description: 'why it may not tick as meant: another scheduler reads the expression differently, or the rules of the zone are outdated'}
    ScheduleShown: {allOf: [{$ref: '#/components/schemas/OK'}, {$ref: '#/components/schemas/Schedule'}]}
    Edge:
      type: object
      required: [name, topic, direction, state, last_contact_ms]
      properties:
        cluster: {$ref: '#/components/schemas/ItemCluster'}
        name: {type: string, description: of the link}
        topic: {type: string, description: on this server}
        direction: {enum: [push, pull]}
        state: {enum: [connected, expected, silent], description: '`silent` after five minutes without a call; `expected` in the first five minutes of a leader that has not heard from it'}
        last_contact_ms: {type: integer, format: int64, description: 'after a crash or a failover it may be up to an hour early, if the edge was connected then'}
    LinkSpec:
      type: object
      required: [remote]
      properties:
        remote: {type: string, description: 'a name in `--remotes-file`'}
        push: {type: string, description: 'a topic of this server; give this or `pull`'}
        pull: {type: string, description: a topic of the remote}
        into: {type: string, description: the topic on the other side; by default it has the same name}
        key_prefix: {type: string, description: copy only the messages whose key begins with this}
        paused: {type: boolean, default: false}
    Link:
      allOf:
        - $ref: '#/components/schemas/LinkSpec'
        - type: object
          required: [name, state, lag, lost]
          properties:
            cluster: {$ref: '#/components/schemas/ItemCluster'}
            name: {type: string}
            state: {enum: [running, paused, waiting, blocked, diverged]}
            reason: {type: string, description: why it is not running}
            warning: {type: string, description: 'what is probably not as meant, though the link goes on'}
            lag: {type: integer, format: int64, description: 'messages of the source that are not confirmed yet'}
            lost: {type: integer, format: int64, description: 'messages that were deleted or skipped before they were copied'}
            last_contact_ms: {type: integer, format: int64, description: 'absent until this leader has heard from the remote'}
    LinkShown: {allOf: [{$ref: '#/components/schemas/OK'}, {$ref: '#/components/schemas/Link'}]}
    LinkPositions: {type: array, items: {type: object, properties: {next: {type: integer, format: int64}, sum: {type: integer, format: int64}, lost: {type: integer, format: int64}, trail: {type: string}}}}
    Pattern: {type: string, maxLength: 249, pattern: '^[A-Za-z0-9._*-]+(,-[A-Za-z0-9._*-]+)*$', description: 'The topics that match and that the token may read, except those that end in `.dead`. A star is any run of characters. After a pattern with a star, each `,-` begins one to exclude, as in `orders.*,-orders.dlq`. With more than 20,000 topics or 50,000 partitions, 409 `limit_reached`', examples: ['orders.*']}
    TopicSize: {type: object, required: [topic, messages, bytes], properties: {topic: {type: string}, messages: {type: integer, format: int64}, bytes: {type: integer, format: int64}}}
    Name: {type: string, pattern: '^[A-Za-z0-9._-]{1,249}$'}
    GroupName: {type: string, minLength: 1, maxLength: 249, description: 'up to 249 bytes of UTF-8 without control characters, and not one or two dots. Percent-encode it in a path'}
    OK: {type: object, required: [ok], properties: {ok: {type: boolean, x-const: true}}}
    Readiness: {type: object, required: [ready], properties: {ready: {type: boolean}, reason: {type: string}}}
    Timing:
      type: object
      required: [routes]
      properties:
        routes:
          type: array
          items:
            type: object
            properties:
              route: {type: string}
              stages: {type: object, additionalProperties: {$ref: '#/components/schemas/Percentiles'}}
    SlowLog:
      type: object
      required: [slow_after_us, now_ms, causes, slow]
      properties:
        node_id: {type: string, description: the node that has answered}
        slow_after_us: {type: integer, format: int64, description: the value of `--slow-after`}
        now_ms: {type: integer, format: int64, description: the node's clock}
        causes:
          type: array
          items:
            type: object
            required: [cause, count, meaning, advice]
            properties:
              cause: {$ref: '#/components/schemas/SlowCause'}
              count: {type: integer, format: int64, description: slow requests since the node started}
              meaning: {type: string}
              advice: {type: string}
        slow: {type: array, description: the newest 512 first, items: {$ref: '#/components/schemas/SlowEntry'}}
    NodeHistory:
      type: object
      required: [now_ms, started_ms, since_ms, covers_ms, step_ms, slow_after_us, total, causes, steps]
      properties:
        node_id: {type: string, description: the node that has answered}
        now_ms: {type: integer, format: int64, description: "the node's clock, by which all other times are given"}
        started_ms: {type: integer, format: int64, description: when the history began}
        since_ms: {type: integer, format: int64, description: how far back it was asked for}
        covers_ms: {type: integer, format: int64, description: how far back it goes}
        step_ms: {type: integer, format: int64, description: 'the length of `steps`, of which the first and the last can be shorter; 0 with `totals`'}
        slow_after_us: {type: integer, format: int64, description: the value of `--slow-after`}
        total: {$ref: '#/components/schemas/HistoryPeriod'}
        causes:
          type: array
          description: those of `total`, in the same order
          items:
            type: object
            required: [cause, count, max_us, last_ms, meaning, advice]
            properties:
              cause: {$ref: '#/components/schemas/SlowCause'}
              count: {type: integer, format: int64}
              max_us: {type: integer, format: int64}
              last_ms: {type: integer, format: int64, description: when the last one ended}
              meaning: {type: string}
              advice: {type: string}
              worst: {$ref: '#/components/schemas/SlowEntry'}
        steps: {type: array, description: 'oldest first, without gaps', items: {$ref: '#/components/schemas/HistoryPeriod'}}
    HistoryPeriod:
      type: object
      description: What ended between two times. `commits` include replication, and `disk` is this node's synced writes.
      required: [from_ms, to_ms, writes, reads, commits, disk, slow, paused_us]
      properties:
        from_ms: {type: integer, format: int64}
        to_ms: {type: integer, format: int64}
        writes: {$ref: '#/components/schemas/HistoryTimes'}
        reads: {$ref: '#/components/schemas/HistoryTimes'}
        commits: {$ref: '#/components/schemas/HistoryTimes'}
        disk: {$ref: '#/components/schemas/HistoryTimes'}
        slow:
          type: array
          description: the slow requests by cause; the one whose requests took most time together comes first
          items:
            type: object
            required: [cause, count, max_us]
            properties:
              cause: {$ref: '#/components/schemas/SlowCause'}
              count: {type: integer, format: int64}
              max_us: {type: integer, format: int64}
        paused_us: {type: integer, format: int64, description: for how long an event loop had work and did not run}
        steal:
          type: object
          description: The busy time of all the machine's processors, and what a hypervisor took of it. Absent outside Linux.
          properties: {busy_us: {type: integer, format: int64}, stolen_us: {type: integer, format: int64}}
        quota:
          type: object
          description: Absent without a CPU quota.
          properties: {periods: {type: integer, format: int64}, throttled_periods: {type: integer, format: int64}, throttled_us: {type: integer, format: int64}}
    HistoryTimes:
      type: object
      description: 'Microseconds, and 0 if `count` is. A percentile is rounded up to 1, 1.5, 2, 3, 5 or 7 times a power of ten, or to `max_us`, which is exact.'
      required: [count, p50_us, p90_us, p99_us, p99_9_us, max_us]
      properties:
        count: {type: integer, format: int64}
        p50_us: {type: integer, format: int64}
        p90_us: {type: integer, format: int64}
        p99_us: {type: integer, format: int64}
        p99_9_us: {type: integer, format: int64}
        max_us: {type: integer, format: int64}
    SlowCause: {type: string, enum: [unknown, paused, cpu, gc, busy_loop, overload, disk, follower, election, leader, client, work]}
    SlowEntry:
      type: object
      description: The requests of one route that one stall held up. All else is of the slowest. `/docs/reference-monitoring` says what a token sees.
      required: [at_ms, route, total_us, count, stages, cause]
      properties:
        at_ms: {type: integer, format: int64, description: when it arrived}
        route: {type: string, description: 'such as `GET /health` or `Kafka Produce`'}
        total_us: {type: integer, format: int64}
        count: {type: integer, format: int64}
        cause: {$ref: '#/components/schemas/SlowCause'}
        topic: {type: string}
        request_bytes: {type: integer, format: int64, description: 'of the body as it was sent, so after any compression'}
        response_bytes: {type: integer, format: int64, description: likewise}
        token: {type: string, description: 'its name, or its place in the list or the file, and its scope, as in `#3@write/team-`. Only for an `admin` without a prefix'}
        follower: {type: string, description: the id of the node that the leader waited for}
        filled_by:
          type: object
          description: The topic that has most of the bytes in the large commits of that time. `bytes` counts its batches as they are stored, so after any compression.
          required: [topic, bytes]
          properties: {topic: {type: string}, bytes: {type: integer, format: int64}}
        housekeeping:
          type: array
          description: What the node was doing meanwhile. `urgent` says that one of the others did not give way to commits.
          items: {type: string, enum: [new_segment, index, checkpoint, delete, rewrite, compaction, compression, scrub, backup, catch_up, urgent]}
        stages:
          type: object
          description: The last three divide `commit_us` on a cluster's leader. They are absent if many more writes came before the response.
          required: [unread_us, recv_parse_us, queue_us, server_us, commit_us]
          properties:
            unread_us: {type: integer, format: int64, description: 'can be too short, as the kernel counts in steps of up to 10 ms; `Server-Timing` shows it from 1 ms on'}
            recv_parse_us: {type: integer, format: int64}
            queue_us: {type: integer, format: int64}
            server_us: {type: integer, format: int64}
            commit_us: {type: integer, format: int64}
            send_us: {type: integer, format: int64, description: present if a large response was slow to send}
            batching_us: {type: integer, format: int64, description: until the leader's disk begins its next write}
            own_disk_us: {type: integer, format: int64, description: that write}
            followers_us: {type: integer, format: int64}
    Percentiles:
      type: object
      description: microseconds
      properties: {count: {type: integer, format: int64}, p50_us: {type: number}, p90_us: {type: number}, p99_us: {type: number}, p99_9_us: {type: number}, p99_99_us: {type: number}, p99_999_us: {type: number}, max_us: {type: number}}
    Topic: {type: object, required: [ok, topic, partitions], properties: {ok: {type: boolean, x-const: true}, topic: {type: string}, partitions: {type: integer, format: int64}, warning: {$ref: '#/components/schemas/UnitWarning'}}}
    UnitWarning: {type: string, description: 'a number was applied, but seems meant in a larger unit, like `"ttl_ms":86400`. One with a unit, like `"1d"`, gets no warning'}
    BackupList:
      type: object
      required: [log, index, time_ms, whole_from, pieces]
      properties:
        log: {type: string, description: id of the log}
        index: {type: integer, format: int64, description: the index of the last frame in the files}
        time_ms: {type: integer, format: int64, description: when that was written}
        whole_from: {type: integer, format: int64, description: the files hold everything that was live at this index or any later one}
        incomplete: {type: boolean, description: present if the server found messages missing at its start}
        evicted_messages: {type: integer, format: int64, description: 'that only the tier store has, so that the files need not hold them; absent if none'}
        pieces: {type: array, items: {$ref: '#/components/schemas/BackupPiece'}}
    BackupPiece:
      type: object
      required: [name, id, size, first, last, reach, rewritten]
      properties:
        name: {type: string}
        id: {type: string, description: distinguishes files with the same name}
        size: {type: integer, format: int64, description: 'how many bytes belong to the backup, with an old segment uncompressed and batches as they are stored'}
        first: {type: integer, format: int64, description: the first index that it covers}
        last: {type: integer, format: int64, description: the last index that it covers}
        reach: {type: integer, format: int64, description: 'for a checkpoint, the newest index that any part of it reflects; 0 for a segment'}
        rewritten: {type: boolean, description: deleted data may have been removed from it}
    SQLParams: {type: array, items: {}, description: 'the values of `$1`, `$2` and so on. They are never read as SQL'}
    PipelineSQL:
      type: string
      description: |
        a `SELECT`, which needs `into` and a name beside it, or a whole `CREATE PIPELINE`, with which the other members must agree.
        One that aggregates without a window, or has `emit = 'changes'`, updates a live table: `into` is created as a compacted
        topic, and an existing one that is not gets 409 `compaction_conflict`. Replacing its groups, aggregates or
        `group_expiry` gets 409 `pipeline_conflict`. `/docs/reference-pipelines` has the keys and times of its rows
    SQLResult:
      type: object
      required: [ok]
      description: a `SELECT` has `columns`, `rows`, `truncated`, `stats`, `warnings` and `limits`. Any other statement has `name`
      properties:
        ok: {type: boolean, x-const: true}
        columns: {type: array, items: {type: string}}
        rows: {type: array, items: {type: object, additionalProperties: true}}
        truncated: {type: boolean, description: 'a limit, not a `LIMIT`, has ended the query early; only with `partial` or `max_bytes`'}
        truncated_by: {type: string, description: 'which limit that was: `time`, `memory`, `output` or `columns`'}
        deleted_topics: {$ref: '#/components/schemas/DeletedTopics'}
        stats:
          type: object
          required: [scanned, matched, skipped]
          properties:
            scanned: {type: integer, format: int64}
            matched: {type: integer, format: int64}
            skipped: {type: integer, format: int64, description: 'messages that do not decode, or lack a time that is needed'}
            missing: {type: object, additionalProperties: {type: integer, format: int64}, description: 'by column, how many messages lacked it'}
            unusable: {type: object, additionalProperties: {type: integer, format: int64}, description: 'by expression, how often its value had a type that did not fit, and gave NULL'}
            missed: {type: object, additionalProperties: {type: integer, format: int64}, description: 'by the name of a `JOIN TABLE`, how often it had no row for a key'}
            tombstones: {type: integer, format: int64, description: 'scanned messages without a value, which are in no row; left out if 0'}
            first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
        warnings: {type: array, items: {type: string}, description: 'likely mistakes, such as a column that no message has'}
        limits: {$ref: '#/components/schemas/QueryLimits'}
        role: {const: follower, description: this node does not lead}
        name: {type: string, description: of the pipeline}
        id: {type: integer, format: int64, description: of a pipeline that was created or replaced}
        revision: {type: integer, format: int64, description: of one that was replaced}
        paused: {type: boolean, description: likewise}
        deleted: {type: boolean, description: false if `DROP PIPELINE IF EXISTS` found none}
    PipelineMade:
      type: object
      required: [ok, name, id]
      properties: {ok: {type: boolean, x-const: true}, name: {type: string}, id: {type: integer, format: int64, description: changes if the pipeline is deleted and recreated}}
    PipelineChanged:
      type: object
      required: [ok, name, id, revision, paused]
      properties:
        ok: {type: boolean, x-const: true}
        name: {type: string}
        id: {type: integer, format: int64}
        revision: {type: integer, format: int64, description: how often its definition was replaced}
        paused: {type: boolean}
    Pipeline:
      type: object
      required: [name, id, created_batch_id, state, reason, lag, rows, steps, lost, scanned, skipped, late]
      properties:
        cluster: {$ref: '#/components/schemas/ItemCluster'}
        name: {type: string}
        id: {type: integer, format: int64}
        created_batch_id: {type: integer, format: int64}
        revision: {type: integer, format: int64, description: how often its definition was replaced}
        state: {enum: [running, waiting, paused, failed]}
        reason: {type: [string, 'null'], description: why it waits or has failed}
        can_skip: {type: boolean, description: 'one message has failed it, so it can be resumed with `skip_message`'}
        waiting_for: {type: [string, 'null'], description: what must happen before a running pipeline reads on or closes its next window}
        watermark_ms: {type: [integer, 'null'], format: int64, description: 'windows that end by this time are closed; null without windows, before the first time, and on a node that does not run it'}
        memory_bytes: {type: integer, format: int64, description: memory that its state takes on this node}
        lost_pending: {type: integer, format: int64, description: 'unread messages that were deleted, and will count as `lost` when it reads on'}
        lag: {type: integer, format: int64, description: messages that it has not read yet}
        rows: {type: integer, format: int64, description: rows written}
        steps: {type: integer, format: int64}
        lost: {type: integer, format: int64, description: messages that were deleted before it could read or reread them}
        scanned: {type: [integer, 'null'], format: int64, description: 'messages read, not counting rereads after a restart; can be null on a node that does not run it'}
        skipped: {type: [integer, 'null'], format: int64, description: scanned messages that do not decode or have no time}
        late: {type: [integer, 'null'], format: int64, description: 'scanned messages that arrived after their windows closed, and are in no row'}
        first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
        left_first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
        right_first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
        unusable: {$ref: '#/components/schemas/UnusableCounts'}
        left_unusable: {$ref: '#/components/schemas/UnusableCounts'}
        right_unusable: {$ref: '#/components/schemas/UnusableCounts'}
        missing: {type: object, additionalProperties: {type: integer, format: int64}, description: 'by field, how many messages lacked it. Like `unusable` and the next three, it counts from the last replacement, outlasts restarts and failovers, and is known where the pipeline has run'}
        missed: {type: object, additionalProperties: {type: integer, format: int64}, description: 'by the name of a `JOIN TABLE`, how often it had no row for a key'}
        tombstones: {type: integer, format: int64, description: scanned messages without a value}
        input_changes: {type: array, items: {type: string}, description: 'what the problem `pipeline_input` reports, such as a field that is gone'}
    Source:
      type: object
      additionalProperties: false
      description: needs either `topic` or `pattern`. A pattern takes no `partition`, `offset` or `to_offset`
      properties:
        topic: {$ref: '#/components/schemas/Name'}
        pattern: {$ref: '#/components/schemas/Pattern'}
        topic_field: {type: string, description: "a field that holds the name of the message's topic, also in whole messages. It replaces a field of the same name. No dots, brackets or backslashes"}
        from_ts_ms: {type: integer, format: int64, minimum: 0, description: 'only messages with at least this ts_ms. A pipeline starts each partition at the first such message, or else at its end, and reads all that follow'}
        to_ts_ms: {type: integer, format: int64, minimum: 0, description: 'only messages with a lower ts_ms; not in pipelines'}
        allowed_lateness_ms: {type: integer, format: int64, minimum: 0, description: 'stop looking for messages that were stored more than this after `to_ts_ms`. By default none is missed; see `/docs/reference-queries`'}
        changes: {type: boolean, default: false, description: 'read all messages of a compacted topic, and not only the newest of each key; not in pipelines'}
        start: {enum: [earliest, latest], default: earliest, description: 'only in pipelines: where to start in the partitions that exist. Not with offsets, `group` or `from_ts_ms`'}
        partition: {type: integer, format: int64, minimum: -1, description: 'omitted or -1: all'}
        group: {$ref: '#/components/schemas/GroupName', description: start at this group's committed offsets}
        offset: {type: integer, format: int64, minimum: 0, description: inclusive}
        from_offset: {type: integer, format: int64, minimum: 0, description: another name for offset}
        to_offset: {type: integer, format: int64, minimum: 0, description: 'exclusive, in every partition; not in pipelines'}
        offsets: {type: object, additionalProperties: {type: integer, format: int64, minimum: 0}, description: 'an offset for each partition, by number, or for a pattern like `orders.eu/0`; not with partition'}
        limit: {type: integer, format: int64, minimum: 1, description: 'how many messages to scan. Default: all'}
        decode: {$ref: '#/components/schemas/Decode'}
    Decode:
      type: object
      description: |
        With `confluent`, the writer's schema is the one registered under the message's id, unless the request has a schema and no
        `schema_id`. The reader's schema is the request's, or else that of `schema_id`, or else the writer's. An Avro file carries
        its writer's schema. Avro is resolved value by value, so a message is skipped only if it uses an enum symbol or union branch
        that the reader lacks. Times are rounded down to the reader's unit, and decimals must have the same scale.

        A `container` may be uncompressed, deflate, snappy or zstandard, with up to 32 MiB unpacked and 1,048,576 records. `scanned`
        then counts files and `matched` records. A page ends only after a whole file, so it can exceed `emit_rows`. A file that adds
        more than twice the output or memory limit gets 400. Joins and pipelines skip files that do not have exactly one record.

        `timestamp-*` and `Timestamp` are times, and `local-timestamp-*` is compared as UTC. A `decimal` is an exact number, or bytes
        if its precision or scale is invalid. Integers compare exactly. A `float` or `double` is the shortest decimal that rounds to
        it, and in a filter any decimal that rounds to a `double` equals it. A `Duration` such as `"10s"` can be compared, summed and
        averaged. A `FieldMask` is its paths joined by commas, and a `NullValue` is `null`. An `Any` has `@type` and the packed
        fields, or `value` for a well-known type. `value` holds the bytes if the type is not in the schema, does not decode, or is
        nested over 16 levels deep.
      additionalProperties: false
      properties:
        type: {enum: [json, avro, proto], default: json}
        encoding: {enum: [json, binary, confluent, container], description: '`confluent` has a magic byte and a schema id before the value; `container` is a whole Avro file'}
        schema_text: {type: string, description: "an Avro schema or a .proto file. It is the writer's schema, or the reader's with `schema_id` or `container`"}
        descriptor_set_b64: {type: string, contentEncoding: base64, description: 'a FileDescriptorSet, instead of a .proto file'}
        schema_id: {type: integer, format: int64, description: of a registered schema}
        message: {type: string, description: 'the name of the Protobuf message'}
        apply_defaults: {type: boolean, description: 'give missing fields their defaults. If omitted, this applies to all but proto2 fields that declare none, to which true gives zero values. With false, messages are shown as written'}
        field_aliases: {type: object, additionalProperties: {type: array, items: {type: string}}, description: 'alternative names for a field, tried in order'}
        time_fields: {type: array, items: {type: string}, maxItems: 256, description: 'fields whose strings and numbers (Unix milliseconds) are times: they group and join by instant and are shown in UTC. Any other value becomes null'}
    FieldCounts:
      type: object
      additionalProperties: {type: integer, format: int64}
      description: for each field that the request names, how many scanned messages had it (null counts). Absent if it names none
    UnusableCounts:
      type: object
      additionalProperties: {type: integer, format: int64}
      description: by field, how many values were numbers compared or joined with text or the reverse, numbers in quotes or values of a lower type in a min or max, not numbers in a sum or average, infinite, or not times in one of `time_fields`. Text with digits or a number in another unit that is compared with a time counts too. A query in which they are more than odd ones gets `bad_query`. A pipeline counts since this node started running it. Absent if there were none
    IdleTimeoutMs:
      type: integer
      format: int64
      minimum: 1
      description: |
        For pipelines whose messages bring their own times: after this long without a message, event time runs on at the speed
        of the server's clock, so windows close. It has no effect on a query or join, which has all its messages.
    MaxAheadMs:
      type: integer
      format: int64
      minimum: 0
      description: |
        For pipelines: a message whose time is further ahead of the server's clock goes into its window, but moves
        the watermark only once the clock has reached it. The default is 0. It has no effect on a query or join.
    Condition:
      type: object
      description: 'a field, a part or a header, with its op and a value; or `any`, `all`, `not`. `in` takes an array, `contains` looks into strings and arrays'
      additionalProperties: false
      properties:
        field: {type: string, description: 'names joined by dots; `items.0` is `items[0]`. A nested member wins over one with a dot in its name, which `log\.level` finds alone. Escape such dots in a path of over six parts (except in its last name), and in a request with over a hundred deep paths'}
        part: {enum: [key, value], description: 'the bytes of the message''s key or value, as a string. `contains` also looks behind the escapes of JSON'}
        header: {type: string, description: 'the first header of that name, in any case, as a string'}
        ignore_case: {type: boolean, description: compares strings in any case}
        op: {enum: [eq, ne, lt, le, gt, ge, in, contains, exists]}
        value: {description: 'a string, number, boolean or null; for `in`, an array of them'}
        any: {type: array, items: {$ref: '#/components/schemas/Condition'}}
        all: {type: array, items: {$ref: '#/components/schemas/Condition'}}
        not: {$ref: '#/components/schemas/Condition'}
    Query:
      type: object
      additionalProperties: false
      required: [source]
      properties:
        source: {$ref: '#/components/schemas/Source'}
        filter: {type: array, items: {$ref: '#/components/schemas/Condition'}, description: all must hold}
        window:
          type: object
          additionalProperties: false
          properties:
            type: {enum: [tumbling, hopping, session], default: tumbling}
            size_ms: {type: integer, format: int64, minimum: 1}
            advance_ms: {type: integer, format: int64, minimum: 1, description: of a hopping window}
            gap_ms: {type: integer, format: int64, minimum: 1, description: 'for session windows: the idle time that ends one'}
            ts_field: {type: string, description: 'Unix milliseconds or RFC 3339. Default: the time in the log'}
            allowed_lateness_ms: {type: integer, format: int64, minimum: 0, description: for pipelines}
            idle_timeout_ms: {$ref: '#/components/schemas/IdleTimeoutMs'}
            max_ahead_ms: {$ref: '#/components/schemas/MaxAheadMs'}
        aggregate:
          type: object
          additionalProperties: false
          properties:
            group_by: {type: array, items: {type: string}, maxItems: 16}
            measures:
              type: array
              maxItems: 64
              items:
                type: object
                additionalProperties: false
                required: [op]
                properties:
                  op: {enum: [count, sum, avg, min, max]}
                  field: {type: string, description: 'with count, counts the messages where it is neither missing nor null'}
                  as: {type: string, description: 'its name in the response. Default: the op, or op_field'}
        transform:
          type: object
          additionalProperties: false
          properties:
            left_fields: {type: array, items: {type: string}, description: 'empty: the whole message'}
            emit_rows: {type: integer, format: int64, minimum: 0, maximum: 100000, description: 'Default: 0 with measures; without them 200, or every match within `source.limit` if that is given'}
    Join:
      type: object
      additionalProperties: false
      required: [left, right, 'on']
      properties:
        left: {$ref: '#/components/schemas/Source'}
        right: {$ref: '#/components/schemas/Source'}
        'on':
          type: object
          additionalProperties: false
          description: the same number of fields on each side, compared in order
          properties:
            left_keys: {type: array, items: {type: string}, maxItems: 16}
            right_keys: {type: array, items: {type: string}, maxItems: 16}
            left_key: {type: string, description: 'instead of left_keys, for a single field'}
            right_key: {type: string}
        join:
          type: object
          additionalProperties: false
          properties: {type: {enum: [inner, left, right, full], default: inner}}
        window:
          type: object
          additionalProperties: false
          properties:
            size_ms: {type: integer, format: int64, minimum: 0, default: 60000}
            allowed_lateness_ms: {type: integer, format: int64, minimum: 0, default: 0}
            ts_field: {type: string, description: 'Unix milliseconds or RFC 3339. Default: the time in the log'}
            left_ts_field: {type: string, description: ts_field for one side}
            right_ts_field: {type: string}
            idle_timeout_ms: {$ref: '#/components/schemas/IdleTimeoutMs'}
            max_ahead_ms: {$ref: '#/components/schemas/MaxAheadMs'}
        emit:
          type: object
          additionalProperties: false
          properties:
            left_fields: {type: array, items: {type: string}, description: 'empty: the whole message'}
            right_fields: {type: array, items: {type: string}}
            max_rows: {type: integer, format: int64, minimum: 1, maximum: 100000, default: 200}
            missing_as: {enum: ['null', empty], default: 'null', description: 'how to show a missing field, and the missing side of an outer join: both as null, or omitted and as an empty object'}
        dedupe_once: {type: boolean, default: false}
        dedupe:
          type: object
          additionalProperties: false
          properties: {mode: {enum: [once, none]}}
    JoinResult:
      type: object
      required: [ok, rows, next_offsets, resume_offsets, stats, truncated]
      properties:
        ok: {type: boolean, x-const: true}
        rows:
          type: array
          description: sorted by time, then by the messages' positions
          items:
            type: object
            required: [key, keys, left_ts_ms, right_ts_ms, left, right]
            properties:
              key: {type: string, description: 'the keys joined by `|`, `null` for one that is missing'}
              keys: {type: array, items: {type: [string, 'null']}}
              left_ts_ms: {type: [integer, 'null'], format: int64}
              right_ts_ms: {type: [integer, 'null'], format: int64}
              left: {description: 'the fields, or the whole message; null (or, as `missing_as` says, an empty object) without a partner'}
              right: {description: the same}
        next_offsets: {$ref: '#/components/schemas/JoinOffsets'}
        resume_offsets: {$ref: '#/components/schemas/JoinOffsets'}
        deleted_topics: {$ref: '#/components/schemas/DeletedTopics'}
        resume:
          enum: [exact, overlapping, stalled]
          description: |
            What continuing from `resume_offsets` gives after a truncated response; see `/docs/reference-queries`. With `overlapping`, a
            message that is joined again may get another partner or none.
        stats:
          type: object
          required: [left_scanned, right_scanned, rows, watermark_ms, outer_left, outer_right, late_left, late_right, dedupe_once]
          properties:
            left_scanned: {type: integer, format: int64}
            right_scanned: {type: integer, format: int64}
            left_fields: {$ref: '#/components/schemas/FieldCounts'}
            right_fields: {$ref: '#/components/schemas/FieldCounts'}
            left_unusable: {$ref: '#/components/schemas/UnusableCounts'}
            right_unusable: {$ref: '#/components/schemas/UnusableCounts'}
            left_skipped: {type: integer, format: int64, description: 'messages that do not decode, or have no time'}
            right_skipped: {type: integer, format: int64}
            left_first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
            right_first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
            rows: {type: integer, format: int64}
            watermark_ms: {type: [integer, 'null'], format: int64, description: 'null: a side had no message'}
            outer_left: {type: integer, format: int64}
            outer_right: {type: integer, format: int64}
            late_left: {type: integer, format: int64, description: always 0}
            late_right: {type: integer, format: int64, description: always 0}
            dedupe_once: {type: boolean}
        truncated: {type: boolean}
        truncated_by: {enum: [limit, rows, memory, time, output]}
        limits: {$ref: '#/components/schemas/QueryLimits'}
        role: {const: follower}
    JoinOffsets:
      type: object
      description: an offset for a side that reads one partition; otherwise an object to pass as `offsets`
      required: [left, right]
      properties:
        left: {oneOf: [{type: integer, format: int64}, {type: object, additionalProperties: {type: integer, format: int64}}]}
        right: {oneOf: [{type: integer, format: int64}, {type: object, additionalProperties: {type: integer, format: int64}}]}
    SchemaID: {type: object, required: [ok, id], properties: {ok: {type: boolean, x-const: true}, id: {type: integer, format: int64}}}
    QueryResult:
      type: object
      required: [ok, rows, aggregates, source, stats, truncated]
      properties:
        ok: {type: boolean, x-const: true}
        rows: {type: array, items: {}, description: 'messages that match, projected'}
        aggregates:
          type: array
          description: sorted by window, then by group; each also has its measures
          items:
            type: object
            required: [key, group]
            additionalProperties: true
            properties:
              key: {type: string, description: '`f1=v1|f2=v2`. 7 and "7" look the same here; `group` tells them apart'}
              overflowed: {type: array, items: {type: string}, description: measures that are null because their sum is beyond a 64-bit float}
              group: {type: object, additionalProperties: true}
              window_start_ms: {type: integer, format: int64}
              window_end_ms: {type: integer, format: int64, description: exclusive}
        deleted_topics: {$ref: '#/components/schemas/DeletedTopics'}
        source:
          type: object
          required: [topic, group, partition, consumed]
          properties:
            topic: {type: [string, 'null'], description: null for a pattern}
            pattern: {type: string}
            topics: {type: integer, format: int64, description: how many topics the pattern has matched}
            group: {type: [string, 'null']}
            partition: {type: [integer, 'null'], format: int64}
            next_offset: {type: integer, format: int64, description: of a single partition}
            next_offsets: {type: object, additionalProperties: {type: integer, format: int64}, description: of all partitions}
            remaining: {type: integer, format: int64, description: 'messages that were not scanned; with a time range, at most so many'}
            consumed: {type: integer, format: int64}
        stats:
          type: object
          required: [scanned, matched, skipped]
          properties:
            scanned: {type: integer, format: int64}
            matched: {type: integer, format: int64}
            skipped: {type: integer, format: int64, description: 'messages that do not decode, or lack a time that is needed'}
            tombstones: {type: integer, format: int64, description: 'scanned messages without a value, which are in no row; left out if 0'}
            fields: {$ref: '#/components/schemas/FieldCounts'}
            unusable: {$ref: '#/components/schemas/UnusableCounts'}
            first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
        truncated: {type: boolean}
        truncated_by: {enum: [limit, rows, memory, time, output]}
        limits: {$ref: '#/components/schemas/QueryLimits'}
        role: {const: follower}
    FirstSkipped:
      type: object
      description: the first skipped message, if any; for a pipeline, the first since this node started running it
      required: [reason]
      properties: {topic: {type: string, description: 'if the source is a pattern, or one of more than two in a pipeline'}, partition: {type: integer, format: int64, description: 'missing, like `offset`, for a row of a subquery that groups, sorts or joins'}, offset: {type: integer, format: int64}, reason: {type: string}}
    DeletedTopics:
      type: array
      description: the topics of a pattern that were deleted during the request, if any; the result may lack some of their messages
      items: {type: string}
    QueryLimits:
      type: object
      description: the limits that applied. `memory_bytes` is what a query can have if it runs alone
      required: [timeout_ms, memory_bytes, output_bytes]
      properties: {timeout_ms: {type: integer, format: int64}, memory_bytes: {type: integer, format: int64}, output_bytes: {type: integer, format: int64}}
    Progress:
      type: string
      description: |
        If `Accept` asks for JSON lines and the evaluation takes over a second: a line
        `{"progress":{"scanned":1,"total":9,"elapsed_ms":1000}}` every second, then the result or an error as the last line.
        Check that line's `ok`, because the status has already been sent. If the server stops or the token is revoked before it, the response breaks off.
    KeyHistory: {type: string, maxLength: 64, description: 'opaque; send it back beside `cas`, which a restore may give out again. Absent before the commit'}
    KVChanged:
      type: object
      required: [ok]
      properties:
        ok: {type: boolean, x-const: true}
        deleted: {type: boolean, description: of a DELETE}
        cas: {type: integer, format: int64}
        history: {$ref: '#/components/schemas/KeyHistory'}
        sealed: {type: boolean, x-const: true}
        durable: {type: boolean}
        mode: {const: sealed}
        synced: {type: boolean}
        batch_id: {type: integer, format: int64}
        acked_nodes: {type: integer, format: int64}
        recv_parse_us: {type: integer, format: int64}
        queue_us: {type: integer, format: int64}
        produce_us: {type: integer, format: int64}
        sync_wait_us: {type: integer, format: int64}
        server_us: {type: integer, format: int64}
    KVIncremented:
      type: object
      required: [ok, value]
      properties:
        ok: {type: boolean, x-const: true}
        value: {type: integer, format: int64}
        duplicate: {type: boolean, description: "a repeat: `value` is that of the first attempt, and `cas` is absent"}
        cas: {type: integer, format: int64}
        history: {$ref: '#/components/schemas/KeyHistory'}
        sealed: {type: boolean, x-const: true}
        durable: {type: boolean}
        mode: {const: sealed}
        synced: {type: [boolean, 'null']}
        batch_id: {type: integer, format: int64}
        acked_nodes: {type: integer, format: int64}
        recv_parse_us: {type: integer, format: int64}
        queue_us: {type: integer, format: int64}
        produce_us: {type: integer, format: int64}
        sync_wait_us: {type: integer, format: int64}
        server_us: {type: integer, format: int64}
    KVValue:
      type: object
      required: [value, cas]
      properties:
        value: {type: string, contentEncoding: base64}
        cas: {type: integer, format: int64}
        history: {$ref: '#/components/schemas/KeyHistory'}
        role: {const: follower}
    KVMeta:
      type: object
      required: [cas, ttl_ms, size]
      properties:
        cas: {type: integer, format: int64}
        history: {$ref: '#/components/schemas/KeyHistory'}
        ttl_ms: {type: [integer, 'null'], format: int64, description: the time remaining}
        size: {type: integer, format: int64, description: 'of the value in bytes, before compression'}
        role: {const: follower}
    KVPage:
      type: object
      required: [keys, count, truncated]
      properties:
        keys:
          type: array
          items:
            type: object
            required: [cas, ttl_ms, size]
            properties:
              key: {type: string}
              key_b64: {type: string, contentEncoding: base64, description: instead of key where it is not UTF-8}
              cas: {type: integer, format: int64}
              ttl_ms: {type: [integer, 'null'], format: int64}
              size: {type: integer, format: int64}
        count: {type: integer, format: int64}
        history: {$ref: '#/components/schemas/KeyHistory'}
        last_event_id: {type: string, description: pass it as Last-Event-ID to watch for changes made after this page}
        truncated: {type: boolean, description: more may follow}
        next_after: {type: string}
        next_after_b64: {type: string, contentEncoding: base64}
        role: {const: follower}
    Place: {type: object, required: [topic, partition], properties: {topic: {type: string}, partition: {type: integer, format: int64}}}
    Assignment:
      type: object
      required: [ok, group, member, session_ms, heartbeat_ms, generation]
      description: 'It has `assigned` and `revoked`, unless a heartbeat has sent `Ayder-Assignment: changes`.'
      properties:
        ok: {type: boolean, x-const: true}
        group: {type: string}
        member: {type: string}
        session_ms: {type: integer, format: int64}
        heartbeat_ms: {type: integer, format: int64, description: call again within this time; it is short while partitions move}
        generation: {type: integer, format: int64, description: log index of the group's last change}
        rebalanced: {type: integer, format: int64, description: 'since this generation, topics have only come, gone or grown'}
        assigned: {type: array, items: {$ref: '#/components/schemas/Place'}, description: the partitions that the member owns}
        revoked: {type: array, items: {$ref: '#/components/schemas/Place'}, description: the partitions that it must stop handling before it acknowledges this generation}
        warning: {type: string, description: 'in the response to a join, if its pattern matches no topic yet'}
    Polled:
      type: object
      required: [messages, count, partitions, truncated, heartbeat_ms, generation]
      description: A page that continues a series lists only the `partitions` whose `next_offset` has moved, or that are `added`. All other pages list each of the member's, and have `assigned` and `revoked`.
      properties:
        page: {type: string, description: 'send it as `after`. It is there if the poll had `after`, unless the server has no memory for another series'}
        messages:
          type: array
          items:
            allOf: [{$ref: '#/components/schemas/Place'}, {$ref: '#/components/schemas/Message'}]
            description: as in a page, and `topic`
        count: {type: integer, format: int64}
        partitions:
          type: array
          items:
            type: object
            required: [topic, partition, next_offset, committed_offset]
            properties:
              topic: {type: string}
              partition: {type: integer, format: int64}
              added: {type: boolean, description: the member has got it since the last page of its series}
              next_offset: {type: integer, format: int64, description: commit this when the messages are handled}
              committed_offset: {type: [integer, 'null'], format: int64}
              history: {$ref: '#/components/schemas/History'}
        truncated: {type: boolean, description: more messages are available}
        resets: {$ref: '#/components/schemas/Resets'}
        heartbeat_ms: {type: integer, format: int64}
        generation: {type: integer, format: int64}
        assigned: {type: array, items: {$ref: '#/components/schemas/Place'}}
        revoked: {type: array, items: {$ref: '#/components/schemas/Place'}}
        removed: {type: array, items: {$ref: '#/components/schemas/Place'}, description: 'deleted since the last page of the series. One that is also `added` belongs to a new topic of that name'}
    BinaryPage:
      type: string
      contentMediaType: application/vnd.ayder.page
      description: |
        A page without JSON or base64 around its messages, for a client whose `Accept` prefers this type. Numbers are little-endian. In order:

        1. `u32` count of messages, and `u32` size of the next part.
        2. Each message's key, value and extra, with nothing between them. Extra is empty, or a JSON object with the members `deliver_at_ms`, `headers` and `header_pairs`, as in a JSON page.
        3. A row of 32 bytes for each message: `u64` offset, `u64` ts_ms, the `u32` lengths of key, value and extra, and `u32` flags. Flag 1 says that it has a key, and flag 2 that its value is null. Ignore other flags.
        4. Up to the end of the body, the JSON page without `messages`. In a poll's, each entry of `partitions` has the `count` of its messages, which come in the order of those entries.

        With the parameters `extra=binary` and `codecs` on this type in `Accept`, extras are binary, and compressed batches come as they are stored. See `/docs/reference-binary`.
    BinaryPages:
      type: string
      contentMediaType: application/vnd.ayder.pages
      description: |
        The pages of a response with `stream_ms`, one after the other. Each is a `BinaryPage` behind a little-endian head of 8 bytes:
        its size as sent (4), the milliseconds from the sending of the first page to its own (3), and its codec (1). That is 0 unless
        the request has asked for compression: 1 is gzip, 2 Snappy and 4 zstd. If pages that were sent far apart arrive
        together, a proxy buffers the response, and polls without `stream_ms` are quicker.
    GroupLost:
      type: integer
      format: int64
      description: Messages that retention, a deletion or a repair took before the group had committed them. See `/docs/reference-consuming`.
    GroupAtRisk:
      type: integer
      format: int64
      description: Unread messages that have used up four fifths of the age or size that retention allows.
    Groups:
      type: object
      required: [ok, groups, count, truncated]
      properties:
        ok: {type: boolean, x-const: true}
        groups:
          type: array
          items:
            type: object
            required: [group, state, topics, members, partitions, lag]
            properties:
              patterns: {type: array, items: {type: string}, description: 'that it reads, if any'}
              cluster: {$ref: '#/components/schemas/ItemCluster'}
              group: {type: string}
              state: {$ref: '#/components/schemas/GroupState'}
              topics: {type: array, items: {type: string}, description: the first 64}
              members: {type: integer, format: int64}
              partitions: {type: integer, format: int64, description: 'partitions with a commit, a member, a lag or a loss'}
              lag: {type: integer, format: int64, description: 'unread messages in those partitions; without a commit, all that are stored'}
              lost: {$ref: '#/components/schemas/GroupLost'}
              at_risk: {$ref: '#/components/schemas/GroupAtRisk'}
        count: {type: integer, format: int64}
        total: {type: integer, format: int64, description: 'the count across all pages; only with `search`, `sort` or `offset`'}
        truncated: {type: boolean, description: 'there are more: ask with `after`'}
        unreachable: {$ref: '#/components/schemas/Unreachable'}
        role: {const: follower}
    GroupState: {enum: [empty, stable, rebalancing], description: 'without members, settled, or moving partitions'}
    Group:
      type: object
      required: [ok, group, state, members, partitions, lag, truncated]
      properties:
        ok: {type: boolean, x-const: true}
        group: {type: string}
        state: {$ref: '#/components/schemas/GroupState'}
        patterns: {type: array, items: {type: string}, description: 'those of its present and former members, if the token may read all that they can match'}
        generation: {type: integer, format: int64}
        members:
          type: array
          items:
            type: object
            required: [member, session_ms, topics, assigned, revoked]
            properties:
              member: {type: string}
              session_ms: {type: integer, format: int64}
              pattern: {type: string, description: 'of a member that lists no topics, if the token may read all that it can match'}
              topics: {type: array, items: {type: string}}
              assigned: {type: array, items: {$ref: '#/components/schemas/Place'}}
              revoked: {type: array, items: {$ref: '#/components/schemas/Place'}}
        partitions:
          type: array
          description: those with a commit, a member, a lag or a loss; the first 10000
          items:
            type: object
            required: [topic, partition, committed_offset, earliest_offset, next_offset, lag, member]
            properties:
              topic: {type: string}
              partition: {type: integer, format: int64}
              committed_offset: {type: [integer, 'null'], format: int64}
              earliest_offset: {type: integer, format: int64}
              next_offset: {type: integer, format: int64}
              lag: {type: integer, format: int64}
              lost: {$ref: '#/components/schemas/GroupLost'}
              at_risk: {$ref: '#/components/schemas/GroupAtRisk'}
              member: {type: [string, 'null'], description: its owner}
        lag: {type: integer, format: int64}
        lost: {$ref: '#/components/schemas/GroupLost'}
        at_risk: {$ref: '#/components/schemas/GroupAtRisk'}
        truncated: {type: boolean}
        role: {const: follower}
    TopicSettings:
      type: object
      required: [topic, partitions, mode, ttl_ms, max_bytes, id, created_batch_id]
      properties:
        topic: {$ref: '#/components/schemas/Name'}
        partitions: {type: integer, format: int64}
        mode: {enum: [sealed, rocket]}
        ttl_ms: {type: integer, format: int64, description: "the topic's own policy, 0: none"}
        max_bytes: {type: integer, format: int64, description: 'likewise; per partition, before compression'}
        retain: {$ref: '#/components/schemas/Retain'}
        id: {type: integer, format: int64, description: 'its number in the log, which is never reused'}
        created_batch_id: {type: integer, format: int64, description: log index of the group commit that created it}
        compact: {type: boolean, description: it keeps only the newest message of each key}
        compaction: {$ref: '#/components/schemas/Compaction'}
        closed: {type: string, description: 'why it refuses messages and commits, if it is being moved here or has moved away'}
    Retain:
      type: string
      enum: [all, unfinished]
      description: |
        `unfinished` also deletes what all of the topic's queue groups and push links have finished, and nothing while it has none. It is for
        one whole topic that is sealed and was never compacted. Responses leave out the default, `all`. Kafka's config calls neither show nor change it.

        A job is finished once it is acknowledged, cancelled or skipped, or its dead letter is written. It is deleted within seconds, but a link
        keeps each partition's last copied message, and other servers' pulls keep nothing. A dead letter also stays until the group that wrote
        it has finished it or is deleted. `bytes` follows in steps of a 64th of the partition, or of a batch. A partition may exceed
        `max_bytes` by one step, and by a few seconds of writes.
    Compaction:
      type: object
      description: only while the topic is compacted
      required: [tombstone_ms, min_lag_ms, max_lag_ms, dirty_ratio, retention]
      properties: {tombstone_ms: {type: integer, format: int64}, min_lag_ms: {type: integer, format: int64}, max_lag_ms: {type: integer, format: int64}, dirty_ratio: {type: number}, retention: {type: boolean}}
    Produced:
      type: object
      required: [ok, offset, partition, batch_id, sealed, durable, mode, synced]
      properties:
        ok: {type: boolean, x-const: true}
        offset: {type: integer, format: int64}
        partition: {type: integer, format: int64}
        batch_id: {type: integer, format: int64, description: 'log index of the group commit; 0 if the response came before it, for a duplicate, and in rocket topics'}
        sealed: {type: boolean, description: 'false: a rocket topic'}
        durable: {type: boolean, description: 'on disk; in a cluster, on a majority of the disks'}
        mode: {enum: [sealed, rocket]}
        duplicate: {type: boolean}
        synced: {type: [boolean, 'null'], description: the write concern was met}
        acked_nodes: {type: integer, format: int64, description: 'with `sync-all`: voters that have it'}
        recv_parse_us: {type: integer, format: int64}
        queue_us: {type: integer, format: int64}
        produce_us: {type: integer, format: int64}
        sync_wait_us: {type: integer, format: int64}
        server_us: {type: integer, format: int64}
        warning: {type: string, description: 'a field for a key is missing, or `deliver_at_ms` seems to be in seconds'}
    WriterList:
      type: object
      required: [ok, writers, count, truncated]
      properties:
        ok: {type: boolean, x-const: true}
        writers:
          type: array
          items:
            type: object
            required: [name, partition, position, written_ms]
            properties:
              name: {type: string}
              partition: {type: integer, format: int64}
              position: {type: string}
              written_ms: {type: integer, format: int64, description: when it last moved}
        count: {type: integer, format: int64}
        truncated: {type: boolean, description: there are more}
    WriterDeleted:
      type: object
      required: [ok, deleted]
      properties:
        ok: {type: boolean, x-const: true}
        deleted: {type: boolean, description: 'false: it had none'}
    ProducedMany:
      type: object
      required: [ok, first_offset, count, partition, batch_id, sealed, durable, mode, synced]
      properties:
        ok: {type: boolean, x-const: true}
        first_offset: {type: integer, format: int64, description: "the first line's offset; the others follow it, unless `offsets` is present"}
        count: {type: integer, format: int64}
        offsets: {type: array, items: {type: integer, format: int64}, description: "every line's offset, if the lines are in several partitions or some are repeats"}
        partitions: {type: array, items: {type: integer, format: int64}, description: "with `offsets`: every line's partition"}
        duplicates: {type: integer, format: int64, description: 'with `offsets`: lines that were already stored'}
        warning: {type: string, description: 'the body looks like another format, a CSV column may be misread, keys were stored outside their partitions, a field for a key is missing, or `deliver_at_ms` seems to be in seconds'}
        partition: {type: integer, format: int64, description: of the first line}
        batch_id: {type: integer, format: int64}
        sealed: {type: boolean, description: 'false: a rocket topic'}
        durable: {type: boolean, description: 'on disk; in a cluster, on a majority of the disks'}
        mode: {enum: [sealed, rocket]}
        duplicate: {type: boolean}
        synced: {type: [boolean, 'null'], description: the write concern was met}
        acked_nodes: {type: integer, format: int64, description: 'with `sync-all`: voters that have it'}
        recv_parse_us: {type: integer, format: int64}
        queue_us: {type: integer, format: int64}
        produce_us: {type: integer, format: int64}
        sync_wait_us: {type: integer, format: int64}
        server_us: {type: integer, format: int64}
    ProducedEvents:
      type: object
      required: [ok]
      description: like Produced for one event, and like ProducedMany for a batch; an empty batch has only ok and count
      properties:
        ok: {type: boolean, x-const: true}
        offset: {type: integer, format: int64}
        first_offset: {type: integer, format: int64, description: "the first event's offset; the others follow it, unless `offsets` is present"}
        count: {type: integer, format: int64}
        duplicates: {type: integer, format: int64, description: events that were already stored}
        offsets: {type: array, items: {type: integer, format: int64}, description: "every event's offset, if there are duplicates or several partitions"}
        partitions: {type: array, items: {type: integer, format: int64}, description: "every event's partition, if there are several"}
        partition: {type: integer, format: int64, description: of the first event}
        batch_id: {type: integer, format: int64, description: of the last commit}
        sealed: {type: boolean, description: 'false: a rocket topic'}
        durable: {type: boolean, description: 'on disk; in a cluster, on a majority of the disks'}
        mode: {enum: [sealed, rocket]}
        duplicate: {type: boolean}
        synced: {type: [boolean, 'null'], description: the write concern was met}
        acked_nodes: {type: integer, format: int64, description: 'with `sync-all`: voters that have it'}
        recv_parse_us: {type: integer, format: int64}
        queue_us: {type: integer, format: int64}
        produce_us: {type: integer, format: int64}
        sync_wait_us: {type: integer, format: int64}
        server_us: {type: integer, format: int64}
    CloudEvent:
      type: object
      required: [specversion, id, source, type]
      additionalProperties: {type: [string, integer, boolean, 'null'], format: int64}
      properties:
        specversion: {const: '1.0'}
        id: {type: string, minLength: 1}
        source: {type: string, minLength: 1, description: a URI-reference}
        type: {type: string, minLength: 1}
        datacontenttype: {type: [string, 'null'], description: 'a media type; without one data is application/json'}
        dataschema: {type: [string, 'null'], description: a URI}
        subject: {type: [string, 'null'], minLength: 1}
        time: {type: [string, 'null'], format: date-time}
        data: {description: 'any JSON where datacontenttype is JSON, else a string'}
        data_base64: {type: string, contentEncoding: base64, description: instead of data}
    Feed:
      type: object
      required: [token, partitions, stream, exactlyOnce]
      properties:
        token: {type: string}
        partitions: {type: array, items: {type: object, required: [id], properties: {id: {type: string}}}}
        stream: {type: boolean, x-const: true}
        exactlyOnce: {type: boolean}
    Push:
      type: object
      additionalProperties: false
      required: [ok, state, successes, failures, concurrency, timeout_ms, rate, paused]
      properties:
        ok: {type: boolean, x-const: true}
        state: {type: string, enum: [running, paused, failing]}
        reason: {type: string, description: 'why it is not running, or why the last request failed'}
        last_success_ms: {type: integer, format: int64}
        successes: {type: integer, format: int64, description: under this leader}
        failures: {type: integer, format: int64, description: under this leader}
        secret: {type: string, description: for a Standard Webhooks library; absent if the leader has another signing key}
        remote: {type: string}
        path: {type: string}
        url: {type: string}
        content_type: {type: string}
        pass_headers: {type: boolean, description: absent if false}
        unchanged_headers: {type: array, items: {type: string}, description: absent if empty}
        concurrency: {type: integer, format: int64}
        timeout_ms: {type: integer, format: int64}
        rate: {type: number}
        paused: {type: boolean}
    Counted: {type: object, required: [ok, count], properties: {ok: {type: boolean, x-const: true}, count: {type: integer, format: int64}}}
    Receipts: {type: object, additionalProperties: false, required: [receipts], properties: {receipts: {type: array, minItems: 1, maxItems: 1000, items: {type: string}}}}
    Failure: {type: object, additionalProperties: false, properties: {receipts: {type: array, minItems: 1, maxItems: 1000, items: {type: string}}, reason: {type: string, description: the first 256 bytes are kept}}}
    JobPlace:
      type: object
      properties:
        topic: {type: string, description: "Default: the group's topic for a cancel, its dead-letter topic for a redrive"}
        partition: {type: integer, format: int64, minimum: 0}
        offset: {type: integer, format: int64, minimum: 0}
    Jobs:
      type: object
      required: [ok, jobs, count, truncated]
      properties:
        ok: {type: boolean, x-const: true}
        jobs:
          type: array
          items:
            type: object
            required: [state, topic, partition, offset, attempts]
            properties:
              state: {enum: [leased, delayed, dead]}
              topic: {type: string, description: 'where the message is: a redriven one stays in the dead-letter topic'}
              partition: {type: integer, format: int64}
              offset: {type: integer, format: int64}
              attempts: {type: integer, format: int64, description: 'so far, including a running one'}
              until_ms: {type: integer, format: int64, description: when the lease or the delay ends}
              reason: {type: string, description: of a dead letter}
        count: {type: integer, format: int64}
        truncated: {type: boolean}
        next: {type: string, description: 'if truncated, `after` for the next page'}
        role: {const: follower}
    Taken:
      type: object
      required: [ok, messages, count]
      properties:
        ok: {type: boolean, x-const: true}
        messages:
          type: array
          items:
            allOf:
              - $ref: '#/components/schemas/Message'
              - type: object
                required: [attempt, receipt]
                properties:
                  id: {type: string, description: 'the key by which to drop repeats. It is the same in every attempt and after a redrive, and no other message has it, even after a restore'}
                  attempt: {type: integer, format: int64, description: 'how many times it has been delivered and not released, including this time'}
                  receipt: {type: string, description: 'identifies this delivery; opaque and URL-safe'}
        count: {type: integer, format: int64}
        lease_until_ms: {type: integer, format: int64, description: "when the leases end, by the server's clock"}
        limited: {$ref: '#/components/schemas/QueueLimit'}
        created: {type: boolean, x-const: true, description: this take has created the group}
        warning: {type: string, description: the topic does not exist yet}
    QueueLimit:
      type: string
      enum: [paused, max_in_flight, max_delayed, memory_full, job_memory]
      # Generated Go clients put all constants into one package, and SlowCause has `paused` too.
      x-enum-varnames: [QueuePaused, QueueMaxInFlight, QueueMaxDelayed, QueueMemoryFull, QueueJobMemory]
      description: |
        The limit that the group has reached, if any. It then hands out no new messages. At `paused` and `max_in_flight` it holds back
        retries that are due too. `max_in_flight` counts the jobs that are leased or in `dead_pending`. `max_delayed` means that the group keeps
        2,000,000 jobs that wait for a retry, their time or their key. `memory_full` means that it keeps 1,024 or more while the server's
        memory is full. `job_memory` means that it has too much of the memory for jobs, which is a fifth of the heap.
    QueueSettings:
      type: object
      properties:
        lease_ms: {type: integer, format: int64, minimum: 1, maximum: 43200000, default: 30000}
        backoff_ms: {type: integer, format: int64, minimum: 0, default: 1000, description: 'the delay after the first failed attempt, doubling with each further one, plus up to a quarter of jitter. Setting it above `backoff_max_ms` raises that too, unless the request sets both'}
        backoff_max_ms: {type: integer, format: int64, minimum: 0, maximum: 31622400000, default: 300000, description: 'the longest delay; at this limit, jitter takes off up to a fifth'}
        max_attempts: {type: integer, format: int64, minimum: 0, default: 5, description: '0: no limit'}
        max_in_flight: {type: integer, format: int64, minimum: 1, maximum: 1000000, default: 10000}
        ordered: {type: boolean, default: false, description: 'hand out the messages of each key one at a time, in order'}
        dead_letter_topic: {type: string, description: '`TOPIC.GROUP.dead` for a new group, unless that may be the topic of another tenant; created with the first dead letter'}
        paused: {type: boolean, default: false, description: hand out nothing}
        dispatch: {enum: [batched, priority, fair], default: batched, description: 'where the next job comes from. `batched`: retries that are due, then a run of messages from each partition. `priority`: the lowest-numbered partition that has a job ready. `fair`: each partition that has a job ready, in turn. Until all nodes run 0.9.0, the last two get 503 `not_upgraded`'}
    QueueSet:
      type: object
      required: [ok, topic, group, settings]
      properties: {ok: {type: boolean, x-const: true}, topic: {type: string}, group: {type: string}, settings: {$ref: '#/components/schemas/QueueSettings'}, warning: {type: string, description: '`lease_ms` seems to be in seconds, or `start` had no effect'}}
    Queue:
      type: object
      required: [topic, group, waiting, in_flight, delayed, dead_letters, dead_pending, totals, settings]
      properties:
        cluster: {$ref: '#/components/schemas/ItemCluster'}
        topic: {type: string}
        group: {type: string}
        waiting: {type: integer, format: int64, description: 'available, or waiting for their key'}
        in_flight: {type: integer, format: int64}
        delayed: {type: integer, format: int64, description: waiting for a delay or backoff}
        oldest_ms: {type: integer, format: int64, description: 'how long the oldest waiting message has waited. Absent if the messages could not be read in time; `waiting` may then include delayed ones'}
        dead_letters: {type: integer, format: int64, description: what a redrive would return}
        dead_pending: {type: integer, format: int64, description: 'given up, and not yet in the dead-letter topic'}
        dead_letter_error: {type: string, description: why those cannot be written; only the leader reports it}
        totals:
          type: object
          required: [delivered, retried, acked, dead, expired, cancelled]
          properties:
            delivered: {type: integer, format: int64, description: deliveries}
            retried: {type: integer, format: int64, description: "deliveries that were not a message's first"}
            acked: {type: integer, format: int64}
            dead: {type: integer, format: int64}
            expired: {type: integer, format: int64, description: removed by retention before they were done}
            cancelled: {type: integer, format: int64, description: cancelled or purged}
        settings: {$ref: '#/components/schemas/QueueSettings'}
        limited: {$ref: '#/components/schemas/QueueLimit'}
    Message:
      type: object
      required: [offset, partition, ts_ms]
      properties:
        offset: {type: integer, format: int64}
        partition: {type: integer, format: int64}
        value: {type: [string, 'null'], description: null in a tombstone}
        'null': {type: boolean, x-const: true, description: only if the value is null}
        value_b64: {type: [string, 'null']}
        key: {type: [string, 'null']}
        key_b64: {type: [string, 'null']}
        ts_ms: {type: integer, format: int64}
        deliver_at_ms: {type: integer, format: int64, description: 'for a delayed message, when queue groups start handing it out'}
        headers: {type: object, additionalProperties: {type: string}, description: 'a value that is not UTF-8 comes in base64, with _b64 appended to its name'}
        header_pairs: {type: array, items: {type: array, items: {type: string}}, description: 'every header as its name and its value in base64; only if there are over 32, or a name is empty, repeated or ends in _b64'}
    History:
      type: string
      maxLength: 64
      description: Opaque. It names the log in which a position was reached. Keep it with the position, and send both back. It is missing until something was written.
    Resets:
      type: array
      description: where a reader does not go on as it would have
      items:
        type: object
        required: [topic, partition, reason, from, to]
        properties:
          topic: {type: string}
          partition: {type: integer, format: int64}
          reason:
            enum: [restored, recreated, deleted, repaired]
            description: '`restored`: the log went back to `to`. `recreated`: the position is of another topic, or of a restore that a second one has undone. `deleted`, `repaired`: the messages in between are gone'
          from: {type: integer, format: int64, description: where the reader was}
          to: {type: integer, format: int64, description: where it goes on}
    TopicPage:
      type: object
      required: [messages, count, next_offsets, cursor, truncated]
      properties:
        messages:
          type: array
          items: {$ref: '#/components/schemas/Message'}
        count: {type: integer, format: int64}
        next_offsets: {type: object, additionalProperties: {type: integer, format: int64}, description: 'the next offset to read, by partition'}
        cursor: {type: string, description: 'the same, for the next request'}
        truncated: {type: boolean, description: more messages are available}
        history: {$ref: '#/components/schemas/History'}
        resets: {$ref: '#/components/schemas/Resets'}
        role: {const: follower, description: a follower served this response}
    Page:
      type: object
      required: [messages, count, next_offset, committed_offset, truncated]
      properties:
        messages:
          type: array
          items: {$ref: '#/components/schemas/Message'}
        count: {type: integer, format: int64}
        next_offset: {type: integer, format: int64, description: the offset after the last message in this response}
        committed_offset: {type: [integer, 'null'], format: int64, description: "the group's offset; if it has none, 0, or null with `AYDER_COMMIT_IS=last`"}
        truncated: {type: boolean, description: more messages are available}
        history: {$ref: '#/components/schemas/History'}
        resets: {$ref: '#/components/schemas/Resets'}
        role: {const: follower, description: a follower served this response}
    RegistrySchema:
      type: object
      required: [schema]
      properties:
        schema: {type: string, description: 'an Avro schema, a JSON Schema, a .proto file, or a FileDescriptorProto in base64'}
        schemaType: {enum: [AVRO, JSON, PROTOBUF], description: Avro if absent}
        references: {type: array, items: {type: object, properties: {name: {type: string}, subject: {type: string}, version: {type: integer, format: int64}}}}
        subject: {type: string, description: in responses}
        version: {type: integer, format: int64, description: in responses}
        id: {type: integer, format: int64, description: in responses}
    Error:
      type: object
      required: [ok, error, message, docs]
      properties:
        ok: {type: boolean, x-const: false}
        error:
          enum:
            - bad_parameter
            - bad_namespace
            - unknown_key
            - cas_mismatch
            - not_an_integer
            - overflow
            - position_mismatch
            - unknown_parameter
            - repeated_parameter
            - bad_path
            - bad_json
            - unknown_field
            - bad_query
            - bad_schema
            - unknown_schema
            - schema_limit
            - not_registered
            - incompatible_schema
            - registry_refusal
            - truncated_result
            - bad_pipeline
            - unknown_pipeline
            - unknown_schedule
            - schedule_busy
            - unknown_link
            - pipeline_exists
            - pipeline_conflict
            - pipeline_limit
            - limit_reached
            - link_conflict
            - topic_closed
            - move_conflict
            - output_too_large
            - bad_ndjson
            - empty_ndjson
            - missing_topic
            - bad_topic
            - bad_partitions
            - bad_compaction
            - bad_definition
            - bad_page
            - link_cycle
            - key_required
            - compaction_conflict
            - bad_group
            - bad_key
            - bad_message_header
            - bad_member
            - bad_member_id
            - unknown_group
            - unknown_member
            - fenced
            - page_unknown
            - uncertain
            - diverged
            - group_active
            - unauthorized
            - forbidden
            - not_found
            - unknown_topic
            - unknown_partition
            - unknown_node
            - method_not_allowed
            - request_abandoned
            - request_timeout
            - redirect_to_leader
            - topic_exists
            - stale_token
            - stale_receipt
            - bad_receipt
            - unknown_queue
            - unknown_push
            - unknown_job
            - fewer_partitions
            - not_clustered
            - node_conflict
            - offset_gone
            - cursor_gone
            - bad_cursor
            - file_gone
            - bad_stream
            - bad_stream_header
            - bad_stream_body
            - bad_stream_offset
            - bad_epoch
            - stale_epoch
            - unknown_stream
            - stream_conflict
            - stream_closed
            - sequence_gap
            - stream_gone
            - bad_cloudevent
            - unsupported_media_type
            - unexpected_offset
            - body_too_large
            - offset_out_of_range
            - unknown_batch
            - unsupported_encoding
            - precondition_failed
            - rate_limited
            - bad_gzip
            - needs_sealed
            - named_twice
            - too_many_operations
            - needs_tls
            - storage_failed
            - storage_damaged
            - internal
            - overloaded
            - starting
            - no_leader
            - node_removed
            - leader_without_tls
            - stream_ended
            - leadership_lost
            - change_failed
            - erase_unfinished
            - tier_conflict
            - tier_unavailable
            - not_upgraded
            - out_of_order
            - redirect_to_cluster
            - two_clusters
            - unknown_cluster
            - routes_differ
            - cluster_unreachable
            - commit_timeout
            - disk_full
            - memory_full
            - bad_request_line
            - bad_method
            - method_too_long
            - bad_target
            - uri_too_long
            - unsupported_version
            - bad_line_end
            - bad_header
            - repeated_header
            - headers_too_large
            - too_many_headers
            - bad_host
            - bad_content_length
            - unsupported_transfer_encoding
            - bad_transfer_encoding
            - bad_framing
            - expectation_failed
            - bad_chunk
            - bad_trailer
            - trailers_too_large
            - bad_escape
        message: {type: string}
        truncated_by: {type: string, description: 'with `truncated_result`: the limit that has cut the result'}
        docs: {type: string}
        error_code: {type: integer, format: int64, description: "below `/registry`: the number that Confluent's clients know"}
        earliest_offset: {type: integer, format: int64, description: with 410 and 416}
        line: {type: integer, format: int64, description: 'of a mistake in SQL, from 1'}
        column: {type: integer, format: int64, description: 'in that line, in characters from 1'}
        attribute: {type: string, description: 'with `bad_cloudevent`: the invalid attribute'}
        index: {type: integer, format: int64, description: "with `bad_cloudevent`: the event's position in the batch. Of an atomic request: that of the operation"}
        earliest_cursor: {type: string, description: 'with `cursor_gone`, unless the cursor is from another topic'}
        resets: {$ref: '#/components/schemas/Resets', description: 'with `diverged`, and with `fenced` and `cursor_gone` if the position is the reason'}
        next_offset: {type: integer, format: int64, description: 'with 410, 412 and 416'}
        position: {type: string, description: 'with 409 `position_mismatch`: where the writer is; empty if it is new'}
        current: {type: integer, format: int64, description: "with 409 `cas_mismatch` and 412 `precondition_failed`: the key's cas, or 0 if it does not exist"}
        leader: {type: string, description: 'with 307: host:port'}
        leader_url: {type: string, description: 'with 307: the same with its scheme'}
        committed: {type: boolean, x-const: true, description: 'with 504 for `sync-all`: a majority has the write'}
        stale: {type: array, items: {type: string}, description: 'with `stale_receipt`: the receipts that came too late'}
        count: {type: integer, format: int64, description: 'with `stale_receipt`: how many others took effect'}
        uncertain: {type: boolean, x-const: true, description: 'with any code: a part of the batch may have been stored'}
        rejoin: {type: boolean, x-const: true, description: 'with `unknown_member`: join again'}
        acked_nodes: {type: integer, format: int64, description: 'with 504 for `sync-all`: how many voters have the write'}
    Operation:
      type: object
      description: has exactly one member
      additionalProperties: false
      properties:
        produce:
          type: object
          additionalProperties: false
          required: [topic]
          properties:
            topic: {$ref: '#/components/schemas/Name'}
            partition: {type: integer, format: int64, minimum: 0, description: by default that of the key}
            value: {description: 'a string is stored as its text, any other JSON as it is'}
            value_b64: {type: string, contentEncoding: base64}
            'null': {type: boolean, description: the message has no value}
            key: {type: string}
            key_b64: {type: string, contentEncoding: base64}
            headers: {type: object, additionalProperties: {type: string}}
            header_pairs: {type: array, items: {type: array, items: {type: string}}, description: names with values in base64}
            ts_ms: {type: integer, format: int64, minimum: 0}
            delay_ms: {type: integer, format: int64}
            deliver_at_ms: {type: integer, format: int64, minimum: 0}
            expected_offset: {type: integer, format: int64, minimum: 0, description: the offset that the message must get}
            writer: {$ref: '#/components/schemas/Name', description: 'must be at `from`, and moves to `to`. Needs `partition`'}
            from: {type: string, maxLength: 256}
            to: {type: string, minLength: 1, maxLength: 256}
        put:
          type: object
          additionalProperties: false
          required: [namespace]
          properties:
            namespace: {$ref: '#/components/schemas/Name'}
            key: {type: string}
            key_b64: {type: string, contentEncoding: base64}
            cas: {type: integer, format: int64, minimum: 0, description: 'the key must have it; 0: it must not exist'}
            history: {$ref: '#/components/schemas/KeyHistory'}
            value: {description: 'a string is stored as its text, any other JSON as it is'}
            value_b64: {type: string, contentEncoding: base64}
            ttl_ms: {type: integer, format: int64, minimum: 0}
        delete:
          type: object
          additionalProperties: false
          required: [namespace]
          properties:
            namespace: {$ref: '#/components/schemas/Name'}
            key: {type: string}
            key_b64: {type: string, contentEncoding: base64}
            cas: {type: integer, format: int64, minimum: 0, description: 'the key must have it; 0: it must not exist'}
            history: {$ref: '#/components/schemas/KeyHistory'}
        check:
          type: object
          additionalProperties: false
          required: [namespace, cas]
          properties:
            namespace: {$ref: '#/components/schemas/Name'}
            key: {type: string}
            key_b64: {type: string, contentEncoding: base64}
            cas: {type: integer, format: int64, minimum: 0, description: 'the key must have it; 0: it must not exist'}
            history: {$ref: '#/components/schemas/KeyHistory'}
        commit:
          type: object
          additionalProperties: false
          required: [topic, group, partition, offset]
          properties:
            topic: {$ref: '#/components/schemas/Name'}
            group: {$ref: '#/components/schemas/GroupName'}
            partition: {type: integer, format: int64, minimum: 0}
            offset: {type: integer, format: int64, minimum: 0, description: 'the next one to read. With `AYDER_COMMIT_IS=last` the last one processed, unless the request has `Ayder-Compat: off` and `AYDER_ATOMIC_COMMIT_IS_LAST` is off'}
            history: {$ref: '#/components/schemas/History'}
            member: {$ref: '#/components/schemas/Name', description: must own the partition in `generation`}
            generation: {type: integer, format: int64, minimum: 0}
        ack:
          type: object
          additionalProperties: false
          required: [topic, group, receipt]
          properties:
            topic: {$ref: '#/components/schemas/Name'}
            group: {$ref: '#/components/schemas/Name'}
            receipt: {type: string}
    AtomicOutcome:
      type: object
      required: [ok, durable, batch_id]
      properties:
        ok: {type: boolean, x-const: true}
        durable: {type: boolean, x-const: true}
        batch_id: {type: integer, format: int64, description: 'of a duplicate, that of the first attempt; 0 if there was nothing to write'}
        history: {$ref: '#/components/schemas/KeyHistory'}
        duplicate: {type: boolean, description: with an idempotency key}
        results:
          type: array
          description: one for each operation, unless the request is a duplicate
          items:
            type: object
            properties:
              partition: {type: integer, format: int64, description: of a produce}
              offset: {type: integer, format: int64, description: of a produce}
              cas: {type: integer, format: int64, description: 'of a put, and of a delete that has deleted'}
              deleted: {type: boolean, description: of a delete}
    Member:
      type: object
      additionalProperties: false
      required: [node_id]
      properties:
        node_id: {type: string, minLength: 1, maxLength: 128}
        advertise_addr: {type: string, description: 'host:port of its raft listener; required to add'}
        http_addr: {type: string, description: 'host:port for clients, or a URL with them; if omitted, the node reports it itself'}
        https_addr: {type: string, description: 'the same for clients that speak TLS'}
        priority: {type: integer, format: int64, description: the healthy node with the highest priority leads}
    MemberChanged:
      type: object
      properties:
        ok: {type: boolean, x-const: true}
        node_id: {type: string}
        voter: {type: boolean}
        removed: {type: boolean, x-const: true}
    Membership:
      type: object
      properties:
        ok: {type: boolean, x-const: true}
        node_id: {type: string, description: the responding node}
        leader: {type: string, description: empty if there is none}
        term: {type: integer, format: int64}
        nodes: {type: array, items: {$ref: '#/components/schemas/Peer'}}
        count: {type: integer, format: int64}
    Peer:
      type: object
      properties:
        node_id: {type: string}
        raft_addr: {type: string}
        http_addr: {type: string, description: empty if not known}
        https_addr: {type: string, description: 'empty: it serves no TLS, or that is not known'}
        priority: {type: integer, format: int64}
        voter: {type: boolean}
        self: {type: boolean}
        leader: {type: boolean}
        connected: {type: boolean}
        match_index: {type: integer, format: int64}
        lag: {type: integer, format: int64, description: entries}
        progress_known: {type: boolean, description: '`match_index` and `lag` are valid: the leader knows them for all nodes, a follower only for itself'}
        too_old: {type: string, description: 'present if this node refuses that one for its release; it names the release to install'}
        last_contact_ms: {type: [integer, 'null'], format: int64, description: 'null: never'}
    ClusterStatus:
      type: object
      properties:
        ok: {type: boolean, x-const: true}
        node_id: {type: string}
        cluster_id: {type: string, description: absent until the node has founded or joined a cluster}
        cluster_version: {type: string, description: 'the version of the node protocol that all members speak, such as `1.14`. A node that speaks less is refused'}
        role: {enum: [leader, follower, candidate, learner]}
        role_code: {type: integer, format: int64, minimum: 0, maximum: 3}
        term: {type: integer, format: int64}
        fresh_quorum: {type: boolean}
        leader: {type: [object, 'null'], properties: {node_id: {type: string}, http_addr: {type: string}, https_addr: {type: string}}}
        commit_index: {type: integer, format: int64}
        applied_index: {type: integer, format: int64}
        last_index: {type: integer, format: int64}
        lag: {type: integer, format: int64, description: committed entries that this node has not applied yet}
        caught_up: {type: boolean}
        age_ms: {type: integer, format: int64, description: since this node last had all that was committed; absent if it has not since its start}
        lost_index: {type: integer, format: int64, description: 'after damage, the index up to which the node must fetch entries again; otherwise 0'}
        write_concern: {type: integer, format: int64}
        peers: {type: array, items: {$ref: '#/components/schemas/Peer'}}
        leader_changes:
          type: array
          description: 'the last 16 leaders that this node has seen since it started, newest first; absent on a single node'
          items:
            type: object
            required: [at_ms, term, leader, previous, gap_ms]
            properties:
              at_ms: {type: integer, format: int64}
              term: {type: integer, format: int64}
              leader: {type: string}
              previous: {type: [string, 'null'], description: 'null: the first that it has seen'}
              gap_ms: {type: [integer, 'null'], format: int64, description: 'the time from its last contact with the previous leader until it learned of this one, to within 100 ms'}
        version: {type: string, description: of the program}
        advertise_addr: {type: string, description: the Raft address in this node's own settings; empty on a single node}
        disk_free_bytes: {type: integer, format: int64, description: for the data directory's file system; 0 if unknown}
        disk_size_bytes: {type: integer, format: int64}
        disk_full: {type: boolean, description: 'there is no space for another segment, so writes get 507 `disk_full`'}
        damaged_segments: {type: integer, format: int64, description: segments of its log that are known to be damaged}
        clock_ms: {type: integer, format: int64, description: "this machine's clock, in Unix milliseconds"}
        clock_correction_ms: {type: integer, format: int64, description: 'what this node adds to its clock when it leads, because most nodes report a different time'}
