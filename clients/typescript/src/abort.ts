const listeners = new WeakMap<AbortSignal, Set<() => void>>();

/**
 * Calls a listener once a signal is aborted, unless the returned function is called first. All share one real listener,
 * because Node warns at eleven, and its AbortSignal.any leaks on signals that live long.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (signal?.aborted) listener();
  if (!signal || signal.aborted) return () => {};
  const all = listeners.get(signal) ?? new Set();
  if (!listeners.has(signal)) {
    listeners.set(signal, all);
    signal.addEventListener("abort", () => {
      for (const each of all) each();
    });
  }
  all.add(listener);
  return () => all.delete(listener);
}

/** Stops waiting for a promise when the signal is aborted. */
export function abortable<T>(promise: Promise<T>, signal?: AbortSignal): Promise<T> {
  return new Promise((resolve, reject) => {
    promise.then(resolve, reject).finally(onAbort(signal, () => reject(signal?.reason)));
  });
}

/** Returns false if the signal has cut the time short. */
export function sleep(ms: number, signal?: AbortSignal): Promise<boolean> {
  return new Promise((resolve) => {
    const timer = setTimeout(() => {
      forget();
      resolve(true);
    }, ms);
    const forget = onAbort(signal, () => {
      clearTimeout(timer);
      resolve(false);
    });
  });
}

/** Makes a call that may go on for some time after a signal has been aborted. */
export async function outlast<T>(stop: AbortSignal, ms: number, call: (limit: AbortSignal) => Promise<T>): Promise<T> {
  const limit = new AbortController();
  const late = () => limit.abort(new DOMException(`no answer within ${ms} ms of the stop`, "TimeoutError"));
  const forget = onAbort(stop, () => void sleep(ms, limit.signal).then(late));
  try {
    return await call(limit.signal);
  } finally {
    forget();
    limit.abort(null); // Making the default reason would take longer than the rest.
  }
}
