import { abortable } from "./abort.js";
import type { Abort } from "./http.js";

/** A server whose response is this late is asked whether it is alive. */
const overdueMs = 300;
/** It has this long to say so. */
export const probeMs = 1000;
/** A client in use looks for the leader this often, since a follower forwards unnoticed. */
const searchEveryMs = 10_000;

export class Server {
  readonly url: string;
  /** These two make up the URL. */
  readonly origin: string;
  readonly prefix: string;
  readonly requests = new Set<Abort>();
  checking = false;

  constructor(address: string) {
    const url = new URL(address.includes("://") ? address : `http://${address}`);
    if (!["http:", "https:"].includes(url.protocol) || url.username || url.password) {
      throw new TypeError("a server must look like http://host:port or https://host:port");
    }
    this.origin = url.origin;
    this.prefix = url.pathname.replace(/\/+$/, "");
    this.url = this.origin + this.prefix;
  }
}

/** Knows which server to ask, and when to stop waiting for it. */
export class Cluster {
  readonly #servers: Server[];
  #current: Server;
  #trusted = false;
  #searchedAt = 0;
  #search?: Promise<Server | undefined>;

  constructor(
    addresses: readonly string[],
    readonly send: (url: string, init: RequestInit) => Promise<Response>,
  ) {
    this.#servers = addresses.map((address) => new Server(address.trim()));
    if (!this.#servers[0]) throw new TypeError("a client needs at least one server");
    this.#current = this.#servers[0];
  }

  get urls(): string[] {
    return this.#servers.map((server) => server.url);
  }

  /** Returns the leader, or else the servers in turn. */
  async choose(signal?: AbortSignal): Promise<Server> {
    signal?.throwIfAborted();
    if (this.#servers.length > 1) {
      if (!this.#trusted) await abortable(this.#sharedSearch(), signal);
      else if (performance.now() - this.#searchedAt > searchEveryMs) void this.#sharedSearch();
    }
    return this.#current;
  }

  /** Makes the next call look for the leader: calls that end before they are overdue must leave a dead server too. */
  abandoned(): void {
    this.#searchedAt = -Infinity;
  }

  failed(server: Server): void {
    if (server !== this.#current) return;
    this.#current = this.#servers[(this.#servers.indexOf(server) + 1) % this.#servers.length] ?? server;
    this.#trusted = false;
  }

  /**
   * Awaits a step of a request, for at most timeoutMs beyond the expected time. A slow server gets all that time. One
   * that is silent and has been replaced does not.
   */
  wait<T>(server: Server, request: Abort, step: Promise<T>, expectedMs: number, timeoutMs: number): Promise<T> {
    let lateMs = 0; // Counting ticks does not blame the server for time in which this program was busy or asleep.
    const tickMs = Math.min(overdueMs, timeoutMs);
    const overdue = () => {
      timer = setTimeout(overdue, tickMs);
      lateMs += tickMs;
      if (lateMs >= timeoutMs) request.abort(new Error("no response in time"));
      else void this.#check(server);
    };
    let timer = setTimeout(overdue, expectedMs + tickMs);
    return new Promise((resolve, reject) => {
      const forget = request.onAbort((reason) => {
        clearTimeout(timer);
        reject(reason);
      });
      const end = () => {
        clearTimeout(timer);
        forget();
      };
      step.then(end, end);
      step.then(resolve, reject);
    });
  }

  async #check(server: Server): Promise<void> {
    if (server.checking || this.#servers.length === 1) return;
    server.checking = true;
    if ((await this.#probe(server)) === undefined && ((await this.#sharedSearch()) ?? server) !== server) {
      for (const request of server.requests) request.abort(new Error("it is silent, and another server leads"));
    }
    server.checking = false;
  }

  #sharedSearch(): Promise<Server | undefined> {
    this.#search ??= this.#findLeader().finally(() => {
      this.#search = undefined;
      this.#trusted = true;
      this.#searchedAt = performance.now();
    });
    return this.#search;
  }

  async #findLeader(): Promise<Server | undefined> {
    const alive: Server[] = [];
    const probes = this.#servers.map(async (server) => {
      const leads = await this.#probe(server);
      if (leads !== undefined) alive.push(server);
      return leads ? server : Promise.reject();
    });
    const leader = await Promise.any(probes).catch(() => undefined);
    // Any node that answers holds requests during an election.
    if (leader || !alive.includes(this.#current)) this.#current = leader ?? alive[0] ?? this.#current;
    return leader;
  }

  /** Tells whether a server leads, or undefined if it does not answer. */
  async #probe(server: Server): Promise<boolean | undefined> {
    try {
      const response = await this.send(`${server.url}/leader`, { signal: AbortSignal.timeout(probeMs) });
      await response.arrayBuffer();
      return response.ok;
    } catch {
      return undefined;
    }
  }
}
