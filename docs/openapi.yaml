openapi: 3.1.0
info:
  title: Ayder
  version: "1"
  summary: An HTTP-native durable event log
  description: |
    Every answer carries `Server-Timing` (unless switched off). Errors have the shape of
    `#/components/schemas/Error`; the codes are listed there and explained at `/docs/errors`.
    64-bit values are JSON integers. Unknown query parameters and unknown JSON fields are a 400
    that names them. `HEAD` works wherever `GET` does, `OPTIONS` everywhere, `QUERY` for queries and joins. A request that breaks
    HTTP's framing or limits is answered 400, 408, 413, 414, 431, 501 or 505 and the connection is closed.

    A token whose limits are used up is answered 429 with `Retry-After`. With `--cors-origin` web pages of those origins may call,
    with any request header. JSON answers end with a newline. A doubled or trailing slash is ignored, except in keys and where a name belongs.
  license: {name: MIT, identifier: MIT}
servers:
  - url: http://127.0.0.1:1109
security:
  - bearer: []
  - basic: []
paths:
  /broker/topics/{topic}/produce:
    post:
      summary: Append one message, the body's raw bytes
      description: |
        Request headers `X-Ayder-H-Name` become the message's headers, each once. A topic that does not exist is
        created with the defaults unless the server runs with `--auto-create=false`.

        A rocket topic's message is in memory only, on the leader, and is answered at once: `batch_id` 0, `sealed`, `durable` and `synced`
        false. `idempotency_key`, and a `concern` other than `async`, are refused there (400 `needs_sealed`). A restart or a change of leaders
        loses the messages; their offsets are never given again (the next ones begin at a multiple of 2^32), and consumers get 410.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/partition'
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/idempotency_key'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/ts_ms'
        - $ref: '#/components/parameters/concern'
        - $ref: '#/components/parameters/expected_offset'
        - $ref: '#/components/parameters/keep_headers'
        - $ref: '#/components/parameters/durable'
        - $ref: '#/components/parameters/delay_ms'
        - $ref: '#/components/parameters/deliver_at_ms'
      requestBody: {description: 'may be compressed, `Content-Encoding: gzip`', required: false, content: {application/octet-stream: {}}}
      responses:
        '200': {description: Appended, content: {application/json: {schema: {$ref: '#/components/schemas/Produced'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/produce-ndjson:
    post:
      summary: Append every line of the body as one message, all or none, to one partition
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/partition'
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/idempotency_key'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/ts_ms'
        - $ref: '#/components/parameters/concern'
        - $ref: '#/components/parameters/expected_offset'
        - $ref: '#/components/parameters/keep_headers'
        - $ref: '#/components/parameters/durable'
        - $ref: '#/components/parameters/delay_ms'
        - $ref: '#/components/parameters/deliver_at_ms'
        - name: envelope
          in: query
          description: each line is `{"value"|"value_b64", "key"|"key_b64", "headers", "ts_ms", "delay_ms"|"deliver_at_ms"}`; a JSON string value is stored as its text, any other value as its JSON. What a line lacks (key, headers, ts_ms) is taken from the request. Text and base64 may both be given if they agree. A header `NAME_b64` whose bytes are not UTF-8 is stored as `NAME`. Consumed messages and the lines of `kcat -J` are accepted, and their topic, partition and offset ignored
          schema: {type: boolean, default: false}
      requestBody: {description: 'one JSON value a line, in UTF-8; may be compressed, `Content-Encoding: gzip`', required: true, content: {application/x-ndjson: {}}}
      responses:
        '200': {description: Appended, content: {application/json: {schema: {$ref: '#/components/schemas/ProducedMany'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/consume/{topic}/{group}:
    get:
      summary: A page of all partitions' messages, with one cursor
      description: |
        Partitions are merged by `ts_ms`. Each keeps its own order, even where its times do not rise, and a later page may have
        older messages. The call joins no group and commits nothing. It gives pages only, no streams.

        A cursor holds on every node, after restarts, and when the topic grows. 410 `cursor_gone`: it is of another topic, or a
        partition no longer has its place. In the second case `earliest_cursor` goes on at the floor of such partitions, and keeps
        the place in all others. In a cluster the call is as consistent as the read of one partition.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: group, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
        - {name: cursor, in: query, description: 'of the page before; it overrides `offset` and `from_ts_ms`', schema: {type: string}}
        - {name: offset, in: query, description: "`0` and `-1` are `earliest`; omitted, the group's committed offsets, else the floors", schema: {enum: [earliest, latest, '0', '-1']}}
        - {name: from_ts_ms, in: query, description: begin each partition with its first message whose ts_ms is at least this, schema: {type: integer, minimum: 0}}
        - {name: limit, in: query, description: a page has at most 1000, schema: {type: integer, minimum: 1, default: 100}}
        - {name: max_bytes, in: query, description: 'largest size of `messages`; one is always given, however large', schema: {type: integer, minimum: 1, maximum: 16777216, default: 1048576}}
        - {name: encoding, in: query, description: values and keys as base64, schema: {enum: [b64]}}
        - {name: wait_ms, in: query, description: 'if no partition has a message yet, wait so long for one', schema: {type: integer, minimum: 0, maximum: 30000, default: 0}}
        - $ref: '#/components/parameters/linearizable_timeout_ms'
        - $ref: '#/components/parameters/read_timeout_ms'
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {description: A page, content: {application/json: {schema: {$ref: '#/components/schemas/TopicPage'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/consume/{topic}/{group}/{partition}:
    get:
      summary: A partition's durable messages, as one page or as a stream
      description: |
        On a cluster's leader linearizable: every write that was answered before the request came is visible. Another node shows
        what it has, committed but perhaps not all, and says `"role":"follower"`. Of a rocket topic it has nothing, and asks the leader.

        `Accept: text/event-stream` asks for server-sent events (`id` is the offset, `data` the message as in a page; a comment
        every 15 s in which nothing else is sent), `Accept: application/x-ndjson` for one message per line. Both go on until the
        client goes, `limit` messages were sent, the server stops, its token does not allow it any more, or, with `consistency=leader`, this node leads
        no more. A stream that cannot go on ends with an `event: error`, or a line, that has the error's JSON: `offset_gone` for a reader that
        retention has overtaken. `wait_ms` and `max_bytes` are for pages. A client that closes its sending side has gone,
        for streams and waiting requests.

        Each event is followed by an id without data, like `id:7-0-3`. It is no event, but what an `EventSource` resumes with:
        unlike an offset it tells the topic from an earlier one of the same name. A stream also begins with one, unless it first
        searches for `from_ts_ms`. If the place of a `Last-Event-ID` is not in the log, events go on at the floor after an
        `event: reset`, whose `reason` is `deleted` or `restored`; lines are refused. A follower waits for an offset above its end.
        While a leader is needed and there is none, resuming events gives an empty stream instead of 503.

        A quiet stream of lines gets a space every 15 s, which becomes part of the next line. If the server ends the stream after
        a space, that line is the error `stream_ended`.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: group, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
        - {name: partition, in: path, required: true, schema: {type: integer, minimum: 0}}
        - name: offset
          in: query
          description: inclusive; -1 is `earliest`; omitted, the group's committed offset, else the floor
          schema: {oneOf: [{type: integer, minimum: -1}, {enum: [earliest, latest]}]}
        - {name: limit, in: query, description: a page has at most 1000; a stream without it does not end, schema: {type: integer, minimum: 1, default: 100}}
        - {name: max_bytes, in: query, description: 'largest size of the answer; one message is always given, however large', schema: {type: integer, minimum: 1, maximum: 16777216, default: 1048576}}
        - $ref: '#/components/parameters/linearizable_timeout_ms'
        - $ref: '#/components/parameters/read_timeout_ms'
        - {name: encoding, in: query, description: values and keys as base64, schema: {enum: [b64]}}
        - {name: from_ts_ms, in: query, description: 'begin with the first message, in the order of offsets, whose ts_ms is at least this; later ones may be older. Searched from offset on; without one from the floor', schema: {type: integer, minimum: 0}}
        - {name: wait_ms, in: query, description: 'if there is no message yet, wait so long for one; then the page is empty', schema: {type: integer, minimum: 0, maximum: 30000, default: 0}}
        - $ref: '#/components/parameters/consistency'
        - {name: Last-Event-ID, in: header, description: 'of a stream: the last id that came, or an offset; go on behind it, whatever the query says. An id of a deleted topic of this name begins at the floor', schema: {type: string}}
      responses:
        '200':
          description: A page or a stream
          content:
            application/json: {schema: {$ref: '#/components/schemas/Page'}}
            text/event-stream: {schema: {type: string}}
            application/x-ndjson: {schema: {type: string}}
        '304': {description: 'The page is the one that `If-None-Match` names by its `ETag`, which every page with messages has'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/query:
    post:
      summary: Filter, aggregate and project stored messages
      description: |
        Reads the messages that are visible when the request comes, from disk where they are old, and evaluates them in the
        background. Messages that do not decode are counted in `skipped`. It stops at `limit` messages, at `emit_rows` rows if nothing is measured,
        at 64 MiB of groups, at 16 MiB of output, and when its time is up; `truncated` then tells that a message was not looked at,
        `truncated_by` why, and `next_offset` (over all partitions `next_offsets`, which go into `source.offsets` as they are) where to go on.
        Partitions are read in turns, in the same order whenever the same is asked.

        A few bytes may stand for very much. So a message counts as not decoding if what is asked of it is, as JSON, longer than 1 MiB and 1024 times the message together
        (of the latter 16 MiB count, or eight times the message if that is more). So does a text in Avro's JSON that lacks fields, if their defaults could be over 8,388,608 values.
        A row or aggregates that no answer has room for are 422 `output_too_large`. Fields, with their other names (`field_aliases`), are at most 10,000.

        Values of two kinds are not equal and have no order; `null` is a value that only `eq`, `ne`, `in` and `contains` know. Two strings that are times
        compare as times. The `ts_field`, `time_fields`, and the timestamps of Avro and Protobuf also compare with Unix milliseconds. A time is
        RFC 3339, or a form such as `2024-03-10`, `2024-03-10 08:00:00` or `2024-03-10T08:00+0100`; without a zone it is UTC.
        A field is a path such as `user.name` or `items[0].sku`; `log.level` also finds a member that has the dot in its name.
        Groups are by value, so 1 and 1.0 are one, and so are objects that differ only in spacing or in the order of their members; a field that is
        missing groups as `null`. Windows are [start, end), aligned to 1970; two messages less than `gap_ms` apart are in one session, and
        `window_end_ms` of a session is `gap_ms` behind its last. A match without a usable time is `skipped` where windows are measured. Without
        `group_by` and `window` there is one group, also of no messages.

        Without `partition` all of the topic's are read. Reading begins at `offset`, else at what the group has committed, else at
        the floor. Numbers keep all their digits. Sums of integers and decimals are exact up to 38 digits before the point and 18 after it, and
        64-bit floats beyond that. A measure other than `count` is `null` if it found no value to use. A missing field matches nothing but
        `exists: false`. On a cluster's leader linearizable; another node reads what it has and says `"role":"follower"`.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/query_timeout_ms'
        - $ref: '#/components/parameters/consistency'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Query'}}}}
      responses:
        '200':
          description: What was found
          content:
            application/json: {schema: {$ref: '#/components/schemas/QueryResult'}}
            application/x-ndjson: {schema: {$ref: '#/components/schemas/Progress'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/search:
    post:
      summary: Find whole messages, the newest or the oldest first
      description: |
        Merges the partitions by time; each keeps its own order. The answer has every match between its `from_offsets` and `to_offsets`.
        For the page of older messages send its `from_offsets` as `to_offsets`; for newer ones send its `to_offsets` as `from_offsets`,
        with the order `oldest`. It stops at `limit` matches, at 16 MiB of output, and when its time is up.

        A message that does not decode has no fields, but is still found by its key, its headers and its text. Without `decode`, a message
        with Confluent's header is decoded by the schema that is registered under its id, and any other as JSON.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/query_timeout_ms'
        - $ref: '#/components/parameters/consistency'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [topic]
              properties:
                topic: {$ref: '#/components/schemas/Name'}
                partition: {type: integer, minimum: 0, description: 'omitted: all'}
                order: {enum: [newest, oldest], default: newest}
                from_offsets: {type: object, additionalProperties: {type: integer}, description: 'by partition, the lowest offset that is searched; one outside the partition stands for the nearest'}
                to_offsets: {type: object, additionalProperties: {type: integer}, description: 'by partition, the first offset above those that are searched'}
                filter: {type: array, items: {$ref: '#/components/schemas/Condition'}}
                decode: {$ref: '#/components/schemas/Decode'}
                limit: {type: integer, minimum: 1, maximum: 1000, default: 50}
                value_bytes: {type: integer, minimum: 1, maximum: 67108864, description: 'longer values are cut; omitted: 64 MiB'}
      responses:
        '200':
          description: What was found
          content:
            application/json:
              schema:
                type: object
                required: [ok, messages, count, topic_id, from_offsets, to_offsets, older, newer, scanned, truncated, limits]
                properties:
                  ok: {const: true}
                  messages:
                    type: array
                    items:
                      type: object
                      required: [offset, partition, ts_ms, size]
                      properties:
                        offset: {type: integer}
                        partition: {type: integer}
                        ts_ms: {type: integer}
                        key: {type: [string, 'null']}
                        key_b64: {type: string}
                        value: {type: [string, 'null']}
                        value_b64: {type: string}
                        headers: {type: object, additionalProperties: {type: string}}
                        size: {type: integer, description: bytes of the whole value}
                        cut: {const: true, description: 'the value is longer than `value_bytes`, or `decoded` would be longer than that or 16 MiB and is left out'}
                        decoded: {type: string, description: 'the value as JSON text; with `decode`, or if it has Confluent''s header'}
                        decode_error: {type: string, description: why it does not decode}
                  count: {type: integer}
                  topic_id: {type: integer, description: 'another one means that the topic was made anew, and its offsets too'}
                  from_offsets: {type: object, additionalProperties: {type: integer}}
                  to_offsets: {type: object, additionalProperties: {type: integer}}
                  older: {type: integer, description: 'messages below `from_offsets`, matching or not'}
                  newer: {type: integer, description: 'messages from `to_offsets` on, matching or not'}
                  scanned: {type: integer}
                  truncated: {type: boolean, description: not all that was asked for has been searched}
                  truncated_by: {enum: [limit, output, time]}
                  limits: {$ref: '#/components/schemas/QueryLimits'}
                  role: {const: follower, description: this node does not lead}
            application/x-ndjson: {schema: {$ref: '#/components/schemas/Progress'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/join:
    post:
      summary: Join the messages of two streams
      description: |
        A pair joins when its keys are equal (1 and 1.0 are; null joins nothing) and its times, those of the log or of `ts_field`, differ by at most
        `window.size_ms`. The side that lags is read next, so memory is bounded by the window. No message is dropped: where
        one is further out of order than `allowed_lateness_ms`, the join starts over and remembers more. With
        `dedupe_once` each message is in one row of an answer at most, with its nearest match.

        Reading begins and ends as with `/broker/query`; partitions are merged by event time. An answer is the join of the
        messages before `next_offsets`. A join that goes on from `resume_offsets` misses no pair of stored messages within
        the allowed lateness; `resume` says whether it repeats rows. Inner, left and right joins without `dedupe_once` are
        cut between two messages of the left side (the right side of a right join), so a page may have fewer rows than `max_rows`.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/query_timeout_ms'
        - $ref: '#/components/parameters/consistency'
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Join'}}}}
      responses:
        '200':
          description: What was found
          content:
            application/json: {schema: {$ref: '#/components/schemas/JoinResult'}}
            application/x-ndjson: {schema: {$ref: '#/components/schemas/Progress'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/schemas:
    post:
      summary: Register a schema, which is replicated and never changes
      description: The same schema has the same id, however often it is registered. What does not compile is 400 `bad_schema`. A schema has at most 256 KiB, and there are at most 10,000. The defaults of an Avro schema, with all that `{}` stands for, have at most 1,048,576 values and as many bytes.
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
                schema_text: {type: string, description: 'an Avro schema, or a .proto file'}
                descriptor_set_b64: {type: string, contentEncoding: base64, description: 'a FileDescriptorSet, instead of a .proto file'}
                message: {type: string, description: 'the Protobuf message that is meant, where there are several'}
      responses:
        '200': {description: It has an id already, content: {application/json: {schema: {$ref: '#/components/schemas/SchemaID'}}}}
        '201': {description: Registered, content: {application/json: {schema: {$ref: '#/components/schemas/SchemaID'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      summary: List the schemas, by rising ids
      x-role: read
      parameters:
        - $ref: '#/components/parameters/consistency'
      responses:
        '200':
          description: All schemas, without their texts
          content:
            application/json:
              schema:
                type: object
                required: [ok, schemas, count]
                properties:
                  ok: {const: true}
                  schemas:
                    type: array
                    items:
                      type: object
                      required: [id, type]
                      properties: {id: {type: integer}, type: {enum: [avro, proto]}, message: {type: string}}
                  count: {type: integer}
                  role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/schemas/{schema}:
    get:
      summary: Show a schema
      x-role: read
      parameters:
        - {name: schema, in: path, required: true, description: its id, schema: {type: integer, minimum: 1}}
        - $ref: '#/components/parameters/consistency'
      responses:
        '200':
          description: The schema as it was registered
          content:
            application/json:
              schema:
                type: object
                required: [ok, id, type]
                properties:
                  ok: {const: true}
                  id: {type: integer}
                  type: {enum: [avro, proto]}
                  message: {type: string}
                  schema_text: {type: string}
                  descriptor_set_b64: {type: string, contentEncoding: base64}
                  role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/pipelines:
    post:
      summary: Begin a query or join that runs continuously and writes its rows into a topic
      description: |
        Each row is written once, whatever is killed or fails over in between: it is in one batch with the position of what was read for it. Rows are messages of one
        partition; their key is the group's `key`, the join's key, or without groups that of the message (none if it is longer than 64 KiB), their time the end of
        the window less a millisecond, or the message's. A window's rows are written when the watermark, the event time of the slowest partition that is not idle less `allowed_lateness_ms`,
        has passed its end; what comes later is dropped. Messages that do not decode are passed over.

        Reading begins where that of `/broker/query` would; `limit`, `emit_rows` and `max_rows` have no meaning here. A query with measures needs a window. Partitions are read in the
        order of event time. Topics are sealed ones, and are meant by their identity: when one of them is deleted the pipeline has failed. `into` is
        created if need be. The token needs the roles read and write besides.

        What a pipeline remembers is at most 4 MiB whenever it is put away, which is now and then, and its open windows take at most 256 MiB of memory in between; a row, and the rows that one message makes in a join, are at most 8 MiB. Else it has failed. The same name with the same text again is 200, with another
        one 409 `pipeline_exists`. If one of its topics was deleted, the same text replaces it by a new pipeline: 201.
        A pipeline whose rows would come back to it through other pipelines is 400 `bad_query`.
      x-role: read+write+admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [name, into]
              oneOf: [{required: [query]}, {required: [join]}]
              properties:
                name: {$ref: '#/components/schemas/Name'}
                query: {$ref: '#/components/schemas/Query'}
                join: {$ref: '#/components/schemas/Join'}
                into: {$ref: '#/components/schemas/Name'}
                into_partition: {type: integer, minimum: 0, default: 0}
      responses:
        '200': {description: It was there already, content: {application/json: {schema: {$ref: '#/components/schemas/PipelineMade'}}}}
        '201': {description: Created, content: {application/json: {schema: {$ref: '#/components/schemas/PipelineMade'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      summary: List the pipelines whose topics the token reaches
      x-role: read
      parameters:
        - $ref: '#/components/parameters/consistency'
      responses:
        '200':
          description: By name. A node that does not lead runs none, and calls all of them waiting
          content:
            application/json:
              schema:
                type: object
                required: [ok, pipelines, count]
                properties:
                  ok: {const: true}
                  pipelines: {type: array, items: {$ref: '#/components/schemas/Pipeline'}}
                  count: {type: integer}
                  role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/pipelines/{pipeline}:
    get:
      summary: What a pipeline does, and how far it has come
      x-role: read
      parameters:
        - {name: pipeline, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
        - $ref: '#/components/parameters/consistency'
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
                      ok: {const: true}
                      state_bytes: {type: integer, description: what it remembered when it was last logged}
                      positions:
                        type: array
                        items:
                          type: object
                          required: [side, topic, partition, offset, end]
                          properties:
                            side: {enum: [source, left, right]}
                            topic: {type: string}
                            partition: {type: integer}
                            offset: {type: integer, description: the next one to read}
                            end: {type: integer, description: of what can be read}
                      spec:
                        type: object
                        required: [into, into_partition]
                        properties: {into: {type: string}, into_partition: {type: integer}, query: {type: object, additionalProperties: true}, join: {type: object, additionalProperties: true}}
                      role: {const: follower}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      summary: End a pipeline; what it has written stays
      x-role: admin
      parameters:
        - {name: pipeline, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
      responses:
        '200':
          description: It has ended
          content:
            application/json:
              schema:
                type: object
                required: [ok, name, deleted]
                properties: {ok: {const: true}, name: {type: string}, deleted: {const: true}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues:
    get:
      summary: List the queue groups, by topic and name
      x-role: read
      parameters:
        - {name: limit, in: query, schema: {type: integer, minimum: 1, default: 1000}}
        - {name: after, in: query, description: '`topic/group` of the last one that was listed', schema: {type: string}}
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {description: The groups, content: {application/json: {schema: {type: object, required: [ok, queues, count, truncated], properties: {ok: {const: true}, queues: {type: array, items: {$ref: '#/components/schemas/Queue'}}, count: {type: integer}, truncated: {type: boolean}, role: {const: follower}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}:
    get:
      summary: Where the messages of a queue group are
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {description: The group, content: {application/json: {schema: {allOf: [{$ref: '#/components/schemas/Queue'}, {type: object, required: [ok], properties: {ok: {const: true}, role: {const: follower}}}]}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    put:
      summary: Create a queue group, or change those of its settings that the body names
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
      requestBody: {required: false, content: {application/json: {schema: {allOf: [{$ref: '#/components/schemas/QueueSettings'}, {type: object, properties: {start: {enum: [earliest, latest], default: earliest, description: where a new group begins}}}]}}}}
      responses:
        '200': {description: It was there, content: {application/json: {schema: {$ref: '#/components/schemas/QueueSet'}}}}
        '201': {description: Created, content: {application/json: {schema: {$ref: '#/components/schemas/QueueSet'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      summary: Forget a queue group; its topic and its dead letters stay
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
      responses:
        '200': {description: Deleted, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/take:
    post:
      summary: Lease messages of a queue group
      description: |
        A group that does not exist is created with the default settings, at the oldest message; that needs the role `write` too.
        The answer comes when the leases are durable. A message that is not settled before its lease ends is handed out again.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
        - {name: limit, in: query, description: 'messages; more than 1000 counts as 1000', schema: {type: integer, minimum: 1, default: 1}}
        - {name: ack, in: query, description: 'a receipt to acknowledge first, in the same commit; if it is stale the answer is 409 and nothing is taken', schema: {type: string}}
        - {name: wait_ms, in: query, description: how long to wait if there is none, schema: {type: integer, minimum: 0, maximum: 30000, default: 0}}
        - $ref: '#/components/parameters/lease_ms'
        - {name: max_bytes, in: query, description: 'of keys, values and headers; the first message may exceed it', schema: {type: integer, minimum: 1, maximum: 16777216, default: 1048576}}
        - {name: encoding, in: query, description: keys and values in base64 even if they are text, schema: {enum: [b64]}}
      requestBody: {description: none, required: false, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200': {description: The messages or none, content: {application/json: {schema: {$ref: '#/components/schemas/Taken'}}}}
        '409': {description: '`stale_receipt`: the lease of `ack` was over; or `limit_reached`', content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/ack:
    post:
      summary: Acknowledge messages
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/receipt'
      requestBody: {description: 'instead of the parameter `receipt`', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Receipts'}}}}
      responses:
        '200': {description: Done, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        '409': {description: '`stale_receipt`: the leases in `stale` were over; the other receipts took effect', content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/nack:
    post:
      summary: Give messages back for another attempt; after the last one they are dead letters
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/receipt'
        - {name: delay_ms, in: query, description: "before the next attempt; omitted: the group's backoff", schema: {type: integer, minimum: 0, maximum: 31622400000}}
        - $ref: '#/components/parameters/reason'
      requestBody: {description: 'instead of the parameter `receipt`', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Receipts'}}}}
      responses:
        '200': {description: Done, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        '409': {description: '`stale_receipt`: the leases in `stale` were over; the other receipts took effect', content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/extend:
    post:
      summary: Let leases end later
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/receipt'
        - $ref: '#/components/parameters/lease_ms'
      requestBody: {description: 'instead of the parameter `receipt`', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Receipts'}}}}
      responses:
        '200': {description: Done, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        '409': {description: '`stale_receipt`: the leases in `stale` were over; the other receipts took effect', content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/reject:
    post:
      summary: Move messages to the dead-letter topic
      description: |
        A dead letter keeps key, value, headers and time. It gets the headers `ayder-dead-topic`, `-partition`, `-offset`, `-group`, `-attempts`, `-id`
        and `-reason`: `rejected`, `nacked` or `lease_expired`, with the worker's `reason` after a colon.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/receipt'
        - $ref: '#/components/parameters/reason'
      requestBody: {description: 'instead of the parameter `receipt`', required: false, content: {application/json: {schema: {$ref: '#/components/schemas/Receipts'}}}}
      responses:
        '200': {description: Done, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        '409': {description: '`stale_receipt`: the leases in `stale` were over; the other receipts took effect', content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/queues/{topic}/{group}/redrive:
    post:
      summary: Return dead letters to their queue group
      description: |
        The group reads them from the dead-letter topic. Nothing is produced, so other groups of the topic do not see them again.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/group'
      requestBody: {description: none, required: false, content: {application/json: {schema: {type: object, additionalProperties: false}}}}
      responses:
        '200': {description: How many they are, content: {application/json: {schema: {$ref: '#/components/schemas/Counted'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/commit:
    post:
      summary: Move a group's committed offset (the next one to read) forward; answered when durable
      description: An offset at or below the committed one changes nothing. With `AYDER_COMMIT_IS=last` the offset is the last one processed; the partition's end is accepted too, and stands for its last message.
      x-role: read
      parameters:
        - {name: timeout_ms, in: query, description: 'how long to wait for the commit; then 504. 0 is the same as omitted', schema: {type: integer, minimum: 0, maximum: 600000}}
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
                group: {$ref: '#/components/schemas/Name'}
                partition: {type: integer, minimum: 0}
                offset: {type: integer, minimum: 0}
                member: {$ref: '#/components/schemas/Name', description: 'of a coordinated group: the commit is made only if this member handles the partition, else 409 `fenced`; it is a sign of life, too'}
                generation: {type: integer, minimum: 0, description: of the answer that the member acts by; goes with `member`}
      responses:
        '200': {description: Committed, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups:
    get:
      summary: The groups that have committed anything or have members
      description: A token that is restricted to a prefix sees what concerns the topics that it reaches.
      x-role: read
      parameters:
        - {name: sort, in: query, description: 'with a minus, the largest first', schema: {enum: [name, -name, lag, -lag, members, -members]}}
        - {name: topic, in: query, description: 'only the groups that read this topic, with their lag in it', schema: {$ref: '#/components/schemas/Name'}}
        - $ref: '#/components/parameters/whole_topics'
        - $ref: '#/components/parameters/list_search'
        - $ref: '#/components/parameters/list_offset'
        - {name: limit, in: query, description: a page has at most 1000, schema: {type: integer, minimum: 1, default: 100}}
        - {name: after, in: query, description: go on behind this name, schema: {type: string, maxLength: 1024}}
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {description: 'In the order of their names', content: {application/json: {schema: {$ref: '#/components/schemas/Groups'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}:
    get:
      summary: How far a group is in every partition, and who its members are
      x-role: read
      parameters:
        - $ref: '#/components/parameters/whole_topics'
        - $ref: '#/components/parameters/group'
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {description: The group, content: {application/json: {schema: {$ref: '#/components/schemas/Group'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      summary: Forget everything that a group has committed
      description: |
        409 `group_active` while it has members. Answered when durable everywhere; after a failure in between, repeat it.
        Not for tokens that are restricted to a prefix.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/group'
      responses:
        '200': {description: Deleted, content: {application/json: {schema: {type: object, required: [ok, deleted], properties: {ok: {const: true}, deleted: {type: boolean, description: there was something}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/reset:
    post:
      summary: Set a group's committed offset, backward too
      description: |
        409 `group_active` while it has members. Without `partition` all partitions of the topic are set, each as near to the
        offset as it can; with it an offset outside of the partition is refused (410, 416). After a failure in between, repeat it.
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
              required: [topic, to]
              properties:
                dry_run: {type: boolean, description: 'change nothing, and tell the offsets and the `lag` that would result; the group may have members'}
                topic: {$ref: '#/components/schemas/Name'}
                partition: {type: integer, minimum: 0}
                to:
                  oneOf:
                    - {enum: [earliest, latest]}
                    - {type: object, additionalProperties: false, required: [offset], properties: {offset: {type: integer, minimum: 0}}}
                    - {type: object, additionalProperties: false, required: [ts_ms], properties: {ts_ms: {type: integer, minimum: 0, description: the first message whose time is at least that}}}
      responses:
        '200':
          description: Where the partitions stand now
          content:
            application/json:
              schema:
                type: object
                required: [ok, group, topic, partitions]
                properties:
                  ok: {const: true}
                  group: {type: string}
                  topic: {type: string}
                  partitions: {type: array, items: {type: object, required: [partition, committed_offset], properties: {partition: {type: integer}, committed_offset: {type: [integer, 'null']}, lag: {type: integer, description: of a dry run}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/join:
    post:
      summary: Become a member of a coordinated group
      description: |
        The server spreads the partitions of the topics over the members, evenly, and moves few when members come and go.
        Every call says what is `assigned` and which `generation` that is. A partition that is taken away is in `revoked`
        until its member has named the generation that says so in a heartbeat or poll: it names it when it has
        stopped handling the partition, and only then does another member get it. A member whose last answered request
        was sent more than `session_ms` ago must consider itself out; it is, a little later.

        A member that polls need not name generations. Then its next poll acknowledges the answer to the last one, and so does
        its commit for a partition that it keeps. Name them if messages are still being handled while the next poll is sent.

        With the same `member` a call may be repeated. An id belongs to one process at a time.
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
              required: [topics]
              properties:
                member: {$ref: '#/components/schemas/Name', description: 'omitted: a new one is given'}
                topics: {type: array, minItems: 1, maxItems: 64, uniqueItems: true, items: {$ref: '#/components/schemas/Name'}, description: 'they need not exist yet. All members of a group read at most 64 between them; more is 409 `limit_reached`'}
                session_ms: {type: integer, minimum: 1000, maximum: 300000, default: 10000}
      responses:
        '200': {description: A member, content: {application/json: {schema: {$ref: '#/components/schemas/Assignment'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/heartbeat:
    post:
      summary: Say that a member is alive, and by which generation it acts
      description: 'Needed every `heartbeat_ms` or so by a member that does not poll. 409 `unknown_member`: it is out, and may join again.'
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
                generation: {type: integer, minimum: 0, default: 0, description: 'of the answer that it acts by. Without it no revoked partition is handed over'}
      responses:
        '200': {description: Still a member, content: {application/json: {schema: {$ref: '#/components/schemas/Assignment'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/leave:
    post:
      summary: Leave a group, having stopped handling its partitions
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
        '200': {description: Not a member, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/groups/{group}/poll:
    get:
      summary: Messages of whatever a member is to handle
      description: |
        A heartbeat that brings messages, from the group's committed offset of each partition on: what is not committed comes
        again. The page is shared out among the partitions that have something.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/group'
        - {name: member, in: query, required: true, schema: {$ref: '#/components/schemas/Name'}}
        - {name: generation, in: query, description: 'of the answer that it acts by. Omitted: of the answer to its last poll or join', schema: {type: integer, minimum: 0}}
        - {name: limit, in: query, description: a page has at most 1000, schema: {type: integer, minimum: 1, default: 100}}
        - {name: max_bytes, in: query, description: 'largest size of the messages; one is always given, however large', schema: {type: integer, minimum: 1, maximum: 16777216, default: 1048576}}
        - {name: encoding, in: query, description: values and keys as base64, schema: {enum: [b64]}}
        - {name: wait_ms, in: query, description: 'if there is no message yet and the generation is the present one, wait so long for one, at most a third of the session', schema: {type: integer, minimum: 0, maximum: 30000, default: 0}}
      responses:
        '200': {description: A page, content: {application/json: {schema: {$ref: '#/components/schemas/Polled'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics:
    post:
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
                partitions: {type: integer, minimum: 1, maximum: 1024, default: 8}
                mode: {description: '`rocket`: messages are in memory only, on this node; default: `sealed`, or what `AYDER_ROCKET` says', enum: [sealed, rocket]}
                ttl_ms: {type: integer, minimum: 0}
                max_bytes: {type: integer, minimum: 0}
      responses:
        '200': {description: 'It existed with what is asked for, perhaps with more partitions, or with limits where none are asked for', content: {application/json: {schema: {$ref: '#/components/schemas/Topic'}}}}
        '201': {description: Created and durable, content: {application/json: {schema: {$ref: '#/components/schemas/Topic'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      summary: The topics that the token reaches, in the order of their names
      x-role: read
      parameters:
        - {name: limit, in: query, description: 'a page has at most 1000; without a limit, all topics are listed', schema: {type: integer, minimum: 1}}
        - {name: sort, in: query, description: 'with a minus, the largest first', schema: {enum: [name, -name, partitions, -partitions, messages, -messages, bytes, -bytes]}}
        - $ref: '#/components/parameters/list_search'
        - $ref: '#/components/parameters/list_offset'
        - {name: after, in: query, description: go on behind this name, schema: {type: string, maxLength: 1024}}
        - $ref: '#/components/parameters/consistency'
      responses:
        '200':
          description: The list
          content:
            application/json:
              schema:
                type: object
                required: [ok, topics, count, truncated]
                properties:
                  ok: {const: true}
                  topics:
                    type: array
                    items:
                      allOf:
                        - {$ref: '#/components/schemas/TopicSettings'}
                        - type: object
                          required: [messages, appended, bytes]
                          properties:
                            messages: {type: integer, description: in all partitions}
                            appended: {type: integer, description: 'the sum of all `next_offset`s: it grows by one with each message, whatever retention takes away'}
                            bytes: {type: integer, description: 'of these, as encoded in the log'}
                  count: {type: integer}
                  total: {type: integer, description: 'on all pages; only with `search`, `sort` or `offset`'}
                  truncated: {type: boolean, description: 'there are more: ask again with the last name as `after`'}
                  role: {const: follower, description: this node does not lead}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}:
    get:
      summary: A topic's settings and the extent of every partition
      x-role: read
      parameters:
        - {name: from_ts_ms, in: query, description: 'adds `offset_at_time` to every partition', schema: {type: integer, minimum: 0}}
        - $ref: '#/components/parameters/topic'
        - $ref: '#/components/parameters/consistency'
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
                      ok: {const: true}
                      partition_list:
                        type: array
                        items:
                          type: object
                          required: [partition, earliest_offset, next_offset, messages, bytes, retention]
                          properties:
                            partition: {type: integer}
                            earliest_offset: {type: integer, description: 'the floor: the first offset that is kept'}
                            next_offset: {type: integer}
                            messages: {type: integer}
                            bytes: {type: integer, description: as encoded in the log}
                            offset_at_time: {type: integer, description: 'the first message whose time is at least `from_ts_ms`, else `next_offset`'}
                            retention:
                              type: object
                              description: what holds for this partition; 0 is no limit
                              required: [ttl_ms, max_bytes]
                              properties: {ttl_ms: {type: integer}, max_bytes: {type: integer}}
                            own_retention:
                              type: object
                              description: the partition's own policy, if it has one; a limit that is not 0 overrides the topic's
                              properties: {ttl_ms: {type: integer}, max_bytes: {type: integer}}
                      default_retention:
                        type: object
                        description: the policy for all topics, if there is one; it applies where the topic's limit is 0
                        properties: {ttl_ms: {type: integer}, max_bytes: {type: integer}}
                      role: {const: follower, description: this node does not lead}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      summary: Delete a topic with its messages and what groups committed in it; answered when durable
      description: |
        From then on its name is free: a topic that is created under it begins at offset 0. A write that was under way is answered
        404 `unknown_topic` if its place in the log is behind the deletion. Space is given back in the background.
      x-role: admin
      parameters:
        - $ref: '#/components/parameters/topic'
      responses:
        '200':
          description: It is deleted
          content:
            application/json:
              schema:
                type: object
                required: [ok, topic, deleted]
                properties: {ok: {const: true}, topic: {$ref: '#/components/schemas/Name'}, deleted: {const: true}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/topics/{topic}/partitions:
    post:
      summary: Add partitions to a topic; answered when durable
      description: |
        Messages stay where they are, and new ones with a key may go to another partition than those before: the order of a key's messages is
        kept within a partition only. As many as there are changes nothing; fewer are refused with 409 `fewer_partitions`.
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
                partitions: {type: integer, minimum: 1, maximum: 1024, description: in all}
      responses:
        '200': {description: It has as many, content: {application/json: {schema: {$ref: '#/components/schemas/Topic'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/delete-before:
    post:
      summary: Delete a partition's messages below an offset; answered when durable
      description: |
        The offset becomes the partition's floor: reads below it are answered 410 with both offsets, one right at it gives its message. A floor
        never moves back; an offset at or below it deletes nothing. One above the end is refused with 416.
        A group whose committed offset lies below the floor goes on at the floor.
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
                partition: {type: integer, minimum: 0}
                before_offset: {type: integer, minimum: 0, description: the first offset that is kept}
      responses:
        '200':
          description: Deleted
          content:
            application/json:
              schema:
                type: object
                required: [ok, deleted_count, freed_bytes]
                properties:
                  ok: {const: true}
                  deleted_count: {type: integer, description: messages that this call deleted}
                  freed_bytes: {type: integer, description: 'of these messages, as the topic''s `bytes` counts; the disk gets them back in the background'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/retention:
    post:
      summary: Say how long messages are kept, and how many bytes of them
      description: |
        Of a partition, of a topic, or with the topic `*` of all topics, later ones too. For each of the two numbers the closest one that is set counts:
        the partition's, else the topic's (which it may have been created with), else that of `*`. 0 clears it; what is omitted stays as it is. A topic is taken out
        of what holds for `*` by a number of its own that is never reached.

        The leader looks every few seconds. `ttl_ms` counts from the time at which a message was written to the log, whatever its `ts_ms`;
        `max_bytes` is per partition, as the topic's `bytes` counts. Messages go in steps of about a 64th of what the partition holds, but at least 4 KiB or one second:
        none goes before its time, a few stay so much longer, and a partition may hold less than `max_bytes` by such a step.
      x-role: admin
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [topic]
              properties:
                topic: {oneOf: [{$ref: '#/components/schemas/Name'}, {const: '*'}]}
                partition: {type: integer, minimum: -1, description: 'only this one; not with `*`. -1 is the same as omitted'}
                ttl_ms: {type: integer, minimum: 0}
                max_bytes: {type: integer, minimum: 0}
      responses:
        '200':
          description: What is set there now
          content:
            application/json:
              schema:
                type: object
                required: [ok, topic, ttl_ms, max_bytes]
                properties:
                  ok: {const: true}
                  topic: {type: string}
                  partition: {type: integer}
                  ttl_ms: {type: integer}
                  ttl_applied: {type: boolean, description: the request had ttl_ms}
                  size_applied: {type: boolean, description: the request had max_bytes}
                  max_bytes: {type: integer}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /kv/{ns}/{key}:
    post:
      summary: Give a key a value, the body, of at most 1 MiB
      description: |
        Every change of a key has the next higher cas, its deletion and expiry included, and no number ever comes back for a key.
        The key is the rest of the path, percent-decoded, 1 to 1024 bytes; it may contain `/`. At its end `/meta` is another call and
        `%2Fmeta` part of the key. A value is written as a whole: `Content-Range` is 400.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - {name: cas, in: query, description: 'the key must have it, else 409 `cas_mismatch` with `current`; 0: the key must not exist', schema: {type: integer, minimum: 0}}
        - $ref: '#/components/parameters/if_match'
        - $ref: '#/components/parameters/if_none_match'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
        - {name: ttl_ms, in: query, description: 'the key expires so long after this write; omitted or 0: never', schema: {type: integer, minimum: 0, maximum: 35184372088832}}
      requestBody: {required: false, content: {application/octet-stream: {}}}
      responses:
        '200': {description: Changed, content: {application/json: {schema: {$ref: '#/components/schemas/KVChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    put:
      summary: The same as POST
      x-role: write
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - {name: cas, in: query, description: 'the key must have it, else 409 `cas_mismatch` with `current`; 0: the key must not exist', schema: {type: integer, minimum: 0}}
        - $ref: '#/components/parameters/if_match'
        - $ref: '#/components/parameters/if_none_match'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
        - {name: ttl_ms, in: query, description: 'the key expires so long after this write; omitted or 0: never', schema: {type: integer, minimum: 0, maximum: 35184372088832}}
      requestBody: {required: false, content: {application/octet-stream: {}}}
      responses:
        '200': {description: Changed, content: {application/json: {schema: {$ref: '#/components/schemas/KVChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      summary: A key's value
      description: |
        On a cluster's leader linearizable. Another node shows what it has and says `"role":"follower"`.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - {name: raw, in: query, description: 'the bytes themselves, with `ETag`; `If-None-Match` is looked at', schema: {type: boolean, default: false}}
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {description: The value, content: {application/json: {schema: {$ref: '#/components/schemas/KVValue'}}, application/octet-stream: {}}}
        '304': {description: 'With `raw=1`, the key still has the cas that `If-None-Match` names'}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      summary: Take a key away
      x-role: write
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - {name: cas, in: query, description: 'the key must have it, else 409 `cas_mismatch` with `current`; 0: the key must not exist', schema: {type: integer, minimum: 0}}
        - $ref: '#/components/parameters/if_match'
        - $ref: '#/components/parameters/if_none_match'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
      responses:
        '200': {description: 'Gone; `deleted` is false where there was no such key', content: {application/json: {schema: {$ref: '#/components/schemas/KVChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /kv/{ns}/{key}/meta:
    get:
      summary: What is known of a key besides its value
      x-role: read
      parameters:
        - $ref: '#/components/parameters/namespace'
        - $ref: '#/components/parameters/kv_key'
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {description: It exists, content: {application/json: {schema: {$ref: '#/components/schemas/KVMeta'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /kv/{ns}:
    get:
      summary: A namespace's keys, in the order of their bytes
      description: |
        With `watch=1` the answer is a stream of events, one per change in the order of changes: `put` with key, cas, `expiry_ms` and the value in base64,
        `delete` and `expire` with key and cas; `id` is the change's number. It begins with what changes from now on, or behind `Last-Event-ID`: that
        of an event, or a list's `last_event_id`. Where changes behind it are no longer stored there is a `reset`, a `put` without id for every
        key that there is, and `synced`; then it goes on. The reset's `reason` is `compacted`, or `restored` if the number is higher than any
        that a leader or single node has; a follower waits for it. A watch begins with an id without data, to resume with.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/namespace'
        - {name: prefix, in: query, schema: {type: string, maxLength: 1024}}
        - {name: limit, in: query, description: a page has at most 1000, schema: {type: integer, minimum: 1, default: 100}}
        - {name: after, in: query, description: 'only keys above it: `next_after` of the page before', schema: {type: string, maxLength: 1024}}
        - {name: watch, in: query, description: 'stream changes instead, as server-sent events; not with limit or after', schema: {type: boolean, default: false}}
        - $ref: '#/components/parameters/consistency'
      responses:
        '200': {description: A page; it may have fewer than `limit` keys and be truncated all the same, content: {application/json: {schema: {$ref: '#/components/schemas/KVPage'}}, text/event-stream: {}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /v1/stream/{stream}:
    put:
      summary: Create a durable stream, or a fork of one
      description: |
        This call and the next three are the [Durable Streams](https://github.com/durable-streams/durable-streams) protocol, version 1.0,
        without subscriptions. Unlike all other calls they ignore unknown query parameters, and in dev mode on loopback they need no token.
        The body, if any, is the first append. `Content-Type` is the stream's; a fork inherits it, and its source's expiry.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/stream'
        - {name: Stream-TTL, in: header, description: seconds without a read or write after which it expires, schema: {type: integer, minimum: 0}}
        - {name: Stream-Expires-At, in: header, description: when it expires; not with Stream-TTL, schema: {type: string, format: date-time}}
        - $ref: '#/components/parameters/stream_closed'
        - {name: Stream-Forked-From, in: header, description: "the path of the source's URL", schema: {type: string}}
        - {name: Stream-Fork-Offset, in: header, description: "how far the source is inherited; omitted, to its tail", schema: {type: string}}
        - {name: Stream-Fork-Sub-Offset, in: header, description: 'bytes, or JSON messages, of the next append that are inherited too', schema: {type: integer, minimum: 0}}
      requestBody: {description: 'may be compressed, `Content-Encoding: gzip`', required: false, content: {application/octet-stream: {}}}
      responses:
        '200': {description: It exists with these settings; the body was not appended}
        '201': {description: Created, headers: {Location: {schema: {type: string}}, Stream-Next-Offset: {schema: {type: string}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    post:
      summary: Append to a durable stream, close it, or both
      description: |
        `Content-Type` must be the stream's. To a stream of `application/json` an array appends its elements. With the three `Producer-` headers
        a request is stored once and in order: 403 `stale_epoch` has the present `Producer-Epoch`, 409 `sequence_gap` the `Producer-Expected-Seq`.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/stream'
        - $ref: '#/components/parameters/stream_closed'
        - {name: Stream-Seq, in: header, description: must sort after the last one of this stream, schema: {type: string, maxLength: 256}}
        - {name: Producer-Id, in: header, schema: {type: string, minLength: 1, maxLength: 256}}
        - {name: Producer-Epoch, in: header, schema: {type: integer, minimum: 0}}
        - {name: Producer-Seq, in: header, description: from 0 in each epoch, schema: {type: integer, minimum: 0}}
      requestBody: {description: 'may be compressed, `Content-Encoding: gzip`; empty only to close', required: false, content: {application/octet-stream: {}}}
      responses:
        '200': {description: "A producer's data was appended", headers: {Stream-Next-Offset: {schema: {type: string}}}}
        '204': {description: "Appended or closed; with a producer's data, it was stored before", headers: {Stream-Next-Offset: {schema: {type: string}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      summary: Read a durable stream, wait for more, or follow it
      description: |
        A page ends after 1,000 appends or the one that takes it to 1 MiB; `Stream-Up-To-Date` says that it reaches the tail, and `Stream-Closed` that
        nothing will follow. `HEAD` tells the tail and the expiry, and does not renew it. Always served by the leader.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/stream'
        - {name: offset, in: query, description: '`-1` (the start, and the default unless live), `now`, or a `Stream-Next-Offset`', schema: {type: string}}
        - {name: live, in: query, schema: {enum: [long-poll, sse]}}
        - {name: cursor, in: query, description: the last `Stream-Cursor`; it keeps caches from repeating an answer, schema: {type: string}}
      responses:
        '200':
          description: The bytes, or a JSON array of the messages, in the stream's content type; or events
          headers: {Stream-Next-Offset: {schema: {type: string}}, ETag: {schema: {type: string}}}
          content: {application/octet-stream: {}, application/json: {}, text/event-stream: {}}
        '204': {description: 'A long poll has found nothing in its time, or the stream is closed'}
        '304': {description: The page is the one that `If-None-Match` names}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    delete:
      summary: Delete a durable stream; while it has forks its path answers 410
      x-role: write
      parameters:
        - $ref: '#/components/parameters/stream'
      responses:
        '204': {description: Deleted}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/streams:
    get:
      summary: The durable streams that the token reaches, by path
      x-role: read
      parameters:
        - {name: prefix, in: query, schema: {type: string, maxLength: 1024}}
        - {name: after, in: query, description: '`next_after` of the page before', schema: {type: string, maxLength: 1024}}
        - {name: limit, in: query, description: a page has at most 1000, schema: {type: integer, minimum: 1, default: 100}}
      responses:
        '200':
          description: A page; it may have fewer than `limit` streams and not be the last
          content:
            application/json:
              schema:
                type: object
                properties:
                  ok: {const: true}
                  streams:
                    type: array
                    items:
                      type: object
                      properties: &stream_summary
                        path: {type: string}
                        content_type: {type: string}
                        appends: {type: integer}
                        closed: {type: boolean}
                        expires_ms: {type: [integer, 'null']}
                        ttl_ms: {type: integer}
                        forked_from: {type: string}
                  next_after: {type: [string, 'null']}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /broker/streams/{stream}:
    get:
      summary: A durable stream and a page of its appends; this does not renew its expiry
      x-role: read
      parameters:
        - $ref: '#/components/parameters/stream'
        - {name: offset, in: query, description: the number of the first append, schema: {type: integer, minimum: 0, default: 0}}
        - {name: limit, in: query, description: a page has at most 1000, schema: {type: integer, minimum: 1, default: 100}}
      responses:
        '200':
          description: Each append has `messages` if the stream is JSON, else `value`, or `value_b64` if it is not UTF-8
          content:
            application/json:
              schema:
                type: object
                properties:
                  ok: {const: true}
                  stream: {type: object, properties: *stream_summary}
                  page:
                    type: array
                    items:
                      type: object
                      properties:
                        offset: {type: integer}
                        ts_ms: {type: integer}
                        messages: {type: array}
                        value: {type: string}
                        value_b64: {type: string}
                  next_offset: {type: integer}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /cloudevents/{topic}:
    post:
      summary: Store CloudEvents, in structured, binary or batched mode
      description: |
        CloudEvents 1.0.2 over HTTP. `Content-Type` says the mode: `application/cloudevents+json`, `application/cloudevents-batch+json`,
        or the data's own type and `ce-` headers. An event is stored as the Kafka binding's binary mode does: the message's value is the
        data, its headers are `ce_` attributes and `content-type`, its time is the attribute `time`. Values of extension attributes become strings.

        `ce-` headers are percent-decoded once. A `%` without two hex digits is kept, and so are the escapes of a `source` or `dataschema`
        that would be no URI without them. An event or a batch in JSON is UTF-8; a byte order mark before it is skipped.

        An event goes to `partition`, else where `key` leads, else its attribute `partitionkey`, else its `source` and `id`. Source and id are its idempotency key: what comes
        again within the window (of a partition, an hour and a million keys unless configured otherwise) is stored once and answered with the first
        offset, in whatever batch it comes. `dedupe=0` turns that off, `idempotency_key` puts one key for the
        whole request in its place, rocket topics do without; keyless events of a batch then stay together. 400 `bad_cloudevent` names the attribute, and in a batch the event's index;
        nothing is stored then.

        With `partition` or `key` a batch is one commit, all or nothing. Else its events may go to several partitions; the answer comes when all are stored, and says where each is.
        An error that comes in between says that some of the events may be stored: sending the batch again stores the rest, and nothing twice.
      x-role: write
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: partition, in: query, schema: {type: integer, minimum: 0}}
        - $ref: '#/components/parameters/key'
        - $ref: '#/components/parameters/idempotency_key'
        - $ref: '#/components/parameters/timeout_ms'
        - $ref: '#/components/parameters/timing'
        - $ref: '#/components/parameters/concern'
        - {name: dedupe, in: query, description: an event is stored once, schema: {type: boolean, default: true}}
      requestBody:
        description: may be compressed, `Content-Encoding gzip`
        required: false
        content:
          application/cloudevents+json: {schema: {$ref: '#/components/schemas/CloudEvent'}}
          application/cloudevents-batch+json: {schema: {type: array, maxItems: 100000, items: {$ref: '#/components/schemas/CloudEvent'}}}
          application/octet-stream: {}
      responses:
        '200':
          description: Stored
          content:
            application/json: {schema: {$ref: '#/components/schemas/ProducedEvents'}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
    get:
      summary: A partition's messages as CloudEvents, a batch at a time or as a stream
      description: |
        Every message is an event: one that was produced as something else has `topic@number/partition/offset` for its id (the number tells the topic from deleted ones of its name), `/broker/topics/{topic}` for its source, the type `ayder.message`,
        and its key as `partitionkey`. Data is JSON where the media type says so, a string where it is text, else `data_base64`. Where to go on is in the answer's
        `Ayder-Next-Offset`, and `Link` is the next request: it repeats `limit`, `max_bytes`, `wait_ms` and `consistency`, and `from_ts_ms` until a message
        is found, but no credentials. `Accept: text/event-stream` asks for server-sent events, whose `id` is the offset, as in consume.
      x-role: read
      parameters:
        - $ref: '#/components/parameters/topic'
        - {name: partition, in: query, schema: {type: integer, minimum: 0, default: 0}}
        - name: offset
          in: query
          description: inclusive; omitted, the floor
          schema: {oneOf: [{type: integer, minimum: -1}, {enum: [earliest, latest]}]}
        - {name: limit, in: query, description: a page has at most 1000; a stream without it does not end, schema: {type: integer, minimum: 1, default: 100}}
        - {name: max_bytes, in: query, description: 'largest size of a batch; one event is always given, however large', schema: {type: integer, minimum: 1, maximum: 16777216, default: 1048576}}
        - {name: from_ts_ms, in: query, description: begin with the first message whose time is at least this, schema: {type: integer, minimum: 0}}
        - {name: wait_ms, in: query, description: 'if there is no event yet, wait so long for one', schema: {type: integer, minimum: 0, maximum: 30000, default: 0}}
        - $ref: '#/components/parameters/consistency'
        - {name: Last-Event-ID, in: header, description: 'of a stream: the last id that came, or an offset; go on behind it, whatever the query says. An id of a deleted topic of this name begins at the floor', schema: {type: string}}
      responses:
        '200':
          description: A batch or a stream
          headers:
            Ayder-Next-Offset: {schema: {type: integer}}
            Link: {schema: {type: string}}
          content:
            application/cloudevents-batch+json: {schema: {type: array, items: {$ref: '#/components/schemas/CloudEvent'}}}
            text/event-stream: {schema: {type: string}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /feed/{topic}:
    get:
      summary: A topic as a FeedAPI client reads it; without parameters, what it has
      description: |
        [FeedAPI](https://github.com/vippsas/feedapi-spec), version 2, and version 1 (ZeroEventHub) with `n` and `cursorN`. Discovery gives the token and the
        partitions; with `token`, `partition` and `cursor` the answer is a line per event, `{"data":…}`, and `{"cursor":…}` behind the last one,
        or, of a `stream`, behind every piece. A message that is a JSON object is embedded, any other is a string of its bytes; those that are no text come in
        base64 and the line has `"encoding":"base64"`. Lines of version 1 have `"partition"` besides. With `headers` a line has the message's headers.
        A quiet stream repeats its cursor every 15 s. With a filter a page may be empty before the end; its cursor has moved on then.

        The token stands for the topic's partitions. 409 `stale_token`: there are more now, or it is another topic of that name; discover again. A stream
        whose token becomes stale ends. Cursors survive restarts, changes of leaders and growth. 410 `cursor_gone`: retention has overtaken the cursor
        (`earliest_cursor` is where the feed begins now), or it is of a topic that was deleted. A cursor of another partition is 400 `bad_cursor`. Every stored message is
        given once per cursor; `exactlyOnce` is false for rocket topics, whose messages may be gone before they are read.

        On a cluster's leader linearizable; another node gives what it has, and has no events of rocket topics.
      x-role: read
      parameters: &feed_parameters
        - $ref: '#/components/parameters/topic'
        - {name: token, in: query, description: from the discovery, schema: {type: string}}
        - {name: partition, in: query, schema: {type: integer, minimum: 0}}
        - {name: cursor, in: query, description: '`_first`, `_last` (what comes from now on) or one of an earlier answer', schema: {type: string}}
        - {name: pageSizeHint, in: query, description: 'events in a page, at most 10,000, of 1 MiB together unless one is larger; `pagesizehint` is the same', schema: {type: integer, minimum: 0, default: 1000}}
        - {name: stream, in: query, description: 'milliseconds that the answer lasts, or `y` for as long as it is read', schema: {oneOf: [{type: integer, minimum: 0}, {enum: [y]}]}}
        - {name: wait_ms, in: query, description: 'if there is no event yet, wait so long for one', schema: {type: integer, minimum: 0, maximum: 30000, default: 0}}
        - {name: headers, in: query, description: 'names of message headers, separated by commas, or `_all`', schema: {type: string}}
        - {name: event-types, in: query, description: 'only these types, separated by `;`, in any case. A type is the header `ce_type`, which CloudEvents have, else `ayder.message`', schema: {type: string, maxLength: 4096}}
        - {name: skip-event-types, in: query, description: 'all but these types; not with `event-types`', schema: {type: string, maxLength: 4096}}
        - {name: n, in: query, description: 'of version 1: how many partitions the feed has', schema: {type: integer, minimum: 1}}
        - {name: cursor0, in: query, description: 'of version 1, `cursor1` and so on: a cursor for each partition to read. The page merges them by time, and ends with a cursor for each', schema: {type: string}}
        - $ref: '#/components/parameters/consistency'
      responses:
        '200':
          description: What the feed has, or events
          content:
            application/json: {schema: {$ref: '#/components/schemas/Feed'}}
            application/x-ndjson: {schema: {type: string}}
            application/zeh-v1: {schema: {type: string}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /feed/{topic}/events:
    get:
      summary: The events of a feed, where some clients ask for them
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
      summary: Sign a URL for a client that cannot send a token
      x-role: any
      description: |
        The answer's `url` has one more parameter, `ticket`, which must stay the last. It stands in for the caller's token in requests with exactly
        this method, path and query, on every node, until it expires or the token is removed. A stream that is open outlasts the expiry.
        Reads with `GET` and writes of messages and keys take tickets. Any token may ask, for what it may do itself.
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
                method: {enum: [GET, POST, PUT, DELETE], default: GET}
                ttl_ms: {type: integer, minimum: 0, default: 600000, description: '0: no expiry'}
      responses:
        '200':
          description: The signed URL
          content:
            application/json:
              schema:
                type: object
                required: [ok, url, expires_ms]
                properties:
                  ok: {const: true}
                  url: {type: string}
                  expires_ms: {type: [integer, 'null']}
        default: {$ref: '#/components/responses/Error'}
  /health:
    get:
      summary: The process can serve
      security: []
      responses:
        '200': {description: It can, content: {application/json: {schema: {$ref: '#/components/schemas/OK'}}}}
  /ready:
    get:
      summary: Writes are accepted
      security: []
      responses:
        '200': {description: They are, content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
        '503': {description: 'They are not; `reason` says why (starting, stopping, storage failed; in a cluster: no leader, no majority, catching up)', content: {application/json: {schema: {$ref: '#/components/schemas/Readiness'}}}}
  /leader:
    get:
      summary: This node leads
      description: For the health check of a load balancer that sends everything to the leader. A single node leads itself.
      security: []
      responses:
        '200': {description: It does, content: {application/json: {schema: {type: object, required: [leader], properties: {leader: {const: true}}}}}}
        '503': {description: It does not, content: {application/json: {schema: {type: object, required: [leader], properties: {leader: {const: false}}}}}}
  /metrics:
    get:
      summary: Prometheus text
      x-role: read
      parameters:
        - {name: totals, in: query, description: 'leave out the series of partitions, groups, queue groups and pipelines', schema: {type: boolean, default: false}}
      responses:
        '200': {description: Metrics, content: {text/plain: {}}}
        default: {$ref: '#/components/responses/Error'}
  /metrics_ha:
    get:
      summary: The cluster as this node sees it
      description: |
        Prometheus text, or JSON with `Accept: application/json`. `ramforge_ha_role` is 0 leader, 1 follower, 2 candidate,
        3 learner; `ramforge_ha_term`; `ramforge_ha_fresh_quorum` is 1 while a majority is heard from. Beside them the leader,
        the commit and applied index, the write concern and, per node, match index, lag, last contact, connection, vote and priority
        (what only a leader knows is 0 elsewhere). A single node leads itself.
      x-role: read
      responses:
        '200': {description: The status, content: {text/plain: {}, application/json: {schema: {$ref: '#/components/schemas/ClusterStatus'}}}}
        default: {$ref: '#/components/responses/Error'}
  /ha/membership:
    get:
      summary: The nodes of the cluster
      x-role: admin
      responses:
        '200': {description: The nodes, content: {application/json: {schema: {$ref: '#/components/schemas/Membership'}}}}
        default: {$ref: '#/components/responses/Error'}
  /ha/membership/add:
    post:
      summary: Add a node that receives the log but does not vote yet
      description: Done by the leader. Answered when the change is committed. On a single node 409 `not_clustered`.
      x-role: admin
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Member'}}}}
      responses:
        '200': {description: It is a member, content: {application/json: {schema: {$ref: '#/components/schemas/MemberChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /ha/membership/promote:
    post:
      summary: Give a node a vote
      description: Of the body only `node_id` is needed. 409 `node_conflict` while the node is too far behind to vote.
      x-role: admin
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Member'}}}}
      responses:
        '200': {description: It has a vote, content: {application/json: {schema: {$ref: '#/components/schemas/MemberChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /ha/membership/remove:
    post:
      summary: Take a node out
      description: Of the body only `node_id` is needed.
      x-role: admin
      requestBody: {required: true, content: {application/json: {schema: {$ref: '#/components/schemas/Member'}}}}
      responses:
        '200': {description: It is no member any more, content: {application/json: {schema: {$ref: '#/components/schemas/MemberChanged'}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /ha/transfer:
    post:
      summary: Make another node the leader
      x-role: admin
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                node_id: {type: string, minLength: 1, maxLength: 128, description: 'omitted: the best of the others'}
      responses:
        '200': {description: It leads, content: {application/json: {schema: {type: object, properties: {ok: {const: true}, leader: {type: string, description: 'who leads now; absent if that is not known after 5 s'}}}}}}
        '307': {$ref: '#/components/responses/Redirect'}
        default: {$ref: '#/components/responses/Error'}
  /admin/timing:
    get:
      summary: Percentiles per route and stage, in microseconds
      x-role: read
      parameters:
        - {name: reset, in: query, description: 'start anew (role admin); what `/metrics` shows goes on', schema: {type: boolean, default: false}}
      responses:
        '200': {description: Percentiles, content: {application/json: {schema: {$ref: '#/components/schemas/Timing'}}}}
        default: {$ref: '#/components/responses/Error'}
  /admin/sealed/status:
    get:
      summary: How far the log is durable
      description: Every node answers for itself.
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
                  ok: {const: true}
                  last_synced_batch_id: {type: integer, description: all batches up to this one are committed and on this node's disk}
        default: {$ref: '#/components/responses/Error'}
  /admin/compact:
    post:
      summary: Start giving back the disk space of deleted data
      description: On this node. It also happens by itself every few seconds.
      x-role: admin
      requestBody: {description: ignored, required: false, content: {application/octet-stream: {}}}
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, result, async]
                properties:
                  ok: {const: true}
                  result: {const: compaction_started}
                  async: {const: true}
        default: {$ref: '#/components/responses/Error'}
  /admin/sealed/gc:
    post:
      summary: Give back the disk space of deleted data, and wait for it
      description: On this node. The limits are accepted and not applied; use retention to delete messages.
      x-role: admin
      requestBody: {required: true, content: {application/json: {schema: {type: object, additionalProperties: false, properties: {max_age_ms: {type: integer, minimum: 0}, max_bytes: {type: integer, minimum: 0}}}}}}
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, sealed_bytes_after, finished, limits_applied]
                properties:
                  ok: {const: true}
                  sealed_bytes_after: {type: integer, description: 'size of the log on disk, spare segments included'}
                  finished: {type: boolean, description: false if it is still at work after 10 s}
                  limits_applied: {const: false}
        default: {$ref: '#/components/responses/Error'}
  /admin/sealed/release:
    post:
      summary: Does nothing
      description: The C program's tests release held syncs with it. Here no sync is ever held.
      x-role: admin
      requestBody: {description: ignored, required: false, content: {application/octet-stream: {}}}
      responses:
        '200':
          description: The result
          content:
            application/json:
              schema:
                type: object
                required: [ok, released]
                properties:
                  ok: {const: true}
                  released: {const: 0}
        default: {$ref: '#/components/responses/Error'}
  /admin/backup:
    get:
      summary: The files of the log that make up a backup
      description: >-
        A list of checkpoints and segments that belong together, up to what is durable and, in a cluster, committed: any node answers, with
        its own. `ayder backup` copies them, and verifies what comes; `ayder restore` makes a data directory of them. Messages of
        rocket topics are in no file. For a token that reaches every name.
      x-role: admin
      responses:
        '200': {description: The list, content: {application/json: {schema: {$ref: '#/components/schemas/BackupList'}}}}
        default: {$ref: '#/components/responses/Error'}
  /admin/backup/{piece}:
    get:
      summary: Bytes of a file that the list has
      description: >-
        As many as are there from `offset` on, `max_bytes` at most and never more than are committed. 410 `file_gone`: the log has another file
        by now, because it gave space back; ask for the list again. 416: nothing is there. For a token that reaches every name.
      x-role: admin
      parameters:
        - {name: piece, in: path, required: true, description: 'its name in the list, `@` and its id', schema: {type: string, minLength: 3, maxLength: 128}}
        - {name: offset, in: query, description: of the first byte, schema: {type: integer, minimum: 0, default: 0}}
        - {name: max_bytes, in: query, description: bytes of the answer at most, schema: {type: integer, minimum: 1, maximum: 16777216, default: 1048576}}
      responses:
        '200': {description: The bytes, content: {application/octet-stream: {}}}
        default: {$ref: '#/components/responses/Error'}
  /openapi.json:
    get:
      summary: This document
      security: []
      responses:
        '200': {description: OpenAPI 3.1, content: {application/json: {schema: {type: object, additionalProperties: true}}}}
        '304': {description: '`If-None-Match` names the `ETag` that it has'}
  /docs:
    get:
      summary: The guide, beginning with the quick start
      description: Documents are compressed if `Accept-Encoding` allows gzip.
      security: []
      responses:
        '200': {description: A page, content: {text/html: {}}}
        '304': {description: '`If-None-Match` names the `ETag` that it has'}
  /docs/{page}:
    get:
      summary: 'A page: `concepts`, `api`, `operations`, … and `reference`, which is this document'
      security: []
      parameters:
        - {name: page, in: path, required: true, schema: {type: string}}
      responses:
        '200': {description: A page, content: {text/html: {}}}
        '304': {description: '`If-None-Match` names the `ETag` that it has'}
        default: {$ref: '#/components/responses/Error'}
  /docs/errors:
    get:
      summary: What every error code means
      security: []
      responses:
        '200': {description: A page, content: {text/html: {}}}
        '304': {description: '`If-None-Match` names the `ETag` that it has'}
  /:
    get:
      summary: Leads to the console
      security: []
      responses:
        '307': {description: 'To `/console`'}
        default: {$ref: '#/components/responses/Error'}
  /console:
    get:
      summary: The web console
      description: An empty frame; what it shows comes over this API, with a token that its user types. Has an `ETag`, and is compressed where the client takes gzip.
      security: []
      responses:
        '200': {description: A page, content: {text/html: {}}}
        '304': {description: Unchanged since the `ETag` in `If-None-Match`}
  /console/{file}:
    get:
      summary: The console's scripts and styles
      security: []
      parameters:
        - {name: file, in: path, required: true, schema: {type: string}}
      responses:
        '200': {description: The file, content: {text/javascript: {}, text/css: {}, image/svg+xml: {}, text/html: {}}}
        '304': {description: Unchanged since the `ETag` in `If-None-Match`}
        '404': {$ref: '#/components/responses/Error'}
components:
  securitySchemes:
    bearer: {type: http, scheme: bearer}
    basic: {type: http, scheme: basic, description: 'any user name, the token as password'}
  parameters:
    stream: {name: stream, in: path, required: true, description: 'up to 1024 bytes; it may have slashes', schema: {type: string}}
    stream_closed: {name: Stream-Closed, in: header, description: '`true` closes the stream for good', schema: {type: string}}
    delay_ms: {name: delay_ms, in: query, description: 'queue groups hand the message out only after this time; plain readers see it at once', schema: {type: integer, minimum: 0, maximum: 31622400000}}
    deliver_at_ms: {name: deliver_at_ms, in: query, description: 'instead of `delay_ms`: from this time on, in Unix milliseconds', schema: {type: integer, minimum: 0, maximum: 35184372088832}}
    receipt: {name: receipt, in: query, description: 'of one delivery, instead of a body', schema: {type: string}}
    lease_ms: {name: lease_ms, in: query, description: "how long from now the lease lasts; omitted: the group's setting", schema: {type: integer, minimum: 1, maximum: 43200000}}
    reason: {name: reason, in: query, description: 'what went wrong; a dead letter keeps the first 256 bytes', schema: {type: string}}
    namespace: {name: ns, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
    kv_key: {name: key, in: path, required: true, description: percent-encoded bytes, schema: {type: string, minLength: 1, maxLength: 1024}}
    group: {name: group, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
    topic: {name: topic, in: path, required: true, schema: {$ref: '#/components/schemas/Name'}}
    linearizable_timeout_ms: {name: linearizable_timeout_ms, in: query, description: 'how long a leader may wait to confirm that it is up to date; then 503. 0 is the same as omitted', schema: {type: integer, minimum: 0, maximum: 600000}}
    read_timeout_ms: {name: timeout_ms, in: query, description: 'the same as `linearizable_timeout_ms`, if that is omitted', schema: {type: integer, minimum: 0, maximum: 600000}}
    partition: {name: partition, in: query, description: 'omitted: hash of `key`, else of `idempotency_key`, else partitions take turns (one per group commit)', schema: {type: integer, minimum: 0}}
    key: {name: key, in: query, description: URL-encoded bytes, schema: {type: string}}
    if_match: {name: If-Match, in: header, description: 'the key must have one of these entity tags (its cas in double quotes), or with `*` exist; else 412 `precondition_failed` with `current`', schema: {type: string}}
    if_none_match: {name: If-None-Match, in: header, description: 'the key must have none of these entity tags, or with `*` not exist; else 412 `precondition_failed` with `current`', schema: {type: string}}
    idempotency_key: {name: idempotency_key, in: query, description: 'the same key within the window returns the first answer''s offset. Each partition knows its own keys: without `partition` and `key` this one decides which it is, so a request that is sent again finds its first try as long as the topic has as many partitions', schema: {type: string, minLength: 1, maxLength: 512}}
    timeout_ms: {name: timeout_ms, in: query, description: 'how long to wait for the commit; then 200 with `synced:false` and `batch_id:0` (the write goes on). 0 answers at once. Omitted: wait, then 504. A write that the log has no room for in this time is refused with 503 and not stored', schema: {type: integer, minimum: 0, maximum: 600000}}
    keep_headers: {name: keep_headers, in: query, description: 'request headers to store with the message, joined by commas; of a repeated one the first. Not `Authorization`, nor those that describe the connection, such as `Host` and `Content-Length`', schema: {type: string, maxLength: 1024}}
    timing: {name: timing, in: query, description: timing in the body, schema: {type: boolean, default: false}}
    ts_ms: {name: ts_ms, in: query, description: "event time; omitted, the server's", schema: {type: integer, minimum: 0}}
    concern: {name: concern, in: query, description: 'what to wait for: `async`, the leader''s disk (with idempotency_key: the majority all the same); `sync-majority`, the commit; `sync-all`, the disks of all voters, and past the deadline a 504 that says how many have it. Omitted: the cluster''s. All the same on a single node', schema: {enum: [async, sync-majority, sync-all]}}
    durable: {name: durable, in: query, description: 'raises the concern `async` to a majority; refused by a rocket topic', schema: {type: boolean, default: false}}
    list_search: {name: search, in: query, description: 'only names that contain this, in any case', schema: {type: string, minLength: 1, maxLength: 249}}
    list_offset: {name: offset, in: query, description: 'leave out the first so many; for a list that is not in the order of names', schema: {type: integer, minimum: 0}}
    whole_topics: {name: whole_topics, in: query, description: 'count every partition of the topics that a group reads, also where it has neither a commit nor a member', schema: {type: boolean, default: false}}
    query_timeout_ms: {name: timeout_ms, in: query, description: 'how long the evaluation may take, from the arrival of the request; then it answers with what it has', schema: {type: integer, minimum: 1, maximum: 600000, default: 30000}}
    consistency: {name: consistency, in: query, description: '`leader`: as the leader sees it; another node asks the leader instead of showing what it has', schema: {enum: [leader]}}
    expected_offset: {name: expected_offset, in: query, description: 'append only if it is the next offset, else 412', schema: {type: integer, minimum: 0}}
  responses:
    Redirect:
      description: 'This node does not lead and has not forwarded the request (`AYDER_HA_FORWARD=0`, the header `Ayder-Forward: 0`, or no connection to the leader). Repeat it, body included, at `Location`, which has the same path and query'
      headers: {Location: {schema: {type: string}}}
      content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}
    Error: {description: An error, content: {application/json: {schema: {$ref: '#/components/schemas/Error'}}}}
  schemas:
    Name: {type: string, pattern: '^[A-Za-z0-9._-]{1,249}$'}
    OK: {type: object, required: [ok], properties: {ok: {const: true}}}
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
    Percentiles:
      type: object
      description: microseconds
      properties: {count: {type: integer}, p50_us: {type: number}, p90_us: {type: number}, p99_us: {type: number}, p99_9_us: {type: number}, p99_99_us: {type: number}, p99_999_us: {type: number}, max_us: {type: number}}
    Topic: {type: object, required: [ok, topic, partitions], properties: {ok: {const: true}, topic: {type: string}, partitions: {type: integer}}}
    BackupList:
      type: object
      required: [log, index, time_ms, whole_from, pieces]
      properties:
        log: {type: string, description: id of the log}
        index: {type: integer, description: of the last frame that the files have}
        time_ms: {type: integer, description: when that was written}
        whole_from: {type: integer, description: 'of states from this index on nothing is missing that was alive then'}
        incomplete: {type: boolean, description: present if the server found messages missing at its start}
        pieces: {type: array, items: {$ref: '#/components/schemas/BackupPiece'}}
    BackupPiece:
      type: object
      required: [name, id, size, first, last, reach, rewritten]
      properties:
        name: {type: string}
        id: {type: string, description: what no other file of that name has}
        size: {type: integer, description: bytes that count}
        first: {type: integer, description: the first index that it stands for}
        last: {type: integer, description: the last}
        reach: {type: integer, description: 'of a checkpoint: nothing in it is of a later index; 0 of a segment'}
        rewritten: {type: boolean, description: 'what was dead in it may be missing'}
    PipelineMade:
      type: object
      required: [ok, name, id]
      properties: {ok: {const: true}, name: {type: string}, id: {type: integer, description: 'another one if it is deleted and created again'}}
    Pipeline:
      type: object
      required: [name, id, created_batch_id, state, reason, lag, rows, steps, lost, scanned, skipped, late]
      properties:
        name: {type: string}
        id: {type: integer}
        created_batch_id: {type: integer}
        state: {enum: [running, waiting, failed]}
        reason: {type: [string, 'null'], description: why it waits or has failed}
        lag: {type: integer, description: messages that it has not read yet}
        rows: {type: integer, description: that it has written}
        steps: {type: integer}
        lost: {type: integer, description: 'messages that were not kept long enough for it, those included that had to be read again'}
        scanned: {type: [integer, 'null'], description: 'messages that it was given, those that it read again after a restart counted once; null where it does not run'}
        skipped: {type: [integer, 'null'], description: 'of those, the ones that do not decode or have no time'}
        late: {type: [integer, 'null'], description: 'of those, the ones that came when their windows were closed: they are in no row'}
        first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
        left_first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
        right_first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
    Source:
      type: object
      additionalProperties: false
      required: [topic]
      properties:
        topic: {$ref: '#/components/schemas/Name'}
        partition: {type: integer, minimum: -1, description: 'omitted or -1: all'}
        group: {$ref: '#/components/schemas/Name', description: whose committed offsets are where reading begins}
        offset: {type: integer, minimum: 0, description: inclusive}
        from_offset: {type: integer, minimum: 0, description: another name for offset}
        to_offset: {type: integer, minimum: 0, description: 'exclusive, in every partition; not in pipelines'}
        offsets: {type: object, additionalProperties: {type: integer, minimum: 0}, description: 'the same for each partition, by its number; not with partition'}
        limit: {type: integer, minimum: 1, description: 'messages that are looked at; omitted: all'}
        decode: {$ref: '#/components/schemas/Decode'}
    Decode:
      type: object
      additionalProperties: false
      properties:
        type: {enum: [json, avro, proto], default: json}
        encoding: {enum: [json, binary, confluent, container], description: 'how the type is written; `confluent` has a magic byte and a schema id before it, `container` is a whole Avro file'}
        schema_text: {type: string, description: 'an Avro schema, or a .proto file: the writer''s, but with `schema_id` or `container` the reader''s'}
        descriptor_set_b64: {type: string, contentEncoding: base64, description: 'a FileDescriptorSet, instead of a .proto file'}
        schema_id: {type: integer, description: of a registered schema}
        message: {type: string, description: 'the name of the Protobuf message'}
        apply_defaults: {type: boolean, description: 'fields that are not there have their defaults; omitted: all but proto2 fields that declare none'}
        field_aliases: {type: object, additionalProperties: {type: array, items: {type: string}}, description: 'other names of a field, in the order in which they are tried'}
        time_fields: {type: array, items: {type: string}, maxItems: 256, description: 'fields whose strings and numbers (Unix milliseconds) are times: they group and join by instant and are shown in UTC. Any other value becomes null'}
    FieldCounts:
      type: object
      additionalProperties: {type: integer}
      description: for each field that the request names, how many scanned messages had it (null counts). Absent if it names none
    UnusableCounts:
      type: object
      additionalProperties: {type: integer}
      description: by field, how many values were not numbers in a sum or average, or not times in one of `time_fields`. Absent if there were none
    Condition:
      type: object
      description: 'a field, a part or a header, with its op and a value; or `any`, `all`, `not`. `in` takes an array, `contains` looks into strings and arrays'
      additionalProperties: false
      properties:
        field: {type: string, description: names joined by dots}
        part: {enum: [key, value], description: 'the bytes of the message''s key or value, as a string'}
        header: {type: string, description: 'the first header of that name, in any case, as a string'}
        op: {enum: [eq, ne, lt, le, gt, ge, in, contains, exists]}
        value: {description: 'a string, number, truth value or null; for `in` an array of them'}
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
            size_ms: {type: integer, minimum: 1}
            advance_ms: {type: integer, minimum: 1, description: of a hopping window}
            gap_ms: {type: integer, minimum: 1, description: 'of a session: the silence that ends it'}
            ts_field: {type: string, description: 'Unix milliseconds or RFC 3339; omitted: the time in the log'}
            allowed_lateness_ms: {type: integer, minimum: 0, description: of pipelines}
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
                  field: {type: string, description: 'of a count: where it is neither missing nor null'}
                  as: {type: string, description: 'what it is called in the answer; omitted: the op, or op_field'}
        transform:
          type: object
          additionalProperties: false
          properties:
            left_fields: {type: array, items: {type: string}, description: 'empty: the whole message'}
            emit_rows: {type: integer, minimum: 0, maximum: 100000, description: 'omitted: 0 with measures; without them 200, or every match within `source.limit` if that is given'}
    Join:
      type: object
      additionalProperties: false
      required: [left, right, on]
      properties:
        left: {$ref: '#/components/schemas/Source'}
        right: {$ref: '#/components/schemas/Source'}
        on:
          type: object
          additionalProperties: false
          description: as many fields on either side, compared in their order
          properties:
            left_keys: {type: array, items: {type: string}, maxItems: 16}
            right_keys: {type: array, items: {type: string}, maxItems: 16}
            left_key: {type: string, description: 'instead of left_keys, where it is one'}
            right_key: {type: string}
        join:
          type: object
          additionalProperties: false
          properties: {type: {enum: [inner, left, right, full], default: inner}}
        window:
          type: object
          additionalProperties: false
          properties:
            size_ms: {type: integer, minimum: 0, default: 60000}
            allowed_lateness_ms: {type: integer, minimum: 0, default: 0}
            ts_field: {type: string, description: 'Unix milliseconds or RFC 3339; omitted: the time in the log'}
            left_ts_field: {type: string, description: of one side}
            right_ts_field: {type: string}
        emit:
          type: object
          additionalProperties: false
          properties:
            left_fields: {type: array, items: {type: string}, description: 'empty: the whole message'}
            right_fields: {type: array, items: {type: string}}
            max_rows: {type: integer, minimum: 1, maximum: 100000, default: 200}
            missing_as: {enum: ['null', empty], default: 'null', description: 'what stands for a field that a message has not, and for the message of a side that has none: null, or nothing and an empty object'}
        dedupe_once: {type: boolean, default: false}
        dedupe:
          type: object
          additionalProperties: false
          properties: {mode: {enum: [once, none]}}
    JoinResult:
      type: object
      required: [ok, rows, next_offsets, resume_offsets, stats, truncated]
      properties:
        ok: {const: true}
        rows:
          type: array
          description: by time, then by the messages' places
          items:
            type: object
            required: [key, keys, left_ts_ms, right_ts_ms, left, right]
            properties:
              key: {type: string, description: 'the keys joined by `|`, `null` for one that is missing'}
              keys: {type: array, items: {type: [string, 'null']}}
              left_ts_ms: {type: [integer, 'null']}
              right_ts_ms: {type: [integer, 'null']}
              left: {description: 'the fields, or the whole message; null (or, as `missing_as` says, an empty object) without a partner'}
              right: {description: the same}
        next_offsets: {$ref: '#/components/schemas/JoinOffsets'}
        resume_offsets: {$ref: '#/components/schemas/JoinOffsets'}
        resume:
          enum: [exact, overlapping, stalled]
          description: |
            Of a truncated answer, what going on from `resume_offsets` gives. `exact`: the following rows, each once.
            `overlapping`: some messages are joined again, and may come with another partner or none. `stalled`: the same answer.
            Pages can miss the pairs of a message that is out of order by more than `allowed_lateness_ms`.
        stats:
          type: object
          required: [left_scanned, right_scanned, rows, watermark_ms, outer_left, outer_right, late_left, late_right, dedupe_once]
          properties:
            left_scanned: {type: integer}
            right_scanned: {type: integer}
            left_fields: {$ref: '#/components/schemas/FieldCounts'}
            right_fields: {$ref: '#/components/schemas/FieldCounts'}
            left_unusable: {$ref: '#/components/schemas/UnusableCounts'}
            right_unusable: {$ref: '#/components/schemas/UnusableCounts'}
            left_skipped: {type: integer, description: 'that do not decode, or have no time'}
            right_skipped: {type: integer}
            left_first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
            right_first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
            rows: {type: integer}
            watermark_ms: {type: [integer, 'null'], description: 'null: a side had no message'}
            outer_left: {type: integer}
            outer_right: {type: integer}
            late_left: {type: integer, description: always 0}
            late_right: {type: integer, description: always 0}
            dedupe_once: {type: boolean}
        truncated: {type: boolean}
        truncated_by: {enum: [limit, rows, memory, time, output]}
        limits: {$ref: '#/components/schemas/QueryLimits'}
        role: {const: follower}
    JoinOffsets:
      type: object
      description: 'of a side that reads one partition its offset, of one that reads all an object of them, which goes into `offsets` as it is'
      required: [left, right]
      properties:
        left: {oneOf: [{type: integer}, {type: object, additionalProperties: {type: integer}}]}
        right: {oneOf: [{type: integer}, {type: object, additionalProperties: {type: integer}}]}
    SchemaID: {type: object, required: [ok, id], properties: {ok: {const: true}, id: {type: integer}}}
    QueryResult:
      type: object
      required: [ok, rows, aggregates, source, stats, truncated]
      properties:
        ok: {const: true}
        rows: {type: array, items: {}, description: 'messages that match, projected'}
        aggregates:
          type: array
          description: by window, then by group; each has its measures besides
          items:
            type: object
            required: [key, group]
            additionalProperties: true
            properties:
              key: {type: string, description: '`f1=v1|f2=v2`. 7 and "7" look the same here; `group` tells them apart'}
              overflowed: {type: array, items: {type: string}, description: measures that are null because their sum is beyond a 64-bit float}
              group: {type: object, additionalProperties: true}
              window_start_ms: {type: integer}
              window_end_ms: {type: integer, description: exclusive}
        source:
          type: object
          required: [topic, group, partition, consumed]
          properties:
            topic: {type: string}
            group: {type: [string, 'null']}
            partition: {type: [integer, 'null']}
            next_offset: {type: integer, description: of a single partition}
            next_offsets: {type: object, additionalProperties: {type: integer}, description: of all partitions}
            remaining: {type: integer, description: messages that were not looked at}
            consumed: {type: integer}
        stats:
          type: object
          required: [scanned, matched, skipped]
          properties:
            scanned: {type: integer}
            matched: {type: integer}
            skipped: {type: integer, description: 'that do not decode, or have no time where one is needed'}
            fields: {$ref: '#/components/schemas/FieldCounts'}
            unusable: {$ref: '#/components/schemas/UnusableCounts'}
            first_skipped: {$ref: '#/components/schemas/FirstSkipped'}
        truncated: {type: boolean}
        truncated_by: {enum: [limit, rows, memory, time, output]}
        limits: {$ref: '#/components/schemas/QueryLimits'}
        role: {const: follower}
    FirstSkipped:
      type: object
      description: the first message that was skipped, if any was; of a pipeline, the first since this node took it up
      required: [partition, offset, reason]
      properties: {partition: {type: integer}, offset: {type: integer}, reason: {type: string}}
    QueryLimits:
      type: object
      description: what the query or join was allowed
      required: [timeout_ms, memory_bytes, output_bytes]
      properties: {timeout_ms: {type: integer}, memory_bytes: {type: integer}, output_bytes: {type: integer}}
    Progress:
      type: string
      description: |
        If `Accept` asks for JSON lines and the evaluation takes over a second: a line
        `{"progress":{"scanned":1,"total":9,"elapsed_ms":1000}}` every second, then the result or an error as the last line.
    KVChanged:
      type: object
      required: [ok]
      properties:
        ok: {const: true}
        deleted: {type: boolean, description: of a DELETE}
        cas: {type: integer}
        sealed: {const: true}
        durable: {type: boolean}
        mode: {const: sealed}
        synced: {type: boolean}
        batch_id: {type: integer}
        acked_nodes: {type: integer}
        recv_parse_us: {type: integer}
        queue_us: {type: integer}
        produce_us: {type: integer}
        sync_wait_us: {type: integer}
        server_us: {type: integer}
    KVValue:
      type: object
      required: [value, cas]
      properties:
        value: {type: string, contentEncoding: base64}
        cas: {type: integer}
        role: {const: follower}
    KVMeta:
      type: object
      required: [cas, ttl_ms, size]
      properties:
        cas: {type: integer}
        ttl_ms: {type: [integer, 'null'], description: what is left}
        size: {type: integer, description: of the value in bytes}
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
              cas: {type: integer}
              ttl_ms: {type: [integer, 'null']}
              size: {type: integer}
        count: {type: integer}
        last_event_id: {type: string, description: with it as Last-Event-ID a watch goes on where this page was made}
        truncated: {type: boolean, description: more may follow}
        next_after: {type: string}
        next_after_b64: {type: string, contentEncoding: base64}
        role: {const: follower}
    Place: {type: object, required: [topic, partition], properties: {topic: {type: string}, partition: {type: integer}}}
    Assignment:
      type: object
      required: [ok, group, member, session_ms, heartbeat_ms, generation, assigned, revoked]
      properties:
        ok: {const: true}
        group: {type: string}
        member: {type: string}
        session_ms: {type: integer}
        heartbeat_ms: {type: integer, description: ask again within this time; short while partitions move}
        generation: {type: integer, description: log index of the group's last change}
        assigned: {type: array, items: {$ref: '#/components/schemas/Place'}, description: what the member may handle}
        revoked: {type: array, items: {$ref: '#/components/schemas/Place'}, description: what it must stop handling before it names this generation}
    Polled:
      type: object
      required: [messages, count, partitions, truncated, heartbeat_ms, generation, assigned, revoked]
      properties:
        messages:
          type: array
          items:
            allOf: [{$ref: '#/components/schemas/Place'}, {$ref: '#/components/schemas/Message'}]
            description: as in a page, and `topic`
        count: {type: integer}
        partitions:
          type: array
          items:
            type: object
            required: [topic, partition, next_offset, committed_offset]
            properties:
              topic: {type: string}
              partition: {type: integer}
              next_offset: {type: integer, description: commit this when the messages are handled}
              committed_offset: {type: [integer, 'null']}
        truncated: {type: boolean, description: there was more than fitted}
        heartbeat_ms: {type: integer}
        generation: {type: integer}
        assigned: {type: array, items: {$ref: '#/components/schemas/Place'}}
        revoked: {type: array, items: {$ref: '#/components/schemas/Place'}}
    Groups:
      type: object
      required: [ok, groups, count, truncated]
      properties:
        ok: {const: true}
        groups:
          type: array
          items:
            type: object
            required: [group, state, topics, members, partitions, lag]
            properties:
              group: {type: string}
              state: {$ref: '#/components/schemas/GroupState'}
              topics: {type: array, items: {type: string}, description: the first 64}
              members: {type: integer}
              partitions: {type: integer, description: 'in which it has committed, or which a member handles'}
              lag: {type: integer, description: messages that it has not read there}
        count: {type: integer}
        total: {type: integer, description: 'on all pages; only with `search`, `sort` or `offset`'}
        truncated: {type: boolean, description: 'there are more: ask with `after`'}
        role: {const: follower}
    GroupState: {enum: [empty, stable, rebalancing], description: 'no members, all is settled, partitions move'}
    Group:
      type: object
      required: [ok, group, state, members, partitions, lag, truncated]
      properties:
        ok: {const: true}
        group: {type: string}
        state: {$ref: '#/components/schemas/GroupState'}
        generation: {type: integer}
        members:
          type: array
          items:
            type: object
            required: [member, session_ms, topics, assigned, revoked]
            properties:
              member: {type: string}
              session_ms: {type: integer}
              topics: {type: array, items: {type: string}}
              assigned: {type: array, items: {$ref: '#/components/schemas/Place'}}
              revoked: {type: array, items: {$ref: '#/components/schemas/Place'}}
        partitions:
          type: array
          description: in which it has committed, or which a member handles; the first 10000
          items:
            type: object
            required: [topic, partition, committed_offset, earliest_offset, next_offset, lag, member]
            properties:
              topic: {type: string}
              partition: {type: integer}
              committed_offset: {type: [integer, 'null']}
              earliest_offset: {type: integer}
              next_offset: {type: integer}
              lag: {type: integer}
              member: {type: [string, 'null'], description: who handles it}
        lag: {type: integer}
        truncated: {type: boolean}
        role: {const: follower}
    TopicSettings:
      type: object
      required: [topic, partitions, mode, ttl_ms, max_bytes, id, created_batch_id]
      properties:
        topic: {$ref: '#/components/schemas/Name'}
        partitions: {type: integer}
        mode: {enum: [sealed, rocket]}
        ttl_ms: {type: integer, description: "the topic's own policy, 0: none"}
        max_bytes: {type: integer, description: likewise}
        id: {type: integer, description: 'its number in the log, never given again'}
        created_batch_id: {type: integer, description: log index of the group commit that created it}
    Produced:
      type: object
      required: [ok, offset, partition, batch_id, sealed, durable, mode, synced]
      properties:
        ok: {const: true}
        offset: {type: integer}
        partition: {type: integer}
        batch_id: {type: integer, description: 'log index of the group commit; 0 when answered before it, for a duplicate and in rocket topics'}
        sealed: {type: boolean, description: 'false: a rocket topic'}
        durable: {type: boolean, description: 'on disk, in a cluster on a majority''s'}
        mode: {enum: [sealed, rocket]}
        duplicate: {type: boolean}
        synced: {type: [boolean, 'null'], description: what its concern asks for was reached}
        acked_nodes: {type: integer, description: 'with `sync-all`: voters that have it'}
        recv_parse_us: {type: integer}
        queue_us: {type: integer}
        produce_us: {type: integer}
        sync_wait_us: {type: integer}
        server_us: {type: integer}
    ProducedMany:
      type: object
      required: [ok, first_offset, count, partition, batch_id, sealed, durable, mode, synced]
      properties:
        ok: {const: true}
        first_offset: {type: integer}
        count: {type: integer}
        partition: {type: integer}
        batch_id: {type: integer}
        sealed: {type: boolean, description: 'false: a rocket topic'}
        durable: {type: boolean, description: 'on disk, in a cluster on a majority''s'}
        mode: {enum: [sealed, rocket]}
        duplicate: {type: boolean}
        synced: {type: [boolean, 'null'], description: what its concern asks for was reached}
        acked_nodes: {type: integer, description: 'with `sync-all`: voters that have it'}
        recv_parse_us: {type: integer}
        queue_us: {type: integer}
        produce_us: {type: integer}
        sync_wait_us: {type: integer}
        server_us: {type: integer}
    ProducedEvents:
      type: object
      required: [ok]
      description: 'of a single event as of a produce, of a batch as of many; an empty batch has only ok and count'
      properties:
        ok: {const: true}
        offset: {type: integer}
        first_offset: {type: integer, description: 'of the first event; the others follow it, unless there is offsets'}
        count: {type: integer}
        duplicates: {type: integer, description: 'events that were there before'}
        offsets: {type: array, items: {type: integer}, description: 'of all events, if there are duplicates or several partitions'}
        partitions: {type: array, items: {type: integer}, description: 'of all events, if there are several'}
        partition: {type: integer, description: of the first event}
        batch_id: {type: integer, description: of the last commit}
        sealed: {type: boolean, description: 'false: a rocket topic'}
        durable: {type: boolean, description: 'on disk, in a cluster on a majority''s'}
        mode: {enum: [sealed, rocket]}
        duplicate: {type: boolean}
        synced: {type: [boolean, 'null'], description: what its concern asks for was reached}
        acked_nodes: {type: integer, description: 'with `sync-all`: voters that have it'}
        recv_parse_us: {type: integer}
        queue_us: {type: integer}
        produce_us: {type: integer}
        sync_wait_us: {type: integer}
        server_us: {type: integer}
    CloudEvent:
      type: object
      required: [specversion, id, source, type]
      additionalProperties: {type: [string, integer, boolean, 'null']}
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
        stream: {const: true}
        exactlyOnce: {type: boolean}
    Counted: {type: object, required: [ok, count], properties: {ok: {const: true}, count: {type: integer}}}
    Receipts: {type: object, additionalProperties: false, required: [receipts], properties: {receipts: {type: array, minItems: 1, maxItems: 1000, items: {type: string}}}}
    Taken:
      type: object
      required: [ok, messages, count]
      properties:
        ok: {const: true}
        messages:
          type: array
          items:
            allOf:
              - $ref: '#/components/schemas/Message'
              - type: object
                required: [attempt, receipt]
                properties:
                  attempt: {type: integer, description: 'how often it has been delivered, this time included'}
                  receipt: {type: string, description: 'names this delivery; opaque, and safe in a URL'}
        count: {type: integer}
        lease_until_ms: {type: integer, description: "when the leases end, by the server's clock"}
        limited: {enum: [max_in_flight, max_blocked, max_delayed], description: the limit that keeps further messages back}
    QueueSettings:
      type: object
      properties:
        lease_ms: {type: integer, minimum: 1, maximum: 43200000, default: 30000}
        backoff_ms: {type: integer, minimum: 0, default: 1000, description: 'the wait after the first failed attempt; it doubles with each further one'}
        backoff_max_ms: {type: integer, minimum: 0, maximum: 31622400000, default: 300000}
        max_attempts: {type: integer, minimum: 0, default: 5, description: '0: no limit'}
        max_in_flight: {type: integer, minimum: 1, maximum: 1000000, default: 10000}
        ordered: {type: boolean, default: false, description: messages of one key are handed out one after the other}
        dead_letter_topic: {type: string, description: '`TOPIC.GROUP.dead` for a new group; created with the first dead letter'}
    QueueSet:
      type: object
      required: [ok, topic, group, settings]
      properties: {ok: {const: true}, topic: {type: string}, group: {type: string}, settings: {$ref: '#/components/schemas/QueueSettings'}}
    Queue:
      type: object
      required: [topic, group, waiting, in_flight, delayed, oldest_ms, dead_letters, dead_pending, totals, settings]
      properties:
        topic: {type: string}
        group: {type: string}
        waiting: {type: integer, description: 'can be taken, wait for their key, or were not reached by a take yet'}
        in_flight: {type: integer}
        delayed: {type: integer, description: wait for their delay or backoff}
        oldest_ms: {type: integer, description: how long the oldest waiting message has waited}
        dead_letters: {type: integer, description: what a redrive would give back}
        dead_pending: {type: integer, description: 'given up, and not yet in the dead-letter topic'}
        dead_letter_error: {type: string, description: 'why those cannot be written; only the leader says so'}
        totals:
          type: object
          required: [delivered, retried, acked, dead, expired]
          properties:
            delivered: {type: integer, description: attempts}
            retried: {type: integer, description: "attempts that were not a message's first"}
            acked: {type: integer}
            dead: {type: integer}
            expired: {type: integer, description: removed by retention before they were done}
        settings: {$ref: '#/components/schemas/QueueSettings'}
    Message:
      type: object
      required: [offset, partition, ts_ms]
      properties:
        offset: {type: integer}
        partition: {type: integer}
        value: {type: [string, 'null'], description: 'null if a Kafka client wrote it so'}
        value_b64: {type: [string, 'null']}
        key: {type: [string, 'null']}
        key_b64: {type: [string, 'null']}
        ts_ms: {type: integer}
        deliver_at_ms: {type: integer, description: 'of a delayed message: from when queue groups hand it out'}
        headers: {type: object, additionalProperties: {type: string}, description: a value that is not UTF-8 comes as base64 under the name with _b64 behind it}
    TopicPage:
      type: object
      required: [messages, count, next_offsets, cursor, truncated]
      properties:
        messages:
          type: array
          items: {$ref: '#/components/schemas/Message'}
        count: {type: integer}
        next_offsets: {type: object, additionalProperties: {type: integer}, description: 'the next offset to read, by partition'}
        cursor: {type: string, description: 'the same, for the next request'}
        truncated: {type: boolean, description: more was there than fitted}
        role: {const: follower, description: a node that does not lead has answered}
    Page:
      type: object
      required: [messages, count, next_offset, committed_offset, truncated]
      properties:
        messages:
          type: array
          items: {$ref: '#/components/schemas/Message'}
        count: {type: integer}
        next_offset: {type: integer, description: behind the last message of this answer}
        committed_offset: {type: [integer, 'null'], description: "the group's; without one 0, or null with `AYDER_COMMIT_IS=last`"}
        truncated: {type: boolean, description: more was there than fitted}
        role: {const: follower, description: a node that does not lead has answered}
    Error:
      type: object
      required: [ok, error, message, docs]
      properties:
        ok: {const: false}
        error:
          enum:
            - bad_parameter # 400
            - bad_namespace # 400
            - unknown_key # 404
            - cas_mismatch # 409
            - unknown_parameter # 400
            - repeated_parameter # 400
            - bad_path # 400
            - bad_json # 400
            - unknown_field # 400
            - bad_query # 400
            - bad_schema # 400
            - unknown_schema # 404
            - schema_limit # 409
            - bad_pipeline # 400
            - unknown_pipeline # 404
            - pipeline_exists # 409
            - pipeline_limit # 409
            - limit_reached # 409
            - output_too_large # 422
            - bad_ndjson # 400
            - empty_ndjson # 400
            - missing_topic # 400
            - bad_topic # 400
            - bad_partitions # 400
            - bad_group # 400
            - bad_key # 400
            - bad_message_header # 400
            - bad_member # 400
            - bad_member_id # 400
            - unknown_group # 404
            - unknown_member # 409
            - fenced # 409
            - group_active # 409
            - unauthorized # 401
            - forbidden # 403
            - not_found # 404
            - unknown_topic # 404
            - unknown_partition # 404
            - unknown_node # 404
            - method_not_allowed # 405
            - request_timeout # 408
            - redirect_to_leader # 307
            - topic_exists # 409
            - stale_token # 409
            - stale_receipt # 409
            - bad_receipt # 400
            - unknown_queue # 404
            - fewer_partitions # 409
            - not_clustered # 409
            - node_conflict # 409
            - offset_gone # 410
            - cursor_gone # 410
            - bad_cursor # 400
            - file_gone # 410
            - bad_stream # 400
            - bad_stream_header # 400
            - bad_stream_body # 400
            - bad_stream_offset # 400
            - bad_epoch # 400
            - stale_epoch # 403
            - unknown_stream # 404
            - stream_conflict # 409
            - stream_closed # 409
            - sequence_gap # 409
            - stream_gone # 410
            - bad_cloudevent # 400
            - unsupported_media_type # 415
            - unexpected_offset # 412
            - body_too_large # 413
            - offset_out_of_range # 416
            - unsupported_encoding # 415
            - precondition_failed # 412
            - rate_limited # 429
            - bad_gzip # 400
            - needs_sealed # 400
            - storage_failed # 500
            - storage_damaged # 500
            - internal # 500
            - overloaded # 503
            - starting # 503
            - no_leader # 503
            - node_removed # 503
            - leader_without_tls # 503
            - stream_ended # 503
            - leadership_lost # 503
            - change_failed # 503
            - not_upgraded # 503
            - commit_timeout # 504
            - disk_full # 507
            - bad_request_line # 400
            - bad_method # 400
            - method_too_long # 501
            - bad_target # 400
            - uri_too_long # 414
            - unsupported_version # 505
            - bad_line_end # 400
            - bad_header # 400
            - repeated_header # 400
            - headers_too_large # 431
            - too_many_headers # 431
            - bad_host # 400
            - bad_content_length # 400
            - unsupported_transfer_encoding # 501
            - bad_transfer_encoding # 400
            - bad_framing # 400
            - expectation_failed # 417
            - bad_chunk # 400
            - bad_trailer # 400
            - trailers_too_large # 431
            - bad_escape # 400
        message: {type: string}
        docs: {type: string}
        earliest_offset: {type: integer, description: of 410 and 416}
        attribute: {type: string, description: 'of `bad_cloudevent`: which is wrong'}
        index: {type: integer, description: 'of `bad_cloudevent`: the event in the batch'}
        earliest_cursor: {type: string, description: 'of `cursor_gone`, unless the topic is another one'}
        next_offset: {type: integer, description: 'of 410, 412 and 416'}
        current: {type: integer, description: 'of 409 `cas_mismatch` and 412 `precondition_failed`: the cas that the key has, 0 for none'}
        leader: {type: string, description: 'of 307: host:port'}
        leader_url: {type: string, description: 'of 307: the same with its scheme'}
        committed: {const: true, description: 'of 504 with `sync-all`: a majority has the write'}
        stale: {type: array, items: {type: string}, description: 'of `stale_receipt`: the receipts that came too late'}
        count: {type: integer, description: 'of `stale_receipt`: how many others took effect'}
        rejoin: {const: true, description: 'of `unknown_member`: join again'}
        acked_nodes: {type: integer, description: 'of 504 with `sync-all`: voters that have it'}
    Member:
      type: object
      additionalProperties: false
      required: [node_id]
      properties:
        node_id: {type: string, minLength: 1, maxLength: 128}
        advertise_addr: {type: string, description: 'host:port of its raft listener; required to add'}
        http_addr: {type: string, description: 'host:port for clients; omitted: the node says so itself'}
        https_addr: {type: string, description: 'the same for clients that speak TLS'}
        priority: {type: integer, description: the highest healthy one is to lead}
    MemberChanged:
      type: object
      properties:
        ok: {const: true}
        node_id: {type: string}
        voter: {type: boolean}
        removed: {const: true}
    Membership:
      type: object
      properties:
        ok: {const: true}
        node_id: {type: string, description: who answers}
        leader: {type: string, description: empty without one}
        term: {type: integer}
        nodes: {type: array, items: {$ref: '#/components/schemas/Peer'}}
        count: {type: integer}
    Peer:
      type: object
      properties:
        node_id: {type: string}
        raft_addr: {type: string}
        http_addr: {type: string, description: empty if not known}
        https_addr: {type: string, description: 'empty: it serves no TLS, or that is not known'}
        priority: {type: integer}
        voter: {type: boolean}
        self: {type: boolean}
        leader: {type: boolean}
        connected: {type: boolean}
        match_index: {type: integer}
        lag: {type: integer, description: entries}
        progress_known: {type: boolean, description: '`match_index` and `lag` mean something: the leader knows those of all nodes, another node its own'}
        last_contact_ms: {type: [integer, 'null'], description: 'null: never'}
    ClusterStatus:
      type: object
      properties:
        ok: {const: true}
        node_id: {type: string}
        role: {enum: [leader, follower, candidate, learner]}
        role_code: {type: integer, minimum: 0, maximum: 3}
        term: {type: integer}
        fresh_quorum: {type: boolean}
        leader: {type: [object, 'null'], properties: {node_id: {type: string}, http_addr: {type: string}, https_addr: {type: string}}}
        commit_index: {type: integer}
        applied_index: {type: integer}
        last_index: {type: integer}
        lag: {type: integer, description: committed entries that this node has still to apply}
        caught_up: {type: boolean}
        lost_index: {type: integer, description: 'up to here the node lacks entries that its log had before it was damaged; 0: none'}
        write_concern: {type: integer}
        peers: {type: array, items: {$ref: '#/components/schemas/Peer'}}
        leader_changes:
          type: array
          description: 'the last 16 leaders that this node has seen since it started, newest first; absent on a single node'
          items:
            type: object
            required: [at_ms, term, leader, previous, gap_ms]
            properties:
              at_ms: {type: integer}
              term: {type: integer}
              leader: {type: string}
              previous: {type: [string, 'null'], description: 'null: the first that it has seen'}
              gap_ms: {type: [integer, 'null'], description: 'from its last contact with the previous leader until it knew this one, give or take 100 ms'}
        version: {type: string, description: of the program}
        advertise_addr: {type: string, description: 'where this node''s own settings have the others reach it; empty on a single node'}
        disk_free_bytes: {type: integer, description: 'of the file system that has the data; 0: not known'}
        disk_size_bytes: {type: integer}
        disk_full: {type: boolean, description: 'there is no space for another segment: writes are answered 507 `disk_full`'}
        clock_ms: {type: integer, description: 'what this machine''s clock shows, in Unix milliseconds'}
        clock_correction_ms: {type: integer, description: 'what this node adds to it as a leader, because most nodes show another time'}
