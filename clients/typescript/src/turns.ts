/** A loop that awaits only records lets timers and sockets run this often. */
const turnEveryMs = 2;
/** A request on a new connection needs several turns to leave, and the program may block after them again. */
const turnsMax = 8;

const { setImmediate } = globalThis as { setImmediate?: (run: () => void) => unknown };

/** Browsers have no setImmediate, and delay a timer by up to a minute in a hidden tab. */
function nextTurn(): Promise<void> {
  return new Promise((resolve) => {
    if (setImmediate) return void setImmediate(resolve);
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = () => resolve(port1.close());
    port2.postMessage(null);
  });
}

/** Gives the event loop its turns. Promises that are resolved at once would keep all else from running. */
export class Turns {
  /** The next is due at this time. */
  dueAt = 0;

  /** Notes that the event loop has just run. */
  had(): void {
    this.dueAt = performance.now() + turnEveryMs;
  }

  /** Makes a turn due, because a request is to leave. */
  need(): void {
    this.dueAt = Math.min(this.dueAt, performance.now());
  }

  /** Waits for as many turns as have been missed. */
  async give(): Promise<void> {
    const missed = Math.min(turnsMax, Math.floor((performance.now() - this.dueAt) / turnEveryMs) + 1);
    for (let i = 0; i < missed; i++) await nextTurn();
    if (missed > 0) this.had();
  }
}
