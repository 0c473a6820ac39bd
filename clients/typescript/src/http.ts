/** A response whose head has come. */
export interface Reply {
  readonly status: number;
  header(name: string): string | null;
  /** Returns the next piece of the body, and nothing at its end. It returns a promise only if it may have to wait. */
  read(): Uint8Array | undefined | Promise<Uint8Array | undefined>;
}

/** Ends one request. It makes an AbortSignal only for fetch, because in Node that takes long. */
export class Abort {
  /** The request is known to have no connection yet, so it never leaves if it is aborted now. Fetch does not tell. */
  connecting = false;
  #aborted?: { reason: unknown };
  readonly #listeners = new Set<(reason: unknown) => void>();

  abort(reason: unknown = new DOMException("the request was given up", "AbortError")): void {
    if (this.#aborted) return;
    this.#aborted = { reason };
    for (const listener of this.#listeners) listener(reason);
  }

  /** Calls a listener once it is aborted, unless the returned function is called first. */
  onAbort(listener: (reason: unknown) => void): () => void {
    if (this.#aborted) listener(this.#aborted.reason);
    else this.#listeners.add(listener);
    return () => this.#listeners.delete(listener);
  }

  toSignal(): AbortSignal {
    const controller = new AbortController();
    this.onAbort((reason) => controller.abort(reason));
    return controller.signal;
  }
}

export function toReply(response: Response): Reply {
  const reader = response.body?.getReader();
  return {
    status: response.status,
    header: (name) => response.headers.get(name),
    read: async () => (await reader?.read())?.value,
  };
}
