import { Appender, placeIn, type Stored } from "./append.js";
import {
  type BatchOptions,
  batchesOf,
  type ConsumeOptions,
  consumer,
  type GroupConsumer,
  settingsOf,
  type Topics,
} from "./consumer.js";
import { type CallOptions, limitsOf } from "./deadline.js";
import { AyderError, hasCode, ServerError } from "./errors.js";
import type { Op } from "./op.js";
import { BatchingProducer, type ProducerOptions, type TopicProducer } from "./producer.js";
import { type Handler, Worker, type WorkOptions } from "./queue.js";
import { checkOffset, type Reset, type ResetOptions, resetsIn, tell, type WireResets } from "./resets.js";
import { Rows } from "./rows.js";
import { runSQL, type SQLOptions, type SQLParam, type SQLResult } from "./sql.js";
import { type GetTicket, Tickets } from "./tickets.js";
import { type Topic, type TopicOptions, topicFields, toTopic } from "./topics.js";
import { type Call, type ClientOptions, pathOf, type Query, Transport } from "./transport.js";
import type { Abortable, Change, Data, Entry, Message, Outcome, Position, Produced, StoredRecord } from "./values.js";
import * as wire from "./values.js";

/** The leader answers an id that no change has with the current state. */
const noEvent = String(1n << 62n);

export interface ProduceOptions extends CallOptions {
  partition?: number;
  /** Names the event, such as "order-17-paid", so that the call itself can be repeated. Retries need none. */
  idempotencyKey?: string;
}

export interface FollowOptions extends Abortable, ResetOptions {
  /** The default is "earliest". */
  start?: "earliest" | "latest";
  /** Continues after the record that had it. */
  cursor?: string;
  key?: string;
  keyPrefix?: string;
  /** Only messages with this header, as "name:value". */
  header?: string;
  /**
   * Reads with tickets from your backend instead of a token. Their URL has the start and the filters. The loop then
   * outlasts any outage, and waits for a topic that does not exist. It throws if all tickets are refused for
   * `retryForMs`.
   */
  getTicket?: GetTicket;
  /**
   * Is called, and awaited, when the loop has had all that is stored, and again after each new connection. A ticket's
   * URL needs `synced=true` for that.
   */
  onSynced?: () => unknown;
}

export interface PutOptions extends CallOptions {
  /** The key must have this cas, or for 0n must not exist. */
  cas?: bigint;
  /** That of the entry with `cas`. The write then also fails if a restore has taken that entry back. */
  history?: string;
  ttlMs?: number;
}

export interface IncrementOptions extends CallOptions {
  /** Applies only if the call creates the key. */
  ttlMs?: number;
  /** If it was used before, nothing is added, and the call returns what its first use did. Retries need none. */
  idempotencyKey?: string;
}

export interface RequestOptions extends CallOptions {
  headers?: Record<string, string>;
  /** The call may be sent again after an unknown outcome, as a GET always may. */
  idempotent?: boolean;
}

/** With a key of the library's, the server can have found only an earlier attempt of the same call. */
function isDuplicate(stored: Stored, { idempotencyKey }: ProduceOptions): boolean {
  return Boolean(idempotencyKey && stored.duplicate);
}

/**
 * A client of one server or cluster, for any number of concurrent calls. It needs no closing. Its records and results
 * can be given to JSON.stringify. An aborted write throws the signal's reason, and may still take effect.
 *
 * The keys of the key-value store are text, and `fetch` cannot name "." and "..". In Node, NODE_EXTRA_CA_CERTS trusts
 * your own authority.
 *
 * A browser does not say why a request has failed, so a write to a server that is down ends in UncertainError. It may
 * also resend a request whose connection broke, so a CasMismatchError can be the call's own doing.
 */
export class Client {
  readonly #transport: Transport;
  readonly #appender: Appender;

  /** `servers` are the URLs of all nodes, in an array or separated by commas. */
  constructor(servers: string | readonly string[], options: ClientOptions = {}) {
    if (typeof servers !== "string" && !Array.isArray(servers)) {
      throw wire.wrongType("the servers", "a string or an array of URLs", servers);
    }
    this.#transport = new Transport(typeof servers === "string" ? servers.split(",") : servers, options);
    this.#appender = new Appender(this.#transport);
  }

  /** Stores a message once, however often it has to be sent. */
  async produce(
    topic: string,
    value: Data | null,
    options: Omit<Message, "value"> & ProduceOptions = {},
  ): Promise<Produced> {
    if (typeof options !== "object") throw wire.wrongType("the options", "an object such as { key }", options);
    const stored = await this.#append(topic, Rows.of([{ ...options, value }]), options);
    return wire.toProduced(stored.partition, stored.first_offset, isDuplicate(stored, options));
  }

  /** Stores messages with one request, each in its key's partition. They are stored all or none. */
  async produceBatch(topic: string, messages: readonly Message[], options: ProduceOptions = {}): Promise<Produced[]> {
    if (!Array.isArray(messages)) throw wire.wrongType("the messages", "an array", messages);
    const rows = Rows.of(messages);
    if (rows.count === 0) return [];
    const stored = await this.#append(topic, rows, options);
    if (stored.duplicate && stored.count !== rows.count) {
      const counts = `its count was ${stored.count}, not ${rows.count}`;
      throw new AyderError(`the idempotency key was used for another batch: ${counts}`);
    }
    return Array.from({ length: rows.count }, (_, i) =>
      wire.toProduced(...placeIn(stored, i), isDuplicate(stored, options)),
    );
  }

  /** Returns a producer that sends messages to a topic in batches, in the background. */
  producer(topic: string, options: ProducerOptions = {}): TopicProducer {
    if (typeof options !== "object") throw wire.wrongType("the options", "an object such as { inFlight }", options);
    pathOf([topic]); // A wrong name throws here, and not in the background.
    return new BatchingProducer(this.#appender, topic, options);
  }

  /**
   * Closes all producers of this client for a shutdown, with one deadline. Then those that still hold messages stop and
   * hand them back, so that Node can exit. It throws the StoppedError of the first that has stopped, now or earlier.
   */
  closeProducers(options: CallOptions = {}): Promise<void> {
    return BatchingProducer.closeAll(this.#appender, options);
  }

  async #append(topic: string, rows: Rows, options: ProduceOptions): Promise<Stored> {
    const { partition, idempotencyKey } = options;
    const { sessions, rocketTopics } = this.#appender;
    const limits = limitsOf(options);
    const send = (key?: string) =>
      this.#appender.append(topic, rows, { partition, key, session: Boolean(key) && !idempotencyKey, ...limits });
    if (idempotencyKey) return send(idempotencyKey);
    try {
      if (!rocketTopics.has(topic)) return await sessions.run(send);
    } catch (error) {
      if (!hasCode(error, "needs_sealed")) throw error;
      rocketTopics.add(topic);
    }
    return send();
  }

  /**
   * Joins a group, and yields the messages of this member's partitions at least once. A message is done when the same
   * loop asks for the next, so it comes again after a break or an exception. To stop after it, commit and then break. A
   * body that passes messages on without waiting needs `autoDone: false`, and so does Node's `pipeline`.
   * To leave the group, end the loop, abort the signal, call `return()`, or declare it with `await using`.
   */
  consume(topics: Topics, group: string, options: ConsumeOptions = {}): GroupConsumer {
    return consumer(this.#transport, settingsOf(topics, group, options));
  }

  /** Is like `consume`, but yields arrays that are done together. Only `idleTimeoutMs` yields empty ones. */
  batches(topics: Topics, group: string, options: BatchOptions = {}): GroupConsumer<StoredRecord[]> {
    return consumer(this.#transport, { ...settingsOf(topics, group, options), batches: batchesOf(options) });
  }

  /** Creates a topic, unless it exists with these settings. It needs the role admin. */
  async createTopic(name: string, options: TopicOptions = {}): Promise<void> {
    if (typeof options !== "object") throw wire.wrongType("the options", "an object such as { partitions }", options);
    const body = wire.toBody(topicFields(name, options));
    await this.#transport.do({ method: "POST", path: "/broker/topics", body, name, write: true, ...limitsOf(options) });
  }

  /** Returns a topic's settings and offsets, and sees every acknowledged write. It throws if there is no such topic. */
  async describeTopic(name: string, options: CallOptions = {}): Promise<Topic> {
    const path = pathOf(["broker", "topics", name], { consistency: "leader" });
    return this.#transport.do({ method: "GET", path, ...limitsOf(options) }, toTopic);
  }

  /**
   * Yields an existing topic without a group, each message once, and resumes after a lost connection. If the next
   * messages are gone, it throws ServerError with cursor_gone; to go on, pass the `earliest_cursor` in its details.
   * After a restore or a repair it warns and goes on. `onReset` is told in all these cases.
   *
   * In a topic that was made anew, it warns and goes on with the first message. With `onReset` it throws cursor_gone
   * instead, so that a program which mirrors the topic starts over.
   */
  async *follow(topic: string, options: FollowOptions = {}): AsyncGenerator<StoredRecord & { cursor: string }, void> {
    const { start = "earliest", key, keyPrefix, header, signal } = options;
    const query = { offset: start, key, key_prefix: keyPrefix, header, synced: options.onSynced && "true" };
    const path = ["broker", "consume", topic, "follow"];
    const goesOn = options.onReset ? ["restored", "repaired"] : ["restored", "repaired", "recreated"];
    type Event = wire.WireRecord & WireResets & { reason?: string };
    const tickets = options.getTicket && new Tickets(this.#transport, topic, options.getTicket);
    if (tickets && (options.start ?? key ?? keyPrefix ?? header) !== undefined) {
      throw new TypeError("with getTicket, the start and the filters belong in the ticket's URL");
    }
    const events = this.#transport.events<Event>(path, query, options.cursor, signal, tickets);
    for await (const { name, data, cursor } of events) {
      if (name === "synced") {
        await options.onSynced?.();
        continue;
      }
      if (name !== "reset") {
        yield Object.assign(wire.toRecord(topic, data, /\.(.*)/.exec(cursor)?.[1]), { cursor });
        continue;
      }
      const resets = resetsIn(data);
      for (const reset of resets) await tell(this.#transport, "follow", reset, options);
      if (resets.length > 0 && resets.every(({ reason }) => goesOn.includes(reason))) continue;
      const message = `the position in ${topic} is gone (${data.reason})`;
      throw new ServerError(410, { ...data, error: "cursor_gone", message, earliest_cursor: cursor });
    }
  }

  /**
   * Is for programs that store offsets. It takes the offset after a record, and the record's history. It returns
   * nothing unless a restore has taken that record back, or its topic was made anew: then other messages get the
   * offsets from `to` on. Without a history, it always returns nothing.
   */
  async checkOffset(
    topic: string,
    next: Position & { history?: string },
    options: CallOptions = {},
  ): Promise<Reset | undefined> {
    return checkOffset(this.#transport, { ...next, topic }, limitsOf(options));
  }

  /**
   * Runs a queue group's jobs, renewing their leases. A job whose handler throws is retried. Once the signal is aborted
   * it waits for the running jobs, and gives back those that fail without using an attempt. A job's signal is
   * also aborted if the job is cancelled or goes to another worker. It warns if the group is paused or at a limit.
   */
  work(topic: string, group: string, handler: Handler, options: WorkOptions = {}): Promise<void> {
    return new Worker(this.#transport, topic, group, handler, options).run();
  }

  /** Reads a key, and sees every acknowledged write. */
  async get(namespace: string, key: string, options: CallOptions = {}): Promise<Entry | undefined> {
    const path = pathOf(["kv", namespace, key], { consistency: "leader" });
    try {
      return wire.toEntry(await this.#transport.do({ method: "GET", path, ...limitsOf(options) }));
    } catch (error) {
      if (hasCode(error, "unknown_key")) return undefined;
      throw error;
    }
  }

  /**
   * Sets a key and returns its new cas. A lost response throws UncertainError: a repeat could undo another's write, or
   * mismatch with its own.
   */
  async put(namespace: string, key: string, value: Data, options: PutOptions = {}): Promise<bigint> {
    const { cas, history, ttlMs } = options;
    const path = pathOf(["kv", namespace, key], { cas, history, ttl_ms: ttlMs && Math.ceil(ttlMs) });
    const call = { method: "POST", path, body: wire.toBytes(value), write: true, once: true, ...limitsOf(options) };
    return this.#transport.do(call, (entry: wire.WireEntry) => BigInt(entry.cas));
  }

  /**
   * Adds to a key that holds a decimal integer, once however often it has to be sent, and returns the new value. A
   * missing key starts at 0. Any other value throws ServerError with not_an_integer, and a sum beyond 64 bits with
   * overflow. The key is then unchanged.
   */
  async increment(
    namespace: string,
    key: string,
    by: number | bigint = 1,
    options: IncrementOptions = {},
  ): Promise<bigint> {
    if (typeof by !== "number" && typeof by !== "bigint") {
      throw wire.wrongType("the amount", "a number or a bigint", by);
    }
    if (typeof by === "number" && !Number.isSafeInteger(by)) {
      throw new RangeError(`the amount must be a whole number, and from 2^53 on a bigint, not ${by}`);
    }
    const { ttlMs, idempotencyKey } = options;
    const query = { increment: by, ttl_ms: ttlMs && Math.ceil(ttlMs) };
    const call = { method: "PATCH", ...limitsOf(options) };
    const read = ({ value }: { value: wire.Int64 }) => BigInt(value);
    try {
      return await this.#doOnce(call, ["kv", namespace, key], query, idempotencyKey, read);
    } catch (cause) {
      if (!hasCode(cause, "method_not_allowed")) throw cause;
      const { message } = cause as ServerError;
      throw new AyderError(`upgrade the server: an increment needs version 0.9.0 or newer: ${message}`, { cause });
    }
  }

  /** Deletes a key if it exists. */
  async delete(
    namespace: string,
    key: string,
    { cas, history, signal, deadlineMs }: Omit<PutOptions, "ttlMs"> = {},
  ): Promise<void> {
    await this.request("DELETE", pathOf(["kv", namespace, key], { cas, history }), undefined, { signal, deadlineMs });
  }

  /**
   * Performs the operations of `op` once, all or none. A refusal has the `index` of one in its details. After a lost
   * response it may return as a duplicate, without results.
   */
  async atomic(ops: readonly Op[], options: Omit<ProduceOptions, "partition"> = {}): Promise<Outcome> {
    if (!Array.isArray(ops)) throw wire.wrongType("the operations", "an array", ops);
    const body = wire.toBody({ ops });
    const first = Object.values<Op[string]>(ops[0] ?? {})[0];
    const name = (first?.topic ?? first?.namespace)?.toString();
    const call = { method: "POST", body, name, ...limitsOf(options) };
    return this.#doOnce(call, ["broker", "atomic"], {}, options.idempotencyKey, wire.toOutcome);
  }

  /** Makes a write that takes an idempotency key. Without the program's, it gets that of a session. */
  #doOnce<T, Wire>(
    call: Omit<Call, "path">,
    segments: string[],
    query: Query,
    idempotencyKey: string | undefined,
    read: (wire: Wire) => T,
  ): Promise<T> {
    const send = (key: string) => {
      const path = pathOf(segments, { ...query, idempotency_key: key });
      return this.#transport.do({ ...call, path, write: true, session: !idempotencyKey }, read);
    };
    return idempotencyKey ? send(idempotencyKey) : this.#appender.sessions.run(send);
  }

  /** Yields the keys that exist, between a "reset" and a "synced", and then every change. */
  async *watch(
    namespace: string,
    { prefix, signal }: Abortable & { prefix?: string } = {},
  ): AsyncGenerator<Change, void> {
    const events = this.#transport.events<wire.WireEntry>(["kv", namespace], { watch: 1, prefix }, noEvent, signal);
    for await (const { name, data } of events) yield wire.toChange(name as Change["kind"], data);
  }

  /**
   * Runs a SELECT, which sees every acknowledged write, or a CREATE PIPELINE or DROP PIPELINE. `params` are the values
   * of $1, $2 and so on. A truncated result throws TruncatedError, and a mistake in the statement SQLError. Only a
   * SELECT is repeated after a lost response; the others then throw UncertainError.
   */
  sql<Row = Record<string, unknown>>(
    statement: string,
    params: readonly SQLParam[] = [],
    options: SQLOptions = {},
  ): Promise<SQLResult<Row>> {
    return runSQL(this.#transport, statement, params, options);
  }

  /**
   * Makes any other call that returns JSON or nothing. A body that is not text or bytes is sent as JSON. Integers
   * beyond 2^53 are returned as strings.
   */
  async request<T = unknown>(method: string, path: string, data?: unknown, options: RequestOptions = {}): Promise<T> {
    if (!path.startsWith("/")) throw new TypeError("a path must begin with /");
    if (method === "GET" && data !== undefined) throw new TypeError("a GET has no body");
    const { headers, idempotent } = options;
    const body = wire.toBody(data);
    const write = method !== "GET";
    return this.#transport.do({ method, path, body, headers, write, once: write && !idempotent, ...limitsOf(options) });
  }
}
