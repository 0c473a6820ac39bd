import { Cluster, probeMs } from "./cluster.js";

/** Routes are fetched, and a cluster in use is checked, at most this often. */
const routesEveryMs = 5000;
/** Calls that fail have it checked this often. */
const recheckMs = 100;
const namedPath = /^\/(?:kv|broker\/(?:topics|consume|queues))\/([^/?]+)|^\/v1\/stream\/([^?]+)/;

interface Listing {
  error?: string;
  cluster: string | null;
  routes: { prefix: string; cluster: string }[];
  clusters: { name: string; urls: string[] }[];
}

/** Work in the background that many calls may ask for. After a failure, a later call starts it again. */
class BackgroundTask {
  #running?: Promise<void>;
  #endedAt = -Infinity;

  async start(restMs: number, work: () => Promise<void>): Promise<void> {
    const end = () => {
      this.#running = undefined;
      this.#endedAt = performance.now();
    };
    if (performance.now() - this.#endedAt >= restMs) this.#running ??= work().then(end, end);
    return this.#running;
  }
}

/** A cluster, with its own choice among the given servers, so that its failures move no other cluster's calls. */
class Destination {
  readonly #listed: string[];
  /** These URLs have answered with the cluster's name. No other gets a call. */
  readonly #proven = new Set<string>();
  #own: Cluster;
  readonly #relayed: Cluster;
  readonly #checking = new BackgroundTask();
  #reachable = false;

  constructor(
    readonly routes: Routes,
    readonly name: string,
    readonly urls: string[],
  ) {
    this.#own = new Cluster(urls, routes.given.send);
    this.#listed = this.#own.urls;
    this.#relayed = new Cluster(routes.given.urls, routes.given.send);
    void this.#check(0); // The given servers may be gone by the time of its first call.
  }

  currentCluster(): Cluster {
    void this.#check(routesEveryMs);
    return this.#reachable ? this.#own : this.#relayed;
  }

  /** Reconsiders the way. A relayed call does not wait for URLs that may never answer. */
  async failed(): Promise<void> {
    const check = this.#check(recheckMs);
    if (!this.#reachable) return;
    const { urls } = this.#relayed;
    this.routes.learnFrom(urls[Math.floor(Math.random() * urls.length)] ?? ""); // Its nodes may have been replaced.
    await check;
  }

  /** Behind NAT the cluster's URLs lead nowhere, or to another server. A browser may be kept from them by CORS. */
  #check(restMs: number): Promise<void> {
    return this.#checking.start(restMs, async () => {
      let stranger = false;
      const probes = this.#listed.map(async (url) => {
        const { cluster, error } = await this.routes.ask(url, probeMs);
        const foreign = error ? /^(unauthorized|not_found)$/.test(error) : cluster !== this.name;
        stranger ||= foreign;
        if (foreign || !error) this.#note(url, !foreign);
        return cluster === this.name || (this.#reachable && error === "rate_limited") || Promise.reject();
      });
      if (!this.#reachable) await Promise.allSettled(probes); // A stranger that leads would take the calls.
      this.#reachable = (await Promise.any(probes).catch(() => false)) && !stranger;
    });
  }

  #note(url: string, isOwn: boolean): void {
    if (isOwn) this.#proven.add(url);
    else this.#proven.delete(url);
    const urls = this.#listed.filter((each) => this.#proven.has(each));
    if (urls.length > 0 && urls.join() !== this.#own.urls.join()) this.#own = new Cluster(urls, this.routes.given.send);
  }
}

/** Knows which cluster has which names. That only saves a hop, since any server passes a call on. */
export class Routes {
  readonly #learning = new BackgroundTask();
  /** The longest comes first. */
  #prefixes: Listing["routes"] = [];
  #destinations: Destination[] = [];

  constructor(
    readonly given: Cluster,
    readonly headers: () => Record<string, string>,
  ) {}

  find(call: { path: string; headers?: Record<string, string>; name?: string }): Destination | undefined {
    if (this.#destinations.length === 0) return undefined;
    const headers = new Headers(call.headers);
    const [, segment, stream] = namedPath.exec(call.path) ?? [];
    const name = unescaped(segment ?? stream ?? "") || headers.get("Ayder-Topic") || call.name;
    const owner = headers.get("Ayder-Cluster") ?? this.#prefixes.find((r) => name?.startsWith(r.prefix))?.cluster;
    return this.#destinations.find((to) => to.name === owner);
  }

  learnFrom(server: string): void {
    void this.#learning.start(routesEveryMs, async () => {
      const { routes, clusters, error } = await this.ask(server, routesEveryMs);
      if (error) return;
      const secure = this.given.urls.some((url) => url.startsWith("https:"));
      this.#prefixes = routes.sort((a, b) => b.prefix.length - a.prefix.length);
      this.#destinations = clusters.flatMap(({ name, urls }) => {
        const usable = urls.filter((url) => url.startsWith("https:") || !secure);
        const known = this.#destinations.find((to) => to.name === name && to.urls.join() === usable.join());
        return known ?? (usable.length > 0 ? new Destination(this, name, usable) : []);
      });
    });
  }

  async ask(url: string, timeoutMs: number): Promise<Listing> {
    const init = { headers: new Headers(this.headers()), signal: AbortSignal.timeout(timeoutMs) };
    return (await this.given.send(`${url}/broker/routes`, init)).json();
  }
}

function unescaped(name: string): string {
  try {
    return decodeURIComponent(name);
  } catch {
    return name; // The server judges it.
  }
}
