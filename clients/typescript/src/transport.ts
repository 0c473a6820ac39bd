import { abortable, onAbort, sleep } from "./abort.js";
import { failedOnTheWay, hasStatus, mayBePermanent, mayHaveEffect, retried } from "./classify.js";
import { Cluster, type Server } from "./cluster.js";
import type { Limits } from "./deadline.js";
import { dispatch, findDispatcher } from "./dispatcher.js";
import { refusal, ServerError, UnavailableError, UncertainError } from "./errors.js";
import { Format, type Trial, UndecodableError } from "./format.js";
import { Abort, type Reply, toReply } from "./http.js";
import { join } from "./pieces.js";
import { Routes } from "./routes.js";
import type { Tickets } from "./tickets.js";
import { headersWith, NoTokenError, Tokens } from "./tokens.js";
import { parseBytes, parseJSON, wrongType } from "./values.js";

/** A long poll waits this long, and cannot tell meanwhile that its server has gone silent. */
export const pollMs = 5000;
/** A consumer or worker that is stopping tries this long to tell the server. */
export const cleanupMs = 5000;
/** Something that stays stuck is warned of this often. */
export const warnEveryMs = 60_000;
/** The server sends something this often on an idle stream. */
const heartbeatMs = 15_000;
/** This is half of the time for which a server remembers an idempotency key by default. */
const keyMs = 30 * 60_000;
const retryForMsDefault = 30_000;
const timeoutMsDefault = 10_000;
const pauseMinMs = 20;
const pauseMaxMs = 1000;
/** A retry needs this much time before the deadline. One that is cut short would leave a write in doubt. */
const retryMsMin = 50;
/** This is longer than a failover. */
export const outageWarnAfterMs = 5000;
const uploadBytesPerMsMin = 64;
/** These are the codes and messages of Node's failures between a connection's start and its first request. */
const handshakeFailure =
  /CONNECT_TIMEOUT|CERT|UNABLE_TO_|_VERSION|HANDSHAKE_FAILURE|PACKET_LENGTH_TOO_LONG|before secure TLS|^bad port$/;
/** After offset_gone a stream reconnects, to learn the earliest cursor. */
const streamEndings: Record<string, number> = {
  unauthorized: 401,
  forbidden: 403,
  unknown_topic: 404,
  storage_damaged: 500,
};

export interface ClientOptions {
  token?: string;
  /**
   * Returns a token that may change, in place of `token`. It is called before the first request, when its last result
   * is a minute old, and when a server refuses that. The refused request is sent once more if the token is another by
   * then. While it fails or takes longer than `timeoutMs`, the last token stays in use. Without one, calls are retried
   * as if the server were down.
   */
  getToken?: () => string | Promise<string>;
  /** Producers, readers and workers wait up to `retryForMs` for a token that is renewed late, if any has worked. */
  waitForToken?: boolean;
  /** An attempt fails after this much silence. The default is 10 seconds. */
  timeoutMs?: number;
  /**
   * A call is retried for this long after its first failure. A consumer or worker goes on until none of its calls has
   * succeeded for this long. The default is 30 seconds.
   */
  retryForMs?: number;
  /** Is told why a call is about to be retried. */
  onRetry?: (error: unknown) => void;
  /** Is told of resets, of work that will be repeated, and of calls that keep failing. The default is console.warn. */
  onWarning?: (message: string, cause?: unknown) => void;
  /** If false, calls for other clusters keep going through the given servers. */
  learnRoutes?: boolean;
  /**
   * Keeps batches and pages in uncompressed JSON, for a gateway that has to read them. In Node, so does
   * AYDER_PLAIN_TEXT=1 in the environment. Otherwise the client falls back to that when the binary form fails.
   */
  plainText?: boolean;
  /** Replaces the global one: for proxies, certificates or tracing. In Node, that makes produces and polls slower. */
  fetch?: typeof fetch;
}

/** The time for retries, which all calls of a consumer or worker share. It runs only while nothing succeeds. */
export interface Budget {
  failingSince?: number;
}

/** A time by the steady clock, and by the wall clock, which also runs while this machine sleeps. */
interface Moment {
  steadyMs: number;
  wallMs: number;
}

export function momentNow(): Moment {
  return { steadyMs: performance.now(), wallMs: Date.now() };
}

/** What is known of a write, which may be sent in several calls. */
export interface Doubt {
  /** The first attempt that may have taken effect was sent then. */
  since?: Moment;
}

/** Tells whether the server may soon forget a write's idempotency key, so that a retry could store it twice. */
export function isTooOld({ since }: Doubt): boolean {
  return since !== undefined && Date.now() - since.wallMs >= keyMs;
}

export interface Call extends Limits {
  method: string;
  path: string;
  body?: string | Uint8Array<ArrayBuffer>;
  headers?: Record<string, string>;
  /** The server is expected to be silent for this long. */
  waitMs?: number;
  /** It must not be sent again after an unknown outcome. */
  once?: boolean;
  /** The caller must hear of an unknown outcome. */
  write?: boolean;
  /** Its idempotency key is a session's. */
  session?: boolean;
  /** A topic or namespace in the body tells the cluster. */
  name?: string;
  budget?: Budget;
  doubt?: Doubt;
  /** It gets one attempt, whose failure says nothing about the server. */
  single?: boolean;
  /** Is told of each failed attempt that is worth another. With it, an outage has no time limit. */
  onFailure?: (error: Error) => void;
  /** A producer's batches share these, or each would wait for the retry time again. */
  refusals?: Refusals;
  /** It is made so often that it bypasses Node's fetch. Its headers must be valid, and its path escaped. */
  direct?: boolean;
  /** It is told of each failed attempt. */
  trial?: Trial;
  /** Returns the request for the attempt after a failed one. */
  prepare?: () => Pick<Call, "path" | "headers" | "body">;
  /** Reads a successful response, in place of parseBytes. */
  parse?: (body: Uint8Array) => unknown;
  /** Its response may be a stream that fails, with the reason as its last line. */
  mayBreakOff?: boolean;
  /** Is told of the head of a successful response. */
  onReply?: (reply: Reply) => void;
  /** Is told how much of a successful response has come in what time, whether that was all, and its Content-Type. */
  onBody?: (bytes: number, ms: number, whole: boolean, type: string | null) => void;
}

type Sender = (server: Server, request: Abort, token: string) => Promise<Reply>;

export type Query = Record<string, string | number | bigint | undefined>;

export function pathOf(segments: string[], query: Query = {}): string {
  for (const s of segments) {
    if (s === undefined || typeof s === "object" || typeof s === "function") throw wrongType("a name", "a string", s);
    // fetch would resolve the dots, even escaped ones, and so reach another route.
    if (/^\.{0,2}$/.test(s)) throw new TypeError('a name or key must not be "", "." or ".."');
  }
  const given = Object.entries(query).flatMap(([name, value]) => (value === undefined ? [] : [[name, String(value)]]));
  const search = new URLSearchParams(given).toString().replaceAll("+", "%20");
  return `/${segments.map(encodeURIComponent).join("/")}${search && `?${search}`}`;
}

interface Cause {
  code?: string;
  message?: string;
  syscall?: string;
  errors?: Cause[];
}

/** Tells by the cause of Node's error that a request has not left. Browsers give none. */
function unsent({ code = "", message = "", syscall, errors }: Cause): boolean {
  if (errors) return errors.every(unsent); // The name had several addresses.
  if (syscall === "connect" || syscall === "getaddrinfo" || /ECONNREFUSED|ENOTFOUND|EAI_AGAIN/.test(code)) return true;
  return handshakeFailure.test(code) || handshakeFailure.test(message);
}

/** Tells whether a failed attempt may have taken effect. */
function mayHaveArrived(error: unknown): boolean {
  if (error instanceof ServerError) return mayHaveEffect(error);
  return !(error instanceof NoTokenError) && !unsent((error as { cause?: Cause }).cause ?? {});
}

/** Returns the error with which a response has broken off, if the server could send one. */
function lastLineRefusal(pieces: Uint8Array[]): ServerError | undefined {
  const lines = new TextDecoder().decode(join(pieces.slice(-2))).split("\n");
  const last = lines.at(-2);
  return last?.startsWith('{"ok":false,') && lines.at(-1) === "" ? refusal(422, last) : undefined;
}

function warn(options: ClientOptions, message: string, cause?: unknown): void {
  if (options.onWarning) options.onWarning(message, cause);
  else console.warn(`ayder: ${message}${cause ? `: ${cause}` : ""}`);
}

/** Since when every attempt has had an error that may be permanent. */
export interface Refusals {
  since?: number;
}

/** One request of a call, and when it was sent. */
interface Attempt extends Moment {
  request: Abort;
}

/** Decides where a call is sent, and whether and when it is tried again. */
class Attempts {
  /** The current attempt goes there. */
  cluster: Cluster;
  /** It has this token. */
  token = "";
  retryAfterMs = 0;
  /** The Content-Type of the last response. */
  type: string | null = null;
  readonly #failures = new Map<Server, string>();
  #lastError: unknown;
  #current?: Attempt;
  readonly #doubt: Doubt;
  readonly #refusals: Refusals;
  #hasWarned = false;
  #failingSince?: number;
  #pauseMs = pauseMinMs;
  /** The current attempt follows one whose token was refused. */
  #isRenewed = false;

  constructor(
    readonly routes: Routes,
    readonly tokens: Tokens,
    readonly options: ClientOptions,
    readonly call: Call,
  ) {
    this.cluster = routes.given;
    this.#doubt = call.doubt ?? {};
    this.#refusals = call.refusals ?? {};
  }

  /** Chooses the token and the server of the next attempt. */
  choose(): Promise<Server> {
    const token = this.tokens.fresh;
    if (token === undefined) return this.#chooseWithNewToken();
    this.token = token;
    return this.#chooseServer();
  }

  #chooseServer(): Promise<Server> {
    this.cluster = this.routes.find(this.call)?.currentCluster() ?? this.routes.given;
    return this.cluster.choose(this.call.signal);
  }

  async #chooseWithNewToken(): Promise<Server> {
    for (;;) {
      const server = await this.#chooseServer();
      const token = await this.#getToken(server);
      if (typeof token === "string") {
        this.token = token;
        return server;
      }
      await this.failed(server, token);
    }
  }

  /** It throws only if the call is aborted. */
  async #getToken(server: Server): Promise<string | NoTokenError> {
    try {
      return await abortable(this.tokens.get(), this.call.signal);
    } catch (error) {
      if (!this.#failures.has(server)) this.#failures.set(server, "the token function has not returned in time");
      throw error;
    }
  }

  /** Tells whether the call goes again at once, because the program has replaced the token that was refused. */
  async #renewToken(server: Server): Promise<boolean | NoTokenError> {
    if (this.#isRenewed) return false;
    this.tokens.reject(this.token);
    if (this.call.single || (this.call.once && this.#doubt.since)) return false;
    const token = await this.#getToken(server);
    return typeof token === "string" ? token !== this.token : token;
  }

  /** Notes that an attempt is about to be sent, and returns what ends it. */
  begin(): Abort {
    this.#current = { request: new Abort(), ...momentNow() };
    return this.#current.request;
  }

  /**
   * Returns Ayder-Session for an attempt that is sent now. By the age of a retry, a server that does not know the
   * session can tell whether it may have forgotten it. The steady clock may stop in a sleep, and the other be set back.
   */
  sessionHeader(): string {
    if (!this.#doubt.since) return "first";
    const { steadyMs, wallMs } = this.#doubt.since;
    return `retry_ms=${Math.ceil(Math.max(performance.now() - steadyMs, Date.now() - wallMs))}`;
  }

  /** Notes that the current attempt may have taken effect. */
  noteDoubt(): void {
    this.#doubt.since ??= this.#current;
  }

  progressed(): void {
    this.#failingSince = this.#refusals.since = undefined;
    this.#pauseMs = pauseMinMs;
    this.#isRenewed = false;
  }

  /** Waits until the next attempt is due, or throws the call's error. */
  async failed(server: Server, error: unknown): Promise<void> {
    const { call } = this;
    if (call.signal?.aborted || !call.trial?.changesFormat(error, mayHaveArrived(error))) {
      await this.#backOff(server, error);
    }
    Object.assign(call, call.prepare?.());
  }

  async #backOff(server: Server, error: unknown): Promise<void> {
    if (this.call.signal?.aborted) this.cluster.abandoned();
    if (this.call.deadline?.caused(this.call.signal?.reason)) this.#cutShort(server);
    else if (this.call.signal?.aborted && !this.#current?.request.connecting) this.noteDoubt();
    this.call.signal?.throwIfAborted();
    const { message, cause } = error as { message: string; cause?: Cause };
    this.#lastError = error;
    const lacksToken = error instanceof NoTokenError;
    this.#failures.set(server, lacksToken ? message : `${server.url}: ${cause?.message || cause?.code || message}`);
    const refused = error instanceof ServerError;
    const again = !this.call.single && !this.#isRefusedTooLong(error) && (!refused || this.#isTemporary(error));
    if (mayHaveArrived(error)) this.noteDoubt();
    const isUnauthorized = hasStatus(error, 401);
    const renewed = isUnauthorized && (await this.#renewToken(server));
    if (renewed instanceof NoTokenError) return this.#backOff(server, renewed);
    this.#isRenewed = renewed;
    if (renewed) return;
    if (again) this.call.onFailure?.(this.#unavailable());
    if (again && !this.retryAfterMs && !lacksToken && !isUnauthorized) {
      this.cluster.failed(server);
      const to = this.routes.find(this.call);
      if (to) await abortable(to.failed(), this.call.signal).catch(() => {}); // The next attempt notices an abort.
    }
    const pauseMs = this.retryAfterMs + (this.#pauseMs * (1 + Math.random())) / 2;
    if (again && !(this.call.once && this.#doubt.since) && this.#hasTime(pauseMs, error)) {
      if (this.call.deadline && this.call.deadline.leftMs < pauseMs + retryMsMin) throw this.lateError();
      this.#announce(error);
      this.retryAfterMs = 0;
      this.#pauseMs = Math.min(2 * this.#pauseMs, pauseMaxMs);
      await sleep(pauseMs, this.call.signal);
      if (!(this.call.write && isTooOld(this.#doubt))) return;
    }
    if (this.#doubt.since && this.call.write) {
      throw new UncertainError(`the write may or may not have taken effect: ${this.#failuresText}`, { cause: error });
    }
    throw again && !mayBePermanent(error) ? this.#unavailable() : error;
  }

  /** Times the errors that may be permanent. A producer has a warning of its own. */
  #isRefusedTooLong(error: unknown): boolean {
    const { budget, waitMs, path } = this.call;
    const now = performance.now();
    this.#refusals.since = mayBePermanent(error) ? (this.#refusals.since ?? now) : undefined;
    const ms = now - (this.#refusals.since ?? Infinity);
    if (ms >= outageWarnAfterMs && (budget || waitMs) && !this.#hasWarned) {
      this.#hasWarned = true;
      warn(this.options, `still waiting for ${path.split("?")[0]}`, error);
    }
    return ms >= (this.options.retryForMs ?? retryForMsDefault);
  }

  #isTemporary(error: ServerError): boolean {
    const { onFailure, budget, waitMs, once, path } = this.call;
    const isOfTask = Boolean(onFailure || budget || waitMs); // Its failure would end a producer, reader or worker.
    if (error.status === 401) return isOfTask && this.tokens.mayBeLate;
    const isKeyed = !once && /[?&]idempotency_key=/.test(path);
    return retried.includes(error.status) || (failedOnTheWay(error) && (isOfTask || isKeyed));
  }

  get #failuresText(): string {
    return [...this.#failures.values()].join("; ");
  }

  #unavailable(): Error {
    const cause = this.#lastError;
    if (hasStatus(cause, 401)) return cause as ServerError; // If no token comes in time, programs get the refusal.
    if (cause instanceof NoTokenError) return new UnavailableError(cause.message, { cause: cause.cause });
    return new UnavailableError(`no server is available: ${this.#failuresText}`, { cause });
  }

  /** Notes that the deadline has ended the current attempt. */
  #cutShort(server: Server): void {
    if (this.#current?.request.connecting) {
      if (!this.#failures.has(server)) this.#failures.set(server, `${server.url}: it is down, or slow to connect`);
      this.#lastError ??= new Error("no connection in time");
      return;
    }
    const before = this.#failures.get(server);
    this.#failures.set(server, `${before ? `${before}, and then` : `${server.url}:`} it is slow to respond`);
    this.#lastError = this.call.deadline?.reason;
    this.noteDoubt();
  }

  /** Returns the error of a call whose deadline allows for no further attempt. */
  lateError(): Error {
    const { deadline, write } = this.call;
    const unasked = Number(deadline?.ms) > 0 ? "no server has answered as the leader" : "nothing was sent";
    const late = `within the deadline of ${deadline?.ms} ms: ${this.#failuresText || unasked}`;
    const options = { cause: this.#lastError ?? deadline?.reason };
    if (!(this.#doubt.since && write)) return new UnavailableError(`no server is available ${late}`, options);
    return new UncertainError(`the write may or may not have taken effect ${late}`, options);
  }

  /** An onRetry that throws ends the call, but must not hide that a write is in doubt. */
  #announce(error: unknown): void {
    try {
      this.options.onRetry?.(error);
    } catch (cause) {
      if (!(this.#doubt.since && this.call.write)) throw cause;
      throw new UncertainError("the write may or may not have taken effect: onRetry has ended it", { cause });
    }
  }

  /** Counts a failure against the time for retries, and tells whether that allows for a pause and another attempt. */
  #hasTime(pauseMs: number, error: unknown): boolean {
    const { budget, method, path, onFailure } = this.call;
    if (onFailure) return true;
    const { retryForMs = retryForMsDefault } = this.options;
    const now = performance.now();
    if (budget && error instanceof ServerError && error.status === 429) {
      budget.failingSince = this.#failingSince = undefined; // The server is well.
      return true;
    }
    this.#failingSince ??= now;
    if (!budget) return now + pauseMs < this.#failingSince + retryForMs;
    budget.failingSince ??= now;
    if (now + pauseMs >= budget.failingSince + retryForMs) return false;
    if (now > this.#failingSince + retryForMs) {
      this.#failingSince = now;
      warn(this.options, `${method} ${path.split("?")[0]} keeps failing, although other calls succeed`, error);
    }
    return true;
  }
}

/** Makes requests and event streams that go on through failures. */
export class Transport {
  readonly batchFormat: Format;
  readonly pageFormat: Format;
  readonly #routes: Routes;
  readonly #options: ClientOptions;
  readonly #tokens: Tokens;

  constructor(servers: readonly string[], options: ClientOptions) {
    this.#options = options;
    this.batchFormat = new Format("batches", options.plainText, this.warn.bind(this));
    this.pageFormat = new Format("pages", options.plainText, this.warn.bind(this));
    this.#tokens = new Tokens(options, this.timeoutMs, (message) => this.warn(message));
    // A redirect would lose the token, and a browser's cache makes equal requests wait for each other.
    const given = new Cluster(servers, (url, init) =>
      (options.fetch ?? fetch)(url, { ...init, redirect: "manual", cache: "no-store" }),
    );
    this.#routes = new Routes(given, () => headersWith(this.#tokens.last));
  }

  get timeoutMs(): number {
    return this.#options.timeoutMs ?? timeoutMsDefault;
  }

  get retryForMs(): number {
    return this.#options.retryForMs ?? retryForMsDefault;
  }

  warn(message: string, cause?: unknown): void {
    warn(this.#options, message, cause);
  }

  /** Returns the JSON of a successful response, which is null if it is empty, or what `read` makes of it. */
  async do<T, Wire = T>(call: Call, read = (wire: Wire) => wire as unknown as T): Promise<T> {
    const { deadline } = call;
    if (!deadline) return this.#retry(this.#attemptsOf(call), read);
    return deadline.run(call.signal, (signal) => {
      const attempts = this.#attemptsOf({ ...call, signal });
      return this.#retry(attempts, read).catch((error) => {
        throw deadline.caused(error) ? attempts.lateError() : error;
      });
    });
  }

  async #retry<T, Wire>(attempts: Attempts, read: (wire: Wire) => T): Promise<T> {
    const { call } = attempts;
    const unchanging = call.session || call.prepare ? undefined : this.#sender(call, call.headers);
    for (;;) {
      const server = await attempts.choose();
      const session = call.session ? { "Ayder-Session": attempts.sessionHeader() } : undefined;
      const send = unchanging ?? this.#sender(call, { ...call.headers, ...session });
      const pieces: Uint8Array[] = [];
      try {
        for await (const piece of this.#attempt(server, send, attempts)) pieces.push(piece);
      } catch (error) {
        await attempts.failed(server, (call.mayBreakOff && lastLineRefusal(pieces)) || error);
        continue;
      }
      attempts.progressed();
      if (call.budget) call.budget.failingSince = undefined;
      try {
        return read((call.parse ?? parseBytes)(join(pieces)) as Wire);
      } catch (cause) {
        if (!call.write) throw cause;
        attempts.noteDoubt();
        throw new UncertainError("the write may or may not have taken effect: the response is not Ayder's", { cause });
      }
    }
  }

  /**
   * Yields the parts into which `split` cuts a response, as they arrive. A response that breaks after a part just ends
   * there. `split` can ask for the Content-Type once the body has begun.
   */
  async *parts<T>(
    call: Call,
    split: (body: AsyncIterable<Uint8Array>, type: () => string | null) => AsyncIterable<T>,
  ): AsyncGenerator<T, void> {
    const attempts = this.#attemptsOf(call);
    for (let hasBegun = false; !hasBegun;) {
      const send = this.#sender(call, call.headers);
      const server = await attempts.choose();
      try {
        for await (const part of split(this.#attempt(server, send, attempts), () => attempts.type)) {
          hasBegun = true;
          if (call.budget) call.budget.failingSince = undefined;
          yield part;
        }
      } catch (error) {
        if (hasBegun) return;
        if (error instanceof UndecodableError && !call.trial?.isBinary) throw error.cause;
        await attempts.failed(server, error);
      }
    }
  }

  /** Yields server-sent events until the signal is aborted, resuming after the last whole one. */
  async *events<T>(
    segments: string[],
    query: Query,
    first = "",
    signal?: AbortSignal,
    tickets?: Tickets,
  ): AsyncGenerator<{ name?: string; data: T; cursor: string }> {
    // A follower that is cut off would keep the stream open and empty.
    const path = pathOf(segments, { ...query, consistency: "leader" });
    // A ticket stands in for the token, so a getToken that fails must not hold the stream up.
    const tokens = tickets ? new Tokens({}, 0, () => {}) : this.#tokens;
    const attempts = this.#attemptsOf({ method: "GET", path, waitMs: heartbeatMs, signal }, tokens);
    let cursor = first;
    let resetting = false;
    for (;;) {
      if (resetting) cursor = first; // A reset without an id has to start over if it is interrupted.
      if (tickets && !(await tickets.prepare(attempts.call))) return;
      const send = this.#sender(attempts.call, {
        Accept: "text/event-stream",
        ...(cursor && { "Last-Event-ID": cursor }),
      });
      const server = await attempts.choose().catch((error) => (signal?.aborted ? undefined : Promise.reject(error)));
      if (!server) return;
      try {
        for await (const { event, data, id, retry } of parseEvents(this.#attempt(server, send, attempts))) {
          if (signal?.aborted) return;
          if (event === "error" && data) throw refusal(streamEndings[JSON.parse(data).error] ?? 503, data);
          if (event === "reset" || event === "synced") resetting = event === "reset" && id === undefined;
          if (!retry) attempts.progressed(); // A node without a leader sends that field too.
          cursor = id ?? cursor;
          if (data) yield { name: event, data: parseJSON<T>(data), cursor };
        }
        tickets?.drop();
        throw new Error("the stream has ended");
      } catch (error) {
        if (signal?.aborted) return;
        await attempts.failed(server, tickets ? tickets.judge(error) : error);
      }
    }
  }

  #attemptsOf(call: Call, tokens = this.#tokens): Attempts {
    return new Attempts(this.#routes, tokens, this.#options, call);
  }

  /** It throws if a header is invalid, which an attempt would take for a failure of the network. */
  #sender(call: Call, more?: Record<string, string>): Sender {
    const { method, body } = call;
    const dispatcher = call.direct && !this.#options.fetch && findDispatcher();
    if (dispatcher) {
      return ({ origin, prefix }, request, token) => {
        const headers = headersWith(token, more);
        return dispatch(dispatcher, { origin, path: prefix + call.path, method, headers, body }, request);
      };
    }
    if (more) new Headers(more);
    return ({ url }, request, token) => {
      const init = { method, headers: new Headers(headersWith(token, more)), body, signal: request.toSignal() };
      return this.#routes.given.send(url + call.path, init).then(toReply);
    };
  }

  /** Sends a call once, and yields the body of a successful response. */
  async *#attempt(server: Server, send: Sender, attempts: Attempts): AsyncGenerator<Uint8Array> {
    const { body, waitMs = 0, signal } = attempts.call;
    const timeoutMs = this.timeoutMs + (body?.length ?? 0) / uploadBytesPerMsMin;
    const request = attempts.begin();
    const wait = <T>(step: Promise<T>) => attempts.cluster.wait(server, request, step, waitMs, timeoutMs);
    const forget = onAbort(signal, () => request.abort());
    server.requests.add(request);
    let headAt: number | undefined;
    let bytes = 0;
    let whole = false;
    try {
      const reply = await wait(send(server, request, attempts.token));
      if (reply.header("ayder-cluster") !== null && this.#options.learnRoutes !== false) {
        this.#routes.learnFrom(server.url);
      }
      // The Retry-After of a 503 is about one node, and is longer than an election.
      if (reply.status === 429) attempts.retryAfterMs = 1000 * (Number(reply.header("retry-after")) || 0);
      // A browser shows a redirect as status 0.
      if (reply.status < 200 || reply.status > 299) throw refusal(reply.status || 307, await wait(textOf(reply)));
      attempts.tokens.noteAccepted();
      attempts.call.onReply?.(reply);
      attempts.type = reply.header("content-type");
      headAt = performance.now();
      for (;;) {
        const next = reply.read();
        const piece = next instanceof Promise ? await wait(next) : next;
        if (!piece) break;
        bytes += piece.length;
        yield new Uint8Array(piece.buffer, piece.byteOffset, piece.length); // The slice() of a Buffer would not copy.
      }
      whole = true;
    } finally {
      forget();
      server.requests.delete(request);
      if (!whole) request.abort();
      if (headAt !== undefined) attempts.call.onBody?.(bytes, performance.now() - headAt, whole, attempts.type);
    }
  }
}

async function textOf(reply: Reply): Promise<string> {
  const pieces: Uint8Array[] = [];
  for (let piece = await reply.read(); piece; piece = await reply.read()) pieces.push(piece);
  return new TextDecoder().decode(join(pieces));
}

/** Yields the fields of each event, as Ayder writes them: every field once, and no carriage returns. */
async function* parseEvents(pieces: AsyncIterable<Uint8Array>): AsyncGenerator<Record<string, string>> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const piece of pieces) {
    const events = (rest + decoder.decode(piece, { stream: true })).split("\n\n");
    rest = events.pop() ?? "";
    for (const event of events) yield Object.fromEntries(event.split("\n").map((line) => line.split(/: ?(.*)/s)));
  }
}
