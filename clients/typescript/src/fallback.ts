/** What was refused is tried again after this time, since the gateway or the cluster may have changed. */
const retestEveryMs = 60_000;

/** A time in which requests do without something. */
export class Fallback {
  #until = -Infinity;

  get isActive(): boolean {
    return performance.now() < this.#until;
  }

  begin(ms = retestEveryMs): void {
    this.#until = performance.now() + ms;
  }
}
