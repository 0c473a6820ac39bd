// Node's fetch spends several times as long on its Request, Response and streams as on the request itself. Members
// and producers make one for each batch, so they go straight to the dispatcher beneath fetch. That has the same
// connections, proxy and certificates, and is what the package undici sets with setGlobalDispatcher.
import type { Abort, Reply } from "./http.js";

/** Version 1 of undici's interface. */
interface Dispatcher {
  dispatch(request: object, handler: DispatchedReply): unknown;
}

interface DirectRequest {
  origin: string;
  path: string;
  method: string;
  headers: Record<string, string>;
  body?: string | Uint8Array;
}

const dispatcherKey = Symbol.for("undici.globalDispatcher.1");
let checked: { fetch: unknown; isNodes: boolean } | undefined;

/** Returns nothing outside Node, and if a program has replaced fetch, as mocks and tracers do. */
export function findDispatcher(): Dispatcher | undefined {
  const dispatcher = (globalThis as { [dispatcherKey]?: Dispatcher })[dispatcherKey];
  if (!dispatcher) return undefined;
  if (checked?.fetch !== fetch) {
    // A wrapper's own toString may give the text of what it wraps.
    checked = { fetch, isNodes: Function.prototype.toString.call(fetch).includes("internal/deps/undici") };
  }
  return checked.isNodes ? dispatcher : undefined;
}

/** It reads the body as fast as that comes, so it is not for endless ones. It fails in the same way as fetch. */
export function dispatch(dispatcher: Dispatcher, request: DirectRequest, abort: Abort): Promise<Reply> {
  return new Promise((resolve, reject) => {
    // Fetch sends these too. Some firewalls refuse a request without a user agent, and a cache could repeat a page.
    const headers = { "User-Agent": "node", "Cache-Control": "no-cache", ...request.headers };
    abort.connecting = true;
    dispatcher.dispatch({ ...request, headers, maxRedirections: 0 }, new DispatchedReply(abort, resolve, reject));
  });
}

/** The dispatcher calls the methods whose names begin with "on". */
class DispatchedReply implements Reply {
  status = 0;
  /** Names and values alternate. They are Buffers, whose toString() decodes them. */
  #headers: string[] = [];
  readonly #pieces: Uint8Array[] = [];
  #isComplete = false;
  #error?: Error;
  #wake?: () => void;

  constructor(
    readonly request: Abort,
    readonly resolve: (reply: Reply) => void,
    readonly reject: (error: Error) => void,
  ) {}

  onConnect(abort: (reason: unknown) => void): void {
    this.request.connecting = false;
    this.request.onAbort(abort);
  }

  onHeaders(status: number, headers: object[] | null): boolean {
    if (status < 200) return true;
    this.status = status;
    this.#headers = (headers ?? []).map((field, i) =>
      i % 2 === 0 ? field.toString().toLowerCase() : field.toString(),
    );
    this.resolve(this);
    return true;
  }

  onData(piece: Uint8Array): boolean {
    this.#pieces.push(piece);
    this.#wake?.();
    return true;
  }

  onComplete(): void {
    this.#isComplete = true;
    this.#wake?.();
  }

  onError(cause: unknown): void {
    this.#error = new TypeError("fetch failed", { cause });
    this.reject(this.#error);
    this.#wake?.();
  }

  header(name: string): string | null {
    const at = this.#headers.findIndex((field, i) => i % 2 === 0 && field === name);
    return at < 0 ? null : (this.#headers[at + 1] ?? null);
  }

  read(): ReturnType<Reply["read"]> {
    if (this.#pieces.length > 0 || this.#isComplete) return this.#pieces.shift();
    if (this.#error) throw this.#error;
    return new Promise<void>((resolve) => {
      this.#wake = resolve;
    }).then(() => this.read());
  }
}
