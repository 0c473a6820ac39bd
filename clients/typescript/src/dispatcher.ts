// Node's fetch spends several times as long on its Request, Response and streams as on the request itself. Members
// and producers make one for each batch, so they go straight to the dispatcher beneath fetch. That has the same
// connections, proxy and certificates, and is what the package undici sets with setGlobalDispatcher.
import type { Abort, Reply } from "./http.js";

/** Version 2 of undici's interface. */
interface Dispatcher {
  dispatch(request: object, handler: DispatchedReply): unknown;
}

interface Controller {
  abort(reason: unknown): void;
}

/** The names are in lower case. A repeated header has a list. */
type Fields = Record<string, string | string[]>;

interface DirectRequest {
  origin: string;
  path: string;
  method: string;
  headers: Record<string, string>;
  body?: string | Uint8Array;
}

const dispatcherKey = Symbol.for("undici.globalDispatcher.2");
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
    dispatcher.dispatch({ ...request, headers }, new DispatchedReply(abort, resolve, reject));
  });
}

/** The dispatcher calls the methods whose names begin with "on". */
class DispatchedReply implements Reply {
  status = 0;
  #headers: Fields = {};
  readonly #pieces: Uint8Array[] = [];
  #isComplete = false;
  #error?: Error;
  #wake?: () => void;

  constructor(
    readonly request: Abort,
    readonly resolve: (reply: Reply) => void,
    readonly reject: (error: Error) => void,
  ) {}

  onRequestStart(controller: Controller): void {
    this.request.connecting = false;
    this.request.onAbort((reason) => controller.abort(reason));
  }

  onResponseStart(_: Controller, status: number, headers: Fields): void {
    if (status < 200) return;
    this.status = status;
    this.#headers = headers;
    this.resolve(this);
  }

  onResponseData(_: Controller, piece: Uint8Array): void {
    this.#pieces.push(piece);
    this.#wake?.();
  }

  onResponseEnd(): void {
    this.#isComplete = true;
    this.#wake?.();
  }

  onResponseError(_: unknown, cause: unknown): void {
    this.#error = new TypeError("fetch failed", { cause });
    this.reject(this.#error);
    this.#wake?.();
  }

  header(name: string): string | null {
    const value = this.#headers[name];
    return (Array.isArray(value) ? value[0] : value) ?? null;
  }

  read(): ReturnType<Reply["read"]> {
    if (this.#pieces.length > 0 || this.#isComplete) return this.#pieces.shift();
    if (this.#error) throw this.#error;
    return new Promise<void>((resolve) => {
      this.#wake = resolve;
    }).then(() => this.read());
  }
}
